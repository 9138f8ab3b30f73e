/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps notes of the rows that a transaction has found in its tables, in its folder, beside the journal.
 *
 *   reads-1000    {"format": 1, "tables": notes of its reads}, see op/write/job/noted_reads.h
 *   sight-1000    {"format": 1, "tables": the sight of a removal}, see op/write/delete/sight.h
 *
 * Threads: any worker; everything blocks. Errors as in part_files.h.
 */
#ifndef CHXA_STAGING_STAGING_READS_H
#define CHXA_STAGING_STAGING_READS_H

#include "base/error.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum notes_kind { NOTES_OF_READS, NOTES_OF_REMOVAL };

/* number: from coord_number; 0 for the notes that a branch has got from its root. */
int staged_reads_add(const char *root, const char *xid, enum notes_kind kind, uint64_t number,
                     const json_t *notes, bool durable, struct error *error);
/* Appends the notes of each such file under this root to the array `all`. PARTS_LOST: one is damaged. */
int staged_reads_load(const char *root, const char *xid, enum notes_kind kind, json_t *all,
                      struct error *error);

#endif
