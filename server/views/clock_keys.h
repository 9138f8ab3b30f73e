/* SPDX-License-Identifier: Apache-2.0
 *
 * now() gives one time for a whole batch, and a later one than its writes had. A table may store that
 * time, but its merges must not compare it, or they would keep other rows. So a key here is
 *
 *   - the sorting key and the version of an engine that keeps one row's values for each key;
 *   - a column with an aggregate, such as argMax, unless it only keeps one of the times.
 *
 * So we follow such keys back through defaults and views. We go by names alone, whatever their
 * table, which errs towards finding a clock. Pure; any thread.
 */
#ifndef CHXA_VIEWS_CLOCK_KEYS_H
#define CHXA_VIEWS_CLOCK_KEYS_H

#include "views/view_graph.h"

#include <jansson.h>

/* Returns a new object, whose keys are the columns and functions that such keys are made of, if a write
 * sends all its clock_keys_defaults. behind: the same of the shards behind the graph's Distributed
 * tables, or NULL. */
json_t *clock_keys_sources(const struct view_graph *graph, json_t *behind);

/* Returns a new object, whose keys are the columns of the first table that a write must send to keep
 * the time out of such keys. It is usually empty. NULL: the time gets there in other ways too. */
json_t *clock_keys_defaults(const struct view_graph *graph, json_t *behind);

/* True if the view's `types` might show that a default of its table, with a clock, never runs. */
bool clock_keys_need_types(const struct view_graph *graph, const struct view *view);

#endif
