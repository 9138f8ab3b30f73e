/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_binary.h. Every value takes at least one byte, so the time is linear in the body, and no
 * count in it can make us loop or allocate beyond that.
 */
#include "format/batch_binary.h"

#include "base/buf.h"
#include "format/binary_type.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* The longest type name that we read from a block. */
#define TYPE_BYTES_MAX 65536U

/* ---- bytes ---- */

struct reader {
    const unsigned char *at, *end;
    bool is_short; /* a read has failed for lack of bytes */
};

static struct reader reader_of(const struct batch_body *body)
{
    const unsigned char *data = (const unsigned char *)body->data;
    return (struct reader){data, data + body->len, false};
}

static size_t left(const struct reader *reader)
{
    return (size_t)(reader->end - reader->at);
}

static bool has(struct reader *reader, uint64_t bytes)
{
    reader->is_short = bytes > left(reader);
    return !reader->is_short;
}

/* Skips n items of that many bytes each. */
static bool skip(struct reader *reader, uint64_t n, size_t bytes)
{
    if (!has(reader, n) || !has(reader, n * bytes))
        return false;
    reader->at += n * bytes;
    return true;
}

/* Reads a LEB128 number of at most eight bytes. Servers disagree about longer ones. */
static bool take_count(struct reader *reader, uint64_t *ret_count)
{
    *ret_count = 0;
    for (unsigned shift = 0; shift < 56 && has(reader, 1); shift += 7) {
        unsigned char byte = *reader->at++;
        *ret_count |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

static bool take_uint64(struct reader *reader, uint64_t *ret_number)
{
    *ret_number = 0;
    if (!has(reader, sizeof *ret_number))
        return false;
    for (unsigned shift = 0; shift < 64; shift += 8)
        *ret_number |= (uint64_t)*reader->at++ << shift;
    return true;
}

/* Reads a byte that must be 0 or 1. */
static bool take_flag(struct reader *reader, bool *ret_flag)
{
    if (!has(reader, 1) || *reader->at > 1)
        return false;
    *ret_flag = *reader->at++;
    return true;
}

static bool skip_string(struct reader *reader)
{
    uint64_t len;
    return take_count(reader, &len) && skip(reader, len, 1);
}

static bool take_string(struct reader *reader, const char **ret_text, size_t *ret_len)
{
    uint64_t len;
    if (!take_count(reader, &len))
        return false;
    *ret_text = (const char *)reader->at;
    *ret_len = len;
    return skip(reader, len, 1);
}

/* ---- RowBinary ---- */

static bool skip_value(struct reader *reader, const struct binary_type *type)
{
    const struct binary_type *element = type + 1;
    uint64_t n;
    bool is_null;
    switch (type->kind) {
    case BINARY_FIXED:
        return skip(reader, 1, type->bytes);
    case BINARY_STRING:
        return skip_string(reader);
    case BINARY_NULLABLE:
        return take_flag(reader, &is_null) && (is_null || skip_value(reader, element));
    case BINARY_LOW_CARDINALITY:
        return skip_value(reader, element);
    case BINARY_ARRAY:
        if (!take_count(reader, &n))
            return false;
        while (n > 0 && skip_value(reader, element))
            n--;
        return n == 0;
    case BINARY_TUPLE:
        for (; element < type + type->span; element += element->span)
            if (!skip_value(reader, element))
                return false;
        return true;
    }
    return false;
}

static bool add_column(struct binary_types *types, const struct batch_column *column)
{
    return column->type && binary_types_add(types, column->type, column->type_len);
}

/* Returns the column with that name, or NULL. The search starts at `first`, because a header
 * usually has the columns in their order. */
static const struct batch_column *find_column(const struct batch_body *body, size_t first,
                                              const char *name, size_t len)
{
    for (size_t i = 0; i < body->n_columns; i++) {
        const struct batch_column *column = &body->columns[(first + i) % body->n_columns];
        if (strlen(column->name) == len && memcmp(column->name, name, len) == 0)
            return column;
    }
    return NULL;
}

/* Reads the header, and appends the table's type for each column that it names. The header's own
 * types are skipped: ClickHouse uses the table's, or refuses a header that has other ones. */
static bool read_header(struct reader *reader, const struct batch_body *body, bool has_types,
                        struct binary_types *types)
{
    uint64_t n;
    if (!take_count(reader, &n) || n > body->n_columns)
        return false;
    for (size_t i = 0; i < n; i++) {
        const char *name;
        size_t len;
        if (!take_string(reader, &name, &len))
            return false;
        const struct batch_column *column = find_column(body, i, name, len);
        if (column == NULL || !add_column(types, column))
            return false;
    }
    for (size_t i = 0; has_types && i < n; i++)
        if (!skip_string(reader))
            return false;
    return true;
}

/* Skips one row. Also fails if the row leaves out the column at the place `needed`. */
static bool skip_row(struct reader *reader, const struct binary_types *types, bool has_defaults,
                     size_t needed)
{
    for (size_t i = 0, place = 0; i < types->n; i += types->all[i].span, place++) {
        bool is_default = false;
        if ((has_defaults && !take_flag(reader, &is_default)) ||
            (is_default ? place == needed : !skip_value(reader, &types->all[i])))
            return false;
    }
    return true;
}

static bool skip_rows(const struct batch_body *body, enum row_binary kind, size_t needed,
                      struct batch_header *header)
{
    struct reader reader = reader_of(body);
    struct binary_types types = {0};
    bool good = true;
    if (kind == ROW_BINARY_NAMES || kind == ROW_BINARY_NAMES_AND_TYPES)
        good = read_header(&reader, body, kind == ROW_BINARY_NAMES_AND_TYPES, &types);
    else
        for (size_t i = 0; good && i < body->n_columns; i++)
            good = add_column(&types, &body->columns[i]);
    header->bytes = body->len - left(&reader);
    good = good && types.n > 0 && left(&reader) > 0;
    for (; good && left(&reader); header->n_rows++)
        good = skip_row(&reader, &types, kind == ROW_BINARY_DEFAULTS, needed);
    free(types.all);
    return good;
}

bool row_binary_joins(const struct batch_body *body, enum row_binary kind,
                      struct batch_header *header)
{
    return skip_rows(body, kind, SIZE_MAX, header);
}

bool row_binary_fills(const struct batch_body *body, enum row_binary kind, size_t place)
{
    if (kind == ROW_BINARY_PLAIN)
        return true;
    if (kind == ROW_BINARY_DEFAULTS)
        return skip_rows(body, kind, place, &(struct batch_header){0});
    struct reader reader = reader_of(body);
    const char *name;
    size_t len;
    uint64_t n = 0;
    for (take_count(&reader, &n); n > 0 && take_string(&reader, &name, &len); n--)
        if (find_column(body, place, name, len) == &body->columns[place])
            return true;
    return false;
}

/* ---- Native ---- */

/* In the word before a LowCardinality column's data. Its lowest byte is the indexes' width. */
#define SHARED_DICTIONARY 0x100U
#define OWN_DICTIONARY    0x200U

static bool skip_column(struct reader *reader, const struct binary_type *type, uint64_t n);

/* Skips a LowCardinality column: a dictionary without NULL, then an index for each of n values. */
static bool skip_low_cardinality(struct reader *reader, const struct binary_type *keys, uint64_t n)
{
    uint64_t flags, n_keys, n_indexes;
    keys += keys->kind == BINARY_NULLABLE;
    return (keys->kind == BINARY_FIXED || keys->kind == BINARY_STRING) &&
           take_uint64(reader, &flags) &&
           (flags & (SHARED_DICTIONARY | OWN_DICTIONARY)) == OWN_DICTIONARY &&
           (flags & 0xff) <= 3 && take_uint64(reader, &n_keys) &&
           skip_column(reader, keys, n_keys) && take_uint64(reader, &n_indexes) && n_indexes == n &&
           skip(reader, n, (size_t)1 << (flags & 0xff));
}

static bool skip_column(struct reader *reader, const struct binary_type *type, uint64_t n)
{
    const struct binary_type *element = type + 1;
    uint64_t n_elements;
    if (n == 0)
        return true;
    switch (type->kind) {
    case BINARY_FIXED:
        return skip(reader, n, type->bytes);
    case BINARY_STRING:
        while (n > 0 && skip_string(reader))
            n--;
        return n == 0;
    case BINARY_NULLABLE:
        return skip(reader, n, 1) && skip_column(reader, element, n);
    case BINARY_LOW_CARDINALITY:
        return skip_low_cardinality(reader, element, n);
    case BINARY_ARRAY: /* where each array ends, then all elements */
        return skip(reader, n - 1, sizeof n_elements) && take_uint64(reader, &n_elements) &&
               skip_column(reader, element, n_elements);
    case BINARY_TUPLE:
        for (; element < type + type->span; element += element->span)
            if (!skip_column(reader, element, n))
                return false;
        return true;
    }
    return false;
}

/* Skips the versions at the start of a column, one for each LowCardinality in its type. */
static bool skip_versions(struct reader *reader, const struct binary_types *types)
{
    uint64_t version;
    for (size_t i = 0; i < types->n; i++)
        if (types->all[i].kind == BINARY_LOW_CARDINALITY &&
            !(take_uint64(reader, &version) && version == 1))
            return false;
    return true;
}

static bool skip_column_of(struct reader *reader, const char *type, size_t len, uint64_t n_rows)
{
    struct binary_types types = {0};
    bool good = len <= TYPE_BYTES_MAX && binary_types_add(&types, type, len) &&
                skip_versions(reader, &types) && skip_column(reader, types.all, n_rows);
    free(types.all);
    return good;
}

size_t native_column_bytes(const char *type, size_t type_len, uint64_t n_rows, const char *data,
                           size_t len)
{
    struct reader reader = reader_of(&(struct batch_body){.data = data, .len = len});
    if (skip_column_of(&reader, type, type_len, n_rows))
        return len - left(&reader);
    return reader.is_short ? len + 1 : 0;
}

/* Skips one block, and appends its columns' names and types to `columns`. */
static bool skip_block(struct reader *reader, struct buf *columns, size_t *total_rows)
{
    uint64_t n_columns, n_rows = 0;
    bool good = take_count(reader, &n_columns) && take_count(reader, &n_rows) && n_columns > 0 &&
                n_rows > 0;
    *total_rows += n_rows;
    for (; good && n_columns > 0; n_columns--) {
        const unsigned char *begin = reader->at;
        const char *type;
        size_t len;
        good = skip_string(reader) && take_string(reader, &type, &len) &&
               buf_append(columns, begin, (size_t)(reader->at - begin)) &&
               skip_column_of(reader, type, len, n_rows);
    }
    return good;
}

bool native_joins(const struct batch_body *body, struct batch_header *header)
{
    struct reader reader = reader_of(body);
    struct buf first = {0};
    bool good = skip_block(&reader, &first, &header->n_rows);
    while (good && left(&reader)) {
        struct buf next = {0};
        good = skip_block(&reader, &next, &header->n_rows) && next.len == first.len &&
               memcmp(next.data, first.data, first.len) == 0;
        buf_clear(&next);
    }
    if (good)
        hash_of(first.data, first.len, header->key);
    buf_clear(&first);
    return good;
}

bool native_fills(const struct batch_body *body, const char *column)
{
    struct reader reader = reader_of(body);
    struct buf columns = {0};
    const char *name, *type;
    size_t name_len, type_len;
    bool is_whole = skip_block(&reader, &columns, &(size_t){0}), fills = false;
    reader = reader_of(&(struct batch_body){.data = buf_str(&columns), .len = columns.len});
    while (is_whole && take_string(&reader, &name, &name_len) &&
           take_string(&reader, &type, &type_len))
        if (name_len == strlen(column) && memcmp(name, column, name_len) == 0)
            fills = memmem(type, type_len, "Nullable", strlen("Nullable")) == NULL;
    buf_clear(&columns);
    return fills;
}
