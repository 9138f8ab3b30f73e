/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves the notes of a read (noted_reads.h) before its statement runs, so that no restart forgets it.
 * That counts as a write in flight. After a SELECT, the record also says has_writes, so that the
 * transaction cannot move to a node that lacks the notes.
 *
 * After a crash, recovery finds a folder that may have the notes, and no journal or an empty one.
 */
#ifndef CHXA_OP_WRITE_JOB_SAVE_READS_H
#define CHXA_OP_WRITE_JOB_SAVE_READS_H

#include "op/write/job/noted_reads.h"

/* The transaction must be open, and this node's. The notes must live until the callback, which comes
 * on a later turn. is_write: the statement will set has_writes itself. */
void save_reads_start(struct txn *txn, const json_t *notes, bool is_write, noted_reads_cb *done,
                      void *arg);

#endif
