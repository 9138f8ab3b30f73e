/* SPDX-License-Identifier: Apache-2.0
 *
 * libchxa: transactions for stock ClickHouse, made for sinks.
 *
 * A client talks to one or more chxad nodes. The node that starts a transaction is its owner, and
 * the transaction stays there. No query sees its rows until it is committed. proto/PROTOCOL.md
 * explains the rules behind every call. Names are those of X/Open XA where XA has one.
 *
 * Threads.   Any number of threads may use a struct chxa_client at once. Its lock is never held
 *            during a request. A struct chxa_txn, chxa_stream or chxa_sink belongs to one thread at
 *            a time. You may hand it over, with a memory barrier. Different handles are
 *            independent. No call installs a signal handler or changes the locale, and the
 *            library's own sends raise no SIGPIPE.
 * Fork.      A child must not use anything that its parent opened.
 * Text.      Strings are NUL-terminated UTF-8. The library reads a `const char *` or `const void *`
 *            argument during the call only, unless the call says otherwise.
 * Ownership. You own what a call returns through a ret_ parameter. Free it with the function that
 *            the call names. A call that fails leaves its ret_ parameters untouched, unless it says
 *            otherwise.
 * Times.     Durations are in milliseconds on a monotonic clock. Points in time (*_ms) are Unix
 *            milliseconds by the clock of the node that wrote them.
 * Results.   Calls that return int return CHXA_OK (0) or a negative code of enum chxa_error_code.
 *            The last parameter, `struct chxa_error *error`, may be NULL. Otherwise every call
 *            fills it, also on success. error->outcome says whether the operation happened: see
 *            enum chxa_outcome.
 * Retries.   A call retries by itself when that is harmless and may help: when the answer says
 *            `retryable`, when no node was reached, or when the answer was lost. Pauses grow from
 *            100 ms to 10 s, with jitter, and are at least as long as Retry-After says. The
 *            deadline limits the whole call, which returns the last answer.
 *            A call that knows another node leaves one that ignores a ping, after five seconds.
 *            Its pauses then stay below a second for a while, so that it soon finds a node that
 *            stands in for a dead owner.
 * Errors.    Each call names its own errors. Every call may also return these general ones:
 *            - from the library: INVALID_XID and INVALID_REQUEST, with nothing sent; NO_MEMORY;
 *            - from the network: UNREACHABLE, LOST, BAD_ANSWER, REDIRECTS, CREDENTIALS,
 *              UNKNOWN_CODE;
 *            - from a server that lacks the endpoint: ROUTE_NOT_FOUND, METHOD_NOT_ALLOWED;
 *            - from a node in trouble: NOT_READY, BUSY, STORE_..., CLICKHOUSE_UNAVAILABLE,
 *              CLICKHOUSE_UNKNOWN, IO_FAILED, CANCELLED, INVALID_RECORD, INTERNAL.
 *            PROTOCOL.md explains them under "Errors" and "When the answer is lost".
 * Network.   HTTP/1.1 over http and https only. The library ignores proxy variables and .netrc.
 * Versions.  A program that was built with this header runs with every later library of the same
 *            soname. Symbols are versioned, and a function's arguments never change. An options
 *            struct may get new fields at its end: sized.h says how.
 */
#ifndef CHXA_CHXA_H
#define CHXA_CHXA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define CHXA_API        __attribute__((visibility("default")))
#define CHXA_MUST_CHECK __attribute__((warn_unused_result))
#else
#define CHXA_API
#define CHXA_MUST_CHECK
#endif

/* A call that takes an options struct. sized.h defines it. */
#define CHXA_SIZED static inline

/* The library's version, "major.minor.patch"; static storage. */
CHXA_API const char *chxa_version(void);

/* ---- errors ---------------------------------------------------------------------------------- */

/*
 * Codes 1-99 come from a node: proto/errors.def lists them, and PROTOCOL.md gives the meaning of
 * each. Codes from 100 on are the library's own. Numbers never change their meaning. If a node
 * sends a code that this library does not know, you get CHXA_ERR_UNKNOWN_CODE with the code's name
 * in the message.
 */
