/* SPDX-License-Identifier: Apache-2.0
 *
 * Commit: Prepared (or Initialized, checked by prepare.c) → Committing → Committed.
 *
 * The commit makes two passes over its tables. The first pass only checks them, and ends with the
 * decision: the store records Committing. The second pass attaches the parts, one table at a time
 * and one chunk (the parts of one ALTER) at a time. Recovery runs the same steps.
 *
 * The plain path
 *   pass one   views, columns.  For each table: check, look.  Then: explain, decide.
 *   pass two   for each chunk: clone, move, send, attach, verify, sync, settle.
 *   the end    quorum, record, clear.
 * commit_continue_pass chooses what follows a table, and commit_plan where a chunk begins.
 *
 * Side path                  leaves         runs                    and returns to
 *   crash, lost answer       any step       quiet                   check
 *   replicated table         check          replica                 look
 *   half-attached clones     look           mend                    clone or send
 *   parts in doubt           look           confirm                 sync
 *   table takes no parts     look, verify   retreat                 the next table
 *   a table had trouble      end of a pass  block                   quiet, after a pause
 *   an operator discards     quiet          resolve, later discard  the next table
 *   a lossless ALTER         block          quiet, and convert.c    check
 *   a new or altered view    block          the same                check
 *   the rows were converted  pass two       follow                  gather or quorum
 *   root, undecided          explain        ask                     decide
 *   root, decided            pass two       gather                  quorum
 *   with a copy              decide         vet, perhaps part       clone
 *   the copy attaches        check, quiet   yield                   the end
 *   another node ended it    pass two       outlast                 clear
 *   removal in a cluster     explain, ask   rivals                  added
 *   any removal              explain, ask   added                   decide
 *   overwrite                look           survey … seal           the next table
 *   DELETE, undecided        look           try                     the next table
 *   DELETE, decided          look           bar … enter             clone
 *   … and at the end         pass two       place … persist         quorum
 *
 * Invariants (server/README.md says which of them commit_guard.c asserts)
 *   - Every table is checked before the decision. No row is visible before the decision.
 *   - Committing only moves forward. No step leads to Aborting.
 *   - After the decision, a blocked table does not hold up the other tables.
 *   - A part is attached at most once. Before each ATTACH we know that none of our ALTERs is
 *     running, and where every part is (part_todo). A part is identified by its directory's inode;
 *     a staged one that was copied, by its checksums.
 *   - ClickHouse only gets clones. The staged parts stay until Committed is recorded.
 *   - Committed is recorded only when every part is accounted for: durably in its table and done in
 *     the journal, converted, given up by an operator, or for a retired table (commit_views.c). A missing
 *     part or journal proves nothing. That is the proof on which "clear" deletes the staged parts.
 *     commit_plain.c and commit_replica.c say when a part is in its table, and commit_identity.c asks
 *     again after a wait.
 *
 * A table that is overwritten has other steps, and its own invariants: see commit_overwrite.c.
 * For one that gets a DELETE, see delete/commit_delete.c.
 *
 * A root (branch.h) also asks its branches before the decision, and waits for them after it. A branch
 * runs the first pass when it is asked. It commits only after its root's decision, so it then skips
 * that pass, unless it may have to pick its copy (commit_copy.c).
 *
 * After a crash in  recovery finds
 *   check … decide  the old state, or Committing with all parts staged.
 *   clone, move     Committing, with clones staged or in detached/. It moves the rest and attaches.
 *   send            the same, and the ALTER in the journal. From now on, a missing clone is in
 *                   doubt: it may have been attached and merged.
 *   attach … sync   the same, and clones in the table or in detached/ as attaching_N or ignored_N.
 *                   It renames the latter back and attaches them. A power cut can break a clone in
 *                   the table. ClickHouse then moves it to detached/, or deletes it.
 *   settle, record  Committing, with the attached parts done in the journal. It records Committed.
 *   gather, quorum  the same, but it first waits for the branches or the replicas again.
 *   resolve         Committing. If `discarding` was not stored, the operator must ask again.
 *   discard         Committing with `discarding`. It finds the unattachable parts again.
 *   clear           Committed, with a staging folder or a spent one. recover.c removes it or sets it
 *                   aside.
 */
#include "op/commit/commit_moved.h"
#include "op/commit/commit_overwrite.h"
#include "op/commit/commit_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/commit/commit.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"
#include "op/commit/order/commit_runs.h"
#include "op/commit/order/overtaken.h"
#include "op/commit/quorum.h"
#include "op/commit/spent.h"
#include "op/copies/copies.h"
#include "op/copies/cover.h"
#include "op/shards/branch_round.h"
#include "op/shards/shards.h"
#include "op/txn/promise.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "staging/arrivals/arrivals.h"
#include "staging/part_attached.h"
#include "staging/part_mark.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static op_step_run commit_verify;

