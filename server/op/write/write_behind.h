/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts writing a long statement's parts to the disk while ClickHouse computes the next ones, so that
 * the prepare has less to wait for. This promises nothing: only the prepare makes parts durable.
 *
 * Threads: the loop's. All writes of the process together occupy one worker at most.
 */
#ifndef CHXA_OP_WRITE_WRITE_BEHIND_H
#define CHXA_OP_WRITE_WRITE_BEHIND_H

#include "op/coord.h"

struct write_behind;

/* Starts the write-behind for the statement that the write is about to send. Returns NULL if that
 * makes no parts to be synced. */
struct write_behind *write_behind_start(const struct coord_write *write);
/* Frees it. NULL is fine. */
void write_behind_end(struct write_behind *behind);

#endif
