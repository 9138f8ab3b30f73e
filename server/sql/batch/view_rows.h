/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a materialized view's result depends on how rows are split into INSERTs. It looks
 * at the words of the SELECT as ClickHouse prints it, and errs towards "it does". Pure; any thread.
 */
#ifndef CHXA_SQL_VIEW_ROWS_H
#define CHXA_SQL_VIEW_ROWS_H

#include <stdbool.h>

/* What a view makes of a block of rows, from the least to the most dependent on the block. */
enum view_rows {
    VIEW_ROWS_EACH,    /* each row gives rows of its own */
    VIEW_ROWS_GROUPS,  /* groups with aggregates that a table may merge: see view_groups.h */
    VIEW_ROWS_DEPENDS, /* anything else: LIMIT, HAVING, averages, window functions … */
};
enum view_rows view_rows_of(const char *select);

/* True if the result may depend on the order of the block's rows, as that of anyLast or LIMIT BY does. */
bool view_rows_follow_order(const char *select);

/* True if a SELECT or a table's schema has something that sees other rows of its block: a function
 * such as neighbor, or the type JSON, whose values are parsed by the types of earlier rows. */
bool view_rows_sees_block(const char *text);

#endif
