/* SPDX-License-Identifier: Apache-2.0
 *
 * What a caller's session in ClickHouse holds. A staged INSERT runs outside of that session, so we
 * *look*: one query with the caller's login, in the session. Its answer is compared with that of the
 * same query without a session, which is cached for access_cache_ms.
 *
 * ClickHouse is the only source. So it does not matter how the session came to hold something.
 *
 * Every write looks, with one exception. After two looks that found nothing, a session counts as
 * empty for the rest of that second, unless a proxied statement may have changed it.
 *
 * ClickHouse runs one statement of a session at a time, and refuses others. So writes that wait
 * share a look, and looks and proxied requests take turns.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_SESSION_H
#define CHXA_CH_SESSION_H

#include "base/hash.h"
#include "callers/access.h"
#include "tables/table.h"

/* The URL parameters of a request. */
struct session_name {
    const char *id;      /* NULL: no session; then only the user's default database is read */
    const char *timeout; /* or NULL */
    bool checks, closes;
};

/* How a session differs from a new one. Start with it zeroed. */
struct session {
    char *database; /* the current one; NULL: the caller cannot log in, and access is none */
    struct ch_param *settings;
    size_t n_settings;
    bool sets_roles;
    char **roles, **tables; /* the current roles; the temporary tables */
    size_t n_roles, n_tables;
    bool is_foreign; /* it runs as another user, or within a transaction of ClickHouse's */
    char digest[HASH_HEX_BYTES + 1]; /* of all this; "": it holds nothing */
};

void session_clear(struct session *session);

struct sessions;

/* The arguments must outlive the result, which is never freed. */
struct sessions *sessions_new(struct ch_client *client, const struct config *config,
                              const struct ch_caps *caps);

/*
 * Errors:
 *   BUSY                    another statement keeps the session locked
 *   CLICKHOUSE_REJECTED     session_check finds none, or the name is bad
 *   SETTING_REFUSED         the session's settings break the look
 *   UNAUTHENTICATED, CLICKHOUSE_UNAVAILABLE
 */
typedef void session_cb(void *arg, int code, struct error *error);
/* Fills *ret_session. Returns true, without calling done, if that needs no look. Otherwise done is
 * called on a later turn, and all arguments must live until then. */
bool session_read(struct sessions *sessions, const struct access_caller *caller,
                  const struct session_name *name, struct session *ret_session, session_cb *done,
                  void *arg);

/* Makes the next session_read look, even if the session was just found empty. */
void session_doubt(struct sessions *sessions, const struct access_caller *caller, const char *id);

/* For a look that the caller has made herself, with session_answer_sql. Call it as soon as
 * session_read without an id has succeeded. It replaces *session. */
void session_compare(struct sessions *sessions, const struct access_caller *caller,
                     const struct buf *answer, struct session *session);

/* ---- proxied requests ---- */

/* The caller owns it, and starts with it zeroed. */
struct session_turn {
    struct session_entry *entry;
    struct session_turn *next; /* while it waits */
    void (*go)(void *arg);
    void *arg;
};

/* Returns true if the request may be sent now. Otherwise `go` is called after the running look. */
bool session_turn_take(struct sessions *sessions, const struct access_caller *caller,
                       const char *id, struct session_turn *turn);
/* The statement may change what the session holds. Fine without a turn, as is the next one. */
void session_turn_changes(struct session_turn *turn);
/* The request has ended. Do not call this while it waits. */
void session_turn_leave(struct session_turn *turn);

#endif
