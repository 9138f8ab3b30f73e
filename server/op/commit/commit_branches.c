/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps of a root (branch.h). The step table is in commit.c.
 *
 *   ask     Before the decision, every branch runs the first pass over its own tables. A refusal, or
 *           no answer, blocks the commit. A branch that is still at it answers 202, and the next
 *           request joins its check. It changes nothing.
 *   gather  After the decision the branches are told to look, and attach their parts while the root
 *           attaches its own. Then the root waits until each one is finished. If a node does not
 *           answer, the store shows its branch, which an operator may have abandoned. A root
 *           that was converted, or whose quorum was waived, passes that request on.
 *           With a DELETE the step runs twice: first only until every branch has attached its parts,
 *           so that other commits can go on while the mutations run (delete/commit_place.c).
 *
 * After a crash in "gather", recovery finds Committing, and gathers again. The branches have
 * continued meanwhile.
 */
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"
#include "op/shards/branch_round.h"

#include "base/mem.h"
#include "record/record_delete.h"

#include <stdlib.h>

#define PAUSE_FIRST_MS 10u
#define PAUSE_MAX_MS   1000u
/* A check for a quorum starts over with each request, so a slow one needs ever longer. */
#define CHECK_WAIT_MAX_MS 160000u
/* Other commits are held until the answer, while a branch would wait for its mutation. */
#define ATTACH_WAIT_MS 100u
/* A branch may still end a try that began before its root was discarded. */
#define DISCARD_TRIES 10u

static void forget_round(struct commit *commit)
{
    branch_round_free(commit->round);
    commit->round = NULL;
    commit->sent = SENT_NOTHING;
}

static void new_round(struct commit *commit)
{
    forget_round(commit);
    commit->round =
        branch_round_new(commit->op.coord, chxa_branches_elsewhere(&commit->op.txn->record));
}

/* Sets the reply's error to say that the store has lost the branch. */
static void tell_lost(struct branch_reply *reply)
{
    error_set_caused(
        &reply->error, CHXA_E_BLOCKED, CAUSE_ATTACH_UNKNOWN,
        "hazard: the store has lost its branch %s. If chxa fsck lists it in lost/, restore "
        "it. If not, it may have finished: look for its rows in that shard's tables",
        reply->xid);
}

/* ---- ask ---- */

bool commit_needs_clickhouse(const struct commit *commit, const struct txn *txn)
{
    return txn->record.state == CHXA_PREPARED &&
           (txn->record.total_parts > 0 || chxa_record_removes(&txn->record)) &&
           (commit->checks || (txn->record.branches && !txn->commit->decide_anyway));
}

bool commit_must_ask(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    /* In one phase, the branches were checked a moment ago, but not for the request's quorum, nor
     * for the rows that go. And a prepare that repeats a lost one passes branches that are missing. */
    return chxa_record_is_root(&txn->record) && !commit_is_decided(commit) && !commit->asked &&
           !commit->trouble.code && !txn->commit->decide_anyway &&
           (txn->record.state == CHXA_PREPARED || txn->noted || removal_in(&txn->record) ||
            txn->new_quorum > txn->record.quorum);
}

static void send_check(struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    uint64_t quorum = txn->new_quorum > txn->record.quorum ? txn->new_quorum : txn->record.quorum;
    struct branch_request request = {
        .action = "check",
        .wait_ms = quorum > 1 ? commit->check_wait_ms : BRANCH_COMMIT_WAIT_MS,
        .quorum = quorum,
        .tries_copies = txn->record.copies > 0,
    };
    if (commit->round)
        branch_round_send(commit->round, &request);
    if (request.quorum > 1 && commit->check_wait_ms < CHECK_WAIT_MAX_MS)
        commit->check_wait_ms *= 2;
    commit->sent = SENT_CHECK;
}

static void start_checks(struct commit *commit)
{
    if (commit->round == NULL)
        new_round(commit);
    for (size_t i = 0; commit->round && i < commit->round->n_replies; i++)
        commit->round->replies[i].settled = false; /* an earlier yes may be outdated */
    commit->check_wait_ms = BRANCH_PREPARE_WAIT_MS;
    send_check(commit);
}

