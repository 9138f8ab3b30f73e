/* SPDX-License-Identifier: Apache-2.0
 *
 * copies/ lets promised rows outlive their machine. tests/model/copy.pml is the model.
 *
 * A holder's prepare streams its parts to the node of another replica (copy_make.h). That copy is a
 * branch with a record and a folder of its own, and it obeys the holder's record (copy_look.c).
 * While the holder's owner has no lock, any node may drive that record (stand_in.h).
 *
 *   the holder is                                  the copy
 *   Initialized; or Prepared, and names it         waits
 *   Committing or Committed, and names it          waits until its replica has the parts (cover.h)
 *   the same, and has picked it                    also attaches those that were not published
 *   Aborting or Aborted                            rolls back
 *   does not name it                               rolls back once it is spare (copy_is_spare)
 *   gone, abandoned, or has another token          rolls back, and moves prepared rows to lost/
 *
 * Invariants
 *   - No record changes its owner.
 *   - A transaction that removes rows has no copy, because that would only append.
 *   - Owner and copy never both attach. The copy is picked only with the decision, or once the
 *     owner's replica is dropped: nothing else stops an ATTACH that is under way.
 *   - The owner attaches only the copied bytes, and only to the replica that the record notes.
 *     Otherwise it first removes the copy from the record (op/commit/commit_copy.c).
 *   - Neither attaches or offers a damaged part (staging/part_verify.h).
 *   - A copy is Committed only when its replica has all the rows, durably.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COPIES_COPIES_H
#define CHXA_OP_COPIES_COPIES_H

#include "op/txn/txn.h"

/* Gives a record that is being begun the node's settings, and a token if it has copies.
 * INVALID_REQUEST or NOT_READY: this node cannot make them. */
int copies_begin(const struct coord *coord, struct chxa_record *record, struct error *error);
/* Notes that this process has begun the transaction, so its files count as present, and no earlier
 * process has left offers. Call it after the begin. */
void copies_begun(struct txn *txn);
/* Returns TARGET_UNSUPPORTED if the transaction has copies, and the table's parts can have none. */
int copies_check_table(const struct txn *txn, const struct ch_table *table, struct error *error);
/* These return an error if the node, or the table, cannot have copies. They make the checks of the
 * two functions above, without a transaction. */
int copies_check_node(const struct coord *coord, struct error *error);
int copies_check_engine(const struct ch_table *table, struct error *error);
/* True if a copy that its holder does not name has no rows that anybody may need: the holder names
 * its successor, or has committed without it. */
bool copy_is_spare(const struct chxa_record *copy, const struct chxa_record *holder);
/* Of two copies of one holder: true if the first was begun later. */
bool copy_is_newer(const char *xid, const char *other_xid);
/* True if ClickHouse gets the record's parts only after staged_verify: it has a copy, is one, or was
 * restored from one. Pure. */
bool copies_verify(const struct chxa_record *record);
/* True for a copy whose commit has nothing to attach or to wait for. */
bool copy_is_spent(const struct txn *txn);

/* Stands in for nodes without a lock, where no request does. Call it four times a second, while the
 * node is ready. */
void copies_sweep(struct coord *coord, uint64_t now_ms);
/* Checks the transaction's files if that is due (copy_audit.c). Call it for each transaction, as
 * often as copies_sweep. */
void copy_audit_sweep(struct txn *txn, uint64_t now_ms);
void copies_collect_metrics(const struct coord *coord);

void copies_open(struct coord *coord);
void copies_txn_new(struct txn *txn);
void copies_txn_free(struct txn *txn);

#endif
