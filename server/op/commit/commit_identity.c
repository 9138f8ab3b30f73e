/* SPDX-License-Identifier: Apache-2.0
 *
 * A part of the commit step "record". The step table is in commit.c.
 *
 * While a commit waits, a table that has got its parts may be dropped and restored from a backup.
 * Nothing tells whether the new table has the rows. So the parts are listed as discarded, the outcome
 * is `hazard`, and they move to lost/ (restore_put_away). If no table has the name, nothing changes:
 * that is the same as a DROP after the commit.
 *
 * ClickHouse is only asked about a table whose files have changed. It changes nothing on disk, so
 * recovery comes to the same result.
 */
#include "op/commit/commit_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/saved.h"
#include "tables/table_schema.h"

#include <stdlib.h>
#include <string.h>

bool commit_saw_other_table(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit->tables[i].refused)
            return true;
    return false;
}

static bool has_attached(const struct commit_table *table)
{
    for (size_t i = 0; table->overwrite == NULL && i < table->n_parts; i++)
        if (table->parts[i].fate == FATE_SURE)
            return true;
    return false;
}

static bool may_be_another(const struct commit *commit, const struct commit_table *table)
{
    const struct ch_table *now = &table->now;
    struct table_stamp stamp;
    if (table->refused && !table_schema_same_table(table->target->schema, now->schema))
        return true;
    if (now->stamp.inode == 0 || now->n_disks == 0) /* its files cannot tell */
        return commit->block != NULL;
    return !table_stamp_read(now->definition, now->disks[0].table_path, &stamp) ||
           stamp.changed_ns != now->stamp.changed_ns ||
           stamp.folder_inode != now->stamp.folder_inode;
}

void commit_suspect_tables(struct commit *commit)
{
    bool any = false;
    for (size_t i = 0; i < commit->n_tables; i++) {
        struct commit_table *table = &commit->tables[i];
        table->suspect = has_attached(table) && may_be_another(commit, table);
        any = any || table->suspect;
    }
    if (any)
        commit->is_copy = staged_is_copy(&commit->op.txn->record);
}

static struct commit_table *next_suspect(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit->tables[i].suspect)
            return &commit->tables[i];
    return NULL;
}

/* In a copied data folder, the same table has another folder. */
static bool is_another(const struct commit *commit, const char *staged, const char *now)
{
    bool is_copy = staged && (commit->is_copy || commit->op.txn->copied);
    char *copied = is_copy ? table_schema_take_folder(staged, now) : NULL;
    bool same = table_schema_same_table(copied ? copied : staged, now);
    free(copied);
    return !same;
}

static void give_up(struct commit *commit, struct commit_table *table)
{
    const struct chxa_target *target = table->target;
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].fate == FATE_SURE)
            commit_lose(commit, &table->parts[i]);
    commit->hazard = true;
    log_error("hazard: a table " SAVED_ORPHANED ": they move to lost/", "xid=%s table=\"%s.%s\"",
              commit->op.xid, target->database, target->table);
    char **reason = commit->unexplained ? &commit->unexplained : &commit->remark, *before = *reason;
    if (before && strstr(before, SAVED_ORPHANED))
        return;
    *reason = mem_printf("hazard: %s.%s " SAVED_ORPHANED ", and may lack their rows. The parts are "
                         "kept in lost/%s%s",
                         target->database, target->table, before ? "; " : "", before ? before : "");
    free(before);
}

static void identified(void *arg, int code, struct error *error, struct ch_table *found)
{
    struct commit *commit = arg;
    struct commit_table *table = next_suspect(commit);
    if (code && code != CHXA_E_TARGET_NOT_FOUND && code != CHXA_E_TARGET_UNSUPPORTED) {
        txn_note(commit->op.txn, "waiting for ClickHouse: %s", error_message(error));
        commit_wait(commit, NULL);
        return;
    }
    table->suspect = false;
    if (code == 0 && is_another(commit, table->target->schema, found->schema))
        give_up(commit, table);
    commit_identify_tables(commit);
}

void commit_identify_tables(struct commit *commit)
{
    struct coord *coord = commit->op.coord;
    const struct commit_table *table = next_suspect(commit);
    if (table == NULL)
        commit_store_outcome(&commit->op);
    else
        table_cache_load(coord->tables, &coord->caps, TABLE_ANEW, table->target->database,
                         table->target->table, table->target->schema,
                         coord->config->clickhouse_timeout_ms, identified, commit);
}
