/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that a committed INSERT has left the deduplication window of each table that it filled.
 * ClickHouse would then store a repeat, so nothing needs its record or its claims.
 *
 * Only later blocks in the same table are proof. A table or partition that is missing may have been
 * renamed or detached, and the windows of other shards cannot be seen from here.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_LEFT_WINDOW_H
#define CHXA_OP_DEDUP_LEFT_WINDOW_H

#include "op/coord.h"

/* Answers one question at a time, and asks ClickHouse only once for each partition. */
struct left_window;
struct left_window *left_window_new(struct coord *coord);
void left_window_free(struct left_window *check);

/* Calls back, maybe at once; with false after any error. The record must have its writes, and need
 * not outlive this call. token_note: the meta of its token's note, or NULL if it has no token. */
void left_window_check(struct left_window *check, const struct chxa_record *record,
                       const char *token_note, void (*done)(void *arg, bool has_left), void *arg);

#endif
