/* SPDX-License-Identifier: Apache-2.0
 *
 * Which subqueries of a DELETE may run on a part of their rows.
 */
#include "lib/suite.h"
#include "sql/delete/condition.h"
#include "sql/delete/monotone.h"

#define S "(SELECT k FROM t)"

struct row {
    const char *text;
    bool is_safe;
};

static const struct row places[] = {
    {"k IN " S, true},
    {"tenant != 1 and not old AND (k, f(v) + 1) global in " S " OR 0", true},
    {"((day BETWEEN 1 AND 2 AND k IN " S ") AND (a = {a:UInt8}))", true},
    {"k NOT IN " S, false},
    {"NOT k IN " S, false},
    {"NOT (a AND k IN " S ")", false},
    {"k IN " S " = 0", false},
    {"0 = k IN " S, false},
    {"(k IN " S ") IS NULL", false},
    {"1 - (k IN " S ")", false},
    {"if(k IN " S ", 0, 1)", false},
    {"k IN " S " AND a ? 0 : 1", false},
    {"CASE WHEN a AND k IN " S " AND b THEN 0 ELSE 1 END", false},
    {"1 NOT BETWEEN 0 AND (k IN " S ")", false},
    {"k IN (" S ", 2)", false},
    {"k > " S, false},
    {S, false},
};

static const struct row queries[] = {
    {"SELECT k FROM t", true},
    {"select distinct (k), left(s, 2) from d.t join u using k where v not in (1, 2) group by all",
     true},
    {"WITH f AS " S " SELECT * FROM f UNION ALL SELECT k FROM (" S ") ORDER BY k", true},
    {"SELECT k FROM t WHERE s = 'limit' -- LIMIT 1", true},
    {"SELECT k, MIN (v) FROM t GROUP BY k", false},
    {"SELECT `max`(k) FROM t", false},
    {"SELECT k FROM t limit 1", false},
    {"SELECT DISTINCT ON (v) k FROM t", false},
    {"SELECT k FROM t FINAL", false},
    {"SELECT k FROM u left join t USING k WHERE v = 0", false},
    {"SELECT k FROM u EXCEPT " S, false},
    {"SELECT k FROM u WHERE k NOT IN " S, false},
    {"SELECT k FROM u WHERE k NOT IN (t)", false},
    {"SELECT k FROM u WHERE k NOT IN {t:Identifier}", false},
    {"SELECT k FROM u WHERE k IN {keys:Array(UInt8)}", true},
    {"SELECT k FROM u WHERE notIn(k, t)", false},
    {"SELECT k FROM u WHERE NOT in(0 + k, t)", false},
    {"SELECT k FROM u WHERE k > " S, false},
    {"SELECT rowNumberInAllBlocks() FROM t", false},
    {"SELECT rank() OVER w FROM t", false},
    {"SELECT 'k", false},
};

/* The policy is tenant = 1. */
static const struct row repeats[] = {
    {"SELECT tenant, k, max(v) FROM d.t WHERE tenant=1 GROUP BY tenant, k", true},
    {"select min(k) from t where day between 1 and 2 and tenant = 1 and (a or b)", true},
    {"SELECT k FROM t WHERE tenant = 10", false},
    {"SELECT k FROM t WHERE tenant = 1 + 1", false},
    {"SELECT k FROM t WHERE NOT tenant = 1", false},
    {"SELECT k FROM t WHERE a OR b AND tenant = 1", false},
    {"SELECT k FROM t WHERE k BETWEEN 0 AND tenant = 1", false},
    {"SELECT k, 1 tenant FROM t WHERE tenant = 1", false},
    {"SELECT k FROM t, u WHERE tenant = 1", false},
    {"SELECT k FROM d.where, u WHERE tenant = 1", false},
    {"SELECT k FROM t FINAL WHERE tenant = 1", false},
    {"SELECT k FROM t WHERE tenant = 1 AND k > " S, false},
    {"SELECT k FROM t WHERE tenant = 1 GROUP BY k UNION ALL " S, false},
};

START_TEST(finds_a_repeated_filter)
{
    ck_assert_int_eq(monotone_repeats(repeats[_i].text, "tenant = 1"), repeats[_i].is_safe);
}

START_TEST(judges_the_place)
{
    size_t begin = 0;
    size_t end = 0;
    ck_assert(condition_find_subquery(places[_i].text, &begin, &end));
    ck_assert_int_eq(monotone_place(places[_i].text, begin), places[_i].is_safe);
}

START_TEST(judges_the_query)
{
    ck_assert_int_eq(monotone_query(queries[_i].text), queries[_i].is_safe);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {judges_the_place, ROWS(places)},
                      {finds_a_repeated_filter, ROWS(repeats)}, {judges_the_query, ROWS(queries)});
}
