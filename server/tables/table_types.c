/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_types.h.
 */
#include "tables/table_types.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define NAMES_FUNCTION "AggregateFunction("
#define ACCEPTED_MAX   10000u

struct types_check {
    json_t *accepted, *asked;
    const struct ch_table *table;
    table_types_cb *done;
    void *arg;
};

static void answered(void *arg, const struct ch_answer *answer)
{
    struct types_check *check = arg;
    struct error error = {0};
    if (answer->code == 0) {
        if (json_object_size(check->accepted) > ACCEPTED_MAX)
            json_object_clear(check->accepted);
        json_object_update(check->accepted, check->asked);
    } else if (answer->code == CHXA_E_CLICKHOUSE_REJECTED && !ch_refusal_passes(answer->ch_code)) {
        error_set(&error, CHXA_E_TARGET_UNSUPPORTED,
                  "rows for %s.%s cannot be committed: chxad's account may not use the type of a "
                  "column. Turn the setting on in its profile: %s",
                  check->table->database, check->table->table, error_message(answer->error));
    } else {
        error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    }
    check->done(check->arg, error.code, &error);
    error_clear(&error);
    json_decref(check->asked);
    free(check);
}

/* Returns the table's types that need a check, as the keys of an object. */
static json_t *new_types(const json_t *accepted, const struct ch_table *table)
{
    json_t *types = mem_made(json_object());
    structure_foreach (table->structure, column)
        if (column->is_stored && strstr(column->type, NAMES_FUNCTION) &&
            json_object_get(accepted, column->type) == NULL)
            json_object_set_new(types, column->type, json_true());
    return types;
}

bool table_types_check(json_t *accepted, struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, table_types_cb *done, void *arg)
{
    /* 18.16 has no such settings. */
    json_t *types = caps->has_uuid ? new_types(accepted, table) : NULL, *each;
    if (json_object_size(types) == 0) {
        json_decref(types);
        return true;
    }
    struct buf sql = {0};
    const char *type;
    json_object_foreach (types, type, each) {
        char *array = mem_printf("Array(%s)", type); /* an empty one needs no state */
        sql_put(&sql, "%sdefaultValueOfTypeName(%q)", sql.len ? ", " : "SELECT ", array);
        free(array);
    }
    struct types_check *check = mem_alloc(sizeof *check);
    *check = (struct types_check){accepted, types, table, done, arg};
    ch_run(client, &caps->create_params, answered, check, "%b FORMAT Null", &sql);
    return false;
}
