/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a table merges the groups that a view makes of several INSERTs into those that it
 * would make of one. It errs towards "no". Pure; any thread.
 *
 * That holds if each column of the SELECT is in the table's key, or is one aggregate function that
 * the table's merges continue, and if the table computes no column of its own.
 */
#ifndef CHXA_SQL_VIEW_GROUPS_H
#define CHXA_SQL_VIEW_GROUPS_H

#include <stdbool.h>

/* select: as ClickHouse prints it. schema: of the view's table (tables/schema/table_schema.h). */
bool view_groups_merge(const char *select, const char *schema);

#endif
