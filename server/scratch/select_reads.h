/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tables that a client's SELECT reads, also behind plain views and their like.
 *
 * Threads: the loop's. The callback comes exactly once, and at once if the SELECT names no table.
 */
#ifndef CHXA_SCRATCH_SELECT_READS_H
#define CHXA_SCRATCH_SELECT_READS_H

#include "ch/ch_http.h"
#include "sql/view_reads.h"

/* The reads are valid during the call. A table at an address, or in a cluster without this server,
 * counts as missing: a migration reads tables there that have the names of ours. Errors as in ch_ask.h. */
typedef void select_reads_cb(void *arg, int code, struct error *error,
                             const struct view_reads *reads);
/* select: from sql/select_tables.h. */
void select_reads_load(struct ch_client *client, const char *select, select_reads_cb *done,
                       void *arg);

#endif
