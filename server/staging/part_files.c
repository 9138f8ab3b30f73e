/* SPDX-License-Identifier: Apache-2.0
 *
 * Staging: listing a table's parts, linking new ones into the staging area. See part_files.h.
 * Threads: any worker.
 */
#include "staging/part_files.h"

#include "base/mem.h"
#include "proto/member.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FILE_NAME_BYTES_MAX 255u
#define ATTACH_PREFIX_BYTES 16u /* ClickHouse puts attaching_ or ignored_ in front of a name */
#define PART_NAME_BYTES_MAX (FILE_NAME_BYTES_MAX - ATTACH_PREFIX_BYTES)
#define MONTH_DIGITS        6u /* an old-syntax partition is the month */

/* ---- listing ---- */

void part_list_clear(struct part_list *list)
{
    for (size_t i = 0; i < list->n_entries; i++)
        free(list->entries[i].name);
    free(list->entries);
    *list = (struct part_list){0};
}

struct listing {
    const struct part_entry *last;
    struct part_list *list;
    bool old_syntax;
    uint32_t disk;
};

static int listing_visit(void *arg, int dir, const struct dirent64 *found)
{
    const struct listing *listing = arg;
    struct part_list *list = listing->list;
    const char *name = found->d_name;
    struct part_name parsed;
    if (!part_name_parse(name, listing->old_syntax, &parsed) ||
        (listing->last->name && parsed.max_block <= listing->last->max_block))
        return 0;
    struct part_entry entry = {.min_block = parsed.min_block,
                               .max_block = parsed.max_block,
                               .mutated = parsed.mutated,
                               .disk = listing->disk};
    int result = dirs_identity(dir, name, &entry.inode, &entry.birth_ns);
    if (entry.inode == 0) /* not a folder, or an outdated part that ClickHouse just removed */
        return result;
    entry.name = mem_strdup(name);
    list->entries = mem_grow(list->entries, list->n_entries, sizeof *list->entries);
    list->entries[list->n_entries++] = entry;
    return 0;
}

static int entry_compare(const void *left, const void *right)
{
    const struct part_entry *a = left, *b = right;
    int order = (a->max_block > b->max_block) - (a->max_block < b->max_block);
    order = order ? order : strcmp(a->name, b->name);
    return order ? order : (a->disk > b->disk) - (a->disk < b->disk);
}

int part_list_read(const struct part_entry *last, char *const *paths, size_t n_paths,
                   bool old_syntax, struct part_list *ret_list, struct error *error)
{
    struct part_list list = {0};
    /* Scan the disks forwards, then backwards: one pass would miss a part that moves to an earlier
     * disk meanwhile. */
    for (size_t i = 0; i + 1 < 2 * n_paths; i++) {
        size_t disk = i < n_paths ? i : 2 * n_paths - 2 - i;
        if (paths[disk] == NULL)
            continue;
        struct listing listing = {last, &list, old_syntax, (uint32_t)disk};
        int result = dirs_open(paths[disk]);
        if (result >= 0)
            result = dirs_each(result, listing_visit, &listing);
        if (result < 0) {
            part_list_clear(&list);
            return dirs_failed(error, result, "list", paths[disk], NULL);
        }
    }
    if (list.n_entries)
        qsort(list.entries, list.n_entries, sizeof *list.entries, entry_compare);
    size_t n = 0;
    for (size_t i = 0; i < list.n_entries; i++)
        if (n && strcmp(list.entries[n - 1].name, list.entries[i].name) == 0)
            free(list.entries[i].name); /* listed twice, or being moved to another disk */
        else
            list.entries[n++] = list.entries[i];
    list.n_entries = n;
    *ret_list = list;
    return 0;
}

bool part_list_is_merged(const struct part_list *list)
{
    const struct part_entry *entries = list->entries;
    for (size_t i = 0; i < list->n_entries; i++)
        if (entries[i].min_block != entries[i].max_block || entries[i].mutated ||
            (i && entries[i - 1].max_block == entries[i].max_block))
            return true;
    return false;
}

bool part_stands(const struct part_entry *part, char *const *paths)
{
    uint64_t inode = 0, birth_ns = 0;
    char *path = mem_printf("%s/%s", paths[part->disk], part->name);
    dirs_identity(AT_FDCWD, path, &inode, &birth_ns);
    free(path);
    return inode && inode == part->inode && birth_ns == part->birth_ns;
}

