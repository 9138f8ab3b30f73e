/* SPDX-License-Identifier: Apache-2.0
 *
 * RowBinary and Native: a whole body joins, and no part of it does.
 */
#include "base/buf.h"
#include "format/batch_body.h"
#include "format/binary_type.h"
#include "lib/suite.h"

#include <stdlib.h>
#include <string.h>

#define BYTES(text) text, sizeof(text) - 1
#define U64(low)    low "\0\0\0\0\0\0\0"
#define DICTIONARY  "\0\6\0\0\0\0\0\0"

/* One value of each type, in both formats. */
static const struct {
    const char *type, *row;
    size_t row_bytes;
    const char *column;
    size_t column_bytes;
} values[] = {
    {"UInt16", BYTES("\1\0"), BYTES("\1\0")},
    {"String", BYTES("\2xy"), BYTES("\2xy")},
    {"FixedString(3)", BYTES("xyz"), BYTES("xyz")},
    {"Decimal(10, 2)", BYTES(U64("\1")), BYTES(U64("\1"))},
    {"Enum8('a\\')' = 1, '(' = -2)", BYTES("\1"), BYTES("\1")},
    {"DateTime('Asia/Tokyo')", BYTES("1234"), BYTES("1234")},
    {"Nullable(Int16)", BYTES("\1"), BYTES("\1\0\0")},
    {"Nullable(Int16)", BYTES("\0\7\0"), BYTES("\0\7\0")},
    {"Array(String)", BYTES("\2\0\1x"), BYTES(U64("\2") "\0\1x")},
    {"Tuple(a Int8,\n `b,c` Tuple(Int8, String))", BYTES("\1\2\1x"), BYTES("\1\2\1x")},
    {"Map(String, Int8)", BYTES("\1\1x\7"), BYTES(U64("\1") "\1x\7")},
    {"SimpleAggregateFunction(groupUniqArrayArray(9), Array(Int8))", BYTES("\0"), BYTES(U64("\0"))},
    {"Ring", BYTES("\1" U64("\0") U64("\0")), BYTES(U64("\1") U64("\0") U64("\0"))},
    {"LowCardinality(Nullable(String))", BYTES("\0\1x"),
     BYTES(U64("\1") DICTIONARY U64("\2") "\0\1x" U64("\1") "\1")},
    {"Array(LowCardinality(String))", BYTES("\0"), BYTES(U64("\1") U64("\0"))},
};

static void put_counted(struct buf *out, const char *text)
{
    buf_append(out, &(char){(char)strlen(text)}, 1);
    buf_puts(out, text);
}

/* Reads a copy that ends where its memory ends. */
static bool joins(const char *format, const char *type, const char *data, size_t len,
                  struct batch_header *ret_header)
{
    const struct batch_column columns[] = {{"other", NULL, 0}, {"c", type, strlen(type)}};
    bool named = strstr(format, "Names");
    char *copy = malloc(len ? len : 1);
    memcpy(copy, data, len);
    const struct batch_body body = {format, columns + !named, 1U + named, copy, len, false};
    bool result = batch_body_joins(&body, ret_header);
    free(copy);
    return result;
}

static void only_whole(const char *format, const char *type, struct buf *body, size_t header_bytes)
{
    struct batch_header header;
    for (size_t len = 0; len < body->len; len++)
        ck_assert_msg(!joins(format, type, body->data, len, &header), "%s %s %zu", format, type,
                      len);
    ck_assert_msg(joins(format, type, body->data, body->len, &header), "%s %s", format, type);
    ck_assert_uint_eq(header.bytes, header_bytes);
    buf_clear(body);
}

static void put_block(struct buf *body, const char *name, size_t i)
{
    buf_puts(body, "\1\1");
    put_counted(body, name);
    put_counted(body, values[i].type);
    buf_append(body, values[i].column, values[i].column_bytes);
}

START_TEST(only_a_whole_body_joins)
{
    const char *type = values[_i].type;
    struct buf body = {0};
    buf_append(&body, values[_i].row, values[_i].row_bytes);
    only_whole("RowBinary", type, &body, 0);

    buf_append(&body, "", 1);
    buf_append(&body, values[_i].row, values[_i].row_bytes);
    only_whole("RowBinaryWithDefaults", type, &body, 0);

    buf_puts(&body, "\1\1c");
    put_counted(&body, type);
    size_t header_bytes = body.len;
    buf_append(&body, values[_i].row, values[_i].row_bytes);
    only_whole("RowBinaryWithNamesAndTypes", type, &body, header_bytes);

    put_block(&body, "c", (size_t)_i);
    only_whole("Native", type, &body, 0);
}

START_TEST(blocks_have_the_same_columns)
{
    struct batch_header one, two, other;
    struct buf body = {0};
    put_block(&body, "c", 0);
    size_t len = body.len;
    put_block(&body, "c", 0);
    put_block(&body, "d", 0);
    ck_assert(joins("Native", "", body.data, len, &one));
    ck_assert(joins("Native", "", body.data, 2 * len, &two));
    ck_assert(joins("Native", "", body.data + 2 * len, len, &other));
    ck_assert_str_eq(one.key, two.key);
    ck_assert_str_ne(one.key, other.key);
    ck_assert(!joins("Native", "", body.data, 3 * len, &other));
    ck_assert(!joins("Native", "", BYTES("\0\0"), &other)); /* it ends the input */
    ck_assert(!joins("Native", "", BYTES("\1\0\1c\4Int8"), &other));
    ck_assert(
        !joins("Native", "", BYTES("\1\xff\xff\xff\xff\xff\xff\xff\x7f\1c\6Int256\0"), &other));
    buf_clear(&body);
}

START_TEST(a_header_names_known_columns)
{
    struct batch_header header;
    ck_assert(joins("RowBinaryWithNames", "Int8", BYTES("\1\1c\7"), &header));
    ck_assert(!joins("RowBinaryWithNames", "Int8", BYTES("\1\1d\7"), &header));
    ck_assert(!joins("RowBinaryWithNames", "Int8", BYTES("\1\5other\7"), &header));
    ck_assert(!joins("RowBinaryWithNames", "Int8", BYTES("\0\7"), &header));
}

static const char *const unknown[] = {
    "",           "JSON",           "Dynamic",        "Variant(Int8, String)",
    "Tuple()",    "FixedString(0)", "DateTime(3)",    "AggregateFunction(sum, Int8)",
    "Array(Int8", "Int8)",          "Decimal(77, 1)", "Array(Int8, Int8)",
    "Enum8('a)",  "Nothing",        "int8",           "FixedString(99999999999999999999999)",
};

START_TEST(types_of_unknown_length)
{
    struct binary_types types = {0};
    ck_assert_msg(!binary_types_add(&types, unknown[_i], strlen(unknown[_i])), "%s", unknown[_i]);
    free(types.all);
}

START_TEST(nesting_is_bounded)
{
    struct binary_types types = {0};
    struct buf name = {0};
    for (size_t i = 0; i < 100000; i++)
        buf_puts(&name, "Array(");
    ck_assert(!binary_types_add(&types, name.data, name.len));
    free(types.all);
    buf_clear(&name);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {only_a_whole_body_joins, ROWS(values)},
                      {blocks_have_the_same_columns, 1}, {a_header_names_known_columns, 1},
                      {types_of_unknown_length, ROWS(unknown)}, {nesting_is_bounded, 1});
}
