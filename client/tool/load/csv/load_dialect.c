/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_dialect.h.
 */
#include "load_dialect.h"

#include <strings.h>

#define HEADER_RECORDS_MAX 50U /* a header is among the first so many records */
#define WIDTH_RECORDS      200U

static const char common_delimiters[] = ",;\t|";
/* These also occur within values, so they count only if every name in the header is a column. */
static const char rare_delimiters[] = " :^~#!\x01\x1f";

struct search {
    const struct load_reading *reading;
    struct load_format format;
    const struct load_text *text;
};

const char *load_delimiter_name(char delimiter)
{
    switch (delimiter) {
    case ',':
        return "commas";
    case ';':
        return "semicolons";
    case '\t':
        return "tabs";
    case ' ':
        return "spaces";
    default:
        return tool_printf("'%c'", delimiter);
    }
}

/* ---- quoting ---- */

/* What a dialect makes of the sample. */
struct survey {
    size_t records, broken;
    size_t uneven;      /* records whose width differs from that of the one before */
    size_t quoted;      /* fields in `quote` */
    size_t doubled;     /* those with a doubled quote inside */
    size_t multi_line;  /* records */
    bool quotes_header; /* the first record of several fields has only quoted ones */
};

static struct survey survey_of(const struct search *search, struct load_dialect dialect, char quote)
{
    struct load_sample sample = load_sample_start(search->text, dialect);
    const struct load_record *record = &sample.record;
    struct survey survey = {0};
    for (size_t width = 0, widest = 0; load_sample_next(&sample, SIZE_MAX); width = record->n) {
        size_t quoted = 0, filled = load_record_width(record);
        for (size_t i = 0; i < record->n; i++) {
            quoted += record->fields[i].quote == quote;
            survey.doubled += record->fields[i].quote == quote && record->fields[i].has_escapes;
        }
        if (widest < 2 && quoted >= filled)
            survey.quotes_header = load_record_names(search->reading, record) > 0 ||
                                   (filled > 1 && !search->format.is_given);
        widest = filled > widest ? filled : widest;
        survey.uneven += width && record->n != width;
        survey.multi_line += record->lines > 1;
        survey.quoted += quoted;
    }
    survey.records = sample.n;
    survey.broken = sample.broken;
    load_sample_end(&sample);
    return survey;
}

/* True if a tab-separated file has the quotes of CSV instead of escapes, as spreadsheets write
 * it. */
static bool has_csv_quotes(const struct search *search, struct load_dialect tsv)
{
    struct survey csv = survey_of(search, (struct load_dialect){'\t', LOAD_QUOTES, false}, '"');
    if (csv.broken || csv.quoted == 0)
        return false;
    struct survey plain = survey_of(search, tsv, '"');
    return csv.uneven < plain.uneven ||
           (csv.uneven == plain.uneven && (csv.doubled || csv.quotes_header));
}

/* True if \" within quotes makes sense only as an escape. */
static bool has_backslash_quotes(const struct search *search, char delimiter)
{
    const char *begin = load_text_begin(search->text);
    if (memmem(begin, (size_t)(load_text_end(search->text) - begin), "\\\"", 2) == NULL)
        return false;
    struct survey with =
        survey_of(search, (struct load_dialect){delimiter, LOAD_BACKSLASHES, false}, '"');
    struct survey without =
        survey_of(search, (struct load_dialect){delimiter, LOAD_QUOTES, false}, '"');
    return with.broken == 0 && with.doubled &&
           (without.broken || without.uneven > with.uneven ||
            (!search->text->ended && without.records * 2 < with.records));
}

/* Returns the file's quoting, from the user's options or from the sample. Old servers accept single
 * quotes, but we do so only if the file evidently uses them: otherwise 's-Hertogenbosch would
 * swallow the following lines. */
