/* SPDX-License-Identifier: Apache-2.0
 *
 * See peers.h.
 *
 *   timer ─> ask ClickHouse for its addresses ─> publish them, if the store has others ─> timer
 *
 * A link is the HTTP client for one URL. It is made by the first request, and closed when its node
 * has lost its lock or moved to another URL. That ends the requests that a frozen node would hold.
 */
#include "op/shards/peers.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/own_addresses.h"
#include "proto/json_exact.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#define REFRESH_MS 5000u
#define HURRY_MS   200u  /* the shortest pause between two refreshes */
#define RETRY_MS   1000u /* after one that failed */
#define LINKS_MS   250u  /* between two checks of the links */
/* After a request without an answer, other replicas are preferred for this long. */
#define DOUBT_MS 30000u

struct link {
    LIST_ENTRY(link) entry;
    char *node, *url;
    uint64_t epoch; /* of the node's lock */
    bool has_lock;
    struct ch_client *client;
    uint64_t doubted_until_ms; /* monotonic */
};

struct peers {
    const struct config *config;
    struct ch_client *clickhouse;
    struct store *store;
    struct own_addresses *own;
    char *addresses; /* ours; NULL until ClickHouse has told them */
    uv_timer_t timer;
    enum { REFRESH_WAITS, REFRESH_RUNS, REFRESH_RUNS_TWICE, REFRESH_HALTED } refresh;
    uint64_t refreshed_ms; /* monotonic */
    LIST_HEAD(, link) links;
    uv_timer_t links_timer;
    char *clash;       /* the last two live nodes that claimed one address, with their epochs */
    uint64_t clash_ms; /* monotonic: when they were first seen */
};

static bool is_shared(const struct peers *peers)
{
    return strcmp(store_kind(peers->store), "sqlite") != 0;
}

static const struct store_node *node_named(const struct peers *peers, const char *name)
{
    size_t n;
    const struct store_node *nodes = store_directory(peers->store, &n);
    for (size_t i = 0; i < n; i++)
        if (strcmp(nodes[i].name, name) == 0)
            return &nodes[i];
    return NULL;
}

/* ---- our own addresses ---- */

static void refresh(uv_timer_t *timer);

static void refresh_ended(struct peers *peers, uint64_t pause_ms)
{
    if (peers->refresh == REFRESH_HALTED)
        return;
    uv_timer_start(&peers->timer, refresh, peers->refresh == REFRESH_RUNS_TWICE ? 0 : pause_ms, 0);
    peers->refresh = REFRESH_WAITS;
    peers->refreshed_ms = clock_monotonic_ms();
}

static void published(void *arg, const struct store_result *result)
{
    refresh_ended(arg, result->code ? RETRY_MS : REFRESH_MS);
}

static void addresses_told(void *arg, const char *addresses)
{
    struct peers *peers = arg;
    if (addresses == NULL || peers->refresh == REFRESH_HALTED) {
        refresh_ended(peers, RETRY_MS);
        return;
    }
    if (peers->addresses && strcmp(peers->addresses, addresses) != 0)
        log_info("ClickHouse has other addresses now", "addresses=\"%s\"", addresses);
    mem_replace(&peers->addresses, addresses);
    const struct store_node *self = node_named(peers, peers->config->node);
    if (self && store_is_ready(peers->store) &&
        strcmp(self->addresses ? self->addresses : "", addresses) != 0)
        store_publish(peers->store, addresses, published, peers);
    else
        refresh_ended(peers, REFRESH_MS);
}

static void refresh(uv_timer_t *timer)
{
    struct peers *peers = timer->data;
    peers->refresh = REFRESH_RUNS;
    if (*peers->config->clickhouse_addresses)
        addresses_told(peers, peers->config->clickhouse_addresses);
    else
        own_addresses_ask(peers->own);
}

/* Brings the next refresh of our addresses forward. An unknown address may be new in ClickHouse's
 * configuration, and ours. */
static void refresh_soon(struct peers *peers)
{
    uint64_t now_ms = clock_monotonic_ms(), due_ms = peers->refreshed_ms + HURRY_MS;
    if (peers->refresh == REFRESH_WAITS)
        uv_timer_start(&peers->timer, refresh, due_ms > now_ms ? due_ms - now_ms : 0, 0);
}

