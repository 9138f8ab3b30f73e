/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a job without an id from storing its rows twice, where ClickHouse would drop them.
 *
 * The store keeps each of its claims (claim.h) as a finished record, "part:<hash>", whose meta also has
 *
 *   xid, created_ms   of the transaction
 *   is_mixed          the parts of its INSERT cannot be told from those of others
 *
 * It makes the claims with the change that prepares or decides the transaction (store_cas), so a prepared
 * one is never refused. Of many claims, some are made just before that change. Nobody may take those while
 * their transaction is open.
 *
 * If a claim exists, that change fails, and op/dedup/taken_claims.c decides what follows.
 * tests/model/claim.pml is the model.
 */
#ifndef CHXA_OP_TXN_CLAIMS_H
#define CHXA_OP_TXN_CLAIMS_H

#include "op/txn/claim.h"
#include "op/txn/txn.h"

/* Of the id for a BEGIN that has none, and for an implicit transaction. */
#define SQL_XID_PREFIX    "sql:"
#define INSERT_XID_PREFIX "insert:"

/* Ends each refusal of a repeat. */
#define REPEAT_ADVICE                                                                              \
    "To replace the earlier rows, delete or overwrite them in the same transaction, as with chxa " \
    "load "                                                                                        \
    "--delete. To store them a second time, set insert_deduplicate = 0, or deduplicate_insert = "  \
    "'disable' if ClickHouse has that setting"

/* True if nobody has chosen an id by which a second run would know this write. */
bool txn_claims_are_needed(const struct chxa_record *record, bool has_write_id);
/* True if even writes with an id each may be copies of each other, as the files of chxa load. */
bool txn_claims_may_have_twins(const struct chxa_record *record);
/* True for a branch whose root may have claims. */
bool txn_claims_may_name_root(const struct chxa_record *branch);

/* Appends the claims of the record's last writes. Those of a write follow each other, and two writes may
 * have the same name. A table that loses rows in the transaction gets none. */
void txn_claims_collect(const struct chxa_record *record, struct claims *claims);

/* Returns the claims as store_cas takes them, malloc'd; NULL if there are none. */
char *txn_claims_encode(const struct txn *txn);

#endif
