/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a job without an id from storing a token's rows in two transactions.
 *
 * Its *claim* is an empty transaction, "rows:<hash>", whose meta is the id of the one that has staged those
 * rows. A repeat is refused, and not dropped: the job's other statements would still run twice.
 */
#ifndef CHXA_OP_WRITE_JOB_TOKEN_CLAIM_H
#define CHXA_OP_WRITE_JOB_TOKEN_CLAIM_H

#include "op/txn/txn.h"

/* Of the id for a BEGIN that has none. */
#define SQL_XID_PREFIX "sql:"

/* Claims the token and the rows in `digest` for the transaction. The caller must live until the
 * callback. SETTING_REFUSED: another transaction has them, and is not rolled back. BUSY: try again. */
void token_claim(const struct txn *txn, struct access_caller *caller, const char *digest,
                 access_cb *done, void *arg);

#endif
