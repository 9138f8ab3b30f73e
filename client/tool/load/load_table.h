/* SPDX-License-Identifier: Apache-2.0
 *
 * What a load knows about its target: the columns, and the settings that ClickHouse reads with.
 * Pure, except that it allocates kept memory (tool.h). load_target.c fills it.
 */
#ifndef CHXA_TOOL_LOAD_TABLE_H
#define CHXA_TOOL_LOAD_TABLE_H

#include "load_fault.h"

#include <jansson.h>
#include <stddef.h>

#define LOAD_NO_COLUMN SIZE_MAX

/* Types, as far as they are checked differently. */
enum load_kind {
    LOAD_TEXT,  /* must be UTF-8, and nothing else: String, JSON … */
    LOAD_BYTES, /* anything: FixedString, AggregateFunction */
    LOAD_INTEGER,
    LOAD_REAL,
    LOAD_DATE,
    LOAD_TIME,
    LOAD_UUID,
    LOAD_BOOL,
    LOAD_ENUM,
    LOAD_NESTED, /* it has parts */
    LOAD_OTHER   /* IPv4, Time …: ClickHouse refuses what is wrong */
};

/* True if any string is a value of this kind, even an empty one. */
static inline bool load_kind_is_free(enum load_kind kind)
{
    return kind <= LOAD_BYTES;
}

/* True for numbers, dates, times and UUIDs. No name is such a value, so such a column tells a row
 * from a header. */
static inline bool load_kind_is_telling(enum load_kind kind)
{
    return kind >= LOAD_INTEGER && kind <= LOAD_UUID;
}

enum load_shape {
    LOAD_ARRAY,
    LOAD_MAP,
    LOAD_TUPLE,
    LOAD_RECORD, /* a tuple whose elements have names */
    LOAD_GROUP   /* no column itself: `a` for the columns `a.b` and `a.c` */
};

/* How an INSERT treats a column. */
enum load_role {
    LOAD_EXPECTED, /* a file without a header has it */
    LOAD_OPTIONAL, /* EPHEMERAL: written only if a header names it */
    LOAD_IGNORED   /* MATERIALIZED, ALIAS, or not in the list of --query */
};

struct load_column {
    const char *name, *type;
    size_t name_len;
    const char *definition; /* "DEFAULT 1", or "" */
    enum load_role role;
    enum load_kind kind;
    bool is_nullable, is_string, is_signed;
    bool is_binary;   /* it need not be UTF-8 */
    bool has_default; /* of its own */
    bool lacks_zero;  /* it is, or has, an Enum that cannot be read if ClickHouse fills in a 0 */
    bool is_opaque;   /* no part needs a check */
    bool is_wide;     /* Date32, DateTime64 */
    bool is_decimal;
    unsigned scale;   /* digits after the second, or after a Decimal's point */
    unsigned bits;    /* of an integer */
    const char *most; /* its largest value, or that of 64 bits */
    size_t most_digits;
    uint32_t first_day, last_day; /* as in 19700101 */
    const char *zone;             /* of a DateTime; NULL: UTC */
    const char *folded;           /* the name as load_table_find compares it */
    const char *constant;         /* its default, if that is a plain number or string; or NULL */
    struct load_label *labels;    /* of an Enum */
    size_t n_labels;
    enum load_shape shape;
    struct load_table *parts; /* the elements' names and types */
};

static inline bool load_column_needs_utf8(const struct load_column *column)
{
    return !column->is_binary && column->kind != LOAD_BYTES && !load_kind_is_telling(column->kind);
}

enum load_date_order { LOAD_ORDER_UNKNOWN, LOAD_DAY_FIRST, LOAD_MONTH_FIRST };

struct load_table {
    const char *name; /* for messages */
    /* The expected columns come first, in the order of a file without a header. */
    struct load_column *columns;
    size_t n_columns, n_expected;
    json_t *by_folded; /* lists the indexes of columns; empty until load_table_find needs it */
    struct load_column *groups;
    size_t n_groups;
    bool is_old;        /* ClickHouse 18: it reads dates without looking at their characters */
    bool has_all_years; /* from 26.7 on, a DateTime64 holds the years 0 to 9999 */
    /* Before 26.3, best_effort reads 1969-12-31 23:59:58.25 as 23:59:57.75. */
    bool mirrors_fractions;
    const char *zone; /* of times in a column without one; NULL: UTC */
    json_t *settings; /* the server's, by name */
    json_t *given;    /* the user's, by name */
};

/* Adds a column, in the terms of system.columns. Set is_old first. */
void load_table_add(struct load_table *table, const char *name, const char *type,
                    const char *default_kind, const char *default_expression);
/* Makes these the only columns that are written, in this order. Returns NULL, or a name that is
 * not a writable column. */
const char *load_table_restrict(struct load_table *table, const char *const *names, size_t n);

/* The user's value, else the server's. NULL if the server has no such setting. */
const char *load_table_setting(const struct load_table *table, const char *name);
/* The user's value, or NULL. */
const char *load_table_given(const struct load_table *table, const char *name);
/* True unless the value is NULL, "0" or "false". */
bool load_setting_is_on(const char *value);

/* From worst to best. */
enum load_match {
    LOAD_MATCH_NONE,
    LOAD_MATCH_LOOSE, /* apart from case, spaces, '_' and '-': "Order ID" is order_id */
    LOAD_MATCH_CASE,  /* apart from case */
    LOAD_MATCH_EXACT
};

/* Finds the one column that a name means best, or returns LOAD_NO_COLUMN. */
size_t load_table_find(const struct load_table *table, const char *name,
                       enum load_match *ret_match);
/* The group of the columns `name.…`, or NULL. */
const struct load_column *load_table_group(const struct load_table *table, const char *name);
/* True if the column is a part of this field: `a.b` of a. */
bool load_column_is_within(const struct load_column *column, const char *name);

/* Refuses a file in which no name is a column. `what` is "the header names", "the keys name" … */
bool load_table_refuse_names(const struct load_table *table, const char *what, const char *example,
                             uint64_t line, const char *advice, struct load_fault *fault);
/*
 * Judges a name that is no column. `missing` is an expected column that the file lacks, or NULL.
 * Either alone is fine; together they look like a renamed column. The user's
 * input_format_skip_unknown_fields overrides this. `advice` is added to the usual one.
 */
bool load_table_allow_unknown(const struct load_table *table, const char *unknown,
                              const struct load_column *missing, uint64_t line, const char *advice,
                              struct load_fault *fault);

#endif
