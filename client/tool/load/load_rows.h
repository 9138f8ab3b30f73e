/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of a write on their way out. Remembers the file and the line of each, because
 * ClickHouse's errors count rows. Rows on consecutive lines need no memory.
 */
#ifndef CHXA_TOOL_LOAD_ROWS_H
#define CHXA_TOOL_LOAD_ROWS_H

#include "client/tool/load/input/load_bytes.h"

/* From this row on, rows and lines advance together. */
struct load_place {
    uint64_t row;  /* of the write, from 1 */
    uint64_t line; /* 0: unknown, because there were too many places */
};

/* Starts zeroed. */
struct load_rows {
    struct load_bytes out;
    uint64_t n;
    uint64_t most; /* readers pause at this count; 0: never */
    uint64_t next_line;
    struct load_bytes places;
};

/* Notes the line of the row that was counted last, for load_rows_line. */
void load_rows_mark(struct load_rows *rows, uint64_t line);
/* The line of a row, or 0. */
uint64_t load_rows_line(const struct load_rows *rows, uint64_t row);
void load_rows_free(struct load_rows *rows);

/* Counts a row that begins on this line. */
static inline void load_rows_count(struct load_rows *rows, uint64_t line)
{
    rows->n++;
    if (line != rows->next_line)
        load_rows_mark(rows, line);
    rows->next_line = line + 1;
}

/* Counts n rows of one line each. */
static inline void load_rows_count_lines(struct load_rows *rows, uint64_t line, uint64_t n)
{
    load_rows_count(rows, line);
    rows->n += n - 1;
    rows->next_line += n - 1;
}

static inline bool load_rows_are_enough(const struct load_rows *rows)
{
    return rows->most && rows->n >= rows->most;
}

#endif
