/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of answers, and lists of parameters.
 */
#include "ch/ch_params.h"
#include "ch/ch_rows.h"
#include "lib/suite.h"

#include <string.h>

static json_t *read_bytes(struct ch_shape shape, const char *body, size_t bytes)
{
    json_t *rows = NULL;
    struct error error = {0};
    int code = ch_rows_read(shape, body, bytes, &rows, &error);
    ck_assert_int_eq(code, rows ? 0 : CHXA_E_CLICKHOUSE_UNAVAILABLE);
    error_clear(&error);
    return rows;
}

static json_t *read_text(struct ch_shape shape, const char *body)
{
    return read_bytes(shape, body, strlen(body));
}

START_TEST(tsv_keeps_every_byte)
{
    json_t *rows =
        read_text(CH_ROWS("tni"), "a\\t\\n\\\\\\'\xff\t18446744073709551615\t-1\n\t0\t7\n");
    ck_assert_uint_eq(ch_row_count(rows), 2);
    ck_assert_str_eq(ch_text(rows, 0, 0), "a\t\n\\'\xff");
    ck_assert_uint_eq(ch_number(rows, 0, 1), UINT64_MAX);
    ck_assert_int_eq((int64_t)ch_number(rows, 0, 2), -1);
    ck_assert_str_eq(ch_text(rows, 1, 0), "");
    ck_assert_uint_eq(ch_number(rows, 1, 2), 7);
    json_decref(rows);
}

START_TEST(an_empty_line_is_a_row)
{
    json_t *rows = read_bytes(CH_ROWS("t"), "\n\n", (size_t)_i);
    ck_assert_ptr_nonnull(rows);
    ck_assert_uint_eq(ch_row_count(rows), (size_t)_i);
    json_decref(rows);
}

START_TEST(malformed_tsv)
{
    const char *bodies[] = {"",     "\n",   "0",    "0\n0\n", "0\t0\n", "\\N\n",
                            "-1\n", " 1\n", "1x\n", "1\\0\n", "0\r\n",  "18446744073709551616\n"};
    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++)
        ck_assert_msg(read_text(CH_ROW("n"), bodies[i]) == NULL, "%s", bodies[i]);
    ck_assert_ptr_null(read_text(CH_ROWS("tt"), "a\tb\nc\n"));
    ck_assert_ptr_null(read_text(CH_ROWS("t"), "\\N\n"));
    ck_assert_ptr_null(read_bytes(CH_ROWS("t"), "\0a\n", 3));
}

START_TEST(json_is_whole_or_an_error)
{
    const char *body = "{\"data\": [[\"a\", 1, []], [\"b\", \"2\", [\"c\"], null]]}";
    json_t *rows = read_text(CH_JSON_ROWS("tna"), body);
    ck_assert_str_eq(ch_text(rows, 1, 0), "b");
    ck_assert_uint_eq(ch_number(rows, 0, 1), 1);
    ck_assert_uint_eq(ch_number(rows, 1, 1), 2);
    json_decref(rows);
    for (size_t bytes = 0; bytes < strlen(body); bytes++)
        ck_assert_ptr_null(read_bytes(CH_JSON_ROWS("tna"), body, bytes));
    const char *others[] = {"n", "tt", "a", "tnat"};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        ck_assert_ptr_null(read_text(CH_JSON_ROWS(others[i]), body));
    ck_assert_ptr_null(read_text(CH_JSON_ROWS("t"), "{}"));
    ck_assert_ptr_null(read_text(CH_JSON_ROWS("t"), "{\"data\": [], \"exception\": \"Code: 1\"}"));
}

START_TEST(params_grow_and_the_last_wins)
{
    struct ch_params params = {0}, copy = {0};
    for (char value[] = "a"; *value <= 'z'; ++*value)
        ch_params_add(&params, "name", value);
    ch_params_add(&params, "absent", NULL);
    ch_params_append(&copy, &params);
    ck_assert(ch_params_equal(&copy, params.items, 26));
    ck_assert(!ch_params_equal(&copy, params.items, 25));
    ch_params_remove(&copy, 1);
    ck_assert(!ch_params_equal(&copy, params.items, 25));
    ch_params_clear(&params);
    ck_assert_uint_eq(copy.n, 25);
    ck_assert_str_eq(copy.items[1].value, "c");
    ck_assert_str_eq(ch_params_find(copy.items, copy.n, "name"), "z");
    ck_assert_ptr_null(ch_params_find(copy.items, copy.n, "absent"));
    ch_params_clear(&copy);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tsv_keeps_every_byte, 1}, {an_empty_line_is_a_row, 3},
                      {malformed_tsv, 1}, {json_is_whole_or_an_error, 1},
                      {params_grow_and_the_last_wins, 1});
}
