/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the body until the kind of its statement is known, and passes the rest on by that.
 */
#include "api/clickhouse/proxy.h"

#include "base/mem.h"
#include "sql/insert_head.h"
#include "sql/insert_lexer.h"
#include "sql/job/harmless_ddl.h"
#include "sql/job/temporary.h"
#include "sql/own_settings.h"
#include "sql/setting.h"

#include <string.h>

/* Limit for the raw body while we look for the statement, so empty frames cannot fill memory. */
#define RAW_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* Bytes to decode at a time. */
#define SNIFF_BYTES ((size_t)16 * 1024)

/* True if the request leaves it to its statement to ask for a transaction. */
static bool may_ask(const struct proxy *proxy)
{
    return !*proxy->xid && !proxy->sql.is_bound && !proxy->implicit &&
           !proxy->in.options.txn_required;
}

static bool asks_for_transaction(const struct proxy *proxy, const struct insert_head *head)
{
    const char *value = insert_head_setting(head, INSERT_IMPLICIT);
    if (value == NULL)
        value = http_request_param(proxy->request, INSERT_IMPLICIT);
    return may_ask(proxy) &&
           (own_settings_remove_rows(head) || (value && strcmp(setting_normal(value), "1") == 0));
}

/* Stages the INSERT in text[0, len), or forwards one that has nothing to do with a transaction. The rows
 * received so far start at offset `rows`. */
static void stage(struct proxy *proxy, const struct insert_head *head, size_t len, size_t rows)
{
    const char *text = buf_str(&proxy->text);
    bool asks = asks_for_transaction(proxy, head);
    if (!asks && !proxy_is_staged(proxy)) {
        proxy_forward(proxy);
        return;
    }
    proxy->insert = mem_strndup(text, len < head->end ? len : head->end);
    if (rows < proxy->text.len)
        buf_append(&proxy->in.rows, text + rows, proxy->text.len - rows);
    proxy_begin_waiting(proxy); /* until the coordinator wants rows */
    if (proxy->sql.is_bound)
        proxy_ask_ruling(proxy->call);
    else if (asks)
        proxy_start_asking(proxy, !proxy->needs_txn && !own_settings_remove_rows(head));
    else
        proxy_start_insert(proxy);
}

/* Stages or refuses the INSERT, or returns false if it needs more text. `whole`: the text contains
 * the entire body. */
static bool try_insert(struct proxy *proxy, bool whole)
{
    struct insert_head head = {0};
    struct error error = {0};
    const char *text = buf_str(&proxy->text);
    size_t len = proxy->text.len, in_url = proxy->body_at ? proxy->body_at - 1 : 0;
    bool done = true;
    /* The condition of a DELETE may go on in the body. */
    if (in_url && !insert_head_removes(text, len) &&
        insert_head_parse_with(text, in_url, write_params_find, proxy->request, &head, &error) ==
            0) {
        stage(proxy, &head, in_url, proxy->body_at);
        insert_head_clear(&head);
        return true;
    }
    error_clear(&error);
    int code =
        proxy_is_staged(proxy) && temporary_read(text, len, &head)
            ? 0
            : insert_head_parse_with(text, len, write_params_find, proxy->request, &head, &error);
    if (code == 0 && (whole || (head.source != INSERT_SELECT && head.data_begin < len)))
        stage(proxy, &head, head.data_begin,
              head.end == len ? insert_head_rows(text, len, &head) : len);
    else if (!proxy_is_staged(proxy) && (whole || code == CHXA_E_TARGET_UNSUPPORTED))
        proxy_forward(proxy);
    else if (whole)
        proxy_answer_failure(proxy, &error);
    else
        done = false;
    insert_head_clear(&head);
    error_clear(&error);
    return done;
}

static void refuse_unreadable(struct proxy *proxy)
{
    const char *problem = insert_head_problem(buf_str(&proxy->text), proxy->text.len);
    api_answer_error(proxy->call, CHXA_E_INVALID_QUERY,
                     "chxad does not know this kind of statement%s%s: inside a transaction it "
                     "forwards only statements that cannot insert rows",
                     problem ? ", because it has " : "", problem ? problem : "");
}

