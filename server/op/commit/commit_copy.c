/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps of a holder that has a copy (op/copies/copies.h). The step table is in commit.c.
 *
 *   vet     The copy can tell what was published only if the owner attaches the copied bytes, to the
 *           replica that the record notes, and with the same metadata version.
 *   part    Otherwise the owner first removes the copy from the record. It then waits for a quorum
 *           of copies_min instead (quorum.h). An owner whose replica is gone keeps the copy.
 *   yield   An owner that cannot attach, or whose copy is picked, stands in for itself.
 *   outlast After a takeover the owner attaches nothing. If its copy has attached parts, its own are
 *           the second copy now, and stay until its replica has those rows.
 *           They are deleted on the proof of cover.h, or if the copy has attached none, for it then
 *           had that proof of every part. Otherwise they move to lost/.
 *
 * After a crash in any of them, recovery finds the record before or after the change, and runs the
 * step again if it is still due.
 */
#include "op/commit/commit_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/commit/commit_state.h"
#include "op/copies/cover.h"
#include "op/copies/replica_view.h"
#include "op/copies/stand_in.h"
#include "op/txn/promise.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>

#define POLL_MS 1000u

/* ---- vet, part ---- */

bool commit_must_vet(const struct commit *commit)
{
    return commit->op.txn->record.copy && !commit_table(commit)->vetted;
}

static int64_t noted_number(const struct commit *commit, const char *name)
{
    json_t *copy = chxa_copy_read(&commit->op.txn->record);
    int64_t number = member_number(chxa_copy_table(copy, commit_table(commit)->target), name);
    json_decref(copy);
    return number;
}

static void view_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct commit *commit = arg;
    const struct chxa_target *target = commit_table(commit)->target;
    if (code == 0 && view->born == 0) /* the owner can attach nothing, so it needs its copy */
        code = error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                         "this server's replica of %s.%s was dropped", target->database,
                         target->table);
    if (code) {
        commit_wait_for_clickhouse(commit, error);
    } else if (view->born != (uint64_t)noted_number(commit, "born")) {
        op_next(&commit->op);
    } else {
        commit_table(commit)->vetted = true;
        commit_plan(commit);
    }
}

void commit_vet(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    bool is_same = table->replica && table->now.metadata_version == noted_number(commit, "version");
    for (size_t i = 0; i < table->n_parts; i++)
        is_same = is_same && table->parts[i].place.note.anew == 0;
    if (is_same)
        replica_view_load(op->coord, table->replica, replica_name(table->replica), view_known, op);
    else
        op_next(op);
}

static void amend_no_copy(struct op *op, struct chxa_record *record)
{
    (void)op;
    mem_replace(&record->copy, NULL);
}

static void parted(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    if (code == 0) {
        log_warn("the copy does not fit the commit any more", "xid=%s", op->xid);
        commit_plan(commit);
    } else if (code == CHXA_E_STORE_CONFLICT) {
        commit_restart(commit);
    } else {
        txn_note(op->txn, "%s", error_message(&op->error));
        commit_wait(commit, NULL);
    }
}

void commit_part(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    txn_store_amended(op, CHXA_COMMITTING, chxa_record_reason(record), record->blocked,
                      amend_no_copy, parted);
}

/* ---- yield ---- */

/* True if a table is blocked for a reason that the copy may not have. False if any table was
 * altered so that the parts do not fit, because they do not fit at the copy either. */
bool commit_is_unable(const struct commit *commit)
{
    bool any = false;
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        if (table->trouble.code && table->refused &&
            table_schema_same_table(table->target->schema, table->now.schema))
            return false;
        any = any || table->trouble.code;
    }
    return any;
}

