/* SPDX-License-Identifier: Apache-2.0
 *
 * What the tool prints: made harmless, measured, wrapped; tables and the progress line within their width; and what it advises.
 */
#include "client/tool/progress.h"
#include "client/tool/table.h"
#include "client/tool/text.h"
#include "client/tool/tool.h"
#include "lib/suite.h"
#include "proto/advice.h"
#include "proto/advice_list.h"

#include <stdlib.h>
#include <string.h>

static void safe_is(const char *text, const char *wanted)
{
    ck_assert_str_eq(text_safe(text), wanted);
}

START_TEST(harmless)
{
    safe_is("plain, \xc3\xa4 \xe2\x82\xac \xe6\xbc\xa2",
            "plain, \xc3\xa4 \xe2\x82\xac \xe6\xbc\xa2");
    safe_is("a\x1b[31mb\x07", "a\\x1b[31mb\\x07");
    safe_is("one\ntwo\tthree\r", "one\\ntwo\\tthree\\x0d");
    safe_is("\xc2\x9b"
            "31m",
            "\\u{9b}31m"); /* C1: another CSI */
    safe_is("\xe2\x80\xae"
            "abc",
            "\\u{202e}abc"); /* right-to-left override */
    safe_is("\xe2\x80\xa8\xef\xbb\xbf", "\\u{2028}\\u{feff}");
    safe_is("\xff\xc3(\xed\xa0\x80", "\\xff\\xc3(\\xed\\xa0\\x80"); /* not UTF-8 */
    safe_is("\x7f", "\\x7f");
    safe_is("", "");
    safe_is(NULL, "");
}

START_TEST(widths)
{
    ck_assert_uint_eq(text_width("abc"), 3);
    ck_assert_uint_eq(text_width("\xc3\xa4"), 1);
    ck_assert_uint_eq(text_width("\xe6\xbc\xa2"), 2);
    ck_assert_uint_eq(text_fit("\xe6\xbc\xa2\xe6\xbc\xa2", 3), 3);
    ck_assert_uint_eq(text_fit("abc", 2), 2);
}

static char *printed;
static size_t printed_bytes;

static void wraps(const char *text, unsigned width, const char *wanted)
{
    FILE *file = open_memstream(&printed, &printed_bytes);
    text_wrap(file, "why: ", text, width);
    fclose(file);
    ck_assert_str_eq(printed, wanted);
    free(printed);
}

START_TEST(wrapping)
{
    wraps("a\n1. one two three four five six:\nchxa x\n2. b", 28,
          "why: a\n     1. one two three four\n        five six:\n        chxa x\n     2. b\n");
    wraps("short", 80, "why: short\n");
    wraps("", 80, "why: \n");
    wraps("one two three four five six", 25, "why: one two three four\n     five six\n");
    wraps("abcdefghijklmnopqrstuvwxyz", 25, "why: abcdefghijklmnopqrst\n     uvwxyz\n");
    wraps("a\nb\x1b\n", 80, "why: a\n     b\\x1b\n");
    wraps("one two three four five six seven eight nine", 0,
          "why: one two three four five six seven eight nine\n");
}

START_TEST(numbers)
{
    ck_assert_str_eq(text_duration(-5), "0s");
    ck_assert_str_eq(text_duration(59999), "59s");
    ck_assert_str_eq(text_duration(60000), "1m");
    ck_assert_str_eq(text_duration(7980000), "2h 13m");
    ck_assert_str_eq(text_duration(273600000), "3d 4h");
    ck_assert_str_eq(text_count(0), "0");
    ck_assert_str_eq(text_count(999), "999");
    ck_assert_str_eq(text_count(12345678), "12 345 678");
    ck_assert_str_eq(text_count(UINT64_MAX), "18 446 744 073 709 551 615");
    ck_assert_str_eq(text_bytes(817), "817 B");
    ck_assert_str_eq(text_bytes(1400000), "1.4 MB");
    ck_assert_str_eq(text_bytes(12000000000), "12 GB");
    ck_assert_str_eq(text_time(1764471845000), "2025-11-30 03:04:05 UTC");
}

static const struct table_column columns[] = {
    {"XID", false, 0, 0}, {"STATE", false, 0, 0}, {"ROWS", true, 1, 0}, {"SINK", false, 2, 6}};

