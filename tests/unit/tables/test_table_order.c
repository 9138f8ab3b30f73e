/* SPDX-License-Identifier: Apache-2.0
 *
 * In which tables the order of the parts can change the rows.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "tables/table_order.h"

#include <stdlib.h>

/* Each has the text k, the day d as its partition key, and a column v. */
static const struct {
    const char *engine, *arguments, *key, *type;
    bool matters;
} tables[] = {
    {"", "", "k", "String", false},
    {"Replacing", "v", "k", "UInt8", true},
    {"Collapsing", "v", "k", "Int8", true},
    {"Coalescing", "", "k", "UInt8", true},
    {"Summing", "", "k", "Decimal(9, 2)", false},
    {"Summing", "(u, v)", "d, k", "UInt8", false},
    {"Summing", "u", "k", "UInt8", true},
    {"Summing", "", "k", "String", true},
    {"Summing", "", "lower(k)", "UInt8", true},
    {"Summing", "", "k, v % 2", "UInt8", true},
    {"Aggregating", "", "k", "UInt8", true},
    {"Aggregating", "", "k", "AggregateFunction(uniqExact, Int64)", false},
    {"Aggregating", "", "k", "AggregateFunction(1, sumMap, Array(Int8), Array(Int8))", false},
    {"Aggregating", "", "k", "SimpleAggregateFunction(anyLast, Int64)", true},
};

START_TEST(the_columns_decide)
{
    char *schema = mem_printf(
        "{\"engine\":\"%sMergeTree\",\"arguments\":\"%s\",\"sorting_key\":\"%s\","
        "\"partition_key\":\"d\",\"columns\":{\"k\":[\"String\",true],\"d\":[\"Date\",true],"
        "\"alias\":[\"String\",false],\"v\":[\"%s\",true]}}",
        tables[_i].engine, tables[_i].arguments, tables[_i].key, tables[_i].type);
    ck_assert_int_eq(table_order_matters_staged(schema), tables[_i].matters);
    free(schema);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {the_columns_decide, ROWS(tables)});
}
