/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns: limits that keep writes into Distributed tables from waiting for each other. Private to
 * server/op.
 *
 * A write keeps its outbox until its shares are staged. Each share needs a scratch table and a
 * connection too, and may fill another outbox, one hop further. So every hop has limits of its own,
 * and together they leave scratch tables over. A write then waits only for writes at later hops, and
 * those at the last hop wait for no share.
 *
 *                                         a client's write   each later hop
 *   TURN_OUTBOX  of scratch_tables_max          1/2               1/16
 *   TURN_SHARE   of clickhouse_connections_max  1/4               1/16
 *
 * Each limit is at least one. TURN_SHARE also bounds the memory of the shares under way.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_TURN_H
#define CHXA_OP_TURN_H

#include "op/txn/txn.h"

enum turn_kind { TURN_OUTBOX, TURN_SHARE, TURN_KINDS };

/* Part of the operation, which starts with it zeroed. */
struct turn {
    TAILQ_ENTRY(turn) link;
    struct turn_line *line; /* NULL: it neither waits nor is held */
    struct op *op;
    bool held;
    uint64_t deadline_ms;
};

/* For a step. Returns true if the operation has the turn. Otherwise it ends the step, which runs
 * again when the turn has come, or after op_wake. BUSY after clickhouse_timeout_ms. */
bool turn_take(struct turn *turn, struct op *op, enum turn_kind kind, unsigned hop);
/* Gives the turn back, or stops waiting for it. Does nothing without either. */
void turn_leave(struct turn *turn);

#endif
