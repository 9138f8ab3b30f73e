/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a caller may insert into the table behind a Distributed table, at one member. Private
 * to server/op.
 *
 * Shares run with the nodes' account. Without this check, whoever may insert into a Distributed
 * table could write wherever that account may. ClickHouse has the same rule: always on the server
 * that gets the INSERT, and on the others if the cluster has a secret. shard_access = node leaves
 * out the others.
 *
 * Another member is asked with the caller's name, password and roles (GET /v1/target). Its yes is
 * kept for access_cache_ms, under a keyed hash. A refusal is not kept.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_SHARE_ACCESS_H
#define CHXA_OP_SHARE_ACCESS_H

#include "op/txn/txn.h"

/* True if the caller's grants must be checked. False for NULL and for the node's own account. */
bool share_access_applies(const struct access_caller *caller);

/* Checks that the caller may insert into the table behind `table`, the Distributed one, at that
 * node. Returns true, without calling done, if the caller is known to be allowed. Errors as in
 * access.h and peers.h. */
bool share_access(struct coord *coord, struct access_caller *caller, const struct ch_table *table,
                  const char *node, access_cb *done, void *arg);
/* The same for the right to delete rows of one of that node's tables (access_delete). */
bool share_access_delete(struct coord *coord, struct access_caller *caller, const char *database,
                         const char *table, const char *node, access_cb *done, void *arg);

#endif
