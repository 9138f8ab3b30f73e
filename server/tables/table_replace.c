/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_replace.h.
 */
#include "tables/table_replace.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/schema/table_schema.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define OLDEST_VERSION "24.8"
/* From this version on, an empty part covers the replaced ones on disk. */
#define COVERING_VERSION "26.6"
/* The partitions of a lightweight UPDATE. ClickHouse removes them with the parts that they change. */
#define PATCH_PREFIX "patch-"
/* An id is "all", or is made of numbers, or is a hash. This one explains itself in ClickHouse's logs. */
#define NO_PARTITION "chxa-removes-old-parts"

const char *table_replace_obstacle(const struct ch_caps *caps, const struct ch_table *table)
{
    const char *why = NULL;
    if (ch_version_compare(caps->version, OLDEST_VERSION) < 0)
        why = "that needs ClickHouse " OLDEST_VERSION " or later";
    else if (table->old_syntax)
        why = "it was created with the old MergeTree syntax";
    else if (table->tiered)
        why = "it has disks that are not local";
    return why;
}

int table_replace_check(const struct ch_caps *caps, const struct ch_table *table,
                        struct error *error)
{
    const char *why = table_replace_obstacle(caps, table);
    return why ? error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot be overwritten: %s",
                           table->database, table->table, why)
               : 0;
}

/* A Replicated database sends a statement through its queue, to servers that have no carrier or
 * fence, unless the table is replicated and the database's cluster has one shard. */
static void put_queued(const struct ch_table *table, struct buf *sql)
{
    if (table->route) /* it gets no statement */
        buf_puts(sql, "''");
    else if (!table->replicated)
        sql_string(sql, "it is not replicated, so its Replicated database would repeat the "
                        "statement on other servers. Make it a Replicated…MergeTree");
    else
        sql_put(sql,
                "(SELECT [%q, '', %q][least(uniqExact(shard_num), 2) + 1] FROM system.clusters"
                " WHERE cluster = %q AND database_shard_name != '')",
                "system.clusters does not list the shards of its Replicated database. Try again "
                "when that has its ZooKeeper",
                "its Replicated database has several shards. Keep the table in an Atomic database, "
                "or use a ReplacingMergeTree and only insert",
                table->database);
}

void table_replace_put_why(const struct ch_caps *caps, const struct ch_table *table,
                           struct buf *sql)
{
    buf_puts(sql, "(SELECT assumeNotNull(multiIf(");
    if (caps->has_lazy_tables)
        buf_puts(sql, "match(engine_full, 'lazy_load_tables = (1|true)'), 'its database has "
                      "lazy_load_tables = 1', ");
    buf_puts(sql, "engine IN ('Atomic', 'Ordinary'), '', engine = 'Replicated', ");
    put_queued(table, sql);
    sql_put(sql,
            ", concat('its database has the engine ', engine))) AS why FROM system.databases WHERE "
            "name = %q AND why != '')",
            table->database);
}

void table_replace_ask(struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, ch_answer_cb *done, void *arg)
{
    struct buf why = {0};
    table_replace_put_why(caps, table, &why);
    ch_select_tables(client, CH_ROWS("t"), done, arg, "SELECT why FROM %b", &why);
}

/* ---- the caller's limit ---- */

bool table_drop_limit_parse(const char *value, uint64_t *ret_bytes)
{
    static const char units[] = "KMGT";
    char *end = NULL;
    double bytes = strtod(value, &end);
    bool has_digits = end > value;
    const char *unit = *end ? strchr(units, toupper((unsigned char)*end)) : NULL;
    bool is_binary = unit && end[1] == 'i';
    for (const char *at = units; unit && at <= unit; at++)
        bytes *= is_binary ? 1024 : 1000;
    if (!has_digits || end[(unit != NULL) + is_binary] != '\0' || !(bytes >= 0))
        return false;
    *ret_bytes = bytes < (double)INT64_MAX ? (uint64_t)bytes : 0;
    return true;
}

uint64_t table_drop_limit_of(const struct chxa_record *record, const struct chxa_target *table)
{
    uint64_t least = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *target = &record->writes[i].target;
        if (target->schema == NULL || strcmp(target->database, table->database) != 0 ||
            strcmp(target->table, table->table) != 0)
            continue;
        uint64_t bytes = table_schema_drop_limit(target->schema);
        least = bytes && (least == 0 || bytes < least) ? bytes : least;
    }
    return least;
}

/* ---- the partitions ---- */

void table_partitions_ask(struct ch_client *client, const struct ch_caps *caps,
                          const struct ch_table *table, const struct replica *replica,
                          ch_answer_cb *done, void *arg)
{
    struct buf sql = {0};
    sql_put(&sql,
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
        buf_puts(&sql, " UNION ALL SELECT 'partition', name, '0'");
        replica_put_from(replica->zookeeper, path, &sql);
        free(path);
        buf_puts(&sql, " UNION ALL SELECT 'obstacle', why, '0' FROM ");
        table_replace_put_why(caps, table, &sql);
    }
    ch_select_tables(client, CH_ROWS("ttn"), done, arg, "%b", &sql);
}

const char *table_partitions_obstacle(const json_t *rows)
{
    for (size_t i = 0; i < ch_row_count(rows); i++)
        if (strcmp(ch_text(rows, i, 0), "obstacle") == 0)
            return ch_text(rows, i, 1);
    return NULL;
}