enum chxa_error_code {
    CHXA_OK = 0,
    CHXA_ERR_INVALID_REQUEST = -1, /* the request, or an argument of the call, is malformed */
    CHXA_ERR_INVALID_XID = -2,     /* an id is not 1-280 of A-Z a-z 0-9 . _ : - (nor "." or "..") */
    CHXA_ERR_INVALID_QUERY = -3,   /* the statement is not an INSERT that can be staged */
    CHXA_ERR_SETTING_REFUSED = -4, /* the statement has a setting that is not allowed */
    CHXA_ERR_BODY_TRUNCATED = -5,  /* the body was cut short; none of its rows were kept */
    /* never begun, or finished and forgotten; this does not mean rolled back */
    CHXA_ERR_TXN_NOT_FOUND = -6,
    CHXA_ERR_ROUTE_NOT_FOUND = -7,    /* this is not chxad, or an older version */
    CHXA_ERR_METHOD_NOT_ALLOWED = -8, /* likewise */
    CHXA_ERR_REQUEST_TIMEOUT = -9,    /* the node waited too long for the request */
    /* the transaction's state does not allow this; error->state has it */
    CHXA_ERR_WRONG_STATE = -10,
    CHXA_ERR_WRITE_ID_REUSED = -11, /* this write_id was used with another statement or body */
    CHXA_ERR_SCHEMA_CHANGED = -12, /* the table was altered after the rows were staged: roll back */
    /* more parts than a limit allows: roll back, and use larger writes */
    CHXA_ERR_TOO_MANY_PARTS = -13,
    CHXA_ERR_FENCED = -14,    /* a newer epoch of this sink has taken over: stop */
    CHXA_ERR_NOT_OWNER = -15, /* another node owns this transaction; error->owner_url has it */
    CHXA_ERR_LENGTH_REQUIRED = -16,    /* not seen through this library */
    CHXA_ERR_BODY_TOO_LARGE = -17,     /* one write is over the node's limit */
    CHXA_ERR_URI_TOO_LONG = -18,       /* the statement is over the node's limit */
    CHXA_ERR_HEADERS_TOO_LARGE = -19,  /* not seen through this library */
    CHXA_ERR_TARGET_NOT_FOUND = -20,   /* the table does not exist */
    CHXA_ERR_TARGET_UNSUPPORTED = -21, /* this kind of table cannot be written in a transaction */
    /* a materialized view of the table cannot get the rows; the message names it. See views_skip */
    CHXA_ERR_TARGET_HAS_VIEWS = -22,
    /* ClickHouse refused the rows; its own text is in the message */
    CHXA_ERR_CLICKHOUSE_REJECTED = -23,
    CHXA_ERR_CLICKHOUSE_UNAVAILABLE = -24, /* the node's ClickHouse cannot be reached */
    CHXA_ERR_CLICKHOUSE_UNKNOWN = -25,     /* ClickHouse's answer was lost */
    /* the coordination store cannot be reached; nothing was changed */
    CHXA_ERR_STORE_UNAVAILABLE = -26,
    CHXA_ERR_STORE_UNKNOWN = -27, /* the coordination store's answer was lost */
    CHXA_ERR_BUSY = -28,          /* a limit of the node is reached */
    CHXA_ERR_NOT_READY = -29,     /* the node is starting, stopping, or has no store */
    /* the commit cannot finish now; the node retries it */
    CHXA_ERR_BLOCKED = -30,
    CHXA_ERR_IO_FAILED = -31,            /* a file operation of the node failed */
    CHXA_ERR_INTERNAL = -32,             /* an internal error of chxad */
    CHXA_ERR_NO_MEMORY = -33,            /* out of memory, here or at the node */
    CHXA_ERR_INVALID_RECORD = -34,       /* the node cannot read a stored record */
    CHXA_ERR_CANCELLED = -35,            /* cancelled before it changed anything */
    CHXA_ERR_STORE_CONFLICT = -36,       /* another request changed the record first */
    CHXA_ERR_EXPECTATION_FAILED = -37,   /* not seen through this library */
    CHXA_ERR_UNSUPPORTED_ENCODING = -38, /* the body's Content-Encoding is not supported */
    CHXA_ERR_PARTS_LOST = -39,           /* staged rows are missing on disk: roll back and replay */
    CHXA_ERR_OWNER_ALIVE = -40,          /* abandon only: the owner is running, so end it there */
    /* rows of acknowledged batched writes are lost: roll back and replay */
    CHXA_ERR_ROLLBACK_ONLY = -41,
    CHXA_ERR_UNAUTHENTICATED = -42,
    CHXA_ERR_ACCESS_DENIED = -43,
    /* a node that the transaction needs for a shard cannot be reached: try again */
    CHXA_ERR_MEMBER_UNAVAILABLE = -44,
    /* a node relayed the request, and the owner did not answer: send it again */
    CHXA_ERR_OWNER_UNAVAILABLE = -45,
    /* rows are outside the partitions that the transaction overwrites */
    CHXA_ERR_OUTSIDE_OVERWRITE = -46,
    CHXA_ERR_EMPTY_RELOAD = -47,
    CHXA_ERR_REPEATED = -48,

    /* no connection to any node that could serve this; nothing was sent */
    CHXA_ERR_UNREACHABLE = -100,
    CHXA_ERR_LOST = -101,       /* sent, but no complete answer came before the deadline */
    CHXA_ERR_PENDING = -102,    /* the operation is still running (202): retry, or chxa_get */
    CHXA_ERR_BAD_ANSWER = -103, /* the answer is not from chxad (a proxy? a wrong port?) */
    CHXA_ERR_REDIRECTS = -104,  /* more redirects than redirects_max */
    CHXA_ERR_MISUSE = -105, /* calls in the wrong order; the message says which. Nothing was sent */
    /* the sink's state is damaged, belongs to another sink, or has an unknown version */
    CHXA_ERR_STATE_REFUSED = -106,
    /* a transaction that must be committed was rolled back: a person must look */
    CHXA_ERR_ROLLED_BACK = -107,
    /* committed, but an operator gave up rows: chxa show says which */
    CHXA_ERR_HEURISTIC = -108,
    /* this handle failed before and cannot go on; the message repeats why */
    CHXA_ERR_FAILED_BEFORE = -109,
    CHXA_ERR_UNKNOWN_CODE = -110, /* the node reports an error that this library does not know */
    /* 401 or 403: the node, or a proxy in front of it, refuses our credentials */
    CHXA_ERR_CREDENTIALS = -111,
};

/* Whether the operation happened, as far as the answers tell. */
enum chxa_outcome {
    /* on success it happened, on failure it did not; HEURISTIC: it happened without some rows */
    CHXA_OUTCOME_KNOWN = 0,
    CHXA_OUTCOME_UNKNOWN = 1 /* it may have happened: check or retry, never assume */
};

/* A transaction's state: proto/states.def. In doubt: PREPARED, COMMITTING, ABORTING. Final:
 * COMMITTED, ABORTED. */
