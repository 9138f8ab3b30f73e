/* SPDX-License-Identifier: Apache-2.0
 *
 * The row filters that the INSERT into a mirror applies, in place of the policies of those who read in
 * a direct INSERT. They go into the setting additional_table_filters, which ClickHouse applies where it
 * applies a policy. So all users share one mirror.
 *
 * The setting has one filter for a table. If its readers have several, the INSERT compares them for
 * each row, and fails at the first that only some of them pass.
 *
 * Pure.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_FILTERS_H
#define CHXA_VIEWS_READERS_VIEW_FILTERS_H

#include "tables/scratch_table.h"
#include "views/view_graph.h"

#define VIEW_FILTERS_SETTING "additional_table_filters"

/* Start with it zeroed. */
struct view_filters {
    json_t *tables; /* objects: database, table, is_source, view, policy; `filters` as keys */
    json_t *bare;   /* as keys: the names of tables that must get no filter; "" stands for all */
    json_t *reads;  /* {name of a table that a filter reads: its view} */
};

/* Notes one reader's filter for a read of the view. It is "" if the reader needs none; else `policy`
 * names one that it comes from. */
void view_filters_add(struct view_filters *filters, const struct view *view,
                      const struct view_read *read, const char *filter, const char *policy);
/* Notes that something reads the stored rows of a table, and must not get the views' filter for it.
 * NULL stands for any table. */
void view_filters_keep_bare(struct view_filters *filters, const char *table);
/* Notes that a filter of the view reads a table. */
void view_filters_add_read(struct view_filters *filters, const struct view *view,
                           const char *table);

/* Returns TARGET_HAS_VIEWS if a filter would also limit a read that must stay unfiltered, or if it
 * reads a table that this write fills. Otherwise 0. Call it after all filters and reads are
 * noted. */
int view_filters_check(const struct view_filters *filters, const struct view_graph *graph,
                       struct error *error);
/* Returns the name of a policy that may make a write fail, or NULL. Either the readers of its table
 * have different filters, or the table must also be read unfiltered. */
const char *view_filters_doubt(const struct view_filters *filters);
/* Returns the name of a policy whose table has different filters in the two sets, or NULL. */
const char *view_filters_differ(const struct view_filters *one, const struct view_filters *other);

/* Returns the value for additional_table_filters (malloc'd), or NULL if no table needs a filter.
 * `copies` are the mirror's scratch tables: one for each table of the graph, and then the
 * previews. */
char *view_filters_setting(const struct view_filters *filters, const struct view_graph *graph,
                           const struct scratch *copies);
/* Rewrites ClickHouse's error, if it is about a row that only some filters pass. */
void view_filters_explain(const struct view_filters *filters, int ch_code, struct error *error);

void view_filters_clear(struct view_filters *filters);

#endif
