/* SPDX-License-Identifier: Apache-2.0
 *
 * How the files of a load are to be read: the user's options and settings, and the table.
 */
#ifndef CHXA_TOOL_LOAD_READING_H
#define CHXA_TOOL_LOAD_READING_H

#include "client/tool/load/values/load_value.h"
#include "load_query.h"

enum load_family {
    LOAD_AS_IS, /* the tool does not look into the file */
    LOAD_CSV,
    LOAD_TSV,
    LOAD_RAW_TSV,
    LOAD_JSON,
    LOAD_PARQUET
};

enum load_header { LOAD_HEADER_POSSIBLE, LOAD_HEADER_NAMES, LOAD_HEADER_NAMES_AND_TYPES };

struct load_format {
    enum load_family family;
    enum load_header header;
    const char *name;
    bool is_given; /* by the user, not by the file's suffix */
};

struct load_reading {
    struct load_query query;
    struct load_table table; /* without columns, every file is sent as it is */
    struct load_notation notation;
    char delimiter;       /* 0: detect it */
    const char *encoding; /* NULL: UTF-8, unless the file has a byte order mark */
    uint64_t skip_lines;
    uint64_t errors_max; /* bad rows that a file may have: so many, */
    double errors_ratio; /* or this share */
    bool no_header;
    bool backslash_quotes; /* within CSV's quotes, a backslash escapes */
    bool all_rows;         /* no line is taken for totals or for a stray header */
    bool is_lenient;       /* the user's settings allow bad rows, or rows of another width */
    bool is_thorough;      /* for tests: without the fast paths */
    bool has_options;      /* --delimiter or the like is given */
    bool has_several;      /* there is more than one file */
    bool is_joining;       /* files share writes, so their rows must have one shape */
    /* The statement lists the columns unless the file has them all. This inverts that, to match a
     * write from before an ADD COLUMN or a DROP COLUMN. */
    bool had_other_width;
};

/* Returns the family and the header that one of ClickHouse's format names stands for. */
struct load_format load_format_named(const char *name, bool is_given);

/* Takes the options. Returns NULL, or the text of a usage error. */
const char *load_reading_init(struct load_reading *reading, const struct tool_options *options);
/* Applies the settings that the tool must know, once reading->table is filled. */
void load_reading_settle(struct load_reading *reading);

static inline bool load_reading_allows_errors(const struct load_reading *reading)
{
    return reading->errors_max > 0 || reading->errors_ratio > 0;
}

#endif
