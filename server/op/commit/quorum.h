/* SPDX-License-Identifier: Apache-2.0
 *
 * Quorums: a commit succeeds only when enough replicas have its rows. Private to server/op.
 *
 * A table's quorum is the largest of the record's (from the begin or a commit request) and those of
 * its writes (insert_quorum). A holder that has lost its copy also needs copies_min. The commit waits for it before it records Committed. So Committed
 * implies the quorum for everybody who reads the record or its sink's last commit, and whatever
 * resumes a Committing transaction also resumes the wait.
 *
 * A transaction that removes rows makes no copy. So it needs copies_min, and `copies` while that many
 * replicas are active. A replica counts only when it has also removed the old rows.
 *
 * With `awaits_active`, as from mutations_sync = 2, a table also waits for each replica for as long as
 * that is active. A number would not do: a dead replica is active until its session ends.
 */
#ifndef CHXA_OP_QUORUM_H
#define CHXA_OP_QUORUM_H

#include "op/txn/txn.h"
#include "tables/replica_quorum.h"

/* Returns the table's quorum in this transaction; below 2: none. The record must have its
 * writes. */
uint64_t quorum_of(const struct chxa_record *record, const struct chxa_target *target);
/* The same without what it needs only of active replicas. */
uint64_t quorum_least_of(const struct chxa_record *record, const struct chxa_target *target);
bool quorum_awaits_active(const struct chxa_record *record, const struct chxa_target *target);
/* True if the commit waits for other replicas of the table, for either reason. */
bool quorum_is_awaited(const struct chxa_record *record, const struct chxa_target *target);

/* The commit's step (commit_quorum.c). */
op_step_run commit_quorum;

/* The tables that something waits for. */
struct quorum_wait;

struct quorum_wait *quorum_wait_new(void);
/* Frees the wait and its watches. No look may be running. NULL is fine. */
void quorum_wait_free(struct quorum_wait *wait);
/* Adds a table. The wait owns the watch, to which the caller may add parts. */
struct replica_watch *quorum_wait_add(struct quorum_wait *wait, const struct ch_table *table,
                                      uint64_t quorum);
/* Adds a table whose partitions were replaced (tables/replica_log.h). */
void quorum_wait_add_log(struct quorum_wait *wait, const struct ch_table *table, uint64_t quorum);
/* Lets the table that was added last do with `least`, while too few replicas are active. */
void quorum_wait_relax(struct quorum_wait *wait, uint64_t least);
/* Makes the table that was added last wait for its active replicas too. */
void quorum_wait_add_active(struct quorum_wait *wait);
/* Looks at the tables that have not reached their quorum. why: what is missing, or NULL if all
 * have; valid during the call. If none is left, done is called at once. */
typedef void quorum_wait_cb(void *arg, const char *why);
void quorum_wait_look(struct quorum_wait *wait, struct coord *coord, quorum_wait_cb *done,
                      void *arg);
/* Returns the pause after look number `tries`. */
uint64_t quorum_pause_ms(unsigned tries);

#endif
