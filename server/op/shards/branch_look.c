/* SPDX-License-Identifier: Apache-2.0
 *
 * Look: a branch reads its root's record, and obeys it (branch.h has the table). Also the rules for
 * the requests that a branch gets.
 *
 * The operation has no effect of its own: it starts an ordinary commit or rollback. After a crash,
 * the next look comes to the same verdict, because a root never returns to an earlier state.
 */
#include "op/shards/branch_prepare.h"
#include "op/shards/shards.h"
#include "op/shards/shards_state.h"
#include "op/txn/saved.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

struct look {
    struct op op;
    coord_cb *done;
    void *arg;
    uint64_t wait_ms;
    char *parent;
    struct chxa_record root; /* without its writes; the state is UNKNOWN if there is none */
};

static op_step_run look_branch, look_root, look_obey;

static const struct op_step look_steps[] = {
    /* load the branch */
    {"branch", look_branch, STEP_LEADS, FOR_SHARDS},
    /* read the root's record from the store */
    {"root", look_root, STEP_READS, FOR_SHARDS},
    /* commit or roll back, if the root says so */
    {"obey", look_obey, STEP_LEADS, FOR_SHARDS},
};

OP_KIND(look);

void coord_look(struct coord *coord, const char *xid, uint64_t wait_ms, coord_cb *done, void *arg)
{
    struct look *look = mem_alloc(sizeof *look);
    look->done = done;
    look->arg = arg;
    look->wait_ms = wait_ms;
    look->op.xid = mem_strdup(xid);
    op_start(&look->op, &look_kind, coord, NULL, NULL);
}

bool branch_look_is_due(struct txn *txn, uint64_t now_ms)
{
    const struct chxa_record *record = &txn->record;
    bool undecided = record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED;
    if (!(undecided || (record->blocked && !record->discarding)) || now_ms < txn->shards->look_ms)
        return false;
    txn->shards->look_ms = now_ms + BRANCH_LOOK_MS;
    return true;
}

void branches_tell(const struct txn *txn)
{
    json_t *branches = chxa_branches_elsewhere(&txn->record), *xid;
    const char *node;
    json_object_foreach (txn->shards->begun, node, xid)
        if (!chxa_branches_list(&txn->record, json_string_value(xid)))
            json_array_append_new(branches, json_pack("{s:O,s:s}", "xid", xid, "node", node));
    struct branch_round *round = branch_round_new(txn->coord, branches);
    if (round)
        branch_round_send(round, &(struct branch_request){.action = "look"});
    branch_round_free(round);
}

/* ---- branch, root ---- */

static void answer(void *arg, const struct coord_reply *reply)
{
    struct look *look = arg;
    look->done(look->arg, reply);
    look->done = NULL;
    op_end(&look->op, 0);
}

static void branch_loaded(void *arg, const struct coord_reply *reply)
{
    struct look *look = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code || chxa_state_kind(record->state) == CHXA_KIND_FINAL) {
        answer(look, reply);
    } else if (record->parent == NULL || strcmp(record->owner, look->op.coord->config->node) != 0) {
        op_fail(&look->op, CHXA_E_WRONG_STATE, "transaction %s is not a branch at this node",
                record->xid);
    } else {
        look->parent = mem_strdup(record->parent);
        op_next(&look->op);
    }
}

static void look_branch(struct op *op)
{
    coord_get(op->coord, op->xid, branch_loaded, op);
}

/* Keeps the root's record. Only "not found" says that the root is gone, so any other error fails
 * the look. */
static void root_read(void *arg, const struct store_result *result)
{
    struct look *look = arg;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND) {
        op_fail(&look->op, result->code, "cannot read the root %s from the store: %s", look->parent,
                chxa_error_text(result->code));
        return;
    }
    if (result->record)
        chxa_record_copy(result->record, &look->root);
    op_next(&look->op);
}

static void look_root(struct op *op)
{
    store_get(op->coord->store, ((struct look *)op)->parent, root_read, op);
}

/* ---- obey ---- */

enum branch_verdict branch_judge(const struct chxa_record *branch, const struct chxa_record *root)
{
    if (branch->state == CHXA_COMMITTING)
        return BRANCH_COMMITS;
    if (branch->state == CHXA_ABORTING)
        return BRANCH_ROLLS_BACK;
    if (saved_lacks_root(root) &&
        (saved_was_restored_before_root(branch) || saved_is_half_restored(branch)))
        return BRANCH_WAITS;
    if (!chxa_record_is_root(root) || strcmp(root->token, branch->token) != 0)
        return BRANCH_IS_ORPHAN;
    if (root->state == CHXA_INITIALIZED || saved_is_half_restored(branch))
        return BRANCH_WAITS;
    if (root->state == CHXA_ABORTING || root->state == CHXA_ABORTED ||
        !chxa_branches_list(root, branch->xid))
        return BRANCH_ROLLS_BACK;
    /* A listed branch was prepared. One that is not has been begun again since, and is empty. */
    if (branch->state == CHXA_INITIALIZED)
        return BRANCH_ROLLS_BACK;
    return root->state == CHXA_PREPARED ? BRANCH_WAITS : BRANCH_COMMITS;
}

