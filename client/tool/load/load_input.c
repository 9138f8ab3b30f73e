/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_input.h.
 */
#include "load_input.h"

#include "client/tool/load/csv/load_dialect.h"
#include "client/tool/load/csv/load_spread.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#define PIECE_BYTES ((size_t)128 << 10)

bool load_input_open(struct load_input *input, const struct load_reading *reading,
                     const struct load_file *file, struct load_fault *fault)
{
    *input = (struct load_input){.reading = reading};
    if (!load_source_open(&input->source, file->path, fault))
        return false;
    input->file = file;
    return true;
}

static void stop(struct load_input *input)
{
    load_csv_close(&input->csv);
    load_json_close(&input->json);
    load_text_close(&input->text);
    load_unpack_free(input->unpack);
    *input = (struct load_input){.reading = input->reading,
                                 .file = input->file,
                                 .source = input->source,
                                 .is_copy = input->is_copy};
}

bool load_input_rewind(struct load_input *input)
{
    if (!load_source_rewind(&input->source))
        return false;
    stop(input);
    return true;
}

void load_input_close(struct load_input *input)
{
    stop(input);
    if (input->file)
        load_source_close(&input->source);
    input->file = NULL;
}

/* ---- the statement and its settings ---- */

/* Makes the server use this value, if it has the setting at all. */
static void insist(const struct load_input *input, json_t *settings, const char *name,
                   const char *value)
{
    const char *own = json_string_value(json_object_get(input->reading->table.settings, name));
    if (own && strcmp(own, value) != 0)
        json_object_set_new(settings, name, json_string(value));
    else
        json_object_del(settings, name);
}

/* Makes the server use this value, unless the user has given one. */
static void prefer(const struct load_input *input, json_t *settings, const char *name,
                   const char *value)
{
    if (load_table_given(&input->reading->table, name) == NULL)
        insist(input, settings, name, value);
}

/* True if the file is CSV and the table has a Tuple or a Point. ClickHouse spreads such a column
 * over several fields, and the tool cannot match those. */
static bool has_spread_tuple(const struct load_input *input)
{
    const struct load_table *table = &input->reading->table;
    for (size_t i = 0; i < table->n_expected && input->file->format.family == LOAD_CSV; i++)
        if (strncmp(table->columns[i].type, "Tuple(", 6) == 0 ||
            strcmp(table->columns[i].type, "Point") == 0)
            return true;
    return false;
}

static bool has_defaults(const struct load_table *table)
{
    for (size_t i = 0; i < table->n_expected; i++)
        if (table->columns[i].has_default)
            return true;
    return false;
}

static void plan_csv(struct load_input *input, json_t *settings)
{
    static const char *const done_here[] = {
        "input_format_csv_detect_header", "input_format_csv_skip_first_lines",
        "input_format_tsv_detect_header", "input_format_tsv_skip_first_lines",
        "input_format_tsv_crlf_end_of_line"};
    const struct load_csv *csv = &input->csv;
    const struct load_table *table = &input->reading->table;
    enum load_quoting quoting = csv->layout.dialect.quoting;
    bool is_usual = (csv->n_sent == table->n_expected) != input->reading->had_other_width;
    for (size_t i = 0; i < csv->n_sent; i++) {
        size_t column = csv->layout.columns[csv->order[i]];
        tool_list_add(&input->columns, table->columns[column].name);
        bool ascends = i == 0 || column > csv->layout.columns[csv->order[i - 1]];
        is_usual = is_usual && (input->reading->had_other_width ? ascends : column == i);
    }
    if (is_usual)
        input->columns = input->reading->query.columns;
    for (size_t i = 0; i < sizeof done_here / sizeof done_here[0]; i++)
        insist(input, settings, done_here[i], "0");
    json_object_del(settings, "input_format_with_names_use_header");
    if (table->is_old) {
        json_object_del(settings, "format_csv_null_representation");
        json_object_del(settings, "format_tsv_null_representation");
    }
    input->format = quoting == LOAD_ESCAPES      ? "TabSeparated"
                    : quoting == LOAD_NO_ESCAPES ? "TabSeparatedRaw"
                                                 : "CSV";
    insist(input, settings, "format_csv_delimiter",
           load_dialect_is_tsv(&csv->layout.dialect) ? "," : tool_printf("%c", csv->delimiter));
    insist(input, settings, "format_csv_allow_single_quotes",
           quoting == LOAD_BOTH_QUOTES ? "1" : "0");
    insist(input, settings, "format_csv_allow_double_quotes",
           quoting == LOAD_NO_QUOTES ? "0" : "1");
}