/* The steps that are not in this file are in commit_*.c. */
static const struct op_step commit_steps[] = {
    /* after a crash or lost answer: wait for our ALTERs to end */
    {"quiet", commit_quiet, STEP_READS, FOR_SOME},
    /* check that the table exists and its schema fits the parts */
    {"check", commit_check, STEP_READS | STEP_CACHED, FOR_ALL},
    /* before an attempt's first check: look for new and altered views */
    {"views", commit_views, STEP_READS | STEP_CACHED, FOR_ALL},
    /* … and for columns that only seem to be the staged ones; back to "check" */
    {"columns", commit_columns, STEP_READS | STEP_CACHED, FOR_ALL},
    /* replicated: check that the replica is writable */
    {"replica", commit_replica, STEP_READS, FOR_SOME},
    /* locate the parts, unless known, and plan the work */
    {"look", commit_look, STEP_READS, FOR_ALL},
    /* after the last table: look for parts that the record lacks */
    {"explain", commit_explain, STEP_READS, FOR_ALL},
    /* a root: have each branch run this pass */
    {"ask", commit_ask, STEP_SENDS, FOR_SHARDS},
    /* wait for the overwrites that other nodes have decided */
    {"rivals", commit_rivals, STEP_READS, FOR_OVERWRITE},
    /* if it removes rows: check that nobody has added, changed or removed such rows meanwhile */
    {"added", commit_added, STEP_LEADS, FOR_DELETE},
    /* record Committing; start pass two */
    {"decide", commit_decide, STEP_SENDS, FOR_ALL},
    /* with a copy: check that it can tell what is attached */
    {"vet", commit_vet, STEP_READS, FOR_COPIES},
    /* if not, remove the copy from the record */
    {"part", commit_part, STEP_SENDS, FOR_COPIES},
    /* after a crash: rename attaching_N and ignored_N back to N */
    {"mend", commit_mend, STEP_SENDS, FOR_SOME},
    /* clone the parts; ClickHouse gets the clones */
    {"clone", commit_clone, STEP_SENDS, FOR_ALL},
    /* rename the clones into the table's detached/ */
    {"move", commit_move, STEP_SENDS, FOR_ALL},
    /* record the coming ALTER in the journal, durably */
    {"send", commit_send, STEP_SENDS, FOR_ALL},
    /* ALTER TABLE … ATTACH PART …, ATTACH PART … */
    {"attach", commit_attach, STEP_SENDS, FOR_ALL},
    /* find each part in the table */
    {"verify", commit_verify, STEP_READS, FOR_ALL},
    /* find out about parts that are in doubt */
    {"confirm", commit_confirm, STEP_READS, FOR_SOME},
    /* fsync the attached parts and the table's folders */
    {"sync", commit_sync, STEP_SENDS, FOR_ALL},
    /* journal them as done; then the next chunk or table */
    {"settle", commit_settle, STEP_SENDS, FOR_ALL},
    /* move unattached parts back to the staging area */
    {"retreat", commit_retreat, STEP_SENDS, FOR_SOME},
    /* overwrite, from "look": check the parts and the journal */
    {"survey", commit_survey, STEP_READS, FOR_OVERWRITE},
    /* find the partitions to replace */
    {"list", commit_list, STEP_READS, FOR_OVERWRITE},
    /* drop carriers that are not needed any more */
    {"unload", commit_unload, STEP_SENDS, FOR_OVERWRITE},
    /* fill a carrier with the parts */
    {"carry", commit_carry, STEP_LEADS, FOR_OVERWRITE},
    /* compare its rows with the record; pass one ends here */
    {"count", commit_count, STEP_READS, FOR_OVERWRITE},
    /* record the coming ALTER in the journal */
    {"mark", commit_mark, STEP_SENDS, FOR_OVERWRITE},
    /* ALTER TABLE … REPLACE PARTITION …; then the next table */
    {"replace", commit_replace, STEP_SENDS, FOR_OVERWRITE},
    /* after "unload": wait until no old row can come back */
    {"outlive", commit_outlive, STEP_READS, FOR_OVERWRITE},
    /* rename old folders that ClickHouse would keep for long */
    {"shed", commit_shed, STEP_SENDS, FOR_OVERWRITE},
    /* fsync the new parts and the table's folders */
    {"flush", commit_flush, STEP_SENDS, FOR_OVERWRITE},
    /* journal the table as done */
    {"seal", commit_seal, STEP_SENDS, FOR_OVERWRITE},
    /* DELETE, from "look" in pass one: make a dry run */
    {"try", commit_try, STEP_LEADS, FOR_DELETE},
    /* in pass two: drop the last fence, so that no DELETE can begin */
    {"bar", commit_bar, STEP_SENDS, FOR_DELETE},
    /* wait for those that have begun */
    {"hush", commit_hush, STEP_READS, FOR_DELETE},
    /* look for the mutation, and sync its file */
    {"find", commit_find, STEP_READS, FOR_DELETE},
    /* if there is none, and before "mark": after a delay, run the check of "added" again */
    {"recheck", commit_recheck, STEP_LEADS, FOR_DELETE},
    /* journal the name of a new fence */
    {"arm", commit_arm, STEP_SENDS, FOR_DELETE},
    /* create it */
    {"fence", commit_fence, STEP_SENDS, FOR_DELETE},
    /* DELETE FROM …; back to "bar" */
    {"queue", commit_queue, STEP_SENDS, FOR_DELETE},
    /* journal the mutation as queued; then attach the parts */
    {"enter", commit_enter, STEP_SENDS, FOR_DELETE},
    /* after all tables: record that rivals need not wait any more */
    {"place", commit_place, STEP_SENDS, FOR_DELETE},
    /* wait until a mutation has finished */
    {"await", commit_await, STEP_READS, FOR_DELETE},
    /* replicated: if a part from before it is still active, find out why */
    {"review", commit_review, STEP_LEADS | STEP_READS, FOR_DELETE},
    /* sync its parts, and journal that the old rows are gone */
    {"persist", commit_persist, STEP_SENDS, FOR_DELETE},
    /* with a copy: let that attach the parts */
    {"yield", commit_yield, STEP_LEADS, FOR_COPIES},
    /* after a takeover: wait until the staged parts are spare */
    {"outlast", commit_outlast, STEP_LEADS, FOR_COPIES},
    /* record the reason, answer the waiters, retry later */
    {"block", commit_block, STEP_SENDS, FOR_SOME},
    /* record the operator's request to discard */
    {"resolve", commit_resolve, STEP_SENDS, FOR_SOME},
    /* give up the unattachable parts; continue with the rest */
    {"discard", commit_discard, STEP_CHANGES, FOR_SOME},
    /* after a conversion: commit <xid>:converted */
    {"follow", commit_follow, STEP_SENDS, FOR_SOME},
    /* a root: wait until its branches have finished */
    {"gather", commit_gather, STEP_LEADS, FOR_SHARDS},
    /* with a quorum: wait until enough replicas have the parts; also before "place" */
    {"quorum", commit_quorum, STEP_READS, FOR_SOME},
    /* record Committed */
    {"record", commit_record, STEP_SENDS, FOR_ALL},
    /* give up the staging folder (spent.h), or move it to lost/ */
    {"clear", commit_clear, STEP_SENDS, FOR_ALL},
};

OP_KIND(commit);

#define ALTER_BYTES_MAX 100000u  /* length of one ALTER, well below max_query_size */
#define LONG_US         5000000u /* nobody restores a disk and restarts ClickHouse in less */
#define CLEAR_TRIES     3u
#define CLEAR_RETRY_MS  20u

static struct commit *start(struct txn *txn, bool recovering, bool checks)
{
    struct commit *commit = mem_alloc(sizeof *commit);
    commit->checks = checks;
    commit->op.guard = commit_guard;
    commit->one_phase = txn->record.state == CHXA_INITIALIZED;
    commit->obey = txn->record.state == CHXA_COMMITTED;
    commit->epoch = store_epoch(txn->coord->store);
    commit->fresh = table_cache_now(txn->coord->tables);
    txn->op = &commit->op;
    if (txn->asked_ms == 0)
        runs_resume(txn);
    overtaken_resume(txn);
    txn->commit_waits = txn->record.state == CHXA_PREPARED && txn->record.blocked;
    bool is_quiet = recovering || txn->commit->overtaken || commit_needs_clickhouse(commit, txn);
    op_start(&commit->op, &commit_kind, txn->coord, txn, is_quiet ? commit_quiet : commit_check);
    return commit;
}

