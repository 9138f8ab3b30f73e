/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_reading.h.
 */
#include "load_reading.h"

#include "client/tool/load/input/load_text.h"
#include "proto/text.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

struct load_format load_format_named(const char *name, bool is_given)
{
    static const struct {
        const char *name;
        enum load_family family;
    } families[] = {
        {"CSV", LOAD_CSV},          {"TSV", LOAD_TSV},        {"TabSeparated", LOAD_TSV},
        {"TSVRaw", LOAD_RAW_TSV},   {"Raw", LOAD_RAW_TSV},    {"TabSeparatedRaw", LOAD_RAW_TSV},
        {"JSONEachRow", LOAD_JSON}, {"JSONLines", LOAD_JSON}, {"JSONL", LOAD_JSON},
        {"NDJSON", LOAD_JSON},      {"JSON", LOAD_JSON},      {"Parquet", LOAD_PARQUET}};
    static const char *const endings[] = {"", "WithNames", "WithNamesAndTypes"};
    for (size_t i = 0; i < sizeof families / sizeof families[0]; i++) {
        size_t len = strlen(families[i].name);
        unsigned n_endings = families[i].family < LOAD_JSON ? 3 : 1;
        for (unsigned j = 0; j < n_endings && strncasecmp(name, families[i].name, len) == 0; j++)
            if (strcasecmp(name + len, endings[j]) == 0)
                return (struct load_format){families[i].family, (enum load_header)j, name,
                                            is_given};
    }
    return (struct load_format){.family = LOAD_AS_IS, .name = name, .is_given = is_given};
}

/* Returns the delimiter that the text names; 0 if it is not one character that can separate
 * fields. */
static char delimiter_of(const char *text)
{
    if (strcmp(text, "\\t") == 0 || strcasecmp(text, "tab") == 0)
        return '\t';
    unsigned char c = (unsigned char)text[0];
    bool is_good = c && text[1] == '\0' && c < 0x80 && !isalnum(c) && !strchr("\"\r\n", c);
    return (char)(is_good ? c : 0);
}

static const char *take_settings(json_t *given, const struct tool_list *settings)
{
    for (size_t i = 0; i < settings->n; i++) {
        const char *text = settings->items[i];
        size_t len =
            strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_");
        if (len == 0 || text[len] != '=')
            return tool_printf("load: --setting takes NAME=VALUE, not '%.100s'", text);
        json_object_set_new(given, tool_printf("%.*s", (int)len, text),
                            json_string_nocheck(text + len + 1));
    }
    return NULL;
}

const char *load_reading_init(struct load_reading *reading, const struct tool_options *options)
{
    *reading = (struct load_reading){.encoding = options->encoding,
                                     .skip_lines = options->skip_lines.value,
                                     .no_header = options->no_header,
                                     .all_rows = options->all_rows,
                                     .backslash_quotes = options->backslash_quotes,
                                     .notation.decimal_comma = options->decimal_comma,
                                     .table.given = tool_keep_json(json_object())};
    if (options->delimiter) {
        reading->delimiter = delimiter_of(options->delimiter);
        if (reading->delimiter == 0)
            return "load: --delimiter takes one character, such as ';', or the word tab";
    }
    if (options->encoding && !load_encoding_is_known(options->encoding))
        return tool_printf("load: unknown encoding '%.100s'; iconv -l lists all",
                           options->encoding);
    if (options->date_order) {
        bool is_dmy = strcasecmp(options->date_order, "dmy") == 0;
        if (!is_dmy && strcasecmp(options->date_order, "mdy") != 0)
            return "load: --date-order takes dmy or mdy";
        reading->notation.date_order = is_dmy ? LOAD_DAY_FIRST : LOAD_MONTH_FIRST;
    }
    return take_settings(reading->table.given, &options->setting);
}

static bool is_given_on(const struct load_table *table, const char *name)
{
    return load_setting_is_on(load_table_given(table, name));
}

/* Takes the number of lines to skip from this setting, unless it is set already. The tool skips the
 * lines itself, so ClickHouse must not. */
static void take_skip_lines(struct load_reading *reading, const char *name)
{
    const char *given = load_table_given(&reading->table, name);
    uint64_t n;
    if (given && chxa_number(given, 0, UINT32_MAX, &n) && reading->skip_lines == 0)
        reading->skip_lines = n;
}

void load_reading_settle(struct load_reading *reading)
{
    const struct load_table *table = &reading->table;
    struct load_notation *notation = &reading->notation;
    const char *delimiter = load_table_setting(table, "format_csv_delimiter");
    if (reading->delimiter == 0 && delimiter &&
        (load_table_given(table, "format_csv_delimiter") || strcmp(delimiter, ",") != 0))
        reading->delimiter = delimiter_of(delimiter);
    take_skip_lines(reading, "input_format_csv_skip_first_lines");
    take_skip_lines(reading, "input_format_tsv_skip_first_lines");
    const char *detects = load_table_given(table, "input_format_csv_detect_header");
    detects = detects ? detects : load_table_given(table, "input_format_tsv_detect_header");
    reading->no_header = reading->no_header || (detects && !load_setting_is_on(detects));

    const char *most = load_table_setting(table, "input_format_allow_errors_num");
    const char *ratio = load_table_setting(table, "input_format_allow_errors_ratio");
    reading->errors_max = most ? strtoull(most, NULL, 10) : 0;
    reading->errors_ratio = ratio ? strtod(ratio, NULL) : 0;
    reading->is_lenient = load_reading_allows_errors(reading) ||
                          is_given_on(table, "input_format_csv_allow_variable_number_of_columns") ||
                          is_given_on(table, "input_format_tsv_allow_variable_number_of_columns");
    const char *overflow = load_table_given(table, "date_time_overflow_behavior");
    notation->may_overflow = overflow && strcmp(overflow, "throw") != 0;
    notation->is_old = table->is_old;
    const char *nulls = load_table_setting(table, "input_format_null_as_default");
    notation->reads_null = nulls ? load_setting_is_on(nulls) : !table->is_old;
    notation->null = load_table_setting(table, "format_csv_null_representation");
    if (notation->null == NULL || strcmp(notation->null, "\\N") == 0)
        notation->null = load_table_setting(table, "format_tsv_null_representation");
    const char *times = load_table_setting(table, "date_time_input_format");
    notation->reads_freely = times && strncmp(times, "best_effort", 11) == 0;
    notation->mirrors_fractions = table->mirrors_fractions && notation->reads_freely;
    const char *ticks = load_table_setting(table, "input_format_read_datetime_number_as_raw_value");
    notation->counts_seconds = ticks && !load_setting_is_on(ticks);
    if (notation->reads_freely && notation->date_order == LOAD_ORDER_UNKNOWN &&
        strcmp(times, "best_effort_us") == 0)
        notation->date_order = LOAD_MONTH_FIRST;
}
