/* SPDX-License-Identifier: Apache-2.0
 *
 * A carrier is a private table that gets links of staged parts, so that a statement can read them:
 * the REPLACE PARTITION of an overwrite, the OPTIMIZE of a compaction, or the SELECT of a conversion
 * or a late DELETE. The parts stay staged.
 *
 * After a crash, recovery finds a scratch table, and drops it.
 *
 * Threads: the loop's. Callbacks come exactly once, on a later turn.
 */
#ifndef CHXA_OP_WRITE_PREVIEW_CARRIER_H
#define CHXA_OP_WRITE_PREVIEW_CARRIER_H

#include "op/txn/txn.h"

/* All but `create` must live until the callback. */
struct carrier_plan {
    const char *name;   /* from scratch_pool_name */
    const char *create; /* its CREATE TABLE, in the node's database */
    const struct chxa_target *target;
    const struct chxa_part *parts; /* the target's, in the order of the writes */
    size_t n_parts;
    /* Or NULL. The parts are not staged, and have only names. They are in the table's folder on one of the
     * target's roots, which this lists. */
    char *const *table_paths;
    char **
        ret_paths; /* or NULL. It gets the folder on each of the target's roots, malloc'd or NULL */
};

/* The table may exist after an error, too. Whoever uses it must count its rows first. The error is
 * one of ch_http.h or table.h, or BLOCKED; it may be moved out. */
typedef void carrier_cb(void *arg, int code, struct error *error);
/* Creates the carrier, and attaches links of the plan's parts to it. */
void carrier_make(const struct op *user, const struct carrier_plan *plan, carrier_cb *done,
                  void *arg);

/* Returns the `hot_disk` for a carrier of this part, borrowed from the table. The carrier of a tiered
 * table has one disk. That must be the parts', not the one with the most room. */
char *carrier_disk(const struct ch_table *table, const struct chxa_target *target,
                   const struct chxa_part *part);

/* Returns {partition id: rows} of the parts. */
json_t *carrier_rows(const struct chxa_part *parts, size_t n_parts);
/* Asks ClickHouse for a carrier's rows in each partition. Errors as of ch_query_tables. */
void carrier_count(struct coord *coord, const char *name, ch_answer_cb *done, void *arg);
/* True if the answer to carrier_count equals `rows`, the result of carrier_rows. */
bool carrier_has_rows(const struct ch_answer *answer, const json_t *rows);

/* Drops the carrier. After a success, no statement reads it any more, and none ever will. */
void carrier_drop(struct coord *coord, const char *name, ch_answer_cb *done, void *arg);

#endif
