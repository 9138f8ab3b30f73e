/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a stream of parts, and stages them. See part_stream.h.
 *
 * A part is in the entry, and its "link" in the journal, before its folder is made. So a discard finds
 * half a part, and the journal explains one that a crash has left.
 *
 * The sender's record has a part's bytes from before the part got its mark (part_mark.h), which
 * changes three small files. So the bytes are compared with a margin for those.
 */
#include "staging/stream/part_stream.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"
#include "staging/part_mark.h"
#include "staging/stream/part_frame.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PROJECTION_SUFFIX ".proj"
#define UNLISTED_MAX      32u /* files in one folder; ClickHouse has about five */
#define MARK_MARGIN_BYTES 256u
/* The write-back starts after each so many bytes of a file, and at the end of a large one. Small
 * files are faster together, in the sync. */
#define WRITE_BACK_BYTES (2u << 20)
#define LARGE_FILE_BYTES (128u << 10)
/* As ClickHouse makes them. */
#define FILE_MODE   0640
#define FOLDER_MODE 0750

/* A part, or one of its projections. */
struct folder {
    int dir;
    struct part_checksums checksums;
    bool *came; /* for each listed file; NULL until checksums.txt is read */
    unsigned n_unlisted;
    bool has_columns;
};

struct file {
    int fd;
    const struct part_checksum *voucher; /* NULL: the seal covers it */
    uint64_t written, started;           /* `started` bytes are on their way to the disk */
    struct part_file_hash hash;
};

struct part_unpack {
    struct part_destination to;
    uint64_t n_parts, rows, bytes; /* as the head says */
    struct hash *seal;             /* NULL from the last frame on */
    bool is_over;
    /* The current frame. */
    char frame[FRAME_NAME + FRAME_NAME_BYTES_MAX + 1];
    size_t frame_len;
    bool in_content;
    uint64_t content_left;
    char content[FRAME_PART_BYTES]; /* of any frame but a file */
    size_t content_len;
    /* The current part, which is the entry's last. */
    struct folder part, projection;
    const struct part_checksum *projection_voucher;
    uint64_t plain_bytes;  /* of its files that the mark does not change */
    uint64_t marked_bytes; /* of the others */
    char *sent_name;       /* its name at the sender */
    struct file file;
};

struct part_unpack *part_unpack_new(const struct part_stream_head *head, const char *start,
                                    size_t len, const struct part_destination *destination)
{
    struct part_unpack *unpack = mem_alloc(sizeof *unpack);
    unpack->to = *destination;
    unpack->n_parts = head->n_parts;
    unpack->rows = head->rows;
    unpack->bytes = head->bytes;
    unpack->part.dir = unpack->projection.dir = unpack->file.fd = -1;
    unpack->seal = hash_new();
    hash_update(unpack->seal, start, len);
    return unpack;
}

static void folder_close(struct folder *folder)
{
    dirs_close(&folder->dir);
    part_checksums_clear(&folder->checksums);
    free(folder->came);
    *folder = (struct folder){.dir = -1};
}

static void close_all(struct part_unpack *unpack)
{
    dirs_close(&unpack->file.fd);
    folder_close(&unpack->projection);
    folder_close(&unpack->part);
}

void part_unpack_discard(struct part_unpack *unpack)
{
    struct chxa_write *entry = unpack->to.entry;
    struct error ignored = {0};
    close_all(unpack);
    while (entry->n_parts) {
        struct chxa_part *part = &entry->parts[--entry->n_parts];
        staged_remove_part(unpack->to.xid, entry->target.roots[part->disk], part->number, &ignored);
        chxa_part_clear(part);
    }
    entry->rows = entry->bytes = 0;
    error_clear(&ignored);
}

void part_unpack_free(struct part_unpack *unpack)
{
    if (unpack == NULL)
        return;
    close_all(unpack);
    hash_free(unpack->seal);
    free(unpack->sent_name);
    free(unpack);
}

/* ---- errors ---- */

static struct chxa_part *current_part(const struct part_unpack *unpack)
{
    return &unpack->to.entry->parts[unpack->to.entry->n_parts - 1];
}

