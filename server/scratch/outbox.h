/* SPDX-License-Identifier: Apache-2.0
 *
 * An outbox: the scratch copy of a Distributed table (ch_table.route is set). It is a local
 * MergeTree table with the original's columns, defaults and constraints, and one partition per
 * shard. It neither sorts nor merges, so a part holds rows of one shard, in the INSERT's order. Its
 * parts are never staged: they are read, and sent to their shards.
 *
 * Any table of a graph may be Distributed: the INSERT's own, or a view's target.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_OUTBOX_H
#define CHXA_SCRATCH_OUTBOX_H

#include "scratch/scratch_table.h"
#include "scratch/view_graph.h"

/* True if any table of the graph is Distributed. */
bool outbox_in(const struct view_graph *graph);

/* Returns the shard whose rows an outbox's part holds. NULL: no INSERT of ours made that part. */
const struct cluster_shard *outbox_shard(const struct ch_table *table, const char *part);

/* Appends the SELECT that gives one part's rows, in their order, in the format Native. */
void outbox_put_select(const struct ch_table *table, const struct scratch *outbox, const char *part,
                       struct buf *sql);
/* Appends the INSERT that takes those rows on a shard. Run it with input_format_null_as_default=0
 * where the server has that setting. */
void outbox_put_insert(const struct ch_table *table, struct buf *sql);

/* SETTING_REFUSED if the graph has an outbox, and this setting of the INSERT would make ClickHouse
 * place rows in another way. */
int outbox_check_setting(const struct view_graph *graph, const char *name, const char *value,
                         struct error *error);

/* ---- for mirror.c ---- */

/* Appends the outbox's CREATE TABLE. */
void outbox_put_create(const struct ch_table *table, const struct ch_caps *caps,
                       const struct scratch *outbox, struct buf *sql);
/* Appends `expression AS column`, for a SELECT that must compute each row's shard itself. */
void outbox_put_shard_column(const struct ch_table *table, struct buf *sql);

#endif
