/* SPDX-License-Identifier: Apache-2.0
 *
 * One transaction over several nodes: a root and its branches (record/record_branch.h has the terms).
 * Private to server/op. tests/model/branch.pml is the model.
 *
 * The root's record alone decides. A branch reads it and obeys: when it is told to, at its node's
 * start, and every few seconds. No other request commits or rolls back a branch.
 *
 *   the root is                                      the branch
 *   Initialized; or Prepared, and lists it           waits
 *   Committing or Committed, and lists it            commits
 *   Aborting or Aborted; or does not list it         rolls back
 *   gone, or has another token                       rolls back, and moves prepared rows to lost/
 *
 * A branch that was restored before its root waits while the store lacks that root. The root may be
 * lost for good, so an operator may end such a branch by hand until it has seen its root.
 *
 * Invariants
 *   - The store has the root's token before any branch is begun.
 *   - A prepared root or branch holds exactly the shares that the root's writes name.
 *   - Every listed branch is Prepared before the root is Prepared or Committing, unless the store has
 *     gone back. The commit is then blocked until the branch is restored.
 *   - The root's owner records Committed only when every listed branch is finished.
 *   - The record of a root stays while a listed branch is unfinished, and that of a branch while its
 *     root is. That of a holder stays while its copy is.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_BRANCH_H
#define CHXA_OP_BRANCH_H

#include "op/txn/txn.h"
#include "op/txn/txn_store.h"
#include "op/txn/waiters.h"
#include "record/record_branch.h"

#define BRANCH_LOOK_MS 2000u /* between a branch's own looks at its root */
#define BRANCH_GRACE_MS                                                                            \
    5000u /* a node gets this long to answer, beyond the time that it may work */

/* ---- for a write that has shares (branch_begin.c) ---- */

/* A step: makes sure that op->txn has a token in the store, then continues with the next step. */
op_step_run root_announce;
/* Gives the record a token, unless it has one. With this in an earlier change of the write,
 * root_announce has nothing left to do. */
txn_amend root_amend_token;

/* Returns the id of the transaction that takes the shares for that node: the root at its owner,
 * else the node's branch. txn is a root or a branch, and branch_begin has succeeded. The caller
 * frees the result. */
char *branch_xid(const struct txn *txn, const char *node);

/*
 * Begins the node's branch of the same root. Returns true, without calling done, if the node is
 * known to take shares already. txn must have a write in flight until done is called. Errors, which
 * may be moved out: MEMBER_UNAVAILABLE; ROLLBACK_ONLY if the branch was rolled back; WRONG_STATE if
 * it is prepared; any other error of the node.
 */
typedef void branch_begun_cb(void *arg, int code, struct error *error);
bool branch_begin(struct txn *txn, const char *node, branch_begun_cb *done, void *arg);
/* Returns a new object with the fields that every begin of a branch of the same root has. */
json_t *branch_begin_body(const struct chxa_record *record);

/* ---- a branch (branch_look.c) ---- */

/* The table above. */
enum branch_verdict { BRANCH_WAITS, BRANCH_COMMITS, BRANCH_ROLLS_BACK, BRANCH_IS_ORPHAN };
/* Returns what the branch must do. root: its state is UNKNOWN if there is none. */
enum branch_verdict branch_judge(const struct chxa_record *branch, const struct chxa_record *root);
/* True if the branch should look at its root now. The next look is due BRANCH_LOOK_MS later. */
bool branch_look_is_due(struct txn *txn, uint64_t now_ms);
/* Checks a request against the rules for branches. WRONG_STATE if it would end a branch without its
 * root, or takes another transaction for a branch. PARTS_LOST if the branch was prepared with other
 * shares. */
int branch_refuses(const struct waiter *waiter, struct error *error);
/* Tells all branches of a rolled-back root to look, and waits for none. */
void branches_tell(const struct txn *txn);

/* ---- finished records (branch_hold.c) ---- */

/* Finds out whether an unfinished root, branch or copy still needs this finished record. Returns
 * false, without calling done, if none can. Otherwise done gets 0 if the record may be removed,
 * WRONG_STATE if it is needed, or the store's error. */
typedef void branch_hold_cb(void *arg, int code, const struct error *error);
bool branch_may_hold(struct coord *coord, const struct chxa_record *record, branch_hold_cb *done,
                     void *arg);

/* ---- metrics (branch_round.c) ---- */

void branch_count_request(const char *action, int code);
void branch_collect_metrics(struct coord *coord);

#endif