void commit_start(struct txn *txn, bool recovering)
{
    start(txn, recovering, false);
}

void commit_start_checked(struct txn *txn, const struct table_freshness *fresh)
{
    struct commit *commit = start(txn, false, false);
    commit->fresh = *fresh;
    commit->knows_changes = true;
}

void commit_start_check(struct txn *txn)
{
    start(txn, false, true);
}

bool commit_only_checks(const struct txn *txn)
{
    return commit_of(txn) && commit_of(txn)->checks;
}

const struct commit *commit_of(const struct txn *txn)
{
    return txn->op && txn->op->kind == &commit_kind ? (const struct commit *)txn->op : NULL;
}

/* ---- iterating over the tables ---- */

void commit_forget_tables(struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++) {
        struct commit_table *table = &commit->tables[i]; /* its target may be freed already */
        for (size_t j = 0; j < table->n_parts; j++)
            part_place_clear(&table->parts[j].place);
        mem_free_texts(table->paths, table->n_paths);
        ch_table_clear(&table->now);
        ch_table_clear(&table->ahead);
        free(table->parts);
        replica_free(table->replica);
        part_list_clear(&table->listed);
        free(table->hashes);
        commit_overwrite_free(table->overwrite);
        commit_delete_free(table->deletion);
        error_clear(&table->trouble);
    }
    free(commit->tables);
    free(commit->chunk);
    commit->tables = NULL;
    commit->chunk = NULL;
    commit->n_tables = commit->at = commit->n_chunk = 0;
    commit->n_lost = commit->n_retired = 0;
    commit->follow = FOLLOW_DUE;
    commit->hazard = commit->explained = commit->asked = commit->recheck = false;
    commit->knows_changes = false;
    changed_views_clear(&commit->views);
    error_clear(&commit->outdated);
    commit->checked_added = false;
    error_clear(&commit->trouble);
}

/* Adds a table with these parts, and returns it. */
static struct commit_table *add_table(struct commit *commit, const struct chxa_target *target,
                                      const struct chxa_part *parts, size_t n_parts)
{
    const struct txn *txn = commit->op.txn;
    struct commit_table *table = &commit->tables[commit->n_tables++];
    table->target = target;
    table->n_parts = n_parts;
    table->parts = mem_array(n_parts, sizeof *table->parts);
    for (size_t i = 0; i < n_parts; i++)
        table->parts[i].part = parts[i];
    table->now.metadata_version = TABLE_VERSION_UNREAD;
    table->unsure = txn->record.state != CHXA_PREPARED && txn->record.state != CHXA_INITIALIZED;
    /* A store that was set back may have forgotten the decision. Of a copy's parts, only the
     * journal knows which its replica has. */
    table->unsent = !table->unsure && !txn->coord->set_back && !txn->record.copy_of &&
                    txn->record.created_ms >= txn->coord->history_ms && !txn->doubt;
    table->unasked = table->unsent;
    return table;
}

/* Lists the tables that change; the others need not even exist. One that loses partitions and gets
 * rows for others is listed twice. */
static void read_tables(struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    size_t n_targets;
    const struct chxa_target **targets = txn_targets(txn, &n_targets);
    n_targets = copy_is_spent(txn) ? 0 : n_targets;
    commit->tables = mem_array(2 * n_targets, sizeof *commit->tables);
    commit->chunk = mem_array(chxa_record_totals(&txn->record).parts, sizeof *commit->chunk);
    for (size_t i = 0; i < n_targets; i++) {
        size_t n_parts;
        struct chxa_part *parts = record_parts(&txn->record, targets[i], &n_parts);
        struct commit_overwrite *overwrite = commit_overwrite_new(&txn->record, targets[i]);
        struct commit_delete *deletion = commit_delete_new(&txn->record, targets[i]);
        size_t n_first = overwrite  ? commit_overwrite_sort(overwrite, parts, n_parts)
                         : deletion ? n_parts
                                    : 0;
        if (overwrite || deletion) {
            struct commit_table *table = add_table(commit, targets[i], parts, n_first);
            table->overwrite = overwrite;
            table->deletion = deletion;
            commit_take_converted(commit, table);
        }
        if (n_first < n_parts)
            commit_take_converted(
                commit, add_table(commit, targets[i], parts + n_first, n_parts - n_first));
        free(parts);
    }
    free(targets);
}

static bool any_trouble(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit->tables[i].trouble.code)
            return true;
    /* After the decision, outdated rows block only the tables that still lack some. */
    return commit->trouble.code != 0 ||
           (commit_is_outdated(commit) && (!commit_is_decided(commit) || commit->n_tables == 0));
}

/* Makes a table current that is replaced, and not finished yet. False: there is none. */
static bool find_replaced(struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (commit_is_replaced(&commit->tables[i]) && commit->tables[i].trouble.code == 0) {
            commit->at = i;
            return true;
        }
    return false;
}

void commit_continue_pass(struct commit *commit)
{
    struct op *op = &commit->op;
    while (commit->at < commit->n_tables && commit->tables[commit->at].done)
        commit->at++;
    if (commit->at < commit->n_tables)
        op_goto(op, commit_table(commit)->unsure ? commit_quiet : commit_check);
    else if (find_replaced(commit))
        op_goto(op, commit_unload);
    else if (!commit->explained && !commit->trouble.code && !commit->obey)
        op_goto(op, commit_explain);
    else if (commit_must_ask(commit))
        op_goto(op, commit_ask);
    else if (any_trouble(commit) && !(op->txn->commit->decide_anyway && !commit_is_decided(commit)))
        op_goto(op, commit_block);
    else if (commit->checks)
        op_end(op, 0);
    else if (!commit_is_decided(commit) && commit_may_have_rivals(commit))
        op_goto(op, commit_rivals);
    else if (!commit_is_decided(commit))
        op_goto(op, commit_must_check_added(commit) ? commit_added : commit_decide);
    else if (commit->obey)
        op_goto(op, op->txn->record.ended_by_node ? commit_outlast : commit_clear);
    else if (commit_must_follow(commit))
        op_goto(op, commit_follow);
    else if (commit_must_place(commit))
        op_goto(op, commit_parts_need_quorum(commit) ? commit_quorum : commit_place);
    else if (!commit_awaits_attaching(commit) && commit_find_awaited(commit))
        op_goto(op, commit_await);
    else if (op->txn->record.branches && !commit->gathered)
        op_goto(op, commit_gather);
    else
        op_goto(op, commit_quorum);
}

void commit_next_table(struct commit *commit)
{
    commit->at++;
    commit_continue_pass(commit);
}

/* ---- check ---- */

