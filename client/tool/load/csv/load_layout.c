/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_layout.h.
 */
#include "load_layout.h"

#include "load_dialect.h"
#include "load_frame.h"

#include <inttypes.h>
#include <strings.h>

struct detection {
    const struct load_reading *reading;
    struct load_format format;
    struct load_text *text;
    struct load_layout *layout;
    struct load_fault *fault;
};

static void use_table_order(struct detection *detection)
{
    struct load_layout *layout = detection->layout;
    layout->width = detection->reading->table.n_expected;
    layout->columns = tool_alloc(layout->width * sizeof *layout->columns);
    for (size_t i = 0; i < layout->width; i++)
        layout->columns[i] = i;
}

/* Refuses a file that begins like a web page or XML, or like JSON if it should be CSV. A failed
 * download leaves such a page or error message under the name of the file. */
static bool check_content(struct detection *detection)
{
    static const char *const starts[] = {"<!doctype html", "<html", "<?xml", "<head>", "<Error>"};
    const char *at = load_text_begin(detection->text), *end = load_text_end(detection->text);
    while (at < end && strchr(" \t\r\n", *at))
        at++;
    bool high = false;
    const char *line_end = load_find(at, '\t', '\t', &high);
    uint64_t line = load_text_line_of(detection->text, at);
    bool may_be_row = detection->format.is_given && detection->format.family != LOAD_CSV;
    if (detection->reading->no_header || *line_end == '\t' || may_be_row)
        return true;
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        if (strncasecmp(at, starts[i], strlen(starts[i])) == 0)
            return load_refuse(detection->fault, line,
                               "a download may have failed. If these are rows, say --no-header",
                               "\"%s\" names no column: it is a web page or XML",
                               load_excerpt(at, (size_t)(line_end - at)));
    const char *key = at + (*at == '[');
    if (detection->format.family == LOAD_CSV && key[0] == '{' && key[1] == '"')
        return load_refuse(detection->fault, line,
                           "load it with --format JSONEachRow. If these are rows, say --no-header",
                           "\"%s\" is JSON, not CSV", load_excerpt(at, (size_t)(line_end - at)));
    return true;
}

/* ---- names ---- */

/* Gives each column to the field that names it best, and marks it in `taken`. Other fields of that
 * name become spare. Refuses two that name it equally well. */
static bool match_names(struct detection *detection, bool *taken)
{
    const struct load_table *table = &detection->reading->table;
    struct load_layout *layout = detection->layout;
    enum load_match *matches = tool_alloc(layout->width * sizeof *matches);
    enum load_match *best = tool_alloc(table->n_columns * sizeof *best);
    for (size_t i = 0; i < layout->width; i++) {
        size_t column = load_table_find(table, layout->names.items[i], &matches[i]);
        layout->columns[i] = column;
        if (column != LOAD_NO_COLUMN && matches[i] > best[column])
            best[column] = matches[i];
    }
    for (size_t i = 0; i < layout->width; i++) {
        size_t column = layout->columns[i];
        if (column == LOAD_NO_COLUMN)
            continue;
        if (matches[i] < best[column] || table->columns[column].role == LOAD_IGNORED) {
            layout->columns[i] = LOAD_NO_COLUMN;
            continue;
        }
        if (taken[column])
            return load_refuse(detection->fault, layout->header_line, "rename one of them",
                               "the header names column %.80s twice", table->columns[column].name);
        taken[column] = true;
        layout->is_loose = layout->is_loose || matches[i] == LOAD_MATCH_LOOSE;
    }
    return true;
}

/* True if the field has no name, and is empty or numbers the rows as pandas and R do. Such a field
 * is harmless. */
static bool is_filling(const struct detection *detection, size_t field)
{
    const char *name = detection->layout->names.items[field];
    if (*name && strcmp(name, "Unnamed: 0") != 0)
        return false;
    struct load_sample sample = load_sample_start(detection->text, detection->layout->dialect);
    bool is_empty = true, counts = field == 0;
    while (load_sample_next(&sample, 100) && field < sample.record.n) {
        const char *value = load_field_name(&sample.record.fields[field]);
        is_empty = is_empty && *value == '\0';
        counts = counts && strcmp(value, tool_printf("%zu", sample.n - 1)) == 0;
    }
    load_sample_end(&sample);
    return is_empty || counts;
}

