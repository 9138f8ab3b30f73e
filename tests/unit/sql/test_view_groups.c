/* SPDX-License-Identifier: Apache-2.0
 *
 * Which tables merge a view's groups, however the source's rows are split into INSERTs.
 */
#include "lib/suite.h"
#include "sql/view_groups.h"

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

START_TEST(tells_whether_groups_merge)
{
    char schema[512];
    int len = snprintf(schema, sizeof schema,
                       "{\"engine\":\"%s\",\"arguments\":\"%s\",\"sorting_key\":\"%s\","
                       "\"partition_key\":\"\",\"columns\":{\"k\":[\"UInt32\",true,\"\"],"
                       "\"v\":[\"%s\",true,\"\"],\"w\":[\"UInt8\",true,\"%s\"]}}",
                       views[_i].engine, views[_i].arguments, views[_i].key, views[_i].type,
                       views[_i].rule);
    ck_assert_int_lt(len, (int)sizeof schema);
    ck_assert_msg(view_groups_merge(views[_i].select, schema) == views[_i].merges, "%s",
                  views[_i].select);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tells_whether_groups_merge, ROWS(views)});
}