enum txn_verb proxy_read_verb(struct proxy *proxy, const char *text, size_t len, bool whole)
{
    struct txn_statement *statement = &proxy->statement;
    txn_statement_read(text, len, whole, statement);
    if (txn_verb_controls(statement->verb) &&
        !proxy_may_control(proxy->request)) /* it is ClickHouse's */
        *statement = (struct txn_statement){.verb = statement->problem ? VERB_OTHER : VERB_READ};
    else if (statement->verb == VERB_OTHER && proxy->sql.is_bound)
        statement->verb = txn_statement_sort(text, len, whole);
    if (statement->verb == VERB_OTHER && proxy->sql.is_bound)
        proxy->advice = harmless_ddl_advice(text, len);
    return statement->verb;
}

/* Takes a statement that is no INSERT, of a request whose INSERT would be staged. Returns false if it
 * needs more text. */
static bool try_other(struct proxy *proxy, bool whole)
{
    const struct sql_loose loose = {
        .text = buf_str(&proxy->text),
        .len = proxy->text.len,
        .is_whole = whole,
        .names_txn = *proxy->xid != '\0',
        .needs_txn = proxy->needs_txn,
        .has_temporary = write_params_keep_session(proxy->call),
    };
    struct error error = {0};
    switch (sql_judge_loose(&loose, &error)) {
    case LOOSE_UNDECIDED:
        return false;
    case LOOSE_RUNS:
        proxy_forward(proxy);
        break;
    case LOOSE_IS_WRITE:
        try_insert(proxy, true);
        break;
    case LOOSE_REFUSED:
        proxy_answer_failure(proxy, &error);
        break;
    }
    return true;
}

bool proxy_try_unbound(struct proxy *proxy, bool whole)
{
    bool has_all = whole || (proxy->text.len < SNIFF_BYTES &&
                             (int64_t)proxy->raw.len == http_request_body_bytes(proxy->request));
    /* It would delete at once, although its client is between BEGIN and COMMIT at another node. */
    bool removes = insert_head_removes(buf_str(&proxy->text), proxy->text.len);
    if (removes && proxy->bound_at == NULL)
        proxy->bound_at = mem_strdup(sql_stray_node(&proxy->sql));
    sql_turn_leave(&proxy->sql);
    if (removes && proxy->bound_at) {
        proxy_refuse_stray(proxy);
        return true;
    }
    if (has_all && named_query_kill(proxy->call->caller, buf_str(&proxy->text), proxy->text.len)) {
        proxy_answer(proxy, 200, NULL, 0, "");
        return true;
    }
    enum insert_kind kind = insert_head_kind(buf_str(&proxy->text), proxy->text.len, whole);
    if (!proxy_is_staged(proxy) && (kind != INSERT_KIND_INSERT || proxy->cause.code)) {
        proxy_forward(proxy);
        return true;
    }
    switch (kind) {
    case INSERT_KIND_OTHER:
        return try_other(proxy, whole);
    case INSERT_KIND_INSERT:
        if (proxy->bound_at == NULL)
            return try_insert(proxy, whole);
        proxy_refuse_stray(proxy);
        return true;
    case INSERT_KIND_UNREADABLE:
        refuse_unreadable(proxy);
        return true;
    case INSERT_KIND_UNDECIDED:
        break;
    }
    return false;
}

/* Dispatches the statement by its verb. Returns false if it needs more text. */
static bool try_statement(struct proxy *proxy, bool whole)
{
    if (whole)
        proxy_take_read_option(proxy);
    enum txn_verb verb = proxy_read_verb(proxy, buf_str(&proxy->text), proxy->text.len, whole);
    if (verb == VERB_UNDECIDED)
        return false;
    if (verb == VERB_INSERT)
        return try_insert(proxy, whole);
    if (proxy->cause.code)
        proxy_refuse_statement(proxy, verb == VERB_BEGIN);
    else if (txn_verb_controls(verb))
        proxy_control(proxy);
    else if (proxy->sql.is_bound)
        proxy_ask_ruling(proxy->call);
    else
        return proxy_try_unbound(proxy, whole);
    return true;
}