enum chxa_txn_state {
    CHXA_STATE_UNKNOWN = 0,     /* no such transaction, or the answer does not say */
    CHXA_STATE_INITIALIZED = 1, /* open for writes; a time-out aborts it */
    CHXA_STATE_PREPARED = 2,    /* rows are durable and wait for the decision; no time-out */
    CHXA_STATE_COMMITTING = 3,  /* decided: commit; cannot be undone */
    CHXA_STATE_COMMITTED = 4,   /* every row is in its table */
    CHXA_STATE_ABORTING = 5,    /* decided: rollback */
    CHXA_STATE_ABORTED = 6      /* no row was published */
};

#define CHXA_XID_BYTES_MAX     280u  /* longest xid, sink name or write id, without the NUL */
#define CHXA_URL_BYTES_MAX     1024u /* longest URL of a node, without the NUL */
#define CHXA_MESSAGE_BYTES_MAX 4095u /* a longer message loses its middle */

/* How a call ended. Plain data without pointers: copy it as you like. */
struct chxa_error {
    int code; /* what the call returned */
    enum chxa_outcome outcome;
    bool retryable;            /* the same call may succeed later */
    int http_status;           /* from the last answer; 0: there was none */
    int xa_code;               /* what an xa_ function returns for it: XA_OK, XAER_..., XA_RB... */
    enum chxa_txn_state state; /* the transaction's, if the answer has it; else UNKNOWN */
    unsigned attempts;         /* requests made, redirects not counted */
    char owner_url[CHXA_URL_BYTES_MAX + 1]; /* the owner, when the answer says; else "" */
    /* for people: the node's message, or what failed at each node that was tried */
    char message[CHXA_MESSAGE_BYTES_MAX + 1];
};

/* These never fail, and return static strings. The name is as in the JSON: "NOT_OWNER". An unlisted
 * code is "UNKNOWN_CODE". */
CHXA_API const char *chxa_error_name(int code);
/* One sentence in English. */
CHXA_API const char *chxa_error_text(int code);
/* "Prepared"; "Unknown" for anything unlisted. */
CHXA_API const char *chxa_state_name(enum chxa_txn_state state);

/* ---- client ---------------------------------------------------------------------------------- */

struct chxa_client;

/* Chooses the node for each new transaction. The client balances the load itself. */
enum chxa_write_mode {
    CHXA_WRITE_RANDOM = 0,      /* any node, evenly */
    CHXA_WRITE_ROUND_ROBIN = 1, /* one after the other, from a random first one */
    CHXA_WRITE_FIRST = 2 /* the first in the list; the others only when it cannot be reached */
};

/* Zeroed by chxa_client_options_init, except for the defaults given here. Times are from 1 ms to a
 * day. */
struct chxa_client_options {
    const char *const *urls; /* nodes: "http://10.0.0.1:8124" or https, no path; at least one */
    size_t n_urls;           /* at most 64 */
    enum chxa_write_mode write_mode;
    unsigned connect_timeout_ms; /* 3000; per attempt */
    /* 60000; per attempt without an upload, until the answer is complete */
    unsigned request_timeout_ms;
    unsigned stall_timeout_ms; /* 60000; longest pause of an upload */
    /* 120000; per call, including retries, unless the call takes its own deadline. It never stops
     * an upload that makes progress: for chxa_write_from and streams, it restarts when the first
     * upload ends. */
    unsigned deadline_ms;
    unsigned redirects_max; /* 3, at most 50; per attempt */
    /* 0: no limit, or at most 10000; connections open at once. A call waits for one until its
     * deadline, then fails with UNREACHABLE. Each stream holds one while it sends */
    unsigned connections_max;
    const char *user;     /* ClickHouse user, without a colon; NULL: `default` */
    const char *password; /* or NULL; kept in memory only, and wiped when the client is closed */
    const char *bearer_token; /* "Authorization: Bearer …" instead; or NULL */
    /* trusted CAs (PEM) instead of the system's; or NULL. Certificates are always verified */
    const char *ca_file;
    const char *cert_file;  /* client certificate, PEM; or NULL */
    const char *key_file;   /* its key, PEM; or NULL */
    const char *user_agent; /* put before "libchxa/…"; or NULL */
};

CHXA_SIZED void chxa_client_options_init(struct chxa_client_options *options);

/*
 * Makes a client. Sends nothing. It checks every option and copies the strings. TLS files are read
 * when a connection is made: if one is wrong, the call that connects fails with UNREACHABLE, not
 * retryable.
 * Credentials are sent only to these URLs, and to the owners that these nodes or the caller name. A
 * request is never downgraded from https to http.
 * Errors: only INVALID_REQUEST (the message names the option) and NO_MEMORY.
 */
CHXA_SIZED CHXA_MUST_CHECK int chxa_client_open(const struct chxa_client_options *options,
                                                struct chxa_client **ret_client,
                                                struct chxa_error *error);

/* Frees the client; NULL is allowed. Free its transactions, streams and sinks first. Preserves
 * errno. */
CHXA_API void chxa_client_close(struct chxa_client *client);

/* ---- transactions ---------------------------------------------------------------------------- */

/* A handle for writing in one open transaction. XA calls this a started transaction branch. */
struct chxa_txn;

