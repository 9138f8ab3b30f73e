/* SPDX-License-Identifier: Apache-2.0
 *
 * The columns of a schema's JSON, for table_schema.c and table_convert.c.
 */
#ifndef CHXA_CH_TABLE_SCHEMA_PRIVATE_H
#define CHXA_CH_TABLE_SCHEMA_PRIVATE_H

#include <jansson.h>

enum column_cell { COLUMN_TYPE, COLUMN_STORED, COLUMN_RULE }; /* columns: {name: [these]} */

/* Returns the column if parts store it, else NULL. */
static inline const json_t *find_column(const json_t *columns, const char *name)
{
    const json_t *column = json_object_get(columns, name);
    return json_is_true(json_array_get(column, COLUMN_STORED)) ? column : NULL;
}

#endif
