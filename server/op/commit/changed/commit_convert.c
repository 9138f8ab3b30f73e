/* SPDX-License-Identifier: Apache-2.0
 *
 * What a commit does before and after a conversion (op/repair/convert.c). The step table is in
 * commit.c.
 *
 *   block   If only lossless ALTERs stand in the way, or views that a replay can feed, the commit is not
 *           blocked. It starts the conversion, and waits in "quiet". A branch's check makes a dry run instead, because only
 *           its root may decide. That branch converts in its second pass.
 *   follow  Commits <xid>:converted. The outcome of that one is part of ours. Commits that clash
 *           with ours wait until then (order/commit_hold.c). If it has the new rows of a DELETE that was
 *           given up, an operator must end it instead.
 *
 * A commit that removes rows is converted only after its decision; until then, its job can run again.
 * It still queues its DELETEs itself, before "follow". But an overwrite passes to <xid>:converted
 * together with its parts, so that one REPLACE still swaps the old rows for the new.
 */
#include "op/commit/commit_private.h"

#include "base/buf.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/commit/commit.h"
#include "op/commit/commit_overwrite.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "record/record_delete.h"
#include "tables/schema/table_lossless.h"

#include <stdlib.h>
#include <string.h>

#define FOLLOW_WAIT_MS  10000U
#define FOLLOW_PAUSE_MS 100U

const struct txn *commit_origin_of(struct coord *coord, const char *xid)
{
    const char *tail = strrchr(xid, ':');
    if (tail == NULL || strcmp(tail, CHXA_TAIL_CONVERTED) != 0)
        return NULL;
    char *head = mem_strndup(xid, (size_t)(tail - xid));
    const struct txn *origin = txn_find(coord, head);
    free(head);
    return origin && origin->record.state == CHXA_COMMITTING && origin->record.converted_to ? origin
                                                                                            : NULL;
}

bool commit_completes_removal(const struct txn *txn)
{
    do
        txn = commit_origin_of(txn->coord, txn_xid(txn));
    while (txn && !chxa_record_removes(&txn->record));
    return txn != NULL;
}

bool commit_can_convert(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    return !chxa_record_removes(record) || (record->state == CHXA_COMMITTING && !record->placed) ||
           commit_completes_removal(txn);
}

/* ---- converting by itself ---- */

static bool may_convert(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    const struct chxa_record *record = &txn->record;
    bool is_operators = txn->convert || txn->discard_asked || record->discarding;
    return txn->coord->config->auto_convert && !txn->coord->stopping && !is_operators &&
           !commit->obey && commit->trouble.code == 0 && record->state != CHXA_INITIALIZED &&
           record->converted_to == NULL && !(record->copy_of && commit->checks) &&
           commit_can_convert(txn) && !store_restored_reason(txn) &&
           !(commit_is_outdated(commit) && commit->needs_operator);
}

/* Returns the schemas of the tables and the stamps of changed views, malloc'd. NULL if a table has another trouble than a lossless
 * ALTER. */
static char *lossless_schemas(const struct commit *commit)
{
    struct buf schemas = {0};
    char *stamps = json_dumps(commit->views.sources, JSON_COMPACT);
    buf_puts(&schemas, stamps ? stamps : "");
    free(stamps);
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        if (replay_replaces_table(&commit->views, &commit->op.txn->record, table->target))
            continue;
        if (table->trouble.code &&
            (table->trouble.code != CHXA_E_SCHEMA_CHANGED ||
             table->trouble.causes != CAUSE_TABLE_ALTERED ||
             !txn_schemas_pass(commit->op.txn, table->target, table_schema_is_lossless,
                               table->now.schema))) {
            buf_clear(&schemas);
            return NULL;
        }
        if (table->now.schema)
            buf_puts(&schemas, table->now.schema);
    }
    return buf_take(&schemas);
}

