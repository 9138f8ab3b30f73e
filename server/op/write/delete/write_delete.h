/* SPDX-License-Identifier: Apache-2.0
 *
 * A write that removes rows: a DELETE, an INSERT with the option `delete`, a TRUNCATE or a
 * DROP PARTITION. Private to the files with a write's steps.
 *
 * A DELETE becomes an INSERT without rows that has the option `delete`, and a TRUNCATE one with
 * overwrite=all. write_delete.c has the rules for them, and freeze.c freezes the condition.
 * A DROP PARTITION becomes an overwrite of the ids that drop_partition.c finds.
 */
#ifndef CHXA_OP_WRITE_DELETE_WRITE_DELETE_H
#define CHXA_OP_WRITE_DELETE_WRITE_DELETE_H

#include "op/write/write_private.h"

op_step_run write_freeze, write_drops;

/* Turns a DELETE or a TRUNCATE into its INSERT, once the statement is hashed and its target named. Sets
 * op.error, like the next two. */
int write_take_removal(struct coord_write *write);
/* Refuses a write that does not fit the transaction's DELETEs, or a DELETE that does not fit its table
 * or the earlier writes. Call it when the tables are known, and again before the write is recorded. */
int write_check_deletes(struct coord_write *write);
/* Refuses a subquery of the condition that would miss what the transaction has changed. */
int write_check_subquery(struct coord_write *write, const char *subquery);

/* True for a DELETE, a TRUNCATE, a DROP PARTITION or an overwrite. */
bool write_removes(const struct coord_write *write);
/* True if such a write has a setting like mutations_sync = 2. */
bool write_awaits_replicas(const struct coord_write *write);

/* A statement with the login, roles, session and settings of a write's caller. Start with it zeroed,
 * and fill `sql`. */
struct as_caller {
    struct buf sql;
    struct ch_shape shape; /* of the answer, if its rows are wanted */
    struct ch_params params;
    struct session_turn turn;
    struct coord_write *write;
    ch_answer_cb *done;
    void *arg;
};
/* Runs it, and clears `sql`. As in a mutation, a bare name is one of the table's database. */
void as_caller_ask(struct as_caller *statement, struct coord_write *write, ch_answer_cb *done,
                   void *arg);
/* The same for a SELECT of one string, on the native connection of a write that has own.ask. */
void as_caller_ask_connection(struct as_caller *statement, struct coord_write *write,
                              ch_answer_cb *done, void *arg);
bool as_caller_has_session(const struct coord_write *write);

/* Replaces write->condition by the frozen one. The error may be moved out. */
typedef void freeze_cb(struct coord_write *write, int code, struct error *error);
void freeze_start(struct coord_write *write, freeze_cb *done);

#endif
