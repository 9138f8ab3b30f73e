/* SPDX-License-Identifier: Apache-2.0
 *
 * One file of a load as the body of a write, with the statement and the settings that it needs.
 *
 *     load_source → load_unpack → load_text → load_csv, load_json → load_rows
 *     load_source → load_rows                                         (Parquet, and "as it is")
 *
 * The same file and options always give the same statement and bytes. A resumed load relies on it:
 * the node compares them with what it has staged.
 */
#ifndef CHXA_TOOL_LOAD_INPUT_H
#define CHXA_TOOL_LOAD_INPUT_H

#include "client/tool/load/csv/load_csv.h"
#include "client/tool/load/json/load_json.h"
#include "client/tool/load/parquet/load_parquet.h"
#include "load_plan.h"

/* Starts zeroed. Its strings are kept (tool.h). */
struct load_input {
    const struct load_reading *reading;
    const struct load_file *file; /* NULL: closed */
    struct load_source source;
    bool is_copy; /* the source is a decompressed copy of the file */
    /* after load_input_start */
    enum load_family family; /* as it is read */
    const char *statement;
    struct tool_list columns;  /* of the statement; none: all */
    const char *format;        /* of the statement; NULL if it is the user's */
    struct tool_list settings; /* "name=value" */
    const char *compression;   /* of the body; or NULL */
    bool ended;                /* all rows have been read */
    struct load_parquet parquet;
    struct load_unpack *unpack;
    struct load_text text;
    struct load_csv csv;
    struct load_json json;
};

/* Opens the file, but reads nothing yet. */
bool load_input_open(struct load_input *input, const struct load_reading *reading,
                     const struct load_file *file, struct load_fault *fault);
/* Looks at the start of the file, and makes the statement. To start again, call load_input_rewind first. */
bool load_input_start(struct load_input *input, struct load_fault *fault);
/* Adds some bytes to rows->out, perhaps none, or sets `ended`. Rows are counted only in text. */
bool load_input_read(struct load_input *input, struct load_rows *rows, struct load_fault *fault);
/* Goes back to the file's first byte. False for a pipe that is too long for that. */
bool load_input_rewind(struct load_input *input);
/* Closes the file and frees its readers. A closed input may be closed again. */
void load_input_close(struct load_input *input);

/* The bad rows that were left out so far. */
static inline const struct load_skips *load_input_skips(const struct load_input *input)
{
    return input->family == LOAD_JSON ? &input->json.skips : &input->csv.skips;
}

/* Returns what is unusual about the file, such as "UTF-16LE, separated by semicolons"; or NULL. */
const char *load_input_describe(const struct load_input *input);

#endif
