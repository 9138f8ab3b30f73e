/* SPDX-License-Identifier: Apache-2.0
 *
 * Where a table may stand. ClickHouse reads each query so; a few forms need a version after 25.8.
 */
#include "base/buf.h"
#include "lib/suite.h"
#include "sql/walk.h"

static const struct {
    const char *query;
    const char *tables; /* the first word of each, behind the letter of its place */
} queries[] = {
    {"SELECT a, f(b, c) FROM d.t AS x, u JOIN v ON f(a, b) = [a, b], w", "F:d J:u J:v J:w"},
    {"select 1 from (select a, b from t), (with 1 as a, 2 as b select a, b), u", "F:t J:u"},
    {"SELECT 1 FROM (a CROSS JOIN b, c), (VALUES (1), (x)), (FROM t SELECT a, b)",
     "F:a J:b J:c F:t"},
    /* Commas of other clauses. */
    {"SELECT 1 FROM t LEFT ARRAY JOIN a, f(x = 1) JOIN u ON 1, v", "F:t J:u J:v"},
    {"SELECT 1 FROM t JOIN u USING a, b", "F:t J:u"},
    {"SELECT 1 FROM t JOIN u USING (a, b), v", "F:t J:u J:v"},
    {"SELECT 1 FROM t JOIN u USING a, b JOIN v USING c, d GROUP BY e, f(g)", "F:t J:u J:v"},
    {"SELECT 1 FROM t JOIN u USING a, b, view(SELECT 1 FROM v) x, w", "F:t J:u J:view F:v J:w"},
    {"SELECT 1 FROM t JOIN u USING a, not, w", "F:t J:u J:not J:w"},
    {"SELECT 1 FROM t JOIN u USING a, (v JOIN w ON 1)", "F:t J:u J:v J:w"},
    {"SELECT 1 FROM (SELECT 1 FROM t JOIN u USING a), w", "F:t J:u J:w"},
    {"SELECT 1 FROM t GROUP BY a, b UNION ALL SELECT 1 FROM u ORDER BY a, b", "F:t F:u"},
    {"SELECT 1 FROM t JOIN u ON a = interval GROUP BY a, b", "F:t J:u"},
    {"SELECT 1 FROM d.interval LIMIT a, b", "F:d"},
    {"SELECT 1 FROM t WINDOW v AS (), w AS ()", "F:t"},
    {"SELECT 1 FROM t SETTINGS a = 1, b = 2", "F:t"},
    {"SELECT 1 FROM t UNION ALL WITH a AS x, b AS y SELECT x, y", "F:t"},
    {"FROM t |> SELECT a, b", "F:t"},
    {"CREATE TABLE t ENGINE = Join(ANY, LEFT, k)", ""},
    /* Names that are also keywords. */
    {"SELECT 1 FROM settings, d.limit, d.with, d.select, u AS window, v by, with",
     "F:settings J:d J:d J:d J:u J:v J:with"},
    {"SELECT 1 FROM d.array JOIN u AS array JOIN v", "F:d J:u J:v"},
    {"SELECT 1 FROM t JOIN u ON limit = array(1) AND NOT window OR a > 1. AND settings, v",
     "F:t J:u J:v"},
    {"SELECT 1 FROM t JOIN u ON t.from AND limit, v", "F:t J:u F:AND J:v"},
    /* IN */
    {"a IN t AND a NOT IN (d.t) AND a IN ((u)) AND a IN (values)", "I:t I:d I:u I:values"},
    {"a IN (b, c) AND a NOT IN(1, c) AND (a, b) IN ((c + 1, d)) AND a IN (f(b)) AND a IN [b]", ""},
    {"a IN (SELECT b, c FROM t)", "F:t"},
    {"in(a, t) AND notIn(f(a, b), (u)) AND NOT in((a, b), v) AND nullIn(a, d.t)",
     "I:t I:u I:v I:d"},
    {"SELECT 1 FROM numbers(notIn(1, t))", "F:numbers A:notIn I:t"},
    /* Table functions. */
    {"SELECT 1 FROM remote('h', d.t), cluster(1, loop(d, u))",
     "F:remote A:d J:cluster A:loop A:d A:u"},
    {"SELECT 1 FROM v(day = a), view(SELECT a, b FROM t) WHERE f(a, b)", "F:v J:view F:t"},
};

static void put_tables(const char *query, struct buf *out)
{
    for (struct walk walk = walk_of(query); walk_next(&walk);) {
        ck_assert(walk.may_be_table || walk.place == PLACE_NONE);
        if (walk.place && walk.token.kind == TOKEN_WORD)
            buf_printf(out, "%s%c:%.*s", out->len ? " " : "", "-FJIA"[walk.place],
                       (int)(walk.token.end - walk.token.begin), query + walk.token.begin);
    }
}

START_TEST(finds_the_tables)
{
    struct buf tables = {0};
    put_tables(queries[_i].query, &tables);
    ck_assert_str_eq(buf_str(&tables), queries[_i].tables);
    buf_clear(&tables);
}

START_TEST(the_wider_answer_ignores_clauses)
{
    struct buf names = {0};
    for (struct walk walk = walk_of("a + f(b, c.d) FROM e ARRAY JOIN g AS h, i"); walk_next(&walk);)
        if (walk.may_be_table)
            buf_append(&names, walk.lexer.text + walk.token.begin, 1);
    ck_assert_str_eq(buf_str(&names), "bcdegi");
    buf_clear(&names);
}

static const size_t depths[] = {64, 256, WALK_DEPTH_MAX - 1, WALK_DEPTH_MAX};

START_TEST(deep_brackets_hide_no_table)
{
    struct buf query = {0};
    struct buf tables = {0};
    buf_puts(&query, "SELECT 1 FROM t JOIN u ON ");
    for (size_t i = 0; i < depths[_i]; i++)
        buf_puts(&query, "f(");
    buf_puts(&query, "a, b");
    for (size_t i = 0; i < depths[_i]; i++)
        buf_puts(&query, ")");
    buf_puts(&query, ", v");
    put_tables(buf_str(&query), &tables);
    ck_assert_str_eq(buf_str(&tables),
                     depths[_i] < WALK_DEPTH_MAX ? "F:t J:u J:v" : "F:t J:u J:b J:v");
    buf_clear(&query);
    buf_clear(&tables);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {finds_the_tables, ROWS(queries)},
                      {the_wider_answer_ignores_clauses, 1},
                      {deep_brackets_hide_no_table, ROWS(depths)});
}
