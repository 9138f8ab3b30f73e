/* SPDX-License-Identifier: Apache-2.0
 *
 * See as_caller.h.
 */
#include "op/write/job/as_caller.h"

#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/write/delete/write_delete.h"
#include "proto/text.h"

#define USUAL_QUERY_BYTES 262144U /* ClickHouse's default for max_query_size */

/* With these, the answer has all rows, and no others. */
static const struct ch_param whole[] = {{"limit", "0"},
                                        {"offset", "0"},
                                        {"extremes", "0"},
                                        {"use_query_cache", "0"},
                                        {"additional_result_filter", ""}};

bool as_caller_has_session(const struct coord_write *write)
{
    return ch_params_find(write->own.params.items, write->own.params.n, "session_id") != NULL;
}

/* Releases the caller's session, and passes the answer on. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct as_caller *statement = arg;
    if (statement->running)
        *statement->running = NULL;
    session_turn_leave(&statement->turn);
    statement->done(statement->arg, answer);
}

/* Sends the statement. The caller's session, if any, is free by now. */
static void send_now(void *arg)
{
    struct as_caller *statement = arg;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    if (session_turn_expects(&statement->turn))
        ch_params_add(&statement->params, "session_check", "1");
    const struct ch_statement query = {
        .sql = buf_str(&statement->sql),
        .params = statement->params.items,
        .n_params = statement->params.n,
        .account = account,
        .n_account = access_account(statement->caller, account),
        .shape = statement->shape,
    };
    struct ch_request *request = ch_query(statement->coord->client, &query, answered, statement);
    if (statement->running)
        *statement->running = request;
    buf_clear(&statement->sql);
    ch_params_clear(&statement->params);
    statement->shape = CH_UNREAD;
}

void as_caller_send(struct as_caller *statement, ch_answer_cb *done, void *arg)
{
    const struct ch_caps *caps = &statement->coord->caps;
    const struct ch_params *deleting = &caps->delete_params;
    statement->turn = (struct session_turn){.go = send_now, .arg = statement};
    statement->done = done;
    statement->arg = arg;
    ch_params_add_all(&statement->params, whole, sizeof whole / sizeof *whole);
    ch_params_add(&statement->params, "default_format", "TabSeparated"); /* for a CHECK GRANT */
    ch_params_append(&statement->params, &caps->answer_params);
    if (caps->has_filter && chxa_has_prefix(buf_str(&statement->sql), "SELECT "))
        buf_puts(&statement->sql, " SETTINGS filter = ''");
    if (statement->sql.len >= USUAL_QUERY_BYTES)
        ch_params_add(&statement->params, "max_query_size",
                      ch_params_find(deleting->items, deleting->n, "max_query_size"));
    if (ch_params_find(statement->params.items, statement->params.n, "session_id") == NULL ||
        session_turn_take(statement->caller, &statement->turn))
        send_now(statement);
}

void as_caller_send_connection(struct as_caller *statement, coord_ask *ask, void *ask_arg,
                               ch_answer_cb *done, void *arg)
{
    const struct ch_caps *caps = &statement->coord->caps;
    struct ch_params settings = {0};
    ch_params_append(&settings, &caps->fill_params);
    ch_params_append(&settings, &caps->answer_params);
    ch_params_add(&settings, "filter", caps->has_filter ? "" : NULL);
    ch_params_add_all(&settings, whole, sizeof whole / sizeof *whole);
    const struct coord_fill select = {
        .sql = buf_str(&statement->sql), .settings = settings.items, .n_settings = settings.n};
    ask(ask_arg, &select, done, arg);
    ch_params_clear(&settings);
    buf_clear(&statement->sql);
}

int as_caller_explain(const struct ch_answer *answer, struct error *error)
{
    const char *message = error_message(answer->error);
    if (answer->code != CHXA_E_CLICKHOUSE_REJECTED) /* for the client, nothing has happened */
        return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", message);
    if (answer->ch_code == CH_SESSION_IS_LOCKED || ch_may_repeat(answer->ch_code, message, true))
        return error_set(error, CHXA_E_BUSY, "ClickHouse is busy: try again. %s", message);
    return error_copy(error, answer->error);
}

void as_caller_ask(struct as_caller *statement, struct coord_write *write, ch_answer_cb *done,
                   void *arg)
{
    statement->coord = write->op.coord;
    statement->caller = write->caller;
    statement->params = write_caller_params(write, write_named_database(write));
    statement->running = &write->freezing;
    as_caller_send(statement, done, arg);
}

void as_caller_ask_connection(struct as_caller *statement, struct coord_write *write,
                              ch_answer_cb *done, void *arg)
{
    statement->coord = write->op.coord;
    as_caller_send_connection(statement, write->own.ask, write->arg, done, arg);
}