static int malformed(const char *what, struct error *error)
{
    return error_set(error, CHXA_E_INVALID_REQUEST, "the stream of parts is damaged: %s", what);
}

/* Fails with PARTS_LOST, and says `what` is wrong with a file or projection. Its name need not be
 * NUL-terminated. */
static int differs(const struct part_unpack *unpack, const char *name, size_t name_len,
                   const char *what, struct error *error)
{
    char *shown = mem_strndup(name, name_len),
         *valid = chxa_text_repair(shown, FRAME_NAME_BYTES_MAX);
    error_set(error, CHXA_E_PARTS_LOST,
              "the staged part %s has arrived damaged, its %s %s: roll back and write the rows "
              "again, and check the sender's disk",
              unpack->sent_name, valid, what);
    free(shown);
    free(valid);
    return error->code;
}

static int named_differs(const struct part_unpack *unpack, const char *name, const char *what,
                         struct error *error)
{
    return differs(unpack, name, strlen(name), what, error);
}

/* Turns an errno of either sign into an error. Returns 0 for the number 0. */
static int disk_failed(const struct part_unpack *unpack, int number, struct error *error)
{
    const struct chxa_part *part = current_part(unpack);
    if (number == EEXIST || number == -EEXIST)
        return malformed("a folder has a name twice", error);
    return dirs_failed(error, number, "stage a part under",
                       unpack->to.entry->target.roots[part->disk], STAGING_AREA);
}

/* ---- folders ---- */

static struct folder *current_folder(struct part_unpack *unpack)
{
    return unpack->projection.dir < 0 ? &unpack->part : &unpack->projection;
}

/* Creates and opens a folder. Returns 0 or a negative errno. */
static int folder_make(struct folder *folder, int parent, const char *name)
{
    if (mkdirat(parent, name, FOLDER_MODE) != 0)
        return -errno;
    folder->dir = dirs_open_at(parent, name);
    return folder->dir < 0 ? folder->dir : 0;
}

static int check_list(struct part_unpack *unpack, struct folder *folder, struct error *error)
{
    char found[HASH_HEX_BYTES + 1];
    bool is_part = folder == &unpack->part;
    int number = part_checksums_read(folder->dir, &folder->checksums);
    if (number == -EBADMSG)
        return named_differs(unpack, CHECKSUMS_FILE, "cannot be read", error);
    if (number == 0 && is_part)
        number = dirs_file_hash(folder->dir, CHECKSUMS_FILE, found);
    if (number)
        return disk_failed(unpack, number, error);
    if (is_part ? strcmp(found, current_part(unpack)->checksum) != 0
                : !part_checksums_are_of(&folder->checksums, unpack->projection_voucher))
        return named_differs(unpack, CHECKSUMS_FILE, "has changed", error);
    folder->came = mem_array(folder->checksums.n_files + 1, sizeof *folder->came);
    return 0;
}

static int check_whole(const struct part_unpack *unpack, const struct folder *folder,
                       struct error *error)
{
    if (folder->came == NULL)
        return named_differs(unpack, CHECKSUMS_FILE, "is missing", error);
    for (size_t i = 0; i < folder->checksums.n_files; i++) {
        const struct part_checksum *file = &folder->checksums.files[i];
        if (!folder->came[i] && !part_checksum_is_placeholder(file))
            return differs(unpack, file->name, file->name_len, "is missing", error);
    }
    return folder->has_columns ? 0 : named_differs(unpack, "columns.txt", "is missing", error);
}

/* ---- projections ---- */

static int end_projection(struct part_unpack *unpack, struct error *error)
{
    int code = unpack->projection.dir < 0 ? 0 : check_whole(unpack, &unpack->projection, error);
    folder_close(&unpack->projection);
    return code;
}

