/* SPDX-License-Identifier: Apache-2.0
 *
 * See relay.h. Both directions are streamed, with back-pressure.
 */
#include "api/relay/relay.h"

#include "api/relay/relay_watch.h"
#include "api/write_params.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Any node can answer a GET, only with less detail. So it does not wait long for the owner. */
#define LOOK_TIMEOUT_MS 2000u

struct relay {
    struct api_call *call;
    api_handler *here, *leave;
    char *xid, *owner;      /* xid NULL: the request names its node, and no other may answer it */
    const struct buf *body; /* NULL: it is unread */
    struct ch_request *sent;
    struct relay_watch *watch;
    bool reading;      /* the client's body has not ended */
    int status;        /* of the owner's answer; 0: none yet */
    int aborted;       /* why the client's body failed, or 0 */
    bool may_be_bound; /* see relay_statement_or */
};

static void relay_free(struct relay *relay)
{
    free(relay->xid);
    free(relay->owner);
    free(relay);
}

static bool only_looks(const struct api_call *call)
{
    const char *method = http_request_head(call->request)->method;
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
}

bool relay_is_allowed(const struct api_call *call)
{
    return call->api->config->forward && http_request_header(call->request, RELAY_MARK) == NULL &&
           http_request_header(call->request, PEERS_ADDRESSEE) == NULL;
}

int relay_start(const struct api_call *call, const char *node, int64_t body_bytes,
                uint64_t timeout_ms, const struct ch_proxy_handler *handler, ch_answer_cb *done,
                void *arg, struct ch_request **ret_request, struct error *error)
{
    const struct http_head *head = http_request_head(call->request);
    struct ch_client *client;
    int code = peers_client(coord_peers(call->api->coord), node, &client, error);
    if (code)
        return code;
    struct ch_params headers = {0};
    char *mark = call->caller ? access_voucher(call->caller) : mem_strdup(call->api->config->node);
    ch_params_add(&headers, RELAY_MARK, mark);
    free(mark);
    ch_params_add(&headers, PEERS_ADDRESSEE, node);
    if (*call->session.digest)
        ch_params_add(&headers, WRITE_RELAYED_SESSION, call->session.digest);
    /* Connection may name headers to drop, and ours must arrive. */
    for (size_t i = 0; i < head->n_headers; i++)
        if (strcasecmp(head->headers[i].name, "Connection") != 0)
            ch_params_add(&headers, head->headers[i].name, head->headers[i].value);
    const struct ch_proxy_request request = {.method = head->method,
                                             .target = head->target,
                                             .headers = headers.items,
                                             .n_headers = headers.n,
                                             .body_bytes = body_bytes,
                                             .timeout_ms = timeout_ms};
    *ret_request = ch_proxy(client, &request, handler, done, arg);
    ch_params_clear(&headers);
    return 0;
}

/* Answers with OWNER_UNAVAILABLE. reason may be empty. */
static void answer_unavailable(struct api_call *call, const char *xid, const char *owner,
                               const char *reason)
{
    api_answer_error(call, CHXA_E_OWNER_UNAVAILABLE,
                     "transaction %s is owned by node %s, which does not answer%s%s", xid, owner,
                     *reason ? ": " : "", reason);
}

void relay_answer_missed(struct api_call *call, const char *xid, const struct chxa_record *record)
{
    answer_unavailable(call, xid, record && record->owner ? record->owner : "(unknown)", "");
}

void relay_hide_urls(json_t *answer)
{
    static const char *const lists[] = {"transactions", "open"};
    if (json_object_get(answer, "owner_url"))
        json_object_set_new(answer, "owner_url", json_null());
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const json_t *list = json_object_get(answer, lists[i]);
        for (size_t j = 0; j < json_array_size(list); j++)
            if (json_object_get(json_array_get(list, j), "owner_url"))
                json_object_set_new(json_array_get(list, j), "owner_url", json_null());
    }
}

/* ---- from the client ---- */

static void body_data(struct http_request *request, void *arg, const char *data, size_t len)
{
    struct relay *relay = arg;
    bool takes_more = ch_upload_write(relay->sent, data, len);
    relay_watch_moved(relay->watch, takes_more);
    if (!takes_more)
        http_request_pause(request);
}