static void refresh_now(struct peers *peers)
{
    if (peers->refresh == REFRESH_RUNS)
        peers->refresh = REFRESH_RUNS_TWICE;
    else if (peers->refresh == REFRESH_WAITS)
        uv_timer_start(&peers->timer, refresh, 0, 0);
}

void peers_store_ready(struct peers *peers)
{
    refresh_now(peers);
}

void peers_probed(struct peers *peers)
{
    refresh_now(peers);
}

struct peers *peers_new(const struct config *config, struct ch_client *clickhouse,
                        struct store *store)
{
    struct peers *peers = mem_alloc(sizeof *peers);
    peers->config = config;
    peers->clickhouse = clickhouse;
    peers->store = store;
    peers->own = own_addresses_new(clickhouse, addresses_told, peers);
    uv_timer_init(ch_client_loop(clickhouse), &peers->timer);
    uv_timer_init(ch_client_loop(clickhouse), &peers->links_timer);
    peers->timer.data = peers->links_timer.data = peers;
    return peers;
}

void peers_halt(struct peers *peers)
{
    peers->refresh = REFRESH_HALTED;
    uv_timer_stop(&peers->timer);
    uv_timer_stop(&peers->links_timer);
}

/* ---- who is where ---- */

static struct link *link_of(const struct peers *peers, const char *node)
{
    for (struct link *link = LIST_FIRST(&peers->links); link; link = LIST_NEXT(link, entry))
        if (strcmp(link->node, node) == 0)
            return link;
    return NULL;
}

static bool is_doubted(const struct peers *peers, const struct store_node *node)
{
    const struct link *link = link_of(peers, node->name);
    return link && link->epoch == node->epoch && clock_monotonic_ms() < link->doubted_until_ms;
}

bool peers_is_doubted(const struct peers *peers, const char *node)
{
    const struct store_node *found = node_named(peers, node);
    return found && is_doubted(peers, found);
}

bool peers_is_own(struct peers *peers, const char *address)
{
    return addresses_contain(peers->addresses, address);
}

bool peers_stands_at(struct peers *peers, const char *node, const char *address)
{
    if (strcmp(node, peers->config->node) == 0)
        return peers_is_own(peers, address);
    const struct store_node *found = node_named(peers, node);
    return found && addresses_contain(found->addresses, address);
}

bool peers_is_live(const struct peers *peers, const char *node)
{
    if (strcmp(node, peers->config->node) == 0)
        return store_is_ready(peers->store);
    const struct store_node *found = node_named(peers, node);
    return found && found->live;
}

const struct store_node *peers_find(const struct peers *peers, const char *node)
{
    return strcmp(node, peers->config->node) == 0 ? NULL : node_named(peers, node);
}

bool peers_is_gone(const struct peers *peers, const char *node)
{
    const struct store_node *found = peers_find(peers, node);
    return found && !found->live;
}

int peers_check_release(const struct peers *peers, const char *node, struct error *error)
{
    char *outdated = store_outdated(peers->store, node);
    int code = outdated ? error_set(error, CHXA_E_MEMBER_UNAVAILABLE, "%s", outdated) : 0;
    free(outdated);
    return code;
}

/* Returns the error for two live nodes that claim one address: MEMBER_UNAVAILABLE at first, and
 * TARGET_UNSUPPORTED after two session timeouts. A node may replace one whose lock has not ended
 * yet, so only a clash that outlasts the lock is a mistake. */
static int refuse_clash(struct peers *peers, const struct store_node *one,
                        const struct store_node *other, const char *address, struct error *error)
{
    char *clash = mem_printf("%s %llu %s %llu", one->name, (unsigned long long)one->epoch,
                             other->name, (unsigned long long)other->epoch);
    if (peers->clash == NULL || strcmp(peers->clash, clash) != 0)
        peers->clash_ms = clock_monotonic_ms();
    free(peers->clash);
    peers->clash = clash;
    bool lasts = clock_monotonic_ms() - peers->clash_ms > 2 * peers->config->session_timeout_ms;
    return error_set(error, lasts ? CHXA_E_TARGET_UNSUPPORTED : CHXA_E_MEMBER_UNAVAILABLE,
                     "the nodes %s and %s both claim the ClickHouse at %s: %sset "
                     "clickhouse_addresses on each of them",
                     one->name, other->name, address,
                     lasts ? "" : "if one has just replaced the other, try again; else ");
}

