/* SPDX-License-Identifier: Apache-2.0
 *
 * A part of the commit step "record". The step table is in commit.c.
 *
 * While a commit waits, a table that has got its parts may be dropped and restored from a backup.
 * Nothing tells whether the new table has the rows. So the parts are listed as discarded, the outcome
 * is `hazard`, and they move to lost/ (saved_put_away). If no table has the name, nothing changes:
 * that is the same as a DROP after the commit.
 *
 * The same holds for a replica that was restored in ZooKeeper since it got a part, or whose table has
 * lost any part since: such a part counts only if it is still there (op/copies/replica_proof.h). A
 * transaction with a copy leaves that to the copy.
 *
 * Most slow commits have only met a busy machine. So a plain table is asked about only if its files have
 * changed, and two queries first sift out the replicas to which nothing has happened. Nothing here
 * changes the disk, so recovery comes to the same result.
 */
#include "op/commit/commit_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_shared.h"
#include "op/commit/commit_state.h"
#include "op/copies/replica_view.h"
#include "op/txn/saved.h"
#include "sql/sql.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

#define NS_PER_S 1000000000u
#define AT_ONCE  64u /* their names must fit into a query */

bool commit_saw_other_table(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit->tables[i].refused || commit->tables[i].was_altered)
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

static bool may_have_changed(const struct commit *commit, const struct commit_table *table)
{
    const struct ch_table *now = &table->now;
    struct table_stamp stamp;
    if (table->refused || table->was_altered)
        return true;
    if (now->stamp.inode == 0 || now->n_disks == 0) /* its files cannot tell */
        return commit->block != NULL;
    return !table_stamp_read(now->definition, now->disks[0].table_path, &stamp) ||
           stamp.changed_ns != now->stamp.changed_ns ||
           stamp.folder_inode != now->stamp.folder_inode;
}

/* True if it is a marked part whose clone was attached, and made before that time. */
static bool is_from_before(const struct commit_part *part, uint64_t time_s)
{
    const struct staged_note *note = &part->place.note;
    return part->fate == FATE_SURE && note->hash[0] && note->birth_ns &&
           note->birth_ns / NS_PER_S < time_s;
}

static bool has_from_before(const struct commit_table *table, uint64_t time_s)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (is_from_before(&table->parts[i], time_s))
            return true;
    return false;
}

void commit_suspect_tables(struct commit *commit)
{
    bool any = false;
    for (size_t i = 0; i < commit->n_tables; i++) {
        struct commit_table *table = &commit->tables[i];
        table->unproven = table->replica && table->overwrite == NULL &&
                          commit->op.txn->record.copy == NULL && has_from_before(table, UINT64_MAX);
        table->suspect = has_attached(table) && may_have_changed(commit, table);
        any = any || table->suspect || table->unproven;
    }
    if (any)
        commit->is_copy = staged_is_copy(&commit->op.txn->record);
}

static struct commit_table *next_suspect(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit->tables[i].suspect || commit->tables[i].unproven)
            return &commit->tables[i];
    return NULL;
}

/* True if the schemas `staged` and `now` belong to different tables. In a copied data folder it
 * ignores the table's folder, because the same table has another one there. */
static bool is_another(const struct commit *commit, const char *staged, const char *now)
{
    bool is_copy = staged && (commit->is_copy || commit->op.txn->is_from_backup);
    char *copied = is_copy ? table_schema_take_folder(staged, now) : NULL;
    bool same = table_schema_same_table(copied ? copied : staged, now);
    free(copied);
    return !same;
}

#define RECREATED "was created again after its parts were attached"
#define RENAMED   "had a column renamed while these parts were being attached"
#define ALTERED   "was altered while these parts were being attached"
#define UNPROVEN  "may have been restored, or lost parts, after these parts were attached"

/* Makes the outcome `hazard`, and adds the table to its reason. That names only the first table of
 * each cause. */
static void tell_hazard(struct commit *commit, const struct chxa_target *target, const char *what,
                        enum causes cause)
{
    commit->hazard = true;
    char **reason = commit->unexplained ? &commit->unexplained : &commit->remark, *before = *reason;
    if (commit->outcome_causes & cause)
        return;
    commit->outcome_causes |= cause;
    *reason = mem_printf("hazard: %s.%s %s, and may lack their %s. The parts are kept in lost/%s%s",
                         target->database, target->table, what,
                         cause == CAUSE_COLUMN_RENAMED ? "values in it"
                         : cause == CAUSE_ALTER_MISSED ? "rows in its new form"
                                                       : "rows",
                         before ? "; " : "", before ? before : "");
    free(before);
}

