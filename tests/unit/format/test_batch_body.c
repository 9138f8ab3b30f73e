/* SPDX-License-Identifier: Apache-2.0
 *
 * Which bodies may be joined: every format's own dangers, and that anything in doubt is not.
 */
#include "format/batch_body.h"
#include "lib/suite.h"

#include <stdio.h>
#include <string.h>

static const struct {
    const char *format, *body;
    bool joins;
} bodies[] = {
    {"TSV", "1\ta\n", true},
    {"TabSeparated", "1\ta", false},
    {"TSV", "1\ta\\", false},    /* takes the newline along */
    {"TSV", "1\ta\\\n", false},  /* likewise */
    {"TSV", "1\ta\\\\\n", true}, /* a backslash of its own */
    {"TSV", "1\ta\\\\\\\n", false},
    {"TSV", "\\", false},
    {"TSV", "C:\\xp\n", false}, /* \x takes two bytes */
    {"TSV", "\\x4\n", false},
    {"TSV", "\\x4\\\\\n", false},
    {"TSV", "C:\\\\xp\t\\x4F\n", true},
    {"TSKV", "a=\\x\n", false},
    {"JSONEachRow", "{\"a\":\"\\u\"}\n", false},
    {"JSONEachRow", "{\"a\":\"\\u00e4\"}\n", true},
    {"TSV", "\n", false},
    {"TSV", "", false},
    {"TSKV", "a=1\tb=2\n", true},
    {"TSKV", "a=1\\", false},
    {"TSKV", "a=1\tb=2\na=3", false},
    {"CSV", "1,\"a\"\n2,b\n", true},
    {"CSV", "1,a\n2,", false},
    {"CSV", "1,\"a\n", false},
    {"CSV", "1,'a\n", false},
    {"CSV", "1,'a'\n", true},
    {"CSV", "1,O'Brien\n", true},
    {"CSV", "1,x'y\n2,'abc\n", false}, /* 18.16 takes it for closed */
    {"CSV", "1, 'a\n", false},
    {"CSV", "1;\"a\n", false}, /* where a profile has another delimiter */
    {"CSV", "\"a\"\"\n", false},
    {"CSV", "\"a\"\"\"\n", true},
    {"CSV", "1,\"it's\"\n2,\"a\nb\"\n", true},
    {"CSV", "1,\"it's\"\n2,'\"'\n", false},
    {"CSV", "1,5\" pipe\n2,5\" pipe\n", false},
    {"CSV", "1,\"it's\"\n2,'\"\n", false},
    {"CSV", "1,a\r\n2,b\r\n", true},
    {"CSV", "1,a\r", false}, /* whether it was cut short, nobody can tell */
    {"CSV", "1,a\n\r", false},
    {"CSV", "1,a\rb\n", false},
    {"CSV", "1,a\r\",\"\n", false}, /* the first quote opens a field, or the second one does */
    {"CSV", "1,\"a\rb\"\n\r2,\"c\"\r\n", true},
    {"CSV", "1,a ", false},
    {"CSV", "1,a \n", true},
    {"CSV", "1\n  ", false},
    {"CSV",
     "\xEF\xBB\xBF"
     "1,a\n",
     false}, /* left out at the beginning only */
    {"JSONEachRow", "\xEF\xBB\xBF{}\n", false},
    {"TSKV",
     "\xEF\xBB\xBF"
     "a=1\n",
     false},
    {"TSV", "1\ta\r\n2\tb\n", false}, /* refused in an INSERT's first line only */
    {"TSV", "1\ta\n2\tb\r\n", true},
    {"TSV", "1\n ", false},
    {"CSV", " \r\n", false},
    {"JSONEachRow", "{\"a\":1}\n{\"a\":2}\n", true},
    {"JSONEachRow", " \n{\"a\":1} ", true},
    {"JSONEachRow", "[{\"a\":1}]", false}, /* ends the reading */
    {"JSONEachRow", "{\"a\":1};", false},
    {"JSONEachRow", "{\"a\":1", false},
    {"JSONEachRow", "   ", false},
    {"JSONEachRow", "{\"a\":1};{\"a\":2}", false}, /* ends the reading too */
    {"JSONEachRow", "{\"a\":1}]{\"a\":2}", false},
    {"JSONEachRow", "{\"a\":1},{\"a\":[{\"b\":\"}\\\"\"}]}", true},
    {"JSONEachRow", "{\"a\":\"}", false},
    {"JSONEachRow", "{\"a\":\"\\}", false},
    {"JSONEachRow", "{\"a\":{\"b\":1}", false},
    {"JSONEachRow", "{\"a\":1}}", false},
    {"JSONEachRow", "{\"a\":1},", false},
    {"JSONCompactEachRow", "[1, [2]]\n[\"]\"],[3]", true},
    {"JSONCompactEachRow", "[1]\n[2", false},
    {"JSONCompactEachRow", "[1];[2]", false},
    {"Values", "(1)", false},  /* a `;` in one would hide the next */
    {"CSV", "\r1,a\n", false}, /* LF CR is one line end */
    {"TSKVWithNames", "a\na=1\n", false},
    {"Parquet", "PAR1", false},
    {"tsv", "1\n", false}, /* names are as ClickHouse has them */
};

