/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks in a table for the *twins* of staged parts: parts with the same values that an earlier INSERT
 * has left, through us or not. ClickHouse deduplicates each part, so it may drop those that have one.
 * 26.7 compares whole blocks instead, so there each part of a block must have one.
 *
 * It finds a twin only while system.parts lists it: after a merge, for old_parts_lifetime. While
 * the replica has yet to fetch one, the answer is BUSY.
 *
 * Threads: the loop's. The callback may be called at once.
 */
#ifndef CHXA_OP_SESSION_TWINS_H
#define CHXA_OP_SESSION_TWINS_H

#include "op/coord.h"

/* found: a twin may be in the deduplication window, and some of its rows may be left.
 * An error is worth a retry. */
typedef void twins_cb(void *arg, int code, struct error *error, bool found);
/* xid: the open transaction that this process has staged the parts in. The texts live until done. */
void twins_find(struct coord *coord, const char *xid, const char *database, const char *table,
                twins_cb *done, void *arg);

#endif
