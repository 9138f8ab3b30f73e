/* SPDX-License-Identifier: Apache-2.0
 *
 * A write that removes rows: a DELETE, an INSERT with the option `delete`, or a TRUNCATE. Private to
 * the files with a write's steps.
 *
 * A DELETE becomes an INSERT without rows that has the option `delete`, and a TRUNCATE one with
 * overwrite=all. write_delete.c has the rules for them, and freeze.c freezes the condition.
 */
#ifndef CHXA_OP_WRITE_DELETE_WRITE_DELETE_H
#define CHXA_OP_WRITE_DELETE_WRITE_DELETE_H

#include "op/write/write_private.h"

op_step_run write_freeze;

/* Turns a DELETE or a TRUNCATE into its INSERT, once the statement is hashed and its target named. Sets
 * op.error, like the next two. */
int write_take_removal(struct coord_write *write);
/* Refuses a write that does not fit the transaction's DELETEs, or a DELETE that does not fit its table
 * or the earlier writes. Call it when the tables are known, and again before the write is recorded. */
int write_check_deletes(struct coord_write *write);
/* Refuses a subquery of the condition that would miss what the transaction has changed. */
int write_check_subquery(struct coord_write *write, const char *subquery);

/* Replaces write->condition by the frozen one. The error may be moved out. */
typedef void freeze_cb(struct coord_write *write, int code, struct error *error);
void freeze_start(struct coord_write *write, freeze_cb *done);

#endif
