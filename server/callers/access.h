/* SPDX-License-Identifier: Apache-2.0
 *
 * Access control. ClickHouse's own users and grants decide who may do what; chxad has no list of
 * users.
 *
 * To find out, chxad sends ClickHouse a harmless statement with the caller's name and password:
 * `SELECT 1`, or an INSERT without rows. If ClickHouse accepts it, the caller may do the same here.
 * A success is cached for access_cache_ms, under a keyed hash of credentials, roles, address
 * and statement. A refusal is not cached.
 *
 * While ClickHouse is down, the node accepts its own account and users who logged in during the
 * last hour. That is when people most need to see and end transactions.
 *
 * If only this machine can connect, the node's own account is not checked: ClickHouse would see the
 * same name, password and address. So an installation without passwords costs nothing.
 *
 * A name alone shows no right, because a user's second password may be a token with fewer grants. So
 * another password of the node's account counts as the node's only if it has the account's rights in
 * the node's database. Transactions, sinks and the grants for views all go by the name, so a user who has
 * such a token cannot use transactions with any password.
 *
 * ClickHouse sees chxad's address. So chxad compares that of a client on another machine with the user's
 * hosts. Only the first node does, and vouches for the login to the others.
 *
 * An operator is a user who may insert into the table `operators` of the node's database. A watcher
 * is an operator, or a user who may select from it. Only watchers see other users' transactions.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_ACCESS_H
#define CHXA_CH_ACCESS_H

#include "base/config.h"
#include "base/error.h"
#include "ch/ch_http.h"

#include <stdbool.h>
#include <stdint.h>

#define ACCESS_OPERATORS "operators"

/* The header with which a node passes a client's login on to another: see access_voucher. */
#define ACCESS_VOUCHER "X-Chxa-Relayed-By"

struct access;
struct ch_caps;

/* config and caps must outlive the result, which is never freed. */
void access_new(struct ch_client *client, const struct config *config, const struct ch_caps *caps,
                struct access **ret_access);

/* What a request says about its sender. */
struct access_credentials {
    const char *user;     /* NULL: not given */
    const char *password; /* "" without one */
    const char *address;  /* the client's IP address */
    const char *voucher;  /* the header ACCESS_VOUCHER, or NULL */
};

/* The connection on which a request is to be answered. It is empty once the request has ended. */
struct access_line {
    bool (*waits)(const void *arg); /* true until the client hangs up or cancels */
    /* Returns a statement's max_execution_time, or 0. NULL: the request is not one in SQL. */
    double (*limit_s)(const void *arg);
    const void *arg;
};

/* The sender of a request. Reference-counted: access_hold, access_release. */
struct access_caller {
    unsigned references;
    struct access *access;
    char *user; /* the name in ClickHouse; NULL with access = none */
    /* The owner name stored with this caller's transactions and sinks. NULL (no owner) for the
     * node's own account while it has no password. If the account gets one later, its clients can
     * still end their transactions. */
    const char *signature;
    char *login; /* as `user`, but also with access = none; NULL: no header can carry it */
    char *password;
    char *address;
    struct ch_params roles;    /* as URL parameters; none: the user's default roles */
    struct ch_params settings; /* those that the session has set, as far as a write may have them */
    struct session_hold *hold; /* on its session, while its request runs (session.h); or NULL */
    struct named_query *query; /* likewise, its INSERT with a query id (named_query.h); or NULL */
    struct access_line line;
    bool has_temporary_tables; /* in a session that its statement cannot run in */
    bool has_filters;          /* an additional_… filter was left out, because it could read */
    bool anonymous;            /* the request names no user */
    bool is_remote;            /* on another machine, and no node vouches for it */
    bool is_node;              /* the node's own account, with its default roles */
    bool is_operator;          /* false until checked */
    bool is_watcher;           /* likewise; read it with access_sees_all */
    bool wants_operator;       /* refused, but an operator may do it; set by access_owns */
};

/* UNAUTHENTICATED: the name or password is malformed, or the password is empty although other
 * machines can connect. */
int access_caller_new(struct access *access, const struct access_credentials *from,
                      struct access_caller **ret_caller, struct error *error);
