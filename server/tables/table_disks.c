/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_disks.h. Disks are found by name where possible, because a cache or an encrypted disk
 * may have the same path as the disk below it.
 */
#include "tables/table_disks.h"

#include "base/mem.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum disk_text { DISK_PATH, DISK_TYPE, DISK_ENCRYPTED, DISK_CACHE, DISK_NAME, DISK_FREE };
enum volume_text { VOLUME_POLICY, VOLUME_PRIORITY, VOLUME_DISKS /* and all that follow */ };

/* One of the table's paths. */
struct place {
    const json_t *disk; /* NULL: unknown */
    bool is_hot;        /* on the first volume */
};

void table_disks_put_sql(const struct ch_caps *caps, struct buf *sql)
{
    if (!caps->has_disks)
        return;
    sql_put(sql,
            " UNION ALL SELECT 'disk', [path, type, %s, %s, name, toString(free_space)], '', ''"
            " FROM system.disks",
            caps->has_disk_encrypted ? "toString(is_encrypted)" : "'0'",
            caps->has_disk_cache ? "cache_path" : "''");
    buf_puts(sql, " UNION ALL SELECT 'volume', arrayConcat([policy_name,"
                  " toString(volume_priority)], disks), '', '' FROM system.storage_policies");
}

/* Returns a copy without repeated or trailing slashes. 18.16 shows <root>//data/… once a table was
 * renamed. */
char *ch_path_clean(const char *path)
{
    char *clean = mem_strdup(path);
    size_t len = 0;
    for (const char *c = path; *c; c++)
        if (*c != '/' || len == 0 || clean[len - 1] != '/')
            clean[len++] = *c;
    if (len > 1 && clean[len - 1] == '/')
        len--;
    clean[len] = '\0';
    return clean;
}

/* Returns the <root> of <root>/data/<database>/<table> or <root>/store/<3 digits>/<uuid>, malloc'd.
 * NULL for any other path. */
static char *root_of_path(const char *table_path)
{
    char *root = ch_path_clean(table_path);
    for (size_t i = 0; i < 3; i++) {
        char *slash = strrchr(root, '/');
        if (slash == NULL || slash == root ||
            (i == 2 && strcmp(slash, "/data") != 0 && strcmp(slash, "/store") != 0)) {
            free(root);
            return NULL;
        }
        *slash = '\0';
    }
    return root;
}

/* Returns the length of the disk's path if table_path lies below it, else 0. */
static size_t disk_covers(const json_t *disk, const char *table_path)
{
    char *root = ch_path_clean(member_at(disk, DISK_PATH)), *path = ch_path_clean(table_path);
    size_t len = strlen(root);
    bool covers = strncmp(path, root, len) == 0 && (path[len] == '/' || len == 1);
    free(root);
    free(path);
    return covers ? len : 0;
}

/* Returns why rows cannot be staged on the disk, or NULL. */
static const char *disk_fault(const json_t *disk, const char *table_path)
{
    if (disk && strcasecmp(member_at(disk, DISK_TYPE), "local") != 0)
        return "its disk is not local";
    if (*table_path != '/')
        return "its data is not at an absolute path";
    if (disk == NULL || disk_covers(disk, table_path) == 0)
        return "its data is on none of ClickHouse's disks";
    if (strcmp(member_at(disk, DISK_ENCRYPTED), "0") != 0)
        return "its disk is encrypted";
    return *member_at(disk, DISK_CACHE) ? "its disk is a cache" : NULL;
}

static const json_t *disk_named(const json_t *disks, const char *name)
{
    for (size_t i = 0; i < json_array_size(disks); i++)
        if (strcmp(member_at(json_array_get(disks, i), DISK_NAME), name) == 0)
            return json_array_get(disks, i);
    return NULL;
}

