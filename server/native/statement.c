/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what becomes of a statement, and answers it. See statement.h.
 */
#include "native/statement.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "sql/insert_head.h"
#include "sql/job/harmless_ddl.h"
#include "sql/job/read_text.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define ALIVE_MS 1000U

/* ---- the end ---- */

static void statement_free(struct native_statement *statement)
{
    sql_turn_leave(&statement->turn);
    sql_renamed_clear(&statement->renamed);
    named_query_end(&statement->named);
    mem_free_text(statement->named.id);
    statement->caller->line = (struct access_line){0};
    access_release(statement->caller);
    native_options_clear(&statement->options);
    insert_head_clear(&statement->head);
    session_clear(&statement->session);
    buf_clear(&statement->packet);
    exchange_clear(statement);
    error_clear(&statement->abort);
    error_clear(&statement->failure);
    error_clear(&statement->unlifted);
    free(statement);
}

static void pass_on(struct native_statement *statement)
{
    struct connection *connection = statement->connection;
    struct buf packet = {0};
    if (txn_statement_sort(statement->query.sql.data, statement->query.sql.len, true) != VERB_READ)
        session_kept_clear(&connection->kept);
    if (statement->turn.is_bound) {
        connection->read = statement->turn;
        connection->server.n_quiet = 0;
        statement->turn = (struct sql_turn){0};
    }
    if (named_query_kill(statement->caller, statement->query.sql.data, statement->query.sql.len)) {
        server_put_end(&packet);
        connection_send(&connection->client, &packet);
        return;
    }
    if (statement->renamed.text) {
        statement->query.sql =
            (struct wire_text){statement->renamed.text, strlen(statement->renamed.text)};
        connection->renamed = statement->renamed;
        connection->server.n_quiet = 0;
        statement->renamed = (struct sql_renamed){0};
    }
    client_query_put(&packet, connection->revision, &statement->query);
    connection_send(&connection->server, &packet);
}

static void leave(struct native_statement *statement)
{
    struct connection *connection = statement->connection;
    bool is_lost = statement->is_lost;
    statement_free(statement);
    connection_resume(connection, is_lost);
}

void statement_pass(struct native_statement *statement)
{
    pass_on(statement);
    leave(statement);
}

void statement_end(struct native_statement *statement)
{
    struct connection *connection = statement->connection;
    struct buf packet = {0};
    if (statement->txn == TXN_IMPLICIT && connection->port->node.config->implicit_transactions)
        options_advise_implicit(&statement->failure);
    if (statement->failure.code) {
        connection_send_error(connection, &statement->failure);
    } else {
        server_put_end(&packet);
        connection_send(&connection->client, &packet);
    }
    leave(statement);
}

static void failed(void *arg, const struct sql_reply *reply)
{
    (void)reply;
    statement_end(arg);
}

static void fail_bound(struct native_statement *statement, const struct error *error)
{
    error_set(&statement->failure, error->code, "%s", error_message(error));
    sql_turn_fail(&statement->turn, error, failed, statement);
}

void statement_fail(struct native_statement *statement, const struct error *error)
{
    if (statement->turn.is_bound && !statement->is_read) {
        fail_bound(statement, error);
        return;
    }
    error_set(&statement->failure, error->code, "%s", error_message(error));
    statement_end(statement);
}

void statement_abort(struct native_statement *statement, int code, const char *why)
{
    if (statement->abort.code == 0)
        error_set(&statement->abort, code, "%s", why);
    exchange_break(statement, code, why);
    if (statement->write)
        coord_write_fail(statement->write, code, why);
}

void statement_keep_alive(struct native_statement *statement)
{
    statement->alive_ms = clock_monotonic_ms() + ALIVE_MS;
}

void statement_sweep(struct native_statement *statement, uint64_t now_ms)
{
    struct connection *connection = statement->connection;
    struct buf packet = {0};
    exchange_sweep(statement, now_ms);
    if (statement->alive_ms == 0 || now_ms < statement->alive_ms)
        return;
    server_put_progress(&packet, connection->revision);
    connection_send(&connection->client, &packet);
    statement_keep_alive(statement);
}

