/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cover does on the disk. See cover_private.h. Threads: any worker.
 *
 * An offer is made, and taken apart, as <number>.out in the transaction's folder. So ClickHouse only
 * ever sees a whole one. It is not synced: the next process makes it anew.
 */
#include "op/copies/cover_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"
#include "staging/part_verify.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- read ---- */

/* Reads a staged part's hash into part->hash. Returns 0 or negative errno; -EBADMSG if these are
 * not the recorded files. */
static int read_hash(int staged, struct cover_part *part)
{
    char checksum[HASH_HEX_BYTES + 1];
    int dir = staged < 0 ? -ENOENT : dirs_open_at(staged, staged_part_name(part->part.number).text);
    int number = dir < 0 ? dir : dirs_file_hash(dir, CHECKSUMS_FILE, checksum);
    if (number == 0)
        number = strcmp(checksum, part->part.checksum) ? -EBADMSG : part_mark_hash(dir, part->hash);
    dirs_close(&dir);
    return number;
}

static int read_part(int staged, const struct staging_journal *journal, struct cover_table *table,
                     struct cover_part *part)
{
    struct staged_note note = staging_journal_note(journal, part->part.number);
    int number = note.done || (*part->hash && staged >= 0) ? 0 : read_hash(staged, part);
    part->anew = note.anew > 0;
    if (note.done)
        part->standing = STANDING_COVERED;
    else if (number == -ENOENT || number == -EBADMSG || journal->lost)
        part->standing = STANDING_MISSING;
    else if (part->anew)
        part->standing = STANDING_EMPTIED;
    else if (number)
        return number;
    else if (note.counts.log > table->counts.log) /* one line has all its open parts */
        table->counts = note.counts;
    return 0;
}

static int read_disk(const struct cover *cover, struct cover_table *table, size_t disk,
                     struct error *error)
{
    const char *root = table->target.roots[disk];
    struct staging_journal journal = {0};
    int staged = -1;
    int code = dirs_open_staged(root, cover->xid, false, &staged, error);
    int number = code || staged < 0 ? 0 : staging_journal_read(staged, &journal);
    for (size_t i = 0; code == 0 && number == 0 && i < table->n_parts; i++)
        if (table->parts[i].part.disk == disk)
            number = read_part(staged, &journal, table, &table->parts[i]);
    staging_journal_clear(&journal);
    dirs_close(&staged);
    return code ? code : dirs_failed(error, number, "read staged parts under", root, STAGING_AREA);
}

int cover_read_files(struct cover *cover, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < cover->n_tables; i++)
        for (size_t disk = 0; code == 0 && disk < cover->tables[i].target.n_roots; disk++)
            code = read_disk(cover, &cover->tables[i], disk, error);
    return code;
}

/* ---- offers ---- */

/* Removes a part's offer from detached/. Returns 0 or negative errno; -ENOENT if there was no
 * offer. */
static int withdraw(int staged, int detached, const struct chxa_part *part)
{
    if (staged < 0) { /* the transaction has lost its folder */
        int failure = -ENOENT;
        return dirs_inode(detached, part->name, &failure) ? dirs_remove_tree(detached, part->name)
                                                          : failure;
    }
    struct staged_entry_name out = staged_out_name(part->number);
    int number = dirs_remove_tree(staged, out.text);
    if (number == 0)
        number = dirs_rename(detached, part->name, staged, out.text);
    return number ? number : dirs_remove_tree(staged, out.text);
}

/* Puts a clone of a staged part into detached/. Returns 0 or negative errno. */
static int offer(int staged, int detached, const struct chxa_part *part, int64_t version)
{
    struct staged_entry_name out = staged_out_name(part->number);
    int from = staged < 0 ? -ENOENT : dirs_open_at(staged, staged_part_name(part->number).text);
    int clone = from < 0 ? from : dirs_link_part(from, staged, out.text, NULL);
    int number = clone < 0 ? clone : part_mark_staged(clone, NULL, version);
    dirs_close(&clone);
    return number ? number : dirs_rename(staged, out.text, detached, part->name);
}

static int update_offer(int staged, int detached, const struct cover_table *table,
                        struct cover_part *part, bool offers, int64_t version)
{
    int number = 0;
    if (offers && part->offered && dirs_inode(detached, part->part.name, &number))
        return 0;
    number = number ? number : withdraw(staged, detached, &part->part);
    if (number == -ENOENT && part->offered && !table->fits && part->standing == STANDING_FOUND)
        part->standing = STANDING_SPOILED;
    if (number && number != -ENOENT)
        return number;
    number = offers ? offer(staged, detached, &part->part, version) : 0;
    part->offered = offers && number == 0;
    return number;
}

/* Verifies the parts that the replica lacks, if that is due, and marks the damaged or unreadable
 * ones. They must not be offered, because ClickHouse takes an offer by its checksums.txt, and reads
 * no other file. */
static void find_damage(const struct cover *cover, struct cover_table *table)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct error ignored = {0};
    if (now_ms < table->verify_ms)
        return;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        part->damaged =
            cover_lacks(part) && staged_verify(table->target.roots[part->part.disk], cover->xid,
                                               &part->part, VERIFY_CONTENT, &ignored) != 0;
    }
    table->verify_ms = staged_verify_due_ms(now_ms);
    error_clear(&ignored);
}