/* Returns the root of a disk that has staged parts but that the table no longer uses, or NULL. */
static const char *lost_disk(const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->paths[table->parts[i].part.disk] == NULL)
            return table->target->roots[table->parts[i].part.disk];
    return NULL;
}

/* The table is gone, or can no longer hold these parts. */
static void table_lost(struct commit *commit, struct error *error)
{
    struct commit_table *table = commit_table(commit);
    bool any_open = false;
    if ((table->overwrite || table->deletion) && !commit->obey) {
        commit_cannot_overwrite(commit, error);
        return;
    }
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        part_place_clear(&part->place);
        part->hopeless = part->fate != FATE_SURE && part->fate != FATE_GIVEN_UP;
        any_open = any_open || part->hopeless;
    }
    table->done = !any_open && commit->op.txn->record.discarding;
    if (commit->obey || table->done)
        commit_next_table(commit);
    else
        commit_trouble(commit, error);
}

/* A retired table blocks nothing. It is given up last, because it may come back with the others. */
static void missing_judged(struct op *op, bool is_retired)
{
    struct commit *commit = (struct commit *)op;
    if (!is_retired) {
        table_lost(commit, &op->error);
        return;
    }
    error_clear(&op->error);
    if (commit_is_decided(commit) && !any_trouble(commit))
        commit_retire_table(commit);
    commit_next_table(commit);
}

static void table_found(struct commit *commit, const struct ch_table *found)
{
    struct commit_table *table = commit_table(commit);
    mem_free_texts(table->paths, table->n_paths);
    table->paths = table_paths_by_root(found, table->target);
    table->n_paths = table->target->n_roots;
    ch_table_clear(&table->now);
    ch_table_copy(found, &table->now);
    table->altered = table->vetted = false;
    table->catches_up = table->overwrite == NULL && found->metadata_version != TABLE_VERSION_NONE &&
                        ch_version_compare(commit->op.coord->caps.version, "26.2") >= 0;
    table->rewrites_columns = ch_version_compare(commit->op.coord->caps.version, "24.8") < 0;
}

/* Such a table would refuse the ATTACH. Sets the error if so. */
static bool is_set_read_only(const struct ch_table *table, struct error *error)
{
    uint64_t is_set = 0;
    table_engine_number(table->engine_plain, "table_readonly", &is_set);
    return is_set && ch_table_check_writable(table, error) != 0;
}

static void copy_work(struct op *op)
{
    ((struct commit *)op)->is_copy = staged_is_copy(&op->txn->record);
}

static void copy_known(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    commit->copy_known = true;
    op->txn->is_from_backup = commit->is_copy;
    op_goto(op, commit_check);
}

static void commit_checked(void *arg, int code, struct error *error, struct ch_table *found)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    table->was_checked = true;
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    commit->away_ms = 0;
    if (code == CHXA_E_TARGET_NOT_FOUND && !commit->obey) {
        error_move(&op->error, error);
        commit_ask_retired(op, table->target, &op->error, missing_judged);
        return;
    }
    if (code == CHXA_E_TARGET_NOT_FOUND || code == CHXA_E_TARGET_UNSUPPORTED) {
        table_lost(commit, error);
        return;
    }
    if (code) {
        commit_trouble(commit, error);
        return;
    }
    /* A replica's schema is read after its metadata version, so an ALTER can come between the two.
     * They are consistent once two checks in a row see the same version. */
    bool is_new = table->refused || table->now.metadata_version != found->metadata_version;
    table_found(commit, found);
    const char *lost = lost_disk(table);
    if (lost) {
        error_set(error, CHXA_E_BLOCKED, "%s.%s is no longer on the disk at %s",
                  table->target->database, table->target->table, lost);
        table_lost(commit, error);
        return;
    }
    table->refused = txn_check_schema(op->txn, table->target, found, &op->error) != 0;
    if (table->refused && !commit->copy_known && !op->txn->is_from_backup &&
        !table_schema_same_table(table->target->schema, found->schema)) {
        op_blocking(op, copy_work, copy_known); /* it may be the same table in a copied folder */
        return;
    }
    if (commit->overtaken && table->refused && !commit_reads_missed(commit, table, found))
        commit_tell_overtaken(commit);
    commit->overtaken = false;
    table->refused = table->refused || commit_refuses_outdated(commit);
    if (!commit_is_decided(commit) && (table->refused || is_set_read_only(found, &op->error)))
        commit_trouble(commit, &op->error);
    else if (commit->obey && op->txn->record.ended_by_node) /* its replica may be dropped */
        op_goto(op, commit_look);
    else if (table->now.replicated && !table->refused && is_new && commit_is_decided(commit))
        op_goto(op, commit_check);
    else if (table->now.replicated)
        op_goto(op, commit_replica);
    else
        op_goto(op, commit_look);
}

/* Loads the current table. Its first check in a pass shares one query with the tables after it. */
static void load_table(struct commit *commit)
{
    struct coord *coord = commit->op.coord;
    const struct commit_table *table = commit_table(commit);
    const struct table_request request = {
        .ask = table->unsure ? TABLE_ANEW : TABLE_KNOWN,
        .fresh = table->was_checked ? table_cache_now(coord->tables) : commit->fresh,
        .next = mem_made(json_array()),
    };
    for (size_t i = commit->at + 1; i < commit->n_tables; i++)
        json_array_append_new(request.next, json_pack("[s, s]", commit->tables[i].target->database,
                                                      commit->tables[i].target->table));
    const struct ch_table_wanted wanted = {table->target->database, table->target->table,
                                           table->target->schema, commit};
    table_cache_request(coord->tables, &coord->caps, &request, &wanted, 1, commit_checked);
    json_decref(request.next);
}

void commit_check(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (saved_is_moving_back(op->coord, op->xid)) {
        op_retry(op, NULL, RESTORE_POLL_MS);
        return;
    }
    if (op->txn->record.picked && !commit->obey) {
        op_goto(op, commit_yield);
        return;
    }
    if (commit_must_find_changes(commit)) {
        op_goto(op, commit_views);
        return;
    }
    bool is_first = commit->tables == NULL;
    if (is_first)
        read_tables(commit);
    if (op->txn->record.parent && !commit->checks && !commit_is_decided(commit) &&
        !branch_lacks_root(op->txn) && op->txn->record.copy == NULL) {
        op_goto(op, commit_decide);
        return;
    }
    if (is_first && commit_ahead_ends_step(commit))
        return;
    if (commit->at >= commit->n_tables ||
        commit_table(commit)->done) { /* no rows, or all converted */
        commit_continue_pass(commit);
        return;
    }
    struct commit_table *table = commit_table(commit);
    if (op->txn->lost_disk && !commit_is_decided(commit)) { /* its table is a new one, too */
        error_set_caused(
            &op->error, CHXA_E_PARTS_LOST, CAUSE_DISK_LOST,
            "the staged rows of %s.%s are gone: its node has started with an empty disk since",
            table->target->database, table->target->table);
        commit_trouble(commit, &op->error);
        return;
    }
    struct ch_table ahead = table->ahead;
    struct error error = {0};
    table->ahead = (struct ch_table){0};
    if (ahead.table && !commit_is_decided(commit) && commit->blocks == 0)
        commit_checked(commit, 0, &error, &ahead);
    else
        load_table(commit);
    ch_table_clear(&ahead);
    error_clear(&error);
}

