/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and rewrites a materialized view's system.tables.create_table_query. In that text,
 * ClickHouse has qualified every table but a view with parameters, written every alias with AS, and
 * quoted every odd name. So tokens are enough, and no parser is needed. Pure; any thread.
 */
#ifndef CHXA_CH_VIEW_TEXT_H
#define CHXA_CH_VIEW_TEXT_H

#include "base/buf.h"

#include <stdbool.h>

/* Reads the view's target table, and the offset of its SELECT. False: the text is not understood.
 * The names are for the caller to free, and NULL if the view has a table of its own. */
bool view_text_read(const char *create, char **ret_database, char **ret_table, size_t *ret_select);

/* Returns the SELECT within the ATTACH statement of a view's file, or NULL. */
const char *view_text_select(const char *attach);

/* Appends the SELECT, and replaces the database of `database`.`table` by `mirror` wherever the
 * table is named. *ret_reads: how often the SELECT reads the table; a name in front of a column
 * does not count. False: the text has something that ClickHouse's versions read differently. */
bool view_text_move(const char *select, const char *database, const char *table, const char *mirror,
                    struct buf *out, size_t *ret_reads);

/* True if the text has this name, bare or quoted. */
bool view_text_has_name(const char *text, const char *name);

/* False if the expression calls a function such as now() or rand(). Else *ret_calls says whether it calls any. */
bool view_text_is_steady(const char *text, bool *ret_calls);

/* True if the SELECT may use one query of a WITH clause twice. */
bool view_text_repeats_query(const char *select);

/* True if the SELECT joins tables, also by a comma. ARRAY JOIN does not count. */
bool view_text_joins(const char *select);

/* Returns a table's create_table_query, or "". The text must outlive view_text_reached. */
typedef const char *view_text_find_cb(void *arg, const char *database, const char *table);

/* Tells the table functions that the text calls. With parameters, as in name(x = 1), one may be a
 * view. ClickHouse writes its name as `database.view`, or without the database. */
typedef void view_text_call_cb(void *arg, const char *name, bool has_parameters);
void view_text_calls(const char *text, view_text_call_cb *found, void *arg);

/* Returns what else runs with the SELECT, for the caller to free: the SELECTs of the plain views that
 * it names, and the ALIAS columns that it names, at any depth. `find` is also asked for pairs of
 * names that are no table, such as an alias and its column. */
char *view_text_reached(const char *select, view_text_find_cb *find, void *arg);

#endif