/* ---- outside of a session's transaction ---- */

static bool is_implicit(const struct native_statement *statement)
{
    return statement->connection->port->node.config->implicit_transactions &&
           statement->options.own.txn == NULL && statement->options.own.txn_required == NULL;
}

/* True if an INSERT gets a transaction of its own, because of the node or of its own settings. */
static bool asks_for_transaction(const struct native_statement *statement)
{
    const struct native_options *options = &statement->options;
    return is_implicit(statement) ||
           (options->own.txn_required == NULL &&
            (options->asks_implicit || options_remove_rows(&options->own)));
}

/* Returns true if the statement may pass on. Otherwise it is a write, or *error is set. */
static bool may_pass(struct native_statement *statement, struct error *error)
{
    struct wire_text sql = statement->query.sql;
    enum insert_kind kind = insert_head_kind(sql.data, sql.len, true);
    const struct connection *connection = statement->connection;
    struct coord *coord = connection->port->node.coord;
    const struct sql_loose loose = {.text = sql.data,
                                    .len = sql.len,
                                    .is_whole = true,
                                    .names_txn = statement->options.own.txn != NULL,
                                    .needs_txn = statement->options.own.txn_required != NULL,
                                    .has_temporary = connection->has_temporary};
    enum sql_verdict verdict =
        kind == INSERT_KIND_OTHER ? sql_judge_loose(&loose, error) : LOOSE_IS_WRITE;
    /* A driver may have reconnected between its BEGIN and this DELETE or TRUNCATE. */
    bool removes =
        insert_head_removes(sql.data, sql.len) && !temporary_read(sql.data, sql.len, NULL);
    if (removes && is_implicit(statement))
        return sql_orphans_check_removal(coord, statement->caller->login,
                                         statement->caller->address, connection->n_disowned,
                                         error) == 0;
    if (!removes && verdict != LOOSE_IS_WRITE)
        return verdict == LOOSE_RUNS;
    if (kind == INSERT_KIND_UNREADABLE) {
        const char *problem = insert_head_problem(sql.data, sql.len);
        error_set(error, CHXA_E_INVALID_QUERY,
                  "chxad does not know this kind of statement%s%s: on its native port it passes on "
                  "only statements that cannot insert rows",
                  problem ? ", because it has " : "", problem ? problem : "");
    } else if (statement->options.own.txn) {
        statement->txn = TXN_NAMED;
        memcpy(statement->xid, statement->options.own.txn, strlen(statement->options.own.txn) + 1);
    } else if (!removes && asks_for_transaction(statement)) {
        statement->txn = TXN_IMPLICIT;
        options_make_implicit(&statement->options.own);
    } else if (connection->has_temporary) {
        statement->txn = TXN_NONE;
    } else {
        insert_refuse_bare(statement, error);
    }
    return false;
}

/* ---- a read within a transaction ---- */

static void read_checked(void *arg, int code, struct error *error)
{
    struct native_statement *statement = arg;
    if (code || statement->abort.code) {
        metrics_error(code ? code : statement->abort.code);
        statement_fail(statement, code ? error : &statement->abort);
        return;
    }
    statement_pass(statement);
}

static const char *may_miss(struct native_statement *statement, const char *text)
{
    return sql_read_may_miss(&statement->turn, statement->caller, &statement->options.own, text);
}

static void read_looked(struct native_statement *statement)
{
    char *text = wire_copy(statement->query.sql);
    const char *xid = may_miss(statement, text);
    if (xid)
        temporary_check_read(statement, text, xid, read_checked);
    else
        read_checked(statement, 0, NULL);
    free(text);
}

/* Returns true, and passes the statement on or refuses it later, if it may read what its transaction
 * has changed. */
static bool checks_read(struct native_statement *statement)
{
    if (!statement->turn.is_bound && statement->options.own.txn == NULL)
        return false;
    char *text = wire_copy(statement->query.sql);
    statement->is_read = may_miss(statement, text) != NULL;
    free(text);
    if (statement->is_read)
        look_start(statement, read_looked);
    return statement->is_read;
}