static void add(struct table *table, const char *xid, const char *rows, const char *sink)
{
    struct table_row *row = table_add(table);
    row->cells[0] = xid;
    row->cells[1] = "Prepared";
    row->cells[2] = rows;
    row->cells[3] = sink;
}

static void table_is(struct table *table, unsigned width, const char *wanted)
{
    FILE *file = open_memstream(&printed, &printed_bytes);
    table_flush(table, file, width, false);
    fclose(file);
    ck_assert_str_eq(printed, wanted);
    free(printed);
}

START_TEST(tables)
{
    struct table table;
    table_init(&table, columns, 4);
    table_is(&table, 80, "");
    add(&table, "a", "1", "s");
    add(&table, "bcd", "12 000", "job.long-name");
    table_is(&table, 0,
             "XID  STATE       ROWS  SINK\n"
             "a    Prepared       1  s\n"
             "bcd  Prepared  12 000  job.l\xe2\x80\xa6\n");
    /* The next page has the first one's layout; a longer id takes a line of its own. */
    add(&table, "efgh", "7", "");
    table_is(&table, 0, "efgh\n     Prepared       7\n");
    /* Narrow: the last column goes, and then the next; never the id. */
    table_init(&table, columns, 4);
    add(&table, "a-rather-long-id-to-be-copied", "1", "s");
    table_is(&table, 30,
             "XID             STATE     ROWS\n"
             "a-rather-long-id-to-be-copied\n"
             "                Prepared     1\n");
    table_init(&table, columns, 4);
    add(&table, "a", "", "");
    table_is(&table, 80, "XID  STATE\na    Prepared\n");
}

START_TEST(notes)
{
    struct table table;
    table_init(&table, columns, 4);
    add(&table, "a", "1", "");
    table.rows[0].notes[0] = "why:  one two three four five six";
    table_is(&table, 40,
             "XID  STATE     ROWS\na    Prepared     1\n"
             "    why:  one two three four five six\n");
    add(&table, "a", "1", "");
    table.rows[0].notes[0] = "next: one two three four five six";
    table_is(&table, 32,
             "a    Prepared     1\n"
             "    next: one two three four\n          five six\n");
}

START_TEST(progress)
{
    ck_assert_ptr_nonnull(strstr(progress_line("a.csv", 0, 100, 0, 80), "  0%"));
    ck_assert_str_eq(
        progress_line("a.csv", 50000000, 100000000, 5000, 80),
        "a.csv [###################....................]   50%  50 MB  10 MB/s  5s left");
    for (unsigned width = 10; width < 200; width += 7) {
        const char *line =
            progress_line("a-file-with-a-long-name.csv", 123456789, 987654321, 61000, width);
        ck_assert_msg(width < 45 || strlen(line) <= width, "%u: %s", width, line);
    }
    ck_assert_ptr_nonnull(strstr(progress_line("x", 200, 100, 1000, 80), "100%"));
    ck_assert_str_eq(progress_line("stdin", 5000, 0, 1000, 80), "stdin   5.0 kB  5.0 kB/s");
}

static void advised(const char *record, bool live, const char *sink, const char *why,
                    const char *next)
{
    json_t *parsed = json_loads(record, 0, NULL), *state = sink ? json_loads(sink, 0, NULL) : NULL;
    ck_assert_ptr_nonnull(parsed);
    json_t *nodes = live ? json_pack("{s:b}", "n", 1) : json_object();
    json_object_set_new(parsed, "owner", json_string("n"));
    advice_add(parsed, nodes, state);
    const char *is_why = member_text(parsed, "why"), *is_next = member_text(parsed, "next");
    ck_assert_msg(strstr(is_why, why), "%s: why %s", record, is_why);
    ck_assert_msg(strstr(is_next, next) && (*next || !*is_next), "%s: next %s", record, is_next);
    json_decref(nodes);
    json_decref(parsed);
    json_decref(state);
}

