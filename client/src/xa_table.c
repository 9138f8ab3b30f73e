/* SPDX-License-Identifier: Apache-2.0
 *
 * Table 6-4 of the XA specification, from the node's side. Read a row as: "the branch is in this
 * state, so these calls return …".
 */
#include "client/src/xa_table.h"

#include <assert.h>

/* clang-format off */
#define HEUR  (-100) /* depends on what the operator did */
#define RB    (-101) /* XA_RBTIMEOUT or XA_RBROLLBACK */
#define NEVER (-102) /* not refused in that state */

static const int answer_table[CHXA_STATE_ABORTED + 1][XA_EVENT_COUNT] = {
    /*                           start       join        prepare     commit       one phase    rollback     forget */
    [CHXA_STATE_UNKNOWN]     = {NEVER,      XAER_NOTA,  XAER_NOTA,  XAER_NOTA,   XAER_NOTA,   XA_OK,       XAER_NOTA},
    [CHXA_STATE_INITIALIZED] = {XAER_DUPID, NEVER,      NEVER,      XAER_PROTO,  NEVER,       NEVER,       XAER_PROTO},
    [CHXA_STATE_PREPARED]    = {XAER_DUPID, XAER_PROTO, NEVER,      NEVER,       XAER_PROTO,  NEVER,       XAER_PROTO},
    [CHXA_STATE_COMMITTING]  = {XAER_DUPID, XAER_PROTO, XAER_PROTO, XAER_RMFAIL, XAER_RMFAIL, XAER_RMFAIL, XAER_PROTO},
    [CHXA_STATE_COMMITTED]   = {XAER_DUPID, XAER_PROTO, XAER_PROTO, HEUR,        HEUR,        HEUR,        XA_OK},
    [CHXA_STATE_ABORTING]    = {XAER_DUPID, RB,         RB,         XA_HEURRB,   RB,          XAER_RMFAIL, XAER_RMFAIL},
    [CHXA_STATE_ABORTED]     = {XAER_DUPID, RB,         RB,         XA_HEURRB,   RB,          XA_OK,       XA_OK},
};
/* clang-format on */

int cx_xa_table_answer(enum chxa_txn_state state, enum xa_event event, int heuristic,
                       bool timed_out)
{
    assert((int)state >= 0 && state <= CHXA_STATE_ABORTED);
    assert((int)event >= 0 && event < XA_EVENT_COUNT);
    int code = answer_table[state][event];
    switch (code) {
    case HEUR: /* if no rows were discarded: success for a commit, XA_HEURCOM for a rollback */
        return heuristic ? heuristic : event == XA_EVENT_ROLLBACK ? XA_HEURCOM : XA_OK;
    case RB:
        return timed_out ? XA_RBTIMEOUT : XA_RBROLLBACK;
    case NEVER: /* the answer contradicts itself: nothing is known */
        return XAER_RMFAIL;
    default:
        return code;
    }
}

/* ---- answers ---- */

/* If the error is about the branch's state, stores that state and returns true. */
static bool about_state(const struct chxa_error *error, enum chxa_txn_state *ret_state)
{
    switch (error->code) {
    case CHXA_ERR_TXN_NOT_FOUND:
        *ret_state = CHXA_STATE_UNKNOWN;
        return true;
    case CHXA_ERR_ROLLED_BACK:
        *ret_state = CHXA_STATE_ABORTED;
        return true;
    case CHXA_ERR_WRONG_STATE:
        *ret_state = error->state;
        return error->state != CHXA_STATE_UNKNOWN;
    default:
        return false;
    }
}

bool cx_xa_answer_wants_record(enum xa_event event, const struct chxa_error *error)
{
    enum chxa_txn_state state;
    if (!about_state(error, &state))
        return false;
    return (event == XA_EVENT_ROLLBACK && state == CHXA_STATE_COMMITTED) ||
           ((event == XA_EVENT_JOIN || event == XA_EVENT_PREPARE || event == XA_EVENT_COMMIT_ONE) &&
            state == CHXA_STATE_ABORTED);
}

int cx_xa_answer_code(enum xa_event event, const struct chxa_error *error, int heuristic,
                      bool timed_out, bool nowait)
{
    enum chxa_txn_state state;
    int code = error->xa_code;
    if (error->code == CHXA_OK)
        return XA_OK;
    if (error->code == CHXA_ERR_HEURISTIC) /* from a commit; xa_code gives the kind */
        return code >= XA_HEURMIX && code <= XA_HEURHAZ ? code : XA_HEURHAZ;
    if (about_state(error, &state))
        return cx_xa_table_answer(state, event, heuristic, timed_out);
    bool blocked = error->code == CHXA_ERR_PENDING || error->code == CHXA_ERR_BLOCKED ||
                   error->code == CHXA_ERR_BUSY;
    if (blocked && nowait && (event <= XA_EVENT_JOIN || event == XA_EVENT_COMMIT))
        return XA_RETRY;
    if (error->outcome != CHXA_OUTCOME_KNOWN || code == XAER_RMFAIL)
        return XAER_RMFAIL;
    if (code >= XA_RBBASE && code <= XA_RBEND &&
        (event <= XA_EVENT_JOIN || event == XA_EVENT_PREPARE || event == XA_EVENT_COMMIT_ONE))
        return code;
    /* Refused with no effect. At start or prepare, the TM may treat that as final and roll back. */
    if (event <= XA_EVENT_JOIN || event == XA_EVENT_PREPARE)
        return XAER_RMERR;
    return XAER_RMFAIL;
}
