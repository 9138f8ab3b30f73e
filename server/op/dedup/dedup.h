/* SPDX-License-Identifier: Apache-2.0
 *
 * dedup/ decides whether rows repeat those of an earlier INSERT. ClickHouse cannot deduplicate for us,
 * because it never sees the INSERT at its table. So we find out what it would do, and then store all of the
 * rows or none:
 *
 *   Is it implicit, with the query id of a committed INSERT?
 *     │   └─yes─> Are those rows still there? ──────────yes────> drop      kept_rows.h
 *     │ no          │ no                      ──────────some───> refuse
 *     ├<────────────┘
 *   Do its settings and tables deduplicate? ────────────no─────> store     dedup_scope.c
 *     │ yes
 *   Give it a claim for each block.                                        op/write/job/write_claims.h
 *     │
 *   Has an earlier write of its transaction those? ─────all────> drop      op/write/job/write_repeat.c
 *     │ no                                         ─────some───> refuse
 *   Has a direct INSERT left their ids and rows? ───────all────> drop      direct_insert.c
 *     │ no                                       ───────some───> refuse
 *   Has another transaction those, and its rows? ───────all────> drop      taken_claims.c
 *     │ no                                       ───────some───> refuse
 *   store
 *
 * To *drop* is to store nothing and report success, as ClickHouse does. To *refuse* is to store
 * nothing and say why. The last question is asked by the prepare or the decision, and those before it by the
 * write.
 *
 * Several of the questions need to know whether earlier rows are still there. The evidence, with
 * the cheapest first:
 *
 *   the window   It shows whether the table still remembers their INSERT (remembered.h).
 *   parts        system.parts shows whether they were dropped, or hit by a DELETE (part_fate.h).
 *   rows         After a DELETE, we scan the table for the rows themselves (rows_left.h).
 *
 * Threads: the loop's. A callback may move its error out. No check can be cancelled. As with any
 * operation, one that is running when the node halts may never call back.
 */
#ifndef CHXA_OP_DEDUP_DEDUP_H
#define CHXA_OP_DEDUP_DEDUP_H

#include "op/coord.h"
#include "op/txn/upward.h"
#include "sql/insert_head.h"

/* An INSERT of a client. All of it is borrowed. */
struct dedup_insert {
    struct access_caller *caller;
    const struct insert_head *head;
    /* Returns the value that the statement, its request or its session gives a setting; or NULL. */
    const char *(*setting)(const void *arg, const char *name);
    const void *arg;
    const struct ch_param *settings; /* of the write */
    size_t n_settings;
    const char *text; /* of the statement */
};

#endif
