/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether INSERT bodies can be joined (concatenated) without changing the rows that
 * ClickHouse reads. Pure; any thread.
 *
 * The rules depend on the format and err towards "no". They refuse a body that could affect the
 * next one: an open quote, a trailing backslash, or a JSON array, which ends the input. They also
 * refuse where a server treats an INSERT's first or last line specially. Native is never joined: an
 * empty block ends the input, and finding it takes a parser for every type. The client must send
 * whole rows. We do not parse them, and RowBinary does not show that a row is truncated.
 */
#ifndef CHXA_CORE_BATCH_BODY_H
#define CHXA_CORE_BATCH_BODY_H

#include <stdbool.h>
#include <stddef.h>

/* True if bodies in this format can be joined at all. format: as written after FORMAT. */
bool batch_format_joins(const char *format);
/* False if this setting could make ClickHouse read joined bodies differently. */
bool batch_setting_joins(const char *name);
/* The same check for the statement's SETTINGS clause. */
bool batch_statement_joins(const char *query);
/* True if this complete body can be joined. An empty or blank body cannot. */
bool batch_body_joins(const char *format, const char *data, size_t len);

/* name is not NUL-terminated. */
typedef bool batch_is_column(void *arg, const char *name, size_t len);
/* True if every field in the first line is a column name. Newer servers treat such a line as a
 * header, but only at the start of an INSERT. */
bool batch_body_has_header(const char *format, const char *data, size_t len,
                           batch_is_column *is_column, void *arg);

#endif
