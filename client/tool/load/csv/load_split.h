/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts one record of CSV or TSV into its fields, as ClickHouse would. Copies nothing.
 */
#ifndef CHXA_TOOL_LOAD_SPLIT_H
#define CHXA_TOOL_LOAD_SPLIT_H

#include "client/tool/load/input/load_bytes.h"

#define LOAD_FIELDS_MAX 100000U

enum load_quoting {
    LOAD_QUOTES,      /* CSV: "a ""b""" */
    LOAD_BACKSLASHES, /* CSV as from Spark and MySQL: "a \"b\"" */
    LOAD_BOTH_QUOTES, /* CSV: also 'a' */
    LOAD_NO_QUOTES,   /* CSV in which a quote is a character like others */
    LOAD_ESCAPES,     /* TSV: a\tb */
    LOAD_NO_ESCAPES   /* raw TSV */
};

struct load_dialect {
    char delimiter;
    enum load_quoting quoting;
    bool cr_is_data; /* a CR without LF does not end a line */
};

struct load_field {
    const char *at; /* inside the quotes, if any; escapes and doubled quotes are still there */
    uint32_t len;
    char quote;       /* or 0 */
    bool is_high;     /* it has bytes that are not ASCII */
    bool has_escapes; /* a backslash in TSV, a doubled or escaped quote in CSV */
};

/* Starts zeroed, and is used again for each record. Free `fields`. */
struct load_record {
    struct load_field *fields;
    size_t n, room;
    const char *next;  /* the start of the next record */
    uint64_t lines;    /* line ends in it, with its own */
    bool has_own_end;  /* ClickHouse understands its line end */
    const char *quote; /* after a fault: the quote that opened the field */
};

enum load_split {
    LOAD_SPLIT_DONE,
    LOAD_SPLIT_MORE,        /* the text ends within the record */
    LOAD_SPLIT_OPEN_QUOTE,  /* the file ends within quotes */
    LOAD_SPLIT_AFTER_QUOTE, /* text follows a closing quote; `next` points to it */
    LOAD_SPLIT_TOO_WIDE     /* more than LOAD_FIELDS_MAX */
};

/* Splits the record at `at` into its fields. [at, end) is sealed (load_bytes.h). `ended`: it is the
 * rest of the file. */
enum load_split load_split(const struct load_dialect *dialect, const char *at, const char *end,
                           bool ended, struct load_record *record);

static inline bool load_dialect_is_tsv(const struct load_dialect *dialect)
{
    return dialect->quoting == LOAD_ESCAPES || dialect->quoting == LOAD_NO_ESCAPES;
}

/* True if the field has nothing but spaces. */
bool load_field_is_blank(const struct load_field *field);
/* The number of fields, without blank ones at the end. */
size_t load_record_width(const struct load_record *record);
/* The field as a name: trimmed and unescaped. The result is kept (tool.h). */
char *load_field_name(const struct load_field *field);

#endif