static bool check_unknown(struct detection *detection, const bool *taken)
{
    const struct load_table *table = &detection->reading->table;
    const struct load_layout *layout = detection->layout;
    const struct load_column *missing = NULL;
    for (size_t i = table->n_expected; i > 0; i--)
        missing = taken[i - 1] ? missing : &table->columns[i - 1];
    const char *advice = tool_printf(", or load by position: --no-header --skip-lines %" PRIu64,
                                     layout->header_line);
    if (detection->format.header == LOAD_HEADER_POSSIBLE)
        advice = tool_printf("%s. If the line is a row, say --no-header alone", advice);
    bool is_in_place = layout->width == table->n_expected; /* or the advice would swap columns */
    for (size_t i = 0; i < layout->width; i++)
        is_in_place =
            is_in_place && (layout->columns[i] == i || layout->columns[i] == LOAD_NO_COLUMN);
    for (size_t i = 0; i < layout->width; i++) {
        enum load_match match;
        const char *name = layout->names.items[i];
        if (load_table_find(table, name, &match) == LOAD_NO_COLUMN && !is_filling(detection, i) &&
            !load_table_allow_unknown(table, name, missing, layout->header_line,
                                      is_in_place ? advice : "", detection->fault))
            return false;
    }
    return true;
}

/* ---- the lines around the header ---- */

/* Refuses the file if a line above the header could be a row. Otherwise those lines are a title. */
static bool check_title(struct detection *detection, const char *header)
{
    const struct load_layout *layout = detection->layout;
    struct load_sample sample = load_sample_start(detection->text, layout->dialect);
    bool is_row = false;
    while (!is_row && load_sample_next(&sample, SIZE_MAX) && sample.begin < header) {
        enum load_fit fit =
            load_record_fit(detection->reading, &sample.record, layout->columns, layout->width);
        bool is_full = fit != LOAD_MISFIT && load_record_width(&sample.record) == layout->width;
        is_row = (fit == LOAD_FITS_TYPES && (is_full || !detection->format.header)) ||
                 (is_full && detection->format.header == LOAD_HEADER_POSSIBLE);
    }
    load_sample_end(&sample);
    if (!is_row)
        return true;
    return load_refuse(detection->fault, layout->header_line,
                       tool_printf("if they are a title, say --skip-lines %" PRIu64
                                   ". If all lines are rows, say --no-header",
                                   layout->header_line - 1),
                       "this line looks like a header, but lines above it look like rows");
}

static void skip_types(struct detection *detection)
{
    const struct load_layout *layout = detection->layout;
    struct load_sample sample = load_sample_start(detection->text, layout->dialect);
    bool are_types = load_sample_next(&sample, 1) && sample.record.n == layout->width;
    for (size_t i = 0; i < layout->width && are_types; i++) {
        size_t column = layout->columns[i];
        const char *type = load_field_name(&sample.record.fields[i]);
        if (detection->format.header == LOAD_HEADER_NAMES_AND_TYPES)
            are_types = *type >= 'A' && *type <= 'Z';
        else if (column != LOAD_NO_COLUMN)
            are_types = strcmp(type, detection->reading->table.columns[column].type) == 0;
    }
    if (are_types)
        load_text_skip_to(detection->text, sample.next);
    load_sample_end(&sample);
}

static bool looks_for_rules(const struct load_reading *reading)
{
    return !reading->all_rows && !reading->no_header;
}

static void skip_rule(struct detection *detection, const struct load_record *header)
{
    struct load_sample sample = load_sample_start(detection->text, detection->layout->dialect);
    detection->layout->has_rule = looks_for_rules(detection->reading) &&
                                  load_sample_next(&sample, 1) &&
                                  load_frame_is_rule(&sample.record, header);
    if (detection->layout->has_rule)
        load_text_skip_to(detection->text, sample.next);
    load_sample_end(&sample);
}

/* Refuses a file that seems to have no header, but has a line of dashes under its first line. That
 * line is then a header whose names are not the table's. */
static bool check_no_rule(struct detection *detection)
{
    struct load_sample sample = load_sample_start(detection->text, detection->layout->dialect);
    bool has_rule = looks_for_rules(detection->reading) && load_sample_next(&sample, 1) &&
                    load_record_fit(detection->reading, &sample.record, NULL,
                                    detection->layout->width) != LOAD_FITS_TYPES &&
                    load_sample_next(&sample, 2) && load_frame_is_rule(&sample.record, NULL);
    load_sample_end(&sample);
    if (!has_rule)
        return true;
    uint64_t line = load_text_line_of(detection->text, sample.begin);
    return load_refuse(detection->fault, line,
                       tool_printf("use the table's names, or load by position: --no-header "
                                   "--skip-lines %" PRIu64 ". If both are rows, say --all-rows",
                                   line),
                       "this line is a rule, but the line above it names no column");
}

