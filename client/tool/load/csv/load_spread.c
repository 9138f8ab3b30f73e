/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_spread.h.
 */
#include "load_spread.h"

#include "client/tool/load/input/load_text.h"
#include "client/tool/tool.h"
#include "load_split.h"

#include <stdlib.h>

struct spread {
    const struct load_reading *reading;
    struct load_column *leaves; /* one for each field; kept (tool.h) */
    size_t n_leaves;
    struct load_record record;
};

static bool is_on(const struct spread *spread, const char *setting)
{
    return load_setting_is_on(load_table_setting(&spread->reading->table, setting));
}

/* NOLINTNEXTLINE(misc-no-recursion): the column's type limits it */
static void add_leaves(struct spread *spread, struct load_column column)
{
    bool is_point = strcmp(column.type, "Point") == 0;
    if (strncmp(column.type, "Tuple(", 6) == 0 && column.parts) {
        for (size_t i = 0; i < column.parts->n_columns; i++) {
            struct load_column part = column.parts->columns[i];
            part.name = column.name;
            part.has_default = column.has_default;
            add_leaves(spread, part);
        }
        return;
    }
    for (int n = is_point ? 2 : 1; n > 0; n--) {
        spread->leaves = tool_grow(spread->leaves, spread->n_leaves, sizeof column);
        spread->leaves[spread->n_leaves++] = column;
    }
}

/* Finds the column of each field, from the first record. Finds none if that is a header that we do
 * not understand. */
static void find_leaves(struct spread *spread, enum load_header header)
{
    const struct load_table *table = &spread->reading->table;
    size_t n = spread->record.n, n_names = 0, *named = tool_alloc(n * sizeof *named);
    for (size_t i = 0; i < n; i++) {
        enum load_match match;
        named[i] = load_table_find(table, load_field_name(&spread->record.fields[i]), &match);
        n_names += match == LOAD_MATCH_EXACT && named[i] < table->n_expected;
    }
    bool obeys_names = !table->is_old && is_on(spread, "input_format_with_names_use_header");
    if (!obeys_names || (n_names < n && header == LOAD_HEADER_POSSIBLE))
        for (size_t i = 0; i < table->n_expected; i++)
            add_leaves(spread, table->columns[i]);
    else if (n_names == n)
        for (size_t i = 0; i < n; i++)
            add_leaves(spread, table->columns[named[i]]);
}

static bool check_field(const struct spread *spread, const struct load_column *column,
                        const struct load_field *field, uint64_t line, struct load_fault *fault)
{
    struct load_notation notation = spread->reading->notation;
    struct load_value value;
    const char *at = field->at;
    size_t len = field->len;
    load_trim(&at, &len);
    notation.syntax = LOAD_IN_CSV;
    notation.sent_null = "\\N";
    bool is_gap = !field->quote && (len == 0 || (len == 2 && memcmp(at, "\\N", 2) == 0));
    bool is_zero = column->kind == LOAD_ENUM && column->lacks_zero && !column->has_default;
    if (is_gap && is_zero) {
        value = (struct load_value){.at = at, .len = len};
        load_value_bad(&value, "is no value, and the Enum has none for that",
                       "ClickHouse would store 0, and could not read the table any more");
        return load_value_refuse(column, &value, line, fault);
    }
    if (is_gap || !load_kind_is_telling(column->kind) ||
        load_value_is_plain(&notation, column, at, len) ||
        load_value_check(&notation, column, at, len, field->quote ? LOAD_QUOTED : LOAD_BARE,
                         &value) != LOAD_VALUE_BAD ||
        strcmp(value.problem, "is out of range") != 0)
        return true;
    return load_value_refuse(column, &value, line, fault);
}

static bool check_text(struct spread *spread, struct load_text *text, enum load_header header,
                       struct load_fault *fault)
{
    const char *delimiter = load_table_setting(&spread->reading->table, "format_csv_delimiter");
    const struct load_dialect dialect = {
        .delimiter = (char)(delimiter && *delimiter ? *delimiter : ','),
        .quoting = !is_on(spread, "format_csv_allow_double_quotes")  ? LOAD_NO_QUOTES
                   : is_on(spread, "format_csv_allow_single_quotes") ? LOAD_BOTH_QUOTES
                                                                     : LOAD_QUOTES};
    struct load_record *record = &spread->record;
    while (!text->ended || text->at < text->window.len) {
        enum load_split result = text->at == text->window.len
                                     ? LOAD_SPLIT_MORE
                                     : load_split(&dialect, load_text_begin(text),
                                                  load_text_end(text), text->ended, record);
        if (result == LOAD_SPLIT_MORE && load_text_more(text, &(struct load_fault){0}))
            continue;
        if (result != LOAD_SPLIT_DONE)
            return true;
        bool is_first = spread->n_leaves == 0;
        if (is_first)
            find_leaves(spread, header);
        if (spread->n_leaves == 0)
            return true;
        bool is_row =
            record->n == spread->n_leaves && !(is_first && header != LOAD_HEADER_POSSIBLE);
        for (size_t i = 0; is_row && i < record->n; i++)
            if (!check_field(spread, &spread->leaves[i], &record->fields[i], text->line, fault))
                return false;
        text->line += record->lines;
        text->at = (size_t)(record->next - text->window.data);
    }
    return true;
}

bool load_spread_check(const struct load_reading *reading, const struct load_file *file,
                       struct load_source *source, struct load_fault *fault)
{
    struct spread spread = {.reading = reading};
    struct load_fault ignored = {0};
    struct load_text text = {0};
    if (reading->is_lenient || reading->skip_lines ||
        is_on(&spread, "input_format_csv_skip_first_lines"))
        return true;
    struct load_unpack *unpack =
        load_unpack_open(source, file->encoding, file->is_encoding_given, &ignored);
    bool is_good = unpack == NULL || !load_text_open(&text, unpack, "binary", false, &ignored) ||
                   check_text(&spread, &text, file->format.header, fault);
    free(spread.record.fields);
    load_text_close(&text);
    load_unpack_free(unpack);
    return is_good;
}
