/* SPDX-License-Identifier: Apache-2.0
 *
 * An overwrite with a share at a node of 0.3.0. Private to server/op/shards.
 *
 * That release tells no partition key, and checks neither ids nor views. But what a newer member has
 * checked holds for every server with the same definitions. So each member's ClickHouse describes its
 * tables, through that node's proxy, and the descriptions must be equal. Two things depend on the rows,
 * and are refused where they could matter: `written` with rows that may cancel, and the caller's limit
 * on dropping.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_SHARDS_SHARE_UPGRADE_H
#define CHXA_OP_SHARDS_SHARE_UPGRADE_H

#include "op/shards/share.h"

/* error: its code is 0, OUTSIDE_OVERWRITE, NOT_READY, or as in ch_ask.h. It may be moved out. */
typedef void old_members_cb(void *arg, struct error *error);

/* Checks the overwrite on behalf of the members that run 0.3.0. answers: {node: its answer to a
 * share of the overwrite}. Returns false, and does not call back, if there is nothing to ask. The
 * arguments must live until the callback. */
bool old_members_check(const struct share_origin *origin, const struct cluster_route *route,
                       json_t *answers, old_members_cb *done, void *arg);

#endif
