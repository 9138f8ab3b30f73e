/* SPDX-License-Identifier: Apache-2.0
 *
 * Downloads, against a fake server in the same loop.
 */
#include "ch_http_lab.h"
#include "lib/suite.h"

#define PIECE_BYTES_MAX (256u << 10)
#define LONG_BYTES      (640u << 10)

static struct buf got;
static bool wanted;

static bool on_data(void *arg, const void *data, size_t len)
{
    (void)arg;
    ck_assert_uint_le(len, PIECE_BYTES_MAX);
    buf_append(&got, data, len);
    return wanted;
}

static struct ch_request *download(int i)
{
    const struct ch_statement statement = {.sql = "SELECT 1 FORMAT Native", .timeout_ms = 10000};
    return ch_download(client, &statement, on_data, on_answer, &results[i]);
}

static void finish_all(int n_requests)
{
    finish(n_requests);
    buf_clear(&got);
}

START_TEST(a_paused_download_waits_and_loses_nothing)
{
    struct buf answer = {0};
    buf_printf(&answer, "HTTP/1.1 200 OK\r\nContent-Length: %u\r\n\r\n", LONG_BYTES);
    size_t head_bytes = answer.len;
    for (unsigned i = 0; i < LONG_BYTES / 8; i++)
        buf_printf(&answer, "%07u,", i);
    const struct fake_step step = {.answer = buf_str(&answer)};
    start_with(&step, 1, 4, 100);
    wanted = false;
    struct ch_request *request = download(0);
    while (got.len == 0)
        loop_turn(&loop);
    size_t first_bytes = got.len;
    run_ms(50);
    ck_assert_uint_eq(got.len, first_bytes);
    while (results[0].calls == 0) {
        ch_download_resume(request);
        run_ms(1);
    }
    ck_assert_int_eq(results[0].code, 0);
    ck_assert(strcmp(buf_str(&got), buf_str(&answer) + head_bytes) == 0);
    finish_all(1);
    buf_clear(&answer);
}

START_TEST(an_exception_is_no_data)
{
    START({.answer = ERROR_ANSWER, .end = CLOSE});
    wanted = true;
    download(0);
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_REJECTED);
    ck_assert_uint_eq(got.len, 0);
    finish_all(1);
}

START_TEST(a_result_that_is_cut_short_fails)
{
    START({.answer = OK_ANSWER("abc", 5), .end = CLOSE});
    wanted = true;
    download(0);
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNKNOWN);
    finish_all(1);
}

START_TEST(a_download_does_not_wait_for_a_connection)
{
    const struct fake_step step = {.answer = OK_ANSWER("abc", 3)};
    start_with(&step, 1, 1, 100);
    wanted = true;
    upload(0);
    download(1);
    run_until(1);
    ck_assert_int_eq(results[1].code, 0);
    ck_assert_str_eq(buf_str(&got), "abc");
    ck_assert_int_eq(results[0].calls, 0);
    finish_all(2);
}

int main(void)
{
    return suite_main(30, NULL, NULL, {a_paused_download_waits_and_loses_nothing, 1},
                      {an_exception_is_no_data, 1}, {a_result_that_is_cut_short_fails, 1},
                      {a_download_does_not_wait_for_a_connection, 1});
}
