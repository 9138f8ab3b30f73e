/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes ClickHouse's next reads of a replicated table's ZooKeeper current.
 *
 * ClickHouse reads from one member of the ensemble, which may lag. It sees what it has itself written
 * or read before, and all that is older than its session. It may miss what another server has just
 * done. Neither system.zookeeper, system.replicas nor SYSTEM SYNC REPLICA sends a sync.
 *
 * But a member answers a change only after it has caught up, even if the change fails. FORGET
 * PARTITION of a partition that cannot exist is one such change, and does nothing else.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_CH_SYNC_H
#define CHXA_CH_CH_SYNC_H

#include "ch/ch_http.h"

/* CLICKHOUSE_UNAVAILABLE: try again. CLICKHOUSE_REJECTED: for example, the account lacks ALTER DELETE
 * on the table, or the server is 18.16. */
typedef void ch_sync_cb(void *arg, int code, struct error *error);
void ch_sync_zookeeper(struct ch_client *client, const char *database, const char *table,
                       ch_sync_cb *done, void *arg);

#endif
