/* SPDX-License-Identifier: Apache-2.0
 *
 * What an entry's `replay` says: how a conversion can send the entry's rows through the table's views again
 * (op/commit/changed/changed_views.h), so that these see what they would have seen in the INSERT.
 *
 * It is coord_share.writer, with these members besides, if they have a value:
 *   settings         those that can change a view's rows (views/readers/view_settings.def)
 *   committed_reads  as in coord_write_params
 *   cluster_user, is_foreign, definers, n_replicas   as in coord_share
 *
 * Pure.
 */
#ifndef CHXA_OP_WRITE_WRITE_REPLAY_H
#define CHXA_OP_WRITE_WRITE_REPLAY_H

#include "op/coord.h"

/* Returns the write's `replay`, malloc'd. NULL if it skips the views, if its table's parts do not keep the
 * rows as they were sent, or if rows have gone on to shards. */
char *write_replay_describe(const struct coord_write *write);

/* Makes `params` replay the entry, and adds its settings to `settings`. The params point into the entry,
 * and into the result, which the caller then frees. */
json_t *write_replay_apply(const struct chxa_write *entry, struct coord_write_params *params,
                           struct ch_params *settings);

#endif