START_TEST(advices)
{
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"owner\":\"n\"}", true, NULL, "",
            "chxa commit x");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"owner\":\"n\",\"rows\":12000,"
            "\"in_state_ms\":300000}",
            true, NULL, "", "12 000 rows, and has been Prepared for 5m");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"owner\":\"n\",\"sink\":\"s\",\"epoch\":3}",
            true, "{\"epoch\":4}", "replaced by epoch 4", "sink s");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"owner\":\"n\",\"sink\":\"s\",\"epoch\":3,"
            "\"sink_number\":5}",
            true, "{\"epoch\":3,\"checkpoint\":{\"xid\":\"y\",\"sink_number\":6}}",
            "committed a later one since (y)", "Commit it before you start its client");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"owner\":\"n\"}", false, NULL, "node n is down",
            "Start node n again");
    advised("{\"xid\":\"x\",\"state\":\"Committing\",\"blocked\":true,\"reason\":\"altered\"}",
            true, NULL, "altered", "chxa commit x");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"blocked\":true,\"reason\":\"altered\"}", true,
            NULL, "altered", "chxa commit x");
    advised("{\"xid\":\"x\",\"state\":\"Committing\",\"blocked\":false}", true, NULL, "",
            "finishes by itself");
    advised("{\"xid\":\"x\",\"state\":\"Committing\",\"reason\":\"waiting for ClickHouse\"}", true,
            NULL, "waiting for ClickHouse", "when the reason is gone");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"reason\":\"waiting for ClickHouse\"}", true,
            NULL, "waiting for ClickHouse", "when the reason is gone");
    advised("{\"xid\":\"x\",\"state\":\"Prepared\",\"reason\":\"restored\","
            "\"given_reason\":\"restored\"}",
            true, NULL, "", "chxa commit x");
    /* Made by chxad, from another one's rows: there is no client to start. */
    advised(
        "{\"xid\":\"x:restored\",\"state\":\"Prepared\",\"rows\":2}", true, NULL,
        "no client knows it",
        "Look for the rows in its tables before you choose.\n1. If they are missing, publish them. "
        "A commit doubles any that are there:\nchxa commit x:restored");
    advised("{\"xid\":\"x:restored\",\"state\":\"Prepared\"}", true, NULL, "",
            "loaded again since");
    advised("{\"xid\":\"x:converted\",\"state\":\"Prepared\"}", true, NULL,
            "no client knows it: it has the converted rows of x",
            "transaction x, which commits it or converts the rows again. See what that one waits "
            "for:\nchxa show x\n");
    advised("{\"xid\":\"x:restored\",\"state\":\"Initialized\",\"reason\":\"being restored\","
            "\"given_reason\":\"being restored\"}",
            true, NULL, "being restored", "");
    /* Nothing of it was promised. */
    advised("{\"xid\":\"x\",\"state\":\"Initialized\"}", false, NULL, "node n is down",
            "Nothing needs to be done");
    advised("{\"xid\":\"x\",\"state\":\"Aborting\"}", true, NULL, "", "finishes by itself");
    advised("{\"xid\":\"x\",\"state\":\"Initialized\"}", true, NULL, "", "");
    advised("{\"xid\":\"x\",\"state\":\"Initialized\",\"reason\":\"rows are lost\"}", true, NULL,
            "rows are lost", "rolls it back");
    advised("{\"xid\":\"x\",\"state\":\"Committed\"}", false, NULL, "", "");
    advised("{\"xid\":\"x\",\"state\":\"Committed\",\"heuristic\":\"mixed\"}", true, NULL,
            "gave rows up", "chxa show x --parts");
}

