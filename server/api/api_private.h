/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by the files of the REST API. Private to server/api.
 */
#ifndef CHXA_HTTP_API_PRIVATE_H
#define CHXA_HTTP_API_PRIVATE_H

#include "api/api.h"
#include "record/record.h"

#include <jansson.h>

/* Ends a message that sends a client to the owner of its transaction. */
#define API_BALANCER_ADVICE ". Behind a load balancer, set forward = true on all nodes"

struct api_call;
typedef void api_handler(struct api_call *call);
#define HTTP_ROUTE(method, pattern, handler, ...) api_handler handler;
#include "api/routes.def"
#undef HTTP_ROUTE

/* Who may use a route: see routes.def. */
enum api_access { OPEN = 1, METRICS, USER, OWNER, WATCHER, OPERATOR, PROXIED };

/* A row of routes.def. */
struct api_route {
    const char *method, *pattern;
    api_handler *handler;
    enum api_access access;
    bool always;
    const char *params; /* NULL: any */
    size_t body_bytes;
    const char *fields;
};

/* One request while its handler works on it; freed when it is answered. */
struct api_call {
    struct api *api;
    struct http_request *request;
    struct access_caller *caller; /* NULL for an OPEN route, which acts for no user */
    struct session session;       /* the caller's, once it has been read */
    struct session_guard guard;   /* for that reading */
    const struct api_route *route;
    uint64_t started_us;
    int status;                       /* the success status, if not 200 */
    json_t *answer;                   /* partial answer, while the rest is being read */
    char xid[CHXA_XID_BYTES_MAX + 1]; /* or the sink's name; "" when the route has none */
    uint64_t wait_ms;                 /* the parameter, or the default */
    /* The JSON body and its common fields, if the route accepts them. */
    json_t *body;
    const char *reason;    /* 1-1024 bytes, or NULL; also from the parameter */
    char *meta;            /* JSON text, or NULL */
    api_handler *then;     /* called after the access check */
    bool operates;         /* that check requires an operator */
    bool is_watcher_asked; /* so access_sees_all and caller->is_operator are final */
    struct error refusal;
    /* For the ClickHouse interface: sends an error, which the metrics have already counted. */
    void (*fail)(struct api_call *call, const struct error *error);
    struct proxy *proxy;
};

/* Call this only after the request is answered. */
void api_call_free(struct api_call *call);
/* The session in the request's URL. */
struct session_name api_session_name(const struct api_call *call);
/* Keeps that session alive until the call is freed. is_bound: to a transaction in SQL. */
void api_hold_session(struct api_call *call, enum session_binding binding);
/* Calls `then` if the caller has this access. Otherwise refuses the request. */
void api_check_access(struct api_call *call, enum api_access access, api_handler *then);
/* Returns true if the coordinator refused something that an operator may do. It then takes over the
 * call: it reruns the route's handler for an operator, and refuses anybody else. */
bool api_asks_operator(struct api_call *call, int code, const struct error *error);
/* access_watch, once for a call. `done` may come within this call. */
void api_ask_watcher(struct api_call *call, access_cb *done, void *arg);
/* Calls `then` for a watcher. Refuses anybody else, with call->refusal if that is set. */
void api_check_watcher(struct api_call *call, api_handler *then);

/* Each answers and frees the call. */
void api_answer(struct api_call *call, int status, const struct http_field *headers,
                size_t n_headers, const char *content_type, const char *body, size_t len);
/* Adds the headers that every web page has, and at most 3 `more`. */
void api_answer_page(struct api_call *call, int status, const struct http_field *more,
                     size_t n_more, const struct buf *text);
/* A page that grows: call http_reply_data between these two. The second frees the call. */
void api_start_page(struct api_call *call);
void api_end_page(struct api_call *call);
/* False, and the call is answered, if the parameter `prefix` cannot start a valid name. */
bool api_param_prefix(struct api_call *call);
/* Takes ownership of value; NULL is answered as INVALID_RECORD. */
void api_answer_json(struct api_call *call, int status, json_t *value);
void api_answer_error(struct api_call *call, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, with its causes. Clears the error. */
void api_answer_failure(struct api_call *call, struct error *error);
/* The same with any status. `record` adds its owner and state, `more` a header; both may be NULL. */
void api_answer_error_with(struct api_call *call, int status, const struct error *error,
                           const struct chxa_record *record, const struct http_field *more);
/* Answers with the code's default text, and discards call->answer. */
void api_answer_code(struct api_call *call, int code);
/* Logs and answers a request that failed its access check. */
void api_refuse(struct api_call *call, const struct error *error);
/* Reads the options in the body of a begin. False: the call was answered with 400 and freed. */
bool api_read_options(struct api_call *call, struct txn_options *options);
/* Sends the coordinator's reply: the record (202 if pending) or an error. NOT_OWNER is 307 with
 * `redirect`, else 421. TXN_NOT_FOUND adds the history and the state of the parameter `sink`. */
void api_answer_reply(struct api_call *call, const struct coord_reply *reply, bool redirect);
/* api_answer_reply with redirect, as a callback whose arg is the call. */
coord_cb api_answered;
/* A record as the caller may see it, with its age. */
json_t *api_record_json(const struct api_call *call, const struct chxa_record *record,
                        enum chxa_shown shown);
/* How much this node can show of a record from coord_get. */
enum chxa_shown api_shown(const struct api *api, const struct chxa_record *record);
json_t *api_nodes_json(const struct store_result *result);
/* {"user", "role"}. Call api_ask_watcher first. */
json_t *api_caller_json(const struct api_call *call);

/* {"sink", "epoch", "checkpoint"} */
json_t *api_sink_json(const char *name, const struct store_sink *sink);
/* True if the sink was forgotten or never used. Lists omit such sinks. */
bool api_sink_is_unused(const struct store_sink *sink);
/* Adds "history_starts_ms", which says how far back the records go, and answers. */
void api_answer_with_history(struct api_call *call, int status, json_t *value);
json_t *api_error_json(const struct error *error, const struct chxa_record *record);

/* Reads an integer parameter in [min, max]; leaves *ret unchanged if it is absent. False: the call
 * was answered with 400 and freed. */
bool api_param_number(struct api_call *call, const char *name, uint64_t min, uint64_t max,
                      uint64_t *ret);

#endif
