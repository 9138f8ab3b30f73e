/* SPDX-License-Identifier: Apache-2.0
 *
 * growth/ keeps the store from outgrowing its ZooKeeper, in three stages:
 *
 *   it would outgrow store_bytes_budget   a warning                               store_budget.c
 *   it has                                records that nobody can need go early   early_removal.c
 *   it has outgrown store_bytes_max       new ids of clients are refused          store_budget.c
 *
 * No stage forgets a client's id before retention_ms, because a retry would then double its rows.
 *
 * Threads: the loop's, except for own_id_kind.
 */
#ifndef CHXA_OP_NODE_GROWTH_GROWTH_H
#define CHXA_OP_NODE_GROWTH_GROWTH_H

#include "op/txn/upward.h"

/* ---- own_id.c ---- */

/* The forms of the ids that chxad makes. */
enum own_id {
    OWN_NONE,
    OWN_SQL,     /* a BEGIN without an id */
    OWN_UNNAMED, /* a client's, which has made it up and says so */
    OWN_INSERT,  /* an implicit transaction without a query id */
    OWN_CLAIM,
    OWN_BRANCH, /* or a copy */
};
enum own_id own_id_kind(const char *xid);
/* The same, but OWN_NONE if the record shows that a client may ask for it by an id of its own. */
enum own_id own_id_of(const struct chxa_record *record);

/* ---- store_budget.c ---- */

/* Takes a new count of the store: sets the metrics, warns, and starts the early removal. */
void store_budget_counted(struct coord *coord, const struct store_size *size);
/* Checks that the store has room for the record of this begin. BUSY: it has not. */
int store_budget_check(const struct coord *coord, const struct chxa_record *record,
                       struct error *error);

/* ---- early_removal.c ---- */

/* Starts a pass, unless one is running. */
void early_removal_start(struct coord *coord);

#endif
