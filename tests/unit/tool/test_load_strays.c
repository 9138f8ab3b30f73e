/* SPDX-License-Identifier: Apache-2.0
 *
 * Lines that are no rows, and rows that only look like them.
 */
#include "lib/loader.h"
#include "lib/suite.h"

#define PEOPLE "name String;city String"
#define SHOPS  "region String;shop String;n Float64"
#define NORTH  "N,a,1\nN,b,2\n"
#define SOUTH  "S,c,4\nS,d,1\n"

/* In `text`, ~ stands for a NUL byte. */
static const struct {
    const char *columns, *text;
    uint64_t rows, line; /* the latter if it is refused */
} files[] = {
    {SHOPS, NORTH "N Total,,3\n" SOUTH, 0, 3},
    {SHOPS, NORTH "Summe N,,3\n" SOUTH, 0, 3},
    {SHOPS, NORTH "N,Subtotal,3\n" SOUTH, 0, 3},
    {SHOPS, NORTH "N,All,3\n" SOUTH, 0, 3},
    {SHOPS, "N,a,1\nN Total,,1\n" SOUTH, 0, 2},
    {SHOPS, NORTH "N,,3\n" SOUTH "S,,5\n", 0, 3},
    {SHOPS, NORTH ",,3\n" SOUTH ",,5\nW,e,1\n", 0, 3},
    {"year UInt16;shop String;n UInt8", "2024,a,1\n2024,b,2\n2024,Total,3\n2025,a,9\n", 0, 3},
    {"region String;n UInt8", "N,1\nN,2\nN Total,3\nS,4\n", 0, 3},
    {SHOPS, NORTH "N,,3\n" SOUTH, 5, 0},
    {SHOPS, NORTH "N,,3\n" SOUTH "S,,5\nS,,8\n", 7, 0},
    {SHOPS, NORTH "N Total,,4\n" SOUTH, 5, 0},
    {SHOPS, NORTH "N,Colgate Total,3\n" SOUTH, 5, 0},
    {SHOPS, "N,a,1\nN,,1\nS,b,1\nS,,1\n", 4, 0},
    {PEOPLE, "name,city\n====,====\nAnn,Oslo\n", 1, 0},
    {PEOPLE, " name | city\n------+------\n Ann  | Oslo\n(1 row)\n", 1, 0},
    {PEOPLE, "+------+------+\n| name | city |\n+------+------+\n| Ann | Oslo |\n+------+------+\n",
     1, 0},
    {PEOPLE, "|name|city|\n|-|-|\n|Ann|Oslo|\n", 1, 0},
    {"name String", "name\n----\nAnn\n\n(1 row affected)\n", 1, 0},
    {"a String;b String", "a,b\n-,-\nx,y\n", 1, 0},
    {PEOPLE, "name,city\n-,-\nAnn,Oslo\n", 2, 0},
    {PEOPLE, "name,city\n---,\nAnn,Oslo\n", 2, 0},
    {PEOPLE, "name,city\n----,----\nAnn,Oslo\n(2 rows affected)\n", 0, 4},
    {PEOPLE, "Kunde,Stadt\n-----,-----\nAnn,Oslo\n", 0, 2},
    {PEOPLE, "db.p.name,db.c.city\nAnn,Oslo\n", 1, 0},
    {PEOPLE, "People[name],People[city]\nAnn,Oslo\n", 1, 0},
    {PEOPLE, "`name`,`city`\nAnn,Oslo\n", 1, 0},
    {PEOPLE, "p.name,p.town\nAnn,Oslo\n", 0, 1},
    {PEOPLE, "p.name,p.city\nAnn,Oslo\np.name,p.city\n", 0, 3},
    {"url String;html String", "index.html,example.org\n", 1, 0},
    {PEOPLE, "Ann,Oslo\nBo,Ro~", 0, 2},
    {PEOPLE, "Ann,Oslo\nBo,Rome\n~~", 0, 3},
    {PEOPLE, "Ann,Oslo\nBo,\"Ro~~", 0, 2},
    {PEOPLE, "Ann,Oslo\nAl,Oslo\n~~~~~~Bo,Rome\nCy,Bern\n", 0, 3},
    {PEOPLE, "Al,Oslo\nAnn,Os~lo\nBo,\"Rome~~~~~~\"\n", 3, 0},
    {PEOPLE, "Ann,Os~lo\n", 0, 1},
    {"name String;code FixedString(6)", "name,code\nAnn,ab~~~~", 1, 0},
};

START_TEST(a_file_has_rows)
{
    struct loader loader = {.columns = files[_i].columns, .format = "CSV"};
    char *text = tool_strdup(files[_i].text);
    for (char *at = text; (at = strchr(at, '~')) != NULL;)
        *at++ = '\0';
    struct loaded loaded = loader_run(&loader, text, strlen(files[_i].text));
    ck_assert_msg(loaded.fault.line == files[_i].line, "%s", loaded.fault.cause);
    ck_assert_uint_eq(loaded.fault.code ? 0 : loaded.rows, files[_i].rows);
}
END_TEST

START_TEST(a_long_file_ends_with_a_subtotal)
{
    struct load_bytes text = {0};
    for (size_t i = 0; i < 5000; i++)
        load_bytes_add(&text, NORTH, strlen(NORTH));
    load_bytes_add(&text, "N Total,,15000\n", 15);
    struct loaded loaded =
        loader_run(&(struct loader){.columns = SHOPS, .format = ".CSV"}, text.data, text.len);
    ck_assert_uint_eq(loaded.fault.line, 10001);
    load_bytes_free(&text);
}
END_TEST

/* In a plan, each of A to D stands for 3000 rows. */
static const struct {
    const char *plan;
    uint64_t line; /* 0: all are rows */
} long_files[] = {
    {"An,,4500\nBs,,7500\n", 3001},
    {"An,,4500\nBs,,7500\nA", 3001},
    {"An,\\N,4500\n\\N,\\N,4500\n", 3001},
    {"w,a,1\nw,b,2\nw,,3\nAn,,4500\nB", 3004},
    {"w,a,7\nw,,7\nBs,,7500\nAn,,4500\nB", 3003},
    {"Cn total,,1500\nB", 3001},
    {"An,,4500\nB", 0},
    {"An,,4500\nBs,,7501\nA", 0},
    {"An,x,4500\nBs,x,7500\nA", 0},
    {"DD", 0},
};

START_TEST(long_groups_have_subtotals)
{
    static const char *const pairs[] = {NORTH, SOUTH, "N,a,9001\nN,b,-9000\n", "N,,1\nN,,1\n"};
    struct load_bytes text = {0};
    for (const char *at = long_files[_i].plan; *at; at++) {
        if (*at < 'A' || *at > 'D')
            load_bytes_add(&text, at, 1);
        else
            for (size_t i = 0; i < 1500; i++)
                load_bytes_add(&text, pairs[*at - 'A'], strlen(pairs[*at - 'A']));
    }
    struct loaded loaded =
        loader_run(&(struct loader){.columns = SHOPS, .format = ".CSV"}, text.data, text.len);
    ck_assert_uint_eq(loaded.fault.line, long_files[_i].line);
    load_bytes_free(&text);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_file_has_rows, ROWS(files)},
                      {a_long_file_ends_with_a_subtotal, 1},
                      {long_groups_have_subtotals, ROWS(long_files)});
}
