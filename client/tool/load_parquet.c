/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_parquet.h. A file is "PAR1", the data, the footer, its length in 4 bytes, and "PAR1".
 * Field 2 of the footer is the schema: a tree, as a list in which each node precedes its children.
 */
#include "load_parquet.h"

#include "load_bytes.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FOOTER_BYTES_MAX ((size_t)16 << 20) /* the schema is at its start */
#define DEPTH_MAX        32U

enum thrift_type {
    THRIFT_STOP,
    THRIFT_TRUE,
    THRIFT_FALSE,
    THRIFT_BYTE,
    THRIFT_I16,
    THRIFT_I32,
    THRIFT_I64,
    THRIFT_DOUBLE,
    THRIFT_BINARY,
    THRIFT_LIST,
    THRIFT_SET,
    THRIFT_MAP,
    THRIFT_STRUCT
};

enum { FOOTER_SCHEMA = 2, NODE_NAME = 4, NODE_CHILDREN = 5 };

/* After an error, every read gives 0. */
struct thrift {
    const unsigned char *at, *end;
    bool is_bad;
};

static const unsigned char *take(struct thrift *thrift, uint64_t n)
{
    thrift->is_bad = thrift->is_bad || n > (uint64_t)(thrift->end - thrift->at);
    if (thrift->is_bad)
        return NULL;
    thrift->at += n;
    return thrift->at - n;
}

static unsigned read_byte(struct thrift *thrift)
{
    const unsigned char *byte = take(thrift, 1);
    return byte ? *byte : 0;
}

static uint64_t read_varint(struct thrift *thrift)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        unsigned byte = read_byte(thrift);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return number;
    }
    thrift->is_bad = true;
    return 0;
}

/* Returns the type of a struct's next field, and updates its id. Ids are not negative. */
static unsigned read_field(struct thrift *thrift, uint64_t *id)
{
    unsigned byte = read_byte(thrift);
    if (byte)
        *id = byte >> 4 ? *id + (byte >> 4) : read_varint(thrift) >> 1;
    return byte & 0x0f;
}

