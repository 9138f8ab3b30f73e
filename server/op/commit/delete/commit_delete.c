/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that queue a table's DELETE as a mutation. They come between "look" and "clone". A
 * mutation leaves alone the parts that come after it, so the ATTACH does not wait for its end. The model
 * is tests/model/delete.pml.
 *
 * A DELETE that arrived after the ATTACH would take the new rows. So each statement names a *fence*, an
 * empty scratch table, and fails if that is gone.
 *
 *   look ──> bar ──> hush ──> find ──the table has the mutation──> enter ──> clone …
 *             ^                 └──> recheck ──> arm ──> fence ──> queue ──┐
 *             └────────────────────────────────────────────────────────────┘
 *
 * Invariants
 *   - A DELETE is sent only after the decision, while all parts of its table are staged and none was
 *     sent. So a second one does no harm.
 *   - Unless an operator converts, it is not sent after a change to a column of its condition.
 *   - The disk has a fence's name before the fence exists. It gets the next name only after "hush".
 *   - The journal says done only when the mutation is durable, its fence is dropped, and no statement
 *     that has passed the fence is running. After that, no DELETE is ever sent.
 *   - No part is sent before that, and no converted one (commit_convert.c). Until then, an operator can
 *     give up only the whole table.
 *
 * After a crash in  recovery finds
 *   try             the old state.
 *   bar … queue     Committing, and perhaps a fence, a running statement or the mutation. It starts at "bar".
 *   enter           the same, or the line in the journal. With that, it attaches the parts.
 */
#include "op/commit/delete/commit_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/delete/dry_run.h"
#include "op/txn/txn_writes.h"
#include "record/record_delete.h"
#include "staging/delete/staging_delete.h"
#include "tables/delete/table_delete.h"
#include "tables/schema/table_lossless.h"
#include "tables/schema/table_operands.h"
#include "tables/table_replace.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define TAG_HEAD      "chxa %s "
#define HUSH_FIRST_MS 2U
#define HUSH_MAX_MS   250U

struct commit_delete *commit_delete_new(const struct chxa_record *record,
                                        const struct chxa_target *target)
{
    const struct chxa_write *entry = delete_find(record, target);
    if (entry == NULL || target->n_roots == 0) /* the shares of a Distributed table have it */
        return NULL;
    struct commit_delete *deletion = mem_alloc(sizeof *deletion);
    deletion->entry = entry;
    return deletion;
}

void commit_delete_free(struct commit_delete *deletion)
{
    if (deletion == NULL)
        return;
    joined_delete_clear(&deletion->joined);
    free(deletion->fence);
    free(deletion->tried);
    free(deletion->change);
    free(deletion->old_part);
    free(deletion);
}

static struct commit_delete *deletion_of(const struct op *op)
{
    return commit_table((const struct commit *)op)->deletion;
}

static bool is_same(const char *staged, const char *now)
{
    return strcmp(staged, now) == 0;
}

/* Notes in `change` why the joined condition may mean other rows than at its write. */
static void find_change(const struct commit *commit)
{
    const struct chxa_record *record = &commit->op.txn->record;
    const struct commit_table *table = commit_table(commit);
    struct commit_delete *deletion = table->deletion;
    bool is_accepted = record->converted_to && !chxa_record_has_cause(record, CAUSE_AUTO_CONVERTED);
    mem_replace(&deletion->change, NULL);
    for (size_t i = 0; !is_accepted && !deletion->change && i < record->n_writes; i++) {
        const struct chxa_target *target = &record->writes[i].target;
        if (target->schema && target_equal(target, table->target) &&
            !is_same(target->schema, table->now.schema))
            deletion->change = table_operands_changed(target->schema, table->now.schema,
                                                      buf_str(&deletion->joined.condition));
    }
}

