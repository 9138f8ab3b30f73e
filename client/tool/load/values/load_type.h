/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the name of a ClickHouse type, down to the elements of arrays, maps and tuples.
 */
#ifndef CHXA_TOOL_LOAD_TYPE_H
#define CHXA_TOOL_LOAD_TYPE_H

#include "client/tool/load/load_table.h"

/* Fills in what follows from column->type and column->definition. The table is the column's own. */
void load_type_read(struct load_column *column, const struct load_table *table);
/* An empty table for the elements of one of this table's columns. It is kept (tool.h). */
struct load_table *load_type_parts(const struct load_table *table, const char *name);

/* True if an Enum has this name, or this number. */
bool load_type_has_label(const struct load_column *column, const char *at, size_t len);
bool load_type_has_number(const struct load_column *column, long number);

#endif
