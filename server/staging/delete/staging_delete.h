/* SPDX-License-Identifier: Apache-2.0
 *
 * What a DELETE keeps in its transaction's folder, on the first disk of its table.
 *
 * Like an overwrite, it takes a part's number for itself. The commit goes by the number of the table's
 * first DELETE.
 *
 *   delete-1000    a file with the frozen condition; the record has its hash
 *   fence-1000     a file with the name of the last fence (op/commit/delete/commit_delete.c)
 *   link 1000 ;    in the journal: it is the one that the write has made
 *   sent 1000 ;    the statement may have been sent, with that fence
 *   done 1000 ;    the table has that mutation, and no other can arrive. Rows may be attached now
 *   gone 1000 ;    the mutation has finished, durably
 *
 * Threads: any worker; everything blocks. Errors as in part_files.h. `entry` has a condition.
 */
#ifndef CHXA_STAGING_STAGING_DELETE_H
#define CHXA_STAGING_STAGING_DELETE_H

#include "staging/staging_journal.h"

/* Writes the condition's file, and journals "link". */
int staged_delete_begin(const char *xid, const struct chxa_write *entry, const char *condition,
                        bool durable, struct error *error);

/* All DELETEs of a table, as one. Start with it zeroed. */
struct joined_delete {
    struct buf condition; /* theirs, joined by OR */
    char *partition;      /* the id to which all of them are limited; or NULL */
    bool erases;          /* one of them is an ALTER TABLE … DELETE */
};
/* Replaces *joined with the table's DELETEs. PARTS_LOST: a file is gone or damaged. */
int staged_delete_join(const struct chxa_record *record, const struct chxa_target *table,
                       struct joined_delete *joined, struct error *error);
void joined_delete_clear(struct joined_delete *joined);

/* Keeps the name of a new fence, and journals "sent". */
int staged_delete_fence(const char *xid, const struct chxa_write *entry, const char *fence,
                        bool durable, struct error *error);
/* Journals "done" or "gone". */
int staged_delete_note(const char *xid, const struct chxa_write *entry, const char *word,
                       bool durable, struct error *error);
/* Reads the journal, and replaces *fence. That is NULL before "sent", or if its file is gone. */
int staged_delete_read(const char *xid, const struct chxa_write *entry,
                       struct staged_note *ret_note, char **fence, struct error *error);

#endif