static void give_up(struct commit *commit, struct commit_table *table)
{
    const struct chxa_target *target = table->target;
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].fate == FATE_SURE)
            commit_lose(commit, &table->parts[i]);
    table->unproven = false;
    log_error("hazard: a table " RECREATED ": they move to lost/", "xid=%s table=\"%s.%s\"",
              commit->op.xid, target->database, target->table);
    tell_hazard(commit, target, RECREATED, CAUSE_TABLE_RECREATED);
}

void commit_tell_renamed(struct commit *commit, const struct chxa_target *target)
{
    log_error("hazard: a table " RENAMED ": they move to lost/", "xid=%s table=\"%s.%s\"",
              commit->op.xid, target->database, target->table);
    tell_hazard(commit, target, RENAMED, CAUSE_COLUMN_RENAMED);
}

void commit_tell_missed(struct commit *commit, const struct chxa_target *target)
{
    log_error("hazard: a table " ALTERED ": they move to lost/", "xid=%s table=\"%s.%s\"",
              commit->op.xid, target->database, target->table);
    tell_hazard(commit, target, ALTERED, CAUSE_ALTER_MISSED);
}

/* Gives up the next suspect table's parts from before its upset_s, unless `seen` proves that they
 * are still there. Then goes on with the other tables. seen: NULL if nothing can be proven. */
static void give_up_unproven(struct commit *commit, const struct replica_parts_seen *seen)
{
    struct commit_table *table = next_suspect(commit);
    size_t n_before = commit->n_lost;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (is_from_before(part, table->upset_s) &&
            !(seen && replica_proof_holds(replica_proof_of(seen, part->place.note.hash, ""), true)))
            commit_lose(commit, part);
    }
    if (commit->n_lost > n_before) {
        log_error("hazard: a table " UNPROVEN ": they move to lost/", "xid=%s table=\"%s.%s\"",
                  commit->op.xid, table->target->database, table->target->table);
        tell_hazard(commit, table->target, UNPROVEN, CAUSE_PARTS_UNPROVEN);
    }
    table->unproven = false;
    commit_identify_tables(commit);
}

/* Waits and retries after a failed query for proof. If an operator has ended the commit, it gives
 * up the parts instead, because the operator must not have to wait for ZooKeeper. */
static void cannot_prove(struct commit *commit, const struct error *error)
{
    struct txn *txn = commit->op.txn;
    if (txn->commit->waiver || txn->record.discarding) {
        next_suspect(commit)->upset_s = UINT64_MAX;
        give_up_unproven(commit, NULL);
        return;
    }
    txn_note(txn, "waiting for ClickHouse: %s", error_message(error));
    commit_wait(commit, NULL);
}

static void proofs_known(void *arg, int code, struct error *error,
                         const struct replica_parts_seen *seen)
{
    if (code)
        cannot_prove(arg, error);
    else
        give_up_unproven(arg, seen);
}

static void view_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct commit *commit = arg;
    struct commit_table *table = next_suspect(commit);
    if (code) {
        cannot_prove(commit, error);
        return;
    }
    table->upset_s = view->own_born ? view->upset_s : UINT64_MAX;
    json_t *partitions = mem_made(json_object());
    for (size_t i = 0; view->own_born && i < table->n_parts; i++)
        if (is_from_before(&table->parts[i], table->upset_s))
            json_object_set_new(partitions, table->parts[i].part.partition_id, json_true());
    if (json_object_size(partitions))
        replica_proof_load(commit->op.coord->client, table->replica, partitions, true, proofs_known,
                           commit);
    else
        give_up_unproven(commit, NULL);
    json_decref(partitions);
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
    table->unproven = table->unproven && code == 0 && found->replicated;
    if (code == 0 && is_another(commit, table->target->schema, found->schema))
        give_up(commit, table);
    else if (code == 0 && commit_checks_renames(commit, table, found))
        return;
    commit_identify_tables(commit);
}

void commit_identify_tables(struct commit *commit)
{
    struct coord *coord = commit->op.coord;
    const struct commit_table *table = next_suspect(commit);
    if (table == NULL)
        commit_store_outcome(&commit->op);
    else if (!table->suspect)
        replica_view_load(coord, table->replica, replica_name(table->replica), view_known, commit);
    else
        table_cache_load(coord->tables, &coord->caps, TABLE_ANEW, table->target->database,
                         table->target->table, table->target->schema, identified, commit);
}

/* ---- sifting ---- */

