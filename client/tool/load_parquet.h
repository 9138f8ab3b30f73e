/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the names of a Parquet file's columns from its footer, and compares them with the table.
 */
#ifndef CHXA_TOOL_LOAD_PARQUET_H
#define CHXA_TOOL_LOAD_PARQUET_H

#include "load_table.h"
#include "tool.h"

#include <sys/types.h>

/* Adds the top-level names to *names; they are kept (tool.h). `footer` is the FileMetaData in
 * Thrift's compact protocol, or its start. False if it is malformed. */
bool load_parquet_names(const unsigned char *footer, size_t len, struct tool_list *names);

/* Checks the file that takes `size` bytes from offset `from`. *ret_ignores_case: some names match
 * only if ClickHouse ignores their case. */
bool load_parquet_check(const struct load_table *table, int fd, off_t from, uint64_t size,
                        bool *ret_ignores_case, struct load_fault *fault);

#endif
