/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves from their definitions that the tables of a graph cut the INSERT's rows alike: whatever the
 * views make of a row gets the same partition id in each table. Equal ids of some rows prove nothing,
 * because a month has the id of its first day. Pure; any thread.
 */
#ifndef CHXA_SCRATCH_VIEW_KEYS_H
#define CHXA_SCRATCH_VIEW_KEYS_H

#include "scratch/view_graph.h"
#include "sql/key/partition_key.h"

#include <jansson.h>

/* keys: one for each table. Those that were not read do not count, but one must be. Returns the first
 * that was: the ids go by it. */
size_t view_keys_first(const struct partition_key *keys);
/* OUTSIDE_OVERWRITE without a proof. left_out: its keys are the columns of the INSERT's table for
 * which no row has a value of its own. */
int view_keys_check(const struct view_graph *graph, const struct partition_key *keys,
                    const json_t *left_out, struct error *error);
/* Returns a text for how the first key cuts the rows, which the caller frees. Servers with equal texts
 * give each row the same partition id. */
char *view_keys_cut(const struct view_graph *graph, const struct partition_key *keys);

#endif
