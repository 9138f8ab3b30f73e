/* SPDX-License-Identifier: Apache-2.0
 *
 * The temporary tables and query parameters of a native connection, which only statements on that
 * connection can reach.
 * See statement.h.
 */
#include "native/statement.h"

#include "callers/session_apply.h"
#include "sql/job/query_tables.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>

/* ---- a query of ours on the connection ---- */

static void answered(struct native_statement *statement)
{
    const struct ch_answer answer = exchange_answer(&statement->exchange);
    statement->on_answer(statement->on_answer_arg, &answer);
}

static void ask(void *arg, const struct coord_fill *select, ch_answer_cb *done, void *done_arg)
{
    struct native_statement *statement = arg;
    struct ch_params settings = {0};
    for (size_t i = 0; statement->head.verb == HEAD_DELETE && i < statement->head.n_settings; i++)
        ch_params_add(&settings, statement->head.settings[i].name,
                      statement->head.settings[i].value);
    ch_params_add_all(&settings, select->settings, select->n_settings);
    statement->on_answer = done;
    statement->on_answer_arg = done_arg;
    exchange_select(statement,
                    &(struct coord_fill){
                        .sql = select->sql, .settings = settings.items, .n_settings = settings.n},
                    answered);
    ch_params_clear(&settings);
    connection_advance(statement->connection);
}

/* ---- statements that change one ---- */

static void ended(struct native_statement *statement)
{
    if (statement->exchange.error.code)
        statement_fail(statement, &statement->exchange.error);
    else
        statement_end(statement);
}

/* Runs the statement like an INSERT into an inbox, so that we see whether it fails. */
static void checked(void *arg, int code, struct error *error)
{
    struct native_statement *statement = arg;
    if (code) {
        statement_fail(statement, error);
        return;
    }
    if (temporary_is_lasting(&statement->head)) { /* with ON CLUSTER, it answers with rows */
        statement_pass(statement);
        return;
    }
    char *id = wire_copy(statement->query.id);
    if (statement->head.verb >= HEAD_TEMPORARY)
        session_kept_clear(&statement->connection->kept);
    const char *sql = statement->renamed.text ? statement->renamed.text : statement->options.insert;
    exchange_fill(statement, &(struct coord_fill){.sql = sql, .query_id = id ? id : ""}, ended);
    free(id);
    connection_advance(statement->connection);
}

bool temporary_start(struct native_statement *statement)
{
    const struct sql_write write = {
        .text = statement->options.insert,
        .head = &statement->head,
        .session = &statement->session,
        .options = &statement->options.own,
        .database = statement->session.database,
        .xid = statement->xid,
        .is_bound = statement->turn.is_bound,
        .renamed = &statement->renamed,
        .caller = statement->caller,
        .ask = ask,
        .ask_arg = statement,
    };
    if (!sql_write_is_temporary(&write))
        return false;
    sql_temporary_check(statement->connection->port->node.coord, &write, checked, statement);
    return true;
}

/* ---- a read, which may mean one ---- */

void temporary_check_read(struct native_statement *statement, const char *text, const char *xid,
                          access_cb *done)
{
    const struct sql_write read = {
        .text = text,
        .turn = &statement->turn,
        .session = &statement->session,
        .options = &statement->options.own,
        .database = statement->session.database,
        .xid = xid,
        .renamed = &statement->renamed,
        .caller = statement->caller,
        .ask = ask,
        .ask_arg = statement,
    };
    sql_read_check(statement->connection->port->node.coord, &read, done, statement);
}

/* ---- a DELETE that reads one ---- */

void temporary_lend(struct native_statement *statement, struct ch_params *parameters,
                    struct coord_write_params *write)
{
    const struct session *session = &statement->session;
    const char *database = statement->head.database;
    const char *text = statement->head.verb == HEAD_DELETE ? write->query : write->condition;
    write->own.ask = ask;
    write->own.temporary = session->tables;
    write->own.n_temporary = session->n_tables;
    if (text == NULL || session->n_tables == 0)
        return;
    struct query_tables tables = {0};
    query_tables_add(&tables, text, strlen(text), session_find_parameter, parameters);
    for (size_t i = 0; i < session->n_tables; i++)
        json_object_del(tables.bare, session->tables[i]);
    /* In a condition, another bare name is one of the table's database. The connection may have another. */
    statement->caller->has_temporary_tables =
        json_object_size(tables.bare) && database && strcmp(database, session->database) != 0;
    write->own.has_tables = true;
    query_tables_clear(&tables);
}
