/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_mark.h.
 */
#include "staging/part_mark.h"

#include "base/mem.h"
#include "staging/part_dirs.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Writes a file with the same permissions as the part's other files. 0 or negative errno. */
static int put_file(int dir, const char *name, const char *data, size_t len, bool durable)
{
    struct stat status;
    if (fstatat(dir, CHECKSUMS_FILE, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    return dirs_put_file(dir, name, data, len, status.st_mode & 07777, durable);
}

int part_mark_add(int dir, const char *name, const char *text, bool durable)
{
    struct part_checksums checksums;
    struct buf list = {0};
    size_t len = strlen(text);
    assert(len <= PART_PIECE_BYTES); /* longer files are hashed piece by piece */
    struct city_hash hash = city_hash_128_seeded(text, len, (struct city_hash){0, 0});
    int result = part_checksums_read(dir, &checksums);
    const struct part_checksum *listed = result == 0 ? part_checksums_find(&checksums, name) : NULL;
    if (listed &&
        (listed->bytes != len || listed->hash.low != hash.low || listed->hash.high != hash.high))
        result = -EEXIST;
    if (result == 0 && listed == NULL) {
        part_checksums_add(&checksums, name, len, hash, &list);
        result = put_file(dir, name, text, len, durable);
        if (result == 0)
            result = put_file(dir, CHECKSUMS_FILE, list.data, list.len, durable);
    }
    buf_clear(&list);
    part_checksums_clear(&checksums);
    return result;
}

int part_mark_hash(int dir, char ret_hex[PART_HASH_BYTES + 1])
{
    struct part_checksums checksums;
    int result = part_checksums_read(dir, &checksums);
    if (result == 0)
        part_checksums_total(&checksums, ret_hex);
    part_checksums_clear(&checksums);
    return result;
}

/* Writes the version unless the file already has it. 0 or negative errno. */
static int put_version(int dir, int64_t metadata_version, bool durable)
{
    struct buf before = {0};
    char *version = mem_printf("%" PRId64, metadata_version);
    bool same = dirs_read_file(dir, PART_VERSION_FILE, 64, &before) == 0 &&
                strcmp(buf_str(&before), version) == 0;
    int result = same ? 0 : put_file(dir, PART_VERSION_FILE, version, strlen(version), durable);
    buf_clear(&before);
    free(version);
    return result;
}

int part_mark_unshare(int dir)
{
    struct buf version = {};
    int result = dirs_read_file(dir, PART_VERSION_FILE, 64, &version);
    if (result == 0)
        result = put_file(dir, PART_VERSION_FILE, buf_str(&version), version.len, false);
    buf_clear(&version);
    return result == -ENOENT ? 0 : result;
}

int part_mark_version(const char *table_path, const struct chxa_part *part,
                      int64_t metadata_version, bool durable, struct error *error)
{
    if (metadata_version < 0)
        return 0;
    char *path = mem_printf("%s/detached", table_path);
    int dir = dirs_open_below(path, part->name);
    int number = dir < 0 ? dir : put_version(dir, metadata_version, durable);
    int result = dir == -ENOENT ? 0 /* the part is gone: the ATTACH will report it */
                                : dirs_failed(error, number, "mark a part with its version in",
                                              path, part->name);
    dirs_close(&dir);
    free(path);
    return result;
}

int part_mark_staged(int dir, const char *mark, int64_t metadata_version)
{
    int number = metadata_version < 0 ? 0 : put_version(dir, metadata_version, false);
    return number || mark == NULL ? number : part_mark_add(dir, PART_MARK_FILE, mark, false);
}