bool part_remains(const struct part_entry *part, char *const *paths, size_t n_paths)
{
    bool remains = part_stands(part, paths);
    int failure = 0; /* an error counts as a missing part, which fails the write */
    for (size_t i = 0; i < n_paths && !remains; i++) {
        if (paths[i] == NULL)
            continue;
        char *path = mem_printf("%s/%s", paths[i], part->name);
        remains = i != part->disk && dirs_inode(AT_FDCWD, path, &failure);
        free(path);
    }
    return remains;
}

/* ---- linking ---- */

struct linking {
    int to;
    unsigned depth;
    uint64_t *bytes;
};

static dirs_visit link_visit;

/* Copies the folder `from` with hard links, and closes it. Returns the new folder's descriptor or
 * negative errno. */
static int link_folder(int from, int dir, const char *name, unsigned depth, uint64_t *bytes)
{
    struct linking linking = {-1, depth, bytes};
    struct stat status;
    int result = fstat(from, &status) != 0 || mkdirat(dir, name, 0700) != 0 ? -errno : 0;
    if (result == 0)
        result = linking.to = dirs_open_at(dir, name);
    if (result < 0) {
        dirs_close(&from);
        return result;
    }
    result = dirs_each(from, link_visit, &linking);
    /* Keep the original's permissions. */
    if (result == 0 && fchmod(linking.to, status.st_mode & 07777) != 0)
        result = -errno;
    if (result == 0)
        return linking.to;
    dirs_close(&linking.to);
    return result;
}

