/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_replace.h.
 */
#include "tables/table_replace.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define OLDEST_VERSION "24.8"
/* From this version on, an empty part covers the replaced ones on disk. */
#define COVERING_VERSION "26.6"
/* The partitions of a lightweight UPDATE. ClickHouse removes them with the parts that they change. */
#define PATCH_PREFIX "patch-"
/* An id is "all", or is made of numbers, or is a hash. This one explains itself in ClickHouse's logs. */
#define NO_PARTITION "chxa-removes-old-parts"

int table_replace_check(const struct ch_caps *caps, const struct ch_table *table,
                        struct error *error)
{
    const char *why = NULL;
    if (ch_version_compare(caps->version, OLDEST_VERSION) < 0)
        why = "that needs ClickHouse " OLDEST_VERSION " or later";
    else if (table->old_syntax)
        why = "it was created with the old MergeTree syntax";
    else if (table->tiered)
        why = "it has disks that are not local";
    return why ? error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot be overwritten: %s",
                           table->database, table->table, why)
               : 0;
}

/* A Replicated database may run the ALTER on servers that have no carrier. */
void table_replace_put_check(const struct ch_caps *caps, const struct ch_table *table,
                             struct buf *sql)
{
    sql_put(sql,
            "SELECT if(engine IN ('Atomic', 'Ordinary'), 'its database has lazy_load_tables = 1', "
            "concat('its database has the engine ', engine)) FROM system.databases WHERE name = %q "
            "AND (engine NOT IN ('Atomic', 'Ordinary')%s) FORMAT TabSeparatedRaw",
            table->database,
            caps->has_lazy_tables ? " OR match(engine_full, 'lazy_load_tables = (1|true)')" : "");
}

/* ---- the partitions ---- */

void table_partitions_put_sql(const struct ch_table *table, const struct replica *replica,
                              struct buf *sql)
{
    sql_put(sql,
            "SELECT 'partition', partition_id, toString(sumIf(bytes_on_disk, active)) FROM "
            "system.parts WHERE database = %q AND table = %q GROUP BY partition_id"
            " UNION ALL SELECT if(changed, 'limit', 'setting'), name, value FROM system.settings "
            "WHERE name = 'max_partition_size_to_drop'"
            " UNION ALL SELECT 'server', name, value FROM system.server_settings "
            "WHERE name = 'max_partition_size_to_drop'"
            " UNION ALL SELECT 'guard', name, value FROM system.settings WHERE name = %q",
            table->database, table->table, TABLE_REPLACE_EMPTY);
    if (replica) {
        char *path = mem_printf("%s/block_numbers", replica->path);
        buf_puts(sql, " UNION ALL SELECT 'partition', name, '0'");
        replica_put_from(replica->zookeeper, path, sql);
        free(path);
    }
    buf_puts(sql, " FORMAT TabSeparated");
}

static void add_partition(json_t *bytes, const char *id, size_t len, uint64_t more,
                          const json_t *wanted)
{
    if (chxa_has_prefix(id, PATCH_PREFIX) || (wanted && json_object_getn(wanted, id, len) == NULL))
        return;
    json_int_t before = json_integer_value(json_object_getn(bytes, id, len));
    json_object_setn_new(bytes, id, len, json_integer(before + (json_int_t)more));
}

struct table_partitions table_partitions_read(const char *answer, const struct part_list *folders,
                                              const json_t *wanted)
{
    struct table_partitions found = {.bytes = mem_made(json_object())};
    bool has_own_limit = false; /* the account's setting goes before the server's */
    char *text = mem_strdup(answer);
    char *rest = text;
    for (char *line = strsep(&rest, "\n"); rest; line = strsep(&rest, "\n")) {
        const char *kind = strsep(&line, "\t");
        const char *name = strsep(&line, "\t");
        uint64_t number = line ? strtoull(line, NULL, 10) : 0;
        bool is_own_limit = strcmp(kind, "limit") == 0;
        if (name && strcmp(kind, "partition") == 0)
            add_partition(found.bytes, name, strlen(name), number, wanted);
        if (is_own_limit || (strcmp(kind, "server") == 0 && !has_own_limit))
            found.bytes_max = number;
        has_own_limit |= is_own_limit;
        found.guards_emptying |= strcmp(kind, "guard") == 0;
    }
    free(text);
    for (size_t i = 0; i < folders->n_entries; i++) {
        const char *name = folders->entries[i].name;
        add_partition(found.bytes, name, strcspn(name, "_"), 0, wanted);
    }
    return found;
}

