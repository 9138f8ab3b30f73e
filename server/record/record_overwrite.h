/* SPDX-License-Identifier: Apache-2.0
 *
 * What a record says about the partitions that its commit replaces.
 *
 * An entry of a write may have `overwrite`. It applies to all the transaction's rows for the entry's
 * table, whichever write made them.
 *   all       every partition
 *   written   those that have rows in the INSERT's own table, also for the entries of its views. A
 *             share's entry lists those of the other shards in `written`.
 *   ids       these partitions: sorted, with commas between them
 * Only tables with disks lose rows. The entry of a Null or Distributed table just keeps the value.
 *
 * A table has one such value, and any number of *drops*: entries with ids and `by_statement`, which
 * stand for a DROP PARTITION. It loses the partitions of all of them. If it has only drops, its rows
 * for other partitions are appended.
 *
 * Pure; any thread. The caller frees every result.
 */
#ifndef CHXA_RECORD_OVERWRITE_H
#define CHXA_RECORD_OVERWRITE_H

#include "base/error.h"
#include "record/record.h"

#define OVERWRITE_ALL     "all"
#define OVERWRITE_WRITTEN "written"

/* Returns the value as an entry has it, or NULL if the text is none. */
char *overwrite_parse(const char *text);

/* Adds the ids of a comma-separated list to a set. A set of partition ids is the keys of an
 * object. */
void overwrite_ids_add(json_t *ids, const char *list);
/* Returns the set as a sorted, comma-separated list. */
char *overwrite_ids_text(const json_t *ids);

/* True if any write that counts has `overwrite`. An Initialized record must have its writes. */
bool overwrite_in(const struct chxa_record *record);
bool overwrite_is_drop(const struct chxa_write *entry);
/* Sets `truncates` and `drops` from the entry's `overwrite`. */
void overwrite_note_statement(struct chxa_write *entry);
/* Returns the table's first entry that counts and has `overwrite`, or NULL. It is a drop only if all
 * are. */
const struct chxa_write *overwrite_find(const struct chxa_record *record,
                                        const struct chxa_target *table);
/* Returns the ids of the partitions that the entry's table loses. NULL: all. */
json_t *overwrite_partitions(const struct chxa_record *record, const struct chxa_write *entry);

/* Checks an entry that the record is about to get against the writes of its client. Errors:
 * INVALID_REQUEST for another value, OUTSIDE_OVERWRITE for rows outside the named partitions. */
int overwrite_check_entry(const struct chxa_record *record, const struct chxa_write *entry,
                          struct error *error);
/* Makes the same checks for all entries that count. Call it once no more writes can come. */
int overwrite_check(const struct chxa_record *record, struct error *error);
/* Checks that each overwritten table would still be overwritten with only these writes, which are
 * the keys of an object. INVALID_REQUEST if not. */
int overwrite_check_kept(const struct chxa_record *record, const json_t *names,
                         struct error *error);

/* Adds the partitions in which the table gets rows. For a Distributed one, these are those of its
 * shards' tables and of their views. */
void overwrite_add_filled(json_t *ids, const struct chxa_record *record,
                          const struct chxa_target *table);
/* True if the entry, or one of its shares, has rows for a partition of the list, or may have. */
bool overwrite_has_rows_in(const struct chxa_write *entry, const char *list);
/* True if the commit would replace some partitions of the entry's table, and append none of the
 * entry's parts. */
bool overwrite_covers(const struct chxa_record *record, const struct chxa_write *entry);

#endif