int commit_delete_look(struct commit *commit, struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    struct commit_delete *deletion = table->deletion;
    deletion->is_confirmed = false;
    mem_replace(&deletion->change, NULL);
    if (staged_delete_read(commit->op.xid, deletion->entry, &deletion->note, &deletion->fence,
                           error))
        return error->code;
    /* A lossy change stops the commit anyway, and a later step reports a file that is missing. */
    struct error ignored = {0};
    if (!deletion->note.done &&
        !txn_schemas_pass(commit->op.txn, table->target, is_same, table->now.schema) &&
        txn_schemas_pass(commit->op.txn, table->target, table_schema_is_lossless,
                         table->now.schema) &&
        staged_delete_join(&commit->op.txn->record, table->target, &deletion->joined, &ignored) ==
            0)
        find_change(commit);
    joined_delete_clear(&deletion->joined);
    error_clear(&ignored);
    return 0;
}

bool commit_owes_delete(const struct commit_table *table)
{
    return table->deletion && !table->deletion->note.done;
}

/* Ends the step with the error. It waits if ClickHouse is unavailable, and else fails or blocks the
 * table. */
static void fail(struct commit *commit, struct error *error)
{
    if (error->code == CHXA_E_CLICKHOUSE_UNAVAILABLE)
        commit_wait_for_clickhouse(commit, error);
    else if (error->code == CHXA_E_IO_FAILED) /* that is no reason to give up rows */
        commit_trouble(commit, error);
    else
        commit_cannot_overwrite(commit, error);
}

/* Ends the step and returns true if the statement has failed. */
[[nodiscard]] static bool failure_ends_step(struct commit *commit, const struct ch_answer *answer)
{
    if (answer->code == 0)
        return false;
    delete_explain(commit->op.txn, commit_table(commit)->target, answer, &commit->op.error);
    fail(commit, &commit->op.error);
    return true;
}

/* Fails the step because the journal cannot prove that the new rows are not attached yet. If they
 * were, the DELETE would remove them. */
static void refuse_without_journal(struct commit *commit)
{
    const struct chxa_target *target = commit_table(commit)->target;
    error_set_caused(&commit->op.error,
                     commit_is_decided(commit) ? CHXA_E_BLOCKED : CHXA_E_PARTS_LOST,
                     CAUSE_ATTACH_UNKNOWN,
                     "hazard: the transaction's journal under %s/chxa is gone or has gone back, so "
                     "%s.%s may have the new rows already, and the DELETE would take them",
                     target->roots[0], target->database, target->table);
    fail(commit, &commit->op.error);
}

void commit_refuse_change(struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    const char *advice = !commit_is_decided(commit) ? ", or roll back and run the job again"
                         : table->refused ? " until the commit has ended. Convert only if the "
                                            "condition still means the same rows"
                                          : " until the commit has ended";
    error_set_caused(
        &commit->op.error, CHXA_E_BLOCKED, table->refused ? CAUSE_TABLE_ALTERED : 0,
        "%s.%s was altered after its DELETE was written, so the condition may now mean "
        "other rows: %s. Undo that ALTER%s",
        table->target->database, table->target->table, table->deletion->change, advice);
    fail(commit, &commit->op.error);
}

/* Ends the step and returns true unless the answer to table_replace_ask allows the DELETE. */
[[nodiscard]] static bool database_refusal_ends_step(struct commit *commit,
                                                     const struct ch_answer *answer)
{
    if (ch_row_count(answer->rows) == 0)
        return failure_ends_step(commit, answer);
    delete_refuse_table(commit_table(commit)->target, ch_text(answer->rows, 0, 0),
                        &commit->op.error);
    fail(commit, &commit->op.error);
    return true;
}

static void ask_database(struct commit *commit, ch_answer_cb *done)
{
    const struct coord *coord = commit->op.coord;
    table_replace_ask(coord->client, &coord->caps, &commit_table(commit)->now, done, commit);
}

/* ---- try ---- */

static void database_tried(void *arg, const struct ch_answer *answer)
{
    if (!database_refusal_ends_step(arg, answer))
        commit_next_table(arg);
}

