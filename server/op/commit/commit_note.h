/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction that is begun with the meta COMMIT_NOTE_WANTED gets another one with its outcome,
 * which says where its parts went. That costs no query, and no change of the store:
 *
 *   {"attached": {"db.table": {"identity": its UUID, "path": in ZooKeeper, in hex,
 *                              "content": commit_note_content, "parts": as in op/dedup/part_fate.h,
 *                              "columns": commit_note_columns,
 *                              "ttl": its TTL, if any, "expires_s": when that may remove a row}}}
 *
 * A named load's meta is its client's. So its record gets the same in the field `attached`, with
 * a "format". So does a transaction with claims (op/txn/txn_claims.h), and each branch whose root may
 * have some, with "claims": true. Streams, and other ids that chxad has made up, get no note.
 *
 * What the commit does not know is left out. Pure.
 */
#ifndef CHXA_OP_COMMIT_NOTE_H
#define CHXA_OP_COMMIT_NOTE_H

#include "record/record.h"
#include "sql/table_structure.h"

#define COMMIT_NOTE_KEY    "attached"
#define COMMIT_NOTE_WANTED "{\"" COMMIT_NOTE_KEY "\":null}"

/* Returns a hash of the values that the transaction has staged for a table, with which a replay is
 * compared. It has 63 bits, to fit a JSON integer. Returns 0 for rows from before a restart, because
 * the parts' hashes are only kept in memory. */
json_int_t commit_note_content(const struct chxa_record *record, const struct chxa_target *target);
/* Returns a hash of the columns' names, types and defaults. NULL is fine. */
json_int_t commit_note_columns(const struct table_structure *structure);

/* Returns the tables of a record's note (a new reference), or NULL if it has none that we can read. */
json_t *commit_note_read(const struct chxa_record *record);
/* True if `attached` says that claims name the transaction, or may name its root. */
bool commit_note_has_claims(const struct chxa_record *record);

#endif
