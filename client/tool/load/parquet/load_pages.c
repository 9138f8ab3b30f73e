/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_pages.h. A page is a header, the levels that say where lists begin and NULLs stand, and
 * the values. In version 1 the levels are compressed too, and each kind begins with its length.
 */
#include "load_pages.h"

#include "client/tool/load/input/load_bytes.h"
#include "load_codec.h"
#include "load_delta.h"
#include "load_levels.h"

#include <endian.h>
#include <stdlib.h>
#include <unistd.h>

#define HEADER_BYTES_MAX 16384U
#define VALUE_BYTES_MAX  32U /* of a Decimal */
#define PAGE_BYTES_MAX   ((size_t)256 << 20)

struct reader {
    const struct load_footer *footer;
    const struct load_chunk *chunk;
    load_extreme_fn *visit;
    void *context;
    bool wants_nulls;
};

/* What follows the levels of a page. */
struct values {
    const unsigned char *at, *end;
    uint64_t most; /* a writer's padding may follow them */
    size_t width;  /* 0: it varies */
};

static bool visit_value(const struct reader *reader, const void *at, size_t len)
{
    const struct load_chunk *chunk = reader->chunk;
    struct load_extreme value = {
        .field = chunk->field, .first_row = chunk->first_row, .last_row = chunk->last_row};
    bool counts = load_footer_decode(&reader->footer->fields[chunk->field], at, len, &value);
    return !(counts || value.text) || reader->visit(reader->context, &value);
}

/* Visits values in the plain encoding, where a value without a fixed width begins with its
 * length. */
static enum load_pages_end visit_plain(const struct reader *reader, struct values values)
{
    for (size_t len = values.width; values.most > 0; values.most--, values.at += len) {
        uint32_t own;
        if (values.width == 0) {
            if ((size_t)(values.end - values.at) < sizeof own)
                break;
            memcpy(&own, values.at, sizeof own);
            values.at += sizeof own;
            len = le32toh(own);
        }
        if (len > (size_t)(values.end - values.at))
            break;
        if (!visit_value(reader, values.at, len))
            return LOAD_PAGES_STOPPED;
    }
    return LOAD_PAGES_DONE;
}

/* Visits values that are split by byte: the first bytes of all values come first, then the second
 * ones, and so on. */
static enum load_pages_end visit_split(const struct reader *reader, struct values values)
{
    unsigned char value[VALUE_BYTES_MAX];
    if (values.width == 0 || values.width > sizeof value)
        return LOAD_PAGES_ENCODED;
    size_t n = (size_t)(values.end - values.at) / values.width;
    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < values.width; j++)
            value[j] = values.at[j * n + i];
        if (!visit_value(reader, value, values.width))
            return LOAD_PAGES_STOPPED;
    }
    return LOAD_PAGES_DONE;
}

static enum load_pages_end visit_deltas(const struct reader *reader, struct values values)
{
    struct load_delta delta = load_delta_open(values.at, values.end, values.most);
    delta.is_bad |= values.width > sizeof delta.value;
    while (load_delta_next(&delta))
        if (!visit_value(reader, &(uint64_t){htole64(delta.value)}, values.width))
            return LOAD_PAGES_STOPPED;
    return delta.is_bad ? LOAD_PAGES_ENCODED : LOAD_PAGES_DONE;
}

/* Visits values whose lengths all come before their bytes. With has_prefixes, the lengths follow
 * the number of bytes that each value shares with the one before it. */
static enum load_pages_end visit_suffixes(const struct reader *reader, struct values values,
                                          bool has_prefixes)
{
    struct load_delta prefixes = load_delta_open(values.at, values.end, values.most);
    struct load_delta lengths =
        has_prefixes ? load_delta_open(load_delta_end(prefixes), values.end, values.most)
                     : prefixes;
    const unsigned char *at = load_delta_end(lengths);
    unsigned char *value = load_checked(calloc((size_t)(values.end - at) + 1, 1));
    bool goes_on = true;
    for (size_t len = 0; goes_on && load_delta_next(&lengths);) {
        size_t shared = has_prefixes && load_delta_next(&prefixes) ? (uint32_t)prefixes.value : 0;
        size_t own = (uint32_t)lengths.value;
        lengths.is_bad = prefixes.is_bad || shared > len || own > (size_t)(values.end - at);
        if (lengths.is_bad)
            break;
        memcpy(value + shared, at, own);
        at += own;
        len = shared + own;
        goes_on = visit_value(reader, value, len);
    }
    free(value);
    return !goes_on ? LOAD_PAGES_STOPPED : lengths.is_bad ? LOAD_PAGES_ENCODED : LOAD_PAGES_DONE;
}

static bool has_indexes(const struct load_page *page)
{
    return page->encoding == LOAD_PAGE_INDEXES || page->encoding == LOAD_PAGE_OLD_INDEXES;
}

