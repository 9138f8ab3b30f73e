/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_csv.h.
 */
#include "load_csv.h"

#include "client/tool/load/values/load_gap.h"
#include "load_dialect.h"
#include "load_frame.h"
#include "load_skim.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#define AS_QUOTED "--format CSV --delimiter tab"

/* A skim that finds few rows is wasted, so the next one waits for up to so many rows. */
#define PAUSE_ROWS_MAX   4096U
#define WORTHWHILE_BYTES 2048U

#define NULL_BYTES_MAX 15U

/* ---- opening ---- */

/* True if the field is not UTF-8 and has control characters. Hashes and packed numbers have those,
 * but text in an old encoding does not. */
static bool looks_binary(const struct load_field *field)
{
    if (!field->is_high || load_utf8_prefix(field->at, field->len) == field->len)
        return false;
    for (size_t i = 0; i < field->len; i++) {
        unsigned char c = (unsigned char)field->at[i];
        if ((c < ' ' && c != '\t' && c != '\n' && c != '\r' && c != '\033') ||
            (c == '\\' && field->has_escapes && field->at[i + 1] == '0'))
            return true;
    }
    return false;
}

/* True if arrays and maps have the same quotes as in TSV, so that their elements can be checked. */
static bool reads_brackets(const struct load_csv *csv)
{
    return csv->layout.dialect.quoting != LOAD_BOTH_QUOTES &&
           !load_setting_is_on(
               load_table_setting(&csv->reading->table, "input_format_csv_arrays_as_nested_csv"));
}

static void allow_bytes(struct load_column *column)
{
    column->is_binary = true;
    column->kind = column->kind == LOAD_TEXT ? LOAD_BYTES : column->kind;
}

static void describe_fields(struct load_csv *csv)
{
    const struct load_layout *layout = &csv->layout;
    const char *encoding = csv->reading->encoding;
    bool is_binary = encoding && strcasecmp(encoding, "binary") == 0;
    csv->fields = tool_alloc(layout->width * sizeof *csv->fields);
    for (size_t i = 0; i < layout->width; i++) {
        struct load_column *column = &csv->fields[i].column;
        if (layout->columns[i] != LOAD_NO_COLUMN)
            *column = csv->reading->table.columns[layout->columns[i]];
        if (column->kind == LOAD_NESTED && !reads_brackets(csv))
            column->kind = LOAD_TEXT;
        if (layout->columns[i] == LOAD_NO_COLUMN || is_binary)
            allow_bytes(column);
    }
    struct load_sample sample = load_sample_start(csv->text, layout->dialect);
    /* Bytes that are no table at all could fit a detected delimiter by chance. */
    char delimiter = layout->dialect.delimiter;
    bool is_table = layout->header_line || delimiter == csv->reading->delimiter ||
                    delimiter == (csv->format.family == LOAD_CSV ? ',' : '\t');
    while (encoding == NULL && is_table && load_sample_next(&sample, SIZE_MAX))
        for (size_t i = 0; i < layout->width && i < sample.record.n; i++)
            if (load_column_needs_utf8(&csv->fields[i].column) &&
                looks_binary(&sample.record.fields[i]))
                allow_bytes(&csv->fields[i].column);
    load_sample_end(&sample);
}

static int by_column(const void *left, const void *right, void *columns)
{
    size_t a = ((size_t *)columns)[*(const size_t *)left];
    size_t b = ((size_t *)columns)[*(const size_t *)right];
    return (a > b) - (a < b);
}

