/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans a load from its options and file names. Pure, except that it allocates.
 */
#ifndef CHXA_TOOL_LOAD_PLAN_H
#define CHXA_TOOL_LOAD_PLAN_H

#include "args.h"

struct load_file {
    const char *path;     /* "-": standard input */
    const char *query;    /* the INSERT's head */
    const char *encoding; /* Content-Encoding, or NULL */
    const char *write_id;
};

struct load_plan {
    struct load_file *files;
    size_t n_files;
};

/* Returns NULL, or the text of a usage error. */
const char *load_plan_make(const struct tool_options *options, const char *const *operands,
                           size_t n_operands, struct load_plan *ret_plan);

/* Derives a write id from a file name. Invalid characters become '_'. So does ':', which the plan
 * uses to number files of the same name. */
char *load_write_id(const char *path);

#endif