static int begin_projection(struct part_unpack *unpack, const char *name, struct error *error)
{
    struct folder *part = &unpack->part;
    if (end_projection(unpack, error))
        return error->code;
    const char *suffix = strrchr(name, '.');
    const struct part_checksum *voucher = part_checksums_voucher(&part->checksums, name);
    if (voucher == NULL || suffix == NULL || strcmp(suffix, PROJECTION_SUFFIX) != 0)
        return named_differs(unpack, name, "is not one of its projections", error);
    part->came[voucher - part->checksums.files] = true;
    unpack->projection_voucher = voucher;
    return disk_failed(unpack, folder_make(&unpack->projection, part->dir, name), error);
}

/* ---- parts ---- */

static int end_part(struct part_unpack *unpack, struct error *error)
{
    if (unpack->part.dir < 0)
        return 0;
    const struct chxa_part *part = current_part(unpack);
    uint64_t rows = 0, marked = unpack->marked_bytes;
    if (end_projection(unpack, error) || check_whole(unpack, &unpack->part, error) ||
        part_rows_read(unpack->part.dir, unpack->sent_name, unpack->to.old_syntax, &rows, error))
        return error->code;
    folder_close(&unpack->part);
    if (rows != part->rows)
        return named_differs(unpack, "rows", "are not as many as were staged", error);
    /* A compressed checksums.txt may be a little longer than the plain one that replaces it. */
    if (part->bytes - unpack->plain_bytes > marked + marked / 64 + MARK_MARGIN_BYTES)
        return named_differs(unpack, "files", "have fewer bytes than were staged", error);
    return 0;
}

static int make_part(struct part_unpack *unpack, struct chxa_part *part, struct error *error)
{
    struct staged_entry_name name = staged_part_name(part->number);
    int staged;
    if (dirs_open_staged(unpack->to.entry->target.roots[part->disk], unpack->to.xid, true, &staged,
                         error))
        return error->code;
    int number = staging_journal_link(staged, part->number);
    if (number == 0) /* numbers start over with a new store */
        number = dirs_remove_tree(staged, name.text);
    if (number == 0)
        number = folder_make(&unpack->part, staged, name.text);
    if (number == 0)
        part->inode = dirs_inode(staged, name.text, &number);
    dirs_close(&staged);
    return disk_failed(unpack, number == 0 && part->inode == 0 ? -EIO : number, error);
}

static int begin_part(struct part_unpack *unpack, const char *name, struct error *error)
{
    struct chxa_write *entry = unpack->to.entry;
    struct chxa_part part = {.rows = bytes_get(unpack->content + FRAME_ROWS, 8),
                             .bytes = bytes_get(unpack->content + FRAME_BYTES, 8),
                             .disk = (uint32_t)bytes_get(unpack->content + FRAME_DISK, 4)};
    struct part_name parsed;
    if (end_part(unpack, error))
        return error->code;
    if (entry->n_parts == unpack->n_parts || part.rows == 0 ||
        part.rows > unpack->rows - entry->rows || part.bytes > unpack->bytes - entry->bytes)
        return malformed("its parts do not add up to its head", error);
    part.number = unpack->to.number(unpack->to.arg);
    if (!part_name_parse(name, unpack->to.old_syntax, &parsed) ||
        !part_name_give(name, &parsed, unpack->to.old_syntax, &part))
        return malformed("a part has no valid name", error);
    if (part.disk >= entry->target.n_roots)
        part.disk = 0;
    memcpy(part.checksum, unpack->content + FRAME_CHECKSUM, CHXA_HASH_HEX_BYTES);
    entry->parts = mem_grow(entry->parts, entry->n_parts, sizeof *entry->parts);
    entry->parts[entry->n_parts++] = part;
    entry->rows += part.rows;
    entry->bytes += part.bytes;
    unpack->plain_bytes = unpack->marked_bytes = 0;
    mem_replace(&unpack->sent_name, name);
    return make_part(unpack, current_part(unpack), error);
}

/* ---- files ---- */

/* Counts a file's bytes, and refuses more than were staged. That bounds what a stream can put on
 * the disk. */