static void plan_output(struct load_csv *csv)
{
    const struct load_layout *layout = &csv->layout;
    const struct load_dialect *dialect = &layout->dialect;
    bool is_joining = csv->reading->is_joining, is_tsv = load_dialect_is_tsv(dialect);
    bool all_nullable = true, all_strings = true;
    csv->order = tool_alloc(layout->width * sizeof *csv->order);
    for (size_t i = 0; i < layout->width; i++) {
        if (layout->columns[i] == LOAD_NO_COLUMN)
            continue;
        csv->order[csv->n_sent++] = i;
        all_nullable = all_nullable && csv->fields[i].column.is_nullable;
        all_strings = all_strings && csv->fields[i].column.is_string;
    }
    if (is_joining)
        qsort_r(csv->order, csv->n_sent, sizeof *csv->order, by_column, layout->columns);
    /* ClickHouse's CSV takes tabs and spaces for padding. */
    bool needs_comma = is_joining || dialect->delimiter == '\t' || dialect->delimiter == ' ';
    bool may_quote = !is_tsv && dialect->quoting != LOAD_NO_QUOTES;
    csv->delimiter = (char)(may_quote && needs_comma ? ',' : dialect->delimiter);
    csv->rewrites_all = csv->delimiter != dialect->delimiter || csv->n_sent < layout->width;
    for (size_t i = 0; i < csv->n_sent; i++)
        csv->rewrites_all = csv->rewrites_all || csv->order[i] != i;
    /* Databases write a row of NULLs this way, and ClickHouse's TSV a row of empty strings. */
    csv->keeps_blank = all_nullable || (is_tsv && all_strings);
}

static bool has_decimal_comma(const struct load_csv *csv)
{
    struct load_sample sample = load_sample_start(csv->text, csv->layout.dialect);
    bool has_one = false;
    while (!has_one && load_sample_next(&sample, SIZE_MAX))
        for (size_t i = 0; i < csv->layout.width && i < sample.record.n; i++)
            has_one =
                has_one || (csv->fields[i].column.kind == LOAD_REAL &&
                            memchr(sample.record.fields[i].at, ',', sample.record.fields[i].len));
    load_sample_end(&sample);
    return has_one;
}

/* True if input_format_csv_<name> is on, or input_format_tsv_<name> if the rows are sent as TSV. */
static bool is_format_setting_on(const struct load_csv *csv, const char *name)
{
    const char *format = load_dialect_is_tsv(&csv->layout.dialect) ? "tsv" : "csv";
    return load_setting_is_on(
        load_table_setting(&csv->reading->table, tool_printf("input_format_%s_%s", format, name)));
}

static void plan_gaps(struct load_csv *csv)
{
    const struct load_table *table = &csv->reading->table;
    struct load_notation *notation = &csv->notation;
    const char *format = notation->syntax == LOAD_IN_TSV ? "tsv" : "csv";
    const char *name = tool_printf("format_%s_null_representation", format);
    const char *null = load_table_setting(table, name);
    const char *sent = null && !table->is_old ? null : "\\N";
    name = tool_printf("input_format_%s_empty_as_default", format);
    const char *empty = load_table_setting(table, name);
    notation->sent_null = strlen(sent) <= NULL_BYTES_MAX ? sent : NULL;
    notation->reads_empty =
        empty ? load_setting_is_on(empty) : notation->syntax == LOAD_IN_CSV && !table->is_old;
    notation->ignores_defaults = load_table_given(table, name) && !notation->reads_empty;
    notation->null = null && strcmp(null, "\\N") != 0 ? null : NULL;
    csv->own_null = table->is_old ? notation->null : NULL;
}

static void plan_checks(struct load_csv *csv)
{
    const struct load_reading *reading = csv->reading;
    const struct load_text *text = csv->text;
    bool is_tsv = load_dialect_is_tsv(&csv->layout.dialect);
    csv->notation = reading->notation;
    csv->notation.syntax = is_tsv ? LOAD_IN_TSV : LOAD_IN_CSV;
    csv->notation.needs_plain_digits = is_tsv;
    plan_gaps(csv);
    csv->allows_widths = is_format_setting_on(csv, "allow_variable_number_of_columns");
    csv->defaults_bad_values = is_format_setting_on(csv, "use_default_on_bad_values");
    csv->doubts_points = reading->notation.decimal_comma && reading->has_several &&
                         csv->layout.dialect.delimiter == ',' && !has_decimal_comma(csv);
    csv->doubts_escapes = csv->layout.dialect.quoting == LOAD_ESCAPES && !csv->format.is_given &&
                          text->encoding && strncmp(text->encoding, "UTF-16", 6) == 0;
}