/* Counts the page's values and NULLs from its levels, and moves values->at behind the levels of
 * version 1. outer: those of version 2. */
static bool read_levels(const struct load_page *page, const unsigned char *outer,
                        struct values *values, struct load_levels *levels)
{
    if (page->level_bytes > page->repeat_bytes)
        return load_levels_count(levels, outer + page->repeat_bytes,
                                 page->level_bytes - page->repeat_bytes, page->n_values);
    if (!page->has_inner_levels || levels->most == 0) {
        levels->n_values = page->n_values;
        return true;
    }
    uint32_t len = 0;
    for (unsigned kinds = levels->in_list ? 2 : 1; kinds > 0; kinds--) {
        size_t left = (size_t)(values->end - values->at);
        if (page->has_old_levels || left < sizeof len)
            return false;
        memcpy(&len, values->at, sizeof len);
        len = le32toh(len);
        if (len > left - sizeof len)
            return false;
        values->at += sizeof len + len;
    }
    return load_levels_count(levels, values->at - len, len, page->n_values);
}

static enum load_pages_end visit_values(const struct reader *reader, const struct load_page *page,
                                        const unsigned char *outer, struct values values)
{
    const struct load_chunk *chunk = reader->chunk;
    struct load_levels levels = load_levels_of(reader->footer, chunk->field);
    const struct load_extreme null = {.field = chunk->field,
                                      .is_null = true,
                                      .first_row = chunk->first_row,
                                      .last_row = chunk->last_row};
    if (!read_levels(page, outer, &values, &levels))
        return LOAD_PAGES_ENCODED;
    if (reader->wants_nulls && levels.n_nulls && !reader->visit(reader->context, &null))
        return LOAD_PAGES_STOPPED;
    if (levels.n_values == 0 || has_indexes(page))
        return LOAD_PAGES_DONE;
    values.most = page->encoding == LOAD_PAGE_PLAIN ? levels.n_values : page->n_values;
    values.width = load_footer_width(&reader->footer->fields[chunk->field]);
    switch (page->encoding) {
    case LOAD_PAGE_PLAIN:
        return visit_plain(reader, values);
    case LOAD_PAGE_SPLIT:
        return visit_split(reader, values);
    case LOAD_PAGE_DELTAS:
        return visit_deltas(reader, values);
    case LOAD_PAGE_LENGTHS:
    case LOAD_PAGE_SUFFIXES:
        return visit_suffixes(reader, values, page->encoding == LOAD_PAGE_SUFFIXES);
    default:
        return LOAD_PAGES_ENCODED;
    }
}

static enum load_pages_end visit_page(const struct reader *reader, const struct load_page *page,
                                      int fd, off_t at)
{
    if ((has_indexes(page) && !reader->wants_nulls) || page->n_values == 0 ||
        page->level_bytes > page->packed_bytes || page->level_bytes > page->bytes)
        return LOAD_PAGES_DONE;
    if (page->packed_bytes > PAGE_BYTES_MAX || page->bytes > PAGE_BYTES_MAX)
        return LOAD_PAGES_LARGE;
    size_t len = page->packed_bytes - page->level_bytes, size = page->bytes - page->level_bytes;
    unsigned char *packed = load_checked(malloc(page->packed_bytes + size + 1));
    unsigned char *bytes = packed + page->packed_bytes;
    unsigned codec = page->is_packed ? reader->chunk->codec : 0;
    bool is_read =
        pread(fd, packed, page->packed_bytes, at) == (ssize_t)page->packed_bytes &&
        (size == 0 || load_codec_expand(codec, packed + page->level_bytes, len, bytes, size));
    const struct values values = {.at = bytes, .end = bytes + size};
    enum load_pages_end end =
        is_read ? visit_values(reader, page, packed, values) : LOAD_PAGES_PACKED;
    free(packed);
    return end;
}

enum load_pages_end load_pages_visit(const struct load_source *source,
                                     const struct load_footer *footer,
                                     const struct load_chunk *chunk, bool wants_nulls,
                                     load_extreme_fn *visit, void *context)
{
    const struct reader reader = {footer, chunk, visit, context, wants_nulls};
    if (chunk->at > source->size || chunk->bytes > source->size - chunk->at)
        return LOAD_PAGES_DONE;
    for (uint64_t at = chunk->at; at < chunk->at + chunk->bytes && !load_interrupted;) {
        unsigned char header[HEADER_BYTES_MAX];
        struct load_page page;
        ssize_t n = pread(source->fd, header, sizeof header, source->from + (off_t)at);
        if (n <= 0 || !load_footer_page(header, (size_t)n, &page))
            return LOAD_PAGES_DONE;
        at += page.header_bytes;
        enum load_pages_end end = visit_page(&reader, &page, source->fd, source->from + (off_t)at);
        if (end != LOAD_PAGES_DONE)
            return end;
        at += page.packed_bytes;
    }
    return LOAD_PAGES_DONE;
}