bool commit_yield_ends_step(struct commit *commit, op_step_run *or_else)
{
    const struct txn *txn = commit->op.txn;
    bool has_tried = commit->or_else != NULL;
    commit->or_else = NULL;
    if (txn->record.copy == NULL || has_tried || commit->checks || commit->obey || txn->give_way ||
        txn->discard_asked || txn->convert || txn->doubt == DOUBT_DECIDED)
        return false;
    commit->or_else = or_else;
    op_goto(&commit->op, commit_yield);
    return true;
}

static void record_read(void *arg, const struct store_result *result)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct txn *txn = op->txn;
    bool is_same = result->record && result->version == txn->record.version;
    bool is_sure = op->error.code != CHXA_E_STORE_UNKNOWN;
    if (is_same && is_sure && !txn->record.picked) {
        txn->deciding = false;
        if (commit->or_else == commit_block) {
            op_goto(op, commit_block);
            return;
        }
        commit->or_else = NULL;
        commit_wait(commit, commit_quiet);
        return;
    }
    /* A conversion reads the record in memory. Its own change will fail. */
    if (!is_same && txn->convert == NULL && txn_take_answer(txn, result)) {
        commit->or_else = NULL;
        txn->commit_waits = false;
        txn->discard_asked = txn->discard_asked && txn->record.picked == NULL;
        txn_pump(txn);
        commit_restart(commit);
        return;
    }
    if (op->error.code == CHXA_E_BLOCKED && txn->record.picked)
        txn_answer_error(txn, TXN_COMMIT, &op->error);
    op_retry(op, NULL, POLL_MS);
}

static void stood_in(void *arg, const struct coord_reply *reply)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const char *waiting = reply->pending ? reply->record->reason : NULL;
    error_clear(&op->error);
    if (reply->code)
        error_set_caused(&op->error, reply->code, reply->error->causes, "%s",
                         error_message(reply->error));
    if (reply->code == CHXA_E_BLOCKED && commit->or_else == commit_block && !commit->trouble.code)
        error_copy(&commit->trouble, &op->error);
    if (reply->code == CHXA_E_BLOCKED && commit->or_else == commit_quiet)
        txn_answer_error(op->txn, TXN_COMMIT, &op->error);
    if (commit->or_else != commit_block && (reply->code || waiting))
        txn_note_caused(op->txn, reply->code ? op->error.causes : reply->record->causes, "%s",
                        reply->code ? error_message(reply->error) : waiting);
    store_get(op->coord->store, op->xid, record_read, commit);
}

void commit_yield(struct op *op)
{
    struct txn *txn = op->txn;
    if (promise_ends_step(op))
        return;
    if (txn->give_way && !txn->deciding && txn->record.state == CHXA_PREPARED) {
        txn_give_way(op);
        return;
    }
    const struct stand_in_request request = {.xid = op->xid,
                                             .event = TXN_COMMIT,
                                             .caller = txn->ender,
                                             .reason = txn->given_reason,
                                             .quorum = txn->new_quorum};
    txn->deciding = txn->record.state == CHXA_PREPARED;
    stand_in(op->coord, &request, stood_in, op);
    op_sent(op);
}

/* ---- outlast ---- */

static void covered(void *arg, enum cover_verdict verdict, const char *reason)
{
    struct commit *commit = arg;
    (void)reason;
    if (verdict < COVER_READY) {
        op_retry(&commit->op, NULL, POLL_MS);
        return;
    }
    commit->is_spare = verdict == COVER_WHOLE;
    if (verdict == COVER_LOST)
        log_error("hazard: the tables may lack rows that a copy attached: they move to lost/",
                  "xid=%s", commit->op.xid);
    op_goto(&commit->op, commit_clear);
}

void commit_outlast(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct chxa_record *record = &op->txn->record;
    commit->is_spare = record->n_discarded == 0;
    if (record->picked == NULL || !commit->is_spare) {
        op_goto(op, commit_clear);
        return;
    }
    if (commit->cover == NULL)
        commit->cover = cover_new(op->txn, true);
    cover_pass(commit->cover, record, false, covered, commit);
}