/* Settles the branches that have passed their check. Returns the code of a refusal, or 0.
 * *ret_pending: some checks are still running. */
static int judge_checks(struct branch_round *round, bool *ret_pending)
{
    int code = 0;
    *ret_pending = false;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        if (!branch_reply_pass_committed(reply) && reply->error.code == CHXA_E_TXN_NOT_FOUND)
            tell_lost(reply);
        *ret_pending = *ret_pending || reply->pending;
        reply->settled = reply->error.code == 0 && !reply->pending;
        if (reply->error.code && code != CHXA_E_SETTING_REFUSED)
            code = reply->error.code;
    }
    return code;
}

void commit_ask(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct txn *txn = op->txn;
    if (txn->give_way) {
        txn_give_way(op);
        return;
    }
    if (commit->sent != SENT_CHECK) {
        start_checks(commit);
        op_sent(op);
    }
    if (commit->round && branch_round_ends_step(commit->round, op))
        return;
    bool pending;
    int code = judge_checks(commit->round, &pending);
    if (code == 0 && pending) {
        send_check(commit);
        op_retry(op, NULL, PAUSE_FIRST_MS);
        return;
    }
    commit->sent = SENT_NOTHING;
    commit->asked = true;
    txn_note(txn, NULL);
    if (code) {
        char *whom = branch_round_explain(commit->round);
        error_set_caused(&commit->trouble, code, branch_round_causes(commit->round), "%s", whom);
        free(whom);
    }
    if (code == CHXA_E_SETTING_REFUSED && txn->new_quorum > txn->record.quorum)
        op_next_or_end(op, code, &commit->trouble); /* the request is wrong, not the transaction */
    else
        commit_continue_pass(commit);
}

/* ---- gather ---- */

bool commit_awaits_attaching(const struct commit *commit)
{
    const struct chxa_record *record = &commit->op.txn->record;
    return record->branches && chxa_record_removes(record) && !record->placed &&
           !commit->branches_attached;
}

static bool has_attached(const struct branch_reply *reply)
{
    return reply->settled || reply->placed ||
           (reply->state == CHXA_COMMITTING && !reply->blocked &&
            (reply->causes & (CAUSE_MUTATION_AWAITED | CAUSE_QUORUM_AWAITED)));
}

bool commit_branches_are_placed(const struct commit *commit)
{
    for (size_t i = 0; commit->round && i < commit->round->n_replies; i++)
        if (!commit->round->replies[i].settled && !commit->round->replies[i].placed)
            return false;
    return commit->branches_attached || commit->op.txn->record.branches == NULL;
}

static bool is_asked_to_convert(const struct txn *txn)
{
    const struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->resolve == COORD_RESOLVE_CONVERT)
            return true;
    return false;
}

/* True if the branch is blocked, and should be asked to convert its rows as its root did. It gets
 * one try, and another one whenever an operator asks again. Such a conversion may change values, so
 * a root that has converted by itself orders none. */
static bool is_to_convert(const struct txn *txn, const struct branch_reply *reply)
{
    const struct chxa_record *root = &txn->record;
    return root->converted_to && !root->discarding && reply->blocked && !reply->settled &&
           reply->unconverted == NULL &&
           (!chxa_record_has_cause(root, CAUSE_AUTO_CONVERTED) || is_asked_to_convert(txn));
}

/* Returns the body of a request to convert, or NULL if no branch needs one. A branch that has no
 * use for it refuses, and looks at its root by itself. */
static json_t *resolution(struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    struct branch_round *round = commit->round;
    round->converts = false;
    bool anew = commit->op.tries == 1 && is_asked_to_convert(txn);
    for (size_t i = 0; i < round->n_replies; i++) {
        if (anew)
            mem_replace(&round->replies[i].unconverted, NULL);
        round->converts = round->converts || is_to_convert(txn, &round->replies[i]);
    }
    if (round->converts)
        return json_pack("{s:s,s:s*,s:o*}", "action", "convert", "reason", txn->record.given_reason,
                         "change_values", txn->may_change_values ? json_true() : NULL);
    return NULL;
}

