/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_member.h.
 */
#include "op/shards/share_member.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define HOSTS_MS  60000U
#define HOSTS_MAX 10000U

static char *shard_key(const char *cluster, int64_t shard)
{
    return mem_printf("%lld %s", (long long)shard, cluster);
}

/* Returns the transaction's members, by shard. The first call builds them from the shares in the
 * journal, so they survive a restart. */
static json_t *members_of(struct txn *txn)
{
    if (txn->shards->members)
        return txn->shards->members;
    txn->shards->members = mem_made(json_object());
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_shares *shares = &txn->record.writes[i].sent;
        for (size_t j = 0; j < shares->n; j++) {
            const struct chxa_share *share = &shares->items[j];
            char *key = shard_key(share->cluster, (int64_t)share->shard);
            if (json_object_get(txn->shards->members, key) == NULL)
                json_object_set_new(txn->shards->members, key, json_string(share->node));
            free(key);
        }
    }
    return txn->shards->members;
}

static bool is_replica(struct peers *peers, const struct cluster_shard *shard, const char *node)
{
    for (size_t i = 0; i < shard->n_replicas; i++)
        if (peers_stands_at(peers, node, shard->replicas[i].address))
            return true;
    return false;
}

/* Returns the shard's member so far, or NULL. None is kept for a shard with one replica. */
static const char *member_kept(struct txn *txn, const struct cluster_route *route,
                               const struct cluster_shard *shard)
{
    if (shard->n_replicas == 1)
        return NULL;
    char *key = shard_key(route->cluster, shard->number);
    const char *node = json_string_value(json_object_get(members_of(txn), key));
    free(key);
    return node;
}

bool member_keep(struct txn *txn, const struct cluster_route *route,
                 const struct cluster_shard *shard, const char *node)
{
    const char *kept = member_kept(txn, route, shard);
    if (kept || shard->n_replicas == 1)
        return kept == NULL || strcmp(kept, node) == 0;
    char *key = shard_key(route->cluster, shard->number);
    json_object_set_new(members_of(txn), key, json_string(node));
    free(key);
    return true;
}

int member_at_replica(struct coord *coord, const struct cluster_replica *replica, char **ret_node,
                      struct error *error)
{
    const char *address = replica->address;
    return peers_choose(coord->peers, &address, 1, ret_node, error);
}

bool member_is_local(struct coord *coord, const struct cluster_shard *shard, const char *node)
{
    bool has_local = false;
    for (size_t i = 0; i < shard->n_replicas; i++)
        has_local |= shard->replicas[i].is_local;
    return has_local &&
           (shard->replication == CLUSTER_INTERNAL || strcmp(node, coord->config->node) == 0);
}

const char *member_user(struct coord *coord, const struct cluster_shard *shard, const char *node)
{
    for (size_t i = 0; i < shard->n_replicas; i++)
        if (peers_stands_at(coord->peers, node, shard->replicas[i].address))
            return shard->replicas[i].user;
    return NULL;
}

static bool has_failed(struct peers *peers, const json_t *failed, const char *address)
{
    json_t *nodes = (json_t *)(uintptr_t)failed; /* jansson iterates only over mutable objects */
    for (void *at = json_object_iter(nodes); at; at = json_object_iter_next(nodes, at))
        if (peers_stands_at(peers, json_object_iter_key(at), address))
            return true;
    return false;
}

static size_t first_replica(const struct chxa_record *record)
{
    char digits[5] = "0";
    if (record->token)
        memcpy(digits, record->token, sizeof digits - 1);
    return strtoul(digits, NULL, 16);
}

static int choose_anew(struct txn *txn, const struct cluster_shard *shard, const json_t *failed,
                       char **ret_node, struct error *error)
{
    struct peers *peers = txn->coord->peers;
    const char *owner = txn->record.parent_owner;
    if (owner && json_object_get(failed, owner) == NULL && is_replica(peers, shard, owner) &&
        peers_is_live(peers, owner)) {
        *ret_node = mem_strdup(owner);
        return 0;
    }
    const char **addresses = mem_array(shard->n_replicas, sizeof *addresses);
    size_t n = 0, first = first_replica(&txn->record);
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const char *address = shard->replicas[(first + i) % shard->n_replicas].address;
        if (!has_failed(peers, failed, address))
            addresses[n++] = address;
    }
    int code = n ? peers_choose(peers, addresses, n, ret_node, error)
                 : error_set(error, CHXA_E_MEMBER_UNAVAILABLE, "no replica takes rows");
    free(addresses);
    return code;
}

int member_choose(struct txn *txn, const struct cluster_route *route,
                  const struct cluster_shard *shard, const json_t *failed, char **ret_node,
                  struct error *error)
{
    const char *kept = member_kept(txn, route, shard);
    if (kept == NULL)
        return choose_anew(txn, shard, failed, ret_node, error);
    bool is_own = strcmp(kept, txn->coord->config->node) == 0;
    if (txn->record.copies && peers_is_gone(txn->coord->peers, kept))
        return error_set(error, CHXA_E_ROLLBACK_ONLY,
                         "node %s has the transaction's earlier rows, and is gone: roll back and "
                         "write them again",
                         kept);
    if (json_object_get(failed, kept) || !(is_own || peers_is_live(txn->coord->peers, kept)))
        return error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                         "node %s has the transaction's earlier rows, and is not running: start "
                         "it, or roll back and write again",
                         kept);
    *ret_node = mem_strdup(kept);
    return 0;
}

void member_keep_hosts(struct coord *coord, const char *replica_id, json_t *rows)
{
    if (coord->shards->hosts == NULL)
        coord->shards->hosts = mem_made(json_object());
    if (json_object_size(coord->shards->hosts) >= HOSTS_MAX)
        json_object_clear(coord->shards->hosts);
    json_object_set_new_nocheck(coord->shards->hosts, replica_id,
                                json_pack("{s:O, s:I}", "rows", rows, "until_ms",
                                          (json_int_t)clock_monotonic_ms() + HOSTS_MS));
}

json_t *member_recall_hosts(const struct coord *coord, const char *replica_id)
{
    const json_t *kept = json_object_get(coord->shards->hosts, replica_id);
    return (int64_t)clock_monotonic_ms() < member_number(kept, "until_ms")
               ? json_object_get(kept, "rows")
               : NULL;
}