bool load_csv_open(struct load_csv *csv, const struct load_reading *reading,
                   struct load_format format, struct load_text *text, struct load_fault *fault)
{
    *csv = (struct load_csv){.reading = reading, .format = format, .text = text};
    if (!load_layout_detect(reading, format, text, &csv->layout, fault))
        return false;
    describe_fields(csv);
    plan_output(csv);
    plan_checks(csv);
    load_strays_init(&csv->strays, reading, &csv->layout);
    bool may_skim =
        !csv->rewrites_all && !csv->doubts_escapes && !csv->own_null && !reading->is_thorough;
    csv->skims_at = may_skim ? LOAD_SUMMED_ROWS : UINT64_MAX;
    return true;
}

void load_csv_close(struct load_csv *csv)
{
    for (size_t i = 0; csv->fields && i < csv->layout.width; i++) {
        load_bytes_free(&csv->fields[i].unescaped);
        load_bytes_free(&csv->fields[i].room);
    }
    load_nested_free(&csv->nested);
    free(csv->record.fields);
    *csv = (struct load_csv){0};
}

/* ---- checking ---- */

/* BAD_ROW is a refusal that the user's settings may turn into SKIP. */
enum outcome { COPY, REWRITE, SKIP, BAD_ROW, REFUSE };

/* True if the backslash at `at` begins an escape of TSV. Before other characters, ClickHouse keeps
 * the backslash, but old servers drop it. */
static bool is_escape(const char *at, const char *end)
{
    return at + 1 < end &&
           ((unsigned char)at[1] < ' ' || strchr("abefnrtvx0N\\'\"`/=", at[1]) != NULL);
}

static const char *skip_name(const char *at, const char *end)
{
    while (at < end && (isalnum((unsigned char)*at) || (*at && strchr("._-$", *at))))
        at++;
    return at;
}

/* True if the text begins like \\host\share. With escapes, it would begin with four backslashes. */
static bool is_network_path(const char *at, const char *end)
{
    if (end - at < 5 || at[0] != '\\' || at[1] != '\\')
        return false;
    const char *next = skip_name(at + 2, end);
    return next > at + 2 && next + 1 < end && *next == '\\' && isalnum((unsigned char)next[1]);
}

/* True for an account such as CORP\tom, or a path such as docs\file, where the escape would be a
 * control character that no text has. */
static bool is_account_or_path(const char *at, const char *end)
{
    const char *slash = skip_name(at, end);
    if (slash - at < 2 || end - slash < 4 || *slash != '\\' || skip_name(slash + 1, end) != end ||
        !islower((unsigned char)slash[1]) || !islower((unsigned char)slash[2]))
        return false;
    while (at < slash && isupper((unsigned char)*at))
        at++;
    return at == slash || strchr("abefv", slash[1]) != NULL;
}

/* Checks a string of a TSV file. Refuses it if it seems to come from a spreadsheet, because those
 * write TSV with quotes, and leave backslashes as they are. */
static enum outcome check_tsv(struct load_csv *csv, const struct load_field *field,
                              struct load_fault *fault)
{
    const char *at = field->at, *end = at + field->len;
    uint64_t line = csv->text->line;
    if (field->len > 2 && at[0] == '"' && end[-1] == '"' &&
        (memmem(at + 1, field->len - 2, "\"\"", 2) ||
         (!csv->format.is_given && memchr(at, ',', field->len)))) {
        load_refuse(fault, line,
                    "if they are not part of it, load with " AS_QUOTED
                    ". If they are, with --as-is",
                    "%s is in quotes, as spreadsheets write a value", load_excerpt(at, field->len));
        return REFUSE;
    }
    bool has_stray = false, has_letter = false;
    for (const char *next = at; field->has_escapes && next < end; next++) {
        if (*next != '\\')
            continue;
        has_stray = has_stray || !is_escape(next, end);
        has_letter = has_letter || (is_escape(next, end) && next[1] >= 'a');
        next += is_escape(next, end);
    }
    bool has_drive = field->len > 3 && at[0] >= 'C' && at[0] <= 'H' && at[1] == ':' &&
                     at[2] == '\\' && at[3] != '\\';
    bool is_plain = (has_letter && (has_stray || has_drive)) || is_network_path(at, end);
    if (is_plain || (has_letter && !csv->format.is_given &&
                     (csv->doubts_escapes || is_account_or_path(at, end)))) {
        load_refuse(fault, line,
                    tool_printf("if a backslash is just a backslash, load with " AS_QUOTED
                                ". If not, with %s",
                                is_plain ? "--as-is" : "--format TSV"),
                    "TSV would read backslashes in \"%s\" as escapes",
                    load_excerpt(at, field->len));
        return REFUSE;
    }
    return has_stray ? REWRITE : COPY;
}

