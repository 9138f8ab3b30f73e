/* SPDX-License-Identifier: Apache-2.0
 *
 * Why a file cannot be loaded: one short cause, its line, and what the user can do.
 */
#ifndef CHXA_TOOL_LOAD_FAULT_H
#define CHXA_TOOL_LOAD_FAULT_H

#include <stdbool.h>
#include <stdint.h>

struct load_fault {
    /* 0: none. Bad rows are CHXA_ERR_CLICKHOUSE_REJECTED, whether we or ClickHouse found them. */
    int code;
    uint64_t line; /* from 1; 0: the whole file */
    char cause[400];
    char advice[600]; /* may be "" */
};

/* Sets *fault to a refusal of the file's content, unless it has an earlier fault. Returns false.
 * advice may be NULL. */
bool load_refuse(struct load_fault *fault, uint64_t line, const char *advice, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));
/* Sets *fault to a failure to read the bytes, unless it has an earlier fault. Returns false. */
bool load_fail(struct load_fault *fault, int code, const char *cause);

#endif
