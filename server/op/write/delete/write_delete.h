/* SPDX-License-Identifier: Apache-2.0
 *
 * A write that removes rows: a DELETE, an INSERT with the option `delete`, a TRUNCATE or a
 * DROP PARTITION. Private to the files with a write's steps.
 *
 * A DELETE becomes an INSERT without rows that has the option `delete`, and a TRUNCATE one with
 * overwrite=all. write_delete.c has the rules for them, and freeze.c freezes the condition.
 * A DROP PARTITION becomes an overwrite of the ids that drop_partition.c finds, and drop_limit.c checks
 * the size of what both remove.
 * on_shards.c has what ON CLUSTER and Distributed tables add, and shard_keys.c checks what a DELETE
 * there reads. late_delete.c checks one that comes after an INSERT.
 */
#ifndef CHXA_OP_WRITE_DELETE_WRITE_DELETE_H
#define CHXA_OP_WRITE_DELETE_WRITE_DELETE_H

#include "op/write/job/as_caller.h"
#include "op/write/write_private.h"
#include "sql/job/query_tables.h"

op_step_run write_cluster, write_freeze, write_drops, write_size, write_blind;

/* Turns a DELETE or a TRUNCATE into its INSERT, once the statement is hashed and its target named. Sets
 * op.error, like the next one. */
int write_take_removal(struct coord_write *write);
/* Refuses a write that does not fit the transaction's DELETEs, or a DELETE that does not fit its table
 * or the earlier writes. Call it when the tables are known, and again before the write is recorded. */
int write_check_deletes(struct coord_write *write);

/* Tells the complete write's entry whether its removal is part of a reload (op/write/delete/reload_check.h).
 * That of an option is. That of a statement works as in ClickHouse, unless it has allow_empty. A DELETE with
 * views=skip only forbids that later INSERTs add to the old rows of views. Beside a DELETE, any entry also learns
 * which of its views have made no rows. */
void write_note_reload(struct coord_write *write);

/* Ends the step that has loaded the tables of any write. */
void write_plan_removal(struct coord_write *write);

/* True for a DELETE, a TRUNCATE, a DROP PARTITION or an overwrite. */
bool write_removes(const struct coord_write *write);
/* True if the write's condition may take no later row, as that of a DELETE. That also holds for a chxa_delete that
 * skips the views and has no rows in TabSeparated, because Python and JDBC up to 0.9.0 send that for a DELETE. Such a write is
 * exempt from no check of a reload. The body must have ended. */
bool write_is_delete(const struct coord_write *write);
/* Gives a write that removes rows the settings like mutations_sync that the direct statement would have. Its shares
 * get them too. profile: or NULL. */
void write_take_sync_settings(struct coord_write *write, const struct caller_profile *profile);
/* True if one of them asks to wait for all active replicas. */
bool write_awaits_replicas(const struct coord_write *write);

/* Checks that the caller may use ON CLUSTER. Calls `allowed`, perhaps at once, or ends the write. */
void write_check_cluster_access(struct coord_write *write,
                                void (*allowed)(struct coord_write *write));

/* Returns the table that loses rows: the target, or this server's table behind it. */
const struct ch_table *write_stored_table(const struct coord_write *write);
/* Returns true if that must be loaded first. write_plan_removal then runs again, or the write fails. */
bool write_loads_stored(struct coord_write *write);
/* Returns the database of the table that the statement names. */
const char *write_named_database(const struct coord_write *write);
/* Refuses rows for other servers' tables, or warns of them, if an earlier statement has cleared only
 * this server's. */
int write_check_reach(const struct coord_write *write, struct error *error);
/* Takes a share's condition from the front of its body. True: nothing else is left of these bytes. */
bool write_takes_condition(struct coord_write *write, const void **data, size_t *len);
/* True if the step has ended, or runs again when a share's condition has come. */
[[nodiscard]] bool write_condition_ends_step(struct coord_write *write);
void write_spread_clear(struct write_spread *spread);

/* Ends the write if it is a DELETE on shards whose subqueries would read only one of them. Otherwise
 * calls `passed`, perhaps at once. */
void write_check_keys(struct coord_write *write, void (*passed)(struct coord_write *write));

/* Returns "blind" if the write needs that step, and else "source". In blind_overwrite.c. */
op_step_run *write_after_reads(const struct coord_write *write);
/* Returns the caller, as row policies see it. */
struct view_user write_reader(const struct coord_write *write);

/* Replaces write->condition by the frozen one. The error may be moved out. */
typedef void freeze_cb(struct coord_write *write, int code, struct error *error);
void freeze_start(struct coord_write *write, freeze_cb *done);

#endif
