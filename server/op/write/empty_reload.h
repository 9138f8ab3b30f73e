/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether an open transaction is a reload whose source has failed. That is so if
 *
 *   - a partition that an overwrite names has rows, and gets none;
 *   - a table whose partitions are all overwritten has rows, and gets none;
 *   - it has a DELETE and no row at all, although its client meant to insert; or
 *   - a table has a DELETE and gets no row, and the client suspects that one of its sources was empty.
 *
 * A partition gets rows if the INSERT's table or that of one of its views does, on any shard. It takes
 * no query if each does, and otherwise one.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_EMPTY_RELOAD_H
#define CHXA_OP_WRITE_EMPTY_RELOAD_H

#include "op/coord.h"

struct empty_reload_question {
    bool inserts;         /* the client meant to */
    bool every_partition; /* an overwrite of all partitions counts as naming each */
    bool every_table;     /* each table with a DELETE must get rows */
};

/* The transaction must be this node's. done may be called at once. Errors: EMPTY_RELOAD, BUSY until
 * its batches are staged, and those of a query. */
void empty_reload_check(struct coord *coord, const char *xid, struct empty_reload_question question,
                        access_cb *done, void *arg);

#endif
