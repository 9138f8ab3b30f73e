/* SPDX-License-Identifier: Apache-2.0
 *
 * What the prepare (prepare.c) does for a root or a branch. Private to server/op.
 *
 * A write that failed may have left shares at any node, and its retry has sent new ones. So each
 * node drops all but those that the root's writes name. A dropped share stays in the list without
 * parts, because it may be the entry that has its table's schema.
 *
 * After a crash      recovery finds
 *   in "keep"        Initialized. The journal still lists the dropped shares, and the next prepare
 *                    drops them again.
 *   in "branches"    the root Initialized, and some branches Prepared. The client repeats the
 *                    request, or the root is rolled back and they follow.
 */
#ifndef CHXA_OP_BRANCH_PREPARE_H
#define CHXA_OP_BRANCH_PREPARE_H

#include "op/shards/branch_round.h"

/* True if the transaction has a token or shares. */
bool shares_matter(const struct txn *txn);
/* True for a root whose token the store has lost, while the ids of its shares still have it. */
bool shares_know_token(const struct txn *txn);
/* Gives the record that token. */
txn_amend shares_amend_token;
/* Turns write ids that are separated by spaces into a set: an object with them as its keys. */
json_t *shares_parse(const char *keep);
/* Marks what does not count as dropped: the writes that are not in txn->named, if there is one, and
 * the shares that are not in txn->shards->keep. A root gets that from its writes; a branch got it with the
 * request. PARTS_LOST: one of these shares is missing. */
int shares_choose(struct txn *txn, struct error *error);
/* Removes the parts of the dropped entries, durably. Worker thread. */
int shares_remove(const struct txn *txn, struct error *error);
/* Forgets those parts, once that is done. */
void shares_drop(struct txn *txn);
/* Returns PARTS_LOST unless the prepared branch holds exactly these shares. */
int shares_compare(const struct chxa_record *record, const json_t *keep, struct error *error);

/* Asks the root's branches to prepare. NULL if it has none. */
struct branch_round *branches_prepare(struct txn *txn);
/* Asks those again that are not prepared yet. */
void branches_prepare_again(struct branch_round *round);
/* Judges the answers. Returns the error that weighs most, or 0. *ret_pending: some are still at it.
 * again: the store may have lost the root's prepare. A branch that it lacks then counts as prepared:
 * its rows are in lost/, and the commit waits for them. */
int branches_prepared(const struct txn *txn, struct branch_round *round, bool again,
                      bool *ret_pending, struct error *error);

#endif
