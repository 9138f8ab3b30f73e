/* SPDX-License-Identifier: Apache-2.0
 *
 * The summary of a finished transaction's writes: what a repeated write and a GET still need. It
 * has no schemas or roots, so its size does not depend on the tables. Pure; any thread.
 *
 * It is a JSON array like that of chxa_writes_encode, and chxa_writes_decode reads both. But each
 * write is an array, since the names of the fields would be half of its size. The last member is
 * the number of its parts, which needs record format 3, or their list, which needs format 4:
 *
 *   [[partition id, number, rows, bytes, disk, start of the name], …]
 *
 * A number is the difference to the part before. The last two members are left out if they are 0
 * and the partition id.
 */
#ifndef CHXA_RECORD_SUMMARY_H
#define CHXA_RECORD_SUMMARY_H

#include "record/record.h"

/* True if the transaction ended as it was decided, so that nobody will look for its parts. */
bool chxa_record_ended_normally(const struct chxa_record *record);

/* Returns the summary for the caller to free. NULL: there are no writes, or too many for one entry
 * of a store. */
char *chxa_summary_encode(const struct chxa_write *writes, size_t n_writes, bool with_parts);
/* True if these encoded writes are a summary. */
bool chxa_summary_is(const char *text);
/* Reads one write of a summary, without validating its values. False: it has another shape. */
bool chxa_summary_read(json_t *json, struct chxa_write *ret_write);
/* Turns a write's listed_parts into the `parts` of the REST API. NULL: it has another shape. */
json_t *chxa_summary_show_parts(const char *listed);

#endif
