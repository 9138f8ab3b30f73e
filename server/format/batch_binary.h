/* SPDX-License-Identifier: Apache-2.0
 *
 * batch_body_joins for RowBinary and Native. Nothing in these formats marks the end of a row, so the
 * next body would complete a truncated one. We therefore walk over every value, and join only a
 * body that ends where a row or a block ends. Pure; any thread.
 */
#ifndef CHXA_FORMAT_BATCH_BINARY_H
#define CHXA_FORMAT_BATCH_BINARY_H

#include "format/batch_body.h"

#include <stdint.h>

/* What RowBinary has besides the values. */
enum row_binary {
    ROW_BINARY_PLAIN,
    ROW_BINARY_NAMES,
    ROW_BINARY_NAMES_AND_TYPES,
    ROW_BINARY_DEFAULTS, /* a byte before each value says whether it is left out */
};

/* True if the body has one or more whole rows. Sets the header's `bytes` and `n_rows`. */
bool row_binary_joins(const struct batch_body *body, enum row_binary kind,
                      struct batch_header *header);
/* True if each row of such a body has a value for body->columns[place]. */
bool row_binary_fills(const struct batch_body *body, enum row_binary kind, size_t place);

/* True if the body has one or more whole blocks, all with the same columns and with rows. (An
 * empty block ends the input.) The header's key is a hash of the columns' names and types. */
bool native_joins(const struct batch_body *body, struct batch_header *header);
/* True if the first block has this column, with a type that has no NULL. */
bool native_fills(const struct batch_body *body, const char *column);

/* Returns the length of a column of Native that has n_rows (> 0) values and begins at `data`. It
 * returns len + 1 if the column goes on beyond len, and 0 if it cannot be measured. */
size_t native_column_bytes(const char *type, size_t type_len, uint64_t n_rows, const char *data,
                           size_t len);

#endif
