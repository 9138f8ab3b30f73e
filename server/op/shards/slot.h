/* SPDX-License-Identifier: Apache-2.0
 *
 * Slots: limits that keep writes into Distributed tables from waiting for each other. Private to
 * server/op.
 *
 * A write keeps its outbox until its shares are staged. Each share needs a scratch table and a
 * connection too, and may fill another outbox, one hop further. So every hop has limits of its own,
 * and together they leave scratch tables over. A write then waits only for writes at later hops, and
 * those at the last hop wait for no share.
 *
 *                                         a client's write   each later hop
 *   SLOT_OUTBOX  of scratch_tables_max          1/2               1/16
 *   SLOT_SHARE   of clickhouse_connections_max  1/4               1/16
 *
 * Each limit is at least one. SLOT_SHARE also bounds the memory of the shares under way.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_SLOT_H
#define CHXA_OP_SLOT_H

#include "op/txn/txn.h"

enum slot_kind { SLOT_OUTBOX, SLOT_SHARE, SLOT_KINDS };

/* Part of the operation, which starts with it zeroed. */
struct slot {
    TAILQ_ENTRY(slot) link;
    struct slot_line *line; /* NULL: it neither waits nor is held */
    struct op *op;
    bool held;
    uint64_t deadline_ms;
};

/* Takes a slot. If none is free, it returns true and ends the step, which runs again when it gets
 * one, or after op_wake. BUSY after clickhouse_timeout_ms. */
[[nodiscard]] bool slot_wait_ends_step(struct slot *slot, struct op *op, enum slot_kind kind,
                                       unsigned hop);
/* Gives the slot back, or stops waiting for it. Does nothing without either. */
void slot_leave(struct slot *slot);

#endif
