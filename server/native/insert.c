/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a write of a native INSERT. See statement.h.
 *
 *   look at the session ──> (begin) ──> write ──> (commit) ──> answered
 *                                         └──failed──> rollback, unless chxa_txn named it
 *
 * The write has an inbox, which the client fills on its own connection (exchange.c), unless it joins a
 * batch (collect.c). A crash leaves what it leaves of any write. An implicit transaction then times out.
 */
#include "native/statement.h"

#include "base/mem.h"
#include "callers/session_apply.h"
#include "op/dedup/retried_batch.h"
#include "op/session/outcome.h"
#include "proto/text.h"
#include "sql/insert_head.h"
#include "sql/job/temporary.h"
#include "sql/own_settings.h"

#include <stdlib.h>
#include <string.h>

static const struct native_node *node_of(const struct native_statement *statement)
{
    return &statement->connection->port->node;
}

static const char *setting_of(const void *arg, const char *name)
{
    const struct native_statement *statement = arg;
    const char *value = insert_head_setting(&statement->head, name);
    if (value == NULL)
        value =
            ch_params_find(statement->session.settings.items, statement->session.settings.n, name);
    return value;
}

/* ---- the end ---- */

static void forgotten(void *arg, const struct coord_reply *reply)
{
    (void)reply; /* on failure, retention removes the record */
    statement_end(arg);
}

static void rolled_back(void *arg, const struct coord_reply *reply)
{
    struct native_statement *statement = arg;
    if (reply->code || reply->pending) /* its time-out will end it */
        statement_end(statement);
    else
        coord_forget_seen(node_of(statement)->coord, statement->caller, statement->xid,
                          statement->created_ms, forgotten, statement);
}

static void undo_implicit(struct native_statement *statement, const struct error *error)
{
    const struct native_node *node = node_of(statement);
    error_copy(&statement->failure, error);
    coord_finish(node->coord, statement->caller, statement->xid, TXN_ROLLBACK, NULL, NULL,
                 node->config->wait_ms_default, rolled_back, statement);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct native_statement *statement = arg;
    bool is_refused = reply->code && (chxa_error_outcome_known(reply->code) ||
                                      reply->error->causes & CAUSE_STILL_OPEN);
    if (is_refused && reply->record && reply->record->state == CHXA_INITIALIZED) {
        undo_implicit(statement, reply->error);
        return;
    }
    if (reply->code || reply->pending)
        error_set(&statement->failure, reply->code ? reply->code : CHXA_E_CLICKHOUSE_UNKNOWN,
                  "the INSERT may still be committed: look up transaction %s before you repeat "
                  "it. %s",
                  statement->xid,
                  reply->code ? error_message(reply->error) : "It is still running");
    else
        outcome_check(reply->record, &statement->failure);
    statement_end(statement);
}

static void written(void *arg, const struct coord_reply *reply)
{
    struct native_statement *statement = arg;
    const struct native_node *node = node_of(statement);
    const struct error *error = reply->code ? reply->error : NULL;
    statement->write = NULL;
    statement->is_lost |=
        collect_holds_rows(&statement->exchange) && !statement->exchange.collect.is_whole;
    /* Its last steps cannot be stopped, but its transaction can, if that is ours to end. */
    if (error == NULL && statement->abort.code && statement->txn != TXN_NAMED)
        error = &statement->abort;
    if (error && statement->txn == TXN_IMPLICIT) {
        undo_implicit(statement, error);
    } else if (error) {
        statement_fail(statement, error);
    } else if (statement->txn == TXN_IMPLICIT) {
        retried_batch_commit(node->coord, &statement->dedup, reply->record, committed, statement);
    } else {
        if (statement->txn == TXN_BOUND && !reply->replay)
            sql_turn_staged(&statement->turn, options_remove_rows(&statement->options.own));
        statement_end(statement);
    }
}

/* ---- the write ---- */

static void filled(struct native_statement *statement)
{
    const struct ch_answer answer = exchange_answer(&statement->exchange);
    statement->is_filled = answer.code == 0;
    if (statement->is_filled) {
        statement_keep_alive(statement);
        collect_learn(statement);
        exchange_give_blocks(statement);
    }
    coord_write_filled(statement->write, &answer, exchange_count(statement)); /* may free it */
}

static void fill(void *arg, const struct coord_fill *what)
{
    struct native_statement *statement = arg;
    statement->is_filled = false;
    exchange_fill(statement, what, filled);
    connection_advance(statement->connection);
}

static void collected(struct native_statement *statement)
{
    struct exchange *exchange = &statement->exchange;
    struct buf *rows = &exchange->collect.rows;
    statement->is_filled = exchange->collect.is_whole;
    if (statement->is_filled)
        statement_keep_alive(statement);
    coord_write_collected(statement->write, &exchange->error, rows->data,
                          statement->is_filled ? rows->len : 0);
    buf_clear(rows);
}

static bool collect(void *arg, const struct coord_collect *what)
{
    struct native_statement *statement = arg;
    if (!collect_start(statement, what, collected))
        return false;
    connection_advance(statement->connection);
    return true;
}

