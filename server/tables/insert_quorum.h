/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which quorum an INSERT asks for, and whether its tables can give it.
 *
 * The INSERT itself goes to a scratch table, which is not replicated, so ClickHouse ignores
 * insert_quorum there. We ask ClickHouse for the value that the INSERT would have had, and the
 * commit waits for it. The profile of the node's account counts, unless the INSERT or its caller's
 * profile has a value. As in ClickHouse, insert_quorum means nothing to a table that is not
 * replicated.
 *
 * insert_quorum_parallel = 0 is refused: ClickHouse lists such INSERTs for
 * select_sequential_consistency, and an ATTACH cannot add to that list.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_CH_INSERT_QUORUM_H
#define CHXA_CH_INSERT_QUORUM_H

#include "tables/table.h"

/* All of it must live until the callback. */
struct insert_quorum {
    const struct ch_table *tables; /* that the INSERT fills; at least one is replicated */
    size_t n_tables;
    uint64_t at_least; /* the transaction's own quorum */
    uint64_t listed;   /* a share: so many servers must get its rows through replication */
    uint64_t copies;   /* the transaction's copies_min */
    bool removes;      /* it removes rows, so `copies` is a quorum */
    bool all_active;   /* it waits for all active replicas */
    const char *quorum,
        *parallel; /* the INSERT's insert_quorum and insert_quorum_parallel, or NULL */
};

/* True if the INSERT is known to need no other replica, so there is nothing to load. Pure. */
bool insert_quorum_is_none(const struct insert_quorum *insert);

struct table_quorum {
    uint64_t replicas; /* 0: none */
    bool awaits_active;
};

/*
 * quorums: one for each table; valid during the call. Errors:
 *   SETTING_REFUSED  a table has too few replicas, or the quorum is not parallel
 *   TARGET_UNSUPPORTED  a table has fewer replicas than `listed` or `copies`
 *   BUSY             too few replicas are active now
 *   CLICKHOUSE_REJECTED, CLICKHOUSE_UNAVAILABLE
 */
typedef void insert_quorum_cb(void *arg, int code, struct error *error,
                              const struct table_quorum *quorums);
void insert_quorum_load(struct ch_client *client, const struct ch_caps *caps,
                        const struct insert_quorum *insert, insert_quorum_cb *done, void *arg);

/* Sets SETTING_REFUSED if the table can never reach the quorum. replicas: how many it has. Pure. */
int insert_quorum_check(const struct ch_table *table, uint64_t quorum, uint64_t replicas,
                        struct error *error);

#endif