/* Shows a value in quotes as it is meant, with each doubled quote once. */
static void undouble(struct load_value *value, char quote)
{
    char *text = tool_alloc(value->len + 1);
    size_t n = 0;
    for (size_t i = 0; i < value->len; i += value->at[i] == quote ? 2 : 1)
        text[n++] = value->at[i];
    value->at = text;
    value->len = n;
}

/* Refuses the bad value of field i, or empties the field if the user's setting asks for defaults in
 * the place of bad values. */
static enum outcome refuse_value(struct load_csv *csv, size_t i, uint64_t line,
                                 struct load_fault *fault)
{
    struct load_field *field = &csv->record.fields[i];
    struct load_value *value = &csv->fields[i].value;
    const struct load_column *column = &csv->fields[i].column;
    if (csv->defaults_bad_values && !value->is_ambiguous && !memchr(field->at, ',', field->len) &&
        (!column->lacks_zero || column->has_default)) {
        *field = (struct load_field){.at = ""};
        return REWRITE;
    }
    const char *advice = load_gap_advice(&csv->notation, column, field->at, field->len);
    if (csv->strays.rows == 1 && csv->layout.header_line == 0 && value->advice == NULL)
        value->advice = tool_printf("if the line is a header, its names must be the table's. To "
                                    "load by position, pass over it with --skip-lines%s%s",
                                    advice ? ". Or, " : "", advice ? advice : "");
    else if (advice)
        value->advice = value->advice ? tool_printf("%s. Or, %s", value->advice, advice) : advice;
    if (csv->strays.totals_line == csv->text->line)
        value->problem = tool_printf("%s; the line looks like totals", value->problem);
    if (field->quote)
        undouble(value, field->quote);
    load_value_refuse(column, value, line, fault);
    return value->is_ambiguous ? REFUSE : BAD_ROW;
}

/* Writes "a \"b\"" as "a ""b""". */
static bool unescape(struct load_csv *csv, size_t i, struct load_fault *fault)
{
    struct load_field *field = &csv->record.fields[i];
    struct load_bytes *text = &csv->fields[i].unescaped;
    text->len = 0;
    char *to = load_bytes_reserve(text, field->len);
    for (const char *at = field->at, *end = at + field->len; at < end; at++) {
        bool is_escaped = *at == '\\';
        at += is_escaped;
        if (is_escaped && *at != '\r' && *at != '\n' && *at != '"' && *at != '\\' && *at != '0')
            return load_refuse(fault, load_text_line_of(csv->text, at),
                               "in a file with \\\" for a quote, write a backslash as \\\\",
                               "\"%s\" has an unknown escape", load_excerpt(field->at, field->len));
        if (is_escaped && *at == '"')
            *to++ = '"';
        *to++ = (char)(is_escaped && *at == '0' ? 0 : *at);
    }
    text->len = (size_t)(to - text->data);
    load_bytes_seal(text);
    field->at = text->data;
    field->len = (uint32_t)text->len;
    return true;
}

