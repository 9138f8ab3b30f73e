/* SPDX-License-Identifier: Apache-2.0
 *
 * commit/ ends a transaction: prepare, commit and rollback.
 */
#ifndef CHXA_OP_COMMIT_COMMIT_H
#define CHXA_OP_COMMIT_COMMIT_H

#include "op/txn/txn.h"

/* Starts the prepare. one_phase: check and make durable, without recording Prepared; then
 * commit. */
void prepare_start(struct txn *txn, bool one_phase);
/* Starts the commit. recovering: the record already says Committing, so check the disk first. Or it
 * says Committed because another node has ended it: then attach nothing, and dispose of the
 * remaining parts. */
void commit_start(struct txn *txn, bool recovering);
/* Starts the second half of a one-phase commit, whose prepare has loaded the tables with `fresh`. */
void commit_start_checked(struct txn *txn, const struct table_freshness *fresh);
/* Runs the checks of a prepared branch's commit, and ends like a prepare. */
void commit_start_check(struct txn *txn);
/* True while the checks of commit_start_check run. */
bool commit_only_checks(const struct txn *txn);
/* Starts the rollback. reason: the node's own, or NO_REASON. If the transaction is rollback-only,
 * it also records why. */
void rollback_start(struct txn *txn, struct chxa_reason reason);
/* Logs and counts a rollback of answered writes that nobody has asked for. rollback_start with a
 * reason does so by itself. */
void rollback_warn_unasked(const struct chxa_record *record, const char *reason);

/* False for a transaction that removes rows, unless it is decided and may still change its tables. */
bool commit_can_convert(const struct txn *txn);
/* Returns this node's unfinished commit whose rows were converted to `xid`, or NULL. */
const struct txn *commit_origin_of(struct coord *coord, const char *xid);

/* Lets a blocked commit store its decision, because an operator has asked to discard. */
void commit_decide_anyway(struct txn *txn);
/* Lets an overtaken commit go on (order/overtaken.h), as if its rows were written now. reason: the
 * operator's. */
void commit_replace_later(struct txn *txn, const char *reason);
/* True once the commit has come to wait for other replicas. */
bool commit_awaits_quorum(const struct txn *txn);
/* Ends the wait for other replicas, here and at the branches. reason: the operator's. */
void commit_waive(struct txn *txn, const char *reason);

void commits_open(struct coord *coord);
/* Sends the merge wakes that are due (merge_wake.h), and looks for overtaken runs. Call it four times a
 * second. */
void commits_sweep(struct coord *coord);
void commits_txn_new(struct txn *txn);
void commits_op_ended(struct txn *txn);
void commits_txn_free(struct txn *txn);

#endif
