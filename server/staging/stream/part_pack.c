/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns staged parts into a stream. See part_stream.h. It changes nothing on disk.
 */
#include "staging/stream/part_stream.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/stream/part_frame.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct names {
    char **texts;
    size_t n, at;
};

/* A part, or one of its projections. */
struct folder {
    int dir;
    struct part_checksums checksums;
    struct names files, folders;
};

struct part_pack {
    const char *xid;
    const struct part_source *sources;
    size_t n_sources, n_begun;
    struct hash *seal; /* NULL: the last frame is made */
    struct buf frames; /* they go out before anything else */
    size_t frames_at;
    struct folder part, projection;
    int file;
    uint64_t file_left;
    bool file_is_sealed;
};

struct part_pack *part_pack_new(const struct part_stream_head *head, const char *xid,
                                const struct part_source *sources)
{
    struct part_pack *pack = mem_alloc(sizeof *pack);
    pack->xid = xid;
    pack->sources = sources;
    pack->n_sources = (size_t)head->n_parts;
    pack->part.dir = pack->projection.dir = pack->file = -1;
    pack->seal = hash_new();
    part_stream_put_head(head, &pack->frames);
    hash_update(pack->seal, pack->frames.data, pack->frames.len);
    return pack;
}

static void folder_close(struct folder *folder)
{
    dirs_close(&folder->dir);
    part_checksums_clear(&folder->checksums);
    mem_free_texts(folder->files.texts, folder->files.n);
    mem_free_texts(folder->folders.texts, folder->folders.n);
    *folder = (struct folder){.dir = -1};
}

void part_pack_free(struct part_pack *pack)
{
    if (pack == NULL)
        return;
    dirs_close(&pack->file);
    folder_close(&pack->projection);
    folder_close(&pack->part);
    hash_free(pack->seal);
    buf_clear(&pack->frames);
    free(pack);
}

/* ---- folders ---- */

static void names_add(struct names *names, const char *name)
{
    names->texts = mem_grow(names->texts, names->n, sizeof *names->texts);
    names->texts[names->n++] = mem_strdup(name);
}

