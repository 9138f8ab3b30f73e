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
    unsigned scale;    /* digits after the point, or after the second */
    bool is_unsigned, is_repeated;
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
    const char *text;  /* of LOAD_FIELD_TEXT, in the footer; else NULL */
    size_t text_len;
    bool is_null;
    bool is_rounded; /* it has too many digits to tell whether it is whole */
    uint64_t first_row, last_row;
};

/* Returns false to stop. */
typedef bool load_extreme_fn(void *context, const struct load_extreme *extreme);

/* `bytes` may be only the start of the footer. False if the schema is malformed. */
bool load_footer_read(const unsigned char *bytes, size_t len, struct load_footer *ret_footer);
/* The value of a key in the file's metadata, kept (tool.h); or NULL. */
const char *load_footer_note(const struct load_footer *footer, const char *key);
/* Visits the extremes of numbers, dates, times and short texts, and a NULL if there is one, as far as the writer has noted them and they can
 * be read. False if `visit` has stopped it. */
bool load_footer_visit(const struct load_footer *footer, load_extreme_fn *visit, void *context);

#endif
