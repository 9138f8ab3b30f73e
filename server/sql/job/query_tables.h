/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tables that a client's query names. Unlike a stored view (view_reads.h), it may leave out
 * their databases, and have query parameters. Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_QUERY_TABLES_H
#define CHXA_SQL_JOB_QUERY_TABLES_H

#include "sql/insert_head.h"

#include <jansson.h>

#define QUERY_GLOBAL_WITH "enable_global_with_statement"

/* Sets of texts, as the keys of objects. */
struct query_tables {
    json_t *bare;   /* names without a database, unquoted */
    json_t *others; /* as SQL: `database`.`table`, and calls that may name one, such as merge(…) */
    json_t *called; /* the names that it calls, which may be from CREATE FUNCTION */
    /* Those of `bare` that are tables only with QUERY_GLOBAL_WITH off, because they stand in a subquery
     * below a WITH of that name. */
    json_t *shadowed;
};

/* Adds what the text names to *tables, which starts zeroed. It asks only for the parameters that are
 * part of a table's name. False if the lexer has failed, so that the rest of the text may name more. */
bool query_tables_add(struct query_tables *tables, const char *text, size_t len,
                      insert_parameter *parameter, void *arg);
/* Returns a SELECT for view_graph_trace that names them all (malloc'd), or NULL if there are none. */
char *query_tables_select(const struct query_tables *tables, const char *database);
/* True if they name nothing, and call nothing that could. */
bool query_tables_are_none(const struct query_tables *tables);
void query_tables_clear(struct query_tables *tables);

#endif
