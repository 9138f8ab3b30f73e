/* SPDX-License-Identifier: Apache-2.0
 *
 * session/ runs transactions in SQL: it binds a caller's session to a transaction, and carries out
 * what sql_rules.h says of each statement. A marker file keeps the binding across a restart
 * (staging/session_marker.h). What the session holds in ClickHouse is callers/session.h's subject.
 *
 * Each request of a session has a *turn*:
 *
 *   open ──> (take, if it is bound) ──> run ──> (staged, or fail) ──> leave
 *
 * One turn at a time has the session's lock, and others are refused. But a ROLLBACK stops the
 * statement that has it, and takes the lock when that has left.
 *
 * Threads: the loop's. Every callback runs exactly once, on a later turn of the loop.
 */
#ifndef CHXA_OP_SESSION_SESSION_H
#define CHXA_OP_SESSION_SESSION_H

#include "base/hash.h"
#include "op/coord.h"
#include "op/session/sql_rules.h"
#include "sql/insert_head.h"

struct session;
struct session_markers;

/* Asks a statement to end soon, with this error. It must not leave its turn during the call. */
struct sql_stop {
    void (*stop)(void *arg, const struct error *why);
    void *arg;
};

/* The caller owns it, and starts with it zeroed. It may read is_bound, and set on_rollback after
 * sql_turn_open. */
struct sql_turn {
    struct sql_stop on_rollback;
    struct coord *coord;
    char key[HASH_HEX_BYTES + 1]; /* "": the request has no session */
    struct binding *binding;      /* or NULL */
    bool is_bound; /* the session was bound or in use when the request came, or that is not known */
    bool is_second, has_lock, has_run;
};

/* Returns true if the node knows its bound sessions. Otherwise it reads them first, without the
 * store, and calls done. If that fails, every session counts as bound. */
bool sql_sessions_load(struct coord *coord, void (*done)(void *arg), void *arg);

/* Starts a request's turn. session_id may be NULL. */
void sql_turn_open(struct sql_turn *turn, struct coord *coord, const struct access_caller *caller,
                   const char *session_id);
/* Locks a bound session. Call it once the caller is logged in. */
void sql_turn_take(struct sql_turn *turn);
/* Ends the turn, and unlocks its session. It touches only memory, and calling it again is
 * harmless. */
void sql_turn_leave(struct sql_turn *turn);

struct sql_request {
    struct txn_statement statement; /* with its verb sorted, if the session is bound */
    const char *advice;             /* for VERB_OTHER: from harmless_ddl_advice */
    struct access_caller *caller;   /* logged in; referenced until the reply */
    const char *named;              /* the xid in a header or a parameter, or NULL */
    bool requires_txn;              /* chxa_txn_required=1 */
    struct txn_options options;     /* beside the statement */
    bool is_implicit; /* after a reconnect, a native client's INSERTs would commit one by one */
    const char *session_id; /* over HTTP; NULL: the session is a native connection */
    /* Why chxad cannot take the statement, or NULL. A BEGIN binds its session all the same. */
    const struct error *cause;
    bool is_stranger; /* the cause is that the login cannot be checked now */
    bool has_changed; /* see session_has_changed */
    bool overwrites;  /* it has chxa_overwrite or chxa_delete */
};

struct sql_reply {
    enum sql_action action; /* SQL_ANSWER, SQL_PASS or SQL_STAGE */
    enum sql_refusal refusal;
    const struct error *error; /* if it is refused; the metrics have counted it */
    const char *xid;           /* the transaction that the statement was about; "": none */
    bool replay;
    uint64_t n_repeats; /* INSERTs that a COMMIT or PREPARE has dropped */
};
/* The reply is valid during the call. */
typedef void sql_cb(void *arg, const struct sql_reply *reply);

/* Runs a statement by the rules of its session. Returns true, without calling done, for a read that
 * may pass. The request is copied. */
bool sql_turn_run(struct sql_turn *turn, const struct sql_request *asked, sql_cb *done, void *arg);
/* True if the session's transaction is open, and was begun with `batch`. */
bool sql_turn_batches(const struct sql_turn *turn);
/* Lets ClickHouse finish those batches now, because a commit is about to follow. */
void sql_turn_end_batches(const struct sql_turn *turn);
/* Counts a write that has succeeded after SQL_STAGE. */
void sql_turn_staged(struct sql_turn *turn, bool overwrites);
/* Fails the session's transaction, because a request that was not a read has failed. The turn must
 * have been taken. The reply has that error. */
void sql_turn_fail(struct sql_turn *turn, const struct error *error, sql_cb *done, void *arg);

/* Returns the created_ms of the session's transaction, or 0 if it has none. */
int64_t sql_turn_created_ms(const struct sql_turn *turn);
/* True if a statement may have a deduplication token in its SETTINGS. A token protects only within its
 * transaction, so the job must have chosen an id, which keeps it from running twice. */
bool sql_turn_takes_token(const struct sql_turn *turn);
/* Fails the session's transaction without a reply, because ClickHouse has refused a statement on a
 * temporary table. */