static enum load_quoting csv_quoting(const struct search *search, char delimiter)
{
    const struct load_table *table = &search->reading->table;
    const char *doubles = load_table_given(table, "format_csv_allow_double_quotes");
    if (doubles && !load_setting_is_on(doubles))
        return LOAD_NO_QUOTES;
    if (search->reading->backslash_quotes || has_backslash_quotes(search, delimiter))
        return LOAD_BACKSLASHES;
    const char *given = load_table_given(table, "format_csv_allow_single_quotes");
    if (given)
        return load_setting_is_on(given) ? LOAD_BOTH_QUOTES : LOAD_QUOTES;
    const char *begin = load_text_begin(search->text);
    if (memchr(begin, '\'', (size_t)(load_text_end(search->text) - begin)) == NULL)
        return LOAD_QUOTES;
    struct survey both =
        survey_of(search, (struct load_dialect){delimiter, LOAD_BOTH_QUOTES, false}, '\'');
    bool is_usual = load_setting_is_on(load_table_setting(table, "format_csv_allow_single_quotes"));
    if (both.broken || both.quoted == 0 || !(is_usual || both.quotes_header))
        return LOAD_QUOTES;
    struct survey one =
        survey_of(search, (struct load_dialect){delimiter, LOAD_QUOTES, false}, '"');
    return both.multi_line == one.multi_line || both.uneven < one.uneven ? LOAD_BOTH_QUOTES
                                                                         : LOAD_QUOTES;
}

static struct load_dialect dialect_with(const struct search *search, char delimiter)
{
    enum load_family family = search->format.family;
    if (delimiter != '\t' || family == LOAD_CSV || search->reading->backslash_quotes)
        return (struct load_dialect){delimiter, csv_quoting(search, delimiter), false};
    const char *begin = load_text_begin(search->text);
    size_t len = (size_t)(load_text_end(search->text) - begin);
    struct load_dialect tsv = {'\t', family == LOAD_TSV ? LOAD_ESCAPES : LOAD_NO_ESCAPES,
                               memchr(begin, '\n', len) || !memchr(begin, '\r', len)};
    if (family == LOAD_TSV && memchr(begin, '"', len) && has_csv_quotes(search, tsv))
        return (struct load_dialect){'\t', LOAD_QUOTES, false};
    return tsv;
}

/* ---- the header ---- */

static bool may_be_header(const struct search *search, const struct load_sample *sample,
                          size_t names)
{
    const struct load_table *table = &search->reading->table;
    const struct load_record *record = &sample->record;
    bool is_promised = search->format.header != LOAD_HEADER_POSSIBLE;
    if (sample->dialect.delimiter != search->reading->delimiter &&
        strchr(rare_delimiters, sample->dialect.delimiter))
        return names > 1 && names == load_record_width(record);
    if (names < load_record_width(record) &&
        load_record_fit(search->reading, record, NULL, table->n_expected) == LOAD_FITS_TYPES)
        return false; /* a row, in which a value happens to be a column's name */
    return sample->n == 1 || names > 1 || (is_promised && table->n_expected == 1);
}

/* Improves *best if a record of this dialect names more columns. */
static void look_for_header(const struct search *search, struct load_dialect dialect,
                            struct load_guess *best)
{
    struct load_sample sample = load_sample_start(search->text, dialect);
    while (best->names < search->reading->table.n_expected &&
           load_sample_next(&sample, HEADER_RECORDS_MAX)) {
        size_t names = load_record_names(search->reading, &sample.record);
        if (names > best->names && may_be_header(search, &sample, names))
            *best = (struct load_guess){dialect, sample.begin, names};
    }
    load_sample_end(&sample);
}

/* ---- without a header ---- */

struct widths {
    size_t records, fitting, typed;
    size_t first; /* fields of the first record */
};