static int folder_visit(void *arg, int dir, const struct dirent64 *entry)
{
    struct folder *folder = arg;
    struct stat status;
    if (fstatat(dir, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    if (S_ISDIR(status.st_mode))
        names_add(&folder->folders, entry->d_name);
    else if (!S_ISREG(status.st_mode))
        return -EBADMSG;
    else if (strcmp(entry->d_name, CHECKSUMS_FILE) != 0)
        names_add(&folder->files, entry->d_name);
    return 0;
}

/* Opens a part or projection, and lists its files. This and the following functions without an
 * `error` return 0 or a negative errno; -EBADMSG: the part is damaged. */
static int folder_open(struct folder *folder, int parent, const char *name)
{
    folder_close(folder);
    folder->dir = dirs_open_at(parent, name);
    int number =
        folder->dir < 0 ? folder->dir : part_checksums_read(folder->dir, &folder->checksums);
    if (number)
        return number;
    names_add(&folder->files, CHECKSUMS_FILE);
    int listing = dirs_open_at(folder->dir, ".");
    return listing < 0 ? listing : dirs_each(listing, folder_visit, folder);
}

/* ---- frames ---- */

static int begin_file(struct part_pack *pack, struct folder *folder)
{
    const char *name = folder->files.texts[folder->files.at++];
    struct stat status;
    pack->file = openat(folder->dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (pack->file < 0 || fstat(pack->file, &status) != 0)
        return -errno;
    pack->file_left = (uint64_t)status.st_size;
    pack->file_is_sealed = part_checksums_voucher(&folder->checksums, name) == NULL;
    frame_begin(FRAME_FILE, name, pack->file_left, &pack->frames);
    return 0;
}

static int begin_projection(struct part_pack *pack)
{
    const char *name = pack->part.folders.texts[pack->part.folders.at++];
    frame_begin(FRAME_PROJECTION, name, 0, &pack->frames);
    int number = folder_open(&pack->projection, pack->part.dir, name);
    return number == 0 && pack->projection.folders.n ? -EBADMSG : number;
}

static int begin_part(struct part_pack *pack, int staged, const struct chxa_part *part)
{
    char content[FRAME_PART_BYTES];
    bytes_put(content + FRAME_ROWS, part->rows, 8);
    bytes_put(content + FRAME_BYTES, part->bytes, 8);
    bytes_put(content + FRAME_DISK, part->disk, 4);
    memcpy(content + FRAME_CHECKSUM, part->checksum, CHXA_HASH_HEX_BYTES);
    frame_begin(FRAME_PART, part->name, sizeof content, &pack->frames);
    buf_append(&pack->frames, content, sizeof content);
    return staged < 0 ? -ENOENT
                      : folder_open(&pack->part, staged, staged_part_name(part->number).text);
}

static void end_stream(struct part_pack *pack)
{
    char seal[HASH_HEX_BYTES + 1];
    hash_final(pack->seal, seal);
    pack->seal = NULL;
    frame_begin(FRAME_END, "", HASH_HEX_BYTES, &pack->frames);
    buf_puts(&pack->frames, seal);
}

static int part_failed(const struct part_pack *pack, int number, struct error *error)
{
    const struct part_source *source = &pack->sources[pack->n_begun - 1];
    if (number == -ENOENT || number == -EBADMSG)
        return error_set(error, CHXA_E_PARTS_LOST,
                         "the staged part %s under %s is %s: roll back and write the rows again",
                         source->part->name, source->root,
                         number == -ENOENT ? "missing on disk" : "damaged");
    return dirs_failed(error, number, "read a staged part under", source->root,
                       staged_part_name(source->part->number).text);
}

static int next_frame(struct part_pack *pack, struct error *error)
{
    int number = 0, staged = -1;
    dirs_close(&pack->file);
    buf_consume(&pack->frames, pack->frames.len);
    pack->frames_at = 0;
    if (pack->part.files.at < pack->part.files.n) {
        number = begin_file(pack, &pack->part);
    } else if (pack->projection.files.at < pack->projection.files.n) {
        number = begin_file(pack, &pack->projection);
    } else if (pack->part.folders.at < pack->part.folders.n) {
        number = begin_projection(pack);
    } else if (pack->n_begun < pack->n_sources) {
        const struct part_source *source = &pack->sources[pack->n_begun++];
        if (dirs_open_staged(source->root, pack->xid, false, &staged, error))
            return error->code;
        number = begin_part(pack, staged, source->part);
        dirs_close(&staged);
    } else {
        end_stream(pack);
        return 0;
    }
    hash_update(pack->seal, buf_str(&pack->frames), pack->frames.len);
    return part_failed(pack, number, error);
}

/* ---- reading ---- */

static int read_content(struct part_pack *pack, char *to, size_t room, size_t *len)
{
    ssize_t got = read(pack->file, to, pack->file_left < room ? (size_t)pack->file_left : room);
    if (got <= 0)
        return got < 0 ? -errno : -EBADMSG;
    if (pack->file_is_sealed)
        hash_update(pack->seal, to, (size_t)got);
    pack->file_left -= (size_t)got;
    *len += (size_t)got;
    return 0;
}

int part_pack_read(struct part_pack *pack, char *to, size_t room, size_t *ret_len,
                   struct error *error)
{
    size_t len = 0;
    int code = 0;
    while (code == 0 && len < room) {
        size_t made = pack->frames.len - pack->frames_at;
        if (made) {
            size_t n = made < room - len ? made : room - len;
            memcpy(to + len, pack->frames.data + pack->frames_at, n);
            pack->frames_at += n;
            len += n;
        } else if (pack->file_left) {
            code = part_failed(pack, read_content(pack, to + len, room - len, &len), error);
        } else if (pack->seal) {
            code = next_frame(pack, error);
        } else {
            break;
        }
    }
    if (code == 0)
        *ret_len = len;
    return code;
}
