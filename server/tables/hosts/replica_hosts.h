/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that servers of a cluster have replicas of a table. Counting would not do, because the
 * replicas may be on other servers. So we compare the cluster's addresses with those that the
 * replicas have left in ZooKeeper.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_HOSTS_REPLICA_HOSTS_H
#define CHXA_TABLES_HOSTS_REPLICA_HOSTS_H

#include "ch/ch_ask.h"
#include "tables/cluster.h"

/* Asks for a row for each replica of a replicated table. There is none in an auxiliary ZooKeeper. */
void replica_hosts_load(struct ch_client *client, const char *database, const char *table,
                        ch_answer_cb *done, void *arg);

/* Returns the address of a server that those rows do not show to have a replica, or NULL. Pure. */
const char *replica_hosts_lack(const json_t *rows, const struct cluster_shard *shards,
                               size_t n_shards);

#endif
