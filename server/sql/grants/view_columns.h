/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells which columns a SELECT may read, as ClickHouse prints it. Grants depend on the answers, so a
 * text that is not understood reads all columns. Pure; any thread.
 */
#ifndef CHXA_SQL_GRANTS_VIEW_COLUMNS_H
#define CHXA_SQL_GRANTS_VIEW_COLUMNS_H

#include "sql/view_reads.h"

/* True if the text may read columns of that table without naming them: with a star, COLUMNS, a NATURAL
 * JOIN, or the table's name behind IN. count(*) reads none. */
bool view_columns_reads_all(const char *select, const struct view_read *read);

/* True if the text may name that table's column, a part of it, or the Nested that it belongs to. */
bool view_columns_names(const char *select, const struct view_read *read, const char *column);

#endif
