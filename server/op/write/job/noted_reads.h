/* SPDX-License-Identifier: Apache-2.0
 *
 * Notes which rows the tables had when a transaction first read them. If it also removes rows from one
 * of them, its commit checks that nobody has changed those (op/commit/delete/added_rows.h).
 *
 * A read cannot know whether a removal will follow. So each statement with new names costs two queries,
 * and if it reads shards, a request to each other node. The *notes* are
 *
 *     {"database.table": {"time_ms": …, "is_spread": …, "nodes": {node: marks}}}
 *
 * with the marks of tables/delete/table_marks.h. is_spread: it was read on other servers too, so a node
 * without marks has not answered. The notes are saved at once (save_reads.h).
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_JOB_NOTED_READS_H
#define CHXA_OP_WRITE_JOB_NOTED_READS_H

#include "op/txn/txn.h"
#include "sql/job/query_tables.h"

typedef void noted_reads_cb(void *arg, int code, struct error *error);
/* Call it before the statement runs. database: for bare names. Returns true, without calling done, if
 * there is nothing to note. No argument must outlive the call. */
bool noted_reads_add(struct txn *txn, const struct query_tables *tables, const char *database,
                     bool is_write, noted_reads_cb *done, void *arg);

/* Returns a copy of the notes that this process has taken. */
json_t *noted_reads_copy(const struct txn *txn);
/* True if they have that table. */
bool noted_reads_have(const struct txn *txn, const char *database, const char *table);
/* Adds `more` to `notes`. Of two marks for a table and a node, the earlier one stays. Pure. */
void noted_reads_merge(json_t *notes, json_t *more);

#endif
