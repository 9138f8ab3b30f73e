/* SPDX-License-Identifier: Apache-2.0
 *
 * An inbox: a scratch table that a user fills with their own login. So the SELECT reads with their
 * rights, row policies and quotas, and never with the node's. Each user has a database for their
 * inboxes, and needs INSERT on it. An inbox is sealed (seal.h), and serves one statement at a time
 * (scratch.h).
 *
 * There are two kinds:
 *
 *   full   the target's definition, like any scratch table. Its parts are staged as they are.
 *   plain  only the columns that the statement lists, with what their defaults need. It neither
 *          sorts nor merges. The node reads it part by part, and inserts those rows itself.
 *
 * A full one can *feed* the copies of its table's views. Those and their tables are in a mirror's closed
 * databases (mirror.h), so the user sees neither their rows nor their definitions. A view without a definer
 * reads with the user's rights, and needs none for its table. So the inbox can do only what an INSERT into
 * the original does.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_INBOX_H
#define CHXA_SCRATCH_INBOX_H

#include "proto/grants.h"
#include "sql/insert_head.h"
#include "tables/scratch_table.h"
#include "views/view_graph.h"

/* The setting of a table for SCRATCH_IDS. No INSERT has so many parts. */
#define SCRATCH_WINDOW TABLE_PLAIN_WINDOW " = 1000000"

/* Returns <database>_s_by_<user>, malloc'd. If that is too long for ClickHouse's file names, it is
 * <database>_s_byhash_<hash of the user>. */
char *inbox_database(const char *database, const char *user);
/* True if `name` is some user's database. */
bool inbox_owns(const char *database, const char *name);
/* Appends the GRANT that the user needs. */
void inbox_put_grant(const char *database, const char *user, struct buf *sql);

/* The columns that a statement fills, in its order. */
struct inbox_columns {
    char **names;
    size_t n;
    bool is_widened; /* its list has expressions, so these are all the ordinary columns */
    /* It fills none: the inbox only serves to try a statement, and must then be retired. So it is not
     * compared with its original, and has no paths. */
    bool is_trial;
};
/* Finds the columns that the INSERT fills. INVALID_QUERY: its list has expressions, which may stand
 * for a column that is not ordinary. */
int inbox_columns_of(const struct ch_table *table, const char *insert,
                     const struct insert_head *head, struct inbox_columns *ret_columns,
                     struct error *error);
void inbox_columns_clear(struct inbox_columns *columns);
void inbox_columns_copy(const struct inbox_columns *columns, struct inbox_columns *ret_copy);
bool inbox_columns_equal(const struct inbox_columns *a, const struct inbox_columns *b);
bool inbox_columns_have(const struct inbox_columns *columns, const char *name);
/* True if the text may name the column. */
bool inbox_names_column(const char *text, size_t len, const char *column);
/* Returns "DEFAULT expression" or the like, malloc'd; "" if the column has none. */
char *inbox_default_of(const struct ch_table *table, const char *name);

/* ---- a full inbox ---- */

#define INBOX_GUARD "only_chxad_inserts_here"

/* Appends an ALTER that adds the constraint INBOX_GUARD, which fails any INSERT without
 * caps->fill_params. False if the count of rows shows such an INSERT, or the server is too old. */
bool inbox_put_guard(const struct view_graph *graph, const struct ch_caps *caps,
                     const struct scratch *inbox, struct buf *sql);

/* True if an inbox can feed the graph's views. It does not look at row policies. */
bool inbox_can_feed(const struct view_graph *graph);
/* Appends the SELECT of such a view, as it reads the inbox. */
void inbox_put_fed(const struct view *view, const char *select, const struct scratch *inbox,
                   struct buf *sql);

/* ---- a plain inbox ---- */

/* Appends its CREATE TABLE. */
void inbox_put_create(const struct ch_table *table, const struct ch_caps *caps,
                      const struct inbox_columns *listed, const struct scratch *inbox,
                      struct buf *sql);
/* Returns the format in which its rows travel. */
const char *inbox_format(const struct ch_table *table, const struct ch_caps *caps,
                         const struct inbox_columns *listed);
/* Appends the SELECT that gives one part's rows, in their order. */
void inbox_put_select(const struct scratch *inbox, const struct inbox_columns *listed,
                      const char *part, const char *format, struct buf *sql);
/* Appends the INSERT that takes those rows. Run it with caps->inbox_read_params.items. */
void inbox_put_insert(const struct ch_table *table, const struct inbox_columns *listed,
                      const char *format, struct buf *sql);

#endif
