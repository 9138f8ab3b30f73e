/* SPDX-License-Identifier: Apache-2.0
 *
 * What each answer, and each end of a connection, means for a statement and for an upload; against a fake server in the same
 * loop, which produces the faults that a real one does not produce on demand. The real servers are in tests/contract/ch.
 */
#include "lib/loop.h"
#include "lib/suite.h"
#include "unit/ch/ch_http_lab.h"

/* ---- queries ---- */

START_TEST(query_is_sent_and_answered)
{
    START({OK_ANSWER("1\n", 2)});
    struct ch_param params[] = {{"a b", "ü&="}};
    struct ch_statement statement = {
        .sql = "SELECT 'x y'", .query_id = "q/1", .params = params, .n_params = 1};
    ch_query(client, &statement, on_answer, &results[0]);
    ck_assert_int_eq(results[0].calls, 0);
    run_until(0);
    ck_assert_int_eq(results[0].code, 0);
    ck_assert_int_eq(results[0].http_status, 200);
    ck_assert_str_eq(results[0].body, "1\n");
    ck_assert_str_eq(results[0].summary, "{\"written_rows\":\"3\"}");
    const char *sent = buf_str(&fake.received);
    ck_assert_ptr_nonnull(strstr(
        sent, "POST /?buffer_size=16777216&wait_end_of_query=1&send_progress_in_http_headers=0&"
              "query_id=q%2F1&a%20b=%C3%BC%26%3D HTTP/1.1\r\n"));
    ck_assert_ptr_nonnull(strstr(sent, "\r\nX-ClickHouse-User: us er\r\n"));
    ck_assert_ptr_nonnull(strstr(sent, "\r\nX-ClickHouse-Key: pass\r\n"));
    ck_assert_ptr_nonnull(strstr(sent, "\r\n\r\nSELECT 'x y'"));
    ck_assert_ptr_null(strcasestr(sent, "expect"));
    finish(1);
}

START_TEST(connection_is_reused)
{
    START({OK_ANSWER("1\n", 2)});
    for (int i = 0; i < 5; i++) {
        query(i, "SELECT 1", 0);
        run_until(i);
        ck_assert_int_eq(results[i].code, 0);
    }
    ck_assert_uint_eq(fake.n_connections, 1);
    ck_assert_uint_eq(fake.n_requests, 5);
    finish(5);
}

/* One query against one answer; every fault below is a row here. */
struct case_ {
    int code, http_status, ch_code;
    enum fake_end end;
    const char *answer;
    const char *text; /* of the message, or of the body when code is 0 */
};

#define CHUNKED(status, head, size, text)                                                          \
    "HTTP/1.1 " status "\r\nTransfer-Encoding: chunked\r\n" head "\r\n" size "\r\n" text           \
    "\r\n0\r\n\r\n"

