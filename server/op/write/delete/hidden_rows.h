/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a DELETE from taking rows because of others that its caller cannot see.
 *
 * A subquery runs as the caller, so row policies and additional_table_filters apply to it. In a direct DELETE
 * they do not, and they never apply to the mutation. `id NOT IN (SELECT id FROM t …)` would so take the rows of
 * all other tenants. A subquery that may read such a table must be monotone (sql/delete/monotone.h).
 * Even that is refused
 * if a policy hides the same rows from every user, such as deleted ones, whose keys a direct DELETE would get.
 *
 * Pure.
 */
#ifndef CHXA_OP_WRITE_DELETE_HIDDEN_ROWS_H
#define CHXA_OP_WRITE_DELETE_HIDDEN_ROWS_H

#include "ch/ch_rows.h"
#include "views/readers/view_rules.h"

#define HIDDEN_ROWS_SHAPE CH_JSON_ROWS("tttt")

/* Appends a query for the caller's filters, and for the views and functions through which a subquery may read. */
void hidden_rows_put_query(struct buf *sql);

/* All of it is borrowed. */
struct hidden_rows {
    const char *condition; /* the client's */
    const char *database;  /* of its bare names */
    const struct ch_params *params;
    struct view_user caller;
    const json_t *rules; /* loaded with `all_policies` */
    const json_t *rows;  /* the answer to that query, with the caller's login */
};

/* INVALID_QUERY: hidden rows could make the DELETE remove more. Appends a text for view_graph_trace if a subquery
 * is not monotone, so that the policies of other servers count too. */
int hidden_rows_check(const struct hidden_rows *facts, struct buf *traced, struct error *error);
/* Checks those, in the rules of that trace. MEMBER_UNAVAILABLE: a node has not answered. */
int hidden_rows_check_far(const json_t *rules, const struct view_user *caller, struct error *error);

#endif
