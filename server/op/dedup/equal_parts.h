/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks in a table for the *twins* of staged parts: parts with the same values that an earlier INSERT
 * has left, through us or not. ClickHouse deduplicates each part, so it may drop those that have one.
 * 26.7 compares whole blocks instead, so there each part of a block must have one.
 *
 * system.parts lists a twin for old_parts_lifetime after its merge. After that, only its claim tells
 * (part_claims.h). So if there is no twin, the staged parts are claimed. While the replica has yet to
 * fetch a twin, or its commit is undecided, the answer is BUSY.
 *
 * Threads: the loop's. The callback may be called at once.
 */
#ifndef CHXA_OP_DEDUP_EQUAL_PARTS_H
#define CHXA_OP_DEDUP_EQUAL_PARTS_H

#include "op/coord.h"

enum equal_parts {
    EQUAL_NONE,
    EQUAL_STORED, /* one may be in the deduplication window, and some of its rows may be left */
    EQUAL_STAGED, /* before 26.7: the staged parts have one among themselves */
};

/* What it points to lives until done. */
struct equal_parts_question {
    const char *xid; /* the open transaction that this process has staged the parts in */
    const struct chxa_target *target;
    const char *window_name; /* part_claims_window_name */
    /* Or NULL. With one, the twin is an INSERT that has brought it here under another table's name,
     * as before a RENAME, or through a Distributed table, or another node's Null table. */
    const char *token;
    /* Or NULL: what made the parts of a view. Equal ones from another batch or view are no twins. */
    const char *origin;
};

/* An error is worth a retry. */
typedef void equal_parts_cb(void *arg, int code, const struct error *error, enum equal_parts found);
void equal_parts_find(struct coord *coord, const struct equal_parts_question *question,
                      equal_parts_cb *done, void *arg);

#endif
