/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a job without an id from storing its rows twice, where ClickHouse would drop them.
 *
 * Its transaction has one *claim* for each INSERT into a table that may deduplicate, and one for each part
 * that ClickHouse would compare by itself. A claim is a finished record, "part:<hash>", that is named after
 * the table and the rows, and whose meta names the transaction. The store makes the claims with the change
 * that prepares or decides it (store_cas), so a prepared transaction is never refused. Of many claims, some
 * are made just before that change. Nobody may take those while their transaction is open.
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
/* True for a branch whose root may have claims. */
bool txn_claims_may_name_root(const struct chxa_record *branch);

/* Appends the claims of the record's last writes. Those of a write follow each other, and two writes may
 * have the same name. A table that loses rows in the transaction gets none. */
void txn_claims_collect(const struct chxa_record *record, struct claims *claims);

/* Returns {claim's xid: an element of a write's `claim`}, with these members:
 *
 *   database, table   the table that may deduplicate; for shards, theirs
 *   hash              of the table and the rows
 *   key               by which later writes of the same transaction know them; optional
 *   write_id          of the INSERT; missing if its parts cannot be told from the table's others
 *   parts             as op/dedup/part_fate.h takes them; optional
 *   is_part           it is about one of several parts, or the INSERT's text. The entry has these as
 *                     `part_hashes` and `ends_with_text`, and on shards their partitions as `pieces`
 *   is_text           … about the text
 *   has_token         the hash of a part is only of the token and its partition
 *   partitions        of that part, of those on shards, or of those that the prepare has merged, with
 *                     commas; optional
 *   sent              a hash of how the rows were sent, if `hash` does not prove a repeat; else ""
 *   content           a hash of the values in that table, which `hash` may leave out
 *   is_literal        only a default such as now() can give the same INSERT other values
 *   by_view           a view fills that table; only for an INSERT's first claim
 *   on_shards         the rows go through a Distributed table
 *   views_too         views deduplicate too
 *   is_sure           if that table drops the rows, ClickHouse stores none of the INSERT
 *
 * A table that loses rows in the transaction gets no claim. The caller frees the result. */
json_t *txn_claims_list(const struct chxa_record *record);
/* Returns the table of one of those, or of a stored claim's meta. Its names are borrowed. */
struct chxa_target txn_claims_table(const json_t *claim);
/* Returns a shallow copy of the record that has only the entries which such a claim or meta is about.
 * with_views adds those of the views behind them. The caller frees its `writes`. */
struct chxa_record txn_claims_narrow(const struct chxa_record *record, const json_t *claim,
                                     bool with_views);
/* Returns the claims as store_cas takes them, malloc'd; NULL if there are none. */
char *txn_claims_encode(const struct txn *txn);

#endif