static void send_look(struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    /* A look that waits makes a blocked branch retry at once. That is for a client to ask. */
    bool only_polls = txn->record.blocked && TAILQ_EMPTY(&txn->waiters);
    uint64_t wait_ms = commit_awaits_attaching(commit) ? ATTACH_WAIT_MS : BRANCH_COMMIT_WAIT_MS;
    struct branch_request request = {
        .action = "look", .wait_ms = only_polls ? 0 : wait_ms, .reads = true};
    json_t *body = resolution(commit);
    if (body) {
        request.action = "resolve";
        request.ordinary = true;
        request.wait_ms = BRANCH_COMMIT_WAIT_MS;
        request.body = body;
    }
    if (body == NULL && txn->commit->waiver)
        branch_round_waive(commit->round, txn->commit->waiver);
    else
        branch_round_send(commit->round, &request);
    commit->sent = SENT_LOOK;
    json_decref(body);
}

void commit_tell_branches(struct commit *commit)
{
    new_round(commit);
    commit->tells = true;
    if (commit->round)
        send_look(commit);
}

/* Returns true if the branch needs an operator. */
static bool judge_end(const struct commit *commit, struct branch_reply *reply)
{
    reply->settled = chxa_state_kind(reply->state) == CHXA_KIND_FINAL ||
                     (reply->missing && commit->op.txn->record.discarding);
    if (commit->round->converts && reply->error.code == CHXA_E_BLOCKED)
        mem_replace(&reply->unconverted, error_message(&reply->error));
    bool answers = reply->error.code == 0 || reply->error.code == CHXA_E_BLOCKED;
    if (reply->settled || (answers && is_to_convert(commit->op.txn, reply)))
        return false;
    if (commit->op.txn->record.discarding && commit->op.tries < DISCARD_TRIES)
        return false;
    if (reply->missing)
        tell_lost(reply);
    else if (reply->blocked && reply->unconverted)
        error_set(&reply->error, CHXA_E_BLOCKED,
                  "its branch %s is blocked: %s. It was not converted: %s", reply->xid,
                  reply->reason ? reply->reason : "", reply->unconverted);
    else if (reply->blocked)
        error_set(&reply->error, CHXA_E_BLOCKED, "its branch %s is blocked: %s", reply->xid,
                  reply->reason ? reply->reason : "");
    return reply->missing || reply->blocked;
}

void commit_gather(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (!commit->tells)
        commit_tell_branches(commit);
    else if (commit->round && commit->sent != SENT_LOOK)
        send_look(commit);
    struct branch_round *round = commit->round;
    op_sent(op);
    if (round && branch_round_ends_step(round, op))
        return;
    bool blocked = false, finished = true, attached = commit_awaits_attaching(commit);
    commit->sent = SENT_NOTHING;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        blocked = judge_end(commit, &round->replies[i]) || blocked;
        finished = finished && round->replies[i].settled;
        attached = attached && has_attached(&round->replies[i]);
    }
    char *whom = finished ? NULL : branch_round_explain(round);
    commit->gathered = finished;
    commit->branches_attached |= attached;
    if (blocked)
        error_set_caused(&commit->trouble, CHXA_E_BLOCKED, branch_round_causes(round), "%s", whom);
    else if (finished)
        txn_note(op->txn, NULL);
    else
        txn_note_caused(op->txn, branch_round_causes(round), "waiting for %s", whom);
    free(whom);
    if (finished || blocked || attached || commit_must_place(commit))
        commit_continue_pass(commit);
    else
        op_retry(op, NULL, op_backoff_ms(op->tries, PAUSE_FIRST_MS, PAUSE_MAX_MS));
}

/* ---- the outcome ---- */

void commit_outcome_of_branches(const struct commit *commit, struct chxa_record *record)
{
    bool counts = record->total_parts > 0 || record->heuristic ||
                  (chxa_record_removes(record) && commit->n_tables > 0);
    branch_round_outcome(commit->round, counts, record);
}