static void plan_write(struct load_input *input)
{
    const struct load_reading *reading = input->reading;
    json_t *settings = tool_keep_json(json_copy(reading->table.given));
    input->columns = (struct tool_list){0};
    if (input->family == LOAD_JSON) {
        input->format = "JSONEachRow";
        input->columns = reading->query.columns;
        insist(input, settings, "input_format_skip_unknown_fields", "1");
        if (reading->table.is_old &&
            has_defaults(&reading->table)) /* or a missing key would be 0 */
            json_object_set_new(settings, "insert_sample_with_metadata", json_string("1"));
        for (size_t i = 0; i < reading->table.n_expected; i++)
            if (strchr(reading->table.columns[i].name,
                       '.')) /* or {"a": {"b": …}} would be dropped */
                prefer(input, settings, "input_format_import_nested_json", "1");
    } else if (input->family == LOAD_PARQUET) {
        input->format = "Parquet";
        input->columns = input->parquet.columns.n ? input->parquet.columns : reading->query.columns;
        if (input->parquet.ignores_case)
            insist(input, settings, "input_format_parquet_case_insensitive_column_matching", "1");
    } else if (input->family != LOAD_AS_IS) {
        plan_csv(input, settings);
    } else if (has_spread_tuple(input)) { /* at least, a header's names must be columns */
        prefer(input, settings, "input_format_skip_unknown_fields", "0");
    }
    /* Each file alone may be within this limit, and several together not. */
    if (reading->is_joining)
        prefer(input, settings, "max_partitions_per_insert_block", "0");
    struct load_query query = reading->query;
    /* Stored fingerprints include these words, so a repeat is recognized only with them. */
    query.format = input->file->format.name;
    if (input->format)
        query.format = tool_printf("%s, reading 2", query.format);
    input->statement = input->format ? load_query_make(&query, &input->columns, input->format)
                                     : input->file->query;
    const char *name;
    json_t *value;
    json_object_foreach (settings, name, value)
        tool_list_add(&input->settings, tool_printf("%s=%s", name, json_string_value(value)));
}

/* ---- starting ---- */

/* Replaces the source with a decompressed temporary copy. A pipe or a compressed file needs that,
 * because Parquet is read from its end. */
static bool make_copy(struct load_input *input, struct load_fault *fault)
{
    char *piece = tool_alloc(PIECE_BYTES);
    int copy = load_temporary_file();
    ptrdiff_t n = 1;
    bool is_written = copy >= 0;
    while (is_written && (n = load_unpack_read(input->unpack, piece, PIECE_BYTES, fault)) > 0)
        is_written = load_write_all(copy, piece, (size_t)n);
    if (!is_written)
        load_fail(fault, CHXA_ERR_CANCELLED,
                  tool_printf("cannot copy it to a temporary file (TMPDIR): %s", strerror(errno)));
    if (n != 0 && copy >= 0)
        close(copy);
    input->is_copy = n == 0 && load_source_replace(&input->source, copy, fault);
    return input->is_copy;
}

static bool start_parquet(struct load_input *input, struct load_fault *fault)
{
    struct load_source *source = &input->source;
    if ((!source->is_file || load_unpack_name(input->unpack)) && !make_copy(input, fault))
        return false;
    return load_parquet_check(&input->parquet, &input->reading->table, source, fault) &&
           (load_source_rewind(source) || load_fail(fault, CHXA_ERR_CANCELLED, "cannot rewind it"));
}

static bool start_text(struct load_input *input, struct load_fault *fault)
{
    const struct load_reading *reading = input->reading;
    if (!load_text_open(&input->text, input->unpack, reading->encoding, reading->has_several,
                        fault))
        return false;
    for (uint64_t i = 0; i < reading->skip_lines; i++) {
        if (input->text.ended && input->text.at == input->text.window.len)
            break;
        if (!load_text_skip_line(&input->text, fault))
            return false;
    }
    if (reading->skip_lines && !load_text_refill(&input->text, fault))
        return false;
    if (input->family == LOAD_JSON) {
        load_json_open(&input->json, reading, &input->text);
        return true;
    }
    return load_csv_open(&input->csv, reading, input->file->format, &input->text, fault);
}

static bool check_spread(struct load_input *input, struct load_fault *fault)
{
    struct load_source *source = &input->source;
    if (!source->is_file)
        return true;
    return load_spread_check(input->reading, input->file, source, fault) &&
           (load_source_rewind(source) || load_fail(fault, CHXA_ERR_CANCELLED, "cannot rewind it"));
}

bool load_input_start(struct load_input *input, struct load_fault *fault)
{
    const struct load_file *file = input->file;
    if (has_spread_tuple(input) && input->reading->has_options)
        return load_refuse(
            fault, 0, "use --setting, such as format_csv_delimiter=';'",
            "with a Tuple column, CSV is sent as it is, so --delimiter and the like do not apply");
    if (has_spread_tuple(input) && !check_spread(input, fault))
        return false;
    bool as_is = input->reading->table.n_expected == 0 || has_spread_tuple(input);
    input->family = as_is ? LOAD_AS_IS : file->format.family;
    if (input->family == LOAD_AS_IS) {
        input->compression = input->is_copy ? NULL : file->encoding;
    } else {
        input->unpack = load_unpack_open(&input->source, input->is_copy ? NULL : file->encoding,
                                         input->is_copy || file->is_encoding_given, fault);
        if (input->unpack == NULL)
            return false;
        if (!(input->family == LOAD_PARQUET ? start_parquet : start_text)(input, fault))
            return false;
    }
    plan_write(input);
    return true;
}

/* ---- reading ---- */

