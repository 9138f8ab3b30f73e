/* SPDX-License-Identifier: Apache-2.0
 *
 * A table that fits the terminal. The first column is an id: it is never cut, because people copy
 * it; a long id gets its own line. Other columns are dropped, least important first, or cut with an
 * ellipsis. A long list is printed page by page: the first page decides the layout.
 */
#ifndef CHXA_TOOL_TABLE_H
#define CHXA_TOOL_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#define TABLE_COLUMNS_MAX 12u

struct table_column {
    const char *title;
    bool right;       /* right-aligned, for numbers */
    unsigned rank;    /* 0: always shown; the highest rank is dropped first */
    size_t width_max; /* 0: as wide as its cells */
};

struct table_row {
    const char *cells[TABLE_COLUMNS_MAX]; /* already escaped (text_safe); NULL is "" */
    const char *colour;                   /* an SGR number such as "31", or NULL */
    const char *notes[5];                 /* lines below the row, "label: text"; or NULL */
};

struct table {
    const struct table_column *columns;
    size_t n_columns;
    struct table_row *rows; /* the current page */
    size_t n_rows;
    bool is_laid_out;                 /* widths are fixed, and the header is printed */
    size_t widths[TABLE_COLUMNS_MAX]; /* 0: left out */
};

void table_init(struct table *table, const struct table_column *columns, size_t n_columns);
/* A new, empty row; valid until the next call. */
struct table_row *table_add(struct table *table);
/* Prints and removes the rows. width 0: no limit. Prints nothing before the first row. */
void table_flush(struct table *table, FILE *file, unsigned width, bool colour);

#endif
