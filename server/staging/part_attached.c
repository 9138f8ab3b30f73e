/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_attached.h.
 */
#include "staging/part_attached.h"

#include "base/mem.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FEW_PARTS 3u /* up to so many are synced one by one in any case */

/* ---- a list of columns that is cut short ---- */

/* Checks that a list of columns is whole. A whole list has a line with its version, one with a
 * number, and that many more. Returns 0, -ENODATA if lines are missing, or another negative
 * errno. */
static int check_columns(int dir, const char *name)
{
    struct buf text = {0};
    int number = dirs_read_file(dir, name, COLUMNS_BYTES_MAX, &text);
    const char *first = number ? NULL : strchr(buf_str(&text), '\n');
    size_t n_lines = 0;
    for (const char *end = first; end; end = strchr(end + 1, '\n'))
        n_lines++;
    if (number == 0 && (n_lines < 2 || n_lines - 2 < strtoul(first + 1, NULL, 10)))
        number = -ENODATA;
    buf_clear(&text);
    return number;
}

/* True if the attached part's columns.txt has the size of the staged one. That is the usual case,
 * and needs no open file. */
static bool has_staged_size(int staged, const char *table_path, const struct attached_part *part)
{
    char *original = mem_printf("%s/%s", staged_part_name(part->number).text, COLUMNS_FILE);
    char *attached = mem_printf("%s/%s/%s", table_path, part->name, COLUMNS_FILE);
    struct stat before, now;
    bool same = staged >= 0 && fstatat(staged, original, &before, AT_SYMLINK_NOFOLLOW) == 0 &&
                lstat(attached, &now) == 0 && now.st_size == before.st_size;
    free(original);
    free(attached);
    return same;
}

static int link_columns(int staged, uint64_t part_number, int dir)
{
    static const char temporary[] = COLUMNS_FILE ".tmp";
    char *original = mem_printf("%s/%s", staged_part_name(part_number).text, COLUMNS_FILE);
    int number = staged < 0 ? -ENOENT : check_columns(staged, original);
    if (number == -ENOENT)
        number = -ENODATA;
    if (number == 0)
        number = dirs_remove_tree(dir, temporary);
    if (number == 0 && (linkat(staged, original, dir, temporary, 0) != 0 ||
                        renameat(dir, temporary, dir, COLUMNS_FILE) != 0))
        number = -errno;
    free(original);
    return number;
}

int attached_mend(const char *root, const char *xid, const char *table_path,
                  const struct attached_part *parts, size_t n, struct error *error)
{
    int staged = -1;
    int code = dirs_open_staged(root, xid, false, &staged, error);
    for (size_t i = 0; code == 0 && i < n; i++) {
        if (has_staged_size(staged, table_path, &parts[i]))
            continue;
        int dir = dirs_open_below(table_path, parts[i].name);
        int number = dir < 0 ? dir : check_columns(dir, COLUMNS_FILE);
        if (number == -ENODATA)
            number = link_columns(staged, parts[i].number, dir);
        dirs_close(&dir);
        if (number != -ENOENT) /* else a merge or a DROP has taken the part */
            code = dirs_failed(error, number, "restore the " COLUMNS_FILE " of", table_path,
                               parts[i].name);
    }
    dirs_close(&staged);
    return code;
}

/* ---- durability ---- */

struct part_syncing {
    int staged; /* the transaction's folder, or -1 */
    uint64_t number;
};