/* ---- by the rules ---- */

static void ruled(void *arg, const struct sql_reply *reply)
{
    struct native_statement *statement = arg;
    if (reply->refusal) {
        error_copy(&statement->failure, reply->error);
        statement_end(statement);
    } else if (reply->action == SQL_STAGE) {
        statement->txn = TXN_BOUND;
        memcpy(statement->xid, reply->xid, strlen(reply->xid) + 1);
        insert_start(statement);
        connection_advance(statement->connection);
    } else if (reply->action == SQL_PASS) {
        statement_pass(statement);
    } else {
        struct coord *coord = statement->connection->port->node.coord;
        if (statement->verb == VERB_BEGIN || statement->verb == VERB_ROLLBACK) {
            statement->connection->n_disowned = sql_orphans_count(coord);
            statement->connection->is_cleared = true;
        }
        if (statement->verb == VERB_BEGIN)
            sql_orphans_free_refused(coord, statement->caller->login, statement->caller->address);
        statement_end(statement);
    }
}

/* Returns a random id, malloc'd. Nobody can guess it, so no request over HTTP can join the
 * session. */
static char *make_session_id(void)
{
    uint64_t bits[2];
    if (getrandom(bits, sizeof bits, 0) != sizeof bits)
        abort();
    return mem_printf("native:%016llx%016llx", (unsigned long long)bits[0],
                      (unsigned long long)bits[1]);
}

static bool client_waits(const void *arg)
{
    const struct native_statement *statement = arg;
    const struct buf *early = &statement->connection->from_client.bytes;
    return statement->abort.code == 0 && !(early->len && *early->data == CLIENT_CANCEL);
}

static double limit_s(const void *arg)
{
    static const char name[] = "max_execution_time";
    const struct native_statement *statement = arg;
    char *value = mem_strdup(insert_head_setting(&statement->head, name));
    struct wire_text list = statement->query.settings;
    struct client_setting setting;
    while (value == NULL && client_setting_next(&list, &setting))
        if (wire_is(setting.name, name))
            value = client_setting_value(&setting);
    double seconds = value ? strtod(value, NULL) : 0;
    free(value);
    return seconds;
}

static struct native_statement *statement_new(struct connection *connection,
                                              struct wire_text packet, struct error *error)
{
    struct native_statement *statement = mem_alloc(sizeof *statement);
    statement->connection = connection;
    wire_put_bytes(&statement->packet, packet);
    struct wire wire = wire_over(statement->packet.data, packet.len, packet.len);
    client_packet_read(&wire, connection->revision, &statement->query);
    struct wire_text sql = statement->query.sql;
    const char *reads_committed = read_text_take_option(
        statement->packet.data + (sql.data - statement->packet.data), sql.len);
    native_options_read(&statement->query, &statement->options, error);
    if (reads_committed)
        mem_replace(&statement->options.own.committed_reads, reads_committed);
    const struct buf *settings = &statement->options.settings;
    statement->query.settings = (struct wire_text){buf_str(settings), settings->len};
    const struct access_caller *first = connection->caller;
    const struct access_credentials credentials = {first->user, first->password, first->address,
                                                   NULL};
    if (access_caller_new(first->access, &credentials, &statement->caller, error))
        abort(); /* they have passed with the Hello */
    statement->caller->line = (struct access_line){client_waits, limit_s, statement};
    return statement;
}

static struct sql_request request_of(const struct native_statement *statement)
{
    struct wire_text sql = statement->query.sql;
    struct sql_request request = {
        .caller = statement->caller,
        .named = statement->options.own.txn,
        .requires_txn = true, /* so a BEGIN is never for ClickHouse's own transactions */
        .options = statement->options.own.begin,
        .is_implicit = is_implicit(statement),
        .overwrites = options_remove_rows(&statement->options.own),
    };
    txn_statement_read(sql.data, sql.len, true, &request.statement);
    if (request.statement.verb == VERB_OTHER)
        request.statement.verb = txn_statement_sort(sql.data, sql.len, true);
    if (request.statement.verb == VERB_OTHER)
        request.advice = harmless_ddl_advice(sql.data, sql.len);
    return request;
}

