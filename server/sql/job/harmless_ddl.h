/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells which DDL may run at once within a transaction, because it stores no row and destroys nothing:
 *
 *   - the CREATE of an empty table, a database, a view, a dictionary or a function;
 *   - the CREATE of a materialized view that waits for INSERTs, before the first write;
 *   - any CREATE … IF NOT EXISTS of a table or view that exists, and ADD COLUMN IF NOT EXISTS likewise.
 *
 * Only engines on a list count as empty, because others begin to consume or to copy rows.
 * Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_HARMLESS_DDL_H
#define CHXA_SQL_JOB_HARMLESS_DDL_H

#include "base/buf.h"

/* False if the whole statement is none of these, whatever exists. If it depends on that, `question` gets a SELECT
 * that gives '1' if it is one. database: the current one. has_changes: its transaction has written. */
bool harmless_ddl_read(const char *text, size_t len, const char *database, bool has_changes,
                       struct buf *question);

/* Returns what to do in the place of a statement that a transaction refuses, as a static text. NULL: no statement of
 * ClickHouse's begins with its first word. */
const char *harmless_ddl_advice(const char *text, size_t len);

#endif