static struct widths widths_of(const struct search *search, struct load_dialect dialect)
{
    struct load_sample sample = load_sample_start(search->text, dialect);
    size_t width = search->reading->table.n_expected;
    struct widths widths = {0};
    while (load_sample_next(&sample, WIDTH_RECORDS)) {
        widths.first = widths.first ? widths.first : sample.record.n;
        widths.fitting += sample.record.n >= width && load_record_width(&sample.record) <= width;
        widths.typed +=
            load_record_fit(search->reading, &sample.record, NULL, width) == LOAD_FITS_TYPES;
    }
    widths.records = sample.n;
    load_sample_end(&sample);
    return widths;
}

static bool choose_by_width(const struct search *search, const struct load_dialect *dialects,
                            size_t n, struct load_guess *guess, struct load_fault *fault)
{
    struct widths best = widths_of(search, dialects[0]);
    for (size_t i = 1; i < n && search->reading->table.n_expected > 1; i++) {
        struct widths other = widths_of(search, dialects[i]);
        if (other.fitting == best.fitting && other.typed == best.typed && other.typed > 0)
            return load_refuse(fault, search->text->line, "name the right one with --delimiter",
                               "the fields could be separated by %s or by %s",
                               load_delimiter_name(guess->dialect.delimiter),
                               load_delimiter_name(dialects[i].delimiter));
        if (other.fitting > best.fitting ||
            (other.fitting == best.fitting && other.typed > best.typed) ||
            (best.fitting == 0 && best.first == 1 && other.first > 1)) {
            best = other;
            guess->dialect = dialects[i];
        }
    }
    return true;
}

/* ---- all together ---- */

/* Consumes Excel's first line "sep=;", and returns its delimiter. Returns 0 if there is none. */
static char take_hint(struct load_text *text)
{
    const char *at = load_text_begin(text);
    if (load_text_end(text) - at < 6 || strncasecmp(at, "sep=", 4) != 0 ||
        strchr("\r\n\"", at[4]) || (at[5] != '\n' && at[5] != '\r'))
        return 0;
    const char *next = at + 6 + (at[5] == '\r' && at[6] == '\n');
    load_text_skip_to(text, next < load_text_end(text) ? next : load_text_end(text));
    return at[4];
}

bool load_dialect_detect(const struct load_reading *reading, struct load_format format,
                         struct load_text *text, struct load_guess *ret_guess,
                         struct load_fault *fault)
{
    const struct search search = {reading, format, text};
    char hint = take_hint(text), own = (char)(format.family == LOAD_CSV ? ',' : '\t');
    char given = (char)(reading->delimiter ? reading->delimiter : hint);
    struct load_dialect dialects[sizeof common_delimiters];
    size_t n = 0;
    dialects[n++] = dialect_with(&search, (char)(given ? given : own));
    /* For a table of one column, any line is a row. */
    bool is_settled = given || (reading->table.n_expected == 1 && !format.header);
    for (const char *other = common_delimiters; *other && !is_settled; other++)
        if (*other != own)
            dialects[n++] = dialect_with(&search, *other);

    *ret_guess = (struct load_guess){.dialect = dialects[0]};
    if (reading->no_header && format.header == LOAD_HEADER_POSSIBLE)
        return choose_by_width(&search, dialects, n, ret_guess, fault);
    for (size_t i = 0; i < n; i++)
        look_for_header(&search, dialects[i], ret_guess);
    struct widths widths = widths_of(&search, dialects[0]);
    bool fits = widths.fitting == widths.records;
    if (fits && ret_guess->names == 1 && !format.header &&
        ret_guess->dialect.delimiter != dialects[0].delimiter) /* as in: Ann,a;name */
        *ret_guess = (struct load_guess){.dialect = dialects[0]};
    for (const char *rare = rare_delimiters; *rare && !is_settled && !fits; rare++)
        look_for_header(&search, (struct load_dialect){*rare, LOAD_QUOTES, false}, ret_guess);
    return ret_guess->header || choose_by_width(&search, dialects, n, ret_guess, fault);
}
