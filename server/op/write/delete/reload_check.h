/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a reload that would lose rows because its source has failed, or leave old rows in a view's
 * table. Each prepare and one-phase commit of a client asks, and a client may ask earlier. The commit asks
 * again before its decision, because rows may have arrived.
 *
 * The entries say which removals belong to a reload (write_note_reload in delete/write_delete.h). An
 * entry with `needs_rows` fails if
 *
 *   - a partition that its overwrite names has rows, and gets none;
 *   - its overwrite is of all partitions, and the table has rows and gets none; or
 *   - it has a DELETE, its table gets no row from then on, and it matches rows, or a DELETE does in a table that gets none.
 *
 * An entry with `allow_empty` exempts its table. A partition gets rows if the INSERT's table or that of
 * one of its views does, on any shard. It takes no query if everything gets rows. Otherwise each shard's member
 * looks at its own server. If it finds nothing at a replica that lags, it lets that catch up
 * (tables/delete/table_backlog.h), and looks again.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_RELOAD_CHECK_H
#define CHXA_OP_WRITE_RELOAD_CHECK_H

#include "op/coord.h"

/* The first three say what only a client knows, and make the check stricter. */
struct reload_question {
    bool inserts;         /* it meant to: the DELETEs need rows if no write has any */
    bool every_partition; /* an overwrite of all partitions counts as naming each */
    bool every_table;     /* each DELETE needs rows */
    bool is_repeated;     /* the prepare has passed, so the views are settled */
};

/* The transaction must be this node's. done may be called at once. Errors: EMPTY_RELOAD,
 * TARGET_HAS_VIEWS, BUSY until its batches are staged or while a replica lags, PARTS_LOST, and those of a query or a member. */
void reload_check(struct coord *coord, const char *xid, struct reload_question question,
                  access_cb *done, void *arg);
/* Does a member's part of that. looks: the `writes` of its root's request. */
void reload_check_shares(struct coord *coord, const struct chxa_record *branch, json_t *looks,
                         access_cb *done, void *arg);

#endif
