/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tables that a client's query names. Unlike a stored view (view_reads.h), it may leave out
 * their databases, and have query parameters. Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_QUERY_TABLES_H
#define CHXA_SQL_JOB_QUERY_TABLES_H

#include "sql/insert_head.h"

#include <jansson.h>

/* Two sets of texts, as the keys of objects. */
struct query_tables {
    json_t *bare;   /* names without a database, unquoted */
    json_t *others; /* as SQL: `database`.`table`, and calls that may name one, such as merge(…) */
};

/* Adds what the text names to *tables, which starts zeroed. It stops at some hundreds of names. */
void query_tables_add(struct query_tables *tables, const char *text, size_t len,
                      insert_parameter *parameter, void *arg);
void query_tables_clear(struct query_tables *tables);

#endif
