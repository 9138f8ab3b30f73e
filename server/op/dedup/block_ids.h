/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a staged batch has the token of an INSERT that went directly to ClickHouse. We compute the
 * block ids that the batch would get there, and look for them in its table (tables/table_ids.h).
 *
 * ClickHouse hashes the token and the number of a block; behind views, also their names or UUIDs.
 *
 * The parts that chxad attaches leave no such id, so IDS_NONE does not prove that a batch is new.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_BLOCK_IDS_H
#define CHXA_OP_DEDUP_BLOCK_IDS_H

#include "op/coord.h"

enum block_ids {
    IDS_NONE, /* the table has none of the ids */
    IDS_ALL,  /* it has an id for each part, and all of the rows */
    IDS_SOME, /* anything between */
};

/* What it points to must live until the callback. */
struct block_ids_question {
    const char *xid; /* the open transaction that this process has staged the parts in */
    const char *database, *table;
    const struct chxa_target *source; /* the table whose views fill it; or NULL */
    const char *token;
    bool is_async;   /* as in dedup_scope_cb */
    uint64_t window; /* table_window.blocks */
};

/* After an error, a later try may succeed. */
typedef void block_ids_cb(void *arg, int code, struct error *error, enum block_ids found);
/* Looks for the batch's ids in one table, and then for the rows that came with them. */
void block_ids_find(struct coord *coord, const struct block_ids_question *question,
                    block_ids_cb *done, void *arg);

#endif
