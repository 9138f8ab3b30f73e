/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the replicas of a table that have carried out every REPLACE PARTITION so far. Parts cannot
 * show that (replica_quorum.h), because an emptied partition has none.
 *
 * A replica copies the table's log into its queue, and removes an entry there when it is done. So it
 * counts once its log_pointer is past the log's end, and its queue has no REPLACE_RANGE after that.
 *
 * Threads: the loop's. Callbacks come on a later turn, exactly once. The only error is
 * CLICKHOUSE_UNAVAILABLE.
 */
#ifndef CHXA_TABLES_REPLICA_LOG_H
#define CHXA_TABLES_REPLICA_LOG_H

#include "tables/replica_quorum.h"

struct replica_log;

/* Returns a counter for the table. "So far" is the time of its first look that succeeds. */
struct replica_log *replica_log_new(const struct ch_table *table);
/* Frees the counter. No look may be running. NULL is fine. */
void replica_log_free(struct replica_log *log);
void replica_log_look(struct replica_log *log, struct ch_client *client, const struct ch_caps *caps,
                      replica_watch_cb *done, void *arg);
/* As replica_watch_lagging. */
const json_t *replica_log_lagging(const struct replica_log *log);

#endif
