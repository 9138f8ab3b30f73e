/* SPDX-License-Identifier: Apache-2.0
 *
 * Undecided transactions that may have been committed. Private to server/op.
 *
 * A store that was restored from a backup calls a transaction Initialized or Prepared, although it
 * has ended since. The store cannot know that. The staging folder can:
 *
 *   the folder                    so the transaction           and
 *   is there, and untouched       is undecided                 ends as ever
 *   has a journal of a commit     was decided (DOUBT_DECIDED)  this node continues the commit
 *   is gone                       may have ended (DOUBT_GONE)  a person must look in its tables
 *
 * A root's folder may be untouched although its branches have committed. So its rollback first reads
 * their records. One that shows the decision means DOUBT_DECIDED. One that is missing, or has no
 * folder, means DOUBT_BRANCH, which each rollback judges anew.
 *
 * No time-out and no reboot ends such a transaction, and a rollback is refused until a person has
 * checked the tables: a restarted writer rolls back whatever it finds, and repeats the rows. Two kinds
 * need no person. A branch obeys its root. An Initialized transaction without a sink is rolled back
 * by its own client only. Every rollback in doubt ends as `hazard`.
 *
 * A process that has had the transaction in memory all along knows that it has not ended, whatever
 * became of its folder. Nor is there doubt about one with copies whose node starts with a new disk.
 */
#ifndef CHXA_OP_STORE_RESTORED_H
#define CHXA_OP_STORE_RESTORED_H

#include "op/txn/txn.h"
#include "op/txn/txn_store.h"
#include "op/txn/waiters.h"

/* Call it before `record` replaces the one in memory. Notices a state that has gone back. */
void store_restored_notice(struct txn *txn, const struct chxa_record *record);

/* For recovery: the transaction's folder has the journal of a commit. */
void store_restored_decided(struct txn *txn);

/* For recovery, once each transaction that has a folder has its `home`. Sets txn->doubt, and
 * history.records_lost. is_known: other evidence says that the store went back. touched_ms: the last
 * time that a folder was created or removed in a staging area. */
void store_restored_survey(struct coord *coord, bool is_known, int64_t touched_ms);

/* Continues a commit that the store has forgotten, or stores the reason for all nodes to show. */
void store_restored_resume(struct txn *txn);

/* Why the transaction may have been committed; NULL if it is decided, or there is no doubt. */
const char *store_restored_reason(const struct txn *txn);
enum causes store_restored_cause(const struct txn *txn);

/* True if the record's owner has stored such a reason. */
bool store_restored_is_noted(const struct chxa_record *record);

/* Tells later starts, which cannot see that the disk was new, why there is no folder. */
#define STORE_RESTORED_DISK_LOST                                                                   \
    ((struct chxa_reason){"its node has started with an empty disk since", CAUSE_DISK_LOST})

/* WRONG_STATE for a rollback that must not be decided. */
int store_restored_check(const struct waiter *waiter, struct error *error);

/* Who wants the rollback that is starting. */
enum store_restored_asker { ASKER_NODE, ASKER_CLIENT, ASKER_PERSON };
enum store_restored_asker store_restored_asker(const struct txn *txn);
/* What a branch's record says about its undecided root. state: UNKNOWN if there is no record. */
enum txn_doubt store_restored_judge_branch(const struct txn *root, enum chxa_state state,
                                           enum causes causes);
/* Gives the root the doubt that its branches have raised. WRONG_STATE, as from store_restored_check. */
int store_restored_check_root(struct txn *root, enum txn_doubt doubt,
                              enum store_restored_asker asker, struct error *error);

/* Marks a rollback in doubt as `hazard`. */
txn_amend store_restored_amend;

#endif