static void obeyed(void *arg, const struct coord_reply *reply)
{
    struct look *look = arg;
    look->done(look->arg, reply);
    look->done = NULL;
    op_next(&look->op);
}

static void obey(struct look *look, struct txn *txn, enum branch_verdict verdict)
{
    const struct chxa_record *root = &look->root;
    bool commits = verdict == BRANCH_COMMITS;
    txn->shards->orphaned = verdict == BRANCH_IS_ORPHAN;
    char *reason = txn->shards->orphaned
                       ? mem_printf("the store has no root %s any more", look->parent)
                   : commits ? mem_printf("its root %s is committed", look->parent)
                   : root->state == CHXA_ABORTING || root->state == CHXA_ABORTED
                       ? mem_printf("its root %s was rolled back", look->parent)
                       : mem_printf("its root %s needs none of its rows", look->parent);
    struct waiter *waiter =
        txn_request(txn->coord, NULL, txn_xid(txn), commits ? TXN_COMMIT : TXN_ROLLBACK, reason,
                    NULL, look->wait_ms, obeyed, look);
    waiter->role = WAITER_OBEYS;
    waiter->quorum = commits ? root->quorum : 0;
    free(reason);
}

static void look_obey(struct op *op)
{
    struct look *look = (struct look *)op;
    const struct chxa_record *root = &look->root;
    struct txn *txn = txn_find(op->coord, op->xid);
    bool is_known = txn && txn->loaded && txn->record.parent && txn_is_open(txn);
    enum branch_verdict verdict = is_known ? branch_judge(&txn->record, root) : BRANCH_WAITS;
    if (is_known)
        txn->shards->has_root = !saved_lacks_root(root);
    bool blocked = is_known && txn->record.blocked;
    /* An operator's discard at the root is meant for all of the transaction. */
    bool discards =
        blocked && !txn->record.discarding && root->discarding && chxa_branches_list(root, op->xid);
    /* A blocked commit keeps its own pace, unless somebody waits for it. */
    if (verdict == BRANCH_WAITS || (blocked && !discards && look->wait_ms == 0)) {
        coord_get(op->coord, op->xid, answer, look);
        return;
    }
    if (discards)
        coord_resolve(op->coord, NULL, op->xid, COORD_RESOLVE_DISCARD, root->given_reason,
                      look->wait_ms, obeyed, look);
    else
        obey(look, txn, verdict);
    op_sent(op);
}

static void look_finished(struct op *op, int code)
{
    struct look *look = (struct look *)op;
    if (look->done)
        look->done(look->arg, &(struct coord_reply){.code = code, .error = &op->error});
}

static void look_release(struct op *op)
{
    struct look *look = (struct look *)op;
    chxa_record_clear(&look->root);
    free(look->parent);
    free(look);
}

/* ---- requests ---- */

void coord_prepare_branch(struct coord *coord, const char *xid, const char *keep, uint64_t wait_ms,
                          coord_cb *done, void *arg)
{
    struct waiter *waiter =
        txn_request(coord, NULL, xid, TXN_PREPARE, NULL, NULL, wait_ms, done, arg);
    waiter->role = WAITER_KEEPS;
    waiter->keep = shares_parse(keep);
}

void coord_try_branch(struct coord *coord, const char *xid, bool may_change_values,
                      uint64_t wait_ms, coord_cb *done, void *arg)
{
    struct waiter *waiter =
        txn_request(coord, NULL, xid, TXN_PREPARE, NULL, NULL, wait_ms, done, arg);
    waiter->role = WAITER_TRIES;
    waiter->may_change_values = may_change_values;
}

bool branch_lacks_root(const struct txn *txn)
{
    return saved_was_restored_before_root(&txn->record) && !txn->shards->has_root;
}

int branch_refuses(const struct waiter *waiter, struct error *error)
{
    const struct chxa_record *record = &waiter->txn->record;
    bool undecided = record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED;
    bool for_branch = waiter->role != WAITER_ORDINARY || waiter->begin.parent;
    if (waiter->read_only || waiter->resolve || record->state == CHXA_UNKNOWN)
        return 0;
    if (for_branch && record->parent == NULL)
        return error_set(error, CHXA_E_WRONG_STATE, "transaction %s is not a branch", record->xid);
    if (!for_branch && record->parent && undecided && !branch_lacks_root(waiter->txn))
        return error_set(error, CHXA_E_WRONG_STATE,
                         "%s is not possible: transaction %s is a branch, and is committed or "
                         "rolled back only with its root. Send the request to transaction %s",
                         txn_event_name(waiter->event), record->xid, record->parent);
    if ((waiter->role == WAITER_CHECKS || waiter->role == WAITER_TRIES) &&
        record->state == CHXA_INITIALIZED)
        return error_set(error, CHXA_E_WRONG_STATE, "transaction %s is not prepared", record->xid);
    if (waiter->role == WAITER_KEEPS && record->state == CHXA_PREPARED)
        return shares_compare(record, waiter->keep, error);
    return 0;
}