/* A conversion ends with the decision, so it waits for what "decide" waits for. Returns true if it
 * has ended the step. */
[[nodiscard]] static bool turn_wait_ends_step(struct commit *commit)
{
    if (commit_is_decided(commit))
        return false;
    if (!commit->op.txn->give_way)
        return !commit->checks && commit_hold_ends_step(commit);
    txn_give_way(&commit->op);
    return true;
}

bool commit_convert_ends_step(struct commit *commit)
{
    struct op *op = &commit->op;
    char *schemas = may_convert(commit) ? lossless_schemas(commit) : NULL;
    if (schemas == NULL)
        return false;
    if (turn_wait_ends_step(commit)) {
        free(schemas);
        return true;
    }
    enum conversion conversion =
        convert_by_itself(op->txn, schemas, commit->checks, &commit->trouble);
    free(schemas);
    if (conversion == CONVERSION_WORKS) {
        op_end(op, 0);
    } else if (conversion == CONVERSION_RUNS) {
        commit->converts = true;
        commit_begin_attempt(commit);
        txn_note(op->txn, "converting the staged rows, because a table or view has changed");
        op_goto(op, commit_quiet);
    }
    return conversion != CONVERSION_FAILS;
}

/* ---- after a conversion ---- */

void commit_take_converted(struct commit *commit, struct commit_table *table)
{
    const struct chxa_record *record = &commit->op.txn->record;
    size_t n = 0;
    for (size_t i = 0; record->converted_to && i < table->n_parts; i++) {
        if (!chxa_record_discards(record, table->parts[i].part.number))
            continue;
        commit_lose(commit, &table->parts[i]);
        n++;
    }
    table->done = n == table->n_parts && table->overwrite == NULL && table->deletion == NULL;
}

/* A table that gets no part has nothing to fit. But after a lossy change, a condition or a partition's
 * id may mean other rows, so that needs a conversion too. */
int commit_check_removal(struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    const struct commit_table *table = commit_table(commit);
    if (commit_refuses_outdated(commit))
        return commit->op.error.code;
    bool only_removes = commit_is_decided(commit);
    for (size_t i = 0; i < table->n_parts; i++)
        only_removes = only_removes && table->parts[i].fate == FATE_GIVEN_UP;
    if (only_removes &&
        (txn->record.converted_to ||
         txn_schemas_pass(txn, table->target, table_schema_is_lossless, table->now.schema)))
        return 0;
    return txn_check_schema(txn, table->target, &table->now, &commit->op.error);
}

/* <xid>:converted was prepared before our record named it, so only an operator can have rolled it
 * back. */
static void followed(void *arg, const struct coord_reply *reply)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const char *other = op->txn->record.converted_to;
    bool is_committed = reply->code == 0 && !reply->pending;
    bool is_lost = reply->code == CHXA_E_TXN_NOT_FOUND || reply->code == CHXA_E_WRONG_STATE;
    if (is_lost)
        log_error("hazard: the transaction with the converted rows was rolled back",
                  "xid=%s other=%s", op->xid, other);
    if (is_committed && reply->record->heuristic) {
        commit->hazard = true;
        free(commit->remark);
        commit->remark = mem_printf("hazard: some converted rows may be missing: see %s", other);
    }
    if (is_lost || is_committed) {
        commit->follow = is_lost ? FOLLOW_LOST : FOLLOW_DONE;
        txn_note(op->txn, NULL);
        commit_continue_pass(commit);
    } else if (reply->code == CHXA_E_BLOCKED) {
        error_set(&commit->trouble, CHXA_E_BLOCKED,
                  "its converted rows are in transaction %s: resolve that one. It says: %s", other,
                  error_message(reply->error));
        op_goto(op, commit_block);
    } else {
        txn_note(op->txn, "waiting for the converted rows, transaction %s: %s", other,
                 reply->code ? error_message(reply->error) : "it is being committed");
        if (reply->code)
            commit_wait(commit, NULL);
        else
            op_retry(op, NULL, FOLLOW_PAUSE_MS);
    }
}

