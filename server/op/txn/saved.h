/* SPDX-License-Identifier: Apache-2.0
 *
 * The record that is saved beside prepared rows, and the folders in lost/.
 *
 * The prepare adds the file "record" to a folder, and removal deletes that file first. So
 * recovery need not know why a transaction is not open: a lost store, an old backup, or an
 * operator. saved_put_away keeps all prepared rows that are in no table. The exception is a
 * rolled-back transaction, even if a power cut brings its folder back. A disk that went back to
 * before the prepare lacks that file; saved_write_unprepared makes it from the journal.
 *
 * So a promised part is deleted here on three proofs only: the journal has it as done and the store has
 * its transaction as finished; or the store says that this very transaction was rolled back; or that
 * it has committed a lossless conversion of all columns in the part's place.
 */
#ifndef CHXA_OP_TXN_SAVED_H
#define CHXA_OP_TXN_SAVED_H

#include "op/txn/txn.h"

/* True for a commit whose discarded parts were attached, to a table that may have lost them. */
bool saved_has_orphans(const struct chxa_record *ended);

/* True for a commit that has converted its rows by itself, and has all their values in their tables. */
bool saved_is_replaced(const struct chxa_record *ended);

/* Saves the record, with its new meta, beside the staged rows, in case the store is lost.
 * writes: encoded, or NULL for the record's own. Worker thread. */
int saved_write(const struct txn *txn, const char *writes, struct error *error);
/* Makes the text that saved_write saves, malloc'd. INVALID_RECORD: it cannot be encoded. */
__attribute__((warn_unused_result)) int saved_text(const struct chxa_record *record,
                                                   const char *writes, char **ret_text,
                                                   struct error *error);
/* Returns the meta in the first line of that text, malloc'd; or NULL. */
char *saved_meta(const char *text);
/* Disposes of the folder of a transaction that is not open. Moves it to lost/ (*ret_kept) if it has
 * prepared rows that are in no table; otherwise removes it. ended: the store's finished record with
 * this xid, or NULL. On failure, *ret_kept says whether it may have such rows. Worker thread. */
int saved_put_away(const char *root, const char *xid, const struct chxa_record *ended,
                   bool *ret_kept, struct error *error);
/* Saves a record beside the rows, so that they are kept, if the folder is from before the prepare
 * and its rows may have been committed. Call it before saved_put_away. forgotten_ms: the store may
 * have dropped the records of transactions that began before that. Worker thread. */
int saved_write_unprepared(const struct coord *coord, const char *root, const char *xid,
                           const struct chxa_record *ended, int64_t forgotten_ms,
                           struct error *error);
/* True if the staging folder `name` may have prepared rows that are in no table. Worker thread. */
bool saved_has_parts(const char *root, const char *name);
/* Moves lost/<name> back to the staging area (*ret_done) if it belongs to the transaction in `text`
 * (saved_text). Worker thread. */
int saved_put_back(const char *root, const char *name, const char *text, bool *ret_done,
                   struct error *error);
/* saved_is_moving_back is true while the folder is being moved back from lost/. Poll at this interval. */
#define RESTORE_POLL_MS 20u
bool saved_is_moving_back(const struct coord *coord, const char *xid);
/* True if a restore made this record and did not finish, so that its rows are in lost/. */
bool saved_is_half_restored(const struct chxa_record *record);
/* True for a branch that was restored while the store lacked its root. */
bool saved_was_restored_before_root(const struct chxa_record *record);
/* True if the store has no such root, or one from before its first write to shards. root may be
 * NULL. */
bool saved_lacks_root(const struct chxa_record *root);

/* True if both are roots with the same token. A root without parts has nothing else to be
 * recognized by. */
bool saved_is_same_root(const struct chxa_record *a, const struct chxa_record *b);
/* Reads a text of saved_text. 0 or INVALID_RECORD. */
int saved_parse(const char *text, struct chxa_record *ret_record);
/* True if an operator gave up parts of the record. */
bool saved_was_given_up(const struct chxa_record *record);
/* Checks whether lost/<name> on this disk belongs to the record. Worker thread. */
int saved_is_folder_of(const char *root, const char *name, const struct chxa_record *record,
                       bool *ret_is, struct error *error);
/* Makes a root or a branch an ordinary transaction of the rows at this node. */
void saved_stand_alone(struct chxa_record *record);

#endif
