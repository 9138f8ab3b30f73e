/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks ClickHouse which types the SELECT of each view with aggregates gives. Batching needs them
 * (sql/batch/view_groups.h). A view's own list of columns cannot tell, because its author may have written it.
 * They also show whether a view leaves a column to a DEFAULT that needs a grant.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_VIEWS_VIEW_TYPES_H
#define CHXA_VIEWS_VIEW_TYPES_H

#include "views/view_graph.h"

/* Fills in the `types` of a graph that only one transaction has, and holds it meanwhile. A view whose query
 * fails keeps none, so `done` never gets an error. False: there is nothing to ask, and no callback.
 * for_groups: also for the views with aggregates. for_clocks: also for the views of clock_keys_need_types. */
bool view_types_load(struct ch_client *client, struct view_graph *graph, bool for_groups,
                     bool for_clocks, view_graph_cb *done, void *arg);

/* True if the view is known to give that column a value in each row, so that the lookup never runs. */
bool view_types_spare(const struct view_graph *graph, const struct view *view,
                      const struct lookup *lookup);

#endif
