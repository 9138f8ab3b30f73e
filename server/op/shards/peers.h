/* SPDX-License-Identifier: Apache-2.0
 *
 * The other nodes: which of them stands beside which ClickHouse server, and requests to them.
 *
 * An address is "host:port", spelled as host_name and port are in system.clusters. Each node
 * publishes the addresses of its own ClickHouse in the store: the entries with is_local, or the
 * setting clickhouse_addresses. The store keeps a copy of all that is published, so a lookup sends
 * no request. It may be a moment behind.
 *
 * Requests to a node fail when it loses its lock. A request names its addressee in the header PEERS_ADDRESSEE, and any other node refuses it. A node
 * that serves https sends nothing over http.
 *
 * Threads: the loop's. A callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_PEERS_H
#define CHXA_OP_PEERS_H

#include "base/config.h"
#include "base/error.h"
#include "callers/access.h"
#include "ch/ch_http.h"
#include "store/store.h"

#include <jansson.h>

#define PEERS_ADDRESSEE "X-Chxa-Addressee"

struct peers;

/* Returns a new object, which is never freed. The arguments are borrowed. clickhouse: the client of
 * the node's own server. */
struct peers *peers_new(const struct config *config, struct ch_client *clickhouse,
                        struct store *store);
/* Publishes this node's addresses without delay. Call it when the store has become ready. */
void peers_store_ready(struct peers *peers);
/* Reads this node's addresses again. Call it when ClickHouse was probed: until then, a profile may
 * have garbled them. */
void peers_probed(struct peers *peers);
/* Stops the timers, and makes new requests fail. Call it before the store is closed. */
void peers_halt(struct peers *peers);

/* ---- who is where ---- */

/* True if the address is one of this node's ClickHouse. Works with both stores. */
bool peers_is_own(struct peers *peers, const char *address);
/*
 * Finds a live node beside one of these servers, which are the replicas of one shard. It prefers
 * this node, then one that answered its last request. *ret_node is for the caller to free. The
 * message names the addresses, but not the shard.
 *   MEMBER_UNAVAILABLE  no live node has published any of them
 *   TARGET_UNSUPPORTED  several live nodes claim one address, or the store is SQLite. Such a clash
 *                       gives MEMBER_UNAVAILABLE for the first two session timeouts.
 */
int peers_choose(struct peers *peers, const char *const *addresses, size_t n_addresses,
                 char **ret_node, struct error *error);
/* True if the node, which may be this one, has published the address. It need not be live. */
bool peers_stands_at(struct peers *peers, const char *node, const char *address);
/* True if the node holds its lock. A killed node does so until its session expires. */
bool peers_is_live(const struct peers *peers, const char *node);
/* Returns MEMBER_UNAVAILABLE if the node runs an outdated release (store_outdated). Every request to
 * such a node fails in that way. */
int peers_check_release(const struct peers *peers, const char *node, struct error *error);
/* True if the node has failed to serve our last request, not long ago. */
bool peers_is_doubted(const struct peers *peers, const char *node);
/* Returns another node as the store last showed it, valid until the next turn. NULL for this node
 * or an unknown one, and with SQLite. */
const struct store_node *peers_find(const struct peers *peers, const char *node);
/* True if it is another node of a ZooKeeper store, and holds no lock. */
bool peers_is_gone(const struct peers *peers, const char *node);

/* ---- requests ---- */

struct peer_request {
    const char *node;
    const char *method;
    const char *path;              /* "/v1/transactions/…"; ids need no escaping */
    const struct ch_param *params; /* copied, and percent-encoded */
    size_t n_params;
    const json_t *body; /* peers_ask only; copied; or NULL */
    /* Logs in as this caller. NULL: as the node, with its clickhouse_user. */
    const struct access_caller *caller;
    bool anonymous;      /* logs in as nobody */
    bool needs_no_lock;  /* with `anonymous`: it is also sent to a node that holds none */
    uint64_t timeout_ms; /* as in ch_call */
};

/* Valid during the callback. */
struct peer_answer {
    /* 0 for a 2xx. The node's own error keeps its code, and its message begins with the node's name.
     * MEMBER_UNAVAILABLE: no answer came, or the node is not ready. CANCELLED: ch_request_cancel. */
    int code;
    struct error *error; /* may be moved out */
    bool is_away;        /* it says that it is not ready, or nothing listens at its address */
    int http_status;     /* 0: no answer */
    json_t *body;        /* also of an error; NULL if it is not JSON. json_incref keeps it */
};
typedef void peer_answer_cb(void *arg, const struct peer_answer *answer);

/* Sends a request to a node. The result is never NULL. It is valid for ch_request_cancel until the
 * callback. */
struct ch_request *peers_ask(struct peers *peers, const struct peer_request *request,
                             peer_answer_cb *done, void *arg);
/* Sends a request with a streamed body: use ch_upload_takes, ch_upload_write and ch_upload_end, as
 * after ch_upload. It starts at once, and is not counted in the memory budget: the caller limits
 * them. */
struct ch_request *peers_upload(struct peers *peers, const struct peer_request *request,
                                void (*on_drain)(void *arg), peer_answer_cb *done, void *arg);
/* Sets *ret_client to the node's HTTP client, for ch_proxy. Use it at once. MEMBER_UNAVAILABLE: the
 * node is not live, or its URL cannot be used. */
int peers_client(struct peers *peers, const char *node, struct ch_client **ret_client,
                 struct error *error);

#endif
