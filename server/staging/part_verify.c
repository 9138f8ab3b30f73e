/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_verify.h. The static functions return 0 or negative errno; -EBADMSG: damage.
 */
#include "staging/part_verify.h"

#include "base/clock.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES   (32 * PART_PIECE_BYTES)
#define PAUSE_FACTOR 10u

/* A walk through one part. */
struct walk {
    bool reads_listed, reads_unlisted;
    struct city_hash unlisted; /* a sum, because a folder's order may change */
};

/* The part, or one of its projections. */
struct folder {
    struct walk *walk;
    struct part_checksums checksums;
    size_t n_found; /* of the listed entries */
};

static bool is_same(struct city_hash a, struct city_hash b)
{
    return a.low == b.low && a.high == b.high;
}

static int hash_file(struct part_file_hash *hash, int dir, const char *name)
{
    char data[READ_BYTES];
    ssize_t got;
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    while ((got = read(fd, data, sizeof data)) > 0)
        part_file_hash_add(hash, data, (size_t)got);
    int number = got < 0 ? -errno : 0;
    close(fd);
    return number;
}

/* Adds the name and contents of a file that checksums.txt does not list to the hash for the
 * seal. */
static int add_unlisted(struct walk *walk, int dir, const char *name)
{
    if (!walk->reads_unlisted || strcmp(name, PART_VERSION_FILE) == 0) /* each clone gets its own */
        return 0;
    struct part_file_hash hash = {0};
    part_file_hash_add(&hash, name, strlen(name) + 1);
    int number = hash_file(&hash, dir, name);
    struct city_hash found = part_file_hash_end(&hash);
    walk->unlisted.low += found.low;
    walk->unlisted.high += found.high;
    return number;
}

static int walk_folder(struct walk *walk, int dir, const struct part_checksum *voucher);

/* Checks one file or projection against checksums.txt. A file that is not listed goes into the
 * seal's hash. */
