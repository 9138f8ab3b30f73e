/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out what the connection's session holds for an INSERT (callers/session.h). USE and SET have
 * gone to ClickHouse unread, and each statement brings settings of its own. So a look runs on the
 * connection, with the INSERT's settings.
 *
 * Nobody else can reach that session, and it ends with the connection. So the result serves each
 * later INSERT with the same settings, until a statement passes that is not a read.
 */
#include "native/statement.h"

#include "callers/session_answer.h"

#include <stdlib.h>
#include <string.h>

static struct sessions *sessions_of(const struct native_statement *statement)
{
    return statement->connection->port->node.sessions;
}

static void hash_settings(const struct client_query *query, char ret_hash[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_update(hash, &query->settings.len, sizeof query->settings.len);
    hash_update(hash, query->settings.data, query->settings.len);
    hash_update(hash, query->middle.data, query->middle.len); /* it has roles */
    hash_final(hash, ret_hash);
}

/* Works out how the session differs from the user's usual one, keeps that for later INSERTs, and
 * goes on. */
static void usual_known(void *arg, int code, struct error *error)
{
    struct native_statement *statement = arg;
    struct connection *connection = statement->connection;
    if (code) {
        statement_fail(statement, error);
        return;
    }
    session_compare(sessions_of(statement), statement->caller, &statement->exchange.answer,
                    &statement->session);
    session_kept_put(&connection->kept, &statement->session,
                     session_usual_ms(sessions_of(statement), statement->caller));
    hash_settings(&statement->query, connection->kept_settings);
    statement->after_look(statement);
}

static void looked(struct native_statement *statement);

/* Sends the query for the session's state over the client's connection to ClickHouse. */
static void look(struct native_statement *statement)
{
    char *sql = session_answer_sql("", false, statement->lifts);
    exchange_ask(statement, sql, looked);
    free(sql);
}

/* Takes the session's state, and loads the user's usual one to compare it with. If the answer is
 * incomplete, first asks once more with the session's limits lifted. */
static void looked(struct native_statement *statement)
{
    static const struct session_name none = {0};
    struct exchange *exchange = &statement->exchange;
    struct error error = {0};
    bool is_whole = exchange->error.code == 0 && session_answer_is_whole(&exchange->answer);
    if (!is_whole && !statement->is_lost && !statement->lifts) {
        statement->lifts = true;
        error_move(&statement->unlifted, &exchange->error);
        look(statement);
        connection_advance(statement->connection);
        return;
    }
    /* ClickHouse hangs up after it has refused a setting of the client. */
    if (statement->unlifted.code && exchange->error.code == CHXA_E_CLICKHOUSE_UNAVAILABLE)
        error_move(&error, &statement->unlifted);
    else if (exchange->error.code)
        error_move(&error, &exchange->error);
    else if (!is_whole)
        error_set(&error, CHXA_E_SETTING_REFUSED,
                  "the connection's settings keep chxad from reading system.settings on it");
    if (error.code || session_read(sessions_of(statement), statement->caller, &none,
                                   &statement->session, usual_known, statement))
        usual_known(statement, error.code, &error);
    error_clear(&error);
}

void look_start(struct native_statement *statement,
                void (*done)(struct native_statement *statement))
{
    const struct connection *connection = statement->connection;
    uint64_t usual_ms = session_usual_ms(sessions_of(statement), statement->caller);
    char settings[HASH_HEX_BYTES + 1];
    hash_settings(&statement->query, settings);
    statement->after_look = done;
    if (strcmp(settings, connection->kept_settings) == 0 &&
        session_kept_get(&connection->kept, usual_ms, &statement->session))
        exchange_skip(statement, done);
    else
        look(statement);
}
