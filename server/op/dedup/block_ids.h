/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a staged batch repeats an INSERT that went directly to ClickHouse. We compute the
 * block ids that the batch would get there, and look for them in its table (tables/table_ids.h).
 *
 *   the INSERT has   ClickHouse hashes
 *   a token          the token, and the number of a block; behind views, also their names or UUIDs
 *   none             before 26.7: the checksums of the part's columns
 *   none             26.7: the block in the order in which it was sent. A part no longer tells that
 *
 * The parts that we attach leave no such id. Without an id, nothing is known.
 *
 * Threads: the loop's. The callback may be called at once.
 */
#ifndef CHXA_OP_DEDUP_BLOCK_IDS_H
#define CHXA_OP_DEDUP_BLOCK_IDS_H

#include "op/coord.h"

enum block_ids {
    IDS_NONE, /* the table knows no part. Without a token also: their rows are gone */
    IDS_ALL,  /* it knows each part, and has all rows */
    IDS_SOME,
};

/* What it points to lives until done. */
struct block_ids_question {
    const char *xid; /* the open transaction that this process has staged the parts in */
    const char *database, *table;
    const struct chxa_target *source; /* with a token: the table whose views fill it; or NULL */
    const char *token;                /* or NULL */
    bool is_async;                    /* as in dedup_scope_cb */
    uint64_t window;                  /* table_window.blocks */
};

/* An error is worth a retry. */
typedef void block_ids_cb(void *arg, int code, struct error *error, enum block_ids found);
void block_ids_find(struct coord *coord, const struct block_ids_question *question,
                    block_ids_cb *done, void *arg);

#endif
