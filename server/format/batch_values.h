/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether the rows of a VALUES clause can join those of other writes (see batch_body.h).
 * Pure; any thread.
 *
 * ClickHouse reads plain literals of the column's type directly. Anything else is an expression.
 * After the first expression in a column, newer servers also read the following rows differently,
 * such as a Decimal as a Float64. So every value must certainly be a plain literal, and the body
 * must have no comments, no semicolon and no comma after the last row.
 */
#ifndef CHXA_CORE_BATCH_VALUES_H
#define CHXA_CORE_BATCH_VALUES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum values_kind {
    VALUES_OTHER, /* a type whose literals we cannot check */
    VALUES_INTEGER,
    VALUES_FLOAT,
    VALUES_DECIMAL,
    VALUES_BOOL,
    VALUES_STRING,
    VALUES_DATE,
    VALUES_TIME,
    VALUES_UUID,
};

/* The properties of a column's type that the check needs. */
struct values_type {
    enum values_kind kind;
    bool is_nullable;
    bool is_signed;           /* integers only */
    uint64_t max;             /* integers only; a signed type's minimum is -max - 1 */
    unsigned whole, fraction; /* Decimal digits; fraction is also a time's precision */
};

/* type: as in system.columns, not NUL-terminated. */
struct values_type values_type_of(const char *type, size_t len);

/* Counts the rows if the body consists of whole ones, each with n plain literals. Else returns 0. */
size_t values_join(const struct values_type *types, size_t n, const char *data, size_t len);

#endif
