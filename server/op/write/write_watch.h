/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches a write that may run for hours: shows its progress, notices a lost client, and stops its
 * statement.
 *
 * A closed connection does not stop an INSERT … SELECT, and no account may KILL that of another. But
 * a query with the same login and id replaces it.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_WRITE_WATCH_H
#define CHXA_OP_WRITE_WRITE_WATCH_H

#include "op/coord.h"

struct write_watch;

/* Creates write->watch if there is none. It shows the limit for which write->upload waits. */
void write_watch_start(struct coord_write *write);
/* Also watches the statement write->query_id, which the write is about to send. runs_as: whose login
 * that has; NULL: the node's. */
void write_watch_statement(struct coord_write *write, struct access_caller *runs_as);
/* Tries to stop the statement if its request has ended without an answer from ClickHouse. Call it
 * whenever that request ends. NULL is fine. */
void write_watch_answered(struct write_watch *watch, const struct ch_answer *answer);
/* Ends write->upload, and the statement. The upload's callback comes when that has stopped, or after
 * some seconds. */
void write_watch_stop(struct write_watch *watch);
/* Shows how many of the inbox's rows are copied. From now on, that is the write's progress. */
void write_watch_copied(struct write_watch *watch, uint64_t rows, uint64_t of_rows);
/* Frees it, while the write still has its transaction. NULL is fine. */
void write_watch_end(struct write_watch *watch);

#endif
