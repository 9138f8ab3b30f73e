/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load --dry-run: reads and checks every file, and shows the first rows as they would be stored.
 *
 * ClickHouse parses those rows into a temporary table with the target's columns and defaults. If it
 * does not allow that, the rows are shown as they would be sent.
 */
#include "client/tool/ask.h"
#include "client/tool/load/csv/load_siblings.h"
#include "client/tool/text.h"
#include "load.h"
#include "load_rejection.h"

#include <stdlib.h>

#define ROWS_SHOWN        5U
#define FILES_SHOWN       5U
#define CELL_WIDTH_MAX    40U
#define PARQUET_BYTES_MAX ((size_t)4 << 20) /* the whole file goes into the statement */
/* The library repeats a request after a 500, with which ClickHouse may also refuse rows. */
#define DEADLINE_MS 8000U

struct preview {
    struct load *load;
    struct chxa_client *client;
    const char *path; /* with the session */
    size_t n_tables;
};

/* ---- ClickHouse ---- */

/* Runs a statement in ClickHouse. True on success. *ret_text is the answer, or the error. */
static bool run(struct preview *preview, const char *path, const char *sql, const char **ret_text)
{
    struct chxa_error error;
    char *answer = NULL;
    int code = chxa_request(preview->client, NULL, "POST", path, sql, &answer, NULL, &error);
    *ret_text = tool_strdup(answer && (code == CHXA_OK || *answer) ? answer : error.message);
    chxa_free(answer);
    return code == CHXA_OK;
}

static const char *create_sql(const struct load_table *table, const char *name)
{
    struct load_bytes sql = {0};
    for (size_t i = 0; i < table->n_columns; i++) {
        const struct load_column *column = &table->columns[i];
        const char *one = tool_printf("%s%s %s %s", i ? ", " : "",
                                      load_quote(column->name, strlen(column->name), '`'),
                                      column->type, column->definition);
        load_bytes_add(&sql, one, strlen(one));
    }
    load_bytes_put(&sql, '\0');
    return tool_printf("CREATE TEMPORARY TABLE %s (%s)", name, (char *)tool_keep(sql.data));
}

static const char *parquet_sql(const struct load_input *input, const struct load_bytes *bytes)
{
    const struct load_table *table = &input->reading->table;
    const char *structure = "";
    char *hex = tool_alloc(2 * bytes->len + 1);
    for (size_t i = 0; i < 2 * bytes->len; i++)
        hex[i] = "0123456789abcdef"[(unsigned char)bytes->data[i / 2] >> (i % 2 ? 0 : 4) & 15];
    for (size_t i = 0; i < table->n_expected; i++) {
        const struct load_column *column = &table->columns[i];
        structure = tool_printf("%s%s%s %s", structure, i ? ", " : "",
                                load_quote(column->name, strlen(column->name), '`'), column->type);
    }
    return tool_printf("SELECT * FROM format(Parquet, %s, unhex('%s'))",
                       load_quote(structure, strlen(structure), '\''), hex);
}

/* Returns the rows as TabSeparatedWithNames, or NULL. A fault is set only for bad rows. */
static const char *ask_stored(struct preview *preview, const struct load_input *input,
                              const struct load_rows *rows, struct load_fault *fault)
{
    const char *path = preview->path, *text, *select;
    for (size_t i = 0; i < input->settings.n; i++) {
        char *name = tool_strdup(input->settings.items[i]), *value = strchr(name, '=');
        *value++ = '\0';
        path = ask_query_add(path, name, value);
    }
    if (input->family == LOAD_PARQUET) {
        select = parquet_sql(input, &rows->out);
        path = ask_query_add(path, "max_query_size", tool_printf("%zu", strlen(select) + 1000));
    } else {
        const char *name = tool_printf("chxa_preview_%zu", ++preview->n_tables);
        const struct load_query query = {
            .target = name, .other_settings = "", .format = input->format};
        if (memchr(rows->out.data, '\0', rows->out.len) ||
            !run(preview, preview->path, create_sql(&input->reading->table, name), &text))
            return NULL;
        const char *insert = load_query_make(&query, &input->columns, input->format);
        if (!run(preview, ask_query_add(path, "query", insert),
                 tool_printf("%.*s", (int)rows->out.len, rows->out.data), &text)) {
            if (strstr(text, "(at row ") || strstr(text, "Unknown element") ||
                strstr(text, "Unknown setting") || strstr(text, "UNKNOWN_SETTING"))
                fault->line = load_rows_line(rows, load_rejection_read(text, fault));
            return NULL;
        }
        select = tool_printf("SELECT * FROM %s", name);
    }
    select = tool_printf("%s LIMIT %u FORMAT TabSeparatedWithNames", select, ROWS_SHOWN);
    return run(preview, path, select, &text) ? text : NULL;
}

/* ---- showing ---- */

/* Splits the text into an array of lines, each an array of escaped cells. */
static json_t *cells_of(const char *text, const char *separators)
{
    json_t *lines = tool_keep_json(json_array());
    while (*text) {
        json_t *cells = json_array();
        char end = '\t';
        while (end != '\n' && end != '\0') {
            size_t len = strcspn(text, separators);
            json_array_append_new(cells,
                                  json_string(text_safe(tool_printf("%.*s", (int)len, text))));
            end = text[len];
            text += len + (end != '\0');
        }
        json_array_append_new(lines, cells);
    }
    return lines;
}