/* All zero is the default. */
struct chxa_start_options {
    /* total time while Initialized; 0: the node's setting, which is also the maximum */
    uint64_t timeout_ms;
    const char *sink; /* the writer this belongs to (PROTOCOL.md, Sinks); or NULL */
    /* must grow with each start of the sink; after a newer start, writes fail with FENCED */
    uint64_t epoch;
    const char *meta; /* JSON text kept in the record, such as source offsets; or NULL */
    /*
     * If true, the node joins small writes into few INSERTs and answers before ClickHouse has read
     * the rows. This is much faster. If ClickHouse refuses rows, or the node or ClickHouse restarts
     * before the prepare, a later write, the prepare or the one-phase commit fails with
     * ROLLBACK_ONLY. After the prepare the rows are as safe as always (PROTOCOL.md, Batching)
     */
    bool batch;
    /* replicas that must have the rows before a commit succeeds; 0: none. The node remembers it
     * for every commit of this transaction (see chxa_commit_quorum) */
    unsigned quorum;
    /* if not 0, the prepare merges the staged rows, so that each partition appears in one step
     * (visibility.md) */
    size_t compact;
    /* 2: the prepared rows are also on a second machine, and outlive the owner's (copies.md). 1: they
     * are not. 0: the node's setting */
    unsigned copies;
    /* 1: prepare with one copy while there is no second node. 0: the node's setting, which is the
     * same as copies by default */
    unsigned copies_min;
};

/*
 * Begins a transaction at a node that write_mode chooses. The handle stays with that node. options
 * may be NULL. xid NULL: the library makes an id from 128 random bits. Never use an id for two
 * transactions.
 * If the answer is lost, the library repeats the begin at the same node. If no node was reached, it
 * tries the next one. It also leaves a node that has gone down, if the next one shares its store.
 * Errors: FENCED (the sink has a newer epoch), WRONG_STATE (the id exists in another state, or
 * another writer began it). If the outcome is unknown, an empty transaction may remain, which its
 * time-out ends.
 * Free the handle with chxa_txn_free. (PROTOCOL.md, States; Sinks.)
 */
CHXA_SIZED CHXA_MUST_CHECK int chxa_start(struct chxa_client *client, const char *xid,
                                          const struct chxa_start_options *options,
                                          struct chxa_txn **ret_txn, struct chxa_error *error);

/*
 * Continues an Initialized transaction that somebody else began (XA: TMJOIN, TMRESUME). Changes
 * nothing at the node.
 * Errors: TXN_NOT_FOUND, WRONG_STATE (error->state has the state). Free the handle with
 * chxa_txn_free.
 */
CHXA_API CHXA_MUST_CHECK int chxa_join(struct chxa_client *client, const char *xid,
                                       struct chxa_txn **ret_txn, struct chxa_error *error);

/*
 * Like chxa_join, but for a transaction in any state, to check whether it contains a write. Send
 * the write again with its write_id, statement and body:
 * - success with ret_written->replay: the transaction has it, and nothing was staged;
 * - WRITE_ID_REUSED: it has this write_id with another statement or body;
 * - WRONG_STATE: it does not have it. (If the transaction is Initialized, the write is staged
 *   instead.)
 */
CHXA_API CHXA_MUST_CHECK int chxa_replay(struct chxa_client *client, const char *xid,
                                         struct chxa_txn **ret_txn, struct chxa_error *error);

/* Valid as long as the handle. If a write finds that the owner moved, the URL changes in place. */
CHXA_API const char *chxa_txn_xid(const struct chxa_txn *txn);
CHXA_API const char *chxa_txn_owner_url(const struct chxa_txn *txn);

/*
 * Gives ClickHouse settings to the later writes and streams of this handle, each as "name=value".
 * They replace the earlier ones; n 0 removes them. Sends nothing: a write fails with SETTING_REFUSED
 * or CLICKHOUSE_REJECTED if one is not allowed. "views=apply" lets a reload only add rows to the tables of views.
 * Errors: INVALID_REQUEST, which changes nothing; MISUSE (the handle was ended, or has open streams).
 */
CHXA_API CHXA_MUST_CHECK int chxa_txn_set_settings(struct chxa_txn *txn,
                                                   const char *const *settings, size_t n,
                                                   struct chxa_error *error);

/* What one write staged. */
struct chxa_written {
    uint64_t seq; /* order within the transaction, from 1 */
    /* stored rows, without those of materialized views; engines that sum or replace rows may store
     * fewer than were sent */
    uint64_t rows;
    uint64_t bytes; /* of the parts, on disk */
    uint64_t parts;
    bool replay; /* the transaction had this write already; nothing was staged */
    /* the node has the body but has not staged it yet, so the numbers are 0
     * (chxa_start_options.batch) */
    bool batched;
};

/*
 * Writes rows: all of them, or none.
 * query is the head of an INSERT ("INSERT INTO db.t FORMAT TSV"), data are the rows in that format.
 * write_id NULL: the library makes one, so that its own retries are harmless. Give one to make your
 * retries harmless, too. The table's materialized views get the rows in the same transaction; with
 * views_skip they never see them. ret_written may be NULL.
 * With chxa_start_options.batch, CHXA_OK means that the node has the body. The rows may still be
 * refused: a later call then fails with ROLLBACK_ONLY.
 * An INSERT … SELECT has no data. The call then waits as long as the transaction lasts.
 * A DELETE FROM … WHERE … has no data either, and takes effect at the commit (load-again.md).
 * Errors:
 * - statement: INVALID_QUERY, SETTING_REFUSED, URI_TOO_LONG;
 * - table: TARGET_NOT_FOUND, TARGET_UNSUPPORTED, TARGET_HAS_VIEWS;
 * - rows: CLICKHOUSE_REJECTED, BODY_TOO_LARGE, BODY_TRUNCATED, WRITE_ID_REUSED;
 * - the transaction takes no more writes: FENCED, WRONG_STATE, TXN_NOT_FOUND, ROLLBACK_ONLY;
 * - MISUSE: the handle was ended.
 * After a failure with a known outcome the transaction is unchanged: continue, or roll back. If the
 * outcome is unknown, roll back. (PROTOCOL.md, Writing; Batching.)
 */
