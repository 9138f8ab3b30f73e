/* SPDX-License-Identifier: Apache-2.0
 *
 * The grants that a direct INSERT demands of those who read for its views, and for the rules of its
 * tables. In a scratch table or a mirror, ClickHouse demands them of the node's account only.
 *
 * A definer needs them all. The writer needs none on the new rows themselves.
 *
 * Pure. The needs borrow from the graph, and from the writer's texts.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_NEEDS_H
#define CHXA_VIEWS_READERS_VIEW_NEEDS_H

#include "views/readers/view_readers.h"

struct view_need {
    const char *user;
    bool is_writer;
    enum view_right right;
    const char *database, *table; /* for a source: NULL, and its name */
    const struct view_read *read; /* NULL for an INSERT into the view's target */
    const struct view *view;      /* NULL for a lookup of the INSERT's own table */
    const struct lookup *lookup;  /* or NULL */
    bool is_sender; /* the user is the definer of a view that has sent the rows to this shard */
    /* The current database has a dictionary of this bare name. So the grant is needed only if the
     * server's configuration has one too, which ClickHouse then prefers. */
    bool has_namesake;
};

struct view_needs {
    const struct view_graph *graph;
    struct view_need *items;
    size_t n;
    char *senders; /* holds their names */
};

/* Lists the grants that the writer needs, and then those of the definers. The node's account is
 * left out, because ClickHouse checks that itself. */
struct view_needs view_needs_list(const struct view_writer *writer);
void view_needs_clear(struct view_needs *needs);

/* Returns the name of the needed right, as it is written in a GRANT. */
const char *view_need_right(const struct view_need *need);
/* Appends the right and its object, such as "SELECT ON a.b". */
void view_need_put(const struct view_need *need, struct buf *out);
/* Returns the names of the columns on which the grant may be needed. *ret_all gets all columns of
 * the table. The caller owns both arrays. */
json_t *view_need_columns(const struct view_needs *needs, const struct view_need *need,
                          json_t **ret_all);

/* Sets ACCESS_DENIED, with the GRANT that helps. */
int view_need_refuse(const struct view_needs *needs, const struct view_need *need,
                     struct error *error);

#endif