static int verify_entry(void *arg, int dir, const struct dirent64 *entry)
{
    struct folder *folder = arg;
    const struct part_checksum *voucher = part_checksums_voucher(&folder->checksums, entry->d_name);
    struct stat status;
    if (fstatat(dir, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    if (voucher == NULL)
        return S_ISREG(status.st_mode) ? add_unlisted(folder->walk, dir, entry->d_name) : -EBADMSG;
    folder->n_found++;
    if (S_ISDIR(status.st_mode)) {
        int projection = dirs_open_at(dir, entry->d_name);
        return projection < 0 ? projection : walk_folder(folder->walk, projection, voucher);
    }
    if (!S_ISREG(status.st_mode) || (uint64_t)status.st_size != voucher->bytes)
        return -EBADMSG;
    if (!folder->walk->reads_listed)
        return 0;
    struct part_file_hash hash = {0};
    int number = hash_file(&hash, dir, entry->d_name);
    return number || is_same(part_file_hash_end(&hash), voucher->hash) ? number : -EBADMSG;
}

/* Checks all files of a part or projection, and that no listed one is missing. Closes `dir`.
 * `voucher` is a projection's entry in its part's list, or NULL. */
static int walk_folder(struct walk *walk, int dir, const struct part_checksum *voucher)
{
    struct folder folder = {.walk = walk};
    size_t n_listed = 0;
    int number = part_checksums_read(dir, &folder.checksums);
    if (number == 0 && voucher && !part_checksums_are_of(&folder.checksums, voucher))
        number = -EBADMSG;
    if (number == 0)
        number = dirs_each(dir, verify_entry, &folder);
    else
        dirs_close(&dir);
    for (size_t i = 0; number == 0 && i < folder.checksums.n_files; i++)
        n_listed += !part_checksum_is_placeholder(&folder.checksums.files[i]);
    part_checksums_clear(&folder.checksums);
    return number == 0 && folder.n_found != n_listed ? -EBADMSG : number;
}

/* Checks the part's checksums.txt against the record, and then its files against that. */
static int walk_part(struct walk *walk, int staged, const struct chxa_part *part)
{
    char checksum[HASH_HEX_BYTES + 1];
    int dir = dirs_open_at(staged, staged_part_name(part->number).text);
    int number = dir < 0 ? dir : dirs_file_hash(dir, CHECKSUMS_FILE, checksum);
    if (number == 0 && strcmp(checksum, part->checksum) == 0)
        return walk_folder(walk, dir, NULL);
    dirs_close(&dir);
    return number ? number : -EBADMSG;
}

/* Checks the part, and compares its unlisted files with its seal. With `makes`, writes a missing
 * seal. A seal is the part's checksum and the hash of those files. One that a power cut has
 * spoiled, or that an earlier part of this number has left, counts as missing. */
static int use_seal(struct walk *walk, int staged, const struct chxa_part *part, bool makes)
{
    char *name = mem_printf("%" PRIu64 ".seal", part->number);
    char found[HASH_HEX_BYTES + 1 + PART_HASH_BYTES + 1];
    struct buf seal = {0};
    int number = dirs_read_file(staged, name, sizeof found, &seal);
    bool has_seal = number == 0 && seal.len == sizeof found - 1 &&
                    memcmp(seal.data, part->checksum, HASH_HEX_BYTES) == 0;
    if (number == 0 || number == -ENOENT || number == -EFBIG)
        number = walk_part(walk, staged, part);
    snprintf(found, sizeof found, "%s %016" PRIx64 "%016" PRIx64, part->checksum,
             walk->unlisted.high, walk->unlisted.low);
    if (number == 0 && has_seal && strcmp(buf_str(&seal), found) != 0)
        number = -EBADMSG;
    if (number == 0 && !has_seal && makes)
        number = dirs_put_file(staged, name, found, strlen(found), 0600, false);
    buf_clear(&seal);
    free(name);
    return number;
}

/* ---- parts; these return codes ---- */

/* Checks one staged part as deeply as `walk` says, and turns the result into an error code. */
static int examine(const char *root, const char *xid, const struct chxa_part *part,
                   struct walk walk, bool seals, struct error *error)
{
    int staged = -1;
    if (dirs_open_staged(root, xid, false, &staged, error))
        return error->code;
    int number = staged < 0            ? -ENOENT
                 : walk.reads_unlisted ? use_seal(&walk, staged, part, seals)
                                       : walk_part(&walk, staged, part);
    dirs_close(&staged);
    if (number == -ENOENT || number == -EBADMSG)
        return error_set(error, CHXA_E_PARTS_LOST,
                         "the staged part %s under %s is damaged: roll back and write the rows "
                         "again, and check that disk",
                         part->name, root);
    return dirs_failed(error, number, "verify a staged part under", root, STAGING_AREA);
}

int staged_seal(const char *root, const char *xid, const struct chxa_part *part,
                struct error *error)
{
    return examine(root, xid, part, (struct walk){.reads_unlisted = true}, true, error);
}

int staged_verify(const char *root, const char *xid, const struct chxa_part *part,
                  enum verify_depth depth, struct error *error)
{
    bool reads = depth == VERIFY_CONTENT;
    const struct walk walk = {.reads_listed = reads, .reads_unlisted = reads};
    return examine(root, xid, part, walk, false, error);
}

bool staged_are_whole(const struct chxa_record *record, enum verify_depth depth)
{
    struct error ignored = {0};
    int code = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        for (size_t j = 0; code == 0 && j < write->n_parts; j++)
            code = staged_verify(write->target.roots[write->parts[j].disk], record->xid,
                                 &write->parts[j], depth, &ignored);
    }
    error_clear(&ignored);
    return code == 0;
}

uint64_t staged_verify_due_ms(uint64_t started_ms)
{
    uint64_t now_ms = clock_monotonic_ms();
    return now_ms + PAUSE_FACTOR * (now_ms - started_ms);
}
