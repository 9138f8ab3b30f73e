/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the writes of revision 8f42924, which stored each in an entry of its own from the moment it
 * was staged. Its records have no field that says so: a store has to look for such entries whenever
 * a record lacks has_writes. In ZooKeeper also if it has the flag: 7a0c8d8 did not see them, and
 * may have added writes of its own. Pure; any thread.
 */
#ifndef CHXA_RECORD_UPGRADE_H
#define CHXA_RECORD_UPGRADE_H

#include "record/record.h"

/* Adds one entry to the record's writes; give them in the order of their seq. They come before the
 * writes of later revisions, and are skipped if those have their write_id. 0 or INVALID_RECORD. */
int chxa_old_write_add(struct chxa_record *record, const char *text, size_t text_bytes);
/* Fills in what that revision did not record, if any entry was added (which sets old_writes). Call
 * it after the last entry. */
void chxa_old_writes_end(struct chxa_record *record);

#endif
