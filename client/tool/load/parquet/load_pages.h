/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the values of a Parquet column from its pages, for checks that two extremes cannot settle.
 */
#ifndef CHXA_TOOL_LOAD_PAGES_H
#define CHXA_TOOL_LOAD_PAGES_H

#include "client/tool/load/input/load_source.h"
#include "load_footer.h"

enum load_pages_end {
    LOAD_PAGES_DONE,
    LOAD_PAGES_STOPPED, /* by `visit` */
    LOAD_PAGES_LARGE,
    LOAD_PAGES_PACKED, /* a page cannot be decompressed */
    LOAD_PAGES_ENCODED /* or not decoded */
};

/* Visits the values in the chunk's dictionary and pages, and with wants_nulls a NULL for each page
 * that has some. Damaged headers are left to ClickHouse. */
enum load_pages_end load_pages_visit(const struct load_source *source,
                                     const struct load_footer *footer,
                                     const struct load_chunk *chunk, bool wants_nulls,
                                     load_extreme_fn *visit, void *context);

#endif