static void body_end(struct http_request *request, void *arg)
{
    struct relay *relay = arg;
    (void)request;
    relay->reading = false;
    relay_watch_moved(relay->watch, false);
    ch_upload_end(relay->sent);
}

/* Cancels the relayed request when the client's body fails. The owner must see a broken body, never
 * a short one. */
static void body_abort(struct http_request *request, void *arg, int code)
{
    struct relay *relay = arg;
    (void)request;
    relay->reading = false;
    relay->aborted = code;
    ch_request_cancel(relay->sent);
}

static void body_drained(void *arg)
{
    struct relay *relay = arg;
    relay_watch_moved(relay->watch, relay->reading);
    if (relay->reading)
        http_request_resume(relay->call->request);
}

static void client_gone(struct http_request *request, void *arg)
{
    struct relay *relay = arg;
    (void)request;
    ch_request_cancel(relay->sent);
}

/* ---- from the owner ---- */

static void answer_drained(struct http_request *request, void *arg)
{
    struct relay *relay = arg;
    (void)request;
    relay_watch_moved(relay->watch, false);
    ch_proxy_resume(relay->sent);
}

static void answer_head(void *arg, int status, const struct ch_param *from, size_t n,
                        int64_t body_bytes)
{
    struct relay *relay = arg;
    struct http_field *headers = mem_array(n + 1, sizeof *headers);
    for (size_t i = 0; i < n; i++)
        headers[i] = (struct http_field){from[i].name, from[i].value};
    relay->status = status;
    relay_watch_moved(relay->watch, false);
    http_request_read_on(relay->call->request);
    http_reply_start(relay->call->request, status, headers, n, body_bytes, answer_drained, relay);
    free(headers);
}

static bool answer_data(void *arg, const void *data, size_t len)
{
    struct relay *relay = arg;
    bool takes_more = http_reply_data(relay->call->request, data, len);
    relay_watch_moved(relay->watch, !takes_more);
    return takes_more;
}

static void answer_end(void *arg, const struct ch_answer *end)
{
    struct relay *relay = arg;
    struct api_call *call = relay->call;
    http_request_on_gone(call->request, NULL, NULL);
    if (relay->status) {
        metrics_http(call->route->pattern, relay->status, clock_monotonic_us() - call->started_us);
        http_reply_end(call->request, end->code == 0);
        if (relay->leave)
            relay->leave(call);
        api_call_free(call);
    } else if (relay->aborted) {
        api_answer_code(call, relay->aborted);
    } else if (relay->xid && only_looks(call) && http_request_body_bytes(call->request) == 0) {
        relay->here(call);
    } else if (end->code == CHXA_E_BUSY) {
        api_answer_error(call, end->code, "too many requests wait for node %s", relay->owner);
    } else if (relay->xid == NULL) {
        api_answer_error(call,
                         only_looks(call) ? CHXA_E_MEMBER_UNAVAILABLE : CHXA_E_OWNER_UNAVAILABLE,
                         "node %s gets no answer from node %s: %s", call->api->config->node,
                         relay->owner, end->reason);
    } else {
        answer_unavailable(call, relay->xid, relay->owner, end->reason);
    }
    relay_watch_end(relay->watch);
    relay_free(relay);
}

/* ---- whose it is ---- */

/* Returns false if the owner is not running. */
static bool send_to_owner(struct relay *relay, struct error *error)
{
    static const struct ch_proxy_handler answer = {answer_head, answer_data, body_drained};
    static const struct http_body_handler body = {body_data, body_end, body_abort};
    struct api_call *call = relay->call;
    int64_t body_bytes = http_request_body_bytes(call->request);
    uint64_t timeout_ms =
        relay->xid && only_looks(call) && call->route->access != PROXIED ? LOOK_TIMEOUT_MS : 0;
    if (relay_start(call, relay->owner, body_bytes, timeout_ms, &answer, answer_end, relay,
                    &relay->sent, error))
        return false;
    relay->reading = body_bytes != 0 && relay->body == NULL;
    if (body_bytes != 0 && relay->body) {
        ch_upload_write(relay->sent, buf_str(relay->body), relay->body->len);
        ch_upload_end(relay->sent);
    }
    relay->watch = relay_watch_start(call, relay->owner, relay->sent);
    relay_watch_moved(relay->watch, relay->reading);
    http_request_on_gone(call->request, client_gone, relay);
    if (relay->reading)
        http_request_read(call->request, &body, 0, relay); /* the owner applies its limit */
    return true;
}

