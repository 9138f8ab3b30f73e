/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the notes of a transaction's reads (op/write/job/noted_reads.h) in its folder, beside the journal.
 *
 *   reads-1000    {"format": 1, "tables": the notes}
 *
 * Threads: any worker; everything blocks. Errors as in part_files.h.
 */
#ifndef CHXA_STAGING_STAGING_READS_H
#define CHXA_STAGING_STAGING_READS_H

#include "base/error.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* number: from coord_number; 0 for the notes that a branch has got from its root. */
int staged_reads_add(const char *root, const char *xid, uint64_t number, const json_t *notes,
                     bool durable, struct error *error);
/* Appends the notes of each file under this root to the array `all`. */
int staged_reads_load(const char *root, const char *xid, json_t *all, struct error *error);

#endif