static enum outcome respell(struct load_csv *csv, struct load_field *field,
                            const struct load_value *value)
{
    bool is_tsv = csv->notation.syntax == LOAD_IN_TSV;
    bool may_quote = !is_tsv && csv->layout.dialect.quoting != LOAD_NO_QUOTES;
    if (value->form != LOAD_QUOTED)
        field->quote = 0;
    if (may_quote && !field->quote &&
        (value->form == LOAD_QUOTED || memchr(value->at, csv->delimiter, value->len)))
        field->quote = '"';
    field->at = value->at;
    field->len = (uint32_t)value->len;
    field->has_escapes = false;
    return REWRITE;
}

static bool is_own_null(const struct load_csv *csv, const struct load_field *field)
{
    return !field->quote && field->len == strlen(csv->own_null) &&
           memcmp(field->at, csv->own_null, field->len) == 0;
}

static enum outcome check_field(struct load_csv *csv, size_t i, struct load_fault *fault)
{
    struct load_field *field = &csv->record.fields[i];
    const struct load_column *column = &csv->fields[i].column;
    struct load_value *value = &csv->fields[i].value;
    const char *begin = field->at;
    enum load_quoting quoting = csv->layout.dialect.quoting;
    if (field->is_high && load_column_needs_utf8(column) &&
        !load_text_check(csv->text, field->at, field->len, fault))
        return REFUSE;
    if (csv->own_null && load_kind_is_free(column->kind) && is_own_null(csv, field)) {
        *field = (struct load_field){.at = "\\N", .len = column->is_nullable ? 2 : 0};
        return REWRITE;
    }
    bool is_escaped = quoting == LOAD_BACKSLASHES && field->has_escapes;
    if (is_escaped && !unescape(csv, i, fault))
        return REFUSE;
    if (column->is_string && column->kind == LOAD_TEXT && quoting == LOAD_ESCAPES)
        return check_tsv(csv, field, fault);
    enum load_verdict verdict =
        load_nested_check(&csv->nested, &csv->notation, column, field->at, field->len,
                          field->quote ? LOAD_QUOTED : LOAD_BARE, &csv->fields[i].room, value);
    if (csv->doubts_points && column->kind == LOAD_REAL && memchr(field->at, '.', field->len) &&
        !memchr(field->at, ',', field->len)) {
        *value = (struct load_value){.at = field->at,
                                     .len = field->len,
                                     .problem = "has a point, and the file shows no decimal comma",
                                     .advice = "load this file by itself: with --decimal-comma "
                                               "only if its points stand between thousands",
                                     .is_ambiguous = true};
        verdict = LOAD_VALUE_BAD;
    }
    if (verdict == LOAD_VALUE_BAD)
        return refuse_value(csv, i, load_text_line_of(csv->text, begin), fault);
    if (verdict == LOAD_VALUE_RESPELLED)
        return respell(csv, field, value);
    return is_escaped ? REWRITE : COPY;
}

static enum outcome refuse_width(struct load_csv *csv, struct load_fault *fault)
{
    const struct load_layout *layout = &csv->layout;
    const char *begin = load_text_begin(csv->text);
    size_t n = csv->record.n;
    const char *advice = n > layout->width ? "a value with a separator in it needs quotes"
                                           : "the file may be cut short, or the line is no row";
    if (csv->strays.rows == 0)
        advice = tool_printf("the fields were split at %s. --delimiter names another separator, "
                             "and --skip-lines passes over a title",
                             load_delimiter_name(layout->dialect.delimiter));
    else if (load_dialect_is_tsv(&layout->dialect))
        advice = "if the file has quotes or plain backslashes, load it with " AS_QUOTED;
    load_refuse(fault, csv->text->line, advice, "%zu field%s, but the %s has %zu: \"%s\"", n,
                n == 1 ? "" : "s", layout->header_line ? "header" : "table", layout->width,
                load_excerpt(begin, strcspn(begin, "\r\n")));
    return BAD_ROW;
}