/* Remembers the table's shape if the dry run has passed, and goes on to the next table. */
static void tried(void *arg, int code, struct error *error)
{
    struct commit *commit = arg;
    const struct commit_table *table = commit_table(commit);
    mem_replace(&table->deletion->tried, code ? NULL : table->now.shape);
    if (code)
        fail(commit, error);
    else
        commit_next_table(commit);
}

static void start_dry_run(struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    dry_run_start(&commit->op, table->target, &table->now, tried, commit);
}

/* A root that commits in one phase is still Initialized. */
static void root_read(void *arg, const struct store_result *result)
{
    if (result->record && result->record->state == CHXA_INITIALIZED)
        tried(arg, 0, NULL);
    else
        start_dry_run(arg);
}

/* Runs a dry run of the DELETE, unless one has passed with the same definition. Repeating it after
 * a wait for another commit would let the next one slip in, so only its database is checked.
 *
 * The prepare's run counts only in one phase. A client that has prepared may have changed rows or
 * grants before its commit. */
void commit_try(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    const struct commit_delete *deletion = table->deletion;
    bool was_just_tried = dry_run_take_note(op->txn, &table->now) && !commit->blocks;
    if (!deletion->note.linked)
        refuse_without_journal(commit);
    else if (deletion->change)
        commit_refuse_change(commit);
    else if (deletion->tried && strcmp(deletion->tried, table->now.shape) == 0 && !commit->blocks)
        ask_database(commit, database_tried);
    else if (was_just_tried && commit->one_phase)
        tried(commit, 0, NULL);
    else if (was_just_tried && op->txn->record.parent)
        store_get(op->coord->store, op->txn->record.parent, root_read, commit);
    else
        start_dry_run(commit);
}

/* ---- bar, hush ---- */

/* True if the journal proves that the table has none of the parts, and names the last fence. */
static bool is_untouched(const struct commit_table *table)
{
    const struct commit_delete *deletion = table->deletion;
    for (size_t i = 0; i < table->n_parts; i++)
        if ((table->parts[i].todo != PART_MOVE && table->parts[i].fate != FATE_GIVEN_UP) ||
            table->parts[i].place.note.sent)
            return false;
    return deletion->note.linked &&
           (!deletion->note.sent || (deletion->fence && scratch_owns(deletion->fence)));
}

static void fence_dropped(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    if (failure_ends_step(commit, answer))
        return;
    json_object_del(commit->carriers, deletion_of(&commit->op)->fence);
    op_next(&commit->op);
}

/* Checks that no part was sent and that the table still fits. Then drops the last fence, so that a
 * DELETE which is still on its way fails. After a `change`, nothing is converted until "find" has shown
 * that the DELETE came before it. */
void commit_bar(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    if (!is_untouched(table)) {
        refuse_without_journal(commit);
    } else if (table->deletion->change == NULL && commit_check_removal(commit)) {
        fail(commit, &op->error);
    } else if (table->deletion->fence == NULL) {
        op_goto(op, commit_find);
    } else {
        carrier_drop(op->coord, table->deletion->fence, fence_dropped, op);
        op_sent(op);
    }
}

/* Repeats the step while one of the transaction's DELETE statements is running. */
static void hush_answered(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (failure_ends_step(arg, answer))
        return;
    if (ch_number(answer->rows, 0, 0)) {
        txn_note(op->txn, "waiting for a DELETE that is still running");
        op_retry(op, NULL, op_backoff_ms(op->tries, HUSH_FIRST_MS, HUSH_MAX_MS));
    } else {
        txn_note(op->txn, NULL);
        op_next(op);
    }
}

/* Counts the transaction's running DELETE statements, which may have passed the fence before its
 * drop. */
void commit_hush(struct op *op)
{
    char *prefix = coord_query_prefix(op->xid, "delete");
    ch_select(op->coord->client, CH_ROW("n"), hush_answered, op,
              "SELECT count() FROM system.processes WHERE position(query_id, %q) = 1", prefix);
    free(prefix);
}

