/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds damage in staged parts. ClickHouse compares only the sizes of the files that it attaches.
 *
 * The record vouches for a part's checksums.txt, and that for the files and projections that it lists.
 * It does not list all: with one wrong bit in columns.txt, a column would have default values. So the
 * file <number>.seal, beside the part, has a hash of the others. A seal is optional, and is not
 * synced. Without one, only the listed files are compared.
 *
 * Threads: any worker; everything blocks. Files are read in pieces.
 */
#ifndef CHXA_STAGING_PART_VERIFY_H
#define CHXA_STAGING_PART_VERIFY_H

#include "base/error.h"
#include "record/record.h"

enum verify_depth { VERIFY_SIZES, VERIFY_CONTENT };

/* Gives the part a seal, unless it has one. Errors as below. */
int staged_seal(const char *root, const char *xid, const struct chxa_part *part,
                struct error *error);

/* Checks a staged part's files, by their sizes or their contents. PARTS_LOST: one is missing or
 * damaged. Other errors as in part_files.h. */
int staged_verify(const char *root, const char *xid, const struct chxa_part *part,
                  enum verify_depth depth, struct error *error);
/* True if that succeeds for all parts of the record. */
bool staged_are_whole(const struct chxa_record *record, enum verify_depth depth);

/* Returns when retried work should verify again, if the last verification began at started_ms and
 * has just ended. The pause is ten times as long as the reading. Times are monotonic. Any
 * thread. */
uint64_t staged_verify_due_ms(uint64_t started_ms);

#endif