/* Handles a record that is blank, or has another width. */
static enum outcome check_shape(struct load_csv *csv, struct load_fault *fault)
{
    struct load_record *record = &csv->record;
    size_t filled = load_record_width(record), width = csv->layout.width;
    bool is_quoted = false; /* which makes it a row: an empty line has no quotes */
    for (size_t i = 0; i < record->n; i++)
        is_quoted = is_quoted || record->fields[i].quote;
    if (filled == 0 && (record->n != width || !(csv->keeps_blank || is_quoted))) {
        csv->blank_lines++;
        return SKIP;
    }
    if (record->n == width)
        return COPY;
    if (record->n > width && filled <= width)
        return REWRITE;
    /* The header ends with a separator, and this row does not. */
    if (record->n + 1 == width && csv->layout.names.n && !*csv->layout.names.items[record->n]) {
        record->fields[record->n++] = (struct load_field){.at = ""};
        return REWRITE;
    }
    bool is_allowed = csv->allows_widths && !csv->rewrites_all;
    for (size_t i = record->n; i < width; i++) { /* ClickHouse would fill in a 0 */
        const struct load_column *column = &csv->fields[i].column;
        is_allowed &= column->kind != LOAD_ENUM || !column->lacks_zero;
    }
    return is_allowed ? REWRITE : refuse_width(csv, fault);
}

/* True if each line of the record has the delimiters of a whole row, as when two stray quotes join
 * the rows between them. False for fewer than three fields, because an address could look so
 * too. */
static bool swallows_rows(const struct load_csv *csv)
{
    const char *at = load_text_begin(csv->text), *end = csv->record.next;
    size_t fields = 1, width = csv->layout.width;
    if (width < 3 || load_dialect_is_tsv(&csv->layout.dialect) ||
        load_table_given(&csv->reading->table, "format_csv_allow_double_quotes"))
        return false;
    for (; at < end; at++) {
        fields += *at == csv->layout.dialect.delimiter;
        if (*at != '\n' && at + 1 < end)
            continue;
        if (fields != width)
            return false;
        fields = 1;
    }
    return true;
}

/* Returns the NUL bytes in the record that show a damaged file, or NULL. */
static const char *find_hole(const struct load_csv *csv)
{
    for (size_t i = 0; i < csv->record.n; i++) {
        const struct load_field *field = &csv->record.fields[i];
        const char *end = field->at + field->len;
        if (i < csv->layout.width && csv->fields[i].column.is_binary &&
            csv->layout.columns[i] != LOAD_NO_COLUMN)
            continue;
        const char *hole = load_text_hole(field->at, field->len, field->quote);
        if (hole || (field->len && end == load_text_end(csv->text) && end[-1] == '\0'))
            return hole ? hole : end - 1;
    }
    return NULL;
}

static enum outcome check_record(struct load_csv *csv, struct load_fault *fault)
{
    const struct load_record *record = &csv->record;
    const struct load_field *fields = record->fields;
    const size_t width = csv->layout.width;
    enum outcome outcome = COPY;
    const char *hole = csv->has_nuls ? find_hole(csv) : NULL;
    if (hole) {
        load_text_refuse_nuls(csv->text, hole, fault);
        return BAD_ROW;
    }
    if (csv->layout.has_rule && load_frame_is_end(record, csv->strays.rows))
        return SKIP;
    if (record->n != width || fields[0].len == 0 || (unsigned char)*fields[0].at <= ' ')
        outcome = check_shape(csv, fault);
    if (outcome >= SKIP)
        return outcome;
    if (record->lines > 1 && swallows_rows(csv)) {
        load_refuse(fault, csv->text->line,
                    "close the quote. If the lines are one value, say --setting "
                    "format_csv_allow_double_quotes=1",
                    "a quote only ends in line %" PRIu64
                    ", and the lines up to there look like rows",
                    csv->text->line + record->lines - 1);
        return REFUSE;
    }
    if (record->n >= width && !load_strays_check(&csv->strays, record, csv->text->line, fault))
        return REFUSE;
    for (size_t i = 0; i < width && i < record->n; i++) {
        const struct load_field *field = &fields[i];
        if (!field->is_high && !field->has_escapes && *field->at != '"' && field->quote != '\'' &&
            !csv->own_null &&
            load_value_is_plain(&csv->notation, &csv->fields[i].column, field->at, field->len))
            continue;
        enum outcome own = check_field(csv, i, fault);
        if (own >= BAD_ROW)
            return own;
        outcome = own > outcome ? own : outcome;
    }
    return csv->rewrites_all || !record->has_own_end ? REWRITE : outcome;
}