static const struct case_ cases[] = {
    /* Good answers. */
    {0, 200, 0, KEEP, OK_ANSWER("1\n", 2), "1\n"},
    {0, 200, 0, KEEP, CHUNKED("200 OK", "", "3", "abc"), "abc"},
    {0, 200, 0, KEEP, "HTTP/1.1 100 Continue\r\n\r\n" OK_ANSWER("", 0), ""},
    {0, 200, 0, KEEP, CHUNKED("200 OK", "X-ClickHouse-Exception-Code: \r\n", "1", "a"), "a"},
    {0, 200, 0, KEEP, OK_ANSWER("x Code: 60. DB::Exception: no", 29),
     "x Code: 60. DB::Exception: no"},
    {0, 200, 0, KEEP, OK_ANSWER("Code: 60 is what I like", 23), "Code: 60 is what I like"},
    {0, 200, 0, KEEP, OK_ANSWER("__exception__\nis a word here\n", 29),
     "__exception__\nis a word here\n"},
    /* Exceptions. */
    {CHXA_E_CLICKHOUSE_REJECTED, 500, 1000, KEEP,
     "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 45\r\n\r\n"
     "Poco::Exception. Code: 1000, e.code() = 2, no",
     "Poco::Exception. Code: 1000, e.code() = 2, no"},
    {CHXA_E_CLICKHOUSE_REJECTED, 500, 1001, KEEP,
     "HTTP/1.1 500 Internal Server Error\r\nContent-Length: 39\r\n\r\n"
     "std::exception. Code: 1001, type: x, no",
     "std::exception. Code: 1001, type: x, no"},
    {CHXA_E_CLICKHOUSE_REJECTED, 500, 62, CLOSE, ERROR_ANSWER, ERROR_TEXT},
    {CHXA_E_CLICKHOUSE_REJECTED, 404, 60, KEEP,
     CHUNKED("404 Not Found", "X-ClickHouse-Exception-Code: 60\r\n", "48", EXCEPTION_26),
     EXCEPTION_26},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 60, KEEP, OK_ANSWER(EXCEPTION_26, 72), EXCEPTION_26},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 62, KEEP, OK_ANSWER(ERROR_TEXT, 81), ERROR_TEXT},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 241, KEEP,
     CHUNKED("200 OK", "X-ClickHouse-Exception-Code: 241\r\n", "1", "x"), "x"},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 241, KEEP,
     "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nx-clickhouse-exception-code: 241\r\n\r\n",
     "exception 241 and no text"},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 60, KEEP,
     CHUNKED("200 OK", "", "5d", "1\n2\r\n__exception__\r\n" EXCEPTION_26 "\r\n"), EXCEPTION_26},
    {CHXA_E_CLICKHOUSE_REJECTED, 200, 60, KEEP,
     CHUNKED("200 OK", "", "64", "1\n__exception__\r\nabcdefgh\r\n" EXCEPTION_26 "\r\n"),
     EXCEPTION_26},
    /* An exception that is cut short is one nevertheless. */
    {CHXA_E_CLICKHOUSE_REJECTED, 500, 62, CLOSE,
     "HTTP/1.1 500 Oops\r\nContent-Length: 9999\r\n\r\n" ERROR_TEXT, ERROR_TEXT},
    /* Not from ClickHouse. */
    {CHXA_E_CLICKHOUSE_REJECTED, 302, 0, KEEP,
     "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: 0\r\n\r\n",
     "HTTP 302"},
    {CHXA_E_CLICKHOUSE_REJECTED, 403, 0, KEEP,
     "HTTP/1.1 403 Forbidden\r\nContent-Length: 4\r\n\r\nnope", "nope"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 502, 0, KEEP,
     "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 4\r\n\r\nnope", "HTTP 502: nope"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 204, 0, KEEP, "HTTP/1.1 204 No Content\r\n\r\n", "HTTP 204"},
    /* Lost or cut short. */
    {CHXA_E_CLICKHOUSE_UNKNOWN, 0, 0, CLOSE, "", "lost"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 0, 0, RESET, "", "lost"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE, "HTTP/1.1 200 OK\r\nContent-Le", "lost"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n12345",
     "cut short"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE,
     "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n", "cut short"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE,
     "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nab", "cut short"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE,
     "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", "cut short"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 200, 0, CLOSE,
     "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nall of it?", "no length"},
    {CHXA_E_CLICKHOUSE_UNKNOWN, 0, 0, CLOSE, "garbage\r\n\r\n", "lost"},
};

static void start_case(int i, size_t after)
{
    static struct fake_step step;
    step = (struct fake_step){.answer = cases[i].answer, .end = cases[i].end, .after = after};
    start_with(&step, 1, 4, 100);
}

static void check_case(const struct case_ *expected, const struct result *result)
{
    ck_assert_int_eq(result->code, expected->code);
    ck_assert_int_eq(result->http_status, expected->http_status);
    ck_assert_int_eq(result->ch_code, expected->ch_code);
    if (expected->code == 0)
        ck_assert_str_eq(result->body, expected->text);
    else
        ck_assert_msg(strstr(result->message, expected->text) != NULL, "%s", result->message);
}

START_TEST(query_is_classified)
{
    start_case(_i, 0);
    query(0, "SELECT 1", 3000);
    run_until(0);
    check_case(&cases[_i], &results[0]);
    ck_assert_uint_eq(fake.n_requests, 1);
    finish(1);
}