/* Finds another node at the address, a live one if possible. *ret_node is NULL if there is none. */
static int find_at(struct peers *peers, const char *address, const struct store_node **ret_node,
                   struct error *error)
{
    size_t n;
    const struct store_node *nodes = store_directory(peers->store, &n), *found = NULL;
    for (size_t i = 0; i < n; i++) {
        if (!addresses_contain(nodes[i].addresses, address) ||
            strcmp(nodes[i].name, peers->config->node) == 0)
            continue;
        if (found && found->live && nodes[i].live)
            return refuse_clash(peers, found, &nodes[i], address, error);
        if (found == NULL || !found->live)
            found = &nodes[i];
    }
    *ret_node = found;
    return 0;
}

static int refuse_addresses(struct peers *peers, const char *const *addresses, size_t n_addresses,
                            const struct store_node *stopped, struct error *error)
{
    struct buf list = {0};
    for (size_t i = 0; i < n_addresses; i++)
        buf_printf(&list, "%s%s", i ? " or " : "", addresses[i]);
    refresh_soon(peers);
    if (peers->addresses == NULL)
        error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                  "ClickHouse has not yet said whether %s is its own address", buf_str(&list));
    else if (!is_shared(peers))
        error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                  "%s is another server, and a node with the SQLite store works alone: run a chxad "
                  "beside each server, with one ZooKeeper store. If it is this server, add it to "
                  "clickhouse_addresses",
                  buf_str(&list));
    else if (stopped)
        error_set(error, CHXA_E_MEMBER_UNAVAILABLE, "no node runs beside %s: start node %s again",
                  buf_str(&list), stopped->name);
    else
        error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                  "no node runs beside %s: start a chxad there with the same store. If one runs, "
                  "add that address to its clickhouse_addresses",
                  buf_str(&list));
    buf_clear(&list);
    return error->code;
}

int peers_choose(struct peers *peers, const char *const *addresses, size_t n_addresses,
                 char **ret_node, struct error *error)
{
    for (size_t i = 0; i < n_addresses; i++) {
        if (peers_is_own(peers, addresses[i])) {
            *ret_node = mem_strdup(peers->config->node);
            return 0;
        }
    }
    const struct store_node *best = NULL, *stopped = NULL;
    for (size_t i = 0; peers->addresses && i < n_addresses; i++) {
        const struct store_node *node = NULL;
        if (find_at(peers, addresses[i], &node, error))
            return error->code;
        if (node && !node->live)
            stopped = node;
        else if (node && (best == NULL || (is_doubted(peers, best) && !is_doubted(peers, node))))
            best = node;
    }
    if (best == NULL)
        return refuse_addresses(peers, addresses, n_addresses, stopped, error);
    *ret_node = mem_strdup(best->name);
    return 0;
}

/* ---- links ---- */

static const char *none_if_empty(const char *text)
{
    return *text ? text : NULL;
}

static void link_drop(struct link *link)
{
    LIST_REMOVE(link, entry);
    ch_client_close(link->client, NULL, NULL);
    free(link->node);
    free(link->url);
    free(link);
}

/* True if the link's node has lost or got its lock, or has another epoch or URL. The epoch counts because
 * a new process may take the lock so soon that it was never seen free. */
static bool link_is_stale(const struct peers *peers, const struct link *link)
{
    const struct store_node *node = node_named(peers, link->node);
    return node == NULL || peers_is_live(peers, link->node) != link->has_lock ||
           node->epoch != link->epoch || strcmp(node->url, link->url) != 0;
}

static void check_links(uv_timer_t *timer)
{
    struct peers *peers = timer->data;
    for (struct link *link = LIST_FIRST(&peers->links), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        if (link_is_stale(peers, link))
            link_drop(link);
    }
    if (LIST_EMPTY(&peers->links))
        uv_timer_stop(timer);
}