static enum outcome check_or_skip(struct load_csv *csv, struct load_fault *fault)
{
    if (!load_reading_allows_errors(csv->reading))
        return check_record(csv, fault);
    size_t mark = tool_mark(); /* the words about each bad row must not pile up */
    uint64_t rows = csv->strays.rows;
    enum outcome outcome = check_record(csv, fault);
    if (outcome == BAD_ROW && load_skips_take(&csv->skips, csv->reading, fault)) {
        if (csv->strays.rows > rows)
            load_strays_drop(&csv->strays, csv->text->line);
        outcome = SKIP;
    }
    tool_release(mark);
    return outcome;
}

static bool refuse_split(struct load_csv *csv, enum load_split result, struct load_fault *fault)
{
    const struct load_record *record = &csv->record;
    if (result == LOAD_SPLIT_TOO_WIDE)
        return load_refuse(fault, csv->text->line, NULL, "more than %u fields", LOAD_FIELDS_MAX);
    uint64_t line = load_text_line_of(csv->text, record->quote);
    const char *excerpt = load_excerpt(record->quote, strcspn(record->quote, "\r\n"));
    const char *advice = "close the quote, and double those within a value. If quotes are plain "
                         "characters, say --setting format_csv_allow_double_quotes=0";
    const char *end = result == LOAD_SPLIT_OPEN_QUOTE ? load_text_end(csv->text) : record->next;
    if (csv->has_nuls && (result == LOAD_SPLIT_OPEN_QUOTE ? end[-1] : *end) == '\0')
        return load_text_refuse_nuls(csv->text, end - 1, fault);
    if (csv->layout.dialect.quoting == LOAD_BACKSLASHES)
        advice = "close the quote, and put a backslash before those within a value";
    else if (memmem(record->quote, (size_t)(end - record->quote), "\\\"", 2))
        advice = "if \\\" is a quote within a value, as Spark and MySQL write it, say "
                 "--backslash-quotes";
    if (result == LOAD_SPLIT_OPEN_QUOTE)
        return load_refuse(fault, line, advice, "a quote never ends: %s", excerpt);
    uint64_t last = load_text_line_of(csv->text, record->next);
    if (last == line)
        return load_refuse(fault, line, advice, "text follows the closing quote: %s", excerpt);
    return load_refuse(fault, line, advice,
                       "a quote never ends, or ends within a value of line %" PRIu64 ": %s", last,
                       excerpt);
}

/* ---- writing ---- */

static char *put_tsv(char *to, const struct load_field *field)
{
    for (const char *at = field->at, *end = at + field->len; at < end; at++) {
        if (*at == '\\' && field->has_escapes)
            *to++ = *(is_escape(at, end) ? at++ : at);
        *to++ = *at;
    }
    return to;
}

static char *put_csv(char *to, const struct load_field *field, char delimiter)
{
    const char *at = field->at;
    size_t len = field->len;
    if (field->quote) {
        *to++ = field->quote;
        to = mempcpy(to, at, len);
        *to++ = field->quote;
        return to;
    }
    if (memchr(at, delimiter, len) == NULL)
        return mempcpy(to, at, len);
    load_trim(&at, &len);
    *to++ = '"';
    for (size_t i = 0; i < len; i++) {
        if (at[i] == '"')
            *to++ = '"';
        *to++ = at[i];
    }
    *to++ = '"';
    return to;
}

