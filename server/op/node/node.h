/* SPDX-License-Identifier: Apache-2.0
 *
 * node/ runs the node: its start and stop, its timers, and what each request starts.
 */
#ifndef CHXA_OP_NODE_NODE_H
#define CHXA_OP_NODE_NODE_H

#include "op/txn/waiters.h"

void begin_start(struct txn *txn, const struct waiter *waiter);
/* Stops writes to this node's Initialized transactions that an older epoch of the sink began. */
void txn_fence_older(struct coord *coord, const char *sink, uint64_t epoch);
/* Starts a retention round if one is due and none is running. */
void retention_start(struct coord *coord);
/* Sets why requests are refused. NULL: serve them. */
void coord_set_not_ready(struct coord *coord, const char *why);
/* Updates the reason why the node is not ready. Call it when coord->silence has changed: that
 * reason comes first. */
void coord_tell_not_ready(struct coord *coord);
/* Makes every operation that is backing off retry now. */
void coord_wake_all(struct coord *coord);

/* ---- health.c ---- */

/* Checks that ClickHouse still answers, and sets or clears coord->silence. Call it four times a
 * second. passed_ms: since the last call. */
void health_sweep(struct coord *coord, uint64_t now_ms, uint64_t passed_ms);

/* ---- rule_changes.c ---- */

/* Starts to watch ClickHouse's files of users, unless it does. The caps must be known. */
void rule_changes_watch(struct coord *coord);
/* Call it four times a second. */
void rule_changes_sweep(struct coord *coord, uint64_t now_ms);

/* ---- resign.c ---- */

/* Notes whether recovery waits for ClickHouse or a disk. If it does not, it needs the store, so a
 * node that has given up its lock takes it again, unless ClickHouse is silent. */
void resign_set_waiting(struct coord *coord, bool waits);
/* Gives up the node's lock, or takes it again, if that is due. Call it four times a second. */
void resign_sweep(struct coord *coord);
/* True while the node has given up its lock. */
bool resign_is_done(const struct coord *coord);

#endif