/* ---- look ---- */

static void plan_part(const struct commit_table *table, struct commit_part *part)
{
    if (part->fate == FATE_SURE || part->fate == FATE_GIVEN_UP) {
        part->todo = PART_DONE;
        return;
    }
    if (table->unsent)
        part->place.untold = false;
    part->todo = part_todo(&part->place);
    /* This also ends a FATE_AGAIN that the previous attempt could not settle. */
    part->fate = part->todo == PART_DONE ? FATE_SURE : FATE_OPEN;
}

/* Locates the given parts (indexes NULL: all). This is safe on a worker thread: the record's writes
 * no longer change, and the operation is waiting. */
static void read_places(struct op *op, const size_t *indexes, size_t n)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    const struct chxa_target *target = table->target;
    struct chxa_part *parts = mem_array(n, sizeof *parts);
    struct part_place *places = mem_array(n, sizeof *places);
    for (size_t i = 0; i < n; i++)
        parts[i] = table->parts[indexes ? indexes[i] : i].part;
    op->work_code = part_places_read(op->xid, parts, n, table->paths, target->roots,
                                     target->n_roots, places, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < n; i++) {
        struct commit_part *part = &table->parts[indexes ? indexes[i] : i];
        if (part->fate == FATE_SURE && part->place.note.done && !places[i].note.done)
            part->fate = FATE_OPEN; /* the disk has gone back */
        part_place_clear(&part->place);
        part->place = places[i];
        if (places[i].copy) {
            part->part.inode = places[i].copy;
            part->is_from_backup = true;
        }
        plan_part(table, part);
    }
    free(places);
    free(parts);
}

void commit_look_work(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    read_places(op, NULL, commit_table(commit)->n_parts);
    if (commit->rejection.code || op->kind->steps[op->at].run == commit_look)
        commit_note_seen(commit);
}

static void look_and_read_work(struct op *op)
{
    commit_look_work(op);
    if (op->work_code == 0)
        op->work_code = commit_find_damage((struct commit *)op, &op->work_error);
    if (op->work_code == 0 && commit_table((struct commit *)op)->deletion)
        op->work_code = commit_delete_look((struct commit *)op, &op->work_error);
}

static bool is_settled(const struct commit_part *part)
{
    return part->place.active || part->todo == PART_DONE;
}

static size_t count_todo(const struct commit_table *table, enum part_todo todo, size_t *ret_first)
{
    size_t n = 0;
    for (size_t i = table->n_parts; i > 0; i--)
        if (table->parts[i - 1].todo == todo) {
            *ret_first = i - 1;
            n++;
        }
    return n;
}

static void commit_looked(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    if (commit_work_failed(op))
        return;
    const char *staged = table->target->schema, *now = table->now.schema;
    bool same_table = !table->refused || table_schema_same_table(staged, now);
    /* Record on disk which parts are attached before the rest is given up or converted. */
    size_t first;
    bool doubted = count_todo(table, PART_DOUBTED, &first) != 0;
    if (table->refused && same_table && !commit->obey && (doubted || commit_is_unsettled(table))) {
        op_goto(op, doubted ? commit_confirm : commit_sync);
        return;
    }
    bool all_settled = true;
    bool must_fit = table->refused && !(commit_owes_delete(table) && table->deletion->change);
    for (size_t i = 0; must_fit && i < table->n_parts; i++) {
        table->parts[i].hopeless = !is_settled(&table->parts[i]);
        all_settled = all_settled && !table->parts[i].hopeless;
    }
    if (commit->obey || !all_settled)
        op_goto(op, commit_retreat);
    else
        commit_plan(commit);
}

void commit_look(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    table->unsure = false;
    if (table->overwrite)
        op_goto(op, commit_survey);
    else if (table->looked && !table->refused && !commit->obey)
        commit_plan(commit);
    else
        op_blocking(op, look_and_read_work, commit_looked);
}

/* ---- planning ---- */

/* Picks the next parts to attach, in write order, as many as fit in one ALTER. */
static void choose_chunk(struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    size_t bytes = 0, most = commit->one_by_one ? 1 : commit->op.coord->config->attach_parts_max;
    commit->n_chunk = 0;
    for (size_t i = 0; i < table->n_parts && commit->n_chunk < most; i++) {
        enum part_todo todo = table->parts[i].todo;
        if (todo != PART_MOVE && todo != PART_ATTACH && todo != PART_RENAME)
            continue;
        bytes += strlen(table->parts[i].part.name) + sizeof "ATTACH PART '', ";
        if (bytes > ALTER_BYTES_MAX && commit->n_chunk)
            break;
        commit->chunk[commit->n_chunk++] = i;
    }
}

/* Nothing is moved before the decision: each part must be staged. */
static void plan_undecided(struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    size_t n = 0, first = 0;
    for (size_t i = table->n_parts; i > 0; i--)
        if (!table->parts[i - 1].place.staged || table->parts[i - 1].damaged) {
            first = i - 1;
            n++;
        }
    if (n) {
        commit_tell_unusable(commit, n, first);
        commit_trouble(commit, &commit->op.error);
    } else if (commit_owes_delete(table)) {
        op_goto(&commit->op, commit_try);
    } else {
        commit_next_table(commit);
    }
}

void commit_plan(struct commit *commit)
{
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    commit_hold_back_damaged(table);
    size_t first, n_vanished = count_todo(table, PART_VANISHED, &first);
    table->looked = true;
    choose_chunk(commit);
    if (!commit_is_decided(commit)) {
        plan_undecided(commit);
    } else if (op->txn->record.placed && (commit_owes_delete(table) || commit->n_chunk)) {
        commit_give_up_placed(commit);
    } else if (n_vanished) {
        for (size_t i = 0; i < table->n_parts; i++)
            table->parts[i].hopeless = table->parts[i].todo == PART_VANISHED;
        commit_tell_unusable(commit, n_vanished, first);
        op_goto(op, commit_retreat);
    } else if (commit_owes_delete(table)) {
        op_goto(op, commit_bar);
    } else if (commit->n_chunk && commit_must_vet(commit)) {
        op_goto(op, commit_vet);
    } else if (commit->n_chunk) {
        op_goto(op, commit_chunk_has(commit, PART_RENAME) ? commit_mend
                    : commit_chunk_has(commit, PART_MOVE) ? commit_clone
                                                          : commit_send);
    } else {
        op_goto(op, count_todo(table, PART_DOUBTED, &first) ? commit_confirm : commit_sync);
    }
}

