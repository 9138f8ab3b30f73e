/* SPDX-License-Identifier: Apache-2.0
 *
 * What a Distributed table does with rows: the table that they go to, the sharding key, and the
 * shards of its cluster. table.h loads and caches this as ch_table.route.
 *
 * Threads: the loop's for cluster_route_load; the rest is pure.
 */
#ifndef CHXA_CH_CLUSTER_H
#define CHXA_CH_CLUSTER_H

#include "ch/ch_http.h"

struct cluster_replica {
    char *address; /* host_name:port, as system.clusters shows them */
    char *user;    /* with which other servers log in there; NULL: `default`, or a secret */
    bool is_local; /* this server. 18.16 says so of all replicas of this server's shard */
};

/* A shard's internal_replication. */
enum cluster_replication {
    CLUSTER_INTERNAL,
    CLUSTER_NOT_INTERNAL,
    CLUSTER_UNTOLD, /* this version of ClickHouse does not show it */
};

struct cluster_shard {
    uint32_t number; /* shard_num */
    uint32_t weight;
    enum cluster_replication replication;
    struct cluster_replica *replicas; /* at least one */
    size_t n_replicas;
};

struct cluster_route {
    char *cluster;          /* with its macros expanded */
    char *database, *table; /* where the rows go on each shard */
    char *key;              /* the sharding key; "": none */
    unsigned key_bits;      /* its width; 0 without one, or with one shard, which ignores it */
    struct cluster_shard *shards; /* at least one */
    size_t n_shards;
    bool tells_replication; /* system.clusters has internal_replication */
    char *shards_text;      /* ClickHouse's answer to cluster_put_shards */
    char *fingerprint;      /* SHA-256 of all of the above, but for the users */
};

struct cluster_route *cluster_route_copy(const struct cluster_route *route); /* NULL gives NULL */
void cluster_route_free(struct cluster_route *route);                        /* NULL is fine */

/*
 * Asks ClickHouse for the route of a table with this engine clause. The callback owns the route.
 * Errors: as in ch_ask.h; TARGET_UNSUPPORTED, with the way out, if we cannot place rows as an
 * INSERT does, or an INSERT would fail too.
 */
typedef void cluster_route_cb(void *arg, int code, struct error *error,
                              struct cluster_route *route);
void cluster_route_load(struct ch_client *client, const char *database, const char *table,
                        const char *engine_full, cluster_route_cb *done, void *arg);

/* TARGET_UNSUPPORTED if the table with this route, which may be NULL, has no key for its shards. A
 * load does not check that, because a DELETE needs none. */
int cluster_check_key(const struct cluster_route *route, const char *database, const char *table,
                      struct error *error);

/* Replaces each macro in *text by its value, which may name others. rows: [["{name}", value], …]. */
void cluster_expand_macros(char **text, const json_t *rows);

/* Appends a scalar subquery. It gives route->shards_text while the cluster is unchanged. */
void cluster_put_shards(const struct cluster_route *route, struct buf *sql);

/* Returns the sum of the shards' weights. With several shards it is 1 to CLUSTER_WEIGHT_MAX, so
 * that a statement can list one slot for each unit. */
uint64_t cluster_weight(const struct cluster_route *route);
#define CLUSTER_WEIGHT_MAX 32768u

/* Returns how many replicas a direct INSERT may send the shard's rows to. */
size_t cluster_shard_n_replicas(const struct cluster_shard *shard);

/* Decides whether every replica of the shard must get its rows, or any one. replicated: the
 * rows end up in Replicated tables. TARGET_UNSUPPORTED if ClickHouse does not say. */
int cluster_shard_needs_all(const struct cluster_route *route, const struct cluster_shard *shard,
                            bool replicated, bool *ret_all, struct error *error);

#endif