/* ---- replaced parts ---- */

bool table_revives_parts(const struct ch_caps *caps, const struct ch_table *table)
{
    return !table->replicated && ch_version_compare(caps->version, COVERING_VERSION) < 0;
}

void table_replaced_put_sql(const struct ch_table *table, struct buf *sql)
{
    sql_put(sql,
            "SELECT name FROM system.parts WHERE active AND database = %q AND table = %q FORMAT "
            "TabSeparated",
            table->database, table->table);
}

/* Returns {partition id: [[first block, last block], …]}. */
static json_t *read_active(const char *answer)
{
    json_t *active = mem_made(json_object());
    char *text = mem_strdup(answer);
    char *rest = text;
    for (const char *name = strsep(&rest, "\n"); rest; name = strsep(&rest, "\n")) {
        struct part_name part;
        if (!part_name_parse(name, false, &part))
            continue;
        if (json_object_getn(active, name, part.partition_len) == NULL)
            json_object_setn_new(active, name, part.partition_len, json_array());
        json_array_append_new(
            json_object_getn(active, name, part.partition_len),
            json_pack("[I,I]", (json_int_t)part.min_block, (json_int_t)part.max_block));
    }
    free(text);
    return active;
}

static bool is_covered(const json_t *spans, const struct part_entry *folder)
{
    for (size_t i = 0; i < json_array_size(spans); i++) {
        const json_t *span = json_array_get(spans, i);
        if ((uint64_t)json_integer_value(json_array_get(span, 0)) <= folder->min_block &&
            (uint64_t)json_integer_value(json_array_get(span, 1)) >= folder->max_block)
            return true;
    }
    return false;
}

/* A restart loads every folder that no other covers. That includes parts which others inserted
 * after `above` was noted, and which the REPLACE has removed. */
enum replaced_parts table_replaced_judge(const char *answer, const struct part_list *folders,
                                         const json_t *ids, uint64_t above, const char **ret_name)
{
    enum replaced_parts found = REPLACED_GONE;
    json_t *active = read_active(answer);
    for (size_t i = 0; found != REPLACED_BACK && i < folders->n_entries; i++) {
        const struct part_entry *folder = &folders->entries[i];
        size_t len = strcspn(folder->name, "_");
        if (json_object_getn(ids, folder->name, len) == NULL)
            continue;
        bool is_served = is_covered(json_object_getn(active, folder->name, len), folder);
        if (is_served && folder->min_block > above)
            continue;
        found = is_served ? REPLACED_BACK : REPLACED_LINGER;
        *ret_name = folder->name;
    }
    json_decref(active);
    return found;
}

void table_sweep_put_check(const struct ch_table *table, const char *part, struct buf *sql)
{
    sql_put(sql,
            "SELECT count() > 0 AND (SELECT count() FROM system.merges WHERE database = %q AND "
            "table = %q) = 0 FROM system.parts WHERE database = %q AND table = %q AND name = %q "
            "AND NOT active AND refcount = 1 FORMAT TabSeparated",
            table->database, table->table, table->database, table->table, part);
}

void table_sweep_put_sql(const struct ch_table *table, struct buf *sql)
{
    sql_put(sql, "ALTER TABLE %t DETACH PARTITION ID %q", table->database, table->table,
            NO_PARTITION);
}
