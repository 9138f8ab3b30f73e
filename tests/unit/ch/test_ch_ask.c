/* SPDX-License-Identifier: Apache-2.0
 *
 * Questions to system.tables, and a server that stumbles over tables which others drop: 18.16's words, from a fake server.
 */
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "lib/suite.h"
#include "sql/sql.h"
#include "unit/ch/ch_http_lab.h"

#define DROPPED                                                                                    \
    "HTTP/1.1 404 Not Found\r\nContent-Length: 92\r\n\r\n"                                         \
    "Code: 60, e.displayText() = DB::Exception: Table other doesn't exist., e.what() = DB::Except"

START_TEST(asks_again)
{
    START({DROPPED}, {DROPPED}, {OK_ANSWER("t\n", 2)});
    ch_select_tables(client, CH_ROWS("t"), on_answer, &results[0],
                     "SELECT name FROM system.tables");
    run_until(0);
    ck_assert_int_eq(results[0].code, 0);
    ck_assert_str_eq(results[0].body, "t\n");
    ck_assert_uint_eq(fake.n_requests, 3);
    finish(1);
}

START_TEST(gives_up_for_now)
{
    START({DROPPED});
    ch_select_tables(client, CH_ROWS("t"), on_answer, &results[0],
                     "SELECT name FROM system.tables");
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNAVAILABLE); /* the client tries again */
    ck_assert_ptr_nonnull(strstr(results[0].message, "Table other doesn't exist"));
    ck_assert_uint_gt(fake.n_requests, 5);
    finish(1);
}

START_TEST(refusals_that_pass)
{
    START({"HTTP/1.1 500 E\r\nContent-Length: 62\r\n\r\n"
           "Code: 202. DB::Exception: Too many simultaneous queries. (TOO)"});
    ch_select_tables(client, CH_ROWS("t"), on_answer, &results[0],
                     "SELECT name FROM system.tables");
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    ck_assert_uint_eq(fake.n_requests, 1); /* more would make it worse */
    finish(1);
}

/* A question changes nothing. */
START_TEST(lost_answer)
{
    START({"", CLOSE, 0, false});
    ch_select_tables(client, CH_ROWS("t"), on_answer, &results[0],
                     "SELECT name FROM system.tables");
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    finish(1);
}

START_TEST(other_errors_are_answers)
{
    START({ERROR_ANSWER, CLOSE});
    ch_select_tables(client, CH_ROWS("t"), on_answer, &results[0], "SELEC");
    run_until(0);
    ck_assert_int_eq(results[0].code, CHXA_E_CLICKHOUSE_REJECTED);
    ck_assert_int_eq(results[0].ch_code, 62);
    ck_assert_uint_eq(fake.n_requests, 1);
    finish(1);
}

static void on_count(void *arg, const struct ch_answer *answer)
{
    if (answer->code)
        ck_assert_ptr_null(answer->rows);
    else
        ck_assert_uint_eq(ch_number(answer->rows, 0, 0), 12);
    on_answer(arg, answer);
}

START_TEST(a_count_is_whole_or_an_error)
{
    START({OK_ANSWER("12\n", 3)}, {OK_ANSWER("", 0)}, {OK_ANSWER("1", 1)}, {OK_ANSWER("Ok.\n", 4)});
    for (int i = 0; i < 4; i++) {
        ch_select(client, CH_ROW("n"), on_count, &results[i], "SELECT count() FROM %t", "d", "t");
        run_until(i);
        ck_assert_int_eq(results[i].code, i ? CHXA_E_CLICKHOUSE_UNAVAILABLE : 0);
    }
    finish(4);
}

START_TEST(statements_are_put_together)
{
    START({OK_ANSWER("", 0)});
    struct buf where = {0};
    struct ch_params settings = {0};
    sql_put(&where, "name LIKE %q", "it's %");
    ch_select(client, CH_ROWS("n"), on_answer, &results[0], "SELECT 1 WHERE %b", &where);
    ck_assert_ptr_null(where.data);
    run_until(0);
    ch_params_add(&settings, "a", "b");
    ch_run(client, &settings, on_answer, &results[1], "DROP TABLE %i", "t");
    ch_params_clear(&settings);
    run_until(1);
    const char *sent = buf_str(&fake.received);
    ck_assert_ptr_nonnull(strstr(sent, "\r\nSELECT 1 WHERE name LIKE 'it\\'s %' FORMAT TSV"));
    ck_assert_ptr_nonnull(strstr(sent, "&a=b HTTP"));
    ck_assert_str_eq(strstr(sent, "DROP"), "DROP TABLE `t`");
    finish(2);
}

START_TEST(the_client_has_a_timeout)
{
    client_timeout_ms = 50;
    START({""});
    struct ch_request *endless = query(0, "SELECT 1", CH_NO_TIMEOUT);
    query(1, "SELECT 1", 0);
    query(2, "SELECT 1", 100);
    run_until(1);
    run_until(2);
    ck_assert_ptr_nonnull(strstr(results[1].message, "within 50 ms"));
    ck_assert_ptr_nonnull(strstr(results[2].message, "within 100 ms"));
    ck_assert_int_eq(results[0].calls, 0);
    ch_request_cancel(endless);
    finish(3);
}

START_TEST(kinds_of_codes)
{
    ck_assert(ch_refusal_passes(CH_TIMEOUT_EXCEEDED) && !ch_is_overloaded(CH_TIMEOUT_EXCEEDED, ""));
    ck_assert(!ch_refusal_passes(CH_QUOTA_EXCEEDED) && ch_is_overloaded(CH_QUOTA_EXCEEDED, ""));
    ck_assert(ch_lacks_keeper(999) && ch_refuses_login(516) && !ch_refuses_login(497));
    ck_assert(!ch_refusal_passes(-1) && !ch_refusal_passes(0) && !ch_refusal_passes(1001));
}

START_TEST(an_unclear_grant_is_neither)
{
    const char *bodies[] = {"1\n", "1\r\n", "0\n", "", "1", "10\n", "Ok.\n"};
    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++) {
        ck_assert_int_eq(ch_grants(&(struct ch_answer){.body = bodies[i]}), i < 2);
        ck_assert_int_eq(ch_denies(&(struct ch_answer){.body = bodies[i]}), i == 2);
    }
}

int main(void)
{
    return suite_main(0, NULL, NULL, {asks_again, 1}, {gives_up_for_now, 1},
                      {refusals_that_pass, 1}, {lost_answer, 1}, {other_errors_are_answers, 1},
                      {a_count_is_whole_or_an_error, 1}, {statements_are_put_together, 1},
                      {the_client_has_a_timeout, 1}, {kinds_of_codes, 1},
                      {an_unclear_grant_is_neither, 1});
}