/* The same answers to an upload: at its end, and in its middle while it waits for more rows. */
START_TEST(upload_is_classified)
{
    start_case(_i, 0);
    struct ch_request *request = upload(0);
    ch_upload_write(request, "1\n", 2);
    ch_upload_end(request);
    run_until(0);
    check_case(&cases[_i], &results[0]);
    ck_assert_uint_eq(fake.n_requests, 1);
    ck_assert_uint_eq(fake.n_connections, 1);
    finish(1);
}

START_TEST(paused_upload_is_classified)
{
    start_case(_i, 400); /* head and row: no end of the body in sight */
    struct ch_request *request = upload(0);
    char row[300];
    memset(row, 'x', sizeof row);
    ch_upload_write(request, row, sizeof row);
    if (cases[_i].code == 0 || (cases[_i].http_status == 204 || cases[_i].end == KEEP)) {
        /* Such an answer does not end an upload by itself. */
        run_ms(50);
        if (results[0].calls == 0)
            ch_upload_end(request);
        if (results[0].calls == 0 && cases[_i].http_status < 300 && !cases[_i].ch_code)
            ch_request_cancel(request);
        run_until(0);
    } else {
        run_until(0);
        ck_assert_int_eq(results[0].code, cases[_i].code);
        ck_assert_int_eq(results[0].ch_code, cases[_i].ch_code);
    }
    ck_assert_uint_eq(fake.n_connections, 1);
    finish(1);
}

START_TEST(refused_connection_is_known)
{
    START({"", CLOSE, 0, false});
    /* A port where nobody listens any more. */
    uv_close((uv_handle_t *)&fake.listener, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
    query(0, "SELECT 1", 3000);
    struct ch_request *request = upload(1);
    ch_upload_write(request, "1\n", 2);
    run_until(0);
    run_until(1);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    ck_assert_int_eq(results[1].code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    ck_assert_int_eq(results[0].http_status, 0);
    ck_assert_msg(strstr(results[0].message, "127.0.0.1") != NULL, "%s", results[0].message);
    uv_tcp_init(&loop, &fake.listener);
    finish(2);
}

START_TEST(unresolvable_host_is_known)
{
    START({"", CLOSE, 0, false});
    struct ch_client *other;
    struct error error = {0};
    struct ch_client_config config = config_for("http://no-such-host.invalid:8123");
    ck_assert_int_eq(ch_client_new(&loop, &config, &other, &error), 0);
    struct ch_statement statement = {.sql = "SELECT 1", .timeout_ms = 4000};
    ch_query(other, &statement, on_answer, &results[0]);
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    /* Closing does not wait for a resolver that is still at it. */
    ch_query(other, &statement, on_answer, &results[1]);
    run_ms(1);
    uint64_t begin = uv_hrtime();
    ch_client_close(other, on_closed, NULL);
    while (!client_closed)
        loop_turn(&loop);
    ck_assert_uint_lt(uv_hrtime() - begin, 1000000000u);
    client_closed = false;
    finish(2);
}

START_TEST(password_is_one_line)
{
    uv_loop_init(&loop);
    struct ch_client_config config = config_for("http://localhost");
    struct error error = {0};
    config.password = "x\r\nX-Evil: 1";
    ck_assert_int_eq(ch_client_new(&loop, &config, &client, &error), CHXA_E_INVALID_REQUEST);
    error_clear(&error);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}

START_TEST(proxy_of_the_environment_is_ignored)
{
    setenv("http_proxy", "http://127.0.0.1:1", 1);
    setenv("ALL_PROXY", "http://127.0.0.1:1", 1);
    START({OK_ANSWER("", 0), KEEP, 0, false});
    query(0, "SELECT 1", 3000);
    run_until(0);
    ck_assert_int_eq(results[0].code, 0);
    finish(1);
}

int main(void)
{
    const int n_cases = ROWS(cases);
    return suite_main(20, NULL, NULL, {query_is_sent_and_answered, 1}, {connection_is_reused, 1},
                      {query_is_classified, n_cases}, {upload_is_classified, n_cases},
                      {paused_upload_is_classified, n_cases}, {refused_connection_is_known, 1},
                      {unresolvable_host_is_known, 1}, {password_is_one_line, 1},
                      {proxy_of_the_environment_is_ignored, 1});
}
