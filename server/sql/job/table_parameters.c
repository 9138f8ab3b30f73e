/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_parameters.h. The answer has each value in hex, with a semicolon after it, so it is the same
 * on both ports.
 */
#include "sql/job/table_parameters.h"

#include "base/mem.h"
#include "sql/job/query_tables.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define HEX 16

static const char *note(void *arg, const char *name)
{
    json_t **values = arg;
    if (*values == NULL)
        *values = mem_made(json_object());
    if (json_object_get(*values, name) == NULL)
        json_object_set_new_nocheck(*values, name, json_null());
    return "any"; /* so that the search goes on */
}

void table_parameters_add(json_t **values, const char *text, size_t len)
{
    struct query_tables tables = {0};
    if (len && memchr(text, '{', len))
        query_tables_add(&tables, text, len, note, values);
    query_tables_clear(&tables);
}

bool table_parameters_put_query(json_t *values, struct buf *sql)
{
    struct buf list = {0};
    const char *name = NULL;
    const json_t *value = NULL;
    json_object_foreach (values, name, value)
        if (json_is_null(value))
            sql_put(&list, ", hex({%s:String}), ';'", name);
    if (list.len == 0)
        return false;
    sql_put(sql, "SELECT concat(''%b)", &list);
    return true;
}

int table_parameters_take(json_t *values, const char *answer, struct error *error)
{
    for (void *at = json_object_iter(values); at; at = json_object_iter_next(values, at)) {
        if (!json_is_null(json_object_iter_value(at)))
            continue;
        size_t len = strspn(answer, "0123456789ABCDEF");
        if (len % 2 || answer[len] != ';')
            return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                             "ClickHouse has not given the value of the query parameter %.100s",
                             json_object_iter_key(at));
        char *value = mem_alloc(len / 2 + 1);
        for (size_t i = 0; i < len; i += 2)
            value[i / 2] = (char)strtoul((char[]){answer[i], answer[i + 1], '\0'}, NULL, HEX);
        json_object_iter_set_new(values, at, mem_made(json_string_nocheck(value)));
        free(value);
        answer += len + 1;
    }
    return 0;
}

const char *table_parameters_find(void *arg, const char *name)
{
    return json_string_value(json_object_get(arg, name));
}
