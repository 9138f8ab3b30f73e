/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the rows of a CSV or TSV file, checks them, and writes them without a header in a form that
 * every ClickHouse version reads alike. A row that needs no change is copied as it is.
 */
#ifndef CHXA_TOOL_LOAD_CSV_H
#define CHXA_TOOL_LOAD_CSV_H

#include "client/tool/load/load_rows.h"
#include "client/tool/load/load_skips.h"
#include "client/tool/load/values/load_nested.h"
#include "load_strays.h"

struct load_csv_field {
    struct load_column column; /* of kind LOAD_BYTES if it is spare, or holds binary strings */
    struct load_value value;
    struct load_bytes unescaped, room; /* for values that are spelled anew */
};

struct load_csv {
    const struct load_reading *reading;
    struct load_format format;
    struct load_notation notation; /* the reading's, with what depends on the dialect */
    struct load_text *text;
    struct load_layout layout;
    struct load_record record;
    struct load_strays strays;
    struct load_nested nested;
    struct load_skips skips;
    uint64_t good_rows;
    bool doubts_points;   /* --decimal-comma may be meant for other files */
    bool doubts_escapes;  /* TSV in an encoding that no database exports */
    const char *own_null; /* the user's text for NULL, if ClickHouse has no such setting */
    bool has_nuls;        /* in the window */
    bool allows_widths, defaults_bad_values; /* by the user's settings */
    struct load_csv_field *fields;           /* kept (tool.h), like `order` */
    uint64_t skims_at, pause;                /* in rows: see load_skim.h */
                                             /* the output */
    size_t *order;                           /* the fields that are sent */
    size_t n_sent;
    char delimiter;
    bool rewrites_all;
    bool keeps_blank;     /* a record without values is a row */
    bool has_bare_cr;     /* a line has ended with CR alone */
    uint64_t blank_lines; /* passed over so far */
};

/* Detects the layout. The text and the reading must outlive *csv. Close it also after a failure. */
bool load_csv_open(struct load_csv *csv, const struct load_reading *reading,
                   struct load_format format, struct load_text *text, struct load_fault *fault);
/* Moves the whole rows of the text's window to `rows`. */
bool load_csv_read(struct load_csv *csv, struct load_rows *rows, struct load_fault *fault);
void load_csv_close(struct load_csv *csv);

#endif
