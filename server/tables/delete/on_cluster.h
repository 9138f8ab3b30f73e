/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the table through which a statement with ON CLUSTER reaches every server of its cluster.
 * ClickHouse never gets that clause, because its queue would run the statement at any later time.
 *
 * A table is *whole* here if this server is the cluster's only one, or if all of them are its replicas.
 * For several shards, that takes a proof (tables/hosts/replica_hosts.h). Within one, counting is enough,
 * because ClickHouse too runs the statement on only one of its replicas.
 * Otherwise it takes a Distributed table over it, whose cluster has the same servers.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_DELETE_ON_CLUSTER_H
#define CHXA_TABLES_DELETE_ON_CLUSTER_H

#include "tables/table.h"

/* Its texts must live until the callback. */
struct on_cluster {
    const char *cluster; /* may have macros */
    const char *database, *table;
};

/* Valid during the callback. */
struct on_cluster_way {
    const char *database, *table; /* the Distributed table; NULL: the table is whole here */
};

/* Errors: as in ch_ask.h; TARGET_NOT_FOUND; TARGET_UNSUPPORTED, with the way out. */
typedef void on_cluster_cb(void *arg, int code, struct error *error,
                           const struct on_cluster_way *way);
void on_cluster_find(struct ch_client *client, const struct ch_caps *caps,
                     const struct on_cluster *statement, on_cluster_cb *done, void *arg);

#endif