static int link_make(struct peers *peers, const struct store_node *node, struct error *error)
{
    const struct config *config = peers->config;
    const struct ch_client_config wanted = {
        .url = node->url,
        .ca_file = none_if_empty(config->peer_ca),
        .certificate_file = none_if_empty(config->tls_certificate),
        .key_file = none_if_empty(config->tls_key),
        .connect_timeout_ms = config->clickhouse_connect_timeout_ms,
        /* No upload may wait for another: across nodes, that can be a deadlock. */
        .connections_max = 2 * config->http_connections_max + config->clickhouse_connections_max,
        .proxy_connections_max = config->proxy_connections_max,
        .queue_max = config->clickhouse_queue_max,
        .answer_bytes_max = config->clickhouse_answer_bytes_max,
        .upload_buffer_bytes = config->upload_buffer_bytes,
    };
    struct ch_client *client;
    if (ch_client_new(ch_client_loop(peers->clickhouse), &wanted, &client, error))
        return error->code;
    struct link *link = mem_alloc(sizeof *link);
    link->node = mem_strdup(node->name);
    link->url = mem_strdup(node->url);
    link->epoch = node->epoch;
    link->has_lock = node->live;
    link->client = client;
    LIST_INSERT_HEAD(&peers->links, link, entry);
    uv_timer_start(&peers->links_timer, check_links, LINKS_MS, LINKS_MS);
    return 0;
}

static int find_client(struct peers *peers, const char *node, bool needs_lock,
                       struct ch_client **ret_client, struct error *error)
{
    const struct store_node *found =
        peers->refresh == REFRESH_HALTED ? NULL : node_named(peers, node);
    if (found == NULL || (!found->live && (needs_lock || found->url == NULL)))
        return error_set(error, CHXA_E_MEMBER_UNAVAILABLE, "node %s is not running", node);
    if (peers_check_release(peers, node, error))
        return error->code;
    if (*peers->config->tls_certificate && strncmp(found->url, "https://", 8) != 0)
        return error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                         "node %s has no TLS (%s), and node %s sends nothing without it: set "
                         "tls_certificate on both",
                         node, found->url, peers->config->node);
    struct link *link = link_of(peers, node);
    if (link && link_is_stale(peers, link)) {
        link_drop(link);
        link = NULL;
    }
    if (link == NULL && link_make(peers, found, error))
        return error->code;
    *ret_client = link_of(peers, node)->client;
    return 0;
}

int peers_client(struct peers *peers, const char *node, struct ch_client **ret_client,
                 struct error *error)
{
    return find_client(peers, node, true, ret_client, error);
}

/* ---- requests ---- */

struct exchange {
    struct peers *peers;
    char *node;
    struct ch_client *client; /* NULL: refused */
    bool as_node;             /* it logs in with the node's account */
    peer_answer_cb *done;
    void (*on_drain)(void *arg);
    void *arg;
};

static void note_reachable(const struct exchange *exchange, bool is_reachable)
{
    struct link *link = link_of(exchange->peers, exchange->node);
    if (link && link->client == exchange->client)
        link->doubted_until_ms = is_reachable ? 0 : clock_monotonic_ms() + DOUBT_MS;
}

static void read_silence(const struct exchange *exchange, const struct ch_answer *from,
                         struct peer_answer *answer)
{
    const struct link *link = link_of(exchange->peers, exchange->node);
    answer->is_away = from->is_closed;
    if (link == NULL || link->client != exchange->client) {
        error_set(answer->error, CHXA_E_MEMBER_UNAVAILABLE, "node %s stopped before it answered",
                  exchange->node);
    } else if (from->code == CHXA_E_CANCELLED) {
        error_set(answer->error, from->code, "the request to node %s was cancelled", link->node);
    } else {
        /* A node that refuses our certificate may just close the connection. */
        bool untrusted = strncmp(link->url, "https:", 6) == 0 && *from->reason &&
                         strstr(from->reason, "Failed to connect") == NULL;
        error_set(answer->error, CHXA_E_MEMBER_UNAVAILABLE, "node %s at %s does not answer%s%s%s",
                  link->node, link->url, *from->reason ? ": " : " in time", from->reason,
                  untrusted ? "; if it runs, check peer_ca, tls_client_ca and its advertise" : "");
    }
}

