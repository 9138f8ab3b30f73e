/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON whose numbers keep their text.
 */
#include "proto/json_exact.h"
#include "tests/lib/suite.h"

#include <stdlib.h>
#include <string.h>

static json_t *load(const char *text)
{
    return chxa_json_load(text, strlen(text), JSON_DECODE_ANY, NULL);
}

static const char *const kept[] = {
    "0.1",
    "18446744073709551615",
    "[-0,1.0,1E+999,-2.50e-3,9223372036854775807,9223372036854775808,-9223372036854775809]",
    "{\"a\":0.1,\"0.1\":\"0.1\",\"\":\"\"}",
    "[\"\\\\u00001.5\",\"a\\\"0.1\",\"\\\\\",0.5]",
};

START_TEST(a_text_comes_back)
{
    json_t *value = load(kept[_i]);
    char *text = chxa_json_dump(value, JSON_COMPACT | JSON_ENCODE_ANY);
    ck_assert_pstr_eq(text, kept[_i]);
    free(text);
    json_decref(value);
}
END_TEST

static const char *const refused[] = {
    "01.5", "1.", ".5",    "-",       "1e",     "1e+",          "1.2.3",
    "+1.5", "\"", "\"a\\", "{1.5:2}", "[0.5,]", "\"\\u00001\"", "[\"\\u00001\",0.5]",
};

START_TEST(bad_json_stays_bad)
{
    ck_assert_ptr_null(load(refused[_i]));
}
END_TEST

START_TEST(integers_and_strings_are_as_usual)
{
    json_t *value = load("[-9223372036854775808, \"\", 0.5]");
    ck_assert_int_eq(json_integer_value(json_array_get(value, 0)), INT64_MIN);
    ck_assert_str_eq(json_string_value(json_array_get(value, 1)), "");
    ck_assert_uint_eq(json_string_length(json_array_get(value, 1)), 0);
    json_decref(value);
}
END_TEST

START_TEST(the_shape_ignores_strings)
{
    static const char text[] = "[{\"[[\\\",[\":[1]},2]";
    struct chxa_json_shape shape = chxa_json_measure(text, strlen(text));
    ck_assert_uint_eq(shape.depth, 3);
    ck_assert_uint_eq(shape.values, 5);
}
END_TEST

int main(void)
{
    return suite_main(10, NULL, NULL, {a_text_comes_back, ROWS(kept)},
                      {bad_json_stays_bad, ROWS(refused)}, {integers_and_strings_are_as_usual, 1},
                      {the_shape_ignores_strings, 1});
}