static int link_visit(void *arg, int from, const struct dirent64 *entry)
{
    const struct linking *linking = arg;
    const char *name = entry->d_name;
    struct stat status = {.st_mode = S_IFREG};
    if ((linking->bytes || entry->d_type != DT_REG) &&
        fstatat(from, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    if (S_ISREG(status.st_mode)) {
        if (linking->bytes)
            *linking->bytes += (uint64_t)status.st_size;
        return linkat(from, name, linking->to, name, 0) == 0 ? 0 : -errno;
    }
    if (!S_ISDIR(status.st_mode))
        return -EBADF; /* a part has files and projections, nothing else */
    if (linking->depth > 1)
        return -ELOOP;
    int to = dirs_open_at(from, name);
    if (to >= 0)
        to = link_folder(to, linking->to, name, linking->depth + 1, linking->bytes);
    if (to < 0)
        return to;
    dirs_close(&to);
    return 0;
}

int dirs_link_part(int from, int dir, const char *name, uint64_t *ret_bytes)
{
    if (ret_bytes)
        *ret_bytes = 0;
    /* Remove any leftover of an earlier attempt. */
    int result = faccessat(dir, name, F_OK, 0) == 0 ? dirs_remove_tree(dir, name) : 0;
    if (result == 0)
        return link_folder(from, dir, name, 0, ret_bytes);
    dirs_close(&from);
    return result;
}

static uint64_t earlier_of(uint64_t expires_s, const json_t *rule)
{
    uint64_t least_s = (uint64_t)member_number(rule, "min");
    return least_s && least_s < expires_s ? least_s : expires_s;
}

/* Returns when a TTL may first remove one of the part's rows, in Unix seconds. 0: it is not known. */
static uint64_t read_expiry(int dir, const struct part_checksums *checksums)
{
    static const char *const lists[] = {"rows_where", "group_by"};
    struct buf raw = {0};
    uint64_t expires_s = INT64_MAX;
    if (part_checksums_find(checksums, "ttl.txt") == NULL)
        return expires_s;
    const char *text = dirs_read_file(dir, "ttl.txt", 0, &raw) ? NULL : strchr(buf_str(&raw), '{');
    json_t *rules = text ? json_loads(text, 0, NULL) : NULL;
    expires_s = rules ? earlier_of(expires_s, json_object_get(rules, "table")) : 0;
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        const json_t *list = json_object_get(rules, lists[i]);
        for (size_t j = 0; j < json_array_size(list); j++)
            expires_s = earlier_of(expires_s, json_array_get(list, j));
    }
    json_decref(rules);
    buf_clear(&raw);
    return expires_s;
}

/* Sets the part's checksum, identity and content from one read of checksums.txt. */
static int identify(int dir, struct chxa_part *part)
{
    struct buf raw = {0};
    int result = dirs_read_file(dir, CHECKSUMS_FILE, 0, &raw);
    if (result != 0)
        return result;
    hash_of(buf_str(&raw), raw.len, part->checksum);
    struct part_checksums checksums;
    char hex[PART_HASH_BYTES + 1];
    if (part_checksums_decode(&raw, &checksums)) {
        part_checksums_total(&checksums, hex);
        hex[CHXA_IDENTITY_DIGITS] = '\0';
        part->identity = strtoull(hex, NULL, 16);
        part->content = part_checksums_values(&checksums);
        part->expires_s = read_expiry(dir, &checksums);
    }
    part_checksums_clear(&checksums);
    buf_clear(&raw);
    return 0;
}

/* Creates <staged>/<number> with hard links to the part's files. Closes `from`. */
static int staged_fill(int staged, int from, const char *mark, int64_t metadata_version,
                       struct chxa_part *part)
{
    struct staged_entry_name name = staged_part_name(part->number);
    int result = staging_journal_link(staged, part->number);
    if (result) {
        dirs_close(&from);
        return result;
    }
    int to = result = dirs_link_part(from, staged, name.text, &part->bytes);
    if (to >= 0)
        result = part_mark_staged(to, mark, metadata_version);
    if (result == 0)
        result = identify(to, part);
    dirs_close(&to);
    part->inode = result == 0 ? dirs_inode(staged, name.text, &result) : 0;
    if (part->inode)
        return 0;
    dirs_remove_tree(staged, name.text);
    return result ? result : -EIO;
}

bool part_name_give(const char *name, const struct part_name *parsed, bool old_syntax,
                    struct chxa_part *part)
{
    char *given = mem_printf("%.*s_%" PRIu64 "_%" PRIu64 "_0", (int)parsed->partition_len, name,
                             part->number, part->number);
    if (strlen(given) > PART_NAME_BYTES_MAX) {
        free(given);
        return false;
    }
    part->name = given;
    part->partition_id = mem_strndup(name, old_syntax ? MONTH_DIGITS : parsed->partition_len);
    return true;
}

int part_link(const char *table_path, const char *entry_name, bool old_syntax, const char *root,
              uint32_t disk, const char *xid, uint64_t number, const char *mark,
              int64_t metadata_version, struct chxa_part *ret_part, struct error *error)
{
    struct part_name name;
    if (!part_name_parse(entry_name, old_syntax, &name))
        return error_set(error, CHXA_E_IO_FAILED, "not a part's name in %s", table_path);
    struct chxa_part part = {.number = number, .disk = disk};
    int staged = -1;
    int from = dirs_open_below(table_path, entry_name);
    if (from < 0)
        return dirs_failed(error, from, "open", table_path, entry_name);
    char *shown = mem_printf("%s/%s", table_path, entry_name);
    int result = part_rows_read(from, shown, old_syntax, &part.rows, error);
    free(shown);
    if (result != 0 || part.rows == 0)
        goto out;
    if (!part_name_give(entry_name, &name, old_syntax, &part)) {
        result = error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                           "the partition id %.*s is too long to name a part of it",
                           (int)name.partition_len, entry_name);
        goto out;
    }
    result = dirs_open_staged(root, xid, true, &staged, error);
    if (result != 0)
        goto out;
    result = dirs_failed(error, staged_fill(staged, from, mark, metadata_version, &part),
                         "link a part to the staged ones under", table_path, entry_name);
    from = -1;
out:
    dirs_close(&staged);
    dirs_close(&from);
    if (result == 0) {
        *ret_part = part;
        return 0;
    }
    chxa_part_clear(&part);
    return result;
}

int part_read_content(const char *table_path, const char *name, uint64_t *ret_content,
                      uint64_t *ret_files, struct error *error)
{
    struct buf raw = {};
    struct part_checksums checksums;
    int dir = dirs_open_below(table_path, name);
    int result = dir < 0 ? dir : dirs_read_file(dir, CHECKSUMS_FILE, 0, &raw);
    if (dir >= 0)
        dirs_close(&dir);
    if (!part_checksums_decode(&raw, &checksums) && result == 0)
        result = -EBADMSG;
    if (result == 0) {
        *ret_content = part_checksums_values(&checksums);
        *ret_files = part_checksums_names(&checksums);
    }
    part_checksums_clear(&checksums);
    buf_clear(&raw);
    return result ? dirs_failed(error, result, "read", table_path, name) : 0;
}
