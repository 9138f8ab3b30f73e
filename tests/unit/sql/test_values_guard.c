/* SPDX-License-Identifier: Apache-2.0 */
#include "sql/values_guard.h"

#include "lib/suite.h"

#include <string.h>

/* Feeds the text in pieces of this size. False if it is refused. */
static bool guard_all(struct values_guard *guard, const char *text, size_t piece, struct buf *out)
{
    for (size_t left = strlen(text), len; left; left -= len, text += len) {
        len = left < piece ? left : piece;
        if (!values_guard_put(guard, text, len, out))
            return false;
    }
    return values_guard_end(guard, out);
}

/* out NULL: unchanged */
static const struct {
    const char *text, *out;
} passed[] = {
    {"\xEF\xBB\xBF(1, -2.5e-3, 0x1F, 1_000, 'a''b\\'', NULL, true, -inf, x'FF');", NULL},
    {"([1, 2], {'a': 1}, (3, 4), {name:Array(String)}, {x : UInt8})", NULL},
    {"(toDate('2030-01-01') + 1, CAST(1 AS Nullable(Int8)), '1'::UInt8, 4 / 2 - 1)", NULL},
    {"(1,22.5,.5,3.,[4,5],6.5e3,7.0x1F,NULL,null,8),(9,10)", NULL},
    {"('(#--/*//')", "('\\x28\\x23-\\x2D/\\x2A/\\x2F')"},
    {"('iN Select FROM with')", "('i\\x4E Selec\\x74 FRO\\x4D wit\\x68')"},
    {"('\\(\\\\(')", "('\\(\\\\\\x28')"},
    {"(1 /* ' */, -- '\n2) // '", "(1 /**/, /**/2) /**/"},
};

START_TEST(passes_constants)
{
    for (size_t piece = 1; piece < 100; piece *= 3) {
        struct values_guard guard = {0};
        struct buf out = {0};
        ck_assert(guard_all(&guard, passed[_i].text, piece, &out));
        ck_assert_str_eq(buf_str(&out), passed[_i].out ? passed[_i].out : passed[_i].text);
        buf_clear(&out);
    }
}

static const struct {
    const char *text, *word;
    unsigned row, column;
} refused[] = {
    {"(1), (2, [3, 4], (SELECT 1))", "SELECT", 2, 2},
    {"(1 in t)", "in", 1, 0},
    {"(1, file('x'))", "file", 1, 1},
    {"({file('x'):1})", "file", 1, 0},
    {"({file/**/('x'):1})", "file", 1, 0},
    {"({t:Identifier})", "Identifier", 1, 0},
    {"(e1 /**/ (1))", "e1", 1, 0},
    {"(x(1))", "x", 1, 0},
    {"(`file`(1))", "`", 1, 0},
    {"($$a$$)", "$", 1, 0},
    {"(1 # '\n)", "#", 1, 0},
    {"(1 /* /* */ ' */)", "*", 1, 0},
    {"(1) /* , (2)", "*", 1, 0},
    {"(1, 4x2", "4x2", 1, 1},
    {"(1,2.5,[3,4],5,6file('x'))", "6file", 1, 4},
    {"(1,2),(3,4.5(6))", "5", 2, 1},
    {"({t 1,2})", "t", 1, 0},
    {"(1,NULL(2))", "NULL", 1, 1},
    {"SETTINGS a = 1 (1)", "SETTINGS", 0, 0},
};

START_TEST(refuses_the_rest)
{
    for (size_t piece = 1; piece < 100; piece *= 3) {
        struct values_guard guard = {0};
        struct buf out = {0};
        ck_assert(!guard_all(&guard, refused[_i].text, piece, &out));
        ck_assert_str_eq(guard.word, refused[_i].word);
        ck_assert_uint_eq(guard.row, refused[_i].row);
        ck_assert_uint_eq(guard.column, refused[_i].column);
        buf_clear(&out);
    }
}

START_TEST(bounds_a_word)
{
    char digits[VALUES_WORD_BYTES_MAX + 3] = {0};
    struct values_guard guard = {0};
    struct buf out = {0};
    memset(digits, '1', VALUES_WORD_BYTES_MAX + 1);
    digits[VALUES_WORD_BYTES_MAX + 1] = ',';
    ck_assert(!guard_all(&guard, digits, _i ? sizeof digits : 100, &out));
    ck_assert_uint_eq(out.len, 0);
}

int main(void)
{
    return suite_main(30, NULL, NULL, {passes_constants, ROWS(passed)},
                      {refuses_the_rest, ROWS(refused)}, {bounds_a_word, 2});
}
