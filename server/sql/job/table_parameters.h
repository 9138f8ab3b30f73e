/* SPDX-License-Identifier: Apache-2.0
 *
 * The query parameters that name a statement's tables, as in FROM {t:Identifier}. SET param_t gives one
 * a value, which outweighs that of a URL, and ClickHouse lists none. So we ask the session for them.
 *
 * `values` is an object with each one's value, or with null until that is known. It starts as NULL, and
 * the caller decrefs it. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_TABLE_PARAMETERS_H
#define CHXA_SQL_JOB_TABLE_PARAMETERS_H

#include "sql/insert_head.h"

#include <jansson.h>

/* Adds those of the text. */
void table_parameters_add(json_t **values, const char *text, size_t len);
/* Appends a SELECT of one string, with the values that are not known. False if there are none. */
bool table_parameters_put_query(json_t *values, struct buf *sql);
/* Takes them from that string. CLICKHOUSE_UNAVAILABLE if it lacks one. */
int table_parameters_take(json_t *values, const char *answer, struct error *error);
/* arg is `values`. */
insert_parameter table_parameters_find;

#endif
