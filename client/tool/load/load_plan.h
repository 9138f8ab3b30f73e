/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans a load from its options and file names. Pure, except that it allocates.
 */
#ifndef CHXA_TOOL_LOAD_PLAN_H
#define CHXA_TOOL_LOAD_PLAN_H

#include "load_reading.h"

struct load_file {
    const char *path;       /* "-": standard input */
    const char *query;      /* the INSERT's head, for the file as it is */
    const char *encoding;   /* Content-Encoding, or NULL */
    bool is_encoding_given; /* by the user, not by the suffix */
    struct load_format format;
    const char *write_id;
    bool is_regular; /* it can be opened more than once */
    bool is_staged;  /* an earlier run has written it, under its own write id */
};

struct load_plan {
    struct load_file *files;
    size_t n_files;
    struct load_query query; /* unset if no file needs it: all are sent as they are */
    bool has_text;           /* a file is CSV, TSV or JSON, and the tool reads its rows */
    bool is_select;          /* an INSERT … SELECT: its one file is never read */
    bool needs_reading;      /* an option says how to read text */
};

/* Returns NULL, or the text of a usage error. */
const char *load_plan_make(const struct tool_options *options, const char *const *operands,
                           size_t n_operands, struct load_plan *ret_plan);

/* Derives a write id from a file name. Invalid characters become '_'. So does ':', which the plan
 * uses to number files of the same name. */
char *load_write_id(const char *path);

/* Quotes the [DB.]TABLE of an option. A name with quotes, such as `a.b`.c, stays unchanged. */
const char *load_table_in_sql(const char *table);

/* True if the file's rows can follow those of other files in one write. */
static inline bool load_file_may_share(const struct load_file *file)
{
    return file->format.family != LOAD_AS_IS && file->format.family != LOAD_PARQUET &&
           file->is_regular && !file->is_staged;
}

#endif
