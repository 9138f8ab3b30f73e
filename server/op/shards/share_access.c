/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_access.h. The cache is a hash table without chains: a collision costs one more check.
 */
#include "op/shards/share_access.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "scratch/outbox.h"
#include "sql/insert_head.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define GRANTS_MAX 4096u
#define TIMEOUT_MS 30000u

struct grant {
    char key[HASH_HEX_BYTES + 1];
    uint64_t until_ms;
};

struct share_grants {
    unsigned char secret[32];
    struct grant grants[GRANTS_MAX];
};

struct inquiry {
    struct coord *coord;
    char key[HASH_HEX_BYTES + 1];
    access_cb *done;
    void *arg;
};

bool share_access_applies(const struct access_caller *caller)
{
    return caller && !caller->is_node;
}

static void make_key(struct coord *coord, const struct access_caller *caller, const char *node,
                     const char *right, const char *insert, char ret_key[HASH_HEX_BYTES + 1])
{
    if (coord->shards->grants == NULL) {
        coord->shards->grants = mem_alloc(sizeof *coord->shards->grants);
        size_t bytes = sizeof coord->shards->grants->secret;
        if (getrandom(coord->shards->grants->secret, bytes, 0) != (ssize_t)bytes)
            abort();
    }
    struct hash *hash = hash_new();
    hash_update(hash, coord->shards->grants->secret, sizeof coord->shards->grants->secret);
    hash_text(hash, caller->user);
    hash_text(hash, caller->password);
    hash_text(hash, caller->address);
    hash_text(hash, node);
    hash_text(hash, right);
    hash_text(hash, insert);
    for (size_t i = 0; i < caller->roles.n; i++)
        hash_text(hash, caller->roles.items[i].value);
    hash_final(hash, ret_key);
}

static struct grant *place_of(struct coord *coord, const char *key)
{
    char digits[8] = {0};
    memcpy(digits, key, sizeof digits - 1);
    return &coord->shards->grants->grants[strtoul(digits, NULL, 16) % GRANTS_MAX];
}

static void member_answered(void *arg, const struct peer_answer *answer)
{
    struct inquiry *inquiry = arg;
    int code = answer->code;
    if (code == 0) {
        struct grant *grant = place_of(inquiry->coord, inquiry->key);
        memcpy(grant->key, inquiry->key, sizeof grant->key);
        grant->until_ms = clock_monotonic_ms() + inquiry->coord->config->access_cache_ms;
    } else if (code == CHXA_E_UNAUTHENTICATED) { /* the client's login is good at this node */
        code = error_set(answer->error, CHXA_E_ACCESS_DENIED,
                         "the user must exist on every shard, with the same password, unless "
                         "shard_access is node. %s",
                         error_message(answer->error));
    }
    inquiry->done(inquiry->arg, code, answer->error);
    free(inquiry);
}

/* Asks another node whether the caller has the right. Returns true, without calling done, if a yes
 * is cached. right: "delete", or "" for the INSERT itself. */
static bool ask_member(struct coord *coord, struct access_caller *caller, const char *node,
                       const char *right, const char *insert, access_cb *done, void *arg)
{
    struct inquiry inquiry = {.coord = coord, .done = done, .arg = arg};
    make_key(coord, caller, node, right, insert, inquiry.key);
    const struct grant *grant = place_of(coord, inquiry.key);
    if (strcmp(grant->key, inquiry.key) == 0 && clock_monotonic_ms() < grant->until_ms)
        return true;
    struct ch_params params = {0};
    ch_params_add(&params, "query", insert);
    ch_params_append(&params, &caller->roles);
    if (*right)
        ch_params_add(&params, "right", right);
    const struct peer_request request = {
        .node = node,
        .method = "GET",
        .path = "/v1/target",
        .params = params.items,
        .n_params = params.n,
        .caller = caller,
        .timeout_ms = TIMEOUT_MS,
    };
    peers_ask(coord->peers, &request, member_answered,
              memcpy(mem_alloc(sizeof inquiry), &inquiry, sizeof inquiry));
    ch_params_clear(&params);
    return false;
}

static bool ask_clickhouse(struct access_caller *caller, const struct cluster_route *route,
                           const char *insert, access_cb *done, void *arg)
{
    struct insert_head head = {0};
    struct error ignored = {0}; /* without a column list, the caller needs all columns */
    bool parsed = insert_head_parse(insert, strlen(insert), &head, &ignored) == 0;
    char *columns =
        parsed ? mem_strndup(insert + head.target_end, head.source_begin - head.target_end) : NULL;
    const struct access_insert question = {
        .database = route->database, .table = route->table, .clauses = columns ? columns : ""};
    bool known = access_insert(caller, &question, done, arg);
    free(columns);
    insert_head_clear(&head);
    error_clear(&ignored);
    return known;
}

bool share_access(struct coord *coord, struct access_caller *caller, const struct ch_table *table,
                  const char *node, access_cb *done, void *arg)
{
    bool is_own = strcmp(node, coord->config->node) == 0;
    if (!share_access_applies(caller) ||
        (!is_own && coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE))
        return true;
    struct buf insert = {0};
    outbox_put_insert(table, &insert);
    bool known = is_own ? ask_clickhouse(caller, table->route, buf_str(&insert), done, arg)
                        : ask_member(coord, caller, node, "", buf_str(&insert), done, arg);
    buf_clear(&insert);
    return known;
}

bool share_access_delete(struct coord *coord, struct access_caller *caller, const char *database,
                         const char *table, const char *node, access_cb *done, void *arg)
{
    if (strcmp(node, coord->config->node) == 0)
        return access_delete(caller, database, table, done, arg);
    if (!share_access_applies(caller) || coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE)
        return true;
    struct buf insert = {0};
    sql_put(&insert, "INSERT INTO %t FORMAT Native", database, table);
    bool known = ask_member(coord, caller, node, "delete", buf_str(&insert), done, arg);
    buf_clear(&insert);
    return known;
}
