/* SPDX-License-Identifier: Apache-2.0
 *
 * A write whose body is a stream of parts (staging/stream/part_stream.h), from the node of another replica.
 * It runs no INSERT and no view. Private to write/; the step table is in write.c.
 *
 * The write has one entry with all the parts. It is followed by an entry without parts for each
 * further fingerprint that the sender's commit checks.
 */
#ifndef CHXA_OP_WRITE_WRITE_PARTS_H
#define CHXA_OP_WRITE_WRITE_PARTS_H

#include "op/txn/txn.h"

struct write_parts;

struct write_parts *write_parts_new(void);
/* Frees it. NULL is fine. */
void write_parts_free(struct coord *coord, struct write_parts *parts);

/* Takes the next bytes of the body. */
void write_parts_put(struct coord_write *write, const void *data, size_t len);
/* Resumes the step if it waits for the body. Call it when the body has ended, or the write was
 * aborted. */
void write_parts_wake(struct coord_write *write);

/* Returns the answer to a write that has succeeded: its `parts`, `rows` and `bytes`. */
json_t *write_parts_answer(const struct write_parts *parts);

op_step_run write_parts_head, write_parts_table, write_parts_unpack, write_parts_record;

#endif
