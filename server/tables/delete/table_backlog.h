/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the changes that others have made to a table, and that a SELECT on this server does not show yet:
 * unfinished mutations, and whatever a replica has not fetched.
 *
 * Threads: the loop's. Errors as for ch_query_tables.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_BACKLOG_H
#define CHXA_TABLES_DELETE_TABLE_BACKLOG_H

#include "tables/table.h"

/* A replica gets five seconds to catch up. */
constexpr unsigned BACKLOG_PAUSE_MS = 50;
constexpr unsigned BACKLOG_TRIES_MAX = 100;

/* Start with it zeroed. Ask again while it lags: only what the replica lacked at first counts, so a
 * steady writer elsewhere does not prolong that. */
struct table_backlog {
    bool is_rough; /* set it to save a look for a mutation that the replica has not loaded yet */
    bool lags;
    bool is_mutating;
    /* private */
    enum { BACKLOG_UNASKED, BACKLOG_IN_LOG, BACKLOG_IN_QUEUE } where;
    uint64_t last; /* the last entry there that counts */
};

void table_backlog_ask(struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, const struct table_backlog *backlog,
                       ch_answer_cb *done, void *arg);
/* Reads the rows of a successful answer. */
void table_backlog_take(struct table_backlog *backlog, const json_t *rows);

/* Appends the end of a SELECT whose TABLE_LOG_SIGN changes whenever anybody changes a replicated table.
 * Returns false, and appends nothing, if there is none. */
#define TABLE_LOG_SIGN "toUInt64(sum(pzxid))"
bool table_backlog_put_log(const struct ch_table *table, struct buf *sql);

/* The entries of system.replication_queue that bring or remove rows. */
#define TABLE_QUEUE_CHANGES_ROWS "type NOT IN ('MERGE_PARTS', 'MUTATE_PART', 'ALTER_METADATA')"

#endif