void proxy_stop_sniffing(struct proxy *proxy, struct error *error)
{
    const char *text = buf_str(&proxy->text);
    struct txn_statement start, all;
    txn_statement_read(text, proxy->text.len, false, &start);
    txn_statement_read(text, proxy->text.len, true, &all);
    /* A body that has used up the budget before its first word is too large for a BEGIN. */
    bool may_be_begin = txn_verb_controls(all.verb)
                            ? all.verb == VERB_BEGIN
                            : start.verb == VERB_UNDECIDED && error->code != CHXA_E_BUSY;
    proxy->may_begin = may_be_begin && proxy_may_bind(proxy);
    bool passes = !proxy_is_staged(proxy) && !proxy->cause.code && !txn_verb_controls(all.verb);
    if (proxy->cause.code == 0)
        error_set(&proxy->cause, error->code, "%s%s", error_message(error),
                  proxy->may_begin && all.verb != VERB_BEGIN ? ". This statement may be a BEGIN"
                                                             : "");
    error_clear(error);
    if (passes)
        proxy_try_unbound(proxy, false);
    else
        proxy_refuse_statement(proxy, may_be_begin);
}

/* True if a comment that we cannot read may hide a BEGIN. */
static bool hides_begin(const struct proxy *proxy, struct error *error)
{
    struct insert_lexer lexer = {.text = buf_str(&proxy->text), .len = proxy->text.len};
    if (!proxy_may_bind(proxy) || insert_lexer_next(&lexer).kind != TOKEN_ERROR ||
        !(strcasestr(lexer.text, "BEGIN") || strcasestr(lexer.text, "TRANSACTION")))
        return false;
    error_set(error, CHXA_E_INVALID_QUERY, "chxad cannot read the statement, because it has %s",
              lexer.problem);
    return true;
}

bool proxy_decide(struct proxy *proxy, bool whole)
{
    struct error error = {0};
    if (!whole && proxy->text.len < proxy->try_again)
        return false;
    proxy->try_again = proxy->text.len + proxy->text.len / 8 + 1; /* do not reparse at every byte */
    if (whole && hides_begin(proxy, &error)) {
        proxy_stop_sniffing(proxy, &error);
        return true;
    }
    if (try_statement(proxy, whole))
        return true;
    if (proxy->text.len < STATEMENT_BYTES_MAX)
        return false;
    error_set(&error, CHXA_E_INVALID_QUERY,
              "a statement in a transaction may have 1 MiB, apart from its rows: put long lists "
              "into a temporary table");
    proxy_stop_sniffing(proxy, &error);
    return true;
}

/* Decodes the bytes received so far, until the statement can be classified. */
static void sniff(struct proxy *proxy, bool whole)
{
    char piece[SNIFF_BYTES];
    struct error error = {0};
    size_t len = 0;
    int code;
    proxy->in.beside = proxy->raw.cap + proxy->text.cap;
    while ((code = write_request_decode(&proxy->in, piece, sizeof piece, &len, &error)) == 0 &&
           len) {
        buf_append(&proxy->text, piece, len);
        proxy->in.beside = proxy->raw.cap + proxy->text.cap;
        if (proxy_decide(proxy, false))
            return;
    }
    if (code) /* if only the budget was short, this may still show the verb */
        buf_append(&proxy->text, piece, len);
    else if (whole)
        code = body_decoder_end(proxy->in.decoder, false, &error);
    if (code)
        proxy_stop_sniffing(proxy, &error);
    else if (whole)
        proxy_decide(proxy, true);
}

/* True if the text has an INSERT up to its rows, and that asks for no transaction. */
static bool is_plain_insert(const struct proxy *proxy, const char *text, size_t len)
{
    struct insert_head head = {0};
    struct error error = {0};
    bool is_plain =
        insert_head_parse_with(text, len, write_params_find, proxy->request, &head, &error) == 0 &&
        head.data_begin < len && !asks_for_transaction(proxy, &head);
    insert_head_clear(&head);
    error_clear(&error);
    return is_plain;
}

/* Dispatches a request by the first piece of its uncompressed body, if it has nothing to do with a
 * transaction. Returns true if it has. So most proxied requests need no memory budget for
 * decoding. */