/* Runs a statement that begins or ends a transaction. statement->failure may say why it must fail. */
static void control(struct native_statement *statement, bool is_stranger)
{
    struct sql_request request = request_of(statement);
    request.cause = statement->failure.code ? &statement->failure : NULL;
    request.is_stranger = is_stranger;
    statement->verb = request.statement.verb;
    if (statement->verb == VERB_ROLLBACK_PREPARED && !statement->turn.is_bound && !is_stranger &&
        sql_orphan_free(statement->connection->port->node.coord, statement->caller,
                        request.statement.xid))
        request.statement = (struct txn_statement){.verb = VERB_ROLLBACK};
    sql_turn_run(&statement->turn, &request, ruled, statement);
}

/* Runs the statement after its login was checked, or ends the connection if that was refused for
 * good. We check because ClickHouse never sees the statement, and the user may have been dropped
 * since the Hello. */
static void login_checked(void *arg, int code, struct error *error)
{
    struct native_statement *statement = arg;
    if (code) {
        metrics_error(code);
        error_move(&statement->failure, error);
    }
    statement->is_lost = code && !chxa_error_retryable(code);
    if (statement->is_lost)
        statement_end(statement);
    else
        control(statement, code != 0);
}

static void note_guard(enum guard *guard, bool is_present)
{
    if (*guard != GUARD_MISSING)
        *guard = is_present ? GUARD_PRESENT : GUARD_MISSING;
}

static void note_verb(const struct native_statement *statement, enum txn_verb verb)
{
    struct connection *connection = statement->connection;
    const struct options *own = &statement->options.own;
    struct wire_text sql = statement->query.sql;
    if (verb == VERB_BEGIN) {
        connection->inserts = GUARD_UNKNOWN;
        connection->removes_always = options_remove_rows(own);
    } else if (verb == VERB_INSERT && temporary_read(sql.data, sql.len, NULL)) {
        connection->has_temporary = true;
    } else if (verb == VERB_INSERT && !insert_head_removes(sql.data, sql.len)) {
        note_guard(&connection->inserts, own->txn || own->txn_required);
    }
    if (!txn_verb_controls(verb))
        note_guard(&connection->statements, statement->options.own.txn_required != NULL);
}

struct native_statement *statement_start(struct connection *connection, struct wire_text packet)
{
    struct error error = {0};
    struct native_statement *statement = statement_new(connection, packet, &error);
    const struct sql_request request = request_of(statement);
    bool controls = txn_verb_controls(request.statement.verb), passes = false, runs = true;
    if (controls && connection->session_id == NULL)
        connection->session_id = make_session_id();
    sql_turn_open(&statement->turn, connection->port->node.coord, statement->caller,
                  connection->session_id);
    sql_turn_take(&statement->turn);
    note_verb(statement, request.statement.verb);
    if (controls)
        statement_keep_alive(statement);
    /* A BEGIN with a bad setting must bind its session. */
    if (error.code ? request.statement.verb == VERB_BEGIN && !statement->turn.is_bound : controls) {
        error_move(&statement->failure, &error);
        if (request.statement.verb == VERB_AUDIT
                ? access_enter(statement->caller, login_checked, statement)
                : access_enter_to_transact(statement->caller, login_checked, statement))
            control(statement, false);
        return statement;
    }
    if (error.code && statement->turn.is_bound)
        fail_bound(statement, &error);
    else if (statement->turn.is_bound)
        passes = sql_turn_run(&statement->turn, &request, ruled, statement);
    else if (error.code || (passes = may_pass(statement, &error)) || error.code)
        runs = false;
    else
        insert_start(statement);
    if (passes && checks_read(statement))
        return statement;
    if (passes)
        pass_on(statement);
    else if (!runs)
        connection_send_error(connection, &error);
    if (error.code)
        metrics_error(error.code);
    error_clear(&error);
    if (runs && !passes)
        return statement;
    statement_free(statement);
    return NULL;
}