static void stop_fill(void *arg, const struct error *why)
{
    exchange_break(arg, why->code, error_message(why));
}

/* Ends the body as soon as the write asks for it. Only a DELETE, a TRUNCATE, or the repeat of a
 * statement without rows asks for one. */
static void flow(void *arg, bool want)
{
    struct native_statement *statement = arg;
    if (want)
        coord_write_end(statement->write);
}

/* Returns the statement's query parameters as URL parameters, if it uses any. A repeated write_id
 * must have the same ones. */
static struct ch_params parameters_of(const struct native_statement *statement)
{
    struct ch_params params = {0};
    struct client_setting setting;
    struct wire_text list = statement->query.parameters;
    const char *condition = statement->options.own.delete;
    bool uses_some =
        strchr(statement->options.insert, '{') || (condition && strchr(condition, '{'));
    while (uses_some && client_setting_next(&list, &setting)) {
        char *name = wire_copy(setting.name), *value = client_setting_value(&setting);
        if (name && value && !chxa_has_prefix(name, "chxa_")) {
            char *in_url = mem_printf("param_%s", name);
            ch_params_add(&params, in_url, value);
            free(in_url);
        }
        free(name);
        free(value);
    }
    return params;
}

static void start_write(struct native_statement *statement)
{
    static const struct coord_filler filler = {fill, collect, stop_fill};
    struct coord_write_params params = {
        .xid = statement->xid,
        .created_ms = sql_turn_created_ms(&statement->turn),
        .dedup = &statement->dedup,
        .token = setting_of(statement, INSERT_TOKEN),
        .query = statement->options.insert,
        .database = statement->session.database,
        .own = {.params = statement->session.settings.items,
                .n_params = statement->session.settings.n,
                .filler = &filler},
        .caller = statement->caller,
        .flow = flow,
    };
    struct ch_params parameters = parameters_of(statement);
    params.settings = parameters.items;
    params.n_settings = parameters.n;
    coord_write_take_options(&params, &statement->options.own);
    temporary_lend(statement, &parameters, &params);
    if (statement->head.verb != HEAD_INSERT)
        statement_keep_alive(statement);
    statement->write = coord_write_start(node_of(statement)->coord, &params, written, statement);
    ch_params_clear(&parameters);
    if (statement->abort.code)
        coord_write_fail(statement->write, statement->abort.code, error_message(&statement->abort));
}

/* ---- an implicit transaction ---- */

static void begun(void *arg, const struct coord_reply *reply)
{
    struct native_statement *statement = arg;
    if (reply->code) {
        statement_fail(statement, reply->error);
        return;
    }
    statement->created_ms = reply->record->created_ms;
    start_write(statement);
}

static void begin_implicit(struct native_statement *statement)
{
    struct coord *coord = node_of(statement)->coord;
    const struct coord_begin params = {.options = statement->options.own.begin,
                                       .caller = statement->caller};
    char *made = coord_op_id(coord);
    snprintf(statement->xid, sizeof statement->xid, "insert:%s", made);
    free(made);
    coord_begin(coord, statement->xid, &params, begun, statement);
}

/* ---- the session ---- */

int insert_refuse_bare(const struct native_statement *statement, struct error *error)
{
    if (insert_head_removes(statement->query.sql.data, statement->query.sql.len))
        return error_set(error, CHXA_E_WRONG_STATE,
                         "this statement has no transaction, so no row was removed: send BEGIN "
                         "first. If you did, the client has lost that connection and its "
                         "transaction. To run it at once, send it to ClickHouse's own port%s",
                         node_of(statement)->config->implicit_transactions
                             ? ", or without chxa_txn_required"
                             : "");
    return error_set(
        error, CHXA_E_WRONG_STATE,
        "this INSERT has no transaction, and nothing was inserted. Send BEGIN TRANSACTION "
        "first. If you did, the client has lost that connection and its transaction");
}

static int check_transaction(const struct native_statement *statement, struct error *error)
{
    const char *token = setting_of(statement, INSERT_TOKEN);
    if (statement->txn == TXN_NONE)
        return insert_refuse_bare(statement, error);
    if (statement->txn != TXN_IMPLICIT)
        return 0;
    /* A repeat would get another transaction, and store the rows again. */
    if (statement->options.own.write_id)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "on the native port, an implicit transaction takes no chxa_write_id: name "
                         "a transaction with chxa_txn, or use HTTP");
    if (token && *token && options_remove_rows(&statement->options.own))
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "an INSERT that removes rows takes no " INSERT_TOKEN ": leave it out");
    return sql_orphans_check(node_of(statement)->coord, statement->caller->login,
                             statement->caller->address, statement->connection->n_disowned, error);
}

static int read_head(struct native_statement *statement, struct ch_params *parameters,
                     struct error *error)
{
    const char *text = statement->options.insert;
    if (temporary_read(text, strlen(text), &statement->head))
        return 0;
    return insert_head_parse_with(text, strlen(text), session_find_parameter, parameters,
                                  &statement->head, error);
}

