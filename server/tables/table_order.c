/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_order.h. Where an engine sums or aggregates, any other column keeps the first row's value.
 */
#include "tables/table_order.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/view_text.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

static const char *const numbers[] = {"UInt", "Int", "Float", "Decimal", NULL};
static const char *const commutative[] = {"sum",  "count",    "min",    "max",      "avg",
                                          "uniq", "quantile", "median", "groupBit", NULL};

static bool begins_with_one(const char *text, const char *const *prefixes)
{
    while (*prefixes && !chxa_has_prefix(text, *prefixes))
        prefixes++;
    return *prefixes != NULL;
}

/* True if the column is a whole element of the key, so that rows which are combined agree in it. */
static bool is_element(const char *key, const char *column)
{
    size_t n = 0;
    char **elements = select_split(key, &n);
    bool found = false;
    for (size_t i = 0; !found && i < n; i++) {
        char *name = select_name(elements[i]);
        found = name && strcmp(name, column) == 0;
        free(name);
    }
    mem_free_texts(elements, n);
    return found;
}

/* True if a Summing or Aggregating merge gives this column the same value in any order of the rows:
 * it is in a key, is summed, or has a commutative aggregate. */
static bool is_orderless(const struct table_structure *table, const char *column, const char *type)
{
    const char *sorting = table->sorting_key, *partition = table->partition_key;
    const char *summed = table->arguments;
    if (is_element(sorting, column) || is_element(partition, column))
        return true;
    if (view_text_has_name(sorting, column) || view_text_has_name(partition, column) ||
        (*summed && !view_text_has_name(summed, column)))
        return false;
    if (chxa_has_prefix(type, "AggregateFunction(") ||
        chxa_has_prefix(type, "SimpleAggregateFunction(")) {
        const char *function = strchr(type, '(');
        function += strspn(function, "(0123456789, "); /* a version may come first */
        return begins_with_one(function, commutative) && !strstr(function, "ArgM");
    }
    return chxa_has_prefix(table->engine, "Summing") && begins_with_one(type, numbers);
}

bool table_order_matters(const struct table_structure *table)
{
    if (!chxa_has_prefix(table->engine, "Summing") &&
        !chxa_has_prefix(table->engine, "Aggregating"))
        return strcmp(table->engine, "MergeTree") != 0;
    structure_foreach (table, column)
        if (column->is_stored && !is_orderless(table, column->name, column->type))
            return true;
    return false;
}

bool table_order_matters_staged(const char *schema)
{
    const struct table_structure *table = table_schema_parse(schema);
    bool matters = table_order_matters(table);
    table_structure_release(table);
    return matters;
}
