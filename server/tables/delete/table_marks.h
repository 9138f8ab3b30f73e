/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells which parts of a table may have rows that were added since some moment.
 *
 * A partition's *mark* is its highest block number, with its number of rows. Later INSERTs get higher
 * blocks, and no merge or mutation raises the highest one. But a replica may get a lower block late,
 * and only the rows show that. The marks of a table are
 *
 *     {"path": its path in ZooKeeper or "", "partitions": {id: [block, rows]}}
 *
 * Threads: the loop's. Errors as for ch_query_tables.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_MARKS_H
#define CHXA_TABLES_DELETE_TABLE_MARKS_H

#include "ch/ch_http.h"

/* `result` is valid during the call, and NULL after an error. */
typedef void table_marks_cb(void *arg, int code, struct error *error, json_t *result);

/* tables: {key: [database, table]}, not empty. The result is {key: marks}. A table that is missing or
 * hidden has no partitions, so all its rows will count as added. */
void table_marks_load(struct ch_client *client, json_t *tables, table_marks_cb *done, void *arg);

/* The result is {partition id: block}, for the partitions that have got rows since `marks`. Only their
 * parts that end above that block can have those rows. own: NULL, or what a REPLACE may have brought,
 * {"database", "table": its source, "parts": {partition id: their number}}. That does not count. */
void table_marks_compare(struct ch_client *client, const char *database, const char *table,
                         json_t *marks, json_t *own, table_marks_cb *done, void *arg);
/* Appends a condition for the rows of those parts. Pure. */
void table_marks_put_condition(json_t *grown, struct buf *sql);

#endif
