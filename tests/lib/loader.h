/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads bytes as `chxa load` reads a file, without a server: for unit tests and fuzz targets.
 */
#ifndef CHXA_TESTS_LIB_LOADER_H
#define CHXA_TESTS_LIB_LOADER_H

#include "client/tool/load/load_input.h"

#include <assert.h>
#include <sys/mman.h>
#include <unistd.h>

/* How to read. Only `columns` and `format` are needed. */
struct loader {
    const char *columns; /* "name String;id UInt32" */
    const char *format;  /* with a dot before it: from the suffix */
    struct tool_options options;
    const char *setting;
    bool is_old, is_thorough, is_joining;
    size_t step; /* bytes per read after the sample; 0: the usual */
};

/* All strings are kept (tool.h). */
struct loaded {
    struct load_fault fault;
    const char *statement, *settings, *detected;
    const char *body;
    size_t body_len;
    uint64_t rows, last_line; /* the line of the last row */
};

static inline void loader_reading(const struct loader *loader, struct load_reading *reading)
{
    struct tool_options options = loader->options;
    if (loader->setting)
        tool_list_add(&options.setting, loader->setting);
    const char *problem = load_reading_init(reading, &options);
    bool is_parsed = load_query_parse("INSERT INTO t FORMAT CSV", &reading->query);
    assert(problem == NULL && is_parsed);
    reading->table.name = "t";
    reading->table.is_old = loader->is_old;
    reading->table.settings = tool_keep_json(json_pack(
        "{s:s, s:s, s:s, s:s}", "format_csv_delimiter", ",", "format_csv_allow_double_quotes", "1",
        "format_csv_allow_single_quotes", loader->is_old ? "1" : "0", "date_time_input_format",
        loader->is_old ? "basic" : "best_effort"));
    for (char *rest = tool_strdup(loader->columns), *column; (column = strsep(&rest, ";"));) {
        const char *name = strsep(&column, " ");
        load_table_add(&reading->table, name, column, "", "");
    }
    load_reading_settle(reading);
    reading->is_thorough = loader->is_thorough;
    reading->is_joining = loader->is_joining;
}

static inline struct loaded loader_run(const struct loader *loader, const void *data, size_t len)
{
    struct load_reading reading;
    loader_reading(loader, &reading);
    int fd = memfd_create("rows", MFD_CLOEXEC);
    bool is_written = load_write_all(fd, data, len), is_suffix = *loader->format == '.';
    assert(is_written);
    struct load_file file = {.path = tool_printf("/proc/self/fd/%d", fd),
                             .query = "as it is",
                             .format = load_format_named(loader->format + is_suffix, !is_suffix)};
    struct load_input input;
    struct load_rows rows = {0};
    struct loaded loaded = {0};
    bool is_good = load_input_open(&input, &reading, &file, &loaded.fault) &&
                   load_input_start(&input, &loaded.fault);
    if (loader->step)
        input.text.step = loader->step;
    while (is_good && !input.ended)
        is_good = load_input_read(&input, &rows, &loaded.fault);
    assert(is_good == (loaded.fault.code == 0));
    loaded.statement = input.statement;
    loaded.settings = load_quote_list(&input.settings, '\'');
    loaded.detected = is_good ? load_input_describe(&input) : NULL;
    loaded.body_len = rows.out.len;
    load_bytes_put(&rows.out, '\0');
    loaded.body = memcpy(tool_alloc(rows.out.len), rows.out.data, rows.out.len);
    loaded.rows = rows.n;
    loaded.last_line = load_rows_line(&rows, rows.n);
    load_input_close(&input);
    load_rows_free(&rows);
    close(fd);
    return loaded;
}

/* The next byte that is not a CR before a line feed. */
static inline size_t loader_skip_cr(const struct loaded *loaded, size_t i)
{
    while (i < loaded->body_len && loaded->body[i] == '\r' &&
           loaded->body[i + strspn(loaded->body + i, "\r")] == '\n')
        i++;
    return i;
}

/* True if two readings agree, apart from CR LF in the place of LF. */
static inline bool loader_agree(const struct loaded *a, const struct loaded *b)
{
    if (a->fault.code || b->fault.code)
        return a->fault.code == b->fault.code && a->fault.line == b->fault.line;
    size_t i = 0, j = 0;
    for (;; i++, j++) {
        i = loader_skip_cr(a, i);
        j = loader_skip_cr(b, j);
        if (i == a->body_len || j == b->body_len || a->body[i] != b->body[j])
            break;
    }
    return i == a->body_len && j == b->body_len && a->rows == b->rows &&
           a->last_line == b->last_line;
}

#endif
