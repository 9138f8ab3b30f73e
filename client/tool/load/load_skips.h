/* SPDX-License-Identifier: Apache-2.0
 *
 * The bad rows of one file that input_format_allow_errors_num and _ratio let a load leave out.
 *
 * The tool leaves them out itself, because ClickHouse would store many of them with other values.
 */
#ifndef CHXA_TOOL_LOAD_SKIPS_H
#define CHXA_TOOL_LOAD_SKIPS_H

#include "load_reading.h"

/* Starts zeroed. */
struct load_skips {
    uint64_t n;
    struct load_fault first;
};

/* Counts the bad row that `fault` is about. True if it may be left out; the fault is then
 * cleared. */
bool load_skips_take(struct load_skips *skips, const struct load_reading *reading,
                     struct load_fault *fault);
/* Refuses a file with too many bad rows, or with only bad ones. Call it after the last row. */
bool load_skips_end(const struct load_skips *skips, const struct load_reading *reading,
                    uint64_t good_rows, struct load_fault *fault);
/* Returns "2 bad rows skipped, the first in line 7: …", or NULL. The result is kept (tool.h). */
const char *load_skips_describe(const struct load_skips *skips);

#endif
