/* SPDX-License-Identifier: Apache-2.0
 *
 * SQL text: the only place that quotes. Pure; any thread. Accepts any bytes without NUL.
 */
#ifndef CHXA_CH_SQL_H
#define CHXA_CH_SQL_H

#include "base/buf.h"

#include <stdarg.h>

/* Appends `name` in backticks, escaping backslashes and backticks. */
void sql_identifier(struct buf *out, const char *name);
/* Appends 'text' in single quotes, escaped. */
void sql_string(struct buf *out, const char *text);
/* Appends `db`.`table`. */
void sql_table(struct buf *out, const char *database, const char *table);
/* Appends formatted SQL. These take strings: %t `db`.`table` (two arguments), %i `name`, %q 'text',
 * %s unquoted text. %b takes the unquoted text out of a struct buf *, and clears that. */
void sql_put(struct buf *out, const char *format, ...);
/* Returns the same as a malloc'd text, such as a statement that a message advises. */
char *sql_text(const char *format, ...);
void sql_vput(struct buf *out, const char *format, va_list args);
/* Undoes TSV/TSVRaw escaping of one field in place (\t \n \\ \' \0 …); returns the new length. */
size_t sql_tsv_unescape(char *field);

/* Appends name as a ClickHouse file name: all but ASCII letters, digits and _ become %XX. */
void sql_file_name(struct buf *out, const char *name, size_t len);

/* Returns the statement's verb as a static string, for the metrics: "select", "insert", "alter", …,
 * or "other" for verbs that chxad does not use. */
const char *sql_verb(const char *sql);

#endif