CHXA_API CHXA_MUST_CHECK int chxa_write(struct chxa_txn *txn, const char *query, const void *data,
                                        size_t data_bytes, const char *write_id, bool views_skip,
                                        struct chxa_written *ret_written, struct chxa_error *error);

/* Puts up to `room` bytes of a body into `buffer`. Returns their number, 0 at the end, or -1 to
 * cancel the write, which then stages nothing. May block. Runs on the thread that called
 * chxa_write_from, and must not use the same handle. */
typedef ptrdiff_t chxa_read_function(void *context, void *buffer, size_t room);
/* Rewinds to the first byte. Returns 0, or -1 on failure. */
typedef int chxa_rewind_function(void *context);

/*
 * chxa_write for a body of any length, which is never in memory as a whole.
 * content_encoding names the compression of the bytes ("gzip", "deflate", "zstd", "lz4", "br"), or
 * is NULL. The node refuses compressed data that ends too early. `context` is passed to both
 * functions, and is not used after the call. `rewind` may be NULL; the library then sends the body
 * only once. If the answer is lost, it asks the node for the write_id. This does not work for a
 * batched write: the result is LOST with an unknown outcome. The library cannot compare the content
 * then, so never use a write_id for two different bodies.
 * Errors: those of chxa_write, and CANCELLED if `read` returned -1.
 */
CHXA_API CHXA_MUST_CHECK int chxa_write_from(struct chxa_txn *txn, const char *query,
                                             chxa_read_function *read, chxa_rewind_function *rewind,
                                             void *context, const char *content_encoding,
                                             const char *write_id, bool views_skip,
                                             struct chxa_written *ret_written,
                                             struct chxa_error *error);

/*
 * Makes the commit replace partitions of a table by all the transaction's rows for it, written before
 * or after this call (overwrite.md). The user needs ALTER DELETE.
 * table: as in a statement, such as "shop.orders".
 * partitions: ids with commas between them, such as "20261225,20261226"; "written" for those that the
 * transaction has rows for; or "all".
 * views: what happens to the tables of its materialized views: "overwrite", "apply" or "skip". NULL
 * only for a table without views. With "skip", give views_skip to the writes too.
 * It is a write without rows, with the write_id and the errors of chxa_write. From now on a write, a
 * prepare or a commit may also fail with OUTSIDE_OVERWRITE. The latter two fail with EMPTY_RELOAD if a
 * named partition has rows and gets none, unless chxa_txn_set_settings gave this call "allow_empty=1".
 */
CHXA_API CHXA_MUST_CHECK int chxa_overwrite(struct chxa_txn *txn, const char *table,
                                            const char *partitions, const char *views,
                                            const char *write_id, struct chxa_error *error);

/* Ends writing through this handle. Sends nothing. Close its streams first, else MISUSE. Afterwards
 * the handle only serves chxa_txn_xid, chxa_txn_owner_url and chxa_txn_free; other calls return
 * MISUSE. */
CHXA_API CHXA_MUST_CHECK int chxa_end(struct chxa_txn *txn, struct chxa_error *error);

/* Frees the handle. The transaction stays as it is. NULL is allowed. */
CHXA_API void chxa_txn_free(struct chxa_txn *txn);

/*
 * The following calls take an id, because after a restart you have nothing else. owner_url is what
 * chxa_txn_owner_url returned, or NULL to ask the nodes in turn. Redirects are followed in both
 * cases. You may repeat all of these calls, from any thread and any process. deadline_ms 0: the
 * client's setting. (PROTOCOL.md, Committing; Waiting; Which node.)
 */

/*
 * Prepares: after CHXA_OK the rows survive crashes and power cuts, and no time-out ends the
 * transaction.
 * meta (JSON text, such as source offsets) replaces the meta of chxa_start in the same atomic step.
 * NULL keeps the old meta.
 * The client tells the node how many of its writes were answered, as a one-phase commit does. A node
 * that has fewer answers PARTS_LOST.
 * Errors: SCHEMA_CHANGED, TOO_MANY_PARTS, PARTS_LOST, ROLLBACK_ONLY, FENCED: roll back.
 * WRONG_STATE, TXN_NOT_FOUND. PENDING: the node is still preparing, so repeat. If the outcome is
 * unknown, the transaction may be Prepared: repeat, or roll back.
 */
CHXA_API CHXA_MUST_CHECK int chxa_prepare(struct chxa_client *client, const char *xid,
                                          const char *owner_url, const char *meta,
                                          uint64_t deadline_ms, struct chxa_error *error);

/*
 * Commits a Prepared transaction. After CHXA_OK every row is in its table. With one_phase it also
 * commits an Initialized one, and may then fail as chxa_prepare does. Without one_phase that is
 * WRONG_STATE, and nothing is done; the library asks for the state first.
 * - BLOCKED, PENDING: not finished; the node continues by itself. Repeat to wait for the end.
 * - LOST, UNREACHABLE, everything retryable: repeat until another answer comes. Never assume that
 *   it failed.
 * - TXN_NOT_FOUND: never begun, or finished and forgotten. The sink's last commit helps to tell
 *   (PROTOCOL.md, "Not found is not rolled back").
 * - ROLLED_BACK: it was rolled back, and none of its rows are in the tables. A person must look.
 * - HEURISTIC: committed, without rows that an operator gave up. A person must look.
 * For the last two, error->xa_code is XA_HEURRB, XA_HEURMIX or XA_HEURHAZ, which match the
 * heuristic outcomes rolled_back, mixed and hazard.
 */
CHXA_API CHXA_MUST_CHECK int chxa_commit(struct chxa_client *client, const char *xid,
                                         const char *owner_url, bool one_phase,
                                         uint64_t deadline_ms, struct chxa_error *error);

