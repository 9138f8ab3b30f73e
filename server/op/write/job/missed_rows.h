/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a query reads a table that its transaction has changed. It would then see only
 * the committed rows. Reads through views, SQL functions and engines such as Merge count too.
 *
 * A transaction's writes keep ClickHouse's answers, so that a repeated statement costs no query:
 *
 *   a table's name     what it reads, while the file of each definition on the way is as it was
 *   a function's name  that it is no SQL function. ClickHouse then has it built in, and nobody can
 *                      create it; or it is unknown, the write fails, and all answers are dropped
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_JOB_MISSED_ROWS_H
#define CHXA_OP_WRITE_JOB_MISSED_ROWS_H

#include "op/txn/txn.h"
#include "sql/job/query_tables.h"

/* Returns the tables that the transaction has changed, as a new set of "database.table". own: or NULL.
 * The table of an INSERT that itself overwrites it, and so means the old ones. It counts only if
 * an earlier statement has removed some. */
json_t *missed_rows_changed(const struct txn *txn, const struct chxa_target *own);

struct missed_question {
    const struct query_tables *tables;
    const char *database; /* for their bare names */
    json_t *changed;      /* from missed_rows_changed */
    json_t *kept;         /* an object for the answers that are kept; or NULL */
};

struct missed {
    const char *table; /* "database.table", or NULL if the query misses nothing */
    bool is_direct;    /* the query or an SQL function names it */
    /* All that it reads. May be empty if it misses nothing, and reads only this server. */
    struct view_reads reads;
};
typedef void missed_cb(void *arg, int code, struct error *error, const struct missed *missed);
/* Returns true, without calling done or asking ClickHouse, if the query names nothing that reads.
 * The question need not outlive the call. */
bool missed_rows_find(struct coord *coord, const struct missed_question *question, missed_cb *done,
                      void *arg);

#endif
