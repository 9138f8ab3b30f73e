/* SPDX-License-Identifier: Apache-2.0
 *
 * A part of the commit step "record": finds the parts that an ALTER has overtaken.
 *
 * ClickHouse has no ATTACH on a condition, so a rename can come between our last check and the ATTACH.
 * A rename is a mutation of the parts below its block number. A later part keeps the old name, and
 * reads as if it lacked the column. A replica that catches up renames it there too, unless its
 * partition is newer than the mutation.
 *
 * Any other ALTER that rewrites parts misses them in the same way. One that rewrites none leaves
 * them as if they had come before it. After most lossless ones they read rightly all the same.
 *
 * Such parts are given up as in commit_identity.c, so lost/ keeps their values.
 */
#include "op/commit/commit_private.h"

#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "tables/schema/table_lossless.h"
#include "tables/schema/table_schema.h"

#include <stdio.h>
#include <string.h>

#define NS_PER_MS 1000000U

/* A row for each mutation and partition. A plain table has the one partition "". */
enum { ALTER, PARTITION, BLOCK, CREATED_S, IS_RENAME };

/* True if the part may have been attached at or after that time, given how long an ATTACH can take.
 * For a part whose name is not known, only the time can tell. */
static bool may_be_attached_after(const struct commit *commit, const struct commit_part *part,
                                  uint64_t time_s)
{
    return time_s * 1000 <=
           part->place.note.birth_ns / NS_PER_MS + commit->op.coord->config->clickhouse_timeout_ms;
}

/* True if the ALTER's mutation applies to the part, because the part came first or the replica
 * catches up. */
static bool alter_reaches_part(const struct commit *commit, const struct commit_part *part,
                               const char *alter, const json_t *rows)
{
    const struct commit_table *table = commit->renamed;
    const char *folder = part->place.active ? part->place.active : part->place.note.seen;
    struct part_name name;
    if (folder == NULL && part->trace.listed && *part->trace.name) /* ZooKeeper remembers it */
        folder = part->trace.name;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        if (strcmp(ch_text(rows, i, ALTER), alter) != 0 ||
            (table->now.replicated &&
             strcmp(ch_text(rows, i, PARTITION), part->part.partition_id) != 0))
            continue;
        if (table->catches_up)
            return true;
        if (folder && part_name_parse(folder, table->now.old_syntax, &name))
            return name.min_block < ch_number(rows, i, BLOCK);
        return !may_be_attached_after(commit, part, ch_number(rows, i, CREATED_S));
    }
    return false;
}

/* Gives up each attached part that an ALTER since the write has missed, and puts that into the
 * outcome. */
static void renames_listed(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct commit_table *table = commit->renamed;
    const json_t *rows = answer->rows;
    if (answer->code) {
        txn_note(commit->op.txn, "waiting for ClickHouse: %s", error_message(answer->error));
        commit_wait(commit, NULL);
        return;
    }
    const struct table_structure *staged = table_schema_parse(table->target->schema);
    size_t n_before = commit->n_lost;
    bool by_rename = false;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *alter = ch_text(rows, i, ALTER);
        if (table_structure_has_rename(staged, alter) ||
            (i > 0 && strcmp(alter, ch_text(rows, i - 1, ALTER)) == 0))
            continue;
        for (size_t j = 0; j < table->n_parts; j++)
            if (table->parts[j].fate == FATE_SURE &&
                !alter_reaches_part(commit, &table->parts[j], alter, rows)) {
                commit_lose(commit, &table->parts[j]);
                by_rename |= ch_number(rows, i, IS_RENAME) != 0;
            }
    }
    table_structure_release(staged);
    if (by_rename)
        commit_tell_renamed(commit, table->target);
    else if (commit->n_lost > n_before)
        commit_tell_missed(commit, table->target);
    commit_identify_tables(commit);
}

bool commit_reads_missed(const struct commit *commit, const struct commit_table *table,
                         const struct ch_table *now)
{
    return !table->rewrites_columns &&
           txn_schemas_pass(commit->op.txn, table->target, table_schema_reads_missed, now->schema);
}

bool commit_checks_renames(struct commit *commit, struct commit_table *table,
                           const struct ch_table *now)
{
    struct error error = {0};
    bool fits = txn_check_schema(commit->op.txn, table->target, now, &error) == 0;
    error_clear(&error);
    if ((fits && now->structure->n_renames == 0) || table->target->schema == NULL)
        return false;
    char since_s[sizeof "4294967295"];
    bool only_renames = fits || commit_reads_missed(commit, table, now);
    snprintf(since_s, sizeof since_s, "%u",
             only_renames ? UINT32_MAX : (uint32_t)(commit->op.txn->record.created_ms / 1000));
    commit->renamed = table;
    ch_select_tables(
        commit->op.coord->client, CH_JSON_ROWS("ttnnn"), renames_listed, commit,
        "SELECT concat(command, ', ', mutation_id), id, number, toUInt32(create_time) AS created,"
        " match(command, '^[(]?RENAME COLUMN ') AS renames"
        " FROM system.mutations LEFT ARRAY JOIN `block_numbers.partition_id` AS id,"
        " `block_numbers.number` AS number WHERE database = %q AND table = %q"
        " AND (renames OR created >= %s AND match(command, '^[(]?(MODIFY COLUMN|MATERIALIZE "
        "TTL|DROP (COLUMN|INDEX|PROJECTION))'))"
        " ORDER BY renames DESC, mutation_id, command",
        now->database, now->table, since_s);
    return true;
}