/*
 * chxa_commit that also waits until `quorum` replicas have the rows; 0: only for the quorum of
 * chxa_start_options, if any. PENDING: too few have them so far. The commit is decided all the
 * same, so repeat the call, and do not write the rows again.
 */
CHXA_API CHXA_MUST_CHECK int chxa_commit_quorum(struct chxa_client *client, const char *xid,
                                                const char *owner_url, bool one_phase,
                                                unsigned quorum, uint64_t deadline_ms,
                                                struct chxa_error *error);

/*
 * Rolls back. A transaction that no node knows needs no rollback: CHXA_OK with error->state
 * UNKNOWN. (It was never begun, or was committed or rolled back and then forgotten.)
 * reason is an operator's note for the record: one line of 1-1024 bytes, or NULL.
 * Errors: WRONG_STATE if it is Committing or Committed. PENDING, LOST: repeat.
 */
CHXA_API CHXA_MUST_CHECK int chxa_rollback(struct chxa_client *client, const char *xid,
                                           const char *owner_url, const char *reason,
                                           uint64_t deadline_ms, struct chxa_error *error);

/* Removes the record of a finished transaction. A late retry then gets TXN_NOT_FOUND. An unknown
 * transaction is CHXA_OK.
 * Errors: WRONG_STATE if it has not finished. LOST: repeat. */
CHXA_API CHXA_MUST_CHECK int chxa_forget(struct chxa_client *client, const char *xid,
                                         struct chxa_error *error);

/* What a node knows of a transaction. */
struct chxa_txn_record {
    char *xid;
    enum chxa_txn_state state;
    char *owner; /* node name */
    char *owner_url;
    char *sink;     /* or NULL */
    uint64_t epoch; /* of the sink */
    char *meta;     /* JSON text, or NULL */
    /* why it is in this state, is blocked, or (not in lists) can only be rolled back; or NULL */
    char *reason;
    bool blocked;   /* something blocks its commit; reason says what */
    bool heuristic; /* Committed, but some rows were given up, or may be missing */
    int64_t created_ms;
    int64_t changed_ms; /* when state last changed */
    uint64_t writes;    /* 0 in lists; a finished batch counts as one */
    uint64_t rows;      /* 0 in lists */
};

/* Reads the record of a transaction, from any node. TXN_NOT_FOUND: never begun, or finished and
 * forgotten. Free the record with chxa_record_free, which allows NULL. */
CHXA_API CHXA_MUST_CHECK int chxa_get(struct chxa_client *client, const char *xid,
                                      struct chxa_txn_record **ret_record,
                                      struct chxa_error *error);
CHXA_API void chxa_record_free(struct chxa_txn_record *record);

/*
 * Lists the transactions of the whole cluster, oldest first. query selects them, with the
 * parameters of GET /v1/transactions: "state=Prepared&sink=job.3"; NULL: all. Changes nothing.
 * Transactions that begin or end during the call may be missing. If none match, *ret_n is 0 and
 * *ret_records may be NULL. More than a million are refused with INVALID_REQUEST. Free the list
 * with chxa_records_free, which allows NULL and 0.
 */
CHXA_API CHXA_MUST_CHECK int chxa_recover(struct chxa_client *client, const char *query,
                                          struct chxa_txn_record **ret_records, size_t *ret_n,
                                          struct chxa_error *error);
CHXA_API void chxa_records_free(struct chxa_txn_record *records, size_t n);

/*
 * Sends any request of the REST interface, for tools. It chooses the node, follows redirects, sends
 * credentials and retries like all other calls, but does not retry BLOCKED.
 * method is GET, PUT, POST or DELETE. path begins with '/' and is already percent-encoded. base_url
 * NULL: any node. body is JSON, or NULL.
 * error->http_status has the status of the answer. *ret_body has its body, also that of an error,
 * NUL-terminated; free it with chxa_free. *ret_body is always set: to NULL if there was no answer.
 * ret_body_bytes may be NULL.
 * Returns CHXA_OK for 2xx, also for 202; else the code of the error. BAD_ANSWER: a 2xx for a path
 * below /v1/ that is not a JSON object.
 */
CHXA_API CHXA_MUST_CHECK int chxa_request(struct chxa_client *client, const char *base_url,
                                          const char *method, const char *path, const char *body,
                                          char **ret_body, size_t *ret_body_bytes,
                                          struct chxa_error *error);
/* Frees memory that a call of this library returned. NULL is allowed. */
CHXA_API void chxa_free(void *memory);

/* ---- streaming write ------------------------------------------------------------------------- */

/* A stream turns many small batches into few INSERTs. It keeps one chunked upload open and appends
 * batches to it. At a limit the upload ends and becomes one write, all or nothing. The next append
 * begins another. A timer also ends an upload that gets no more rows. */
struct chxa_stream;

/* Zeroed by chxa_stream_options_init, except for the defaults given here. 0 switches a limit
 * off. */
struct chxa_stream_options {
    /* head of an INSERT. The format must allow batches to be joined: TSV, CSV, JSONEachRow,
     * RowBinary, Native and the like; not JSON, Parquet or any *WithNames */
    const char *query;
    uint64_t bytes_max; /* 256 MiB; the batch that reaches it is the last of its write */
    uint64_t rows_max;  /* 0 */
    /* 1000; a write without a new batch for this long ends. Keep it below 30 s, after which
     * ClickHouse 26 gives up on an idle body */
    unsigned idle_ms;
    unsigned age_ms; /* 0; a write older than this ends */
    bool views_skip; /* the table's materialized views never see the rows */
    /* 16 MiB; a write up to this size is kept in memory and retried if that may help. If a longer
     * one fails, the stream fails (FAILED_BEFORE) */
    uint64_t replay_bytes;
};

