/* SPDX-License-Identifier: Apache-2.0
 *
 * What a caller's session in ClickHouse holds. A staged INSERT runs outside of that session, so we
 * *look*: one query with the caller's login, in the session. Its answer is compared with that of the
 * same query without a session, which is cached for access_cache_ms.
 *
 * ClickHouse is the only source. So it does not matter how the session came to hold something.
 *
 * Every write looks, with two exceptions. Both end when a proxied statement may change the session.
 *   - After two looks that found nothing, a free session counts as empty for the rest of that second.
 *   - In a session that is bound to a transaction, a look serves a loop of writes (session_kept.h)
 *     for up to a second. A later look must confirm it before the commit (session_trust.h).
 *     Once a look has found a change that no proxied statement explains, every write looks.
 *
 * ClickHouse forgets a session that it does not see, and it sees no upload and no COMMIT. So each
 * request has a *hold* on its session, which *touches* it with a query now and then. If the session
 * is lost all the same, writes are refused (session_memory.h).
 *
 * ClickHouse runs one statement of a session at a time, and refuses others. So writes that wait
 * share a look, and looks, touches and the caller's own statements take turns.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_SESSION_H
#define CHXA_CH_SESSION_H

#include "base/hash.h"
#include "callers/access.h"
#include "callers/session_guard.h"
#include "callers/session_memory.h"
#include "tables/table.h"

/* The URL parameters of a request. */
struct session_name {
    const char *id;      /* NULL: no session; then only the user's default database is read */
    const char *timeout; /* or NULL */
    bool checks, closes;
    const struct session_guard *guard; /* or NULL */
    const struct insert_head *insert;  /* the statement that asks, or NULL */
};

/* The session's transaction in SQL. */
enum session_binding {
    SESSION_FREE,
    SESSION_BOUND,
    SESSION_BATCHED, /* its INSERTs may fail later anyway, so each may rely on an earlier look */
};

#define SESSION_CHANGED_DIRECTLY                                                                   \
    "the session was changed directly at ClickHouse during the transaction, and chxad cannot "     \
    "tell for which INSERTs that change counts. Send SET and USE through chxad, or set "           \
    "access_cache_ms = 0"

/* How a session differs from a new one. Start with it zeroed. */
struct session {
    char *database; /* the current one; NULL: the caller cannot log in, and access is none */
    struct ch_params settings;
    bool sets_roles;
    char **roles, **tables; /* the current roles; the temporary tables */
    char **passing;         /* those of the tables that pass their rows on */
    size_t n_roles, n_tables, n_passing;
    bool is_foreign; /* it runs as another user, or within a transaction of ClickHouse's */
    char digest[HASH_HEX_BYTES + 1]; /* of all this; "": it holds nothing */
};

void session_clear(struct session *session);

struct sessions;

/* Returns an empty cache of sessions, which is never freed. The arguments must outlive it. */
struct sessions *sessions_new(struct ch_client *client, const struct config *config,
                              const struct ch_caps *caps);

/*
 * Errors:
 *   BUSY                    another statement keeps the session locked
 *   CLICKHOUSE_REJECTED     session_check finds none, or the name is bad
 *   SETTING_REFUSED         the session's settings break the look, it has lost what it held, or
 *                           SESSION_CHANGED_DIRECTLY
 *   UNAUTHENTICATED, CLICKHOUSE_UNAVAILABLE
 */
typedef void session_cb(void *arg, int code, struct error *error);
/* Fills *ret_session. Returns true, without calling done, if that needs no look. Otherwise done is
 * called on a later turn, and all arguments must live until then. */
bool session_read(struct sessions *sessions, const struct access_caller *caller,
                  const struct session_name *name, struct session *ret_session, session_cb *done,
                  void *arg);

/* Returns when the user's usual answer (without a session) came, or 0 if it has expired. */
uint64_t session_usual_ms(struct sessions *sessions, const struct access_caller *caller);

/* Replaces *session with what `answer` shows. This is for a look that the calling code has made
 * itself, with session_answer_sql. Call it as soon as session_read without an id has succeeded. */
void session_compare(struct sessions *sessions, const struct access_caller *caller,
                     const struct buf *answer, struct session *session);

/* ---- requests ---- */

/* Keeps the session alive until session_release, and sets caller->hold. The name's texts must live
 * so long. It does nothing without an id, or a second time. */
void session_hold(struct sessions *sessions, struct access_caller *caller,
                  const struct session_name *name, enum session_binding binding);
/* Ends the caller's hold. NULL is fine, and so is a caller without a hold. */
void session_release(struct access_caller *caller);

/* The next three are fine for a caller without a hold. */

/* Records that the session's BEGIN has succeeded. */
void session_begin(const struct access_caller *caller);
/* Looks again, as session_read does, if INSERTs of the transaction have relied on the last look. It
 * fails only if that stays unconfirmed. Call it before the transaction commits, and before a
 * statement that may change the session. */
bool session_confirm(const struct access_caller *caller, session_cb *done, void *arg);
/* True if a later look has differed, so that the transaction must not commit. */
bool session_has_changed(const struct access_caller *caller);

/* For a statement of the caller. The caller owns it, and sets the first three or four fields. */
struct session_turn {
    void (*go)(void *arg);
    void *arg;
    enum session_effect effect;
    bool is_unsent; /* chxad answers the statement, so a touch stands in for it */
    struct session_entry *entry;
    struct session_turn *next; /* while it waits */
    bool closes;
};

/* Returns true if the statement may run now. Otherwise `go` is called after a look or a touch.
 * The functions below are fine for a caller without a hold, and for a turn that was left. */
bool session_turn_take(const struct access_caller *caller, struct session_turn *turn);
/* True if the statement relies on what the session holds. */
bool session_turn_expects(const struct session_turn *turn);
/* Sets the effect of a statement that is under way. */
void session_turn_affects(struct session_turn *turn, enum session_effect effect);
/* Records the statement's effect on the session, once the head of ClickHouse's answer has come. */
void session_turn_answered(const struct session_turn *turn, bool has_succeeded);
/* Gives up the turn after the statement has ended. Do not call this while the turn waits. */
void session_turn_leave(struct session_turn *turn);

#endif
