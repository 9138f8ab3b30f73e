/* SPDX-License-Identifier: Apache-2.0
 *
 * Which tables merge a view's groups, however the source's rows are split into INSERTs.
 */
#include "lib/suite.h"
#include "sql/batch/view_groups.h"
#include "tables/schema/table_schema.h"

#include <stdio.h>

#define SUMMING     "SummingMergeTree"
#define AGGREGATING "AggregatingMergeTree"
#define SIMPLE(f)   "SimpleAggregateFunction(" f ", UInt64)"
#define BY_K        " FROM d.t GROUP BY k"

/* The table has the columns k and v, and w with the given rule. */
static const struct {
    const char *select, *engine, *arguments, *key, *type, *rule;
    bool merges;
} views[] = {
    {"SELECT k, count() AS v" BY_K, SUMMING, "", "k", "UInt64", "", true},
    {"SELECT toDate(t) AS k, sumIf(u, u IN (1, 2)) AS `v`" BY_K, SUMMING, "", "k", "Int8", "",
     true},
    {"SELECT k, quantileState(0.5)(u) AS v" BY_K, AGGREGATING, "", "f(k, 1), k",
     "AggregateFunction(quantile(0.5), UInt8)", "", true},
    {"SELECT k, max(u) AS v" BY_K, AGGREGATING, "", "k", SIMPLE("max"), "", true},
    {"SELECT k, maxSimpleState(u) AS v" BY_K, AGGREGATING, "", "k", SIMPLE("max"), "", true},
    {"SELECT count() AS v FROM d.t", AGGREGATING, "", "k", SIMPLE("sum"), "", true},
    {"SELECT min(u) AS v FROM d.t WHERE u > 1", AGGREGATING, "", "k", SIMPLE("min"), "", false},
    {"SELECT k, count() AS v" BY_K, AGGREGATING, "", "k", SIMPLE("max"), "", false},
    {"SELECT k, max(u) AS v" BY_K, AGGREGATING, "", "k", SIMPLE("sum"), "", false},
    {"SELECT k, count() AS v" BY_K, AGGREGATING, "", "k", "UInt64", "", false},
    {"SELECT k, count() AS v" BY_K, "MergeTree", "", "k", "UInt64", "", false},
    {"SELECT k, 1 AS v" BY_K, SUMMING, "", "k", "UInt64", "", false},
    {"SELECT k, sum(u) / count() AS v" BY_K, SUMMING, "", "k", "Float64", "", false},
    {"SELECT k, count() AS v" BY_K, SUMMING, "", "k", "UInt64", "DEFAULT 1", false},
    {"SELECT k, count() AS v" BY_K, SUMMING, "w", "k", "UInt64", "", false},
    {"SELECT k, count() AS v" BY_K, SUMMING, "", "k, v", "UInt64", "", false},
    {"SELECT k, count() AS v" BY_K, SUMMING, "", "f(w, k, w)", "UInt64", "", false},
    {"SELECT v * 2 AS k, count() AS v FROM d.t", SUMMING, "", "k", "UInt64", "", false},
    {"SELECT k, w, count() AS v" BY_K ", w", SUMMING, "", "k", "UInt64", "", false},
    {"SELECT k, count() AS v" BY_K " HAVING v > 1", SUMMING, "", "k", "UInt64", "", false},
    {"SELECT k, count() AS v FROM (SELECT k" BY_K ") GROUP BY k", SUMMING, "", "k", "UInt64", "",
     false},
    {"SELECT k, sum(u AS v" BY_K, SUMMING, "", "k", "UInt64", "", false},
    {"", SUMMING, "", "", "", "", false},
};

/* key_given, given: the types that the SELECT gives for k and v. */
static bool merges(const char *select, const char *engine, const char *arguments, const char *key,
                   const char *type, const char *rule, const char *key_given, const char *given)
{
    char schema[512];
    int len = snprintf(schema, sizeof schema,
                       "{\"engine\":\"%s\",\"arguments\":\"%s\",\"sorting_key\":\"%s\","
                       "\"partition_key\":\"\",\"columns\":{\"k\":[\"UInt32\",true,\"\"],"
                       "\"v\":[\"%s\",true,\"\"],\"w\":[\"UInt8\",true,\"%s\"]}}",
                       engine, arguments, key, type, rule);
    ck_assert_int_lt(len, (int)sizeof schema);
    json_t *types = json_pack("{s:s, s:s}", "k", key_given, "v", given);
    const struct table_structure *table = table_schema_parse(schema);
    bool result = view_groups_merge(select, types, table);
    ck_assert(!view_groups_merge(select, NULL, table));
    table_structure_release(table);
    json_decref(types);
    return result;
}

START_TEST(tells_whether_groups_merge)
{
    ck_assert_msg(merges(views[_i].select, views[_i].engine, views[_i].arguments, views[_i].key,
                         views[_i].type, views[_i].rule, "UInt32", "UInt64") == views[_i].merges,
                  "%s", views[_i].select);
}

#define SUM  "SELECT k, sum(u) AS v" BY_K
#define MAX  "SELECT k, max(u) AS v" BY_K
#define LAST "SELECT k, anyLast(u) AS v"

static const struct {
    const char *select, *key_given, *given, *type;
    bool merges;
} casts[] = {
    {SUM, "UInt64", "Nullable(Int64)", "Decimal(9, 2)", true},
    {SUM, "UInt32", "Float64", "Float32", true},
    {SUM, "UInt32", "Float64", "UInt64", false},
    {SUM, "UInt32", "Float64", "Decimal(18, 2)", false},
    {SUM, "UInt32", "Decimal(38, 2)", "Decimal(18, 2)", true},
    {SUM, "UInt32", "Decimal(38, 4)", "Decimal(18, 2)", false},
    {SUM, "UInt32", "Decimal(38, 2)", SIMPLE("sum"), false},
    {MAX, "UInt32", "UInt8", SIMPLE("max"), true},
    {MAX, "UInt32", "Int8", SIMPLE("max"), false},
    {MAX, "UInt32", "UInt8", "SimpleAggregateFunction(max, String)", false},
    {MAX, "UInt32", "DateTime", "SimpleAggregateFunction(max, Nullable(DateTime('UTC')))", true},
    {MAX ", w", "UInt64", "UInt64", SIMPLE("max"), true},
    {LAST BY_K, "LowCardinality(UInt32)", "UInt64", SIMPLE("anyLast"), true},
    {"SELECT f(a, b) AS k, anyLast(u) AS v FROM d.t GROUP BY f(a, b)", "UInt32", "UInt64",
     SIMPLE("anyLast"), true},
    {LAST BY_K, "UInt64", "UInt64", SIMPLE("anyLast"), false},
    {LAST BY_K ", w", "UInt32", "UInt64", SIMPLE("anyLast"), false},
    {LAST " FROM d.t INNER JOIN d.j USING (w) GROUP BY k", "UInt32", "UInt64", SIMPLE("anyLast"),
     false},
};

START_TEST(minds_casts_and_order)
{
    ck_assert_msg(merges(casts[_i].select, SUMMING, "", "k", casts[_i].type, "",
                         casts[_i].key_given, casts[_i].given) == casts[_i].merges,
                  "%s: %s into %s", casts[_i].select, casts[_i].given, casts[_i].type);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tells_whether_groups_merge, ROWS(views)},
                      {minds_casts_and_order, ROWS(casts)});
}
