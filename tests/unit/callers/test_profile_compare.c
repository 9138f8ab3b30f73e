/* SPDX-License-Identifier: Apache-2.0
 *
 * Which of a caller's settings an INSERT of the node's account gets.
 */
#include "callers/profile_compare.h"
#include "lib/suite.h"

#include <string.h>

/* Makes an answer from rows like "name|value|changed|type|readonly|min|max|". */
static struct buf answer_of(const char *rows)
{
    struct buf answer = {0};
    for (; *rows; rows++)
        buf_append(&answer, *rows == '|' ? "" : rows, 1);
    buf_append(&answer, "\0\n", 2);
    return answer;
}

static const struct {
    const char *caller, *node;
    int code;
    const char *differences;
} cases[] = {
    {"a|1|1|||||b|2|1|||||c|0|0|||||", "a|1|0|||||b|0|0|||||c|3|1|||||", 0, "b=2 c=0 "},
    {"max_threads|'auto(8)'|0|||||", "max_threads|1|1|||||", 0, "max_threads=0 "},
    {"c_a|'it\\'s'|1|Custom||||c_b|Int64_-5|1|Custom||||d|1|1|||||",
     "c_0|'x'|1|Custom||||d|1|1|||||", 0, "c_a=it's c_b=-5 c_b__chxa_typed=-5 "},
    {"async_insert|1|1|||||max_memory_usage_for_user|5|1|||||",
     "async_insert|0|0|||||max_memory_usage_for_user|0|0|||||", 0, ""},
    {"insert_quorum|0|0|||||", "insert_quorum|2|1|||||", 0, ""},
    {"insert_quorum|auto|1|||||", "insert_quorum|0|0|||||", 0, "insert_quorum=auto "},
    {"max_memory_usage|9|1|||||", "max_memory_usage|5|1||0||8|", 0, ""},
    {"max_memory_usage|7|1|||||", "max_memory_usage|5|1||0|6|8|", 0, "max_memory_usage=7 "},
    {"join_use_nulls|1|1|||||", "join_use_nulls|0|0||1|||", CHXA_E_SETTING_REFUSED, ""},
    {"join_use_nulls|1|1|||||", "join_use_nulls|1|1||1|||", 0, ""},
    {"readonly|2|1|||||", "readonly|0|0|||||", CHXA_E_ACCESS_DENIED, ""},
};

START_TEST(finds_the_differences)
{
    struct buf caller = answer_of(cases[_i].caller), node = answer_of(cases[_i].node), text = {0};
    struct caller_profile profile;
    struct error error = {0};
    ck_assert(profile_is_whole(&caller) && profile_is_whole(&node));
    ck_assert_int_eq(profile_compare(&caller, &node, "ann", &profile, &error), cases[_i].code);
    for (size_t i = 0; i < profile.differences.n; i++)
        buf_printf(&text, "%s=%s ", profile.differences.items[i].name,
                   profile.differences.items[i].value);
    ck_assert_str_eq(buf_str(&text), cases[_i].differences);
    profile_clear(&profile);
    error_clear(&error);
    buf_clear(&text);
    buf_clear(&caller);
    buf_clear(&node);
}

START_TEST(a_cut_answer_is_not_whole)
{
    struct buf whole = answer_of("a|1|1|Bool|0|||b|2|1|Bool|0|||");
    for (size_t len = 0; len + 2 <= whole.len; len++) {
        struct buf cut = {0};
        buf_append(&cut, whole.data, len);
        ck_assert_msg(!profile_is_whole(&cut), "%zu", len);
        buf_clear(&cut);
    }
    buf_clear(&whole);
}

START_TEST(a_reshaped_answer_is_not_whole)
{
    struct buf compressed = answer_of("\x1f\x8b|x|y|z||||"),
               quoted = answer_of("\"a|1|1|Bool|0||||\"");
    ck_assert(!profile_is_whole(&compressed) && !profile_is_whole(&quoted));
    buf_clear(&compressed);
    buf_clear(&quoted);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {finds_the_differences, ROWS(cases)},
                      {a_cut_answer_is_not_whole, 1}, {a_reshaped_answer_is_not_whole, 1});
}
