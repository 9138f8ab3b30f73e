/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the delimiter and the quoting of a CSV or TSV file, and where its header is.
 *
 * The table decides, not the frequency of characters: the right delimiter gives a line of column
 * names, or else rows of the table's width. When in doubt, the format's own delimiter wins.
 */
#ifndef CHXA_TOOL_LOAD_DIALECT_H
#define CHXA_TOOL_LOAD_DIALECT_H

#include "load_sample.h"

struct load_guess {
    struct load_dialect dialect;
    const char *header; /* its start in the window; NULL: no line looks like one */
    size_t names;       /* columns that it names */
};

/* Detects the dialect and the header. Consumes only Excel's first line "sep=;". Refuses the file if
 * two delimiters fit equally well. */
bool load_dialect_detect(const struct load_reading *reading, struct load_format format,
                         struct load_text *text, struct load_guess *ret_guess,
                         struct load_fault *fault);

/* Returns the delimiter's name for a message, such as "semicolons". */
const char *load_delimiter_name(char delimiter);

#endif
