/* SPDX-License-Identifier: Apache-2.0
 *
 * A token that may write nowhere changes nothing. Sinks, sessions and transactions belong to a user's
 * name, which such a token shares with the password that runs the job. See coord_may_change.
 *
 * ClickHouse does not say which password has logged in, or whether it may write anywhere. So if the
 * user has a token, we try CHECK GRANT with the login, on one object after another,
 * until one passes. A login that has passed, or whose user has no token, is not asked again.
 *
 * Threads: the loop's.
 */
#include "op/txn/txn.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <stdlib.h>

#define TIMEOUT_MS 10000U
/* The database and table under which access_note_writer keeps a login that has passed. */
#define ANYWHERE "", ""

/* Under this name, access_remember keeps a refusal. */
#define ONLY_READS "a token that only reads"

#define TABLES                                                                                     \
    " FROM system.tables WHERE " CH_LOCAL_DATABASES                                                \
    " AND lower(database) NOT IN ('system', 'information_schema')"

/* Gives a row only if the user has a token: the user's roles, and the objects to try, each as
 * [database, table, column]. Those of the grants usually end the search at once. The tables serve a token
 * or a partial revoke that narrows a grant. */
#define FIND_OBJECTS                                                                               \
    "SELECT (SELECT groupArray(granted_role_name) FROM system.role_grants WHERE user_name = %q),"  \
    " arrayConcat((SELECT groupUniqArray([database, table, column]) FROM system.grants"            \
    " WHERE toString(access_type) IN ('ALL', 'INSERT') AND ifNull(user_name = %q, 1)),"            \
    " (SELECT groupArray([database, name])" TABLES "))"                                            \
    " FROM system.users WHERE name = %q AND arrayExists(x -> x != '', auth_grants)"

/* The same row for any user, if the account may not read the users. Then each may have a token. */
#define GUESS_OBJECTS                                                                              \
    "SELECT emptyArrayString(), arrayConcat([[]], groupUniqArray([database]), "                    \
    "groupArray([database, name]))" TABLES

struct check {
    struct coord *coord;
    struct access_caller *caller; /* a counted reference */
    struct ch_params roles;       /* all of the user's, since a write may choose any */
    json_t *objects;
    bool guesses; /* see GUESS_OBJECTS */
    size_t at;    /* counts the pairs of an object and a right */
    access_cb *done;
    void *arg;
};

static void check_end(struct check *check, struct error *error)
{
    if (error->code == 0)
        access_note_writer(check->caller, ANYWHERE);
    check->done(check->arg, error->code, error);
    error_clear(error);
    access_release(check->caller);
    ch_params_clear(&check->roles);
    json_decref(check->objects);
    free(check);
}

static void refuse(struct check *check)
{
    struct error error = {0};
    error_set(
        &error, CHXA_E_ACCESS_DENIED,
        "this password of user %s may not insert into any table, or delete from one. So it may "
        "not change a transaction or a sink, or use a session that has a transaction. Use a "
        "password that may%s",
        check->caller->user,
        check->guesses ? ". If the user has no token, let chxad's account read system.users, with "
                         "SHOW USERS and SHOW ROLES"
                       : "");
    check_end(check, &error);
}

static void fail(struct check *check, const struct ch_answer *answer)
{
    struct error error = {0};
    error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
              "cannot ask ClickHouse what user %s may do: %s", check->caller->user,
              error_message(answer->error));
    check_end(check, &error);
}

static void try_next(struct check *check);

static void grant_checked(void *arg, const struct ch_answer *answer)
{
    if (ch_grants(answer))
        check_end(arg, &(struct error){0});
    else if (answer->code == 0)
        try_next(arg);
    else
        fail(arg, answer);
}

/* Appends the check of INSERT or ALTER DELETE on an object. NULL stands for all. */
static void put_check(struct buf *sql, bool deletes, const json_t *object)
{
    const char *database = json_string_value(json_array_get(object, 0));
    const char *table = json_string_value(json_array_get(object, 1));
    const char *column = json_string_value(json_array_get(object, 2));
    sql_put(sql,
            deletes  ? "CHECK GRANT ALTER DELETE"
            : column ? "CHECK GRANT INSERT(%i)"
                     : "CHECK GRANT INSERT",
            column);
    sql_put(sql, table ? " ON %t" : database ? " ON %i.*" : " ON *.*", database, table);
}

static void try_next(struct check *check)
{
    if (check->at == 2 * json_array_size(check->objects)) {
        access_remember(check->caller, ONLY_READS);
        refuse(check);
        return;
    }
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    struct buf sql = {0};
    put_check(&sql, check->at % 2, json_array_get(check->objects, check->at / 2));
    check->at++;
    const struct ch_statement statement = {
        .sql = buf_str(&sql),
        .params = check->roles.items,
        .n_params = check->roles.n,
        .account = account,
        .n_account = access_account(check->caller, account),
        .timeout_ms = TIMEOUT_MS,
        .is_patient = true,
    };
    ch_query(check->coord->client, &statement, grant_checked, check);
    buf_clear(&sql);
}

static ch_answer_cb objects_found;

static void find_objects(struct check *check)
{
    const char *user = check->caller->user;
    struct buf sql = {0};
    sql_put(&sql, check->guesses ? GUESS_OBJECTS : FIND_OBJECTS, user, user, user);
    const struct ch_statement statement = {.sql = buf_str(&sql),
                                           .shape = CH_JSON_ROWS("aa"),
                                           .timeout_ms = TIMEOUT_MS,
                                           .is_patient = true};
    ch_query(check->coord->client, &statement, objects_found, check);
    buf_clear(&sql);
}

static void objects_found(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    const json_t *row = json_array_get(answer->rows, 0), *roles = json_array_get(row, 0);
    /* A server without that column has no tokens. */
    bool finds_none = answer->code == 0 || answer->ch_code == CH_UNKNOWN_IDENTIFIER;
    if (answer->ch_code == CH_ACCESS_DENIED && !check->guesses) {
        check->guesses = true;
        find_objects(check);
        return;
    }
    if (row == NULL) {
        if (finds_none)
            check_end(check, &(struct error){0});
        else
            fail(check, answer);
        return;
    }
    if (access_remembers(check->caller, ONLY_READS)) {
        refuse(check);
        return;
    }
    for (size_t i = 0; i < json_array_size(roles); i++)
        ch_params_add(&check->roles, "role", json_string_value(json_array_get(roles, i)));
    check->objects = json_incref(json_array_get(row, 1));
    try_next(check);
}

static void entered(void *arg, int code, struct error *error)
{
    struct check *check = arg;
    if (code)
        check_end(check, error);
    else
        find_objects(check);
}

static bool has_passed(const struct coord *coord, const struct access_caller *caller)
{
    return coord->caps.lacks_tokens || caller->is_node || caller->is_operator ||
           access_writer_of(caller, ANYWHERE) == ACCESS_WRITER_SAME;
}

bool coord_may_change(struct coord *coord, struct access_caller *caller, access_cb *done, void *arg)
{
    if (has_passed(coord, caller))
        return true;
    struct check *check = mem_alloc(sizeof *check);
    *check =
        (struct check){.coord = coord, .caller = access_hold(caller), .done = done, .arg = arg};
    if (access_enter(caller, entered, check))
        entered(check, 0, NULL);
    return false;
}

bool coord_enter_to_change(struct coord *coord, struct access_caller *caller, access_cb *done,
                           void *arg)
{
    return coord_may_change(coord, caller, done, arg) && access_enter(caller, done, arg);
}