START_TEST(only_sinks_have_checkpoints)
{
    static const char *const cases[][3] = {
        {"xa131077:00ff:0a", "", "let it recover"},
        {"xa-1::", "", "let it recover"},
        {"xa1:sales:2026", "", "If it is a load"},
        {"xa", "", "If it is a load"},
        {"load:a.csv:0123", "", "If it is a load"},
        {"day-1", "once:day-1", "the next run of its script commits it"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *record = json_pack("{s:s, s:s, s:s}", "xid", cases[i][0], "sink", cases[i][1],
                                   "state", "Prepared");
        advice_add(record, NULL, NULL);
        const char *next = member_text(record, "next");
        ck_assert_msg(strstr(next, cases[i][2]) && !strstr(next, "checkpoint") &&
                          !strstr(next, "reading") &&
                          strstr(next, tool_printf("\nchxa commit %s\n", cases[i][0])),
                      "%s", next);
        json_decref(record);
    }
}

START_TEST(advice_of_a_job)
{
    json_t *nodes = json_pack("{s:b}", "n", 1), *records = json_array();
    json_t *sink = json_pack("{s:i, s:{s:i}}", "epoch", 3, "checkpoint", "sink_number", 6);
    for (int i = 0; i < 8; i++) {
        json_t *record = json_pack("{s:s, s:s, s:s, s:s, s:i, s:i}", "xid", "x", "state",
                                   "Prepared", "owner", "n", "sink", tool_printf("job.%d", i),
                                   "epoch", 3, "sink_number", i < 4 ? 5 : 7);
        advice_add(record, nodes, sink);
        json_array_append_new(records, record);
    }
    json_t *groups = advice_group(records);
    ck_assert_uint_eq(json_array_size(groups), 2);
    ck_assert_ptr_nonnull(strstr(member_text(json_array_get(groups, 0), "next"),
                                 "Commit it before you start its client (sink job.*)"));
    ck_assert_ptr_nonnull(
        strstr(member_text(json_array_get(groups, 1), "next"),
               "start its client (sink job.*). Start it from its last checkpoint"));
    json_decref(groups);
    json_decref(records);
    json_decref(sink);
    json_decref(nodes);
}

/* Returns the sections as "a b | c", with the ids of their entries. */
static const char *ids_of(const json_t *sections)
{
    const char *text = "";
    for (size_t i = 0; i < json_array_size(sections); i++) {
        const json_t *entries = json_object_get(json_array_get(sections, i), "entries");
        for (size_t j = 0; j < json_array_size(entries); j++)
            text = tool_printf("%s%s%s", text,
                               j   ? " "
                               : i ? " | "
                                   : "",
                               member_text(json_array_get(entries, j), "xid"));
    }
    return text;
}

START_TEST(urgent_first_and_equal_advice_once)
{
    static const char *const cases[][5] = {
        /* xid, state, sink, owner, why it is blocked */
        {"a", "Prepared", "orders:0", "n", ""},    {"open-1", "Initialized", "", "n", ""},
        {"xa1:0a:", "Prepared", "", "n", ""},      {"plain", "Prepared", "", "n", ""},
        {"x:restored", "Prepared", "", "n", ""},   {"b", "Prepared", "clicks", "n", ""},
        {"open-2", "Initialized", "", "n", ""},    {"xa1:0b:", "Prepared", "", "n", ""},
        {"far", "Prepared", "", "down", ""},       {"c", "Prepared", "", "n", "one"},
        {"decided", "Committing", "", "n", "one"}, {"d", "Prepared", "job", "n", "two"},
    };
    json_t *nodes = tool_keep_json(json_pack("{s:b}", "n", 1)),
           *records = tool_keep_json(json_array());
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *record =
            json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:i}", "xid", cases[i][0], "state",
                      cases[i][1], "sink", cases[i][2], "owner", cases[i][3], "reason", cases[i][4],
                      "blocked", *cases[i][4] != '\0', "rows", (int)i);
        advice_add(record, nodes, NULL);
        json_array_append_new(records, record);
    }
    const json_t *sections = tool_keep_json(advice_sections(records));
    ck_assert_str_eq(ids_of(sections), "c d | decided | far | x:restored | a b | open-1 | "
                                       "xa1:0a: xa1:0b: | plain | open-2");
    const json_t *both = json_array_get(sections, 0), *alone = json_array_get(sections, 1);
    ck_assert_ptr_nonnull(strstr(member_text(both, "next"), "\nchxa commit c d\n"));
    ck_assert_int_eq(member_number(both, "rows"), 9 + 11);
    ck_assert_str_eq(member_text(both, "why"), "");
    ck_assert_str_eq(member_text(json_array_get(json_object_get(both, "entries"), 1), "why"),
                     "two");
    ck_assert_ptr_nonnull(strstr(member_text(alone, "next"), "\nchxa commit decided\n"));
    ck_assert_str_eq(member_text(alone, "why"), "one");
    ck_assert_ptr_null(strstr(member_text(json_array_get(sections, 4), "next"), "orders"));
}