CHXA_SIZED void chxa_stream_options_init(struct chxa_stream_options *options);

/*
 * Opens a stream. Nothing is sent before the first append, which also starts the stream's own
 * thread. That thread blocks all signals. A transaction may have several streams, for one table or
 * several. Each needs a connection of its own while it sends.
 * Errors: INVALID_REQUEST, INVALID_QUERY (batches in this format cannot be joined), MISUSE (the
 * handle was ended).
 */
CHXA_SIZED CHXA_MUST_CHECK int chxa_stream_open(struct chxa_txn *txn,
                                                const struct chxa_stream_options *options,
                                                struct chxa_stream **ret_stream,
                                                struct chxa_error *error);

/*
 * Appends a batch of whole rows. Blocks while the node is slower than you. The data are sent or
 * copied before it returns. `rows` is their number, for rows_max; it may be 0. In TSV, TSKV and CSV
 * the last row must end with a newline, else INVALID_REQUEST, and nothing was taken.
 * CHXA_OK does not mean that the batch is staged. It is staged when a later append, flush or close
 * has returned CHXA_OK after its write ended. If the timer ends a write and that write fails, the
 * next call returns the error; no error is lost.
 * If an error is not retryable, or the stream could not repeat the write, the stream has failed:
 * every later call returns FAILED_BEFORE. The rows of that write are not staged. Roll the
 * transaction back and replay.
 */
CHXA_API CHXA_MUST_CHECK int chxa_stream_append(struct chxa_stream *stream, const void *batch,
                                                size_t batch_bytes, uint64_t rows,
                                                struct chxa_error *error);

/* Ends the current write and waits for its answer. After CHXA_OK everything you appended is staged.
 * With chxa_start_options.batch, a short write may only have been received (see chxa_write); a
 * stream gains nothing from batching. */
CHXA_API CHXA_MUST_CHECK int chxa_stream_flush(struct chxa_stream *stream,
                                               struct chxa_error *error);

/* What a stream has done so far. */
struct chxa_stream_totals {
    uint64_t writes;  /* that succeeded */
    uint64_t rows;    /* of those writes, as you told chxa_stream_append */
    uint64_t bytes;   /* of their bodies */
    uint64_t retries; /* of all writes */
};
CHXA_API void chxa_stream_totals(const struct chxa_stream *stream,
                                 struct chxa_stream_totals *ret_totals);

/* Flushes the stream and frees it, whatever it returns. NULL is CHXA_OK. */
CHXA_API CHXA_MUST_CHECK int chxa_stream_close(struct chxa_stream *stream,
                                               struct chxa_error *error);

/* Cancels the current write, which then stages nothing, and frees the stream. Takes up to two
 * seconds. NULL is allowed. */
CHXA_API void chxa_stream_abort(struct chxa_stream *stream);

/* ---- sink ------------------------------------------------------------------------------------ */

/*
 * An exactly-once writer for a program that makes checkpoints. It has five stages: open (restore),
 * write, snapshot, notify, close. One transaction takes the rows; it begins with the first of them.
 * Others are prepared and wait until their checkpoints complete.
 * Their ids are <name>:<epoch>:<number>:<random>. The node's idle_timeout_ms must be longer than
 * the time between two checkpoints.
 *
 * Every row arrives exactly once if you keep three rules:
 * - After a restart, replay the source from the position of the restored checkpoint.
 * - Store the state bytes with that checkpoint, and pass them to chxa_sink_open.
 * - Call chxa_sink_notify_complete only for completed checkpoints.
 */
struct chxa_sink;

/* Zeroed by chxa_sink_options_init, except for the defaults given here. */
struct chxa_sink_options {
    const char *name; /* the writer's job and subtask, "orders.3"; an id of 1-200 characters */
    struct chxa_stream_options stream; /* the statement, and the limits of a write */
    /* for the open transaction; 0: the node's setting. Must exceed the longest checkpoint */
    uint64_t timeout_ms;
    /* 1000, at most 10000; prepared transactions that may wait. Beyond that, snapshot returns
     * BUSY */
    unsigned pending_max;
    unsigned quorum;             /* 0; replicas that must have the rows before a commit succeeds */
    uint64_t commit_deadline_ms; /* 120000; per notify, or for the commits in open */
    /* 0: the library chooses the epoch of this start, which is best. One that you give must be above
     * the state's, and the sink then keeps a transaction open at all times */
    uint64_t epoch;
    unsigned copies, copies_min; /* 0; as in chxa_start_options */
};

CHXA_SIZED void chxa_sink_options_init(struct chxa_sink_options *options);

/*
 * Starts a writer. `state` is what the last successful snapshot returned, restored from your
 * checkpoint; NULL and 0 for the first start.
 * It takes a new epoch, which fences older instances of this writer. Then it commits the prepared
 * transactions that the state lists, and rolls back everything else that this sink has open at any
 * node. write_mode chooses the node for the transactions of this start, and another node of its
 * cluster if that goes down. Rows that an operator gave up meanwhile are not reported here, or the
 * job could never start: `chxa show` lists them.
 * Errors:
 * - STATE_REFUSED: the state is damaged or belongs to another sink, or the sink has committed
 *   something newer, so that rows would be written twice;
 * - FENCED: another instance started at the same time, and has taken over;
 * - ROLLED_BACK, TXN_NOT_FOUND: a listed transaction was rolled back, or no node knows it and it
 *   was not committed. Its rows are missing;
 * - BLOCKED, PENDING, LOST, UNREACHABLE: not everything is committed yet. Call again with the same
 *   state;
 * - INVALID_REQUEST, INVALID_QUERY: an option is wrong.
 * After an error there is nothing to close.
 */
