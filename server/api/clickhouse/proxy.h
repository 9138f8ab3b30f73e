/* SPDX-License-Identifier: Apache-2.0
 *
 * One request to ClickHouse's own interface. api_clickhouse.c admits it, and describes its states.
 * Private to that file and this folder. Threads: the loop's.
 */
#ifndef CHXA_API_CLICKHOUSE_PROXY_H
#define CHXA_API_CLICKHOUSE_PROXY_H

#include "api/clickhouse/implicit_reused_id.h"
#include "api/write_request.h"
#include "callers/named_query.h"
#include "op/session/session.h"

/* Applies to a proxied request and to its answer. */
#define HEADERS_MAX 256U
/* The id of an implicit transaction, from its query id. */
#define IMPLICIT_XID IMPLICIT_PREFIX "%s"

enum proxy_state { PROXY_SNIFFING, PROXY_WAITING, PROXY_WRITING, PROXY_FORWARDING };

struct proxy {
    struct api_call *call;
    struct api *api;              /* same as call->api */
    struct http_request *request; /* same as call->request */
    enum proxy_state state;
    struct write_request in; /* the options and the body; used in every state */

    /* from the request */
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "": none was named */
    bool implicit;                    /* none was named, so an INSERT gets its own */
    bool begun_anew;                  /* begun again, because the earlier one was rolled back */
    bool needs_txn;                   /* none was named, and an INSERT without one is refused */
    bool reads_only;                  /* forwarded with the setting readonly */
    const char *readonly; /* the value of it that the caller may send; NULL: not asked yet */
    char write_id[CHXA_XID_BYTES_MAX + 1];
    char *query_id;          /* returned in the answer; owned */
    const char *not_batched; /* of the write that is being answered; borrowed */
    char *slow_parsing;      /* of the same; an implicit transaction keeps it until its commit */

    /* transactions in SQL */
    struct sql_turn sql;
    struct txn_statement statement;
    const char *advice; /* as in struct sql_request */
    char *insert;       /* its text, until the ruling has come */
    bool is_ruled;      /* an error now leaves the session's transaction as it is */
    bool is_locked;     /* the answer is that the session is */
    bool is_relayed;    /* we have tried to pass the statement to the transaction's owner */
    struct error cause; /* why we cannot take the statement */
    bool is_stranger;   /* … its login cannot be checked now */
    char *bound_at;     /* the other node at which its session is bound; owned; or NULL */

    /* SNIFFING */
    struct buf raw;   /* the undecoded body, in case we must forward it */
    struct buf text;  /* the URL's query and the body's beginning */
    size_t body_at;   /* offset of the body in text */
    size_t try_again; /* parse text again when it reaches this length */

    uint64_t body_bytes; /* so far, as they were sent; in any state */

    /* WAITING */
    struct error abort; /* why the body has failed meanwhile; or a KILL QUERY, or a ROLLBACK */

    /* WRITING */
    LIST_ENTRY(proxy) try_link; /* in api->tries, if is_trying */
    bool is_trying;
    struct named_query query;
    struct implicit_reused_id rerun;
    struct error failure; /* why the implicit transaction is being rolled back */

    /* FORWARDING */
    struct ch_request *forwarded;
    int answer_status; /* 0: no head yet */
    struct session_turn turn;
    enum { IMPLICIT_UNJUDGED, IMPLICIT_PASSED, IMPLICIT_DROPPED } implicit_setting; /* of a read */
    bool is_temporary; /* it changes a temporary table, so its failure ends the transaction */
    bool is_checked;   /* by proxy_checks_read */
    bool is_rewritten; /* ClickHouse gets `text` in the place of the query and the body */
    struct sql_renamed renamed;
    bool is_unread;  /* its statement has not been seen yet */
    bool may_begin;  /* it may be a BEGIN that we could not take */
    bool is_stopped; /* ClickHouse has refused it as such, or for our readonly */
};

/* ---- api_clickhouse.c ---- */

/* Refuses parameters and headers that are unknown to chxad, or that a staged INSERT has twice. */
int proxy_check_names(const struct proxy *proxy, struct error *error);

/* ---- proxy.c ---- */

/* Pauses the body, and keeps what still arrives. */
void proxy_begin_waiting(struct proxy *proxy);
/* Frees the buffers used for sniffing. */
void proxy_forget_beginning(struct proxy *proxy);
void proxy_free(struct proxy *proxy);
/* Returns the line for the request's caller. */
struct access_line proxy_line(const struct proxy *proxy);
/* True if the body is a multipart form. ClickHouse also reads parameters, including the statement,
 * from multipart/form-data. */
