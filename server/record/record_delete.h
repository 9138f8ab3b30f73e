/* SPDX-License-Identifier: Apache-2.0
 *
 * What a record says about the rows that its commit deletes.
 *
 * The first entry of a write may have `condition`: the hash of a frozen condition (sql/delete/condition.h),
 * which is in a file beside the journal (staging/delete/). The record has only its beginning,
 * without the rows that its subqueries have read. The conditions of one table are joined by OR.
 * The entry of a Distributed table has only the hash. Each of its shares has the condition too, until the
 * prepare drops that share.
 *
 * A release that knows no DELETE would append the rows. So such an entry and its record have formats
 * that no such release reads (record.c).
 *
 * Pure; any thread.
 */
#ifndef CHXA_RECORD_DELETE_H
#define CHXA_RECORD_DELETE_H

#include "base/error.h"
#include "record/record.h"

/* The limit for all conditions of a table. ZooKeeper ends the session of a server that sends it a
 * mutation of over 1 MiB. */
#define DELETE_BYTES_MAX ((size_t)512 * 1024)

/* Returns what a frozen condition counts against that limit. A replica escapes it once more. */
size_t delete_bytes_of(const char *condition, bool is_replicated);

/* True if any write has a condition. An Initialized record must have its writes. */
bool delete_in(const struct chxa_record *record);
/* True if the commit removes rows, by a DELETE or by an overwrite. */
bool removal_in(const struct chxa_record *record);
/* True if it does so with `copies`. It then makes no copy, and has a quorum in its place
 * (op/commit/quorum.h). */
bool removal_forgoes_copy(const struct chxa_record *record);
/* True if the entry has a condition for this table. */
bool delete_is_for(const struct chxa_write *entry, const struct chxa_target *table);
/* Returns the table's first such entry, or NULL. */
const struct chxa_write *delete_find(const struct chxa_record *record,
                                     const struct chxa_target *table);

/* Adds "database.table" to a set, which is the keys of an object. */
void delete_add_table(json_t *set, const struct chxa_target *table);
/* True if such a set has the entry's table, or that of one of its shares. */
bool delete_names_table(const json_t *set, const struct chxa_write *entry);

/* Refuses a reload with a view whose table loses no rows: TARGET_HAS_VIEWS. That concerns each
 * INSERT into a table with `asks_views`, or into one that loses no rows but feeds such a table. */
int delete_check_views(const struct chxa_record *root, struct error *error);
/* True if the transaction may remove rows that this write is to keep or to replace. That is so unless each table
 * that loses rows gets new ones, and the write neither reads a table nor fills one of those. */
bool delete_needs_write(const struct chxa_record *root, const struct chxa_write *first);
/* Returns a new array with "database.table" of the tables that views fill at other nodes, and that no
 * share removes rows from. */
json_t *delete_missed_views(const struct chxa_record *root);

/* Checks an entry that the record is about to get. Its condition may be still unknown, if it has its
 * number. is_spread: it is a share, or has some. Earlier shares may then be of its own failed attempt.
 * Errors: INVALID_REQUEST for a wrong order or mix, INVALID_QUERY above DELETE_BYTES_MAX. */
int delete_check_entry(const struct chxa_record *record, const struct chxa_write *entry,
                       bool is_spread, struct error *error);
/* Checks all entries, because writes may have run side by side. REPEATED: it needs a write that was dropped as
 * the repeat of a direct INSERT. */
int delete_check(const struct chxa_record *record, struct error *error);
/* Refuses a list of writes, as the keys of an object, that leaves out a DELETE: INVALID_REQUEST. */
int delete_check_kept(const struct chxa_record *record, const json_t *names, struct error *error);

/* Sets the error, and returns its code. */
int delete_refuse_size(const struct chxa_target *table, struct error *error);

#endif