void sql_turn_abort(struct sql_turn *turn);

/* Finds out whether ClickHouse has transactions of its own. done may be called at once. */
typedef void sql_own_cb(void *arg, int code, struct error *error, bool has_own);
void sql_find_clickhouses_own(struct coord *coord, sql_own_cb *done, void *arg);

/* ---- statements that run at once (at_once.c) ---- */

/* A statement that reads its transaction's changes (op/write/job/own_rows.h). Start with it zeroed. */
struct sql_renamed {
    const char *text; /* to send in the place of the client's; NULL: that one will do */
    struct own_rows *rows;
};
/* Call it when the statement has ended. */
void sql_renamed_clear(struct sql_renamed *renamed);

/* A statement, once its session is known. */
struct sql_write {
    const char *text; /* with as many of its VALUES as have come; NULL: a read that we cannot see */
    const struct insert_head *head; /* only of VERB_INSERT */
    const struct sql_turn *turn;    /* only of a read */
    const struct session *session;
    const struct options *options;
    const char *database; /* the current one */
    const char *xid;      /* of its transaction; "": it has none */
    bool is_bound;
    bool has_external;           /* the request may bring tables */
    struct sql_renamed *renamed; /* is set before the callback; NULL: `text` is not all of it */
    /* To ask the session: on its native connection, or else with this caller and these URL parameters. */
    coord_ask *ask;
    void *ask_arg;
    struct access_caller *caller;
    const struct ch_params *params;
};
/* True if it is no write after all, because its table is, or would have to be, a temporary one. */
bool sql_write_is_temporary(const struct sql_write *write);
/* Checks that such a statement may run at once: it changes only its session, and sees what its
 * transaction has changed. done may be called at once, and may move the error out. The session and the caller must live
 * until then. */
void sql_temporary_check(struct coord *coord, const struct sql_write *write, access_cb *done,
                         void *arg);

/* Returns the transaction whose changes a statement could miss if it were passed on, or that must note
 * what it reads (op/write/job/noted_reads.h); or NULL. Asks nobody. It is the session's own, or the caller's one that the options name. text: as in sql_write. */
const char *sql_read_may_miss(const struct sql_turn *turn, struct access_caller *caller,
                              const struct options *options, const char *text);
/* Checks that such a statement misses nothing, in the way of sql_temporary_check. */
void sql_read_check(struct coord *coord, const struct sql_write *read, access_cb *done, void *arg);

/* A statement of a free session that is no INSERT. */
struct sql_loose {
    const char *text;
    size_t len;
    bool is_whole;      /* otherwise it is a read, and more text follows */
    bool names_txn;     /* so the rules of BEGIN apply, except that it may create something */
    bool needs_txn;     /* an INSERT in its place would be refused, so it may change no row */
    bool has_temporary; /* its session may have temporary tables */
};
enum sql_verdict {
    LOOSE_UNDECIDED, /* more text is needed */
    LOOSE_RUNS,
    LOOSE_IS_WRITE, /* it goes the way of an INSERT, as between BEGIN and COMMIT */
    LOOSE_REFUSED,
};
/* Lets it change rows at once only where an INSERT would. Sets the error if it is refused. */
enum sql_verdict sql_judge_loose(const struct sql_loose *loose, struct error *error);
/* Sets the error for a removal over HTTP that requires a transaction, and has none. */
int sql_refuse_removal(struct error *error);

/* ---- native connections ----
 *
 * Drivers reconnect unasked, and their program then believes that it is still in its transaction.
 * So a bound session outlives its connection, as an *orphan*, for idle_timeout_ms. Meanwhile its user
 * gets no implicit transaction from its address.
 *
 * Nothing tells which connection has replaced the lost one, and pools send ROLLBACK as a routine. So a
 * ROLLBACK or a BEGIN speaks only for its own connection, which *disowns* the orphans so far.
 */

/* Makes a bound session an orphan, because its connection is ending. */
void sql_session_lose(struct coord *coord, const struct access_caller *caller,
                      const char *session_id);
/* Cleans up after the session's connection has closed: rolls back its transaction, unless that is
 * prepared or its COMMIT may succeed, and frees the session, unless it is an orphan. No statement of
 * it may be running. */
void sql_session_close(struct coord *coord, const struct access_caller *caller,
                       const char *session_id);
/* Returns how many orphans there have been since the start. */
uint64_t sql_orphans_count(const struct coord *coord);
/* Checks that a DELETE or TRUNCATE may run without a transaction, like sql_orphans_check. Only an orphan
 * that had one counts, so that a job which deletes before its BEGIN can run again after a crash. */
int sql_orphans_check_removal(const struct coord *coord, const char *login, const char *address,
                              uint64_t n_disowned, struct error *error);
/* Checks that an implicit INSERT may run. WRONG_STATE: the caller may be the client of an orphan
 * after the first n_disowned. */
int sql_orphans_check(const struct coord *coord, const char *login, const char *address,
                      uint64_t n_disowned, struct error *error);
