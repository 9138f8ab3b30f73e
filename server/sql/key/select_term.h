/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the term (term.h) of a column of a materialized view's SELECT. It follows aliases, `*`,
 * subqueries, and the left side of joins. Whatever else is not known. Pure; any thread.
 */
#ifndef CHXA_SQL_KEY_SELECT_TERM_H
#define CHXA_SQL_KEY_SELECT_TERM_H

#include "sql/key/term.h"
#include "sql/table_structure.h"

/* The table whose new rows the view gets. */
struct select_source {
    const char *path;                        /* database.table */
    const struct table_structure *structure; /* NULL: not known */
    term_name_cb *column;
    const void *arg;
};

/* Finds the term of the SELECT's column `name`, which may be unknown. Returns false if it certainly
 * has no such column. */
bool select_term(struct terms *terms, const char *select, const struct select_source *source,
                 const char *name, struct term *ret_term);

#endif
