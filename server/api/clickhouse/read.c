/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds back a read of a request with a transaction, until it has a text that sees that
 * transaction's changes. A refusal leaves the transaction as it is.
 */
#include "api/clickhouse/proxy.h"

#include "base/mem.h"
#include "sql/job/read_text.h"

#include <string.h>

static bool has_transaction(const struct proxy *proxy)
{
    return proxy->call->caller && (proxy->sql.is_bound || *proxy->xid);
}

void proxy_take_read_option(struct proxy *proxy)
{
    const char *value = has_transaction(proxy) && proxy->text.len
                            ? read_text_take_option(proxy->text.data, proxy->text.len)
                            : NULL;
    if (value == NULL)
        return;
    mem_replace(&proxy->in.options.committed_reads, value);
    proxy->is_rewritten = true;
}

/* Returns the statement, or NULL if we have not seen all of it. */
static const char *text_of(const struct proxy *proxy)
{
    bool is_in_form = proxy->text.len == 0 && proxy_has_form(proxy->request);
    const char *text = buf_str(&proxy->text);
    bool is_cut = proxy->text.len >= STATEMENT_BYTES_MAX || strlen(text) < proxy->text.len;
    return is_in_form || is_cut ? NULL : text;
}

static const char *may_miss(const struct proxy *proxy)
{
    return sql_read_may_miss(&proxy->sql, proxy->call->caller, &proxy->in.options, text_of(proxy));
}

void proxy_forward_checked(struct proxy *proxy)
{
    if (proxy->renamed.text) {
        buf_clear(&proxy->text);
        buf_puts(&proxy->text, proxy->renamed.text);
        proxy->body_at = proxy->raw.len ? 0 : proxy->text.len;
        proxy->is_rewritten = true;
    }
    proxy_forward(proxy);
}

static void checked(void *arg, int code, struct error *error)
{
    if (code)
        proxy_answer_failure(arg, error);
    else
        proxy_forward_checked(arg);
}

static void session_known(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    struct api_call *call = proxy->call;
    const char *xid = code ? NULL : may_miss(proxy);
    if (xid == NULL) {
        checked(proxy, code, error);
        return;
    }
    const char *database = write_params_login(call);
    if (database == NULL)
        database = call->session.database;
    struct ch_params params = {0};
    const struct sql_write read = {
        .text = text_of(proxy),
        .turn = &proxy->sql,
        .session = &call->session,
        .options = &proxy->in.options,
        .database = database ? database : coord_caps(proxy->api->coord)->default_database,
        .xid = xid,
        .has_external = proxy_has_form(proxy->request),
        .renamed = proxy->in.body_over || proxy->raw.len == 0 ? &proxy->renamed : NULL,
        .caller = call->caller,
        .params = &params,
    };
    proxy->is_ruled &= read.text != NULL; /* it may be a write, which its transaction then lacks */
    proxy_add_session_params(proxy, read.database, &params);
    sql_read_check(proxy->api->coord, &read, checked, proxy);
    ch_params_clear(&params);
}

bool proxy_checks_read(struct proxy *proxy)
{
    struct api_call *call = proxy->call;
    if (proxy->is_checked || proxy->is_temporary || !has_transaction(proxy))
        return false;
    proxy->is_checked = true;
    const char *query = http_request_param(proxy->request, "query");
    if (proxy->text.len == 0 && query && *query) { /* of a GET or a form */
        buf_printf(&proxy->text, "%s\n", query);
        proxy->body_at = proxy->text.len;
        proxy_take_read_option(proxy);
    }
    if (may_miss(proxy) == NULL)
        return false;
    const struct session_name name = api_session_name(call);
    bool is_known = write_params_login(call) && name.id == NULL;
    proxy_begin_waiting(proxy);
    if (is_known || session_read(proxy->api->sessions, call->caller, &name, &call->session,
                                 session_known, proxy))
        session_known(proxy, 0, NULL);
    return true;
}