bool commit_chunk_has(const struct commit *commit, enum part_todo todo)
{
    for (size_t i = 0; i < commit->n_chunk; i++)
        if (commit_table(commit)->parts[commit->chunk[i]].todo == todo)
            return true;
    return false;
}

/* Returns shallow copies of the chunk's parts that are on `disk` and have `todo` (PART_DONE matches
 * any). The caller frees the array. */
static struct chxa_part *commit_chunk_parts(const struct commit *commit, size_t disk,
                                            enum part_todo todo, size_t *ret_n)
{
    struct chxa_part *parts = mem_array(commit->n_chunk, sizeof *parts);
    *ret_n = 0;
    for (size_t i = 0; i < commit->n_chunk; i++) {
        const struct commit_part *part = &commit_table(commit)->parts[commit->chunk[i]];
        if (part->part.disk == disk && (todo == PART_DONE || part->todo == todo))
            parts[(*ret_n)++] = part->part;
    }
    return parts;
}

/* ---- decide ---- */

/* Starts the pass that attaches. Its checks read the renames anew: an ATTACH would not notice one that
 * this replica has yet to apply. It fails by itself if a session or a grant was lost since pass one. */
static void start_pass_two(struct commit *commit)
{
    commit->fresh.since[SIGN_RENAMES] =
        table_cache_now(commit->op.coord->tables).since[SIGN_RENAMES];
    for (size_t i = 0; i < commit->n_tables; i++)
        commit->tables[i].was_checked = false;
    commit->at = 0;
    commit_continue_pass(commit);
}

static void not_decided(struct commit *commit, int code)
{
    struct op *op = &commit->op;
    if (!txn_insists(op, code)) {
        op_end(op, code);
        return;
    }
    txn_note(op->txn, "%s", error_message(&op->error));
    commit_wait(commit, NULL);
}

static void claims_judged(void *arg, int code, struct error *error, bool has_dropped)
{
    struct commit *commit = arg;
    if (has_dropped) { /* see commit_finished */
        op_end(&commit->op, 0);
        return;
    }
    if (code == 0) {
        commit_restart(commit); /* that may have taken long */
        return;
    }
    error_move(&commit->op.error, error);
    not_decided(commit, code);
}

static void commit_decided(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    if (code == 0) {
        if (op->txn->commit->decide_anyway)
            op->txn->discard_asked = false; /* stored with the decision */
        op->txn->commit_waits = op->txn->commit->decide_anyway = false;
        if (op->txn->record.branches)
            commit_tell_branches(commit);
        commit_forget_troubles(commit);
        start_pass_two(commit);
    } else if (code == CHXA_E_STORE_CONFLICT) {
        commit_restart(commit);
    } else if (code == CHXA_E_BUSY) {
        op_goto(op, commit_rivals);
    } else if (code == CHXA_E_WRITE_ID_REUSED) {
        taken_claims_judge(op->txn, CLAIMS_REFUSED, claims_judged, commit);
    } else {
        not_decided(commit, code);
    }
}

static void amend_decision(struct op *op, struct chxa_record *record)
{
    record->serial = ((struct commit *)op)->serial;
    mem_replace(&record->removals, ((struct commit *)op)->removals);
    if (op->txn->commit->decide_anyway)
        commit_amend_discarding(op, record);
}

void commit_decide(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    bool is_blocked = op->txn->commit->decide_anyway;
    if (promise_ends_step(op) || (!op->txn->give_way && commit_hold_ends_step(commit)))
        return;
    if (op->txn->give_way) {
        txn_give_way(op);
        return;
    }
    runs_decide(op->txn);
    commit_outdate_checks(op->txn);
    txn_store_amended(op, CHXA_COMMITTING,
                      is_blocked ? chxa_record_reason(&op->txn->record) : NO_REASON, is_blocked,
                      amend_decision, commit_decided);
}

/* ---- clone, move, send ---- */

/* Detects an ALTER since "check". Unless the table catches up, its parts must fit it up to the last
 * moment. */
void commit_look_at_definition(struct commit_table *table)
{
    const struct ch_table *now = &table->now;
    struct table_stamp stamp;
    if (now->stamp.inode == 0)
        return;
    bool differs = table_stamp_read(now->definition, now->disks[0].table_path, &stamp)
                       ? !table_stamp_equal(&stamp, &now->stamp)
                       : errno != ENOENT;
    table->altered = differs && !table->catches_up;
    table->was_altered |= differs;
}

/* Clones the chunk's PART_MOVE parts, or moves their clones to detached/. */
static void hand_out(struct op *op, bool clones)
{
    const struct commit *commit = (const struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    for (size_t disk = 0; op->work_code == 0 && disk < table->target->n_roots; disk++) {
        const char *root = table->target->roots[disk];
        size_t n;
        struct chxa_part *parts = commit_chunk_parts(commit, disk, PART_MOVE, &n);
        if (n && clones)
            op->work_code =
                staged_clone(root, op->xid, parts, n, op->coord->config->fsync, &op->work_error);
        else if (n)
            op->work_code =
                staged_move_out(root, op->xid, parts, n, table->paths[disk], &op->work_error);
        free(parts);
    }
}

static void clone_work(struct op *op)
{
    hand_out(op, true);
}

static void move_work(struct op *op)
{
    hand_out(op, false);
}

static void send_work(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    struct commit_table *table = commit_table(commit);
    uint64_t above = 0;
    size_t n_paths;
    char **paths = commit_all_paths(table, &n_paths);
    if (!table->now.replicated)
        op->work_code =
            arrivals_highest_block(paths, n_paths, table->now.old_syntax, &above, &op->work_error);
    free(paths);
    for (size_t disk = 0; op->work_code == 0 && disk < table->target->n_roots; disk++) {
        size_t n;
        struct chxa_part *parts = commit_chunk_parts(commit, disk, PART_DONE, &n);
        for (size_t i = 0; op->work_code == 0 && table->now.replicated && i < n; i++)
            op->work_code =
                part_mark_version(table->paths[disk], &parts[i], table->now.metadata_version,
                                  op->coord->config->fsync, &op->work_error);
        if (n && op->work_code == 0)
            op->work_code = staged_note_sent(table->target->roots[disk], op->xid, parts, n,
                                             table->now.replicated ? &table->counts : NULL, above,
                                             op->coord->config->fsync, &op->work_error);
        free(parts);
    }
    commit_look_at_definition(table);
}

static void handed_out(struct op *op)
{
    if (commit_work_failed(op))
        return;
    if (commit_table((struct commit *)op)->altered)
        op_goto(op, commit_check);
    else
        op_next(op);
}

static void act(struct op *op, void (*work)(struct op *op))
{
    if (!commit_may_act((struct commit *)op))
        return;
    commit_table((struct commit *)op)->looked = false;
    op_blocking(op, work, handed_out);
    op_sent(op);
}

void commit_clone(struct op *op)
{
    act(op, clone_work);
}

void commit_move(struct op *op)
{
    act(op, move_work);
}

void commit_send(struct op *op)
{
    commit_table((struct commit *)op)->unsent = false;
    act(op, send_work);
}

/* ---- attach ---- */

/* True for transient errors, which say nothing about the parts. */
bool commit_refusal_passes(int ch_code, const char *message)
{
    return ch_lacks_keeper(ch_code) || ch_is_overloaded(ch_code, message);
}

static void commit_attached(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    error_clear(&commit->rejection);
    if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED) {
        commit_wait_for_clickhouse(commit, answer->error);
        return;
    }
    if (answer->code)
        error_set(&commit->rejection, CHXA_E_BLOCKED, "%s", error_message(answer->error));
    commit->passing =
        answer->code && commit_refusal_passes(answer->ch_code, error_message(&commit->rejection));
    op_next(&commit->op);
}