static int count_file(struct part_unpack *unpack, const char *name, struct error *error)
{
    uint64_t bytes = unpack->content_left;
    bool is_list = strcmp(name, CHECKSUMS_FILE) == 0;
    bool is_marked =
        current_folder(unpack) == &unpack->part &&
        (is_list || strcmp(name, PART_MARK_FILE) == 0 || strcmp(name, PART_VERSION_FILE) == 0);
    uint64_t room = !is_marked ? current_part(unpack)->bytes - unpack->plain_bytes
                    : is_list  ? PART_CHECKSUMS_BYTES_MAX
                               : PART_PIECE_BYTES;
    if (bytes > room)
        return named_differs(unpack, name, "has more bytes than were staged", error);
    *(is_marked ? &unpack->marked_bytes : &unpack->plain_bytes) += bytes;
    return 0;
}

static int begin_file(struct part_unpack *unpack, const char *name, struct error *error)
{
    struct folder *folder = current_folder(unpack);
    struct file *file = &unpack->file;
    const struct part_checksum *voucher =
        folder->came ? part_checksums_voucher(&folder->checksums, name) : NULL;
    const char *suffix = strrchr(name, '.');
    if (folder->came == NULL && strcmp(name, CHECKSUMS_FILE) != 0)
        return malformed("a folder does not begin with " CHECKSUMS_FILE, error);
    if (suffix && strcmp(suffix, PROJECTION_SUFFIX) == 0)
        return named_differs(unpack, name, "is not a folder", error);
    if (voucher && voucher->bytes != unpack->content_left)
        return named_differs(unpack, name, "has another size than " CHECKSUMS_FILE " says", error);
    if (part_checksums_find(&folder->checksums, name) == NULL &&
        ++folder->n_unlisted > UNLISTED_MAX)
        return named_differs(unpack, CHECKSUMS_FILE, "lacks too many of its files", error);
    if (count_file(unpack, name, error))
        return error->code;
    if (voucher)
        folder->came[voucher - folder->checksums.files] = true;
    folder->has_columns |= strcmp(name, "columns.txt") == 0;
    *file = (struct file){.voucher = voucher};
    file->fd =
        openat(folder->dir, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, FILE_MODE);
    return disk_failed(unpack, file->fd < 0 ? errno : 0, error);
}

/* Starts the file's write-back up to `until`, if a sync will follow. It does not wait, which would
 * take the file's error away from the sync. */
static void start_writing(struct part_unpack *unpack, uint64_t until)
{
    struct file *file = &unpack->file;
    if (unpack->to.starts_writing && until > file->started)
        sync_file_range(file->fd, (off_t)file->started, (off_t)(until - file->started),
                        SYNC_FILE_RANGE_WRITE);
    file->started = until;
}

static int put_file(struct part_unpack *unpack, const char *data, size_t len, struct error *error)
{
    struct file *file = &unpack->file;
    if (file->voucher)
        part_file_hash_add(&file->hash, data, len);
    else
        hash_update(unpack->seal, data, len);
    if (disk_failed(unpack, dirs_write(file->fd, data, len), error))
        return error->code;
    file->written += len;
    start_writing(unpack, file->written - file->written % WRITE_BACK_BYTES);
    return 0;
}

static int end_file(struct part_unpack *unpack, const char *name, struct error *error)
{
    struct folder *folder = current_folder(unpack);
    struct file *file = &unpack->file;
    if (file->written >= LARGE_FILE_BYTES)
        start_writing(unpack, file->written);
    int number = close(file->fd) == 0 ? 0 : errno;
    file->fd = -1;
    if (number)
        return disk_failed(unpack, number, error);
    struct city_hash hash = part_file_hash_end(&file->hash);
    if (file->voucher &&
        (hash.low != file->voucher->hash.low || hash.high != file->voucher->hash.high))
        return named_differs(unpack, name, "has another hash than " CHECKSUMS_FILE " says", error);
    return folder->came ? 0 : check_list(unpack, folder, error);
}

/* ---- frames ---- */

static int end_stream(struct part_unpack *unpack, struct error *error)
{
    const struct chxa_write *entry = unpack->to.entry;
    if (memcmp(unpack->content, entry->body_hash, HASH_HEX_BYTES) != 0)
        return malformed("its seal is wrong", error);
    if (end_part(unpack, error))
        return error->code;
    if (entry->n_parts != unpack->n_parts || entry->rows != unpack->rows ||
        entry->bytes != unpack->bytes)
        return malformed("its parts do not add up to its head", error);
    unpack->is_over = true;
    return 0;
}