bool proxy_has_form(const struct http_request *request);
/* True for a GET or a HEAD. */
bool proxy_is_get(const struct http_request *request);
/* True if the request may begin or end a transaction. */
bool proxy_may_control(const struct http_request *request);
/* True if the request has a session that a BEGIN would bind. */
bool proxy_may_bind(const struct proxy *proxy);
/* True if an INSERT in this request must be staged or refused, never forwarded. */
bool proxy_is_staged(const struct proxy *proxy);
/* Adds what a query of ours needs to have the request's session, settings and query parameters. */
void proxy_add_session_params(const struct proxy *proxy, const char *database,
                              struct ch_params *params);

/* ---- answer.c ---- */

/* Sends a plain-text response, and frees the proxy. */
void proxy_answer(struct proxy *proxy, int status, const struct http_field *headers,
                  size_t n_headers, const char *text);
/* An empty 200, with one header that tells what was written. */
void proxy_answer_written(struct proxy *proxy, bool replay, const char *name, const char *value);
/* Sends an empty 200 with the counts in X-ClickHouse-Summary. */
void proxy_answer_rows(struct proxy *proxy, bool replay, uint64_t rows, uint64_t bytes);
/* Sends the error as "Code: N. DB::Exception: …". In a bound session, its transaction is rolled
 * back first. */
void proxy_answer_error(struct api_call *call, const struct error *error);
/* Like proxy_answer_error, but also counts the error in the metrics, and clears it. */
void proxy_answer_failure(struct proxy *proxy, struct error *error);

/* ---- forward.c ---- */

/* True for a client's health check. The match is exact: 18.16 runs the SQL in /ping?query=…. */
bool proxy_is_ping(const struct http_request *request);
/* Takes the first bytes of a statement that was forwarded unread. */
void proxy_note_statement(struct proxy *proxy, const char *text, size_t len);
/* Passes the request on as soon as its session is free. */
void proxy_forward(struct proxy *proxy);

/* ---- insert.c ---- */

/* Answers the client when the INSERT's write has ended, or goes on to commit its implicit
 * transaction. */
void proxy_written(void *arg, const struct coord_reply *reply);
/* Stages proxy->insert, and answers. */
void proxy_start_insert(struct proxy *proxy);
/* Gives proxy->insert, whose statement asks for it, a transaction of its own. may_be_clickhouses: it has
 * only implicit_transaction, which a server with its own transactions gets instead. */
void proxy_start_asking(struct proxy *proxy, bool may_be_clickhouses);

/* ---- read.c ---- */

/* Takes chxa_committed_reads out of a whole statement, if the request has a transaction. */
void proxy_take_read_option(struct proxy *proxy);
/* Forwards a statement that op/session/ has checked, with its new text if it has one. */
void proxy_forward_checked(struct proxy *proxy);
/* Returns true, and forwards or refuses the request later, if it may read what its transaction has
 * changed. It checks a request only once. */
bool proxy_checks_read(struct proxy *proxy);

/* ---- ruling.c ---- */

/* Runs proxy->statement by the rules of its session. */
void proxy_ask_ruling(struct api_call *call);
/* Frees the proxy of a request that was relayed to another node. */
void proxy_served_elsewhere(struct api_call *call);
/* Does what op/session/ has decided for the statement: forwards it, stages it, or answers it. */
void proxy_ruled(void *arg, const struct sql_reply *reply);
/* Takes BEGIN, COMMIT and the like. ClickHouse never sees them, so this checks the login and renews
 * the session. */
void proxy_control(struct proxy *proxy);
/* Ends the statement for its session's ROLLBACK. arg: the proxy. */
void proxy_interrupt(void *arg, const struct error *why);
/* Answers with proxy->cause, and binds the session. */
void proxy_refuse_begin(struct proxy *proxy);
/* Refuses an INSERT whose session is bound at another node. */
void proxy_refuse_stray(struct proxy *proxy);
/* Answers with proxy->cause. */
void proxy_refuse_statement(struct proxy *proxy, bool may_be_begin);

/* ---- sniff.c ---- */

/* Sets proxy->statement. Only a bound session needs more than the verbs that control it. */
enum txn_verb proxy_read_verb(struct proxy *proxy, const char *text, size_t len, bool whole);
/* Takes a statement that is not about the session's transaction. Returns false if it needs more
 * text. */
bool proxy_try_unbound(struct proxy *proxy, bool whole);
/* Refuses a statement that we cannot read. If no INSERT would be staged, ClickHouse gets it. */
void proxy_stop_sniffing(struct proxy *proxy, struct error *error);
/* Returns true once the request is staged, forwarded or refused. The proxy may then be freed. */
bool proxy_decide(struct proxy *proxy, bool whole);
/* Applies body_bytes_max to a write whose body was at first read for ClickHouse, without a limit. */
int proxy_check_size(const struct proxy *proxy, struct error *error);
/* Starts or resumes the reading. */
void proxy_read_body(struct proxy *proxy);

#endif