/* ---- find ---- */

char *commit_delete_tag_of(const char *xid)
{
    return mem_printf(TAG_HEAD, xid);
}

char *commit_delete_tag(const struct commit *commit)
{
    const struct commit_delete *deletion = deletion_of(&commit->op);
    const char *fence = deletion->fence;
    return mem_printf(TAG_HEAD "%" PRId64 "-%" PRIu64 " %s%s", commit->op.xid,
                      deletion->entry->time_ms, deletion->entry->condition_number,
                      fence ? fence : "", fence ? "." : "");
}

/* Searches an unreplicated table's mutation files for our tag, on a worker thread. */
static void search_work(struct op *op)
{
    const struct commit *commit = (struct commit *)op;
    char *tag = commit_delete_tag(commit);
    op->work_code = table_delete_find(&commit_table(commit)->now, tag, op->coord->config->fsync,
                                      &deletion_of(op)->is_found, &op->work_error);
    free(tag);
}

/* Stores the result of the search in ZooKeeper in the same fields as search_work does, and calls
 * `searched`. */
static void counted(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    op->work_code =
        answer->code ? delete_explain(op->txn, commit_table(arg)->target, answer, &op->work_error)
                     : 0;
    deletion_of(op)->is_found = answer->code == 0 && ch_number(answer->rows, 0, 0) > 0;
    deletion_of(op)->searched(op);
}

void commit_search_mutation(struct commit *commit, op_step_run *searched)
{
    const struct commit_table *table = commit_table(commit);
    if (!table->now.replicated) {
        op_blocking(&commit->op, search_work, searched);
        return;
    }
    char *tag = commit_delete_tag(commit);
    table->deletion->searched = searched;
    table_delete_count(commit->op.coord->client, table->replica, tag, counted, commit);
    free(tag);
}

static void database_known(void *arg, const struct ch_answer *answer)
{
    if (!database_refusal_ends_step(arg, answer))
        op_next(arg);
}

/* Goes to "enter" if the table has our mutation, and else on to sending it. Fails if the result
 * contradicts the journal, or ClickHouse's confirmation. */
static void mutation_searched(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_delete *deletion = deletion_of(op);
    const struct chxa_target *target = commit_table(commit)->target;
    if (op->work_code) {
        fail(commit, &op->work_error);
    } else if (deletion->is_found && deletion->fence == NULL) { /* the disk was restored */
        refuse_without_journal(commit);
    } else if (deletion->is_found) {
        op_goto(op, commit_enter);
    } else if (deletion->is_confirmed) {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "ClickHouse accepted the DELETE, but %s.%s lacks its mutation", target->database,
                  target->table);
        fail(commit, &op->error);
    } else { /* the dry run may be long ago */
        ask_database(commit, database_known);
    }
}

/* True if memory alone shows that no DELETE was sent: this process has begun the transaction, and
 * this operation has decided it. The disk and the store may both have been restored. */
static bool is_first_attempt(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    const struct commit_table *table = commit_table(commit);
    return txn->begun_ms == txn->record.created_ms && table->unsent &&
           !table->deletion->was_armed && table->deletion->fence == NULL;
}

/* Finds out whether the table has our mutation. The search reads all its mutations, also the
 * finished ones. So it is skipped before the first attempt, and if a replica has just confirmed
 * ours: a replica answers only after ZooKeeper has it. */
void commit_find(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (commit_table(commit)->now.replicated && deletion_of(op)->is_confirmed)
        op_goto(op, commit_enter);
    else if (is_first_attempt(commit))
        op_next(op);
    else
        commit_search_mutation(commit, mutation_searched);
}

/* ---- arm, fence, queue ---- */

/* Reads the condition from disk, stores the new fence's name, and checks whether the table was
 * altered. Runs on a worker thread. */
