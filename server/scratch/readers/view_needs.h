/* SPDX-License-Identifier: Apache-2.0
 *
 * The grants that a direct INSERT demands of those who read for its views. In a mirror,
 * ClickHouse demands them of the node's account only.
 *
 * A definer needs them all. The writer needs only SELECT on the tables that a view joins: programs
 * rely on the account's grants for dictionaries and table functions.
 *
 * Pure. The needs borrow from the graph, and from the writer's texts.
 */
#ifndef CHXA_SCRATCH_READERS_VIEW_NEEDS_H
#define CHXA_SCRATCH_READERS_VIEW_NEEDS_H

#include "scratch/readers/view_readers.h"

struct view_need {
    const char *user;
    bool is_writer;
    enum view_right right;
    const char *database, *table; /* for a source: NULL, and its name */
    const struct view_read *read; /* NULL for an INSERT into the view's target */
    const struct view *view;
    const struct lookup *lookup; /* of the view's target; or NULL */
};

struct view_needs {
    const struct view_graph *graph;
    struct view_need *items; /* for the caller to free */
    size_t n;
};

/* Leaves out the node's account. */
struct view_needs view_needs_list(const struct view_writer *writer);

/* The right, as in a GRANT. */
const char *view_need_right(const struct view_need *need);
/* Appends "SELECT ON a.b", or its like. */
void view_need_put(const struct view_need *need, struct buf *out);
/* Returns the names of the table's columns that it may need, as an array for the caller to own.
 * *ret_all gets all of them. */
json_t *view_need_columns(const struct view_needs *needs, const struct view_need *need,
                          json_t **ret_all);

/* Sets ACCESS_DENIED, with the GRANT that helps. */
int view_need_refuse(const struct view_needs *needs, const struct view_need *need,
                     struct error *error);

#endif
