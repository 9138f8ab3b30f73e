/* SPDX-License-Identifier: Apache-2.0
 *
 * An outbox: the scratch table for a Distributed table (ch_table.route is set). It is a local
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

#include "sql/insert_head.h"
#include "tables/scratch_table.h"
#include "views/view_graph.h"

#define OUTBOX_SHARD_COLUMN "_chxa_shard"

/* True if any table of the graph is Distributed. */
bool outbox_in(const struct view_graph *graph);
/* True if the only partitions that an INSERT fills here are an outbox's, one for each shard. The
 * caller's limit on partitions is not meant for those; the members apply it. */
bool outbox_has_all_partitions(const struct view_graph *graph);

/* Returns the shard whose rows an outbox's part holds. NULL: no INSERT of ours made that part. */
const struct cluster_shard *outbox_shard(const struct ch_table *table, const char *part);

/* Appends the SELECT that gives one part's rows, in their order, in the format Native.
 * has_settings: the INSERT into the outbox had some, which may have changed a row's shard. */
void outbox_put_select(const struct ch_table *table, const struct ch_caps *caps,
                       const struct scratch *outbox, const char *part, bool has_settings,
                       struct buf *sql);
/* True if that SELECT needs caps->create_params.items. */
bool outbox_wraps(const struct ch_table *table);
/* Appends the INSERT that takes those rows on a shard. Run it with caps->share_params.items. */
void outbox_put_insert(const struct ch_table *table, struct buf *sql);

/* Returns a fingerprint of the types in those rows, of at most 61 bits. 0: unknown. */
uint64_t outbox_types(const struct ch_table *table);
/* Checks on the shard that its table can take rows of these types. TARGET_UNSUPPORTED if it has
 * other types, and this server does not convert them: 18.16 would take the bytes as they are, or
 * crash. insert: from outbox_put_insert. */
int outbox_check_types(const struct ch_table *table, const struct ch_caps *caps, const char *insert,
                       const struct insert_head *head, uint64_t types, struct error *error);
/* Checks on the shard that no date or time would be converted under session_timezone.
 * SETTING_REFUSED if one would. */
int outbox_check_zone(const struct ch_table *table, const char *insert,
                      const struct insert_head *head, uint64_t types,
                      const struct ch_param *settings, size_t n_settings, struct error *error);

/* Refuses a Distributed table whose MATERIALIZED columns this server would send to the shards, as
 * 18.16 does. TARGET_UNSUPPORTED. */
int outbox_check_columns(const struct ch_table *table, const struct ch_caps *caps,
                         struct error *error);

/* True if any table of the graph is replicated. Call it on the shard. */
bool outbox_replicates(const struct view_graph *graph);
/* Checks on the shard that the graph's tables all need the rows at one replica, or all at every
 * replica, because we send them to one or to all. TARGET_UNSUPPORTED if not. A direct INSERT sends
 * them to `copies` replicas, and relies on replicated tables to drop the repeats. */
int outbox_check_replicas(const struct view_graph *graph, size_t copies, struct error *error);

/* Refuses a setting of the INSERT that would make ClickHouse place rows in another way, if the
 * graph has an outbox. SETTING_REFUSED. */
int outbox_check_setting(const struct view_graph *graph, const char *name, const char *value,
                         struct error *error);

/* ---- for mirror.c and inbox.c ---- */

/* Appends a list of columns for a CREATE. A state's type names its version unless that is 0, but a
 * CREATE without one takes the newest. So this adds the 0. */
void outbox_put_structure(const char *text, const struct ch_caps *caps, struct buf *sql);
/* Appends the SETTINGS clause of a table whose rows are read again. */
void outbox_put_settings(const struct ch_caps *caps, struct buf *sql);
/* Appends the outbox's CREATE TABLE. */
void outbox_put_create(const struct ch_table *table, const struct ch_caps *caps,
                       const struct scratch *outbox, struct buf *sql);
/* Appends `expression AS column`, for a SELECT that must compute each row's shard itself. */
void outbox_put_shard_column(const struct ch_table *table, struct buf *sql);

#endif
