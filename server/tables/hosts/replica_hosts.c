/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_hosts.h.
 */
#include "tables/hosts/replica_hosts.h"

#include "base/mem.h"
#include "proto/text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { REPLICA_HOST, REPLICA_PORT, REPLICA_NAME, REPLICA_LISTED };

/* A Replicated database has a cluster of its name, which says at what address it lists each replica. */
void replica_hosts_load(struct ch_client *client, const char *database, const char *table,
                        ch_answer_cb *done, void *arg)
{
    ch_select_tables(
        client, CH_JSON_ROWS("tttt"), done, arg,
        "SELECT extract(value, 'host: ([[:graph:]]+)'), extract(value, 'tcp_port: ([0-9]+)'),"
        " basename(path), (SELECT mapFromArrays(groupArray(database_replica_name),"
        " groupArray(concat(host_name, ':', toString(port)))) FROM system.clusters"
        " WHERE (cluster, shard_num) IN (SELECT cluster, shard_num FROM system.clusters"
        " WHERE cluster = %q AND is_local))[basename(path)]"
        " FROM system.zookeeper WHERE name = 'host' AND path IN (SELECT"
        " concat(zookeeper_path, '/replicas/', arrayJoin(mapKeys(replica_is_active)))"
        " FROM system.replicas WHERE database = %q AND table = %q AND zookeeper_name = 'default'"
        " UNION ALL SELECT zookeeper_path FROM system.replicas WHERE database = %q AND table = %q)",
        database, database, table, database, table);
}

/* True for equal names, and for a name with and without its domain. */
static bool is_same_host(const char *a, const char *b)
{
    size_t len = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    const char *rest = a[len] ? a + len : b + len;
    return strncasecmp(a, b, len) == 0 &&
           (*rest == '\0' || (*rest == '.' && isalpha((unsigned char)*a)));
}

static bool is_loopback(const char *host)
{
    return chxa_has_prefix(host, "127.") || strcmp(host, "localhost") == 0;
}

static bool shares_host(const char *address, const struct cluster_shard *shards, size_t n_shards)
{
    size_t len = (size_t)(strrchr(address, ':') - address) + 1;
    for (const struct cluster_shard *shard = shards; shard < shards + n_shards; shard++)
        for (size_t i = 0; i < shard->n_replicas; i++)
            if (strncmp(shard->replicas[i].address, address, len) == 0 &&
                strcmp(shard->replicas[i].address, address) != 0)
                return true;
    return false;
}

/* A replica tells only its plain port, and a cluster may list the one for TLS. So the port counts
 * only if it must. */
static bool has_replica(const json_t *rows, const char *address, bool needs_port)
{
    const char *colon = strrchr(address, ':');
    char *host = mem_strndup(address, (size_t)(colon - address));
    bool has = false;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *its = ch_text(rows, i, REPLICA_HOST);
        bool has_port = strcmp(colon + 1, ch_text(rows, i, REPLICA_PORT)) == 0;
        if (is_same_host(host, its) || strcmp(host, ch_text(rows, i, REPLICA_NAME)) == 0)
            has |= has_port || !needs_port;
        has |= has_port && is_loopback(host) && is_loopback(its);
        has |= strcmp(address, ch_text(rows, i, REPLICA_LISTED)) == 0;
    }
    free(host);
    return has;
}

const char *replica_hosts_lack(const json_t *rows, const struct cluster_shard *shards,
                               size_t n_shards)
{
    for (const struct cluster_shard *shard = shards; shard < shards + n_shards; shard++)
        for (size_t i = 0; i < shard->n_replicas; i++) {
            const char *address = shard->replicas[i].address;
            if (!has_replica(rows, address, shares_host(address, shards, n_shards)))
                return address;
        }
    return NULL;
}
