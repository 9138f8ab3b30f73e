/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which field of a CSV or TSV file goes into which column, and where the rows begin.
 */
#ifndef CHXA_TOOL_LOAD_LAYOUT_H
#define CHXA_TOOL_LOAD_LAYOUT_H

#include "load_sample.h"

struct load_layout {
    struct load_dialect dialect;
    size_t width;           /* fields in a row */
    size_t *columns;        /* of each field, or LOAD_NO_COLUMN; kept (tool.h) */
    uint64_t header_line;   /* 0: there is no header */
    struct tool_list names; /* the header's */
    uint64_t title_lines;   /* above the header */
    bool has_rule;          /* a line of dashes stands under it */
    bool is_reordered;      /* the header differs from the table in order or number */
    bool is_loose;          /* a name differs from its column's in more than case */
};

/* Consumes everything above the first row. Refuses a file that could be read in two ways. */
bool load_layout_detect(const struct load_reading *reading, struct load_format format,
                        struct load_text *text, struct load_layout *ret_layout,
                        struct load_fault *fault);

#endif