static void stay_here(struct relay *relay)
{
    session_clear(&relay->call->session);
    relay->here(relay->call);
    relay_free(relay);
}

/* Sends the request to the owner, or handles it here if the owner is not running. The owner cannot
 * see a session of this node's ClickHouse, so it must learn if that holds anything. A session that
 * could not be read is sent as "unknown", unless ClickHouse is down: it has then lost its
 * sessions. */
static void session_known(void *arg, int code, struct error *error)
{
    struct relay *relay = arg;
    struct session *session = &relay->call->session;
    (void)error;
    if (code && code != CHXA_E_CLICKHOUSE_UNAVAILABLE)
        snprintf(session->digest, sizeof session->digest, "unknown");
    struct error unsent = {0};
    if (!send_to_owner(relay, &unsent))
        stay_here(relay);
    error_clear(&unsent);
}

/* True if only the owner can answer: the transaction is unfinished, or it is aborted and the
 * request's session may be bound to it. Such a session stays bound, and only the owner can take its
 * ROLLBACK. */
static bool needs_owner(const struct relay *relay, const struct chxa_record *record,
                        const char *session_id)
{
    return chxa_state_kind(record->state) != CHXA_KIND_FINAL ||
           (relay->may_be_bound && session_id && record->state == CHXA_ABORTED);
}

static void record_read(void *arg, const struct coord_reply *reply)
{
    struct relay *relay = arg;
    struct api_call *call = relay->call;
    const struct chxa_record *record = reply->record;
    const struct session_name name = {
        .id = http_request_param(call->request, "session_id"),
        .timeout = http_request_param(call->request, "session_timeout"),
    };
    if (reply->code || !needs_owner(relay, record, name.id) ||
        strcmp(record->owner, call->api->config->node) == 0) {
        stay_here(relay);
        return;
    }
    relay->owner = mem_strdup(record->owner);
    if (name.id == NULL || call->caller == NULL || only_looks(call) ||
        session_read(call->api->sessions, call->caller, &name, &call->session, session_known,
                     relay))
        session_known(relay, 0, NULL);
}

static void find_owner(struct relay wanted, const char *xid)
{
    struct api_call *call = wanted.call;
    if (!relay_is_allowed(call) || coord_not_ready(call->api->coord) || !chxa_xid_valid(xid)) {
        wanted.here(call);
        return;
    }
    struct relay *relay = mem_alloc(sizeof *relay);
    *relay = wanted;
    relay->xid = mem_strdup(xid);
    coord_get(call->api->coord, xid, record_read, relay);
}

void relay_or(struct api_call *call, const char *xid, api_handler *here, api_handler *leave)
{
    relay_read_or(call, xid, NULL, here, leave);
}

void relay_read_or(struct api_call *call, const char *xid, const struct buf *body,
                   api_handler *here, api_handler *leave)
{
    find_owner((struct relay){.call = call, .here = here, .leave = leave, .body = body}, xid);
}

void relay_statement_or(struct api_call *call, const char *xid, api_handler *here,
                        api_handler *leave)
{
    find_owner((struct relay){.call = call, .here = here, .leave = leave, .may_be_bound = true},
               xid);
}

/* ---- a named node ---- */

void relay_to_node(struct api_call *call)
{
    const char *node = http_request_param(call->request, RELAY_TO);
    const char *why = coord_not_ready(call->api->coord), *own = call->api->config->node;
    struct relay *relay = mem_alloc(sizeof *relay);
    struct error error = {0};
    *relay = (struct relay){.call = call, .owner = mem_strdup(node)};
    if (!chxa_name_valid(node))
        error_set(&error, CHXA_E_INVALID_REQUEST,
                  RELAY_TO " must be the name of a node, as listed by GET /v1/nodes");
    else if (!relay_is_allowed(call))
        error_set(&error, CHXA_E_INVALID_REQUEST,
                  "node %s does not relay to node %s" API_BALANCER_ADVICE, own, node);
    else if (why)
        error_set(&error, CHXA_E_MEMBER_UNAVAILABLE, "node %s cannot relay to node %s: %s", own,
                  node, why);
    else if (send_to_owner(relay, &error))
        return;
    api_answer_failure(call, &error);
    relay_free(relay);
}
