/* SPDX-License-Identifier: Apache-2.0
 *
 * Which tables a client's query names, and for which of its parameters we ask.
 */
#include "base/buf.h"
#include "lib/suite.h"
#include "sql/job/query_tables.h"

#include <stdlib.h>

/* Each parameter has its name as its value. arg gets the names. */
static const char *by_name(void *arg, const char *name)
{
    static char value[2];
    *value = *name;
    if (strchr(buf_str(arg), *name) == NULL)
        buf_puts(arg, name);
    return value;
}

static const struct {
    const char *query, *tables, *asked;
} queries[] = {
    {"SELECT * FROM g", ", `d`.`g`", ""},
    {"SELECT g.a, g.b FROM other.g", ", `other`.`g`", ""},
    {"WITH g AS (SELECT * FROM o.g) SELECT * FROM (SELECT * FROM g)", ", `d`.`g`, `o`.`g`", ""},
    {"SELECT * FROM 'g', “h” WHERE a IN ('i')", ", `d`.`g`, `d`.`h`", ""},
    {"WITH f AS (SELECT 1), g AS (SELECT 2) SELECT * FROM f, g", NULL, ""},
    {"WITH g AS (SELECT max(a) FROM g) SELECT * FROM g", ", `d`.`g`", ""},
    {"WITH f AS (SELECT * FROM g), g AS (SELECT 1) SELECT * FROM f", ", `d`.`g`", ""},
    {"WITH g AS (SELECT 1) SELECT * FROM (WITH g AS (SELECT 2) SELECT * FROM g), g", NULL, ""},
    {"WITH g AS (SELECT 1) SELECT 1 UNION ALL SELECT * FROM g", ", `d`.`g`", ""},
    {"SELECT * FROM (WITH g AS (SELECT 1) SELECT * FROM g), (SELECT * FROM g)", ", `d`.`g`", ""},
    {"SELECT * FROM {a:Identifier}.{b:Identifier} WHERE x = {c:String}", ", `a`.`b`", "ab"},
    {"SELECT dictGet({a:String}, 'v', {k:String})", ", dictGet('a', unknown(), unknown())", "a"},
    {"SELECT dictHas(concat(currentDatabase(), '.e'), 1)",
     ", dictHas(concat(currentDatabase(), '.e'), unknown())", ""},
    {"FROM merge(REGEXP({a:String}), 't')", ", merge(REGEXP('a'), 't')", "a"},
    {"FROM remote(lower(concat('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l')), o, g)",
     ", remote(unknown(), o, g)", ""},
    {"FROM remote('h', o.g, 'far', {p:String})", ", remote('h', o.g, 'far', unknown())", ""},
    {"FROM remote(far, password = {p:String})", ", remote(far, unknown())", ""},
    {"FROM cluster(c, url({u:String}, CSV))", ", cluster(c, unknown())", ""},
    {"FROM loop(merge(o, {t:String}))", ", merge(o, 't'), loop(unknown())", "t"},
    {"FROM s3({u:String}, {k:String}, {s:String}), numbers(1)", NULL, ""},
    {"FROM timeSeriesData(o.g)", ", timeSeriesData(o.g)", ""},
};

START_TEST(finds_the_tables)
{
    const char *query = queries[_i].query;
    struct query_tables tables = {0};
    struct buf asked = {0};
    ck_assert(query_tables_add(&tables, query, strlen(query), by_name, &asked));
    char *select = query_tables_select(&tables, "d");
    ck_assert_pstr_eq(select ? select + strlen("SELECT 1") : NULL, queries[_i].tables);
    ck_assert_str_eq(buf_str(&asked), queries[_i].asked);
    free(select);
    buf_clear(&asked);
    query_tables_clear(&tables);
}

/* A walk for each name would not end within the test's time. */
START_TEST(reads_a_long_statement_to_its_end)
{
    struct query_tables tables = {0};
    struct buf query = {0};
    for (unsigned i = 0; i < 20000; i++)
        buf_printf(&query, "%s w%u AS (SELECT * FROM t%u, w%u)", i ? "," : "WITH", i + 1, i, i);
    ck_assert(query_tables_add(&tables, query.data, query.len, by_name, NULL));
    ck_assert_uint_eq(json_object_size(tables.bare), 40000);
    ck_assert_uint_eq(json_object_size(tables.shadowed), 19999);
    buf_clear(&query);
    query_tables_clear(&tables);
}

START_TEST(tells_when_it_stops_early)
{
    static const char query[] = "(1 /* a /* b */ */), ((SELECT 1 FROM t))";
    struct query_tables tables = {0};
    ck_assert(!query_tables_add(&tables, query, strlen(query), by_name, NULL));
    query_tables_clear(&tables);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {finds_the_tables, ROWS(queries)},
                      {reads_a_long_statement_to_its_end, 1}, {tells_when_it_stops_early, 1});
}