static const struct batch_column columns[] = {{"a", "String", 6}, {"b c", "String", 6}};

static bool joins(const char *format, const char *data, size_t len, struct batch_header *ret_header)
{
    return batch_body_joins(&(struct batch_body){format, columns, 2, data, len, false}, ret_header);
}

START_TEST(bodies_join)
{
    struct batch_header header;
    bool is = joins(bodies[_i].format, bodies[_i].body, strlen(bodies[_i].body), &header);
    ck_assert_msg(is == bodies[_i].joins, "%s: %s", bodies[_i].format, bodies[_i].body);
    if (is)
        ck_assert(batch_format_joins(bodies[_i].format) && header.bytes == 0);
}

START_TEST(a_nul_is_a_byte_like_others)
{
    ck_assert(joins("TSV", "a\0b\n", 4, &(struct batch_header){0}));
}

START_TEST(a_header_is_known)
{
    static const struct {
        const char *format, *body;
        bool is;
    } lines[] = {
        {"CSV", "a,b c\n1,2\n", true},
        {"CSV", "\"b c\" , 'A'\r\n1,2\n", true},
        {"CSV", ",a,b c\n0,1,2\n", true}, /* as pandas writes it */
        {"CSV", "\"x\ny,\"\"\",b c,a\n", true},
        {"CSV", "'x,a,b c,y'\n", true},
        {"CSV", "a;b\n", false},
        {"CSV", "a\n", true},
        {"CSV", "a,c\n", false},
        {"CSV", "a,\n", false},
        {"CSV", "1,2,3\n", false},
        {"CSV", "1,2\na,b c\n", false},
        {"TSV", "a\tb c\n1\t2\n", true},
        {"TSV", "\t\\x61\tb c\n", true},
        {"TSV", "\\N\t\\N\n", false},
        {"TSV", "a\\N\t\\Nb c\n", true},
        {"TabSeparated", "b c\n", true},
        {"TSV", "a,b c\n", false},
        {"TSKV", "a\tb c\n", false},
    };
    struct batch_header header;
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        ck_assert_msg(joins(lines[i].format, lines[i].body, strlen(lines[i].body), &header) !=
                          lines[i].is,
                      "%s: %s", lines[i].format, lines[i].body);
}

