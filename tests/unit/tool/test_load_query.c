/* SPDX-License-Identifier: Apache-2.0
 *
 * The statement of a load, and ClickHouse's answer to its rows.
 */
#include "client/tool/load/load_query.h"
#include "client/tool/load/load_rejection.h"
#include "lib/suite.h"

START_TEST(a_plain_insert_is_taken_apart)
{
    struct load_query query;
    ck_assert(load_query_parse("insert into table `a.b`.\"c\"\"\"(x, n.y, `z\\``)\nSETTINGS "
                               "max_threads = 1, format_csv_delimiter='\\t' FORMAT CSV;",
                               &query));
    ck_assert_str_eq(query.database, "a.b");
    ck_assert_str_eq(query.table, "c\"");
    ck_assert_str_eq(member_text(query.format_settings, "format_csv_delimiter"), "\t");
    ck_assert_str_eq(load_query_make(&query, &query.columns, "TSV"),
                     "INSERT INTO `a.b`.\"c\"\"\" (`x`, `n.y`, `z\\``) SETTINGS max_threads = 1 "
                     "/* chxa load of CSV */ FORMAT TSV");
}
END_TEST

static const char *const others[] = {
    "INSERT INTO t VALUES",
    "INSERT INTO t (* EXCEPT a) FORMAT CSV",
    "INSERT INTO t SELECT * FROM input('a UInt8') FORMAT CSV",
    "INSERT INTO t FORMAT CSV 1,2",
    "INSERT INTO `t FORMAT CSV",
    "INSERT INTO `\\x41` FORMAT CSV",
};

START_TEST(other_statements_are_left_alone)
{
    struct load_query query;
    ck_assert(!load_query_parse(others[_i], &query));
}
END_TEST

static const struct {
    const char *message, *cause;
    uint64_t row;
} rejections[] = {
    {"Code: 691. DB::Exception: Unknown element 'b': (at row 4)\n: \nRow 4:\nColumn 0,   name: u, "
     "type: UInt8, parsed text: \"1\"\nColumn 1,   name: v, type: Enum8('a' = 1), parsed text: "
     "\"b\"ERROR\n",
     "column v (Enum8('a' = 1)): \"b\": Unknown element 'b'", 4},
    {"Code: 27, e.displayText() = DB::Exception: expected [: (while read the value of key v): (at "
     "row 31)\n, e.what() = DB::Exception",
     "column v: expected [", 31},
    {"Code: 115. DB::Exception: Unknown setting x. (UNKNOWN_SETTING) (version 26.7)",
     "Unknown setting x. (UNKNOWN_SETTING)", 0},
};

START_TEST(a_rejection_becomes_one_line)
{
    struct load_fault fault = {0};
    ck_assert_uint_eq(load_rejection_read(rejections[_i].message, &fault), rejections[_i].row);
    ck_assert_str_eq(fault.cause, rejections[_i].cause);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_plain_insert_is_taken_apart, 1},
                      {other_statements_are_left_alone, ROWS(others)},
                      {a_rejection_becomes_one_line, ROWS(rejections)});
}
