/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the Data packets of a small INSERT, to count their rows or to batch them. It knows only the
 * types that format/batch_binary.h can measure. So WIRE_BAD does not mean that the packet is wrong:
 * leave it to ClickHouse. Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_NATIVE_CLIENT_ROWS_H
#define CHXA_NATIVE_CLIENT_ROWS_H

#include "format/batch_body.h"
#include "native/wire.h"

struct rows_form {
    uint64_t revision;
    bool is_compressed;
    const struct batch_column *columns; /* that each block must have, in this order; NULL: any */
    size_t n_columns;
};

/* Reads one packet, and returns its number of rows; 0 for the packet that ends them. On WIRE_OK, it
 * appends the block to `native` in the format Native. wire->bytes_max also limits that buffer. */
uint64_t client_rows_read(struct wire *wire, const struct rows_form *form, struct buf *native);

/* Reads all packets of an INSERT in that way, and returns their rows. Returns 0 if it cannot read
 * them. */
uint64_t client_rows_read_all(struct wire wire, const struct rows_form *form, struct buf *native);

#endif
