/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an overwrite from deleting its own transaction's rows. Private to server/op.
 *
 * A REPLACE reaches all replicas of its table, and the nodes of a transaction commit side by side. So
 * if one node overwrites a replicated table, no other may have rows for that table. Names do not show
 * which tables are replicas of each other, so each share lists its replicated tables in "replicas":
 *   {ch_table.path_hash: {"fills": true, "replaces": "db.t", "born": 812}}
 * Each key may be missing. Two ZooKeepers may have the same path, so a table that the share overwrites
 * has "born": the zxid that created it. A share of 0.3.0 lists nothing.
 *
 * Pure.
 */
#ifndef CHXA_OP_SHARDS_SHARE_REPLICAS_H
#define CHXA_OP_SHARDS_SHARE_REPLICAS_H

#include "record/record.h"
#include "tables/table.h"

/* Adds the table to "replicas", if it is replicated, and gets or loses rows. born: 0 if unknown. */
void replicas_add(json_t *replicas, const struct ch_table *table, bool fills, bool replaces,
                  uint64_t born);

/* INVALID_REQUEST if the root's shares break the rule. own: the "replicas" of the root's own node, or
 * NULL. The root must have its writes. */
int replicas_check(const struct chxa_record *root, json_t *own, struct error *error);

#endif