/* What loses rows is printed only for a blocked commit, and never so that the tool would not ask. */
START_TEST(no_command_that_loses_rows)
{
    static const char *const losing[] = {"rollback x", "--discard", "abandon x", "forget x",
                                         "--force",    "| chxa",    "clear "};
    static const char *const states[] = {"Initialized", "Prepared", "Committing",
                                         "Committed",   "Aborting", "Aborted"};
    static const char *const more[] = {
        "", ",\"reason\":\"r\"", ",\"reason\":\"r\",\"blocked\":true", ",\"heuristic\":\"mixed\"",
        ",\"reason\":\"r\",\"causes\":[\"table_altered\"],\"blocked\":true"};
    for (size_t i = 0; i < sizeof states / sizeof states[0] * sizeof more / sizeof more[0] * 2;
         i++) {
        char *text = tool_printf("{\"xid\":\"x\",\"owner\":\"n\",\"state\":\"%s\"%s}",
                                 states[i / 2 % 6], more[i / 12]);
        json_t *record = json_loads(text, 0, NULL);
        json_t *nodes = i % 2 == 0 ? json_pack("{s:b}", "n", 1) : json_object();
        advice_add(record, nodes, NULL);
        json_decref(nodes);
        const char *next = member_text(record, "next");
        bool may_lose = member_true(record, "blocked") && i % 2 == 0;
        for (size_t j = may_lose ? 2 : 0; j < sizeof losing / sizeof losing[0]; j++)
            ck_assert_msg(!strstr(next, losing[j]), "%s: %s", text, next);
        json_decref(record);
    }
    json_t *waiting =
        json_pack("{s:i, s:i, s:i}", "in_doubt", 3, "rows", 12000, "longest_ms", 300000);
    const char *next = tool_keep(advice_node_down(waiting, false));
    ck_assert_ptr_nonnull(strstr(next, "3 transactions in doubt wait for it, with 12 000 rows on "
                                       "its disk. The oldest has been in its state for 5m."));
    for (size_t j = 0; j < sizeof losing / sizeof losing[0]; j++)
        ck_assert_msg(!strstr(next, losing[j]), "%s", next);
    json_decref(waiting);
}

START_TEST(nodes_that_are_down)
{
    json_t *waiting = json_object();
    ck_assert(advice_node_idle(waiting) && advice_node_idle(NULL));
    ck_assert_str_eq(
        tool_keep(advice_node_down(waiting, false)),
        "Nothing in doubt waits for it, but writes that need its server fail. Start it again.");
    json_object_set_new(waiting, "more_rows", json_true()); /* nobody has looked at all of them */
    ck_assert(!advice_node_idle(waiting));
    ck_assert_str_eq(tool_keep(advice_node_down(waiting, false)), "Start it again.");
    json_decref(waiting);
}

static void gives_up(const char *records, const char *beginning, const char *end)
{
    json_t *parsed = json_loads(records, 0, NULL);
    ck_assert_ptr_nonnull(parsed);
    char *text = advice_given_up(parsed);
    ck_assert_msg(text ? *beginning && strstr(text, beginning) == text && strstr(text, end)
                       : *beginning == '\0',
                  "%s: %s", records, text);
    free(text);
    json_decref(parsed);
}

START_TEST(what_was_given_up)
{
#define LOST(state, more) "{\"state\":\"" state "\",\"owner\":\"n3\",\"rows\":12000," more "}"
#define GONE              "\"abandoned_by\":\"n1\""
    gives_up("[]", "", "");
    gives_up("[" LOST("Aborted", "\"abandoned_by\":null") "]", "", ""); /* a rollback */
    gives_up("[" LOST("Committed", "\"discarded_rows\":2,\"converted_to\":\"y\"") "]", "", "");
    gives_up("[" LOST("Aborted", GONE) "," LOST("Aborted", GONE) "]",
             "24 000 rows in 2 transactions will not appear. They are on the disk of node n3. ",
             "Publish them later, when that node is back: chxa fsck names");
    gives_up("[" LOST("Committed", GONE ",\"heuristic\":\"hazard\",\"discarded_rows\":7") "]",
             "Up to 7 rows in 1 transaction will not appear", "chxa restore");
    gives_up(
        "[" LOST("Committed", "\"heuristic\":\"mixed\",\"discarded_rows\":1") "]",
        "1 row in 1 transaction will not appear. What is left of them is in lost/ on node n3. ",
        "Publish them later: chxa fsck names");
}

int main(void)
{
    text_init();
    return suite_main(0, NULL, NULL, {harmless, 1}, {widths, 1}, {wrapping, 1}, {numbers, 1},
                      {tables, 1}, {notes, 1}, {progress, 1}, {advices, 1}, {advice_of_a_job, 1},
                      {only_sinks_have_checkpoints, 1}, {no_command_that_loses_rows, 1},
                      {nodes_that_are_down, 1}, {what_was_given_up, 1},
                      {urgent_first_and_equal_advice_once, 1});
}
