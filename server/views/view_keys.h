/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves from their definitions that the tables of a graph partition the INSERT's rows in the same
 * way: whatever the views make of a row gets the same partition id in each table. Equal ids of some
 * rows prove nothing, because a month has the id of its first day. Pure; any thread.
 */
#ifndef CHXA_VIEWS_VIEW_KEYS_H
#define CHXA_VIEWS_VIEW_KEYS_H

#include "sql/key/partition_key.h"
#include "views/view_graph.h"

#include <jansson.h>

/* Returns the index of the first partition key that was loaded; the others are compared with it.
 * `keys` has an entry for each table, and at least one must be loaded. */
size_t view_keys_first(const struct partition_key *keys);
/* Returns 0 if all loaded keys provably give a row the same partition id, and else
 * OUTSIDE_OVERWRITE. The keys of the object left_out are the columns of the INSERT's table for
 * which no row has a value. */
int view_keys_check(const struct view_graph *graph, const struct partition_key *keys,
                    const json_t *left_out, struct error *error);
/* Returns a text that describes how the first key partitions the rows (malloc'd). Servers with
 * equal texts give each row the same partition id. */
char *view_keys_cut(const struct view_graph *graph, const struct partition_key *keys);

#endif