static void add_partition(json_t *bytes, const char *id, size_t len, uint64_t more,
                          const json_t *wanted)
{
    if (chxa_has_prefix(id, PATCH_PREFIX) || (wanted && json_object_getn(wanted, id, len) == NULL))
        return;
    json_int_t before = json_integer_value(json_object_getn(bytes, id, len));
    json_object_setn_new(bytes, id, len, json_integer(before + (json_int_t)more));
}

struct table_partitions table_partitions_read(const json_t *rows, const struct part_list *folders,
                                              const json_t *wanted)
{
    struct table_partitions found = {.bytes = mem_made(json_object())};
    bool has_own_limit = false; /* the account's setting goes before the server's */
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *kind = ch_text(rows, i, 0);
        const char *name = ch_text(rows, i, 1);
        uint64_t number = ch_number(rows, i, 2);
        bool is_own_limit = strcmp(kind, "limit") == 0;
        if (strcmp(kind, "partition") == 0)
            add_partition(found.bytes, name, strlen(name), number, wanted);
        if (is_own_limit || (strcmp(kind, "server") == 0 && !has_own_limit))
            found.bytes_max = number;
        has_own_limit |= is_own_limit;
        found.guards_emptying |= strcmp(kind, "guard") == 0;
    }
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

/* Asks for the parts and merges as rows of a kind and a part's name. */
void table_replaced_ask(struct ch_client *client, const struct ch_table *table, ch_answer_cb *done,
                        void *arg)
{
    ch_select_tables(client, CH_ROWS("tt"), done, arg,
                     "SELECT multiIf(active, 'active', rows = 0, 'empty', "
                     "refcount > 1 OR removal_state ILIKE %q, 'held', "
                     "toUInt32(remove_time) > 0, 'ages', 'due'), name FROM system.parts "
                     "WHERE database = %q AND table = %q"
                     " UNION ALL SELECT if(is_mutation, 'mutation', 'merge'), result_part_name "
                     "FROM system.merges WHERE database = %q AND table = %q",
                     "%transaction%", table->database, table->table, table->database, table->table);
}

/* Returns {kind: {name: true}}. */
static json_t *read_kinds(const json_t *rows)
{
    json_t *kinds = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *kind = ch_text(rows, i, 0);
        if (json_object_get(kinds, kind) == NULL)
            json_object_set_new(kinds, kind, json_object());
        json_object_set_new(json_object_get(kinds, kind), ch_text(rows, i, 1), json_true());
    }
    return kinds;
}

static void note_fate(struct replaced_parts *found, enum replaced_fate fate, const char *name)
{
    if (fate <= found->fate)
        return;
    found->fate = fate;
    mem_replace(&found->name, name);
}

/* Returns {partition id: [[first block, last block], …]}. An old part counts as back even without a
 * folder: ClickHouse may have restarted just before that was shed. */
static json_t *judge_active(json_t *names, const json_t *ids, uint64_t above,
                            struct replaced_parts *found)
{
    json_t *active = mem_made(json_object());
    for (void *at = json_object_iter(names); at; at = json_object_iter_next(names, at)) {
        const char *name = json_object_iter_key(at);
        struct part_name part;
        if (!part_name_parse(name, false, &part) ||
            !json_object_getn(ids, name, part.partition_len))
            continue;
        if (part.min_block <= above)
            note_fate(found, REPLACED_BACK, name);
        if (json_object_getn(active, name, part.partition_len) == NULL)
            json_object_setn_new(active, name, part.partition_len, json_array());
        json_array_append_new(
            json_object_getn(active, name, part.partition_len),
            json_pack("[I,I]", (json_int_t)part.min_block, (json_int_t)part.max_block));
    }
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

/* Judges each folder that no active part covers, because a restart loads every such folder. That
 * includes parts which others inserted after `above` was noted, and which the REPLACE has removed.
 * Empty parts are skipped: they bring no row back, and ClickHouse keeps one as long as the stale
 * parts that it covers. */
struct replaced_parts table_replaced_judge(const json_t *rows, const struct part_list *folders,
                                           const json_t *ids, uint64_t above)
{
    json_t *kinds = read_kinds(rows);
    struct replaced_parts found = {.stale = mem_made(json_object()),
                                   .merges = json_object_get(kinds, "merge") != NULL,
                                   .mutates = json_object_get(kinds, "mutation") != NULL};
    json_t *active = judge_active(json_object_get(kinds, "active"), ids, above, &found);
    for (size_t i = 0; found.fate != REPLACED_BACK && i < folders->n_entries; i++) {
        const struct part_entry *folder = &folders->entries[i];
        const char *name = folder->name;
        size_t len = strcspn(name, "_");
        if (json_object_getn(ids, name, len) == NULL ||
            member_true(json_object_get(kinds, "empty"), name) ||
            is_covered(json_object_getn(active, name, len), folder))
            continue;
        bool ages = member_true(json_object_get(kinds, "ages"), name);
        bool is_held = member_true(json_object_get(kinds, "held"), name);
        note_fate(&found, is_held ? REPLACED_HELD : ages ? REPLACED_AGES : REPLACED_DUE, name);
        if (ages && folder->min_block <= above)
            json_object_set_new(found.stale, name, json_true());
    }
    json_decref(active);
    json_decref(kinds);
    return found;
}

void table_replaced_clear(struct replaced_parts *parts)
{
    free(parts->name);
    json_decref(parts->stale);
    *parts = (struct replaced_parts){0};
}

void table_sweep(struct ch_client *client, const struct ch_table *table, ch_answer_cb *done,
                 void *arg)
{
    ch_run(client, NULL, done, arg, "ALTER TABLE %t DETACH PARTITION ID %q", table->database,
           table->table, NO_PARTITION);
}