/* True if the entry is a link to the staged part's file, which the prepare has synced. */
static bool is_ours(const struct part_syncing *syncing, const struct dirent64 *entry)
{
    struct stat status;
    char *path = mem_printf("%s/%s", staged_part_name(syncing->number).text, entry->d_name);
    bool same = syncing->staged >= 0 &&
                fstatat(syncing->staged, path, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                status.st_ino == entry->d_ino;
    free(path);
    return same;
}

/* Syncs the entry if it is a text file that ATTACH may have written. ATTACH writes no other files:
 * columns.txt on 18.16, metadata_version.txt on 24.8 and 25.5. */
static int sync_text_file(void *arg, int dir, const struct dirent64 *entry)
{
    const char *dot = strrchr(entry->d_name, '.');
    if (dot == NULL || strcmp(dot, ".txt") != 0 || is_ours(arg, entry))
        return 0;
    int fd = openat(dir, entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    int number = fsync(fd) == 0 ? 0 : -errno;
    close(fd);
    return number;
}

/* Syncs a folder and, with `syncing`, its text files. Returns 0 or a negative errno. */
static int sync_folder(int parent, const char *name, struct part_syncing *syncing)
{
    int dir = dirs_open_at(parent, name);
    if (dir < 0)
        return dir == -ENOENT ? 0 : dir;
    int number = fsync(dir) == 0 ? 0 : -errno;
    if (number == 0 && syncing)
        number = dirs_each(dir, sync_text_file, syncing);
    else
        close(dir);
    return number == -ENOENT ? 0 : number;
}

int attached_sync(const char *root, const char *xid, const char *table_path,
                  const struct attached_part *parts, size_t n, size_t files_max,
                  struct error *error)
{
    int table = dirs_open(table_path);
    if (table < 0)
        return table == -ENOENT ? 0 : dirs_failed(error, table, "open", table_path, NULL);
    struct part_syncing syncing = {.staged = -1};
    int code = dirs_open_staged(root, xid, false, &syncing.staged, error);
    bool at_once = code == 0 && n > FEW_PARTS && dirs_syncfs_pays(table, n, n > files_max) &&
                   syncfs(table) == 0;
    for (size_t i = 0; code == 0 && !at_once && i < n; i++) {
        syncing.number = parts[i].number;
        code = dirs_failed(error, sync_folder(table, parts[i].name, &syncing), "make durable",
                           table_path, parts[i].name);
    }
    if (code == 0 && fsync(table) != 0)
        code = dirs_failed(error, errno, "make durable", table_path, NULL);
    if (code == 0)
        code = dirs_failed(error, sync_folder(table, DETACHED, NULL), "make durable", table_path,
                           DETACHED);
    dirs_close(&syncing.staged);
    dirs_close(&table);
    return code;
}

/* ---- listing ---- */

struct listing {
    struct part_list *list; /* NULL: find the highest block only */
    uint64_t highest;
    bool old_syntax;
    uint32_t disk;
};

static int list_part(void *arg, int dir, const struct dirent64 *entry)
{
    struct listing *listing = arg;
    struct part_list *list = listing->list;
    struct part_name name;
    (void)dir;
    if (!part_name_parse(entry->d_name, listing->old_syntax, &name))
        return 0;
    if (name.max_block > listing->highest)
        listing->highest = name.max_block;
    if (list == NULL)
        return 0;
    list->entries = mem_grow(list->entries, list->n_entries, sizeof *list->entries);
    list->entries[list->n_entries++] = (struct part_entry){.name = mem_strdup(entry->d_name),
                                                           .min_block = name.min_block,
                                                           .max_block = name.max_block,
                                                           .mutated = name.mutated || name.merged,
                                                           .disk = listing->disk};
    return 0;
}

static int list_disks(char *const *paths, size_t n_paths, struct listing *listing,
                      struct error *error)
{
    for (listing->disk = 0; listing->disk < n_paths; listing->disk++) {
        const char *path = paths[listing->disk];
        if (path == NULL)
            continue;
        int dir = dirs_open(path);
        int number = dir < 0 ? dir : dirs_each(dir, list_part, listing);
        if (number)
            return dirs_failed(error, number, "list", path, NULL);
    }
    return 0;
}

static int by_highest_block(const void *left, const void *right)
{
    const struct part_entry *a = left, *b = right;
    return (a->max_block > b->max_block) - (a->max_block < b->max_block);
}

int table_parts_read(char *const *paths, size_t n_paths, bool old_syntax,
                     struct part_list *ret_list, struct error *error)
{
    struct part_list list = {0};
    struct listing listing = {.list = &list, .old_syntax = old_syntax};
    int code = 0;
    /* Twice: one listing can miss both a part that a merge adds meanwhile, and its sources. */
    for (int pass = 0; code == 0 && pass < 2; pass++)
        code = list_disks(paths, n_paths, &listing, error);
    if (code) {
        part_list_clear(&list);
        return code;
    }
    if (list.n_entries)
        qsort(list.entries, list.n_entries, sizeof *list.entries, by_highest_block);
    *ret_list = list;
    return 0;
}

int table_highest_block(char *const *paths, size_t n_paths, bool old_syntax, uint64_t *ret_block,
                        struct error *error)
{
    struct listing listing = {.old_syntax = old_syntax};
    int code = list_disks(paths, n_paths, &listing, error);
    if (code == 0)
        *ret_block = listing.highest;
    return code;
}

/* ---- room for a missing part ---- */

/* True if the entry is in the part's partition. An old-syntax name starts with a date of its month,
 * and the month is the partition. */
static bool is_in_partition(const struct part_entry *entry, const struct chxa_part *part)
{
    size_t len = strlen(part->partition_id);
    bool old_syntax = part->name[len] != '_';
    return strncmp(entry->name, part->partition_id, len) == 0 &&
           (old_syntax || entry->name[len] == '_');
}

/* Counts the numbers from first to last that belong to an unchanged part. */
static uint64_t count_taken(const struct part_list *list, uint64_t first, uint64_t last)
{
    uint64_t n = 0, next = first;
    for (size_t i = 0; i < list->n_entries && list->entries[i].max_block <= last; i++) {
        const struct part_entry *entry = &list->entries[i];
        if (!entry->mutated && entry->max_block >= next) {
            next = entry->max_block + 1;
            n++;
        }
    }
    return n;
}

/* Returns 1 if the entry has the same checksums as the part, 0 if not, or a negative errno. */
static int is_copy(const struct part_entry *entry, char *const *paths, const struct chxa_part *part)
{
    char hex[HASH_HEX_BYTES + 1];
    int dir = dirs_open_below(paths[entry->disk], entry->name);
    int number = dir < 0 ? dir : dirs_file_hash(dir, CHECKSUMS_FILE, hex);
    bool is_packed = dir >= 0 && number == -ENOENT; /* ours never is */
    dirs_close(&dir);
    if (is_packed)
        return 0;
    return number ? number : strcmp(hex, part->checksum) == 0;
}

int table_room_for(const struct part_list *list, char *const *paths, const struct chxa_part *part,
                   uint64_t above, struct part_room *ret_room, struct error *error)
{
    struct part_room room = {.blocks = 0};
    uint64_t lowest = UINT64_MAX;
    /* Downwards, so that `lowest` can leave out the ranges that are counted already. */
    for (size_t i = list->n_entries; i > 0 && list->entries[i - 1].max_block > above; i--) {
        const struct part_entry *entry = &list->entries[i - 1];
        if (!is_in_partition(entry, part))
            continue;
        uint64_t first = entry->min_block > above ? entry->min_block : above + 1;
        uint64_t last = entry->max_block < lowest ? entry->max_block : lowest - 1;
        if (entry->mutated && first <= last) {
            room.blocks += last - first + 1 - count_taken(list, first, last);
            lowest = first;
        }
        if (entry->mutated || entry->disk == part->disk || room.copy)
            continue;
        int same = is_copy(entry, paths, part);
        if (same < 0)
            return dirs_failed(error, same, "read", paths[entry->disk], entry->name);
        room.copy = same;
    }
    *ret_room = room;
    return 0;
}

/* ---- other links to a staged part's files ---- */

int staged_is_shared(const char *root, const char *xid, const struct chxa_part *part,
                     bool *ret_shared, struct error *error)
{
    int staged = -1;
    int code = dirs_need_staged(root, xid, &staged, error);
    if (code)
        return code;
    struct stat status;
    char *path = mem_printf("%s/%s", staged_part_name(part->number).text, CHECKSUMS_FILE);
    int number = fstatat(staged, path, &status, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : -errno;
    *ret_shared = number == 0 && status.st_nlink > 1;
    free(path);
    dirs_close(&staged);
    return dirs_failed(error, number, "look at a staged part under", root, STAGING_AREA);
}
