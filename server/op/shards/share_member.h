/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses a shard's member: the node that takes the shard's rows in one transaction. Private to
 * server/op.
 *
 * A transaction keeps the first member that has staged a share, because the order of its writes
 * holds only within one node. Until then, any live replica will do: the root's owner, this node, or
 * another one. The transaction's token says which, so all of its nodes tend to choose the same,
 * while different transactions spread over the replicas.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_SHARE_MEMBER_H
#define CHXA_OP_SHARE_MEMBER_H

#include "op/txn/txn.h"
#include "tables/cluster.h"

/* Sets *ret_node to the shard's member, or chooses a node if it has none yet. failed: an object
 * whose keys are nodes not to choose, or NULL. The caller frees *ret_node. Errors as of
 * peers_choose; MEMBER_UNAVAILABLE also if the shard's member is not running. */
int member_choose(struct txn *txn, const struct cluster_route *route,
                  const struct cluster_shard *shard, const json_t *failed, char **ret_node,
                  struct error *error);
/* Finds the live node beside one replica, as peers_choose does. The caller frees *ret_node. */
int member_at_replica(struct coord *coord, const struct cluster_replica *replica, char **ret_node,
                      struct error *error);
/* True if a direct INSERT that prefers the local replica needs no connection for the rows that this
 * node gets. ClickHouse may not know that an address is its own. */
bool member_is_local(struct coord *coord, const struct cluster_shard *shard, const char *node);
/* Returns the cluster's own user for a node's replica, or NULL if there is none. */
const char *member_user(struct coord *coord, const struct cluster_shard *shard, const char *node);
/* Makes the node the shard's member, after it has staged a share. Returns false if another node is
 * the member already. */
bool member_keep(struct txn *txn, const struct cluster_route *route,
                 const struct cluster_shard *shard, const char *node);

/* Remembers for a minute what replica_hosts_load has given for a table of this node. The recalled rows
 * are borrowed; NULL: there are none. */
void member_keep_hosts(struct coord *coord, const char *replica_id, json_t *rows);
json_t *member_recall_hosts(const struct coord *coord, const char *replica_id);

#endif
