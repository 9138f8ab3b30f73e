/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared inside libchxa; nothing here is exported. The prefix cx_ avoids name clashes
 * in statically linked programs.
 *
 * Memory:  the library allocates through cx_alloc, which tests can make fail. NULL is handled
 *          everywhere, and becomes CHXA_ERR_NO_MEMORY. chxa_free takes plain malloc memory.
 * Time:    cx_now_ms() is monotonic. A `deadline` is a point on that clock; `…_ms` is a duration.
 */
#ifndef CX_INTERNAL_H
#define CX_INTERNAL_H

#include "client/include/chxa/chxa.h"
#include "client/src/watch.h"
#include "proto/causes.h"
#include "proto/errors.h"
#include "proto/text.h"

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>

#define CX_URLS_MAX         64u
#define CX_ANSWER_BYTES_MAX ((size_t)64 << 20)
#define CX_NEVER            UINT64_MAX /* no deadline */

/* ---- mem.c: memory, strings, time, randomness ---- */

/* For tests: called before each allocation; false makes it fail. */
extern bool (*cx_alloc_hook)(size_t bytes);

void *cx_alloc(size_t bytes); /* zeroed; NULL: out of memory */
void *cx_realloc(void *memory, size_t bytes);
char *cx_strdup(const char *text); /* NULL gives NULL */
void cx_wipe(void *memory, size_t bytes);

/* A growable string. A failed allocation only sets `failed`, so check once, at the end. */
struct cx_buf {
    char *data; /* NUL-terminated after the first append */
    size_t len, room;
    bool failed;
};
void cx_buf_put(struct cx_buf *buf, const void *data, size_t len);
void cx_buf_puts(struct cx_buf *buf, const char *text);
void cx_buf_printf(struct cx_buf *buf, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void cx_buf_uri(struct cx_buf *buf, const char *text); /* percent-encoded */
void cx_buf_clear(struct cx_buf *buf);

uint64_t cx_now_ms(void);
uint64_t cx_deadline(uint64_t from, uint64_t duration_ms); /* saturates */
/* Returns false within 100 ms after *cancel is set. cancel may be NULL. */
bool cx_sleep_until(uint64_t when, const atomic_bool *cancel);
void cx_random(void *ret_bytes, size_t n);
/* 32 hex digits. */
void cx_random_id(char *ret_id, size_t room);
/* A condition variable on the monotonic clock. */
void cx_cond_init(pthread_cond_t *cond);
/* False: the deadline passed. */
bool cx_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t deadline);

/* ---- error.c ---- */

