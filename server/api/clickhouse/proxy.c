/* SPDX-License-Identifier: Apache-2.0
 *
 * A request's memory, and what its head says about it.
 */
#include "api/clickhouse/proxy.h"

#include "api/caller.h"
#include "sql/no_effect.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool client_waits(const void *arg)
{
    const struct proxy *proxy = arg;
    return proxy->abort.code == 0 && http_request_is_awaited(proxy->request);
}

static double limit_s(const void *arg)
{
    const struct proxy *proxy = arg;
    const char *value = write_params_setting(&proxy->in.taken, proxy->call, "max_execution_time");
    return value ? strtod(value, NULL) : 0;
}

struct access_line proxy_line(const struct proxy *proxy)
{
    return (struct access_line){client_waits, limit_s, proxy};
}

void proxy_begin_waiting(struct proxy *proxy)
{
    proxy->state = PROXY_WAITING;
    if (proxy->in.reading && !proxy->in.body_over)
        http_request_pause(proxy->request);
}

void proxy_forget_beginning(struct proxy *proxy)
{
    buf_clear(&proxy->raw);
    buf_clear(&proxy->text);
    proxy->in.beside = 0;
    write_request_count(&proxy->in);
}

void proxy_free(struct proxy *proxy)
{
    buf_clear(&proxy->raw);
    buf_clear(&proxy->text);
    if (proxy->is_trying)
        LIST_REMOVE(proxy, try_link);
    error_clear(&proxy->failure);
    error_clear(&proxy->abort);
    error_clear(&proxy->cause);
    session_turn_leave(&proxy->turn);
    sql_turn_leave(&proxy->sql);
    sql_renamed_clear(&proxy->renamed);
    free(proxy->insert);
    free(proxy->slow_parsing);
    free(proxy->bound_at);
    implicit_reused_id_clear(&proxy->rerun);
    free(proxy->query_id);
    free(proxy);
}

bool proxy_has_form(const struct http_request *request)
{
    static const char form[] = "multipart/form-data";
    const char *type = http_request_header(request, "Content-Type");
    return type && strncasecmp(type, form, sizeof form - 1) == 0;
}

bool proxy_is_get(const struct http_request *request)
{
    const char *method = http_request_head(request)->method;
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
}

bool proxy_may_control(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    return strcmp(head->method, "POST") == 0 && strcmp(head->path, "/") == 0 &&
           !proxy_has_form(request);
}

bool proxy_may_bind(const struct proxy *proxy)
{
    const char *id = http_request_param(proxy->request, "session_id");
    return id && *id && !proxy->sql.is_bound && !proxy->is_ruled;
}

bool proxy_is_staged(const struct proxy *proxy)
{
    return *proxy->xid || proxy->implicit || proxy->needs_txn || proxy->sql.is_bound;
}

/* True if the parameter describes a table that comes in a form. */
static bool is_of_external(const char *name)
{
    const char *last = strrchr(name, '_');
    return last && !chxa_has_prefix(name, "param_") &&
           chxa_has_word("_structure _types _format", last, strncmp);
}

void proxy_add_session_params(const struct proxy *proxy, const char *database,
                              struct ch_params *params)
{
    static const char not_for_us[] = "query database decompress close_session session_check";
    const struct http_head *head = http_request_head(proxy->request);
    for (size_t i = 0; i < head->n_params; i++) {
        const char *name = head->params[i].name;
        bool is_left_out = chxa_has_prefix(name, "chxa_") ||
                           chxa_has_word(not_for_us, name, strncmp) ||
                           chxa_has_word(CALLER_PARAMS " " INSERT_IMPLICIT, name, strncasecmp) ||
                           no_effect(NO_EFFECT_PARAMETER, name) ||
                           (proxy_has_form(proxy->request) && is_of_external(name));
        if (!is_left_out || strcmp(name, "quota_key") == 0)
            ch_params_add(params, name, head->params[i].value);
    }
    ch_params_add(params, "database", database);
}