static void print_cells(const json_t *lines)
{
    size_t n = json_array_size(json_array_get(lines, 0)), i;
    size_t *widths = tool_alloc(n * sizeof *widths);
    const json_t *cells;
    json_array_foreach (lines, i, cells)
        for (size_t j = 0; j < n; j++) {
            size_t width = text_width(member_at(cells, j));
            width = width < CELL_WIDTH_MAX ? width : CELL_WIDTH_MAX;
            widths[j] = width > widths[j] ? width : widths[j];
        }
    json_array_foreach (lines, i, cells) {
        fputs("  ", stdout);
        for (size_t j = 0; j < n; j++) {
            const char *cell = member_at(cells, j);
            if (n > 1 && text_width(cell) > widths[j])
                cell = tool_printf("%.*s…", (int)text_fit(cell, widths[j] - 1), cell);
            printf("  %s%*s", cell, j + 1 < n ? (int)(widths[j] - text_width(cell)) : 0, "");
        }
        putchar('\n');
    }
}

static bool has_count(const struct load_input *input)
{
    return input->family != LOAD_AS_IS && input->family != LOAD_PARQUET;
}

static void show(struct load *load, const struct load_input *input, uint64_t n_rows,
                 const json_t *lines, bool are_stored)
{
    const struct load_file *file = input->file;
    bool is_counted = has_count(input);
    ask_report(load->tool, load->xid, "load", TOOL_OK,
               tool_printf("would send %s as write %s%s%s: %s", file->path, file->write_id,
                           input->compression ? ", compressed with " : "",
                           input->compression ? input->compression : "", input->statement),
               NULL, NULL);
    const char *detected = load_input_describe(input);
    json_t *results = json_object_get(load->tool->document, "results");
    json_t *result = json_array_get(results, json_array_size(results) - 1);
    if (result) {
        json_object_set_new(result, "detected", detected ? json_string(text_safe(detected)) : NULL);
        json_object_set_new(result, "rows", is_counted ? json_integer((json_int_t)n_rows) : NULL);
        json_object_set_new(result, "preview", are_stored ? json_deep_copy(lines) : NULL);
        return;
    }
    if (detected)
        printf("    detected: %s\n", text_safe(detected));
    if (is_counted)
        printf("    %s row%s\n", text_count(n_rows), n_rows == 1 ? "" : "s");
    if (json_array_size(lines))
        printf("    the first rows, as they would be %s:\n", are_stored ? "stored" : "sent");
    print_cells(lines);
}

/* ---- a file ---- */

static bool read_first_rows(struct load_input *input, struct load_rows *rows,
                            struct load_fault *fault)
{
    rows->most = ROWS_SHOWN;
    while (!input->ended && !load_rows_are_enough(rows))
        if (!load_input_read(input, rows, fault))
            return false;
    rows->most = 0;
    return true;
}

static bool preview_file(struct preview *preview, struct load_input *input, bool shows_rows,
                         struct load_rows *rows, struct load_fault *fault)
{
    struct load *load = preview->load;
    if (!load_input_start(input, fault) ||
        !load_siblings_check(load->headers, (size_t)(input->file - load->plan.files), input, fault))
        return false;
    bool is_text = input->family != LOAD_AS_IS && input->family != LOAD_PARQUET;
    const char *stored = NULL, *sent = "";
    if (shows_rows &&
        (is_text || (input->family == LOAD_PARQUET && input->source.size <= PARQUET_BYTES_MAX))) {
        if (!read_first_rows(input, rows, fault))
            return false;
        if (rows->out.len && !(input->family == LOAD_PARQUET && input->reading->table.is_old))
            stored = ask_stored(preview, input, rows, fault);
        if (is_text && rows->out.len)
            sent = tool_printf("%.*s", (int)rows->out.len, rows->out.data);
    }
    while (is_text && !input->ended && fault->code == 0) {
        rows->out.len = 0;
        load_input_read(input, rows, fault);
    }
    if (fault->code)
        return false;
    if (load_input_skips(input)->n)
        load_report_loss(load, load_name_of(input->file),
                         load_skips_describe(load_input_skips(input)));
    show(load, input, rows->n, stored ? cells_of(stored, "\t\n") : cells_of(sent, "\n"),
         stored != NULL);
    return true;
}

int load_preview(struct load *load)
{
    struct chxa_client_options options = load->tool->client_options;
    struct chxa_error error;
    const char *session = tool_printf("chxa-%s-%lld", load->xid, (long long)load->tool->now_ms);
    struct preview preview = {load, .path = ask_query_add("/", "session_id", session)};
    options.deadline_ms = options.request_timeout_ms = DEADLINE_MS;
    if (chxa_client_open(&options, &preview.client, &error) != CHXA_OK)
        return ask_failed(load->tool, load->xid, &error);
    int rc = TOOL_OK;
    bool is_counted = true;
    for (size_t i = 0; i < load->plan.n_files && rc == TOOL_OK; i++) {
        const struct load_file *file = &load->plan.files[i];
        struct load_input input;
        struct load_rows rows = {0};
        struct load_fault fault = {0};
        size_t mark = tool_mark();
        if (!load_input_open(&input, &load->reading, file, &fault) ||
            !preview_file(&preview, &input, i < FILES_SHOWN, &rows, &fault))
            rc = load_report_fault(load, file, &fault,
                                   input.statement ? load_input_describe(&input) : NULL);
        is_counted = is_counted && rc == TOOL_OK && has_count(&input);
        load->rows_read += rows.n;
        load_input_close(&input);
        load_rows_free(&rows);
        tool_release(mark);
    }
    chxa_client_close(preview.client);
    if (rc == TOOL_OK && !is_counted && load->tool->options->min_rows.value > 0)
        tool_complain(
            "--min-rows was not checked: only a real load counts the rows of this format");
    if (is_counted && load->rows_read == 0 && load->tool->options->delete_where &&
        !load->tool->options->min_rows.given)
        tool_complain("there are no rows, so a real load is refused if --delete matches any");
    return is_counted ? load_count_check(load) : rc;
}
