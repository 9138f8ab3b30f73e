/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a query reads a table that its transaction has changed. It would then see only
 * the committed rows. Reads through views, SQL functions and engines such as Merge count too.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_JOB_MISSED_ROWS_H
#define CHXA_OP_WRITE_JOB_MISSED_ROWS_H

#include "op/txn/txn.h"
#include "sql/job/query_tables.h"

struct missed_question {
    const struct query_tables *tables;
    const char *database; /* for their bare names */
    /* Or NULL. The table of an INSERT that itself replaces rows there, and so means the old ones. It
     * counts only if an earlier statement has removed some. */
    const struct chxa_target *own;
};

struct missed {
    const char *table; /* "database.table", or NULL if the query misses nothing */
    bool has_lost;     /* a statement has removed rows from it */
};
typedef void missed_cb(void *arg, int code, struct error *error, const struct missed *missed);
/* Returns true, without calling done or asking ClickHouse, if there is nothing to miss. Neither the
 * question nor the transaction must outlive the call. */
bool missed_rows_find(const struct txn *txn, const struct missed_question *question,
                      missed_cb *done, void *arg);

#endif