/* Returns the disk whose path is the longest prefix of table_path; of equal ones, a plain one. */
static const json_t *disk_of_path(const json_t *disks, const char *table_path)
{
    const json_t *found = NULL;
    size_t found_len = 0;
    for (size_t i = 0; i < json_array_size(disks); i++) {
        const json_t *disk = json_array_get(disks, i);
        size_t len = disk_covers(disk, table_path);
        if (len > found_len || (len && len == found_len && !disk_fault(disk, table_path))) {
            found = disk;
            found_len = len;
        }
    }
    return found;
}

/* Finds the disk of each path by its position: ClickHouse lists a table's paths in the order of its
 * policy's disks. Returns false if the two lists do not match. */
static bool place_by_policy(const struct table_disks_told *told, struct place *places)
{
    size_t n = 0, n_paths = json_array_size(told->paths);
    for (size_t i = 0; i < json_array_size(told->volumes); i++) {
        const json_t *volume = json_array_get(told->volumes, i);
        if (strcmp(member_at(volume, VOLUME_POLICY), told->policy) != 0)
            continue;
        bool is_hot = strcmp(member_at(volume, VOLUME_PRIORITY), "1") == 0;
        for (size_t j = VOLUME_DISKS; j < json_array_size(volume); j++, n++)
            if (n < n_paths)
                places[n] = (struct place){disk_named(told->disks, member_at(volume, j)), is_hot};
    }
    return n == n_paths;
}

int table_disks_refuse(const struct ch_table *table, const char *where, const char *what,
                       struct error *error)
{
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "rows for %s.%s cannot be staged: %s (%s); use a storage policy whose first "
                     "volume is a plain local directory",
                     table->database, table->table, what, where);
}

/* Gives the table its single disk. Without system.disks (18.16), a table has one path. */
static int read_only_disk(const char *path, struct ch_table *table, struct error *error)
{
    char *root = *path == '/' ? root_of_path(path) : NULL;
    if (root == NULL)
        return table_disks_refuse(table, path, "its disk's root is not known", error);
    table->disks[table->n_disks++] = (struct ch_disk){ch_path_clean(path), root, NULL};
    return 0;
}

int table_disks_read(const struct ch_caps *caps, const struct table_disks_told *told,
                     struct ch_table *table, struct error *error)
{
    size_t n = json_array_size(told->paths);
    const char *first = member_at(told->paths, 0), *fault = NULL;
    table->disks = mem_array(n + 1, sizeof *table->disks);
    if (!caps->has_disks)
        return read_only_disk(first, table, error);
    struct place *places = mem_array(n, sizeof *places);
    if (!place_by_policy(told, places))
        for (size_t i = 0; i < n; i++)
            places[i] = (struct place){disk_of_path(told->disks, member_at(told->paths, i)), !i};
    uint64_t most_free = 0;
    for (size_t i = 0; i < n; i++) {
        const json_t *disk = places[i].disk;
        const char *path = member_at(told->paths, i), *why = disk_fault(disk, path);
        if (why) {
            fault = fault ? fault : why;
            table->cold_paths = mem_grow(table->cold_paths, table->n_cold, sizeof(char *));
            table->cold_paths[table->n_cold++] = ch_path_clean(path);
            continue;
        }
        table->disks[table->n_disks++] =
            (struct ch_disk){ch_path_clean(path), ch_path_clean(member_at(disk, DISK_PATH)),
                             mem_strdup(member_at(disk, DISK_NAME))};
        uint64_t bytes_free = strtoull(member_at(disk, DISK_FREE), NULL, 10);
        if (places[i].is_hot && (table->hot_disk == NULL || bytes_free > most_free)) {
            mem_replace(&table->hot_disk, member_at(disk, DISK_NAME));
            most_free = bytes_free;
        }
    }
    free(places);
    table->tiered = fault != NULL;
    return fault && table->n_disks == 0 ? table_disks_refuse(table, first, fault, error) : 0;
}

char *table_disks_server_path(const struct ch_caps *caps, const struct table_disks_told *told)
{
    if (!caps->has_disks)
        return root_of_path(member_at(told->paths, 0));
    const json_t *disk = disk_named(told->disks, "default");
    return disk ? ch_path_clean(member_at(disk, DISK_PATH)) : NULL;
}