CHXA_SIZED CHXA_MUST_CHECK int chxa_sink_open(struct chxa_client *client,
                                              const struct chxa_sink_options *options,
                                              const void *state, size_t state_bytes,
                                              struct chxa_sink **ret_sink,
                                              struct chxa_error *error);

/*
 * Writes a batch of whole rows into the open transaction, or begins one. Works like
 * chxa_stream_append, and has its errors and those of chxa_start.
 * MISUSE: the last snapshot failed. Repeat that first; the sink is unchanged. After any other
 * failure the sink has failed (FAILED_BEFORE): restart from the last checkpoint. Commits still
 * work.
 */
CHXA_API CHXA_MUST_CHECK int chxa_sink_write(struct chxa_sink *sink, const void *batch,
                                             size_t batch_bytes, uint64_t rows,
                                             struct chxa_error *error);

/*
 * Call this at the checkpoint's barrier. It ends the write, prepares the transaction with `meta`
 * (as chxa_prepare; or NULL), and returns the state to store with the checkpoint. The state has
 * about 60 bytes, and an id for each pending transaction. It is versioned and the same on every
 * machine. Free *ret_state with chxa_free.
 * Checkpoint numbers must grow, else INVALID_REQUEST. If no rows came since the last snapshot,
 * nothing is prepared and meta is not stored; you still get a state.
 * Errors: those of chxa_stream_flush and chxa_prepare. BUSY: pending_max checkpoints wait, so
 * notify first. After a failure, repeat the snapshot with the same number. If you get
 * FAILED_BEFORE, restart.
 */
CHXA_API CHXA_MUST_CHECK int chxa_sink_snapshot(struct chxa_sink *sink, uint64_t checkpoint,
                                                const char *meta, void **ret_state,
                                                size_t *ret_state_bytes, struct chxa_error *error);

/*
 * Call this when a checkpoint is complete. It commits the checkpoint's transaction, and those of
 * earlier checkpoints that still wait, in order. Unknown and already committed checkpoints are
 * CHXA_OK.
 * Errors: those of chxa_commit. A transaction that could not be committed stays pending, and the
 * next notify retries it. HEURISTIC is reported once, and does not keep the later transactions from
 * being committed; if one of them fails as well, the next notify reports that (chxa_sink_pending).
 * Works even after the sink has failed.
 * An aborted checkpoint needs no call: its transaction is committed with the next one that
 * completes.
 */
CHXA_API CHXA_MUST_CHECK int chxa_sink_notify_complete(struct chxa_sink *sink, uint64_t checkpoint,
                                                       struct chxa_error *error);

/* The number of prepared transactions that wait for their checkpoints. */
CHXA_API size_t chxa_sink_pending(const struct chxa_sink *sink);
CHXA_API uint64_t chxa_sink_epoch(const struct chxa_sink *sink);

/* Rolls back the open transaction, and frees the sink, whatever it returns. Takes up to ten
 * seconds. Prepared transactions stay for the next chxa_sink_open. An error only means that the
 * open transaction is left to its time-out. NULL is CHXA_OK. */
CHXA_API CHXA_MUST_CHECK int chxa_sink_close(struct chxa_sink *sink, struct chxa_error *error);

/* What a sink committed last (GET /v1/sinks/{sink}). Useful if the transaction's meta has the
 * source offsets. */
struct chxa_checkpoint {
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "" : nothing committed yet */
    uint64_t epoch;                   /* the sink's newest; 0: unknown sink */
    char *meta;                       /* JSON text, or NULL; free with chxa_free */
};
/* Asks any node. Changes nothing. A sink that was never used is CHXA_OK with epoch 0. */
CHXA_API CHXA_MUST_CHECK int chxa_sink_last_committed(struct chxa_client *client, const char *name,
                                                      struct chxa_checkpoint *ret_checkpoint,
                                                      struct chxa_error *error);

#define CHXA_ALL_OTHERS SIZE_MAX

/*
 * Recovers a sink without its state, as chxa_sink_open does first. It fences older epochs of
 * `name`, commits the transactions in `commit`, and rolls back everything else that older epochs
 * have open, at every node. You may repeat it. (POST /v1/sinks/{sink}/recover.)
 * To roll back everything else, pass CHXA_ALL_OTHERS as n_rollback. A writer that does not know all
 * prepared transactions of the sink, as after a job was rescaled, lists what to roll back instead.
 * Those in neither list then stay as they are. PROTOCOL.md, "A job that was rescaled", describes
 * every step. Each list has at most 10 000 ids.
 * Errors:
 * - FENCED: a newer epoch exists, and nothing was done; or a transaction in `commit` was never
 *   prepared;
 * - ROLLED_BACK: a transaction in `commit` was rolled back;
 * - TXN_NOT_FOUND: no node knows a transaction in `commit` (PROTOCOL.md, Sinks, says when it is
 *   committed);
 * - INVALID_REQUEST: a listed transaction belongs to another sink;
 * - WRONG_STATE: a transaction in `rollback` is committed;
 * - PENDING, LOST, UNREACHABLE, everything retryable: not all have ended yet. Repeat.
 * After one of the first five, the other transactions may or may not have ended.
 */
CHXA_API CHXA_MUST_CHECK int chxa_sink_recover(struct chxa_client *client, const char *name,
                                               uint64_t epoch, const char *const *commit,
                                               size_t n_commit, const char *const *rollback,
                                               size_t n_rollback, uint64_t deadline_ms,
                                               struct chxa_error *error);

#ifdef __cplusplus
}
#endif

#include "sized.h"

#endif
