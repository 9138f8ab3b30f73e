/* SPDX-License-Identifier: Apache-2.0
 *
 * The pieces of a definition that a copy is made from.
 */
#include "lib/suite.h"
#include "sql/table_engine.h"
#include "sql/view_text.h"

#include <stdlib.h>

static void assert_text(char *got, const char *expected)
{
    ck_assert_pstr_eq(got, expected);
    free(got);
}

START_TEST(moves_become_optional)
{
    assert_text(table_engine_on_disk("MergeTree ORDER BY 'TO DISK ''x''' TTL d TO VOLUME 'a', d TO "
                                     "DISK 'b', d TO DISK IF EXISTS 'c' SETTINGS storage_policy = "
                                     "'p', index_granularity = 1",
                                     "it's"),
                "MergeTree ORDER BY 'TO DISK ''x''' TTL d TO VOLUME IF EXISTS 'a', d TO DISK IF "
                "EXISTS 'b', d TO DISK IF EXISTS 'c' SETTINGS index_granularity = 1, disk = "
                "'it\\'s'");
}
END_TEST

START_TEST(pieces_of_a_file)
{
    static const char file[] = "ATTACH TABLE _ UUID 'u'\n(\n    `ENGINE = (` UInt8\n)\nENGINE = "
                               "MergeTree\nORDER BY COMMENT\nCOMMENT 'ENGINE = x'\n";
    assert_text(table_engine_of(file), "MergeTree\nORDER BY COMMENT");
    assert_text(table_engine_columns_of(file), "`ENGINE = (` UInt8");
    assert_text(table_engine_of("CREATE TABLE ENGINE.t ENGINE = Alias('o')"), "Alias('o')");
    assert_text(table_engine_of("CREATE VIEW v AS SELECT 'ENGINE = "), NULL);
    assert_text(table_engine_columns_of("CREATE TABLE t (a"), NULL);
    ck_assert_str_eq(
        view_text_select("ATTACH MATERIALIZED VIEW _ TO a.b\n(x UInt8)\nCOMMENT 'AS'\nAS SELECT 1"),
        "SELECT 1");
}
END_TEST

static const struct {
    const char *engine, *database, *table;
} aliases[] = {
    {"Alias('o')", "own", "o"},
    {"Alias('d.o')", "d", "o"},
    {"Alias('d.e', 'o, \\'.')", "d.e", "o, '."},
    {"Alias()", NULL, NULL},
    {"Alias(o)", NULL, NULL},
    {"Alias('a', 'b', 'c')", NULL, NULL},
    {"Merge('a', 'b')", NULL, NULL},
};

START_TEST(alias_names_its_table)
{
    char *database = NULL, *table = NULL;
    ck_assert_int_eq(table_engine_alias(aliases[_i].engine, "own", &database, &table),
                     aliases[_i].table != NULL);
    assert_text(database, aliases[_i].database);
    assert_text(table, aliases[_i].table);
}
END_TEST

START_TEST(numbers_have_units)
{
    static const char engine[] =
        "MergeTree ORDER BY k SETTINGS a = '2Ki', b = '3G', c = true, d = false, e = '1x', f = 0.5";
    static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
    static const uint64_t numbers[] = {2048, 3000000000, 1, 0, 7, 7};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        uint64_t number = 7;
        ck_assert_int_eq(table_engine_number(engine, names[i], &number), numbers[i] != 7);
        ck_assert_uint_eq(number, numbers[i]);
    }
}
END_TEST

static const struct {
    const char *engine;
    bool cancels;
} cancelling[] = {
    {"SummingMergeTree", true},
    {"CoalescingMergeTree", true},
    {"CollapsingMergeTree(sign) ORDER BY k", true},
    {"ReplicatedVersionedCollapsingMergeTree", true},
    {"MergeTree('never closed", true},
    {"ReplicatedMergeTree('/SummingMergeTree', 'r') ORDER BY Collapsing", false},
    {"AggregatingMergeTree", false},
    {"Null", false},
    {"", false},
};

START_TEST(some_engines_cancel_rows)
{
    const char *engine = cancelling[_i].engine;
    ck_assert_msg(table_engine_cancels(engine) == cancelling[_i].cancels, "%s", engine);
}
END_TEST

int main(void)
{
    return suite_main(0, NULL, NULL, {moves_become_optional, 1}, {pieces_of_a_file, 1},
                      {alias_names_its_table, ROWS(aliases)}, {numbers_have_units, 1},
                      {some_engines_cancel_rows, ROWS(cancelling)});
}
