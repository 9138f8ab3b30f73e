/* SPDX-License-Identifier: Apache-2.0
 *
 * See branch_convert.h.
 */
#include "op/repair/branch_convert.h"

#include <stdlib.h>

static void send_next(struct branch_trial *trial, const struct txn *txn)
{
    json_t *body =
        trial->needed && txn->may_change_values ? json_pack("{s:b}", "change_values", true) : NULL;
    branch_round_send(trial->round,
                      &(struct branch_request){.action = trial->needed ? "try" : "check",
                                               .wait_ms = BRANCH_PREPARE_WAIT_MS,
                                               .body = body});
    json_decref(body);
}

/* Settles the branches that can follow, and sets *error if one cannot. Returns true if there is
 * more to ask. */
static bool judge(struct branch_trial *trial, struct error *error)
{
    struct branch_round *round = trial->round;
    bool refused = false, open = false;
    for (size_t i = 0; i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        bool continues =
            trial->needed ? reply->pending : reply->error.code == CHXA_E_SCHEMA_CHANGED;
        reply->settled = reply->error.code == 0 && !reply->pending;
        open = open || !reply->settled;
        refused = refused || (!reply->settled && !continues);
    }
    if (refused) {
        char *whom = branch_round_explain(round);
        error_set(error, CHXA_E_BLOCKED, "%s", whom);
        free(whom);
    }
    trial->needed = trial->needed || open;
    return open && !refused;
}

bool branch_trial_ends_step(struct branch_trial *trial, struct op *op, struct error *error)
{
    if (trial->round == NULL) {
        trial->round = branch_round_new(op->coord, chxa_branches_elsewhere(&op->txn->record));
        if (trial->round == NULL)
            return false;
        send_next(trial, op->txn);
    }
    if (trial->round->n_running == 0 && judge(trial, error))
        send_next(trial, op->txn);
    return branch_round_ends_step(trial->round, op);
}