static bool is_plain_name(const char *name, size_t len)
{
    return len > 0 && strcspn(name, "/") == len && strcmp(name, ".") != 0 &&
           strcmp(name, "..") != 0;
}

/* Checks a frame whose kind, lengths and name have arrived, and prepares for its content. */
static int begin_content(struct part_unpack *unpack, struct error *error)
{
    const char kind = unpack->frame[FRAME_KIND], *name = unpack->frame + FRAME_NAME;
    size_t name_len = unpack->frame_len - FRAME_NAME;
    uint64_t bytes = bytes_get(unpack->frame + FRAME_CONTENT_LEN, 8);
    unpack->frame[unpack->frame_len] = '\0';
    unpack->in_content = true;
    unpack->content_left = bytes;
    unpack->content_len = 0;
    if (kind == FRAME_END && name_len == 0 && bytes == HASH_HEX_BYTES) {
        hash_final(unpack->seal, unpack->to.entry->body_hash);
        unpack->seal = NULL;
        return 0;
    }
    hash_update(unpack->seal, unpack->frame, unpack->frame_len);
    if (!is_plain_name(name, name_len))
        return malformed("a name is not that of a plain file", error);
    if (kind == FRAME_PART && bytes == FRAME_PART_BYTES)
        return 0;
    if (kind == FRAME_PROJECTION && bytes == 0 && unpack->part.came)
        return begin_projection(unpack, name, error);
    if (kind == FRAME_FILE && unpack->part.dir >= 0)
        return begin_file(unpack, name, error);
    return malformed("a frame is unknown, or out of place", error);
}

static int put_content(struct part_unpack *unpack, const char *data, size_t len,
                       struct error *error)
{
    unpack->content_left -= len;
    if (unpack->frame[FRAME_KIND] == FRAME_FILE)
        return put_file(unpack, data, len, error);
    if (unpack->seal)
        hash_update(unpack->seal, data, len);
    memcpy(unpack->content + unpack->content_len, data, len);
    unpack->content_len += len;
    return 0;
}

static int end_content(struct part_unpack *unpack, struct error *error)
{
    const char *name = unpack->frame + FRAME_NAME;
    unpack->in_content = false;
    unpack->frame_len = 0;
    switch (unpack->frame[FRAME_KIND]) {
    case FRAME_PART:
        return begin_part(unpack, name, error);
    case FRAME_FILE:
        return end_file(unpack, name, error);
    case FRAME_END:
        return end_stream(unpack, error);
    default:
        return 0;
    }
}

/* Returns how many bytes the frame still lacks before its content, as far as that is known. */
static size_t frame_left(const struct part_unpack *unpack)
{
    size_t name_len =
        unpack->frame_len < FRAME_NAME ? 0 : (unsigned char)unpack->frame[FRAME_NAME_LEN];
    return FRAME_NAME + name_len - unpack->frame_len;
}

int part_unpack_put(struct part_unpack *unpack, const char *data, size_t len, struct error *error)
{
    int code = 0;
    while (code == 0 && len) {
        if (unpack->is_over)
            return malformed("it goes on after its end", error);
        uint64_t left = unpack->in_content ? unpack->content_left : frame_left(unpack);
        size_t n = left < len ? (size_t)left : len;
        if (unpack->in_content) {
            code = put_content(unpack, data, n, error);
        } else {
            memcpy(unpack->frame + unpack->frame_len, data, n);
            unpack->frame_len += n;
            if (frame_left(unpack) == 0)
                code = begin_content(unpack, error);
        }
        if (code == 0 && unpack->in_content && unpack->content_left == 0)
            code = end_content(unpack, error);
        data += n;
        len -= n;
    }
    return code;
}

int part_unpack_end(const struct part_unpack *unpack, struct error *error)
{
    return unpack->is_over
               ? 0
               : error_set(error, CHXA_E_BODY_TRUNCATED, "the stream of parts was cut short");
}