/* Frees the caller's orphan with the id in that error, if there is one. True if it had no transaction, so that
 * nothing is left to roll back. */
bool sql_orphan_free(struct coord *coord, const struct access_caller *caller, const char *id);
/* Frees the caller's orphans whose BEGIN was refused. Call it after a BEGIN has succeeded: that
 * counts as their retry, since their clients got an error. */
void sql_orphans_free_refused(struct coord *coord, const char *login, const char *address);

/* ---- other nodes ----
 *
 * A balancer may send a client to any node. So before a statement that depends on what that client has
 * left elsewhere, the node tells the other live nodes, and waits briefly.
 */

/* Over HTTP, a session gets a BEGIN at the sender, which may be refused. */
#define SQL_NEWS_BOUND "bound"
/* The session is free of the BEGIN with that token. Without a token: of every BEGIN so far. */
#define SQL_NEWS_FREED "freed"
/* The sender has refused a stray INSERT, so the session's transaction can never be whole. */
#define SQL_NEWS_STRAY "stray"

/* The next three are told with forward = true. Without that, jobs at different nodes may share a
 * session_id, and only a ROLLBACK that strays is told as "moved". */

/* Over HTTP, a session that has no transaction at the sender gets a BEGIN or a ROLLBACK. What it has
 * here takes only statements that name it, and is rolled back if an INSERT has not. */
#define SQL_NEWS_MOVED "moved"
/* A native connection begins: see sql_orphans_free_refused. */
#define SQL_NEWS_BEGIN "begin"
/* A native connection has its first implicit INSERT: see sql_orphans_check. */
#define SQL_NEWS_INSERT "insert"

struct sql_news {
    const char *event;
    const char *key;             /* of a session over HTTP */
    const char *node, *token;    /* that has got its BEGIN; and the name of that BEGIN there */
    const char *login, *address; /* of a native connection */
    bool may_be_missed;          /* not sent: nothing waits for a node that has just failed */
};
/* refusal: that of a node, or NULL. A node that does not answer is only a warning. */
typedef void sql_told_cb(void *arg, const struct error *refusal);
/* Sends the news to the other live nodes, if forward = true. Returns true, without calling done, if
 * there is nobody to tell. The news is copied. */
bool sql_news_tell(struct coord *coord, const struct sql_news *news, sql_told_cb *done, void *arg);
/* Acts on the news from another node. */
int sql_news_take(struct coord *coord, const struct sql_news *news, struct error *error);

/* A statement *strays* if its session is bound at another node, and not at this one. Without
 * chxa_txn, it is treated like this:
 *   INSERT    is refused. Without chxa_txn_required, the transaction is also rolled back.
 *   COMMIT    is refused.
 *   ROLLBACK  succeeds. Unless it is prepared, the transaction accepts no further INSERT or COMMIT.
 *   BEGIN     begins a new transaction. With `forward` it ends the earlier one as ROLLBACK does;
 *             without, the earlier one continues as another job's.
 */

/* Brings sql_stray_node up to date for a turn that is not bound. Returns true, without calling done,
 * if that needs no request. */
bool sql_stray_check(const struct sql_turn *turn, void (*done)(void *arg), void *arg);
/* Returns a node at which the turn's session is bound, or NULL. Valid until the loop's next turn. */
const char *sql_stray_node(const struct sql_turn *turn);
/* Rolls back the transaction that a stray INSERT has missed. Returns true as sql_news_tell does. */
bool sql_stray_refuse(struct coord *coord, const struct access_caller *caller,
                      const char *session_id, sql_told_cb *done, void *arg);
/* For the end of a message about a stray statement. */
#define SQL_STRAY_ADVICE                                                                           \
    "Behind a load balancer, keep each session at one node, or set forward = true and send "       \
    "chxa_txn with each statement"

/* ---- for operators ---- */

/* Bound sessions. NULL: any. */
struct sql_choice {
    const char *user; /* "": it is not known */
    const char *key;  /* or its beginning */
};
/* Lists the chosen sessions as openapi.yaml describes it, oldest first. */
json_t *sql_sessions_list(struct coord *coord, const struct sql_choice *choice, size_t limit);
typedef void sql_freed_cb(void *arg, size_t n_freed, size_t n_kept);
/* Frees the chosen sessions, except those with a running statement or an open transaction. done may
 * be called at once. */
void sql_sessions_free(struct coord *coord, const struct sql_choice *choice, sql_freed_cb *done,
                       void *arg);

/* ---- for node/ ---- */

void bindings_open(struct coord *coord);
/* Takes the markers that recovery has read while it holds the staging areas. */
void bindings_restore(struct coord *coord, const struct session_markers *markers);
/* Rolls back the open transactions of an earlier process's sessions. Returns how many remain. */
size_t bindings_abort_open(struct coord *coord);
/* Keeps the transactions of running statements alive, and frees the orphans that have expired. */
void bindings_sweep(struct coord *coord, uint64_t now_ms);
/* Returns the set of the xids whose records a session may still read (a new object). */
json_t *bindings_xids(const struct coord *coord);

#endif
