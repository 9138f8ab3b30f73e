/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_lossless.h. We apply the lossless changes to the staged schema, and let table_compare.c
 * judge what is left. So a difference that this file does not know needs a person.
 */
#include "tables/schema/table_lossless.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "tables/schema/table_schema_private.h"
#include "tables/schema/type_holds.h"
#include "tables/table.h"

#include <stdlib.h>
#include <string.h>

static void take_columns(json_t *before, const json_t *after)
{
    json_t *columns = json_copy(json_object_get(before, "columns"));
    const char *name = NULL;
    json_t *column = NULL;
    json_object_foreach (json_object_get(before, "columns"), name, column) {
        json_t *twin = json_object_get(json_object_get(after, "columns"), name);
        if (twin == NULL)
            json_object_del(columns, name);
        else if (find_column(columns, name) && json_is_true(json_array_get(twin, COLUMN_STORED)) &&
                 type_holds(member_at(twin, COLUMN_TYPE), member_at(column, COLUMN_TYPE)))
            json_object_set(columns, name, twin);
    }
    json_object_set_new(before, "columns", columns);
}

bool table_schema_is_lossless(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    bool is_lossless = !schema_is_old(before);
    if (is_lossless) {
        take_columns(before, after);
        json_object_set(before, "ttl", json_object_get(after, "ttl"));
        json_object_clear(json_object_get(before, "indexes")); /* a conversion builds them anew */
        char *changed = mem_made(json_dumps(before, JSON_COMPACT));
        char *why = NULL;
        is_lossless = table_schema_compatible(changed, now, &why);
        free(why);
        free(changed);
    }
    json_decref(before);
    json_decref(after);
    return is_lossless;
}

bool schema_names_retyped(const json_t *before, const json_t *after, const char *definition)
{
    const char *name = NULL;
    json_t *column = NULL;
    json_object_foreach (json_object_get(before, "columns"), name, column) {
        const json_t *twin = json_object_get(json_object_get(after, "columns"), name);
        if (strcmp(member_at(column, COLUMN_TYPE), member_at(twin, COLUMN_TYPE)) != 0 &&
            (schema_names(definition, name) || schema_selects_all(definition)))
            return true;
    }
    return false;
}

bool table_schema_reads_missed(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    bool reads = table_schema_is_lossless(staged, now);
    const char *name = NULL;
    json_t *was = NULL;
    json_object_foreach (json_object_get(before, "indexes"), name, was) {
        const json_t *is = json_object_get(json_object_get(after, "indexes"), name);
        if (is)
            reads = reads && json_equal(was, is) &&
                    !schema_names_retyped(before, after, json_string_value(was)) &&
                    !schema_redefined(before, after, json_string_value(was));
        else if (chxa_has_prefix(name, "PROJECTION ")) /* a fetch fails, and all replicas drop it */
            reads = reads && !member_true(after, "replicated");
    }
    json_decref(before);
    json_decref(after);
    return reads;
}
