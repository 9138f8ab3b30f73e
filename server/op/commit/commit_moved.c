/* SPDX-License-Identifier: Apache-2.0
 *
 * See commit_moved.h.
 */
#include "op/commit/commit_moved.h"

#include "base/mem.h"
#include "sql/sql.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"

#include <inttypes.h>
#include <string.h>

static bool has_several_disks(const struct commit_table *table)
{
    return table->now.tiered || table->now.n_disks > 1;
}

char **commit_all_paths(const struct commit_table *table, size_t *ret_n)
{
    const struct ch_table *now = &table->now;
    char **paths = mem_array(table->n_paths + now->n_disks + now->n_cold, sizeof *paths);
    size_t n = 0;
    for (size_t i = 0; i < table->n_paths; i++)
        paths[n++] = table->paths[i];
    for (size_t i = 0; i < now->n_disks; i++) {
        size_t j = 0;
        while (j < table->n_paths && strcmp(table->target->roots[j], now->disks[i].root) != 0)
            j++;
        if (j == table->n_paths)
            paths[n++] = now->disks[i].table_path;
    }
    for (size_t i = 0; i < now->n_cold; i++)
        paths[n++] = now->cold_paths[i];
    *ret_n = n;
    return paths;
}

/* Appends the expression for the hashes. It includes outdated parts, because the source of a merge
 * stays for old_parts_lifetime. */
void commit_moved_put_sql(const struct commit_table *table, struct buf *sql)
{
    if (!has_several_disks(table)) {
        buf_puts(sql, "'none'");
        return;
    }
    uint64_t above = UINT64_MAX;
    for (size_t i = 0; i < table->n_parts; i++)
        if (commit_is_in_doubt(&table->parts[i]) && table->parts[i].place.note.above < above)
            above = table->parts[i].place.note.above;
    sql_put(sql,
            "(SELECT concat('hashes ', arrayStringConcat(groupArray(hash_of_all_files), ' ')) FROM "
            "system.parts WHERE database = %q AND table = %q AND level = 0",
            table->target->database, table->target->table);
    buf_printf(sql, " AND min_block_number > %" PRIu64 ")", above);
}

int commit_moved_find(const struct commit_table *table, const char *xid, const char *hashes,
                      struct commit_part *part, struct error *error)
{
    if (!has_several_disks(table) || !part->place.kept)
        return 0;
    const char *root = table->target->roots[part->part.disk];
    int staged = -1;
    int code = dirs_need_staged(root, xid, &staged, error);
    if (code)
        return code;
    struct part_checksums listed = {0};
    int dir = dirs_open_at(staged, staged_part_name(part->part.number).text);
    int number = dir < 0 ? dir : part_checksums_read(dir, &listed);
    if (number == 0) {
        char hash[PART_HASH_BYTES + 1];
        part_checksums_total(&listed, hash);
        bool found = strstr(hashes, hash) != NULL;
        part->room.copy = part->room.copy || found;
        part->room.ours = found && part_checksums_find(&listed, PART_MARK_FILE);
    }
    part_checksums_clear(&listed);
    dirs_close(&dir);
    dirs_close(&staged);
    return dirs_failed(error, number, "read a staged part's checksums in", root, NULL);
}
