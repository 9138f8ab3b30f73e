/* SPDX-License-Identifier: Apache-2.0
 *
 * The formats of a transaction's folder and of its journal.
 *
 *   folder   1  It has no file "format". Only the transaction's home is sure to have a journal.
 *            2  The file "format" says "2". The folder has a journal from its creation on, so a
 *               missing journal is a lost one.
 *   journal  1  It has no format line. A replica's part is attached if it was sent and its staged
 *               original is gone.
 *            2  The first line is "format 2 ;". It has the lines "link" and "done".
 *
 * Format 1 is read as it is. The first change that a commit makes to it converts it to format 2. A
 * newer format is never changed: opening such a folder by its xid fails with INVALID_RECORD.
 *
 * Threads: any worker; everything blocks.
 */
#ifndef CHXA_STAGING_STAGING_FORMAT_H
#define CHXA_STAGING_STAGING_FORMAT_H

#include "base/error.h"

#include <stdbool.h>

#define FORMAT_FILE    "format"
#define FOLDER_FORMAT  2
#define JOURNAL_FORMAT 2
/* The start of every journal of that format. */
#define JOURNAL_HEAD "format 2 ;\n"

/* Gives a folder that was just created its journal and its format. 0 or negative errno. */
int staging_format_begin(int folder);

/* Returns the folder's format, or a negative errno. */
int staging_format_of_folder(int folder);
/* Returns the format of a journal that starts with this text. Pure. */
int staging_format_of_journal(const char *text);

/* Checks that we can read the folder `name` in <root>/chxa (or its lost/) and, with `journal`, its
 * journal. INVALID_RECORD: a format is newer than ours. IO_FAILED: it cannot be read. */
int staging_format_check(int folder, bool journal, const char *root, bool in_lost, const char *name,
                         struct error *error);

/* Converts the folder and its journal, unless they are of our formats. Each file is replaced in one
 * durable step, the journal first. 0 or negative errno. */
int staging_format_upgrade(int folder);

#endif
