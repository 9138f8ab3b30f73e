/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the footer of a Parquet file: the tree of fields, and the least and greatest value that
 * each leaf has in each row group. The footer is the FileMetaData in Thrift's compact protocol.
 */
#ifndef CHXA_TOOL_LOAD_FOOTER_H
#define CHXA_TOOL_LOAD_FOOTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum load_field_kind {
    LOAD_FIELD_OTHER,
    LOAD_FIELD_NUMBER,
    LOAD_FIELD_DATE,
    LOAD_FIELD_TIME,
    LOAD_FIELD_TEXT
};

struct load_field {
    const char *name;
    size_t name_at, name_bytes; /* in the footer, with the length before it */
    enum load_field_kind kind;
    unsigned physical; /* Parquet's Type */
    unsigned length;   /* of a FIXED_LEN_BYTE_ARRAY */
    unsigned scale;    /* digits after the point, or after the second */
    bool is_unsigned, is_repeated, is_optional;
    bool is_float;
    size_t n_children; /* the first one is the next field */
    size_t next;       /* the field after all that are below this one */
};

/* Its memory is kept (tool.h). */
struct load_footer {
    const unsigned char *bytes;
    size_t len, schema_end;
    struct load_field *fields; /* each before its children; without the root */
    size_t n_fields;
};

/* A value that a field has in one of the rows from first_row to last_row, counted from 1. */
struct load_extreme {
    size_t field;
    long double value; /* a number, days, or seconds */
    const char *text;  /* of LOAD_FIELD_TEXT, in the footer or a page; else NULL */
    size_t text_len;
    bool is_null;
    size_t float_bytes; /* 0: it is no float */
    bool is_rounded;    /* it has too many digits to tell whether it is whole */
    uint64_t first_row, last_row;
};

/* Where a leaf has its values for these rows. */
struct load_chunk {
    size_t field;
    uint64_t at, bytes;
    unsigned codec;
    bool may_have_nulls;
    bool has_extremes; /* both are noted, and are finite */
    uint64_t first_row, last_row;
};

/* Parquet's Encoding. */
enum {
    LOAD_PAGE_PLAIN,
    LOAD_PAGE_OLD_INDEXES = 2,
    LOAD_PAGE_RUN_LENGTHS,
    LOAD_PAGE_DELTAS = 5,
    LOAD_PAGE_LENGTHS,
    LOAD_PAGE_SUFFIXES,
    LOAD_PAGE_INDEXES,
    LOAD_PAGE_SPLIT
};

/* The header of a page in a chunk. */
struct load_page {
    size_t header_bytes, packed_bytes, bytes;
    uint64_t level_bytes;  /* they begin the page, and are not compressed */
    uint64_t repeat_bytes; /* the first of those, which say where lists begin */
    bool has_inner_levels; /* the levels are compressed with the values */
    bool has_old_levels;   /* those have no length before them */
    bool is_packed;
    uint64_t encoding; /* LOAD_PAGE_…; a dictionary is plain */
    uint64_t n_values;
};

/* Returns false to stop. */
typedef bool load_extreme_fn(void *context, const struct load_extreme *extreme);
typedef bool load_chunk_fn(void *context, const struct load_chunk *chunk);

/* Reads the schema from the footer's bytes, which must outlive the result. False if it is
 * malformed. */
bool load_footer_read(const unsigned char *bytes, size_t len, struct load_footer *ret_footer);
/* The value of a key in the file's metadata, kept (tool.h); or NULL. */
const char *load_footer_note(const struct load_footer *footer, const char *key);
/* Visits the extremes of numbers, dates, times and short texts, and a NULL if there is one, as far as the writer has noted them and they can
 * be read. False if `visit` has stopped it. */
bool load_footer_visit(const struct load_footer *footer, load_extreme_fn *visit, void *context);
/* Visits the chunks of all leaves. False if `visit` has stopped it. */
bool load_footer_chunks(const struct load_footer *footer, load_chunk_fn *visit, void *context);
/* Reads the header of a page. False if these bytes do not begin with a whole one. */
bool load_footer_page(const unsigned char *bytes, size_t len, struct load_page *ret_page);
/* The bytes of each value, if they all have as many; else 0. */
size_t load_footer_width(const struct load_field *field);
/* Sets the extreme's value from its plain bytes. False if they are none, or NaN. */
bool load_footer_decode(const struct load_field *field, const unsigned char *at, size_t len,
                        struct load_extreme *extreme);

#endif