static void arm_work(struct op *op)
{
    struct commit_table *table = commit_table((struct commit *)op);
    struct commit_delete *deletion = table->deletion;
    op->work_code =
        staged_delete_join(&op->txn->record, table->target, &deletion->joined, &op->work_error);
    if (op->work_code == 0)
        find_change((struct commit *)op);
    if (op->work_code == 0 && deletion->change == NULL)
        op->work_code = staged_delete_fence(op->xid, deletion->entry, deletion->fence,
                                            op->coord->config->fsync, &op->work_error);
    commit_look_at_definition(table);
}

/* Goes on to create the fence, or back to "check" if the table was altered. */
static void armed(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (op->work_code)
        fail(commit, &op->work_error);
    else if (commit_table(commit)->altered)
        op_goto(op, commit_check);
    else if (deletion_of(op)->change)
        commit_refuse_change(commit);
    else
        op_goto(op, commit_fence);
}

/* Chooses the name of a new fence, and stores it before the fence exists, so that recovery can drop
 * it. */
void commit_arm(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    if (!commit_may_act(commit))
        return;
    if (op->coord->pool == NULL) { /* the node has stopped */
        commit_wait(commit, commit_quiet);
        return;
    }
    table->looked = false;
    table->deletion->was_armed = true;
    free(table->deletion->fence);
    table->deletion->fence = scratch_pool_name(op->coord->pool);
    op_blocking(op, arm_work, armed);
    op_sent(op);
}

static void fenced(void *arg, const struct ch_answer *answer)
{
    if (!failure_ends_step(arg, answer))
        op_next(arg);
}

/* Creates the fence. If an operator gives up the table, the end of the commit drops the fence like
 * a carrier. */
void commit_fence(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const char *fence = deletion_of(op)->fence;
    if (commit->carriers == NULL)
        commit->carriers = mem_made(json_object());
    json_object_set_new(commit->carriers, fence, json_true());
    ch_run(op->coord->client, NULL, fenced, op, "CREATE TABLE %t (n UInt8) ENGINE = Null",
           op->coord->config->database, fence);
    op_sent(op);
}

/* Notes that ClickHouse has accepted the DELETE, and goes back to drop the fence. Even after a
 * success, a proxy may deliver the request a second time. */
static void queued(void *arg, const struct ch_answer *answer)
{
    if (failure_ends_step(arg, answer))
        return;
    deletion_of(arg)->is_confirmed = true;
    op_goto(arg, commit_bar);
}

/* Sends the DELETE, with its fence and its tag. ClickHouse queues it as a mutation. */
void commit_queue(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    if (!commit_may_act(commit))
        return;
    char *tag = commit_delete_tag(commit);
    char *query_id = coord_query_id(op->coord, op->xid, "delete");
    struct joined_delete *joined = &table->deletion->joined;
    const struct table_delete what = {
        .database = table->target->database,
        .table = table->target->table,
        .condition = buf_str(&joined->condition),
        .partition = joined->partition,
        .erases = joined->erases,
        .fence_database = op->coord->config->database,
        .fence = table->deletion->fence,
        .tag = tag,
        .query_id = query_id,
    };
    table_delete_send(op->coord->client, &op->coord->caps, &what, queued, op);
    op_sent(op);
    joined_delete_clear(joined);
    free(query_id);
    free(tag);
}

/* ---- enter ---- */

/* Notes in the journal that the mutation is queued, so that no DELETE is sent again. Worker
 * thread. */
static void enter_work(struct op *op)
{
    op->work_code = staged_delete_note(op->xid, deletion_of(op)->entry, "done",
                                       op->coord->config->fsync, &op->work_error);
}

/* Goes on to plan the table's ATTACHes, now that the journal has the mutation. */
static void entered(struct op *op)
{
    if (commit_work_failed(op))
        return;
    deletion_of(op)->note.done = true;
    if (deletion_of(op)->change) /* "look" has let the parts pass, although they may not fit */
        op_goto(op, commit_look);
    else
        commit_plan((struct commit *)op);
}

void commit_enter(struct op *op)
{
    op_blocking(op, enter_work, entered);
    op_sent(op);
}
