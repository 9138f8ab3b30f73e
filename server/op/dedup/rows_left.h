/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks for the rows of a staged batch in their table. After a DELETE, the parts cannot tell which
 * rows of an equal batch are left.
 *
 * It reads the batch through a carrier (op/write/preview/carrier.h), and scans the batch's partitions.
 * Where an UPDATE or a merge may have changed a row, any row with its sorting key counts as that
 * row.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_ROWS_LEFT_H
#define CHXA_OP_DEDUP_ROWS_LEFT_H

#include "op/coord.h"

/* Ends a query that shows a table as its running mutations will leave it. Older servers may accept
 * the setting, and ignore it. */
#define ROWS_AHEAD       " SETTINGS apply_mutations_on_fly = 1"
#define ROWS_AHEAD_SINCE "25.8"

enum rows_left { LEFT_NONE, LEFT_ALL, LEFT_SOME /* or unknown */ };

/* After an error, a later try may succeed. */
typedef void rows_left_cb(void *arg, int code, struct error *error, enum rows_left left);

/* How the earlier rows may differ from the batch's. */
struct rows_leeway {
    bool is_remade;    /* in all but their keys: the table was created again, or altered */
    bool has_defaults; /* in each column with a default, such as now() */
    bool looks_ahead;  /* they are read with ROWS_AHEAD */
    /* With has_defaults: the partitions that the earlier rows went to */
    char *const *partitions;
    size_t n_partitions;
    const json_t *writes;           /* or NULL; only this set of write ids is the batch */
    const struct chxa_write *entry; /* or NULL; the batch, which is not yet recorded */
};
/* Tells whether the table has the rows that the open transaction `xid` has staged for it.
 * What the leeway points to must live until the callback. */
void rows_left_find_like(struct coord *coord, const char *xid, const char *database,
                         const char *table, const struct rows_leeway *leeway, rows_left_cb *done,
                         void *arg);

#endif
