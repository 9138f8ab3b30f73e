/* SPDX-License-Identifier: Apache-2.0
 *
 * Batching: in a transaction begun with `batch`, small writes share one INSERT. Each write is
 * acknowledged once the INSERT's upload has its body. A long job in SQL turns `batch` on by itself
 * (job/write_join.c). Private to server/op.
 *
 * The INSERT is an ordinary write (write.c). It ends when it is idle or too old, when another batch
 * needs its slot, before a write that cannot join it, and before a prepare.
 *
 * Acknowledged rows can be lost until the INSERT is recorded. So the transaction is rollback-only
 *   - in any process but the one that began it (txn->begun_ms). The record says `batch` before
 *     the first such write, so no crash can hide an acknowledged write;
 *   - after an INSERT with acknowledged writes has failed (txn->lost).
 * batch_check tests both. It runs for every write, and before and after the drain of a prepare,
 * which is the only way to Prepared and Committing.
 *
 * Invariants
 *   - While a batch exists, its INSERT or one of its queued writes is in flight. That keeps the
 *     transaction in memory.
 *   - Batches whose rows meet in a table, also behind views, run one at a time. So the rows keep
 *     their order. The same holds if the views of one read a table that the other fills.
 *   - A batch only takes complete bodies. A client that disconnects cannot damage other writes.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_BATCH_H
#define CHXA_OP_BATCH_H

#include "op/txn/txn.h"
#include "op/write/batch_rules.h"

/* A whole body that waits for an INSERT. */
struct batch_item {
    TAILQ_ENTRY(batch_item) link;
    const char *data; /* the caller's; valid until `taken` */
    size_t len;
    struct view_graph *graph; /* the tables that it fills */
    struct batch_header header;
    uint64_t partitions_max; /* from batch_rules_check */
    json_t *sent;            /* the clock_defaults that batch_rules_check_body has found in it */
    uint64_t number; /* of an INSERT that joins unasked, in its session's transaction; else 0 */
    /* Code 0: an INSERT has the body. May be called before batch_put returns. */
    void (*taken)(struct batch_item *item, int code, const struct error *error);
};

/* Queues a body. Writes share an INSERT if they have the same header and definitions, and their
 * params the same query, database, settings, writer and options. */
void batch_put(struct txn *txn, const struct coord_write_params *params, struct batch_item *item);
/* Ends all of the transaction's batches. */
void batch_end(struct txn *txn);
/*
 * Ends the current batches that a write with this graph must follow. Call it with *behind = 0,
 * and repeat until it returns false. It ignores batches opened later, so the write cannot starve.
 * Without a graph, it ends all.
 */
bool batch_end_before(struct txn *txn, const struct view_graph *graph, uint64_t *behind);

/* Call after this process has created the transaction's record. */
void batch_begin(struct txn *txn);
/* Ends the batches that are idle or too old. Call it four times a second. */
void batch_sweep(struct coord *coord);
/* For write_txn_free and coord_stop. */
void batch_clear(struct txn *txn);
void batch_end_all(struct coord *coord);

/* The batches whose rows are not staged yet. */
size_t batch_count(const struct txn *txn);
/* Returns a table of this name that one of them fills, or NULL. */
const struct ch_table *batch_filled(const struct txn *txn, const char *table);
/* Those of all transactions that still take writes. */
size_t batch_count_open(const struct coord *coord);

#endif
