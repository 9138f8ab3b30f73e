/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a holder's copy (copies.h): in its prepare, or again for copy_audit.c.
 *
 * Each attempt begins a new copy. One that no record names rolls back by itself, once it is spare
 * (copy_is_spare). That is also all that a crash leaves behind.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COPIES_COPY_MAKE_H
#define CHXA_OP_COPIES_COPY_MAKE_H

#include "op/txn/txn.h"

/* Appends a table that has parts, as the prepare has checked it, to the array `tables`. */
void copy_make_add(json_t *tables, const struct ch_table *table);

/* Makes the copy, and sets txn->new_copy. That stays NULL if no node takes the copy, and copies_min
 * lets the prepare do without. The writes must not change until done. Errors, which may be moved
 * out: MEMBER_UNAVAILABLE; those of ClickHouse; the copy's own, such as IO_FAILED; PARTS_LOST;
 * CANCELLED for txn->give_way. */
typedef void copy_made_cb(void *arg, int code, struct error *error);
void copy_make(struct txn *txn, json_t *tables, copy_made_cb *done, void *arg);

#endif