bool load_input_read(struct load_input *input, struct load_rows *rows, struct load_fault *fault)
{
    struct load_text *text = &input->text;
    if (input->family == LOAD_AS_IS || input->family == LOAD_PARQUET) {
        /* Without patches, this copies any file. */
        ptrdiff_t n =
            load_parquet_read(&input->parquet, &input->source, PIECE_BYTES, &rows->out, fault);
        input->ended = n == 0;
        return n >= 0;
    }
    uint64_t before = rows->n;
    if (!(input->family == LOAD_JSON ? load_json_read(&input->json, rows, fault)
                                     : load_csv_read(&input->csv, rows, fault)))
        return false;
    input->ended = text->ended && !load_rows_are_enough(rows);
    /* Rows that are ready go out first, because the next read may wait for a slow pipe. */
    return text->ended || rows->n > before || load_rows_are_enough(rows) ||
           load_text_more(text, fault);
}

/* ---- what was found ---- */

static char own_delimiter(const struct load_input *input)
{
    return input->file->format.family == LOAD_CSV ? ',' : '\t';
}

static bool has_other_spelling(const struct load_input *input)
{
    return input->parquet.ignores_case || input->parquet.n_patches || input->json.keys.is_loose;
}

static void describe_missing(size_t n, struct tool_list *facts)
{
    if (n)
        tool_list_add(facts, tool_printf("%zu column%s left to the default", n, n == 1 ? "" : "s"));
}

static void describe_csv(const struct load_input *input, struct tool_list *facts)
{
    const struct load_csv *csv = &input->csv;
    const struct load_layout *layout = &csv->layout;
    const struct load_table *table = &input->reading->table;
    if (layout->dialect.delimiter != own_delimiter(input))
        tool_list_add(
            facts, tool_printf("separated by %s", load_delimiter_name(layout->dialect.delimiter)));
    else if (own_delimiter(input) == '\t' && !load_dialect_is_tsv(&layout->dialect))
        tool_list_add(facts, "quotes as in CSV");
    if (csv->has_bare_cr)
        tool_list_add(facts, "CR line ends");
    if (layout->dialect.quoting == LOAD_BOTH_QUOTES)
        tool_list_add(facts, "single quotes");
    if (layout->dialect.quoting == LOAD_BACKSLASHES)
        tool_list_add(facts, "quotes escaped by backslashes");
    if (layout->header_line && (layout->title_lines || !input->file->format.header))
        tool_list_add(facts, tool_printf("a header in line %" PRIu64, layout->header_line));
    if (layout->has_rule)
        tool_list_add(facts, "a rule under the header");
    size_t spare = 0, missing = table->n_expected;
    const char *first_spare = NULL;
    for (size_t i = layout->width; i > 0; i--) {
        missing -= layout->columns[i - 1] < table->n_expected;
        if (layout->columns[i - 1] == LOAD_NO_COLUMN && *layout->names.items[i - 1]) {
            first_spare = layout->names.items[i - 1];
            spare++;
        }
    }
    if (spare)
        tool_list_add(facts, tool_printf("spare column \"%s\"%s (not loaded)",
                                         load_excerpt(first_spare, strlen(first_spare)),
                                         spare > 1 ? tool_printf(" and %zu more", spare - 1) : ""));
    describe_missing(missing, facts);
    if (layout->is_reordered && csv->n_sent == layout->width && !missing)
        tool_list_add(facts, "columns in another order");
    if (layout->is_loose)
        tool_list_add(facts, "names spelled differently");
    if (csv->blank_lines)
        tool_list_add(facts, tool_printf("%" PRIu64 " empty line%s (not loaded)", csv->blank_lines,
                                         csv->blank_lines == 1 ? "" : "s"));
}

const char *load_input_describe(const struct load_input *input)
{
    struct tool_list facts = {0};
    const char *packed = input->unpack ? load_unpack_name(input->unpack) : NULL;
    const char *named = input->file->encoding;
    const struct load_keys *keys = &input->json.keys;
    if (packed && (named == NULL || strcmp(packed, named) != 0))
        tool_list_add(&facts, packed);
    if (input->text.encoding)
        tool_list_add(&facts, input->text.encoding);
    else if (input->text.has_mark)
        tool_list_add(&facts, "a byte order mark");
    if (input->csv.reading)
        describe_csv(input, &facts);
    describe_missing(input->parquet.n_missing, &facts);
    if (has_other_spelling(input))
        tool_list_add(&facts, "names spelled differently");
    const char *key = json_object_iter_key(json_object_iter(keys->unknown));
    if (key)
        tool_list_add(&facts,
                      tool_printf("spare key \"%s\"%s (not loaded)", load_excerpt(key, strlen(key)),
                                  json_object_size(keys->unknown) > 1 ? " and more" : ""));
    if (has_spread_tuple(input))
        tool_list_add(&facts, "a Tuple column, so most values are sent unchecked");
    const char *text = facts.n ? facts.items[0] : NULL;
    for (size_t i = 1; i < facts.n; i++)
        text = tool_printf("%s, %s", text, facts.items[i]);
    return text;
}