int cover_offer_files(const struct cover *cover, struct cover_table *table, bool offers,
                      int64_t version, struct error *error)
{
    int code = 0;
    if (offers)
        find_damage(cover, table);
    for (size_t disk = 0; code == 0 && disk < table->target.n_roots; disk++) {
        int staged = -1;
        const char *path = table->paths[disk];
        int detached = path ? dirs_open_below(path, DETACHED) : -ENOENT;
        int number = detached == -ENOENT || detached >= 0 ? 0 : detached;
        code = dirs_open_staged(table->target.roots[disk], cover->xid, false, &staged, error);
        for (size_t i = 0; code == 0 && number == 0 && detached >= 0 && i < table->n_parts; i++) {
            struct cover_part *part = &table->parts[i];
            if (part->part.disk == disk)
                number = update_offer(
                    staged, detached, table, part,
                    offers && cover_lacks(part) && !part->replaced && !part->damaged, version);
        }
        code = code ? code : dirs_failed(error, number, "offer parts in", path, DETACHED);
        dirs_close(&detached);
        dirs_close(&staged);
    }
    return code;
}

/* ---- note ---- */

/* Syncs one file of a part, or a projection's folder with its files. A file that is gone is no
 * error, because its part was merged. */
static int sync_entry(void *arg, int dir, const struct dirent64 *entry)
{
    int fd = openat(dir, entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat status = {0};
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    int number = fsync(fd) == 0 && fstat(fd, &status) == 0 ? 0 : -errno;
    if (number == 0 && S_ISDIR(status.st_mode))
        return dirs_each(fd, sync_entry, arg);
    close(fd);
    return number;
}

/* Syncs an active part and its table's folder, because ClickHouse does not sync a part that it has
 * fetched. Returns 0 or negative errno. */
static int sync_found(const char *folder)
{
    int dir = dirs_open(folder);
    int table = dir < 0 ? dir : openat(dir, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int number = dir < 0 ? dir : table < 0 || fsync(dir) != 0 ? -errno : 0;
    if (number == 0)
        number = dirs_each(dir, sync_entry, NULL);
    else
        dirs_close(&dir);
    if (number == 0 && fsync(table) != 0)
        number = -errno;
    dirs_close(&table);
    return number;
}

static int sync_disks(const struct coord *coord, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < coord->n_roots; i++) {
        int root = dirs_open(coord->roots[i]);
        int number = root < 0 ? root : syncfs(root) != 0 ? -errno : 0;
        code = dirs_failed(error, number, "make durable", coord->roots[i], NULL);
        dirs_close(&root);
    }
    return code;
}

#define FILES_PER_PART 10u /* about; for sync_files_max */

static int sync_table(const struct cover *cover, const struct cover_table *table,
                      struct error *error)
{
    size_t n = cover_count(table, STANDING_FOUND);
    if (n * FILES_PER_PART > cover->coord->config->sync_files_max)
        return sync_disks(cover->coord, error);
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct cover_part *part = &table->parts[i];
        if (part->standing != STANDING_FOUND)
            continue;
        int number = part->folder ? sync_found(part->folder) : -ENOENT;
        if (number == -ENOENT) /* its rows are in some other part */
            return sync_disks(cover->coord, error);
        if (number)
            return dirs_failed(error, number, "make durable", part->folder, NULL);
    }
    return 0;
}

/* Returns shallow copies of the parts on that disk whose standing is in the range. */
static struct chxa_part *parts_of(const struct cover_table *table, size_t disk, enum standing first,
                                  enum standing last, size_t *ret_n)
{
    struct chxa_part *parts = mem_array(table->n_parts, sizeof *parts);
    *ret_n = 0;
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct cover_part *part = &table->parts[i];
        if (part->part.disk == disk && part->standing >= first && part->standing <= last)
            parts[(*ret_n)++] = part->part;
    }
    return parts;
}

/* True if the table's counts may be journaled: this process has read them, and no part that the
 * replica lacks was or may have been published. A later process takes the counts for all parts that
 * are not done, so a published one would seem absent. */
static bool are_counts_for_all(const struct cover_table *table)
{
    for (enum standing standing = STANDING_PUBLISHED; standing <= STANDING_UNKNOWN; standing++)
        if (cover_count(table, standing))
            return false;
    return table->counted_ms != 0;
}

static int note_disk(const struct cover *cover, const struct cover_table *table, size_t disk,
                     bool counts, struct error *error)
{
    const char *root = table->target.roots[disk];
    size_t n_found, n_open;
    struct chxa_part *found = parts_of(table, disk, STANDING_FOUND, STANDING_FOUND, &n_found);
    struct chxa_part *open = parts_of(table, disk, STANDING_OPEN, STANDING_ABSENT, &n_open);
    bool fsync = cover->coord->config->fsync;
    int code = n_found ? staged_note_done(root, cover->xid, found, n_found, fsync, error) : 0;
    if (code == 0 && counts && n_open && are_counts_for_all(table))
        code = staged_note_sent(root, cover->xid, open, n_open, &table->counts, 0, false, error);
    free(found);
    free(open);
    return code;
}

static int note_emptied(const struct cover *cover, struct cover_table *table, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (part->standing != STANDING_EMPTIED || part->anew)
            continue;
        code = staged_note_back(table->target.roots[part->part.disk], cover->xid, &part->part, true,
                                cover->coord->config->fsync, error);
        part->anew = code == 0;
    }
    return code;
}

int cover_note_files(struct cover *cover, bool counts, struct error *error)
{
    int code = 0;
    for (size_t at = 0; code == 0 && at < cover->n_tables; at++) {
        struct cover_table *table = &cover->tables[at];
        code = note_emptied(cover, table, error);
        if (code == 0 && cover->coord->config->fsync && cover_count(table, STANDING_FOUND))
            code = sync_table(cover, table, error);
        for (size_t disk = 0; code == 0 && disk < table->target.n_roots; disk++)
            code = note_disk(cover, table, disk, counts, error);
        for (size_t i = 0; code == 0 && i < table->n_parts; i++)
            if (table->parts[i].standing == STANDING_FOUND)
                table->parts[i].standing = STANDING_COVERED;
    }
    return code;
}
