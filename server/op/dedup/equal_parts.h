/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks in a table for parts that have the same values as staged ones, whether they came through
 * chxad or not. ClickHouse deduplicates each part by itself, so it may drop just those staged
 * parts. 26.7 compares whole blocks instead, so there all parts of a block must be equal.
 *
 * system.parts lists a part for old_parts_lifetime after its merge. After that, only its claim
 * remembers it (part_claims.h). So if no equal part is found, the staged parts are claimed.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_EQUAL_PARTS_H
#define CHXA_OP_DEDUP_EQUAL_PARTS_H

#include "op/coord.h"

enum equal_parts {
    EQUAL_NONE,
    EQUAL_STORED, /* an equal part may be in the window, and some of its rows may be left */
    EQUAL_STAGED, /* before 26.7: two of the staged parts are equal */
};

/* What it points to must live until the callback. */
struct equal_parts_question {
    const char *xid; /* the open transaction that this process has staged the parts in */
    const struct chxa_target *target;
    const char *window_name; /* part_claims_window_name */
    /* The INSERT's token, or NULL. It is compared instead of the values. That finds an INSERT which
     * named another table: the name before a RENAME, a Distributed table, or a Null table. */
    const char *token;
    /* For the parts of a view: the batch and view that made them, which must match too. Or NULL. */
    const char *origin;
};

/* After an error, a later try may succeed. */
typedef void equal_parts_cb(void *arg, int code, const struct error *error, enum equal_parts found);
/* Looks for equal parts in one table. Fails with BUSY while this replica has yet to fetch one, or
 * while its commit is undecided. */
void equal_parts_find(struct coord *coord, const struct equal_parts_question *question,
                      equal_parts_cb *done, void *arg);

#endif
