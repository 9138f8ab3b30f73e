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

/* The replica's name. */
const char *replica_name(const struct replica *replica);

struct replica_view {
    /* Of the replica that was asked about */
    uint64_t born; /* the zxid that created it; 0: the table has no such replica */
    bool active;
    /* Of this server's */
    bool readonly;     /* then only `born` is known */
    uint64_t lost;     /* parts that ClickHouse has replaced by empty ones, on any replica */
    uint64_t log_last; /* the table's newest log entry */
    uint64_t log_next; /* the first one that is not in this replica's queue yet */
};
typedef void replica_view_cb(void *arg, int code, struct error *error,
                             const struct replica_view *view);
void replica_view_load(const struct coord *coord, const struct replica *replica, const char *about,
                       replica_view_cb *done, void *arg);

/* The numbers of the replica's queue entries that fetch a part of these partitions (the keys of an
 * object), plus 1. Both are 0 if there is none. */
typedef void replica_fetches_cb(void *arg, int code, struct error *error, uint64_t first,
                                uint64_t last);
void replica_fetches_load(const struct coord *coord, const struct replica *replica,
                          json_t *partitions, replica_fetches_cb *done, void *arg);

/* Finds parts by their hashes, also those that were merged since: {hash: folder}. */
typedef void replica_folders_cb(void *arg, int code, struct error *error, const json_t *folders);
void replica_folders_load(const struct coord *coord, const struct chxa_target *target,
                          const char *const *hashes, size_t n, replica_folders_cb *done, void *arg);

#endif
