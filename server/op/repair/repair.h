/* SPDX-License-Identifier: Apache-2.0
 *
 * repair/ carries out operators' actions. Those that a request starts directly are in coord.h.
 */
#ifndef CHXA_OP_REPAIR_REPAIR_H
#define CHXA_OP_REPAIR_REPAIR_H

#include "op/txn/txn.h"

/* Converts the rows of a blocked commit, which waits meanwhile. A failure is reported to the
 * waiters. caller and reason may be NULL. tries: a dry run. */
void convert_start(struct txn *txn, struct access_caller *caller, const char *reason, bool tries);
/* Makes such a dry run on a prepared branch, and ends like a prepare. */
void convert_start_trial(struct txn *txn);
/* True if the conversion that runs is a dry run. */
bool convert_only_tries(const struct txn *txn);
/* Rolls back the converted rows that a crash has left, if the transaction has ended without them. */
void convert_drop_spare(const struct txn *txn);

void repair_open(struct coord *coord);
void repair_txn_new(struct txn *txn);
void repair_txn_free(struct txn *txn);

#endif