void commit_attach(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (!commit_may_act(commit))
        return;
    struct commit_table *table = commit_table(commit);
    struct buf sql = {0};
    table->unasked = false;
    sql_put(&sql, "ALTER TABLE %t", table->target->database, table->target->table);
    for (size_t i = 0; i < commit->n_chunk; i++)
        sql_put(&sql, i ? ", ATTACH PART %q" : " ATTACH PART %q",
                table->parts[commit->chunk[i]].part.name);
    char *query_id = coord_query_id(op->coord, op->xid, "attach");
    /* ClickHouse parses the parts' types, so it needs all that a CREATE needs. */
    const struct ch_caps *caps = &op->coord->caps;
    struct ch_params params = {0};
    ch_params_append(&params, &caps->create_params);
    /* The journal relies on the parts' ids, also if the account's profile has changed. */
    if (table->now.replicated && caps->deduplicates)
        ch_params_add(&params, "insert_deduplicate", "1");
    /* A retry could publish the part under a new replica of the same name, after a takeover. */
    if (op->txn->record.copy)
        ch_params_add(&params, "insert_keeper_max_retries", "0");
    struct ch_statement statement = {
        .sql = buf_str(&sql),
        .query_id = query_id,
        .params = params.items,
        .n_params = params.n,
    };
    ch_query(op->coord->client, &statement, commit_attached, commit);
    op_sent(op);
    ch_params_clear(&params);
    free(query_id);
    buf_clear(&sql);
}

/* ---- verify ---- */

/* Marks the part that ClickHouse refused, if its error tells which. A refusal does not prove that a
 * missing part is not attached: the request may have been sent twice. "confirm" decides that. */
static void find_refused(struct commit *commit)
{
    struct commit_table *table = commit_table(commit);
    for (size_t i = 0; i < commit->n_chunk; i++) {
        struct commit_part *part = &table->parts[commit->chunk[i]];
        if (commit->n_chunk == 1 || strstr(commit->rejection.message, part->part.name)) {
            part->hopeless = true;
            return;
        }
    }
}

/* ClickHouse reported success: marks the chunk's parts as attached. Returns how many evidently are
 * not, leaving out the clones that ZooKeeper must confirm. */
static size_t trust_answer(struct commit *commit)
{
    struct commit_table *table = commit_table(commit);
    size_t left = 0;
    for (size_t i = 0; i < commit->n_chunk; i++) {
        struct commit_part *part = &table->parts[commit->chunk[i]];
        /* ClickHouse may have dropped the clone as a duplicate. Only ZooKeeper knows. */
        bool unseen = part->place.kept && part->place.note.hash[0] && part->place.active == NULL;
        if (!part->place.waits && !unseen && part->todo != PART_VANISHED &&
            part->todo != PART_MOVE) {
            part->fate = FATE_SURE;
            part->todo = PART_DONE;
        } else if (part->todo != PART_DOUBTED) {
            part->hopeless = true;
            left++;
        }
    }
    return left;
}

#define VERIFY_TRIES    10u
#define VERIFY_RETRY_MS 100u

static void commit_verified(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (op->work_code && commit->rejection.code && op->tries < VERIFY_TRIES) {
        op_retry(op, NULL, VERIFY_RETRY_MS); /* starting over would forget the refusal */
        return;
    }
    if (commit_work_failed(op))
        return;
    size_t first, left = 0, n_vanished;
    if (commit->rejection.code == 0)
        left = trust_answer(commit);
    else if (!commit->passing)
        find_refused(commit);
    if (left) {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "ClickHouse accepted the ATTACH, but %zu parts stayed in detached/", left);
        op_goto(op, commit_retreat);
    } else if ((n_vanished = count_todo(commit_table(commit), PART_VANISHED, &first)) != 0) {
        commit_tell_vanished(commit, n_vanished, first);
        op_goto(op, commit_retreat);
    } else if (commit->rejection.code && count_todo(commit_table(commit), PART_DOUBTED, &first)) {
        op_next(op);
    } else if (commit->rejection.code && commit_is_unsettled(commit_table(commit))) {
        op_goto(op, commit_sync);
    } else if (commit->rejection.code && commit->passing) {
        commit_wait_for_clickhouse(commit, &commit->rejection);
    } else if (commit->rejection.code) {
        error_set(&op->error, CHXA_E_BLOCKED, "%s", error_message(&commit->rejection));
        op_goto(op, commit_retreat);
    } else {
        commit->blocks = 0;
        commit_table(commit)->looked = true;
        choose_chunk(commit);
        commit->overtaken = commit_table(commit)->altered;
        commit->recheck = commit->n_chunk || commit->overtaken;
        if (commit->recheck)
            op_goto(op, commit_sync);
        else
            commit_plan(commit);
    }
}

/* Locates only the chunk's parts. The others are where "look" found them: only this operation and
 * its ALTER move parts, and the next move fails if a part is not where it is expected. */
static void verify_work(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    read_places(op, commit->chunk, commit->n_chunk);
    commit_look_at_definition(commit_table(commit));
}

