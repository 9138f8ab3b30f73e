/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a Parquet file with the table, by its footer: the names of its columns, and their least
 * and greatest values. Names that ClickHouse would not match are replaced as the file is sent.
 */
#ifndef CHXA_TOOL_LOAD_PARQUET_H
#define CHXA_TOOL_LOAD_PARQUET_H

#include "client/tool/load/input/load_bytes.h"
#include "client/tool/load/input/load_source.h"
#include "client/tool/load/load_table.h"
#include "client/tool/tool.h"

/* Starts zeroed. Its memory is kept (tool.h). */
struct load_parquet {
    bool ignores_case;          /* some names match only if ClickHouse ignores their case */
    size_t n_missing;           /* columns that get their default */
    struct tool_list columns;   /* those that the INSERT must list; none: it need not */
    struct load_patch *patches; /* in the file's order */
    size_t n_patches, n_done;
};

/* Checks the file's names and values against the table, and fills *parquet. The source is a file.
 * Its position does not change. */
bool load_parquet_check(struct load_parquet *parquet, const struct load_table *table,
                        const struct load_source *source, struct load_fault *fault);
/* Reads up to `most` bytes, and adds what is to be sent for them. Returns as load_source_read. */
ptrdiff_t load_parquet_read(struct load_parquet *parquet, struct load_source *source, size_t most,
                            struct load_bytes *out, struct load_fault *fault);

#endif
