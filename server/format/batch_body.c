/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_body.h.
 */
#include "format/batch_body.h"

#include <string.h>

enum shape {
    SHAPE_TABS,  /* one row per line; a backslash escapes a newline */
    SHAPE_CSV,   /* one row per line, except inside quotes */
    SHAPE_JSON,  /* objects, with white space or commas between them */
    SHAPE_BYTES, /* rows are self-delimiting */
};

static const struct {
    const char *format;
    enum shape shape;
} formats[] = {
    {"TabSeparated", SHAPE_TABS}, {"TSV", SHAPE_TABS},         {"TSKV", SHAPE_TABS},
    {"CSV", SHAPE_CSV},           {"JSONEachRow", SHAPE_JSON}, {"RowBinary", SHAPE_BYTES},
};

/* NULL: no such format. */
static const enum shape *find_shape(const char *format)
{
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++)
        if (strcmp(format, formats[i].format) == 0)
            return &formats[i].shape;
    return NULL;
}

bool batch_format_joins(const char *format)
{
    return find_shape(format) != NULL;
}

/* Substrings of settings that act on a whole INSERT, act on its first or last lines, or change
 * where a CSV field ends. */
static const char *const settings_apart[] = {
    "allow_errors", "skip_first_lines", "skip_trailing", "detect_header", "_csv_",
    "_tsv_crlf",    "max_execution",    "max_rows",      "max_bytes",
};

bool batch_setting_joins(const char *name)
{
    for (size_t i = 0; i < sizeof settings_apart / sizeof *settings_apart; i++)
        if (strcasestr(name, settings_apart[i]))
            return false;
    return true;
}

bool batch_statement_joins(const char *query)
{
    return !strcasestr(query, "SETTINGS") || batch_setting_joins(query);
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static bool is_blank(const char *data, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (!is_space(data[i]))
            return false;
    return true;
}

static size_t first_line(const char *data, size_t len)
{
    const char *end = memchr(data, '\n', len);
    return end ? (size_t)(end - data) : len;
}

/* ---- the lines of TSV, TSKV and CSV ---- */

/* The last newline must not be escaped. The first line must not end in CR, which ClickHouse refuses
 * only at the start of an INSERT. */
static bool tabs_join(const char *data, size_t len)
{
    size_t first = first_line(data, len), n = 0;
    if (first && data[first - 1] == '\r')
        return false;
    len--;
    while (n < len && data[len - 1 - n] == '\\')
        n++;
    return n % 2 == 0;
}

/* True if every quote is closed, assuming that both '"' and `other` can open a field. */
static bool quotes_closed(const char *data, size_t len, char other)
{
    bool at_field = true;
    char open = '\0';
    for (size_t i = 0; i < len; i++) {
        char c = data[i];
        if (open) {
            if (c == open && i + 1 < len && data[i + 1] == open)
                i++; /* a doubled quote is a literal one */
            else if (c == open)
                open = '\0';
        } else if (c == ',' || c == '\n' || c == '\r') {
            at_field = true;
        } else if (at_field && (c == '"' || c == other)) {
            open = c;
            at_field = false;
        } else if (c == '"') {
            /* Newer servers that split a long INSERT among readers treat this as an opening quote.
             * It may also be one if the server's profile sets another delimiter. */
            return false;
        } else if (c != ' ' && c != '\t') {
            at_field = false;
        }
    }
    return open == '\0';
}

/* Old servers accept an unclosed quote at the end. The server decides whether a single quote opens
 * a field, so check both ways. */
static bool fields_join(const char *data, size_t len)
{
    bool has_single = memchr(data, '\'', len) != NULL, has_double = memchr(data, '"', len) != NULL;
    return (!has_double || quotes_closed(data, len, '"')) &&
           (!has_single || quotes_closed(data, len, '\''));
}

/* ---- JSONEachRow ---- */

/* Only whole objects: an array, or a semicolon after an object, ends the input. */
static bool objects_join(const char *data, size_t len)
{
    size_t depth = 0, begin = 0;
    bool in_string = false;
    while (len > 0 && is_space(data[len - 1]))
        len--;
    while (begin < len && is_space(data[begin]))
        begin++;
    if (data[begin] != '{' || data[len - 1] != '}')
        return false;
    for (size_t i = begin; i < len; i++) {
        char c = data[i];
        if (in_string) {
            if (c == '\\')
                i++;
            else if (c == '"')
                in_string = false;
        } else if (depth == 0) {
            if (c == '{')
                depth++;
            else if (c != ',' && !is_space(c))
                return false;
        } else if (c == '"') {
            in_string = true;
        } else if (c == '{' || c == '[') {
            depth++;
        } else if (c == '}' || c == ']') {
            depth--;
        }
    }
    return depth == 0 && !in_string;
}

/* ---- byte order marks and headers, which newer servers detect ---- */

static const char mark[] = "\xEF\xBB\xBF"; /* skipped only at the start of an INSERT */

static bool has_mark(const char *data, size_t len)
{
    return len >= sizeof mark - 1 && memcmp(data, mark, sizeof mark - 1) == 0;
}

static bool is_trimmed(char c, bool quoted)
{
    return c == ' ' || c == '\r' || (quoted && (c == '\t' || c == '"' || c == '\''));
}

bool batch_body_has_header(const char *format, const char *data, size_t len,
                           batch_is_column *is_column, void *arg)
{
    const enum shape *shape = find_shape(format);
    bool csv = shape && *shape == SHAPE_CSV;
    if (shape == NULL || (*shape != SHAPE_TABS && !csv) || strcmp(format, "TSKV") == 0)
        return false;
    size_t end = first_line(data, len), begin = 0;
    while (begin <= end) {
        size_t field = begin;
        while (field < end && data[field] != (csv ? ',' : '\t'))
            field++;
        size_t from = begin, to = field;
        while (from < to && is_trimmed(data[from], csv))
            from++;
        while (to > from && is_trimmed(data[to - 1], csv))
            to--;
        if (from == to || !is_column(arg, data + from, to - from))
            return false;
        begin = field + 1;
    }
    return true;
}

bool batch_body_joins(const char *format, const char *data, size_t len)
{
    const enum shape *shape = find_shape(format);
    if (shape == NULL || len == 0)
        return false;
    if (*shape == SHAPE_BYTES)
        return true;
    if (is_blank(data, len) || has_mark(data, len))
        return false;
    /* A row without its newline may be truncated. ClickHouse notices only at an INSERT's end. */
    bool ended = data[len - 1] == '\n';
    switch (*shape) {
    case SHAPE_TABS:
        return ended && tabs_join(data, len);
    case SHAPE_CSV:
        return ended && fields_join(data, len);
    case SHAPE_JSON:
        return objects_join(data, len);
    case SHAPE_BYTES:
        break;
    }
    return false;
}