static bool passes_at_once(struct proxy *proxy, const char *data, size_t len)
{
    if (proxy_is_staged(proxy) || proxy->cause.code || !proxy->in.clear || proxy->text.len ||
        proxy_read_verb(proxy, data, len, false) != VERB_OTHER)
        return false;
    size_t n = len < SNIFF_BYTES ? len : SNIFF_BYTES;
    bool inserts = insert_head_kind(data, n, false) == INSERT_KIND_INSERT;
    if (inserts && !is_plain_insert(proxy, data, n))
        return false;
    buf_append(&proxy->text, data, n);
    return proxy_try_unbound(proxy, false);
}

/* Keeps another piece of the body, and tries again to classify the statement. */
static void sniff_more(struct proxy *proxy, const char *data, size_t len)
{
    struct error error = {0};
    buf_append(&proxy->raw, data, len);
    if (proxy->raw.len > RAW_BYTES_MAX) {
        error_set(&error, CHXA_E_INVALID_QUERY,
                  "the first 4 MiB of the body do not contain a statement");
        proxy_stop_sniffing(proxy, &error);
    } else if (!passes_at_once(proxy, data, len)) {
        body_decoder_put(proxy->in.decoder, data, len);
        sniff(proxy, false);
    }
}

/* ---- the body ---- */

int proxy_check_size(const struct proxy *proxy, struct error *error)
{
    const struct config *config = proxy->api->config;
    if (config->body_bytes_max && proxy->body_bytes > config->body_bytes_max)
        write_request_abort_error(config, CHXA_E_BODY_TOO_LARGE, error);
    return error->code;
}

/* Passes a piece of the body to whoever reads it now: the classifier, the write, or ClickHouse. */
static void body_data(struct http_request *request, void *arg, const char *data, size_t len)
{
    struct proxy *proxy = arg;
    struct error error = {0};
    proxy->body_bytes += len;
    switch (proxy->state) {
    case PROXY_SNIFFING:
        sniff_more(proxy, data, len);
        break;
    case PROXY_WAITING: /* the body is paused */
        break;
    case PROXY_WRITING:
        if (proxy_check_size(proxy, &error))
            write_request_body.on_abort(request, &proxy->in, error.code);
        else
            write_request_body.on_data(request, &proxy->in, data, len);
        error_clear(&error);
        break;
    case PROXY_FORWARDING:
        if (proxy->is_unread)
            proxy_note_statement(proxy, data, len);
        if (!ch_upload_write(proxy->forwarded, data, len))
            http_request_pause(request);
        break;
    }
}

/* Reports the end of the body to whoever reads it now. */
static void body_end(struct http_request *request, void *arg)
{
    struct proxy *proxy = arg;
    proxy->in.body_over = true;
    switch (proxy->state) {
    case PROXY_SNIFFING:
        sniff(proxy, true);
        break;
    case PROXY_WAITING:
        break;
    case PROXY_WRITING:
        write_request_body.on_end(request, &proxy->in);
        break;
    case PROXY_FORWARDING:
        ch_upload_end(proxy->forwarded);
        break;
    }
}

/* Reports a failed body to whoever reads it now. While the request waits, the error is kept for
 * later. */
static void body_abort(struct http_request *request, void *arg, int code)
{
    struct proxy *proxy = arg;
    struct error error = {0};
    switch (proxy->state) {
    case PROXY_SNIFFING:
        write_request_abort_error(proxy->api->config, code, &error);
        proxy_answer_failure(proxy, &error);
        break;
    case PROXY_WAITING:
        write_request_abort_error(proxy->api->config, code, &proxy->abort);
        break;
    case PROXY_WRITING:
        write_request_body.on_abort(request, &proxy->in, code);
        break;
    case PROXY_FORWARDING:
        ch_request_cancel(proxy->forwarded);
        break;
    }
}

void proxy_read_body(struct proxy *proxy)
{
    static const struct http_body_handler handler = {body_data, body_end, body_abort};
    if (proxy->in.reading) {
        http_request_resume(proxy->request);
        return;
    }
    proxy->in.reading = true;
    bool may_write = proxy->state != PROXY_FORWARDING && proxy_is_staged(proxy);
    uint64_t bytes_max = may_write ? proxy->api->config->body_bytes_max : 0;
    http_request_read(proxy->request, &handler, bytes_max, proxy);
}