/* Fills *error and returns code. Leaves attempts, http_status, state and owner_url unchanged. */
int cx_fail(struct chxa_error *error, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int cx_no_memory(struct chxa_error *error);
/* Sets success. Leaves the same fields unchanged as cx_fail. */
int cx_done(struct chxa_error *error);
/* Clears and returns `given`, or a thread-local struct if `given` is NULL. */
struct chxa_error *cx_error_start(struct chxa_error *given);
/* Sets the message. One that is too long loses its middle. Invalid UTF-8 becomes '?'. */
void cx_error_message(struct chxa_error *error, const char *text);
/* Maps a record's "heuristic" to XA_HEURRB, …; 0 for NULL. */
int cx_heuristic_code(const char *name);
enum chxa_txn_state cx_state_from_name(const char *name);

/* ---- client.c ---- */

/* Here and below, a cx_…_open is the public call, with options of this library's own size
 * (options.c) and an error from cx_error_start. */

struct chxa_client {
    struct chxa_client_options options; /* its strings are owned copies */
    char *urls[CX_URLS_MAX];            /* origins, normalized */
    bool only_https;                    /* all URLs are https, so plain http is never used */
    char *agent;
    struct cx_watch watch;
    pthread_mutex_t lock; /* protects the fields below */
    unsigned next_url;
    void *idle;      /* curl handles: http.c */
    unsigned in_use; /* handles that are out of the pool */
    pthread_cond_t given_back;
    struct cx_answered *answered; /* newest first: answered.c */
    /* the node that was silent last, and until when that counts: away.c */
    char silent_url[CHXA_URL_BYTES_MAX + 1];
    uint64_t silent_until;
};

int cx_client_open(const struct chxa_client_options *options, struct chxa_client **ret_client,
                   struct chxa_error *error);

/* Normalizes "HTTP://Host:80/" to "http://host". ret_origin needs CHXA_URL_BYTES_MAX + 1 bytes.
 * False, with ret_origin undefined, if the URL is not http(s) or has a user, path or query. */
bool cx_url_origin(const char *url, char *ret_origin);
/* The origin of any absolute URL. */
bool cx_url_cut(const char *url, char *ret_origin);
bool cx_url_is_https(const char *origin);
/* Orders the nodes by write_mode. Only a begin advances the round robin. */
void cx_client_order(struct chxa_client *client, bool begins, unsigned order[CX_URLS_MAX]);
/* Turns a duration into a deadline; 0 selects the client's default. */
uint64_t cx_client_deadline(const struct chxa_client *client, uint64_t deadline_ms);

/* ---- http.c: one request, one answer ---- */

struct cx_body {
    const void *data;         /* unused if `read` is set */
    size_t len;               /* with `read`, known only after the upload */
    chxa_read_function *read; /* a body of unknown length */
    chxa_rewind_function *rewind;
    void *context;
    const char *content_encoding;
    bool json;
    bool there;   /* false: a request without a body */
    bool touched; /* reading has begun, so a retry needs a rewind */
};

enum cx_end {
    CX_ANSWERED,    /* a whole HTTP answer */
    CX_UNREACHABLE, /* nothing was sent */
    CX_UNTRUSTED,   /* TLS failed, and nothing was sent; a retry does not help */
    CX_LOST,        /* sent, at least partly, but no complete answer came */
    CX_GARBAGE,     /* the answer is not HTTP, or too long */
    CX_CANCELLED,   /* by the body's reader */
    CX_NO_MEMORY,
};

struct cx_answer {
    enum cx_end end;
    long status;
    uint64_t retry_after_ms;
    char location[CHXA_URL_BYTES_MAX + 1]; /* origin of a redirect; "": missing or unusable */
    struct cx_buf text;                    /* NUL-terminated if any */
    bool request_sent;                     /* at least in part */
    bool body_ended;                       /* the last byte of the request's body was handed over */
    bool timed_out;
    char why[256]; /* error text */
};

struct cx_call;

/* Sends the call's method and body to origin. target is the path and query. */
void cx_http_perform(struct cx_call *call, const char *origin, const char *target,
                     struct cx_answer *ret_answer);
void cx_http_free_idle(struct chxa_client *client);

/* ---- call.c: a request with its redirects and retries ---- */

struct cx_call {
    struct chxa_client *client;
    const char *method;
    char path[CHXA_XID_BYTES_MAX + 64];
    const char *target;    /* path and query, overriding `path`; `waits` appends wait_ms */
    const char *origin;    /* the node to try first, or NULL */
    const char *probe;     /* for a write: the target of an empty one (cx_away_is_rolled_back) */
    const char *moves;     /* the id of an open transaction that may leave its owner; or NULL */
    const char *fail_over; /* set by call.c: the header X-Chxa-Fail-Over of a begin, or NULL */
    struct cx_body body;
    /* 0: the client's default. For a body with `read`, it restarts when the first upload ends */
    uint64_t deadline;
    const atomic_bool *cancel; /* stops the call within a second; may be NULL */
    uint64_t n_writes;         /* a prepare or commit states that so many were answered */
    bool waits;                /* the endpoint accepts wait_ms */
    bool to_end;               /* retry a 202 until the deadline */
    bool only_here;            /* try only origin, or the owner that a 421 names */
    bool begins;               /* stay at a node once the request may have taken effect there */
    bool checkpointed;         /* a begin of a sink that can do without the finished record */
    bool is_long;              /* an INSERT … SELECT: its answer may take hours */
    bool raw;                  /* a 2xx need not be a JSON object */
    bool once;                 /* one attempt: the caller has other nodes to ask */
    bool is_aside;             /* a request of away.c; it does not wait for a connection */
    bool is_watched;           /* set by call.c: this attempt ends if its node is silent */

    /* results */
    char answered_by[CHXA_URL_BYTES_MAX + 1];
    struct cx_buf text; /* the last answer's body */
    json_t *json;       /* the JSON object of a 2xx; else NULL */
};

/* Returns 0 for a 2xx with a JSON object, else a code. Fills *error, including the answer's state
 * and owner_url. Always call cx_call_clear afterwards. */
int cx_call_run(struct cx_call *call, struct chxa_error *error);
void cx_call_clear(struct cx_call *call);
/* Gets a transaction's record with cx_call_run. Always fills *ret_call. deadline_ms 0: the client's
 * default. */
int cx_call_get_txn(struct chxa_client *client, const char *xid, uint64_t deadline_ms,
                    struct cx_call *ret_call, struct chxa_error *error);

/* ---- away.c: while a node does not answer ---- */

/* Pings the node of a request that has made no progress for a while. True: stop waiting. A write
 * can go nowhere else, so it waits until its transaction is rolled back. */
bool cx_away_gives_up(const struct cx_call *call, const char *origin);
/* Notes that the node is silent. */
void cx_away_remember(struct chxa_client *client, const char *origin);
/* True if the node was silent a moment ago, and ignores another ping. */
bool cx_away_is_still_silent(const struct cx_call *call, const char *origin);
/* Sends the call's probe to the other nodes. If the owner's lock is gone, that rolls back an open
 * transaction with copies. True: it is rolled back or fenced, and *error says so. */
bool cx_away_is_rolled_back(const struct cx_call *call, const char *owner,
                            struct chxa_error *error);
/* Asks all nodes but `absent` to take the transaction `moves`. gives_up: even if its writes are
 * lost by that. Returns the node that owns it now, or NULL. */
const char *cx_away_move(const struct cx_call *call, const char *absent, bool gives_up);
/* True if another of the client's nodes shares its store, so that an id cannot get two owners. */
bool cx_away_has_cluster(const struct cx_call *call, const char *origin);

/* ---- json.c: getters return 0 or NULL if the key is missing or has another type ---- */

const char *cx_json_text(const json_t *object, const char *key);
uint64_t cx_json_number(const json_t *object, const char *key);
/* Serializes any JSON value (malloc'd). NULL for null, or if out of memory (sets *failed). */
char *cx_json_dump(const json_t *value, bool *failed);
/* 0, NO_MEMORY, or BAD_ANSWER for invalid JSON. *ret_value is NULL on failure. */
int cx_json_parse(const char *text, json_t **ret_value, json_error_t *where);
/* INVALID_REQUEST unless meta is valid JSON. */
int cx_json_check_meta(const char *meta, struct chxa_error *error);

/* ---- decide.c ---- */

/* Like chxa_prepare. *ret_is_empty: nothing was staged. error must come from cx_error_start. */
int cx_prepare(struct chxa_client *client, const char *xid, const char *owner_url, const char *meta,
               uint64_t deadline_ms, bool *ret_is_empty, struct chxa_error *error);

/* ---- records.c ---- */

typedef bool cx_wants_function(const json_t *record);
/* Like chxa_recover, filtered by `wants` unless that is NULL. */
int cx_records_list(struct chxa_client *client, const char *query, cx_wants_function *wants,
                    struct chxa_txn_record **ret_records, size_t *ret_n, struct chxa_error *error);

/* ---- txn.c ---- */

struct chxa_txn {
    struct chxa_client *client;
    char xid[CHXA_XID_BYTES_MAX + 1];
    char owner_url[CHXA_URL_BYTES_MAX + 1];
    /* Set if this handle started the transaction for a sink; else "". Never changes. */
    char sink[CHXA_XID_BYTES_MAX + 1];
    uint64_t epoch;
    char *settings; /* "&name=value…" for each write, or NULL */
    bool ended;
    bool stays;       /* its writes do not move it to another node */
    unsigned streams; /* open */
};

/* chxa_start at origin only; NULL: write_mode chooses. checkpointed: the caller can tell from the
 * sink's last commit that a forgotten transaction was committed, so the node may forget it early.
 * error must come from cx_error_start. */
int cx_start(struct chxa_client *client, const char *origin, bool checkpointed, const char *xid,
             const struct chxa_start_options *options, struct chxa_txn **ret_txn,
             struct chxa_error *error);

struct cx_write {
    struct chxa_client *client;
    const char *xid, *query, *write_id;
    const struct chxa_txn *writer; /* its sink and epoch are sent, if it has a sink */
    char *owner_url; /* CHXA_URL_BYTES_MAX + 1 bytes; updated if the owner has moved */
    struct cx_body body;
    bool views_skip;
    const char *overwrite, *views; /* as for chxa_overwrite; or NULL */
    bool is_named;                 /* the caller chose the write_id, and may send it again */
    uint64_t deadline;
    const atomic_bool *cancel;
};

/* Runs one write, with retries if the body can be resent. Validates nothing; needs a write_id. */
int cx_write_run(struct cx_write *write, struct chxa_written *ret_written,
                 struct chxa_error *error);
/* INVALID_XID for a malformed id. */
int cx_check_id(const char *what, const char *id, struct chxa_error *error);

/* ---- answered.c ---- */

/* Begins to count the transaction's writes, unless the client does so already. */
void cx_answered_open(const struct chxa_txn *txn, uint64_t created_ms);
void cx_answered_add(const struct cx_write *write);
/* 0 if the client does not count them. */
uint64_t cx_answered_count(struct chxa_client *client, const char *xid);
/* Call it when the store has the transaction's writes, or it is rolled back. */
void cx_answered_close(struct chxa_client *client, const char *xid);
void cx_answered_free(struct chxa_client *client);

/* ---- stream.c ---- */

int cx_stream_check(const struct chxa_stream_options *options, struct chxa_error *error);
int cx_stream_open(struct chxa_txn *txn, const struct chxa_stream_options *options,
                   struct chxa_stream **ret_stream, struct chxa_error *error);

/* ---- sink.c ---- */

int cx_sink_open(struct chxa_client *client, const struct chxa_sink_options *options,
                 const void *state, size_t state_bytes, struct chxa_sink **ret_sink,
                 struct chxa_error *error);

/* ---- checkpoint.c ---- */

/* Rolls back what another writer has open with the sink and the epoch of `own`. */
int cx_roll_back_twins(const struct chxa_txn *own, struct chxa_error *error);

#endif
