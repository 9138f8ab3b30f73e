/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a whole statement that chxad passes on to ClickHouse from within a transaction. Accepts
 * arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_READ_TEXT_H
#define CHXA_SQL_JOB_READ_TEXT_H

#include <stdbool.h>
#include <stddef.h>

/* True if it runs a SELECT, for its client or to fill something that it creates. False for DESCRIBE
 * and its like, and for a SELECT by which drivers ask only for the columns: one that ends with
 * LIMIT 0 or WHERE 1 = 0. */
bool read_text_takes_rows(const char *text, size_t len);

/* Overwrites chxa_committed_reads = 0 or 1 in the SETTINGS of its SELECT with blanks, because
 * ClickHouse would refuse that. Returns the value, or NULL if the statement has none. */
const char *read_text_take_option(char *text, size_t len);

#endif
