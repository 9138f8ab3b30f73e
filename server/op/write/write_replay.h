/* SPDX-License-Identifier: Apache-2.0
 *
 * What an entry's `replay` says: how a conversion can send the entry's rows through the table's views again
 * (op/commit/changed/changed_views.h), so that these see what they would have seen in the INSERT.
 *
 * It is coord_share.writer, with these members besides, if they have a value:
 *   settings         those that can change a view's rows (views/readers/view_settings.def)
 *   views            a digest of each view, as keys; only in the entry that has the views' stamp
 *   committed_reads  as in coord_write_params
 *   cluster_user, is_foreign, definers, n_replicas   as in coord_share
 *
 * Pure.
 */
#ifndef CHXA_OP_WRITE_WRITE_REPLAY_H
#define CHXA_OP_WRITE_WRITE_REPLAY_H

#include "op/coord.h"
#include "views/view_graph.h"

/* Returns the write's `replay`, malloc'd. NULL if it skips the views, if its table's parts do not keep the
 * rows as they were sent, or if rows have gone on to shards. Also NULL for a replay, because the entries
 * of the views that it has left out are not its own. */
char *write_replay_describe(const struct coord_write *write);

/* Returns a new reference to the `views` of the writes into this table, or NULL if they have none. */
json_t *write_replay_views(const struct chxa_record *record, const struct chxa_target *source);
/* True if those writes had this view as it is now, with the same table. */
bool write_replay_has_view(const json_t *views, const struct view_graph *graph,
                           const struct view *view);

/* Makes `params` replay rows of the entry's INSERT, and adds its settings to `settings`. tables: as
 * coord_share.replayed. The params point into the entry, and into the result, which the caller then frees. */
json_t *write_replay_apply(const struct chxa_write *entry, const json_t *tables,
                           struct coord_write_params *params, struct ch_params *settings);

#endif
