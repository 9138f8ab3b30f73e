/* SPDX-License-Identifier: Apache-2.0
 *
 * Which columns of the table d.j a SELECT may read.
 */
#include "lib/suite.h"
#include "sql/grants/view_columns.h"

static const struct {
    const char *select;
    bool reads_all;
} wildcards[] = {
    {"SELECT * FROM d.j", true},
    {"SELECT\n    *\nFROM d.j", true},
    {"SELECT DISTINCT * FROM d.j", true},
    {"SELECT k, * EXCEPT k FROM d.j", true},
    {"SELECT j.* FROM d.j", true},
    {"SELECT toString([*]) FROM d.j", true},
    {"SELECT tuple(*) FROM d.j", true},
    {"SELECT sumCount(*) FROM d.j", true},
    {"SELECT count(* APPLY f) FROM d.j", true},
    {"SELECT 1 * * AS v FROM d.j", true},
    {"SELECT -* AS v FROM d.j", true},
    {"SELECT 1 FROM d.j WHERE * IN (1, 2)", true},
    {"SELECT 1 FROM d.j ORDER BY * ASC", true},
    {"SELECT DISTINCT ON (k) * FROM d.j", true},
    {"SELECT j.COLUMNS('p') FROM d.j", true},
    {"SELECT k FROM d.t NATURAL JOIN d.j", true},
    {"SELECT (k, 1) IN (d.j) FROM d.t", true},
    {"SELECT k NOT IN d.`j` FROM d.t", true},
    {"SELECT nullIn(k, d.j) FROM d.t", true},
    {"SELECT 'never closed", true},
    {"SELECT count(*), COUNT(*) FROM d.j", false},
    {"SELECT a * b, PRICE * -2, step * (a + 1), f(a) * 2, a[1] * `b`, a.1 * 2 FROM d.j", false},
    {"SELECT 100. * a, {n:UInt8} * {m:UInt8} FROM d.j", false},
    {"SELECT match(s, 'a.*'), 'SELECT *', `count(*), *`, columns, natural FROM d.j", false},
    {"SELECT k IN (d.other), k IN (d.j.k), k IN (SELECT k FROM d.j) FROM d.j", false},
    {"", false},
};

START_TEST(finds_wildcards)
{
    const struct view_read read = {.database = "d", .table = "j"};
    const char *select = wildcards[_i].select;
    ck_assert_msg(view_columns_reads_all(select, &read) == wildcards[_i].reads_all, "%s", select);
}

static const struct {
    const char *select, *column;
    bool is_looked_up, is_named;
} names[] = {
    {"SELECT pay", "pay", false, true},
    {"SELECT d.j.`pay`", "pay", false, true},
    {"SELECT pay.net", "pay", false, true},
    {"SELECT `pay.net`", "pay", false, true},
    {"SELECT j.n.pay", "n.pay", false, true},
    {"SELECT x.pay FROM d.j ARRAY JOIN n AS x", "n.pay", false, true},
    {"SELECT joinGet('d.j', 'pay', k)", "pay", true, true},
    {"SELECT 'never closed", "pay", false, true},
    {"SELECT 'pay', payday, pa, repay, PAY", "pay", false, false},
    {"SELECT n.name, pay", "n.pay", false, false},
};

START_TEST(finds_names)
{
    const struct view_read read = {.is_looked_up = names[_i].is_looked_up};
    const char *select = names[_i].select;
    ck_assert_msg(view_columns_names(select, &read, names[_i].column) == names[_i].is_named, "%s",
                  select);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {finds_wildcards, ROWS(wildcards)},
                      {finds_names, ROWS(names)});
}
