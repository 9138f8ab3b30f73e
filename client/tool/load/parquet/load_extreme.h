/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a column can hold a value of a Parquet file. The tool sends the
 * file's data unchanged, so nothing can be spelled anew.
 */
#ifndef CHXA_TOOL_LOAD_EXTREME_H
#define CHXA_TOOL_LOAD_EXTREME_H

#include "client/tool/load/load_table.h"
#include "load_footer.h"

/* Its strings are kept (tool.h). */
struct load_flaw {
    const char *shown, *problem, *advice;
};

/* True if the column would store the value as it is meant; else fills *ret_flaw. `kind` is that of
 * the file's field. */
bool load_extreme_check(const struct load_table *table, const struct load_column *column,
                        enum load_field_kind kind, const struct load_extreme *extreme,
                        struct load_flaw *ret_flaw);
/* True if a chunk may have a bad value that its extremes do not show. */
bool load_extreme_has_holes(const struct load_column *column, const struct load_field *field,
                            bool has_extremes);

#endif
