/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_order.h. Where an engine sums or aggregates, any other column keeps the first row's value.
 */
#include "tables/table_order.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/view_text.h"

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
static bool is_orderless(const json_t *schema, const char *column, const char *type)
{
    const char *sorting = member_text(schema, "sorting_key");
    const char *partition = member_text(schema, "partition_key");
    const char *summed = member_text(schema, "arguments");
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
    return chxa_has_prefix(member_text(schema, "engine"), "Summing") &&
           begins_with_one(type, numbers);
}

bool table_order_matters(const char *schema)
{
    json_t *root = json_loads(schema, 0, NULL);
    const char *engine = member_text(root, "engine");
    bool adds = chxa_has_prefix(engine, "Summing") || chxa_has_prefix(engine, "Aggregating");
    bool matters = !adds && strcmp(engine, "MergeTree") != 0;
    const char *name = NULL;
    const json_t *column = NULL; /* type, stored, rule */
    json_object_foreach (json_object_get(root, "columns"), name, column)
        if (adds && json_is_true(json_array_get(column, 1)))
            matters = matters || !is_orderless(root, name, member_at(column, 0));
    json_decref(root);
    return matters;
}