static uint64_t read_list(struct thrift *thrift, unsigned *ret_type)
{
    unsigned byte = read_byte(thrift);
    *ret_type = byte & 0x0f;
    return byte >> 4 == 15 ? read_varint(thrift) : byte >> 4;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
static void skip(struct thrift *thrift, unsigned type, unsigned depth)
{
    uint64_t id = 0;
    unsigned inner = 0;
    /* No structure before the end of the schema has a map. */
    thrift->is_bad |= depth > DEPTH_MAX || !type || type == THRIFT_MAP || type > THRIFT_STRUCT;
    if (thrift->is_bad)
        return;
    if (type == THRIFT_BYTE || type == THRIFT_DOUBLE) {
        take(thrift, type == THRIFT_BYTE ? 1 : 8);
    } else if (type >= THRIFT_I16 && type <= THRIFT_I64) {
        read_varint(thrift);
    } else if (type == THRIFT_BINARY) {
        take(thrift, read_varint(thrift));
    } else if (type == THRIFT_LIST || type == THRIFT_SET) {
        for (uint64_t n = read_list(thrift, &inner); n > 0 && !thrift->is_bad; n--)
            skip(thrift, inner <= THRIFT_FALSE ? THRIFT_BYTE : inner, depth + 1);
    } else if (type == THRIFT_STRUCT) {
        while ((inner = read_field(thrift, &id)) != THRIFT_STOP)
            skip(thrift, inner, depth + 1);
    }
}

/* Returns the node's number of children. */
static uint64_t read_node(struct thrift *thrift, const char **ret_name)
{
    uint64_t id = 0, children = 0;
    *ret_name = "";
    for (unsigned type; (type = read_field(thrift, &id)) != THRIFT_STOP;) {
        if (id == NODE_NAME && type == THRIFT_BINARY) {
            uint64_t len = read_varint(thrift);
            const unsigned char *name = take(thrift, len);
            *ret_name = name ? tool_printf("%.*s", (int)len, (const char *)name) : "";
        } else if (id == NODE_CHILDREN && type == THRIFT_I32) {
            children = read_varint(thrift) >> 1 & UINT32_MAX;
        } else {
            skip(thrift, type, 0);
        }
    }
    return children;
}

bool load_parquet_names(const unsigned char *footer, size_t len, struct tool_list *names)
{
    struct thrift thrift = {footer, footer + len, false};
    uint64_t id = 0, below = 0; /* nodes still to come below the last top-level one */
    unsigned type;
    while ((type = read_field(&thrift, &id)) != THRIFT_STOP && id != FOOTER_SCHEMA)
        skip(&thrift, type, 0);
    if (type != THRIFT_LIST)
        return false;
    uint64_t n = read_list(&thrift, &type);
    for (uint64_t i = 0; i < n && type == THRIFT_STRUCT && !thrift.is_bad; i++) {
        const char *name;
        uint64_t children = read_node(&thrift, &name);
        if (i > 0 && below == 0)
            tool_list_add(names, name);
        below = i == 0 ? 0 : below - (below > 0) + children;
    }
    return !thrift.is_bad && type == THRIFT_STRUCT;
}

static bool read_names(int fd, off_t from, uint64_t size, struct tool_list *names,
                       struct load_fault *fault)
{
    unsigned char head[4], tail[8];
    if (pread(fd, head, 4, from) != 4 || memcmp(head, "PAR", 3) != 0)
        return load_refuse(fault, 0, "a download may have failed, or --format must name another",
                           "it is not a Parquet file");
    if (size < 12 || pread(fd, tail, 8, from + (off_t)size - 8) != 8 ||
        memcmp(tail + 4, "PAR1", 4) != 0)
        return load_refuse(fault, 0, NULL, "the Parquet file is cut short, or encrypted");
    size_t whole = tail[0] | (size_t)tail[1] << 8 | (size_t)tail[2] << 16 | (size_t)tail[3] << 24;
    size_t len = whole < FOOTER_BYTES_MAX ? whole : FOOTER_BYTES_MAX;
    unsigned char *footer = load_checked(malloc(len + 1));
    bool is_good = whole <= size - 12 &&
                   pread(fd, footer, len, from + (off_t)(size - 8 - whole)) == (ssize_t)len &&
                   load_parquet_names(footer, len, names);
    free(footer);
    return is_good || load_refuse(fault, 0, NULL, "the footer of the Parquet file is damaged");
}

bool load_parquet_check(const struct load_table *table, int fd, off_t from, uint64_t size,
                        bool *ret_ignores_case, struct load_fault *fault)
{
    struct tool_list names = {0};
    if (!read_names(fd, from, size, &names, fault))
        return false;
    enum load_match *best = tool_alloc(table->n_columns * sizeof *best);
    const char *unknown = NULL;
    for (size_t i = 0; i < names.n; i++) {
        enum load_match match;
        size_t column = load_table_find(table, names.items[i], &match);
        bool is_known = match >= LOAD_MATCH_CASE; /* ClickHouse can ignore the case, and no more */
        if (is_known && match > best[column])
            best[column] = match;
        for (size_t j = 0; j < table->n_expected && match == LOAD_MATCH_NONE; j++)
            if (load_column_is_within(&table->columns[j], names.items[i])) {
                best[j] = LOAD_MATCH_EXACT;
                is_known = true;
            }
        if (!is_known && unknown == NULL && strncmp(names.items[i], "__index_level_", 14) != 0)
            unknown = names.items[i];
    }
    const struct load_column *missing = NULL;
    bool any = false;
    *ret_ignores_case = false;
    for (size_t i = table->n_expected; i > 0; i--) {
        missing = best[i - 1] ? missing : &table->columns[i - 1];
        any = any || best[i - 1];
        *ret_ignores_case = *ret_ignores_case || best[i - 1] == LOAD_MATCH_CASE;
    }
    if (!any)
        return load_table_refuse_names(table, "the file has", names.n ? names.items[0] : "", 0,
                                       "Rename the file's columns", fault);
    return unknown == NULL || load_table_allow_unknown(table, unknown, missing, 0, "", fault);
}
