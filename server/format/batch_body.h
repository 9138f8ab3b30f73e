/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether INSERT bodies can be joined (concatenated) without changing the rows that
 * ClickHouse reads. Pure; any thread.
 *
 * The rules depend on the format and err towards "no". They refuse a body that could affect the
 * next one: a truncated row or value, an open quote, a trailing backslash, or a JSON array, which
 * ends the input. They also refuse where a server treats an INSERT's first or last line specially.
 * Bodies with a header can be joined if their headers are equal; only the first one keeps it.
 */
#ifndef CHXA_CORE_BATCH_BODY_H
#define CHXA_CORE_BATCH_BODY_H

#include "base/hash.h"

#include <stdbool.h>
#include <stddef.h>

/* True if bodies in this format can be joined at all. format: as written after FORMAT. */
bool batch_format_joins(const char *format);
/* True if batch_body_joins needs the columns' types for this format. */
bool batch_format_needs_types(const char *format);
/* False if this setting could make ClickHouse parse joined bodies differently. */
bool batch_setting_joins(const char *format, const char *name, const char *value);

struct batch_column {
    const char *name;
    const char *type; /* not NUL-terminated; NULL: unknown */
    size_t type_len;
};

struct batch_body {
    const char *format;
    const struct batch_column *columns; /* of the INSERT, in order; none if they are unknown */
    size_t n_columns;
    const char *data;
    size_t len;
    bool ignores_names; /* the server takes the fields of CSV and TSV in the columns' order */
};

struct batch_header {
    size_t bytes;                 /* to leave out at the start of every body but the first */
    const char *gap;              /* to put there instead, or NULL */
    char key[HASH_HEX_BYTES + 1]; /* only bodies with the same key can be joined */
    size_t n_rows;
};

/* True if this complete body can be joined. A body without rows cannot. */
bool batch_body_joins(const struct batch_body *body, struct batch_header *ret_header);
/* True if no row leaves this column, which holds a time, to its default. The body must be one that
 * batch_body_joins or values_join has accepted, with that header. */
bool batch_body_fills(const struct batch_body *body, const struct batch_header *header,
                      const char *column);
/* True if, with this setting, a row may get a default although batch_body_fills is true. */
bool batch_setting_hides_defaults(const char *name, const char *value);

#endif
