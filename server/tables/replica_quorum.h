/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the replicas of a table, and those that have certain parts.
 *
 * ATTACH knows no quorum, so we look at what ClickHouse's replication has done. Each replica lists
 * its parts in ZooKeeper once it has their files, which is also what insert_quorum waits for. A
 * replica has a part if it lists that part, or one that the part was merged into.
 *
 * system.zookeeper reads a znode for each part of the table, whatever the filter. So watches that
 * have waited for a second share one list, which is renewed the less often the more it costs.
 *
 * Threads: the loop's. Callbacks come on a later turn, exactly once. The only error is
 * CLICKHOUSE_UNAVAILABLE.
 */
#ifndef CHXA_CH_REPLICA_QUORUM_H
#define CHXA_CH_REPLICA_QUORUM_H

#include "tables/table.h"

#include <sys/queue.h>

struct replica_count {
    uint64_t total;
    uint64_t active; /* those with a session in ZooKeeper */
};
typedef void replica_count_cb(void *arg, int code, struct error *error, struct replica_count count);
/* Asks ClickHouse how many replicas the table has. The table must be replicated. */
void replica_count_load(struct ch_client *client, const struct ch_table *table,
                        replica_count_cb *done, void *arg);

/* names: an array. This server's own replica is not among them. */
typedef void replica_active_cb(void *arg, int code, struct error *error, const json_t *names);
/* Asks ClickHouse for the other active replicas. It needs 24.8 or later. */
void replica_active_load(struct ch_client *client, const struct ch_table *table,
                         replica_active_cb *done, void *arg);

/* Some parts of a replicated table on this server. */
struct replica_watch;

/* The lists that watches share. Zero it; it is empty again when the last watch is freed. */
LIST_HEAD(replica_listings, replica_listing);

/* Returns a new watch. Without replica_watch_add, it watches all parts that this replica has at the
 * first look. */
struct replica_watch *replica_watch_new(const struct ch_table *table);
/* Frees the watch. No look may be running. NULL is fine. */
void replica_watch_free(struct replica_watch *watch);
/* Adds a part to the watch. Call it before the first look. name: the part's name in the table. If
 * that is not known (NULL), all parts that this replica has in the partition at the first look
 * stand in for it. */
void replica_watch_add(struct replica_watch *watch, const char *partition_id, const char *name);
/* Counts only the replicas that have finished the mutations whose commands have this text. This
 * replica must have. Takes the text. Call it before the first look. */
void replica_watch_add_mutation(struct replica_watch *watch, char *tag);
/* Lets the watch forget the parts that this replica no longer has, because others may delete their rows. */
void replica_watch_let_go(struct replica_watch *watch);
bool replica_watch_has_mutation(const struct replica_watch *watch);

/* copies: how many replicas have the rarest part. It is an error if this replica has lost an added
 * part, unless a REPLACE PARTITION has removed that. A watch of all parts
 * skips those that no replica has; UINT64_MAX: no part is left. */
typedef void replica_watch_cb(void *arg, int code, struct error *error, uint64_t copies);
void replica_watch_look(struct replica_watch *watch, struct replica_listings *listings,
                        struct ch_client *client, const struct ch_caps *caps,
                        replica_watch_cb *done, void *arg);
/* Returns the replicas that do not count yet, as the keys of an object. Valid after a look that has
 * succeeded, until the next one. */
const json_t *replica_watch_lagging(const struct replica_watch *watch);

#endif