static void commit_converted(struct op *op)
{
    coord_finish(op->coord, NULL, op->txn->record.converted_to, TXN_COMMIT,
                 "it stands for converted parts", NULL, FOLLOW_WAIT_MS, followed, op);
}

static void read_before_delete(void *arg, const struct coord_reply *reply)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const struct chxa_target *target = commit_table(commit)->target;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        txn_note(op->txn, "cannot read transaction %s yet: %s", op->txn->record.converted_to,
                 error_message(reply->error));
        commit_wait(commit, NULL);
    } else if (reply->code == 0 && reply->record->state == CHXA_PREPARED) {
        op_goto(op, commit_arm);
    } else {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "its converted rows, transaction %s, were ended before the DELETE for %s.%s was "
                  "sent. Use chxa resolve --discard, which leaves that table as it is, and run the "
                  "job again",
                  op->txn->record.converted_to, target->database, target->table);
        commit_cannot_overwrite(commit, &op->error);
    }
}

void commit_arm_unless_orphaned(struct commit *commit)
{
    struct op *op = &commit->op;
    const struct chxa_record *record = &op->txn->record;
    if (record->converted_to == NULL || record->n_discarded == 0)
        op_goto(op, commit_arm);
    else if (!op->coord->recovered) /* until then, the record in memory may be outdated */
        commit_wait(commit, NULL);
    else
        coord_get(op->coord, record->converted_to, read_before_delete, op);
}

static bool has_converted_parts(const struct commit *commit, const struct commit_table *table)
{
    const struct chxa_record *record = &commit->op.txn->record;
    for (size_t i = 0; record->converted_to && i < table->n_parts; i++)
        if (chxa_record_discards(record, table->parts[i].part.number))
            return true;
    return false;
}

/* Returns a table whose DELETE an operator has given up, and whose new rows were converted; or NULL. */
static const struct chxa_target *find_undeleted(const struct commit *commit)
{
    for (size_t i = 0; commit->op.txn->record.discarding && i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        if (table->given_up && commit_owes_delete(table) && has_converted_parts(commit, table))
            return table->target;
    }
    return NULL;
}

/* The operator decides, because that DELETE may have run, and other tables may have converted rows too. */
static void read_before_follow(void *arg, const struct coord_reply *reply)
{
    struct commit *commit = arg;
    if (reply->code) {
        followed(commit, reply);
    } else if (reply->record->state != CHXA_PREPARED) {
        commit_converted(&commit->op);
    } else {
        const struct chxa_target *target = find_undeleted(commit);
        error_set(
            &commit->trouble, CHXA_E_BLOCKED,
            "its DELETE for %s.%s was given up, and the converted rows of all its tables wait "
            "in transaction %s. Commit that one if the old rows are gone, or if system.mutations "
            "lists the DELETE. Otherwise roll it back, which loses those rows, and run the job "
            "again",
            target->database, target->table, commit->op.txn->record.converted_to);
        op_goto(&commit->op, commit_block);
    }
}

/* From now on, restoring the old rows would duplicate them. Record the conversion beside them, in
 * case the store is lost. */
static void follow_work(struct op *op)
{
    op->work_code = saved_write(op->txn, NULL, &op->work_error);
}

static void follow_noted(struct op *op)
{
    if (op->work_code) {
        txn_note(op->txn, "cannot record the conversion beside the staged rows yet: %s",
                 error_message(&op->work_error));
        commit_wait((struct commit *)op, NULL);
        return;
    }
    if (find_undeleted((struct commit *)op))
        coord_get(op->coord, op->txn->record.converted_to, read_before_follow, op);
    else
        commit_converted(op);
    op_sent(op);
}

void commit_follow(struct op *op)
{
    op_blocking(op, follow_work, follow_noted);
}
