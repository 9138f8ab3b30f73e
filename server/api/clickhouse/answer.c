/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers in ClickHouse's format, which its clients parse.
 */
#include "api/clickhouse/proxy.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "ch/ch_exception.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

void proxy_answer(struct proxy *proxy, int status, const struct http_field *headers,
                  size_t n_headers, const char *text)
{
    http_request_on_gone(proxy->request, NULL, NULL);
    write_request_close(&proxy->in);
    named_query_end(&proxy->query);
    api_answer(proxy->call, status, headers, n_headers, "text/plain; charset=UTF-8", text,
               strlen(text));
    proxy_free(proxy);
}

void proxy_answer_written(struct proxy *proxy, bool replay, const char *name, const char *value)
{
    const char *xid = *proxy->xid ? proxy->xid : NULL;
    if (proxy->query_id == NULL)
        proxy->query_id = mem_strdup(*proxy->write_id ? proxy->write_id : xid);
    const struct http_field headers[] = {{"X-ClickHouse-Query-Id", proxy->query_id},
                                         {"X-Chxa-Transaction", xid},
                                         {name, value},
                                         {"X-Chxa-Not-Batched", proxy->not_batched},
                                         {"X-Chxa-Slow-Parsing", proxy->slow_parsing},
                                         {"X-Chxa-Replay", "true"}};
    proxy_answer(proxy, 200, headers, replay ? 6 : 5, "");
}

void proxy_answer_rows(struct proxy *proxy, bool replay, uint64_t rows, uint64_t bytes)
{
    char summary[256];
    snprintf(summary, sizeof summary,
             "{\"read_rows\":\"%" PRIu64 "\",\"read_bytes\":\"%" PRIu64
             "\",\"written_rows\":\"%" PRIu64 "\",\"written_bytes\":\"%" PRIu64
             "\",\"total_rows_to_read\":\"0\",\"result_rows\":\"%" PRIu64
             "\",\"result_bytes\":\"%" PRIu64 "\"}",
             rows, bytes, rows, bytes, rows, bytes);
    proxy_answer_written(proxy, replay, "X-ClickHouse-Summary", summary);
}

/* Returns the HTTP status for an error. An implicit INSERT gets one that invites a retry if that
 * can help, because its client knows only ClickHouse's statuses, and drops its rows at a 4xx. */
static int status_of(const struct proxy *proxy, int code, int ch_code)
{
    if (proxy->in.is_implicit && code == CHXA_E_CLICKHOUSE_REJECTED &&
        ch_exception_retry_status(ch_code))
        return ch_exception_retry_status(ch_code);
    /* A direct INSERT would have succeeded, and so will the next try. */
    if (proxy->in.is_implicit && (code == CHXA_E_SCHEMA_CHANGED || code == CHXA_E_STORE_CONFLICT))
        return 503;
    return chxa_error_http(code);
}

void proxy_answer_error(struct api_call *call, const struct error *error)
{
    struct proxy *proxy = call->proxy;
    if (proxy->sql.is_bound && !proxy->is_ruled) {
        proxy_begin_waiting(proxy);
        sql_turn_fail(&proxy->sql, error, proxy_ruled, proxy);
        return;
    }
    struct error advised = {0};
    error_copy(&advised, error);
    if (proxy->implicit && proxy->api->config->implicit_transactions)
        options_advise_implicit(&advised);
    struct ch_exception exception =
        proxy->is_locked
            ? ch_exception_new(CH_SESSION_IS_LOCKED, "SESSION_IS_LOCKED", error_message(error))
            : ch_exception_of(&advised);
    error_clear(&advised);
    char *text = mem_printf("%s\n", exception.text);
    free(exception.text);
    char number_text[16];
    snprintf(number_text, sizeof number_text, "%d", exception.number);
    json_t *names = chxa_causes_to_json(error->causes);
    char *causes = mem_made(json_dumps(names, JSON_COMPACT));
    json_decref(names);
    const struct http_field headers[] = {{"X-ClickHouse-Query-Id", proxy->query_id},
                                         {"X-ClickHouse-Exception-Code", number_text},
                                         {"X-Chxa-Error", chxa_error_name(error->code)},
                                         {"X-Chxa-Causes", causes},
                                         {"Retry-After", "1"}};
    proxy_answer(proxy, status_of(proxy, error->code, exception.number), headers,
                 chxa_error_retryable(error->code) ? 5 : 4, text);
    free(causes);
    free(text);
}

void proxy_answer_failure(struct proxy *proxy, struct error *error)
{
    api_answer_failure(proxy->call, error);
}
