/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells by a table's parts which of its partitions may have changed since some moment. The *marks* of a
 * table are
 *
 *     {"path": its path in ZooKeeper or "", "partitions": {id: [block, rows, [[name, hash], …]]}}
 *
 * with each partition's highest block number, its rows, and its parts in the order of their blocks. The
 * marks of 0.9.0 lack the parts.
 *
 * Later INSERTs get higher blocks, and no merge or mutation raises the highest one. But a replica may get a
 * lower block late, and only the rows show that.
 *
 * Threads: the loop's. Errors as for ch_query_tables.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_MARKS_H
#define CHXA_TABLES_DELETE_TABLE_MARKS_H

#include "tables/table.h"

/* `result` is valid during the call, and NULL after an error. */
typedef void table_marks_cb(void *arg, int code, struct error *error, json_t *result);

/* tables: {key: [database, table]}, not empty. The result is {key: marks}. A table that is missing or
 * hidden has no partitions, so all its rows will count as added. */
void table_marks_load(struct ch_client *client, const struct ch_caps *caps, json_t *tables,
                      table_marks_cb *done, void *arg);
/* The same for one table, whose marks are the result. They have no path. with_backlog adds what is cheap to
 * know of table_backlog.h:
 *
 *   is_mutating  a mutation was unfinished just before the parts were listed
 *   is_fetching  the replica's queue has rows for it
 *   log          the replica's TABLE_LOG_SIGN, if it has one
 *
 * is_check: they are compared with earlier marks, so a row policy on a system table makes this BLOCKED,
 * as it does table_marks_compare. */
void table_marks_load_one(struct ch_client *client, const struct ch_caps *caps,
                          const struct ch_table *table, bool with_backlog, bool is_check,
                          table_marks_cb *done, void *arg);

/* What may have happened to a partition. A merge that keeps all rows is none of it. */
enum partition_change { PARTITION_GROWN = 1, PARTITION_SHRUNK = 2, PARTITION_MUTATED = 4 };
/* Adds the changes between two marks to `changes`, which is {partition id: their sum}. Pure. */
void table_marks_add_changes(const json_t *then, const json_t *now, json_t *changes);
/* The same for a table that was rebuilt in between, where only the numbers of rows can be compared. */
void table_marks_add_growth(const json_t *then, const json_t *now, json_t *changes);

enum { MARKED_NAME, MARKED_HASH };
/* Appends the partition's [name, hash] to `parts`. Returns false if these do not give its rows: they are
 * unknown, or a lightweight UPDATE has patched them. Pure. */
bool table_marks_add_parts(const json_t *marks, const char *id, json_t *parts);

/* Finds the changes since `marks` in a table that may have got a REPLACE. They are all PARTITION_GROWN.
 * own: {"database", "table": its source, "parts": {partition id: their number}}. Those parts do not
 * count. */
void table_marks_compare(struct ch_client *client, const char *database, const char *table,
                         json_t *marks, json_t *own, table_marks_cb *done, void *arg);

#endif
