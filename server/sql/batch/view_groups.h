/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a table merges the groups that a view makes of several INSERTs into those that it
 * would make of one. It errs towards "no". Pure; any thread.
 *
 * That holds if each column of the SELECT is in the table's key, or is one aggregate function that
 * the table's merges continue, and if the table computes no column of its own. The cast to
 * a column's type comes before these merges, so it must not change what they give.
 */
#ifndef CHXA_SQL_VIEW_GROUPS_H
#define CHXA_SQL_VIEW_GROUPS_H

#include "sql/table_structure.h"

#include <jansson.h>
#include <stdbool.h>

/* True if the table merges the view's groups as described above.
 * select: as ClickHouse prints it. types: of its columns, by name; NULL: not known. */
bool view_groups_merge(const char *select, const json_t *types,
                       const struct table_structure *table);

#endif