/* Gives the statement the form that the coordinator takes: without query parameters in its target,
 * and without a token that we take care of. */
static void settle_text(struct native_statement *statement)
{
    const struct insert_head *head = &statement->head;
    char *sent = statement->options.insert;
    struct buf text = {0};
    if (memchr(sent + head->target_begin, '{', head->target_end - head->target_begin))
        insert_head_rewrite(sent, strlen(sent), head,
                            head->database ? head->database : statement->session.database,
                            head->table, &text);
    else if (statement->txn == TXN_IMPLICIT ||
             (statement->options.own.write_id == NULL && sql_turn_takes_token(&statement->turn)))
        own_settings_empty_token(sent, 0, head, &text);
    else
        return;
    statement->options.insert = buf_take(&text);
    free(sent);
}

/* Gives the caller the session's settings and roles, and refuses a read-only session. The checks,
 * views and shards need them; the caller's own statement has them anyway. */
static int take_session(const struct session *session, struct access_caller *caller,
                        struct error *error)
{
    const char *readonly = ch_params_find(session->settings.items, session->settings.n, "readonly");
    if (readonly && strcmp(readonly, "0") != 0)
        return error_set(error, CHXA_E_ACCESS_DENIED,
                         "the connection has readonly = %.20s, which forbids an INSERT", readonly);
    ch_params_clear(&caller->settings);
    for (size_t i = 0; i < session->settings.n; i++)
        if (session_setting_applies(session->settings.items[i].name))
            ch_params_add_item(&caller->settings, session->settings.items[i]);
    return session->sets_roles ? session_give_roles(session, caller, error) : 0;
}

/* Aborts the INSERT, or returns false if it is too late for that. See `written`. */
static bool stop_insert(void *arg, const struct error *why)
{
    struct native_statement *statement = arg;
    if (statement->is_filled && (statement->write == NULL || statement->txn == TXN_NAMED))
        return false;
    statement_abort(statement, why->code, error_message(why));
    return true;
}

static int name_query(struct native_statement *statement, struct error *error)
{
    statement->named = (struct named_query){
        .id = wire_copy(statement->query.id),
        .caller = statement->caller,
        .replaces = setting_of(statement, "replace_running_query"),
        .stop = stop_insert,
        .arg = statement,
    };
    return named_query_start(&statement->named, error);
}

static int check_ready(const struct native_statement *statement, struct error *error)
{
    const char *not_ready = coord_not_ready(node_of(statement)->coord);
    if (statement->options.insert == NULL)
        return error_set(error, CHXA_E_INVALID_QUERY,
                         "the statement has a NUL: send the rows as data after the statement");
    return not_ready ? error_set(error, CHXA_E_NOT_READY, "%s", not_ready) : 0;
}

/* Starts a statement on a lasting table. */
static void start_lasting(struct native_statement *statement)
{
    struct error error = {0};
    settle_text(statement);
    statement->dedup = (struct dedup_insert){.caller = statement->caller,
                                             .head = &statement->head,
                                             .setting = setting_of,
                                             .arg = statement,
                                             .text = statement->options.insert};
    if (session_check_target(&statement->session, &statement->head, &error) ||
        check_transaction(statement, &error) ||
        take_session(&statement->session, statement->caller, &error) ||
        name_query(statement, &error))
        statement_fail(statement, &error);
    else if (statement->txn != TXN_IMPLICIT)
        start_write(statement);
    else
        begin_implicit(statement);
    error_clear(&error);
}

static void login_judged(void *arg, int code, struct error *refusal)
{
    if (code)
        statement_fail(arg, refusal);
    else
        start_lasting(arg);
}

static void session_known(struct native_statement *statement)
{
    struct error error = {0};
    struct ch_params parameters = {0};
    if (check_ready(statement, &error) == 0)
        parameters = parameters_of(statement);
    if (error.code || read_head(statement, &parameters, &error))
        statement_fail(statement, &error);
    else if (!temporary_start(statement) &&
             access_transact(statement->caller, login_judged, statement))
        start_lasting(statement);
    ch_params_clear(&parameters);
    error_clear(&error);
}

static void nodes_asked(void *arg, const struct error *refusal)
{
    struct native_statement *statement = arg;
    statement->connection->is_cleared = refusal == NULL;
    if (refusal)
        statement_fail(statement, refusal);
    else
        session_known(statement);
}

/* Asks the other nodes whether the client has lost a transaction there, before the INSERT
 * starts. */
static void ask_nodes(struct native_statement *statement)
{
    const struct sql_news news = {.event = SQL_NEWS_INSERT,
                                  .login = statement->caller->login,
                                  .address = statement->caller->address};
    if (sql_news_tell(node_of(statement)->coord, &news, nodes_asked, statement))
        session_known(statement);
}

void insert_start(struct native_statement *statement)
{
    bool asks = statement->txn == TXN_IMPLICIT && !statement->connection->is_cleared;
    look_start(statement, asks ? ask_nodes : session_known);
}