static const struct {
    const char *format, *header, *rows;
    bool joins;
} named[] = {
    {"CSVWithNames", "a,b\n", "1,2\n", true},
    {"CSVWithNames", "\"a\",\"b\"\r\n", "a,b c\r\n", true},
    {"CSVWithNames", "a,b\n", "1,2", false},
    {"CSVWithNames", "a,b\n", "", false},
    {"CSVWithNames", "a,b\r1,2\n", "1,2\n", false},
    {"CSVWithNames", "a,\"b\n\"\n", "1,2\n", false},
    {"CSVWithNamesAndTypes", "a\nString\n", "1\n", true},
    {"CSVWithNamesAndTypes", "a\nString\n", "", false},
    {"TSVWithNames", "a\tb\n", "1\t2\n", true},
    {"TSVWithNames", "a\\\nb\n", "1\n", false},
    {"TSVWithNames", "a\n", "1\r\n", false},
    {"TabSeparatedWithNamesAndTypes", "a\nString\n", "1\n", true},
    {"JSONCompactEachRowWithNames", "[\"a\"]", "[1]\n[2]\n", true},
    {"JSONCompactEachRowWithNamesAndTypes", "[\"a\"]\n[\"Int8\"]", "\n[1]\n", true},
    {"JSONCompactEachRowWithNamesAndTypes", "[\"a\"]\n[\"Int8\"]", "\n", false},
};

START_TEST(a_named_header_is_measured)
{
    char body[100], key[HASH_HEX_BYTES + 1];
    struct batch_header header;
    size_t len = (size_t)snprintf(body, sizeof body, "%s%s", named[_i].header, named[_i].rows);
    ck_assert_msg(joins(named[_i].format, body, len, &header) == named[_i].joins, "%s", body);
    if (named[_i].joins) {
        ck_assert_uint_eq(header.bytes, strlen(named[_i].header));
        hash_of(body, header.bytes, key);
        ck_assert_str_eq(header.key, key);
    }
}

/* The columns are a UInt8 and then b, of that type. */
static const struct {
    const char *format, *type, *body;
    bool joins;
} values[] = {
    {"TSV", "Date", "1\t2024-01-01\n", true},
    {"TSV", "Date", "1\t2024-01\n", false},
    {"TSV", "Date", "1\t2024-1-1\n2\t2024-01-01\n", true},
    {"TSV", "Date", "1\t2024-01-01\n1\\\n23456789012345678901234567890123456789\t2024\n", false},
    {"CSV", "Date", "1,2024-01-01\n\"1,2\n345678901234567890123456789012345,6789\",2024\n", false},
    {"TSV", "Date", "1\t\\N\n", false},
    {"TSV", "LowCardinality(Nullable(Date32))", "1\t\\N\n", true},
    {"TSV", "SimpleAggregateFunction(max, Date)", "1\t2024\n", false},
    {"TSV", "DateTime('UTC')", "1\t2024-01-01 1\n", false},
    {"TSV", "DateTime", "1\t1700000000\n", true},
    {"TSV", "DateTime64(3)", "1\t2024-01-01 00:00:00\n", true},
    {"TSV", "UUID", "1\t00000000-0000-0000-0000-000000000001\n", true},
    {"TSV", "UUID", "1\t0\n2\t00000000-0000\n", false},
    {"TSV", "Enum8('Date' = 1)", "1\tDate\n", true},
    {"TSV", "String", "1\t['\n", true},
    {"TSV", "Array(UInt8)", "1\t[1,\n", false},
    {"TSV", "Array(String)", "1\t['a]\\'', 'it''s']\n", true},
    {"TSV", "Array(String)", "1\t['a]\n2\t['so long that the first row is far from the end']\n",
     false},
    {"TSV", "Map(String, Tuple(UInt8))", "1\t{'a':(1)\n", false},
    {"TSV", "Array(Date)", "1\t['2024-01-01']\n", true},
    {"TSV", "Array(Date)", "1\t['2024']\n", false},
    {"TSV", "Tuple(UInt8, UInt8)", "1\t(1,2)\n", true},
    {"TSV", NULL, "1\t2\n", false},
    {"TSKV", "Date", "b=2024-01-01\ta=1\n", true},
    {"TSKV", "Date", "b=2024\ta=1\n", false},
    {"TSKV", "Date", "\\x62=2024\n", false},
    {"TSKV", "Date", "tskv\tc=[\n", true},
    {"TSVWithNames", "Date", "b\ta\n2024-01-01\t1\n", true},
    {"TSVWithNames", "Date", "B\n2024-01\n", false},
    {"TSVWithNames", "Date", "b\tc\n2024-01-01\t1\n", true},
    {"CSV", "Date", "1, \"2024-01-01\"\r\n", true},
    {"CSV", "Date", "1,\"2024-01\"\n", false},
    {"CSV", "Date", "\"1\",\"2024-01-01\"\r\n2,\r\n", false},
    {"CSV", "Array(Date)", "1,\"[\"\n", true},
    {"CSV", "Tuple(UInt8, UInt8)", "1,2,3\n", false},
    {"CSVWithNames", "Date", "\"b\",a\r\n2024-01-01,1\r\n", true},
    {"CSVWithNames", "Date", "a,b \r\n1,2024\r\n", false},
    {"CSVWithNames", "Date", "'b'\n2024\n", false},
};

