/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps a node's answers to XA return codes for the transaction manager (TM).
 *
 * Pure: no I/O, no state, any thread.
 *
 * A TM never retries after a final code. So we return one only if the outcome is certain, and
 * otherwise XAER_RMFAIL, which makes the TM retry. In particular, commit never returns XAER_RMERR,
 * which would mean that the rows are gone for good.
 */
#ifndef CHXA_CLIENT_XA_TABLE_H
#define CHXA_CLIENT_XA_TABLE_H

#include "client/include/chxa/xa_switch.h"

/* The XA calls that contact a node, split by the flags that change their behaviour. */
enum xa_event {
    XA_EVENT_START, /* xa_start */
    XA_EVENT_JOIN,  /* xa_start(TMJOIN), xa_start(TMRESUME), and xa_end */
    XA_EVENT_PREPARE,
    XA_EVENT_COMMIT,
    XA_EVENT_COMMIT_ONE, /* xa_commit(TMONEPHASE) */
    XA_EVENT_ROLLBACK,
    XA_EVENT_FORGET,
    XA_EVENT_COUNT
};

/* The code for an event that was refused, or already done, because the branch is in `state`.
 * timed_out: a time-out aborted the branch. heuristic: cx_heuristic_code of a Committed branch. */
int cx_xa_table_answer(enum chxa_txn_state state, enum xa_event event, int heuristic,
                       bool timed_out);

/* The code for an answer. heuristic (if Committed) and timed_out (if Aborted) come from the record.
 * nowait: TMNOWAIT was set. */
int cx_xa_answer_code(enum xa_event event, const struct chxa_error *error, int heuristic,
                      bool timed_out, bool nowait);

/* True if the code depends on the record's heuristic or reason: fetch the record first. */
bool cx_xa_answer_wants_record(enum xa_event event, const struct chxa_error *error);

#endif