static void rewrite(const struct load_csv *csv, struct load_bytes *out)
{
    const struct load_record *record = &csv->record;
    size_t most = 0;
    for (size_t i = 0; i < record->n; i++)
        most += 2 * (size_t)record->fields[i].len + 3;
    char *to = load_bytes_reserve(out, most);
    bool is_tsv = load_dialect_is_tsv(&csv->layout.dialect);
    for (size_t i = 0; i < csv->n_sent && i < record->n; i++) {
        const struct load_field *field = &record->fields[csv->order[i]];
        if (is_tsv && field->has_escapes)
            to = put_tsv(to, field);
        else if (is_tsv || (!field->quote && csv->delimiter == csv->layout.dialect.delimiter))
            to = mempcpy(to, field->at, field->len);
        else
            to = put_csv(to, field, csv->delimiter);
        *to++ = csv->delimiter;
    }
    to[-1] = '\n';
    out->len = (size_t)(to - out->data);
}

/* Copies the run of unchanged rows between `from` and the text's position to the output. */
static void copy_run(const struct load_text *text, size_t from, struct load_rows *rows)
{
    load_bytes_add(&rows->out, text->window.data + from, text->at - from);
}

/* Passes over the clean rows at the text's position, if it is time to look for some. */
static bool skim(struct load_csv *csv, struct load_rows *rows)
{
    struct load_text *text = csv->text;
    size_t bytes = 0;
    if (csv->strays.rows < csv->skims_at || csv->strays.lead.is_first || rows->most ||
        csv->has_nuls)
        return false;
    size_t n = load_skim(csv, &bytes);
    bool is_wasted = bytes < WORTHWHILE_BYTES && text->window.len - text->at > 2 * WORTHWHILE_BYTES;
    csv->pause = !is_wasted ? 0 : csv->pause < PAUSE_ROWS_MAX ? 2 * csv->pause + 1 : csv->pause;
    csv->strays.rows += n;
    csv->good_rows += n;
    csv->skims_at = csv->strays.rows + csv->pause;
    if (n)
        load_rows_count_lines(rows, text->line, n);
    text->line += n;
    text->at += bytes;
    return n > 0;
}

bool load_csv_read(struct load_csv *csv, struct load_rows *rows, struct load_fault *fault)
{
    struct load_text *text = csv->text;
    struct load_record *record = &csv->record;
    const char *end = load_text_end(text);
    size_t run = text->at;
    csv->has_nuls = memchr(load_text_begin(text), '\0', text->window.len - text->at);
    while (text->at < text->window.len && !load_rows_are_enough(rows)) {
        if (skim(csv, rows))
            continue;
        const char *at = load_text_begin(text);
        /* `cat` leaves byte order marks within a file, and DOS ends one with Ctrl-Z. */
        size_t mark = memcmp(at, "\xef\xbb\xbf", 3) == 0 ? 3 : *at == '\x1a' && at + 1 == end;
        if (mark == 3 || (mark && text->ended)) {
            copy_run(text, run, rows);
            run = text->at += mark;
            continue;
        }
        enum load_split result = load_split(&csv->layout.dialect, at, end, text->ended, record);
        if (result == LOAD_SPLIT_MORE)
            break;
        if (result != LOAD_SPLIT_DONE)
            return refuse_split(csv, result, fault);
        enum outcome outcome = check_or_skip(csv, fault);
        if (outcome >= BAD_ROW)
            return false;
        if (outcome != COPY || !record->has_own_end) {
            copy_run(text, run, rows);
            run = (size_t)(record->next - text->window.data);
            csv->has_bare_cr = csv->has_bare_cr || record->next[-1] == '\r';
        }
        if (outcome == REWRITE)
            rewrite(csv, &rows->out);
        csv->good_rows += outcome != SKIP;
        if (outcome != SKIP)
            load_rows_count(rows, text->line);
        text->line += record->lines;
        text->at = (size_t)(record->next - text->window.data);
    }
    copy_run(text, run, rows);
    if (!text->ended || text->at < text->window.len)
        return true;
    return load_skips_end(&csv->skips, csv->reading, csv->good_rows, fault) &&
           load_strays_end(&csv->strays, fault);
}