/* Accepts NULL, which stands for the node itself. */
struct access_caller *access_hold(struct access_caller *caller);
void access_release(struct access_caller *caller);

/* Limits the caller to these roles, unless there are none, or access is none. Copied. The node's own
 * account then counts as an ordinary user, because the roles may forbid what it does. */
void access_take_roles(struct access_caller *caller, const char *const *roles, size_t n_roles);

/* Returns the node's name, and a proof that it has let this login in (malloc'd). Only a node with the same
 * clickhouse_password can make or check that. */
char *access_voucher(const struct access_caller *caller);

/* Fills in the headers that log in to ClickHouse as the caller, and returns their number. */
#define ACCESS_ACCOUNT_HEADERS 3u
size_t access_account(const struct access_caller *caller,
                      struct ch_param ret_headers[ACCESS_ACCOUNT_HEADERS]);

/* code 0: allowed. UNAUTHENTICATED: the login failed. ACCESS_DENIED: the message names the missing
 * grant. TARGET_NOT_FOUND, CLICKHOUSE_REJECTED, CLICKHOUSE_UNAVAILABLE, BUSY, NOT_READY: the check
 * itself failed. The error may be moved out. */
typedef void access_cb(void *arg, int code, struct error *error);

/* Each check returns true, without calling done, if the caller is already known to be allowed.
 * Otherwise done is called on a later turn. */
/* Checks the caller's login, and that its user may log in from its address. */
bool access_enter(struct access_caller *caller, access_cb *done, void *arg);
/* Checks that the caller's user has no limited token. Each port calls this before a request can change a
 * transaction, a sink or a bound session. */
bool access_transact(struct access_caller *caller, access_cb *done, void *arg);
/* The same, with access_enter. */
bool access_enter_to_transact(struct access_caller *caller, access_cb *done, void *arg);
/* Checks a request before it is proxied. ClickHouse checks it too, but sees every caller as local.
 * So if other machines can connect, this calls access_enter. */
bool access_proxy(struct access_caller *caller, access_cb *done, void *arg);
/* Checks that the caller is an operator, and sets is_operator. Call access_enter first. */
bool access_operate(struct access_caller *caller, access_cb *done, void *arg);
/* Checks whether the caller is an operator, or else a watcher. To be neither is no error. */
bool access_watch(struct access_caller *caller, access_cb *done, void *arg);

/* The details of an INSERT that grants can restrict: table, columns, settings. Copied. */
struct access_insert {
    const char *database, *table;
    const char *current_database;    /* for short names in defaults and views; NULL: the user's */
    const char *clauses;             /* "(a, b) SETTINGS c = 1", as the client wrote them, or "" */
    const struct ch_param *settings; /* from the URL */
    size_t n_settings;
};
/* Checks that the caller may run this INSERT. */
bool access_insert(struct access_caller *caller, const struct access_insert *insert,
                   access_cb *done, void *arg);

/* Checks that the caller has ALTER DELETE on the table. A server without CHECK GRANT cannot tell, so
 * it allows only the node's own account. */
bool access_delete(struct access_caller *caller, const char *database, const char *table,
                   access_cb *done, void *arg);

/* Checks that the caller may run this SELECT, which must give no rows. */
bool access_select(struct access_caller *caller, const char *select, access_cb *done, void *arg);

/* The same cache, for a check that is made elsewhere. `what` names it, and is no statement. */
void access_remember(const struct access_caller *caller, const char *what);
bool access_remembers(const struct access_caller *caller, const char *what);

/* True if both have given the same name and password. */
bool access_is_same(const struct access_caller *caller, const struct access_caller *other);
/* True if the caller owns a transaction or sink with this signature. Always true for operators, for
 * the node itself (caller NULL), and for a NULL signature. */
bool access_owns(struct access_caller *caller, const char *signature);
/* The same for what shows rows: an operator's grant does not count, but the node's account does. */
bool access_is_owner(const struct access_caller *caller, const char *signature);
/* True if the caller is known to be a watcher. */
bool access_sees_all(const struct access_caller *caller);
/* True if the caller is known to be allowed to see a transaction or sink with this signature. */
bool access_sees(const struct access_caller *caller, const char *signature);

#endif
