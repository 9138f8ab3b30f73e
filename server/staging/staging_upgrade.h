/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the folders of revision 8f42924 into those of 7a0c8d8, which the other files here read.
 *
 * That revision had no journal and no file "record". It noted a commit's progress in the names of
 * files, which cover one part or a range of numbers:
 *
 *   1000.moved, 1000-1007.moved   about to be moved to detached/
 *   1000.sent, 1000-1007.sent     about to be attached
 *   1000.moved, with a content    "<inode> <birth> <wall ms> <name in the table, or ->" of a clone
 *   1000.syncing                  a prepare was syncing the parts
 *
 * These markers stay, and go with the folder. So a conversion that was cut off is simply done again.
 *
 * Threads: any worker; everything blocks. Errors: IO_FAILED.
 */
#ifndef CHXA_STAGING_STAGING_UPGRADE_H
#define CHXA_STAGING_STAGING_UPGRADE_H

#include "base/error.h"
#include "record/record.h"
#include "staging/staging_survey.h"

/* Sets *ret_may_be if nothing in the folder shows a later revision, or a finished conversion. */
int staging_upgrade_look(const struct staging_folder *folder, bool *ret_may_be,
                         struct error *error);

/* Gives an open transaction's staged parts the mark (part_mark.h) that a later revision would have
 * given them, unless ClickHouse may have seen them. Updates their checksums in the record. */
int staging_upgrade_mark(struct chxa_record *record, char *const *roots, size_t n_roots,
                         struct error *error);

/* Writes the journal of an Initialized transaction. `root`, one of `roots`, becomes its home. */
int staging_upgrade_initialized(const struct chxa_record *record, const char *root,
                                char *const *roots, size_t n_roots, struct error *error);

/*
 * Converts a folder, durably. record: the store's for the folder's xid, or NULL; text: the content
 * of the file "record" for it. Parts of an open transaction that it does not list are removed, as
 * that revision did when it started. Rows that no record explains get a placeholder for a record, so
 * that they are set aside and kept.
 */
int staging_upgrade_folder(const struct staging_folder *folder, const struct chxa_record *record,
                           const char *text, struct error *error);

#endif
