/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the name of a ClickHouse type, as far as it decides the length of a value in RowBinary and
 * Native. Pure; any thread.
 */
#ifndef CHXA_FORMAT_BINARY_TYPE_H
#define CHXA_FORMAT_BINARY_TYPE_H

#include <stdbool.h>
#include <stddef.h>

enum binary_kind {
    BINARY_FIXED, /* `bytes` bytes, at least one */
    BINARY_STRING,
    BINARY_NULLABLE, /* this and the next two have one element */
    BINARY_ARRAY,    /* a Map is an array of tuples */
    BINARY_LOW_CARDINALITY,
    BINARY_TUPLE, /* has one or more elements */
};

/* Types are stored in a row, and each is followed by its elements. */
struct binary_type {
    enum binary_kind kind;
    size_t bytes;
    size_t span; /* the number of entries for this type, with all of its elements */
};

/* Zero-initialise it; free() `all`. */
struct binary_types {
    struct binary_type *all;
    size_t n;
};

/* Appends a type. False: the length of its values is not known (JSON, Dynamic, Variant,
 * AggregateFunction …), or it is nested too deeply; `types` can then only be freed. */
bool binary_types_add(struct binary_types *types, const char *name, size_t len);

#endif
