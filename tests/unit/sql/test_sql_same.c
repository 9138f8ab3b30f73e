/* SPDX-License-Identifier: Apache-2.0
 *
 * When a piece of a definition and of its copy count as the same.
 */
#include "lib/suite.h"
#include "sql/sql_same.h"

static const struct {
    const char *original, *copy;
    bool same;
} cases[] = {
    {"", "", true},
    {"a + 1", "a  +  1", true},
    {"COUNT(a)", "count(a)", true},
    {"dictGet('d', 'x', k)", "dictGet('db.d', 'x', k)", true},
    {"dictGet(d, 'x', k)", "dictGet(db.d, 'x', k)", true},
    {"SELECT a FROM other.t", "SELECT a FROM m_1.t", true},
    {"SELECT a FROM t", "SELECT a FROM m.t", true},
    {"MergeTree ORDER BY k", "MergeTree ORDER BY k SETTINGS a = 1", true},
    {"MergeTree SETTINGS a = 1", "MergeTree SETTINGS a = 1, b = 2", true},
    {"a", "A", false},
    {"'a'", "'A'", false},
    {"'\\x80'", "'\xEF\xBF\xBD'", false},
    {"'a b'", "'a  b'", false},
    {"`a`", "`b`", false},
    {"1", "1.5", false},
    {"a", "", false},
    {"", "a", false},
    {"dictGet('d')", "dictGet('other.d')", false},
    {"SELECT a FROM db.t", "SELECT a FROM other.t", false},
    {"SELECT a FROM db.t", "SELECT a FROM m.u", false},
    {"MergeTree ORDER BY k", "MergeTree ORDER BY k TTL d", false},
    {"MergeTree SETTINGS a = 1, b = 2", "MergeTree SETTINGS a = 1", false},
    {"a 'open", "a 'other", false},
};

START_TEST(a_copy_may_differ_only_as_a_create_makes_it)
{
    const struct sql_sameness rules = {.database = "db", .mirror = "m", .may_add_settings = true};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(sql_same(cases[i].original, cases[i].copy, &rules) == cases[i].same,
                      "%s and %s", cases[i].original, cases[i].copy);
    ck_assert(!sql_same("f(a)", "f(a), b", &(struct sql_sameness){.database = "db"}));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {a_copy_may_differ_only_as_a_create_makes_it, 1});
}
