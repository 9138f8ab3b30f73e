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

/* The write is about to send the statement write->query_id. runs_as: whose login that has; NULL: the
 * node's. Creates write->watch if there is none. */
void write_watch_statement(struct coord_write *write, struct access_caller *runs_as);
/* The statement was answered, or its connection has ended. NULL is fine. */
void write_watch_answered(struct write_watch *watch, const struct ch_answer *answer);
/* Ends write->upload, and the statement. The upload's callback comes when that has stopped, or after
 * some seconds. */
void write_watch_stop(struct write_watch *watch);
/* From now on, the progress is that of copying the inbox. */
void write_watch_copied(struct write_watch *watch, uint64_t rows, uint64_t of_rows);
/* Frees it, while the write still has its transaction. NULL is fine. */
void write_watch_end(struct write_watch *watch);

#endif
