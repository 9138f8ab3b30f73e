/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the separators in a stretch of CSV or TSV, 64 bytes at a time, as long as the text is
 * regular. It is the first half of load_skim.h.
 *
 * Regular text is valid UTF-8, has one record per line, and has only quotes, escapes and line ends
 * that load_csv.c would copy unchanged. Without AVX2 nothing is regular, and loads are slower.
 */
#ifndef CHXA_TOOL_LOAD_INDEX_H
#define CHXA_TOOL_LOAD_INDEX_H

#include "load_split.h"

#define LOAD_INDEX_BYTES 16384U

struct load_index {
    size_t n;
    size_t lines;                         /* the number of line feeds among them */
    uint16_t ends[LOAD_INDEX_BYTES + 64]; /* offsets of delimiters and line feeds outside quotes */
};

/* Fills the index with the separators from `at` on. `at` is the start of a record. Looks at whole
 * blocks of 64 within the first `len` bytes, and at the byte after them. Stops before the first
 * block that is not regular. */
void load_index_make(struct load_index *index, const struct load_dialect *dialect, const char *at,
                     size_t len);

#endif
