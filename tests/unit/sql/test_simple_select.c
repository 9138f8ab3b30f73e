/* SPDX-License-Identifier: Apache-2.0
 *
 * Which SELECTs depend only on the rows that match their WHERE.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "proto/text.h"
#include "sql/job/simple_select.h"

#include <stdlib.h>
#include <string.h>

static const struct {
    const char *query;
    const char *found; /* its alias, a colon and its condition; NULL: it is not simple */
} queries[] = {
    {"SELECT count() FROM t WHERE d = '2024-01-01'", "t: d = '2024-01-01'"},
    {"select d, sum(k) s from db.`t` where d in (1, 2) group by d order by s;", "`t`: d in (1, 2)"},
    {"SELECT * FROM t AS x WHERE x.d BETWEEN 1 AND 2 -- a day\nFORMAT TSV",
     "x: x.d BETWEEN 1 AND 2"},
    {"SELECT 1 FROM t x WHERE toDate(d) = {day:Date} OR NOT (k < 1.5) LIMIT 1",
     "x: toDate(d) = {day:Date} OR NOT (k < 1.5)"},
    {"SELECT countIf(k IN (1, 2)) FROM t WHERE d >= toDate('2024-01-01') - INTERVAL 1 DAY",
     "t: d >= toDate('2024-01-01') - INTERVAL 1 DAY"},
    /* Other rows count. */
    {"SELECT 1 FROM t", nullptr},
    {"SELECT 1 FROM t FINAL WHERE d = 1", nullptr},
    {"SELECT 1 FROM t AS x FINAL WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 SETTINGS final = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 LIMIT 1 SETTINGS final = 1", nullptr},
    {"SELECT 1 FROM t, t AS u WHERE d = 1", nullptr},
    {"SELECT 1 FROM t JOIN t AS u USING k WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = (SELECT max(d) FROM t)", nullptr},
    {"SELECT (SELECT count() FROM t) FROM t WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 UNION ALL SELECT 1 FROM t", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 LIMIT 1 UNION ALL FROM t SELECT 1", nullptr},
    {"SELECT k IN t FROM t WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE d IN k", nullptr},
    {"SELECT 1 FROM t WHERE d IN (k)", nullptr},
    {"SELECT 1 FROM f(t) WHERE d = 1", nullptr},
    {"DELETE FROM t WHERE d = 1", nullptr},
    /* The condition means something else elsewhere, or later. */
    {"WITH 1 AS d SELECT 1 FROM t WHERE d = 1", nullptr},
    {"SELECT d + 1 AS d FROM t WHERE d = 1", nullptr},
    {"SELECT d + 1 `d` FROM t WHERE d = 1", nullptr},
    {"SELECT f(d) d FROM t WHERE d = 1", nullptr},
    {"SELECT 1. d FROM t WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 ORDER BY k AS d", nullptr},
    {"SELECT k AS {a:Identifier} FROM t WHERE d = 1", nullptr},
    {"SELECT 1 FROM t ARRAY JOIN k AS d WHERE d = 1", nullptr},
    {"SELECT 1 FROM t WHERE {a:Identifier} = 1", nullptr},
    {"SELECT 1 FROM t WHERE d = today()", nullptr},
    {"SELECT 1 FROM t WHERE d = CURRENT_DATE", nullptr},
    {"SELECT 1 FROM t WHERE d = `toDate`(1)", nullptr},
    {"SELECT 1 FROM t WHERE d = 1 AND unknown", nullptr},
    /* Not whole. */
    {"SELECT 1 FROM t WHERE", nullptr},
    {"SELECT 1 FROM t WHERE d = {a", nullptr},
    {"SELECT 1 FROM t WHERE d = 'a", nullptr},
    {"SELECT 1 FROM t WHERE d = 1) OR (1", nullptr},
    {"", nullptr},
};

static bool is_column(const void *names, const char *name)
{
    return chxa_has_word(names, name, strncmp);
}

START_TEST(finds_the_condition)
{
    struct simple_select select = {};
    bool is_simple = simple_select_read(queries[_i].query, is_column, "d k", &select);
    char *found = is_simple ? mem_printf("%s:%s", select.alias, select.condition) : nullptr;
    ck_assert_pstr_eq(found, queries[_i].found);
    free(found);
    simple_select_clear(&select);
}

int main(void)
{
    return suite_main(0, nullptr, nullptr, {finds_the_condition, ROWS(queries)});
}