/* Refuses a file that seems to have no header, if no column could tell a header from a row. */
static bool check_first_is_row(struct detection *detection)
{
    const struct load_reading *reading = detection->reading;
    if (detection->format.is_given || reading->no_header || reading->all_rows)
        return true;
    for (size_t i = 0; i < reading->table.n_expected; i++)
        if (!load_kind_is_free(reading->table.columns[i].kind))
            return true;
    struct load_sample sample = load_sample_start(detection->text, detection->layout->dialect);
    bool may_be_row =
        load_sample_next(&sample, 1) &&
        load_record_fit(reading, &sample.record, NULL, detection->layout->width) != LOAD_MISFIT;
    load_sample_end(&sample);
    if (!may_be_row)
        return true;
    uint64_t line = load_text_line_of(detection->text, sample.begin);
    return load_refuse(detection->fault, line,
                       tool_printf("if it is a row, say --no-header. If it is a header, use the "
                                   "table's names, or say --no-header --skip-lines %" PRIu64,
                                   line),
                       "\"%s\" names no column, and could be a header or a row",
                       load_excerpt(sample.begin, strcspn(sample.begin, "\r\n")));
}

/* True if the header's names do not count: by the user's setting, or for an old server, which
 * always ignored them, when --query lists the columns in their place. */
static bool goes_by_position(const struct detection *detection, const struct load_record *header)
{
    const struct load_reading *reading = detection->reading;
    const char *uses = load_table_given(&reading->table, "input_format_with_names_use_header");
    if (detection->format.header == LOAD_HEADER_POSSIBLE)
        return false;
    if (uses)
        return !load_setting_is_on(uses);
    if (!reading->table.is_old || reading->query.columns.n != header->n ||
        load_record_fit(reading, header, NULL, header->n) == LOAD_FITS_TYPES)
        return false;
    for (size_t i = 0; i < header->n; i++) {
        enum load_match match;
        size_t column =
            load_table_find(&reading->table, load_field_name(&header->fields[i]), &match);
        if (column != LOAD_NO_COLUMN && column != i)
            return false;
    }
    return true;
}

static bool read_header(struct detection *detection, const struct load_sample *sample)
{
    const struct load_table *table = &detection->reading->table;
    struct load_layout *layout = detection->layout;
    struct load_text *text = detection->text;
    const struct load_record *record = &sample->record;
    layout->header_line = load_text_line_of(text, sample->begin);
    layout->title_lines = layout->header_line - text->line;
    if (goes_by_position(detection, record)) {
        use_table_order(detection);
        load_text_skip_to(text, record->next);
        skip_types(detection);
        return true;
    }
    bool is_qualified = load_record_is_qualified(detection->reading, record);
    layout->width = load_record_width(record);
    layout->width = record->n - layout->width > 1 ? layout->width + 1 : record->n;
    layout->columns = tool_alloc(layout->width * sizeof *layout->columns);
    for (size_t i = 0; i < layout->width; i++)
        tool_list_add(&layout->names, load_field_meaning(&record->fields[i], is_qualified));
    layout->is_loose = is_qualified;
    bool *taken = tool_alloc(table->n_columns);
    if (!match_names(detection, taken))
        return false;
    const char *encoding = detection->reading->encoding;
    size_t len = (size_t)(record->next - sample->begin);
    if (memchr(taken, true, table->n_expected) == NULL)
        return load_table_refuse_names(
            table, "the line names", load_excerpt(sample->begin, strcspn(sample->begin, "\r\n")),
            layout->header_line,
            "If the line is a row, say --no-header. To pass over it, add --skip-lines. To name "
            "the separator, say --delimiter",
            detection->fault);
    if (memchr(taken, false, table->n_expected) && encoding == NULL &&
        !load_text_check(text, sample->begin, len, detection->fault))
        return false;
    if (!check_title(detection, sample->begin))
        return false;
    load_text_skip_to(text, record->next);
    skip_types(detection);
    skip_rule(detection, record);
    layout->is_reordered = layout->width != table->n_expected;
    for (size_t i = 0; i < layout->width; i++)
        layout->is_reordered = layout->is_reordered || layout->columns[i] != i;
    return check_unknown(detection, taken);
}

bool load_layout_detect(const struct load_reading *reading, struct load_format format,
                        struct load_text *text, struct load_layout *ret_layout,
                        struct load_fault *fault)
{
    struct detection detection = {reading, format, text, ret_layout, fault};
    struct load_guess guess;
    *ret_layout = (struct load_layout){0};
    if (!check_content(&detection) || !load_dialect_detect(reading, format, text, &guess, fault))
        return false;
    ret_layout->dialect = guess.dialect;
    if (guess.header == NULL && format.header == LOAD_HEADER_POSSIBLE) {
        use_table_order(&detection);
        return check_no_rule(&detection) && check_first_is_row(&detection);
    }
    struct load_sample sample = load_sample_start(text, guess.dialect);
    sample.next = guess.header ? guess.header : sample.next;
    bool is_good = true;
    if (load_sample_next(&sample, 1))
        is_good = read_header(&detection, &sample);
    else if (sample.broken || sample.next < load_text_end(text))
        is_good = load_refuse(fault, text->line, "look for a quote that is not closed",
                              "the header does not end");
    else
        use_table_order(&detection); /* the file is empty */
    load_sample_end(&sample);
    return is_good;
}
