/* SPDX-License-Identifier: Apache-2.0
 *
 * The transaction state machine: one pure table, state × event → action.
 *
 * No I/O, no clock, no allocation; any thread. Requests, timers and recovery all use this table.
 */
#ifndef CHXA_CORE_TXN_STATE_H
#define CHXA_CORE_TXN_STATE_H

#include "proto/states.h"

#include <stdbool.h>

enum txn_event {
    TXN_BEGIN,
    TXN_WRITE,
    TXN_PREPARE,
    TXN_COMMIT,
    TXN_ROLLBACK,
    TXN_EXPIRE, /* the idle or total timeout has passed on the owner */
    TXN_FINISH, /* the steps of a decided transaction are done */
    TXN_EVENT_COUNT
};

enum txn_verdict {
    TXN_GO,     /* do it; the transaction moves to `next` (or stays, for a write) */
    TXN_REPLAY, /* already done: repeat the answer */
    TXN_JOIN,   /* in progress: wait for it to end */
    TXN_REFUSE, /* `error` says why */
};

struct txn_cell {
    enum txn_verdict verdict;
    enum chxa_state next;
    int error;
};

struct txn_cell txn_next(enum chxa_state state, enum txn_event event);
/* "begin", "write", … */
const char *txn_event_name(enum txn_event event);
/* True when the table has an edge from → to for any event. The setter of a record's state asserts
 * it. */
bool txn_edge_exists(enum chxa_state from, enum chxa_state to);

#endif