static bool typed_joins(const char *format, const char *type, const char *data, bool ignores_names)
{
    const struct batch_column typed[] = {{"a", "UInt8", 5}, {"b", type, type ? strlen(type) : 0}};
    const struct batch_body body = {format, typed, 2, data, strlen(data), ignores_names};
    return batch_body_joins(&body, &(struct batch_header){0});
}

START_TEST(a_value_ends_in_its_body)
{
    ck_assert_msg(typed_joins(values[_i].format, values[_i].type, values[_i].body, false) ==
                      values[_i].joins,
                  "%s, %s: %s", values[_i].format, values[_i].type, values[_i].body);
}

START_TEST(an_old_server_goes_by_the_order)
{
    ck_assert(typed_joins("TSVWithNames", "Date", "x\ty\n1\t2024\n", false));
    ck_assert(!typed_joins("TSVWithNames", "Date", "x\ty\n1\t2024\n", true));
}

START_TEST(settings_of_the_whole_insert_part)
{
    ck_assert(!batch_setting_joins("CSVWithNames", "input_format_with_names_use_header", "0"));
    ck_assert(!batch_setting_joins("Values", "input_format_allow_errors_num", "1"));
    ck_assert(batch_setting_joins("CSV", "input_format_allow_errors_num", "0"));
    ck_assert(!batch_setting_joins("CSVWithNames", "format_csv_delimiter", ";"));
    ck_assert(!batch_setting_joins("CSV", "format_csv_allow_double_quotes", "0"));
    ck_assert(batch_setting_joins("TSV", "format_csv_delimiter", ";"));
    ck_assert(!batch_setting_joins("TSV", "input_format_tsv_skip_first_lines", "1"));
    ck_assert(
        !batch_setting_joins("RowBinaryWithNames", "input_format_with_names_use_header", "0"));
    ck_assert(
        !batch_setting_joins("Native", "input_format_native_decode_types_in_binary_format", "1"));
    ck_assert(batch_setting_joins("CSV", "input_format_null_as_default", "0"));
    ck_assert(batch_setting_joins("CSV", "format_csv_null_representation", "\\N"));
    ck_assert(batch_setting_joins("TSV", "format_tsv_null_representation", "NULL"));
    ck_assert(!batch_setting_joins("TSV", "format_tsv_null_representation", "x\n2"));
    ck_assert(!batch_setting_joins("TSV", "bool_true_representation", "x\\n2"));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {bodies_join, ROWS(bodies)}, {a_header_is_known, 1},
                      {a_named_header_is_measured, ROWS(named)},
                      {a_value_ends_in_its_body, ROWS(values)},
                      {an_old_server_goes_by_the_order, 1}, {settings_of_the_whole_insert_part, 1},
                      {a_nul_is_a_byte_like_others, 1});
}
