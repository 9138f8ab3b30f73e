/* SPDX-License-Identifier: Apache-2.0
 *
 * What only session/ knows of the node.
 */
#ifndef CHXA_OP_SESSION_SESSION_STATE_H
#define CHXA_OP_SESSION_SESSION_STATE_H

#include "op/session/session.h"
#include "op/txn/txn.h"
#include "op/txn/txn_claims.h"
#include "staging/session_marker.h"

/* A session that is bound, in use, or SQL_COMMITTED. */
struct binding {
    char key[HASH_HEX_BYTES + 1]; /* first, because the tree compares it */
    TAILQ_ENTRY(binding) link;
    enum sql_state state;
    char *xid; /* NULL: it has no transaction */
    int64_t created_ms;
    uint64_t n_writes;         /* that were answered in this process */
    char *root;                /* of the disk that may have its marker; or NULL */
    bool is_newer;             /* the format of that marker is */
    bool is_locked;            /* a statement runs */
    struct sql_stop holder;    /* stops that statement; it may be empty */
    struct statement *waiting; /* the ROLLBACKs that wait for the lock, oldest first */
    bool has_unnamed;          /* an INSERT has joined its transaction without naming it */
    bool has_moved;            /* since its BEGIN: see SQL_NEWS_MOVED */
    bool is_restored;          /* its transaction was begun by an earlier process */
    bool owes_overwrite;       /* its BEGIN had chxa_overwrite, and no INSERT so far */
    bool is_denied;            /* its last COMMIT has failed, and has left the transaction open */
    char *token;    /* of its last BEGIN, until the other nodes are told that it is free */
    bool is_untold; /* a running node may not know of that BEGIN */
    /* As its last BEGIN has told, or its marker; each may be NULL */
    char *user, *session_id;
    char *address;     /* only of a native connection */
    bool has_place;    /* within the limits. Without one it is SQL_REFUSED, and has no marker */
    bool is_orphan;    /* its connection is lost, and its client may go on without knowing */
    bool was_removing; /* at that loss, its transaction had a DELETE or a TRUNCATE */
    uint64_t orphan_number; /* from 1, in the order of their loss */
    LIST_ENTRY(binding) orphan_link;
    size_t n_turns;
    uint64_t expires_ms; /* monotonic: when it is freed, if it is an orphan */
};
TAILQ_HEAD(binding_list, binding);

struct coord_sessions {
    void *by_key;                  /* tsearch tree of struct binding */
    struct binding_list active;    /* all but the next */
    struct binding_list committed; /* SQL_COMMITTED and without a turn, oldest first */
    LIST_HEAD(, binding) orphans;
    uint64_t n_orphans_ever;
    size_t n_active, n_committed, n_places;
    json_t *places; /* {user: how many are taken} */
    json_t *strays; /* {key: {node: token}}: sessions that are bound at other nodes, oldest first */
    uint64_t listed_after; /* coord->n_outages when we last asked for all of those */
    bool lacks_list;       /* a node has not answered the last time that we asked */
    bool has_short_list;   /* … and a node had more than it lists */
    enum {
        MARKERS_UNREAD,
        MARKERS_READ, /* before recovery, which will read them again */
        MARKERS_OURS, /* this process may change them */
    } markers;
    enum { OWN_UNKNOWN, OWN_OFF, OWN_ON } clickhouses_own; /* its experimental transactions */
};

#define SQL_IRREVERSIBLE_TEXT "a rollback could not undo this statement, so it was not run"

/* ---- binding.c ---- */

struct binding *binding_find(const struct coord_sessions *sessions, const char *key);
/* Gives a turn without a binding one, and locks it. */
void sql_turn_bind(struct sql_turn *turn);
/* Gives the turn the lock of its binding, which is not locked. */
void sql_turn_lock(struct sql_turn *turn);
/* Changes a binding's state. Nothing else may. */
void binding_set_state(struct coord *coord, struct binding *binding, enum sql_state state);
/* Returns its transaction if that is open, else NULL. */
struct txn *binding_txn(struct coord *coord, const struct binding *binding);
/* Fails the session and rolls back its transaction, unless that is prepared or got its COMMIT. */
void binding_abort(struct coord *coord, struct binding *binding, const char *reason);
/* Stops the running statement for the caller's ROLLBACK, and begins that as binding_abort does. */
void binding_interrupt(struct coord *coord, struct binding *binding, struct access_caller *caller);
/* Frees a bound session without a turn. done may be NULL. */
void binding_expire(struct coord *coord, struct binding *binding, void (*done)(void *arg),
                    void *arg);

/* ---- elsewhere.c ---- */

/* A statement waits so long for the other nodes. */
#define ELSEWHERE_TIMEOUT_MS 2000U

/* True if the node is another one, and can be asked. */
bool elsewhere_is_peer(const struct coord *coord, const struct store_node *node);
/* Sends all the news to the other nodes, as sql_news_tell does, but even without forward = true.
 * With done NULL, nothing waits. Otherwise *ret_missed is set if a running node may not have got
 * them. */
bool elsewhere_tell(struct coord *coord, const struct sql_news *news, size_t n_news,
                    bool *ret_missed, sql_told_cb *done, void *arg);

/* ---- strays.c ---- */

/* Notes that a session is bound at another node. */
void strays_note(struct coord_sessions *sessions, const struct sql_news *bound);
/* Forgets that a session is bound at another node. Without a token, it forgets all its nodes. */
void strays_forget(struct coord_sessions *sessions, const struct sql_news *freed);

/* ---- places.c ---- */

/* Checks that the binding's user may bind one more session, and frees an expired one if that takes it.
 * Time alone frees none, because the rest of its script would go straight into its tables. BUSY: a limit
 * is reached. */
int place_find(struct coord *coord, const struct binding *binding, struct error *error);
/* Makes the binding count against the limits, or no longer. */
void place_set(struct coord_sessions *sessions, struct binding *binding, bool has_place);
void places_collect_metrics(void *coord);

/* ---- orphans.c ---- */

void orphan_set(struct coord_sessions *sessions, struct binding *binding, bool is_orphan);

/* ---- statement.c ---- */

/* Starts the first of binding->waiting. The binding is not locked. */
void statement_resume(struct binding *binding);
/* Frees the session of a turn that was taken, and removes its marker. */
void statement_free_session(struct sql_turn *turn, sql_cb *done, void *arg);

#endif
