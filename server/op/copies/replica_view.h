/* SPDX-License-Identifier: Apache-2.0
 *
 * What copies need to know of a replicated table, beyond tables/replica.h.
 *
 * Threads: the loop's. Errors as in ch_http.h. Callback arguments are valid during the call.
 */
#ifndef CHXA_OP_COPIES_REPLICA_VIEW_H
#define CHXA_OP_COPIES_REPLICA_VIEW_H

#include "op/txn/txn.h"
#include "tables/replica.h"

/* Returns the replica's name: the last part of its own path. */
const char *replica_name(const struct replica *replica);

struct replica_view {
    /* Of the replica that was asked about */
    uint64_t born; /* the zxid that created it; 0: the table has no such replica */
    bool active;
    /* Of the table. Times are ZooKeeper's, in whole seconds. */
    uint64_t table_born; /* the zxid that created it, or restored it */
    uint64_t table_born_s;
    uint64_t replicas_known; /* `born` accounts for all replicas created up to this zxid */
    uint64_t mutated;        /* no mutation was added after this zxid; 0: none ever was */
    bool log_is_empty;
    /* Of this server's */
    uint64_t own_born; /* as `born` */
    uint64_t upset_s; /* when it was created or restored or, if later, the table last lost a part */
    bool readonly;    /* then the rest is not known */
    uint64_t lost;    /* parts that ClickHouse has replaced by empty ones, on any replica */
    uint64_t log_last; /* the table's newest log entry */
    uint64_t log_next; /* the first one that is not in this replica's queue yet */
};
typedef void replica_view_cb(void *arg, int code, struct error *error,
                             const struct replica_view *view);
/* Reads the state of the table, of this server's replica, and of the replica named `about`. */
void replica_view_load(const struct coord *coord, const struct replica *replica, const char *about,
                       replica_view_cb *done, void *arg);

/* Finds the first and the last of the replica's queue entries that fetch a part of these partitions
 * (the keys of an object). The callback gets their numbers plus 1, or 0 for both if there is
 * none. */
typedef void replica_fetches_cb(void *arg, int code, struct error *error, uint64_t first,
                                uint64_t last);
void replica_fetches_load(const struct coord *coord, const struct replica *replica,
                          json_t *partitions, replica_fetches_cb *done, void *arg);

/* Finds active parts by their hashes: {hash: folder}. */
typedef void replica_folders_cb(void *arg, int code, struct error *error, const json_t *folders);
void replica_folders_load(const struct coord *coord, const struct chxa_target *target,
                          const char *const *hashes, size_t n, replica_folders_cb *done, void *arg);

/* Finds the replicated table that has the target's UUID now or, failing that, its name. Both names are
 * NULL if there is none. */
typedef void replica_names_cb(void *arg, int code, struct error *error, const char *database,
                              const char *table);
void replica_names_load(const struct coord *coord, const struct chxa_target *target,
                        replica_names_cb *done, void *arg);

#endif