/* It takes only good answers. commit_identify_tables asks again for the rest, and handles errors. */
struct sifting {
    struct commit *commit;
    size_t next; /* the first table that is not looked at yet */
    struct sifted {
        struct sifting *sifting;
        struct commit_table *table;
    } tables[AT_ONCE];
    size_t n, n_loading;
};

static void sift_more(struct sifting *sifting);

enum { ZNODE_PATH, ZNODE_NAME, ZNODE_CREATED_S, ZNODE_CHANGED_S, ZNODE_VALUE };

/* Returns the replica's upset_s, as in replica_view. UINT64_MAX: the rows do not show the replica. */
static uint64_t read_upset_s(const struct replica *replica, const json_t *rows)
{
    uint64_t born_s = UINT64_MAX, lost_s = 0;
    char *replicas = mem_printf("%s/replicas", replica->path);
    for (size_t i = 0; replica->zookeeper == NULL && i < ch_row_count(rows); i++) {
        const char *path = ch_text(rows, i, ZNODE_PATH), *name = ch_text(rows, i, ZNODE_NAME);
        const char *value = ch_text(rows, i, ZNODE_VALUE);
        if (strcmp(path, replicas) == 0 && strcmp(name, replica_name(replica)) == 0)
            born_s = ch_number(rows, i, ZNODE_CREATED_S);
        else if (strcmp(path, replica->path) == 0 && strcmp(name, "lost_part_count") == 0 &&
                 *value && *value != '0')
            lost_s = ch_number(rows, i, ZNODE_CHANGED_S);
    }
    free(replicas);
    return born_s > lost_s ? born_s : lost_s;
}

static void znodes_known(void *arg, const struct ch_answer *answer)
{
    struct sifting *sifting = arg;
    for (size_t i = 0; answer->code == 0 && i < sifting->n; i++) {
        struct commit_table *table = sifting->tables[i].table;
        if (!table->suspect)
            table->unproven = has_from_before(table, read_upset_s(table->replica, answer->rows));
    }
    sift_more(sifting);
}

/* Asks the default ZooKeeper when the replicas were created, and when their tables last lost a part. */
static void ask_znodes(struct sifting *sifting)
{
    struct buf paths = {0};
    for (size_t i = 0; i < sifting->n; i++) {
        const struct commit_table *table = sifting->tables[i].table;
        char *replicas = mem_printf("%s/replicas", table->replica->path);
        if (!table->suspect && table->replica->zookeeper == NULL)
            sql_put(&paths, paths.len ? ", %q, %q" : "%q, %q", table->replica->path, replicas);
        free(replicas);
    }
    if (paths.len)
        ch_select_shared(
            sifting->commit->op.coord->client, CH_ROWS("ttnnt"), znodes_known, sifting,
            "SELECT path, name, toUInt32(ctime), toUInt32(mtime), substring(value, 1, 1)"
            " FROM system.zookeeper WHERE path IN (%b)",
            &paths);
    else
        sift_more(sifting);
}

static void sifted_loaded(void *arg, int code, struct error *error, struct ch_table *found)
{
    const struct sifted *sifted = arg;
    const char *checked = sifted->table->now.schema;
    (void)error;
    sifted->table->suspect = code || !found->replicated || found->is_stopped || checked == NULL ||
                             strcmp(found->schema, checked) != 0;
    if (--sifted->sifting->n_loading == 0)
        ask_znodes(sifted->sifting);
}

/* Loads the next replicas whose files are unchanged, which takes one query of their signs. */
static void sift_more(struct sifting *sifting)
{
    struct commit *commit = sifting->commit;
    const struct coord *coord = commit->op.coord;
    struct ch_table_wanted wanted[AT_ONCE];
    size_t n = 0;
    while (n < AT_ONCE && sifting->next < commit->n_tables) {
        struct commit_table *table = &commit->tables[sifting->next++];
        if (table->suspect || !table->unproven)
            continue;
        sifting->tables[n] = (struct sifted){sifting, table};
        wanted[n] = (struct ch_table_wanted){table->target->database, table->target->table,
                                             table->target->schema, &sifting->tables[n]};
        n++;
    }
    sifting->n = sifting->n_loading = n;
    if (n) {
        table_cache_load_several(coord->tables, &coord->caps, TABLE_KNOWN, wanted, n,
                                 sifted_loaded);
    } else {
        free(sifting);
        commit_identify_tables(commit);
    }
}

void commit_sift_tables(struct commit *commit)
{
    struct sifting *sifting = mem_alloc(sizeof *sifting);
    sifting->commit = commit;
    sift_more(sifting);
}
