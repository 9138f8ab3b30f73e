/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the copies of a graph's views read something else in the place of a table. A *swap* is a name
 * that they look up in the mirror (mirror.h), and not in the original's database. Only the database
 * changes in a SELECT, so aliases, FINAL and the table's name before a column keep their meaning.
 *
 *   the original            the mirror has
 *   a table                 a *preview*: a scratch table like it, which a write fills before its
 *                           INSERT (op/write/write_preview.c)
 *   a plain view            a copy, if it reads a swap
 *   a materialized view     a Merge table over the preview of its target, if there is one
 *
 * Threads: the loop's.
 */
#ifndef CHXA_VIEWS_VIEW_SWAPS_H
#define CHXA_VIEWS_VIEW_SWAPS_H

#include "views/view_graph.h"

struct view_swap {
    const char *database, *name;
    const struct view_read *view; /* NULL for a preview */
    struct ch_table table;        /* of a preview */
};

/* Returns a graph that shares all with `graph`, but has swaps and a shape of its own. Its first swaps
 * are the previews of these tables, in this order. A view comes after the swaps that it reads. */
struct view_graph *view_swaps_make(struct view_graph *graph, const struct ch_table *tables,
                                   size_t n_tables);
/* Returns a graph that has the previews of `swapped`, but the tables and views of `now`. */
struct view_graph *view_swaps_again(const struct view_graph *swapped, struct view_graph *now);

/* Returns how many of the graph's swaps are previews. */
size_t view_swaps_previews(const struct view_graph *graph);
/* True if the SELECT reads that swap. */
bool view_swap_is_in(const struct view_swap *swap, const char *select);

#endif
