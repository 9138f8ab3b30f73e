/* SPDX-License-Identifier: Apache-2.0
 *
 * What an overwrite keeps on disk: its lines in the journal, and the partitions that it has replaced.
 *
 * An overwrite may have no parts. So it takes a part's number for itself, and the journal has the
 * lines "link", "sent" and "done" for that number. A journal without the first is not the one that
 * the write has made, and says nothing about the commit.
 *
 * Threads: any worker; everything blocks. Errors as in part_files.h.
 */
#ifndef CHXA_STAGING_PART_REPLACED_H
#define CHXA_STAGING_PART_REPLACED_H

#include "staging/part_files.h"

/* Creates the transaction's folder, if need be, and journals "link". */
int staged_overwrite_begin(const char *root, const char *xid, uint64_t number, bool durable,
                           struct error *error);
/* Reads the journal's note for the overwrite's number. If the folder or its journal is missing, the
 * note has only that number. Its `seen` is always NULL. */
int staged_overwrite_read(const char *root, const char *xid, uint64_t number,
                          struct staged_note *ret_note, struct error *error);

/* Renames the folders of outdated parts as ClickHouse does before it removes one. It never loads such
 * a folder, and removes it when the part is due, or at its start. names: the keys of an object.
 * Missing is fine. */
int replaced_shed(const char *table_path, json_t *names, struct error *error);

/* Makes a REPLACE PARTITION durable, of which ClickHouse syncs nothing: the parts that these
 * partitions have now, and that their old folders are gone. ids: the keys of an object. */
int replaced_sync(const char *table_path, const json_t *ids, struct error *error);

#endif
