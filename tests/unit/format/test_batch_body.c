/* SPDX-License-Identifier: Apache-2.0
 *
 * Which bodies may be joined: every format's own dangers, and that anything in doubt is not.
 */
#include "format/batch_body.h"
#include "lib/suite.h"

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
    {"RowBinary", "\x01", true},
    {"Native", "\x01", false}, /* an empty block ends the reading */
    {"Values", "(1)", false},  /* a `;` in one would hide the next */
    {"CSVWithNames", "a\n1\n", false},
    {"TSVWithNames", "a\n1\n", false},
    {"Parquet", "PAR1", false},
    {"tsv", "1\n", false}, /* names are as ClickHouse has them */
};

START_TEST(bodies_join)
{
    bool joins = batch_body_joins(bodies[_i].format, bodies[_i].body, strlen(bodies[_i].body));
    ck_assert_msg(joins == bodies[_i].joins, "%s: %s", bodies[_i].format, bodies[_i].body);
    if (joins)
        ck_assert(batch_format_joins(bodies[_i].format));
}

START_TEST(a_nul_is_a_byte_like_others)
{
    ck_assert(batch_body_joins("TSV", "a\0b\n", 4));
    ck_assert(batch_body_joins("RowBinary", "\0", 1));
}

static bool is_a_or_b(void *arg, const char *name, size_t len)
{
    (void)arg;
    return len == 1 && (*name == 'a' || *name == 'b');
}

START_TEST(a_header_is_known)
{
    static const struct {
        const char *format, *body;
        bool is;
    } lines[] = {
        {"CSV", "a,b\n1,2\n", true},  {"CSV", "\"b\" , 'a'\r\n1,2\n", true},
        {"CSV", "a;b\n", false},      {"CSV", "a", true},
        {"CSV", "a,c\n", false},      {"CSV", "a,\n", false},
        {"CSV", "1,2\na,b\n", false}, {"TSV", "a\tb\n1\t2\n", true},
        {"TabSeparated", "b", true},  {"TSV", "a,b\n", false},
        {"TSKV", "a\tb\n", false},    {"JSONEachRow", "a", false},
        {"RowBinary", "a", false},
    };
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        ck_assert_msg(batch_body_has_header(lines[i].format, lines[i].body, strlen(lines[i].body),
                                            is_a_or_b, NULL) == lines[i].is,
                      "%s: %s", lines[i].format, lines[i].body);
}

START_TEST(settings_of_the_whole_insert_part)
{
    ck_assert(!batch_setting_joins("input_format_allow_errors_num"));
    ck_assert(!batch_setting_joins("format_csv_delimiter"));
    ck_assert(!batch_setting_joins("input_format_tsv_skip_first_lines"));
    ck_assert(batch_setting_joins("input_format_null_as_default"));
    ck_assert(!batch_statement_joins(
        "INSERT INTO t settings Input_Format_Allow_Errors_Num=1 FORMAT CSV"));
    ck_assert(batch_statement_joins("INSERT INTO t_csv_ FORMAT CSV"));
    ck_assert(batch_statement_joins("INSERT INTO t SETTINGS max_threads = 1 FORMAT CSV"));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {bodies_join, ROWS(bodies)}, {a_header_is_known, 1},
                      {settings_of_the_whole_insert_part, 1}, {a_nul_is_a_byte_like_others, 1});
}
