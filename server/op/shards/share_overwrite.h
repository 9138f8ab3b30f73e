/* SPDX-License-Identifier: Apache-2.0
 *
 * What only a root knows of an overwrite of a Distributed table. Private to server/op.
 *
 * Every shard gets a share with `overwrite`, also without rows. With "written", each must lose the
 * partitions that have rows on any shard. The shares in the root say which those are, and its prepare
 * tells the members, in `keep`: "<share id>=<partition ids>".
 *
 * Pure. The root must have its writes.
 */
#ifndef CHXA_OP_SHARDS_SHARE_OVERWRITE_H
#define CHXA_OP_SHARDS_SHARE_OVERWRITE_H

#include "base/error.h"
#include "record/record.h"

/* Returns {share id: partition ids} for the shares with "written". The caller releases it. */
json_t *shares_written(const struct chxa_record *root);

/* INVALID_REQUEST if a node has rows for an overwritten table, but does not overwrite it. Another
 * replica's REPLACE might remove them. Likewise if a transaction that removes rows has a share that does
 * not say where its rows are. */
int shares_check_overwrites(const struct chxa_record *root, struct error *error);

#endif