static void verify_all_work(struct op *op)
{
    commit_look_work(op);
    commit_look_at_definition(commit_table((struct commit *)op));
}

/* Locates all parts again after a refusal, and for a replica, which may have moved others too. */
static void commit_verify(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    bool all = commit->rejection.code || commit_table(commit)->now.replicated;
    op_blocking(op, all ? verify_all_work : verify_work, commit_verified);
}

/* ---- record ---- */

static void commit_recorded(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    if (code == 0) {
        txn_note(op->txn, NULL);
        op_next(op);
    } else if (code == CHXA_E_STORE_CONFLICT) {
        commit_restart(commit);
    } else {
        txn_note(op->txn, "cannot record the commit in the store yet: %s",
                 error_message(&op->error));
        commit_wait(commit, NULL);
    }
}

static void amend_outcome(struct op *op, struct chxa_record *record)
{
    mem_replace(&record->ended_by_node, NULL); /* a stand-in may have decided it */
    record->placed = false;
    commit_outcome(op, record);
    commit_outcome_of_branches((const struct commit *)op, record);
    commit_note_outcome((const struct commit *)op, record);
}

void commit_store_outcome(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    struct chxa_reason reason = {commit->remark, commit->outcome_causes};
    if (commit->unexplained)
        reason = (struct chxa_reason){commit->unexplained, reason.causes | CAUSE_PARTS_UNEXPLAINED};
    txn_store_amended(op, CHXA_COMMITTED, reason, false, amend_outcome, commit_recorded);
}

static void recall_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    commit->forgotten = false;
    for (size_t at = 0; at < commit->n_tables; at++) {
        const struct commit_table *table = &commit->tables[at];
        uint64_t *numbers = mem_array(table->n_parts, sizeof *numbers);
        for (size_t disk = 0; disk < table->target->n_roots; disk++) {
            size_t n = 0;
            for (size_t i = 0; i < table->n_parts; i++)
                if (table->parts[i].part.disk == disk && table->parts[i].place.note.done)
                    numbers[n++] = table->parts[i].part.number;
            if (n && staged_forgot_done(table->target->roots[disk], op->xid, numbers, n))
                commit->forgotten = true;
        }
        free(numbers);
    }
    commit_suspect_tables(commit);
}

static void recalled(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (!commit->forgotten) {
        commit_sift_tables(commit);
        return;
    }
    log_warn("the disk has forgotten attached parts: the commit starts over", "xid=%s", op->xid);
    commit_restart(commit);
}

/* While a commit waits, its disk may be restored. The journal then knows better than we do. A
 * table may be restored, too: see commit_identity.c. */
void commit_record(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    bool is_old = clock_wall_ms() - op->txn->record.changed_ms > LONG_US / 1000;
    if (commit->next_ms || is_old || clock_monotonic_us() - op->started_us > LONG_US ||
        commit_saw_other_table(commit))
        op_blocking(op, recall_work, recalled);
    else
        commit_store_outcome(op);
}

/* ---- clear ---- */

static void clear_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct chxa_record *record = &op->txn->record;
    bool keeps = commit->obey || commit->n_lost || record->n_discarded || record->heuristic;
    keeps = keeps && !saved_is_replaced(record);
    /* A checkpointed record goes early, and its sink answers for it. A self-test's goes at once. */
    if (!record->checkpointed && !chxa_has_prefix(op->xid, TXN_SELF_TEST_PREFIX))
        staging_lock_note_commit(op->coord->roots[0], op->xid, record->created_ms,
                                 record->changed_ms);
    if (keeps && !commit->is_spare)
        op->work_code = commit_set_aside(commit, &op->work_error);
    else if (commit->spent)
        op->work_code =
            staged_spend(op->xid, commit->roots, commit->n_roots, commit->spent, &op->work_error);
    else
        op->work_code = staged_remove(op->xid, commit->roots, commit->n_roots, &op->work_error);
}

/* A few tries are enough: the next start removes any leftovers. */
static void commit_cleared(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    for (size_t i = 0; commit->spent && i < commit->n_roots; i++)
        spent_remove(op->coord, commit->roots[i], commit->spent);
    if (op->work_code && op->tries < CLEAR_TRIES) {
        op_retry(op, NULL, CLEAR_RETRY_MS);
        return;
    }
    if (op->work_code)
        log_warn("cannot remove the staging folder of a committed transaction",
                 "xid=%s error=\"%s\"", txn_xid(op->txn), error_message(&op->work_error));
    op_next(op);
}

void commit_find_roots(struct commit *commit, bool with_node)
{
    mem_free_texts(commit->roots, commit->n_roots);
    commit->roots = txn_roots(commit->op.txn, with_node, &commit->n_roots);
}

/* True for a Committed record that was read back from the store, with a summary of its writes. And
 * for a restored root, whose writes may name no disk. */
static bool lacks_disks(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    if (record->branches && txn->home == NULL)
        return true;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].parts_dropped)
            return true;
    return record->has_writes && record->n_writes == 0;
}

void commit_clear(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (promise_ends_step(op))
        return;
    const struct chxa_record *record = &op->txn->record;
    commit_find_roots(commit, lacks_disks(op->txn) || record->heuristic == CHXA_HEURISTIC_HAZARD);
    if (commit->n_roots == 0) {
        op_next(op);
        return;
    }
    commit->spent = spent_has_room(op->coord) ? coord_number(op->coord) : 0;
    op_blocking(op, clear_work, commit_cleared);
    op_sent(op);
}

/* ---- the end ---- */

static void commit_finished(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    branch_round_free(commit->round);
    commit_drop_carriers(commit);
    if (code == 0 && commit->one_phase && op->txn->record.state == CHXA_INITIALIZED &&
        chxa_record_has_repeats(&op->txn->record)) { /* it has just dropped some */
        prepare_start(op->txn, true);
        return;
    }
    txn_op_finished(op->txn, op, commit->checks ? TXN_PREPARE : TXN_COMMIT, code);
    if (code && op->error.causes & CAUSE_SUPERSEDED && op->txn->record.state == CHXA_INITIALIZED)
        rollback_start(op->txn, (struct chxa_reason){RUNS_SUPERSEDED, CAUSE_SUPERSEDED});
}

static void commit_release(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    commit_forget_tables(commit);
    mem_free_texts(commit->roots, commit->n_roots);
    error_clear(&commit->rejection);
    error_clear(&commit->doubt);
    json_decref(commit->carriers);
    cover_free(commit->cover);
    free(commit->unexplained);
    free(commit->remark);
    free(commit->removals);
    free(commit->lost);
    free(commit->block);
    free(commit);
}