static void read_refusal(const struct exchange *exchange, struct peer_answer *answer)
{
    const json_t *told = json_object_get(answer->body, "error");
    int code = chxa_error_from_name(member_text(told, "code"));
    answer->is_away = code == CHXA_E_NOT_READY;
    if (code == 0)
        error_set(answer->error, CHXA_E_MEMBER_UNAVAILABLE,
                  "the URL of node %s answers with HTTP %d: check that node's advertise",
                  exchange->node, answer->http_status);
    else if (code == CHXA_E_UNAUTHENTICATED && exchange->as_node) /* not the client's login */
        error_set(answer->error, CHXA_E_MEMBER_UNAVAILABLE,
                  "node %s refuses the account of node %s: give both the same clickhouse_user and "
                  "clickhouse_password_file. %s",
                  exchange->node, exchange->peers->config->node, member_text(told, "message"));
    else
        error_set_caused(answer->error, code == CHXA_E_NOT_READY ? CHXA_E_MEMBER_UNAVAILABLE : code,
                         chxa_causes_of(told), "node %s: %s", exchange->node,
                         member_text(told, "message"));
}

static void answered(void *arg, const struct ch_answer *from)
{
    struct exchange *exchange = arg;
    struct peer_answer answer = {.error = from->error};
    if (from->code == 0) {
        answer.http_status = from->http_status;
        answer.body = chxa_json_load(from->body, from->body_bytes, 0, NULL);
    }
    if (from->code == 0 && from->http_status >= 300)
        read_refusal(exchange, &answer);
    else if (from->code && exchange->client)
        read_silence(exchange, from, &answer);
    answer.code = answer.error->code;
    if (exchange->client && answer.code != CHXA_E_CANCELLED)
        note_reachable(exchange, answer.code != CHXA_E_MEMBER_UNAVAILABLE &&
                                     answer.code != CHXA_E_CLICKHOUSE_UNAVAILABLE);
    exchange->done(exchange->arg, &answer);
    json_decref(answer.body);
    free(exchange->node);
    free(exchange);
}

static void drained(void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->on_drain)
        exchange->on_drain(exchange->arg);
}

static struct ch_request *exchange_start(struct exchange *exchange,
                                         const struct peer_request *request, bool streams)
{
    const struct config *config = exchange->peers->config;
    struct error error = {0};
    if (find_client(exchange->peers, request->node, !request->needs_no_lock, &exchange->client,
                    &error))
        return ch_call_refused(exchange->peers->clickhouse, &error, answered, exchange);
    struct ch_param headers[2 + ACCESS_ACCOUNT_HEADERS] = {
        {PEERS_ADDRESSEE, request->node},
        {"X-ClickHouse-User", config->clickhouse_user},
        {"X-ClickHouse-Key", config->clickhouse_password},
    };
    size_t n_headers = request->anonymous ? 1 : 3;
    bool as_caller = request->caller && request->caller->user;
    exchange->as_node = !as_caller && !request->anonymous;
    char *voucher = as_caller ? access_voucher(request->caller) : NULL;
    if (as_caller) {
        n_headers = 1 + access_account(request->caller, headers + 1);
        headers[n_headers++] = (struct ch_param){ACCESS_VOUCHER, voucher};
    }
    char *body = request->body ? chxa_json_dump(request->body, JSON_COMPACT) : NULL;
    const struct ch_call call = {
        .method = request->method,
        .path = request->path,
        .params = request->params,
        .n_params = request->n_params,
        .headers = headers,
        .n_headers = n_headers,
        .body = body,
        .streams = streams,
        .on_drain = drained,
        .timeout_ms = request->timeout_ms,
    };
    struct ch_request *started = ch_call(exchange->client, &call, answered, exchange);
    free(voucher);
    free(body);
    return started;
}

static struct exchange *exchange_new(struct peers *peers, const char *node, peer_answer_cb *done,
                                     void *arg)
{
    struct exchange *exchange = mem_alloc(sizeof *exchange);
    *exchange =
        (struct exchange){.peers = peers, .node = mem_strdup(node), .done = done, .arg = arg};
    return exchange;
}

struct ch_request *peers_ask(struct peers *peers, const struct peer_request *request,
                             peer_answer_cb *done, void *arg)
{
    return exchange_start(exchange_new(peers, request->node, done, arg), request, false);
}

struct ch_request *peers_upload(struct peers *peers, const struct peer_request *request,
                                void (*on_drain)(void *arg), peer_answer_cb *done, void *arg)
{
    struct exchange *exchange = exchange_new(peers, request->node, done, arg);
    exchange->on_drain = on_drain;
    return exchange_start(exchange, request, true);
}
