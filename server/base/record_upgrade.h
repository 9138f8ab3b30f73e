/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the writes of revision 8f42924, which stored each in an entry of its own from the moment it
 * was staged. Its records have no field that says so: a store has to look for such entries whenever
 * a record lacks has_writes. Pure; any thread.
 */
#ifndef CHXA_BASE_RECORD_UPGRADE_H
#define CHXA_BASE_RECORD_UPGRADE_H

#include "base/record.h"

/* Appends one entry to the record's writes; give them in the order of their seq. 0 or
 * INVALID_RECORD. */
int chxa_old_write_add(struct chxa_record *record, const char *text, size_t text_bytes);
/* Call it after the last entry. If there was any, it fills in what that revision did not record,
 * and sets old_writes. */
void chxa_old_writes_end(struct chxa_record *record);

#endif
