/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks in a table for parts that came through chxad with the same token as staged ones. That finds an
 * INSERT which named another table: the name before a RENAME, a Distributed table, or a Null table.
 *
 * Only their claims remember them (part_claims.h). So if none is found, the staged parts are claimed.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_EQUAL_PARTS_H
#define CHXA_OP_DEDUP_EQUAL_PARTS_H

#include "op/coord.h"

/* What it points to must live until the callback. */
struct equal_parts_question {
    const char *xid; /* the open transaction that this process has staged the parts in */
    const struct chxa_target *target;
    const char *window_name; /* part_claims_window_name */
    const char *token;
};

/* After an error, a later try may succeed. */
typedef void equal_parts_cb(void *arg, int code, const struct error *error, bool found);
/* Looks for equal parts in one table. Fails with BUSY while this replica has yet to fetch one, or
 * while its commit is undecided. */
void equal_parts_find(struct coord *coord, const struct equal_parts_question *question,
                      equal_parts_cb *done, void *arg);

#endif
