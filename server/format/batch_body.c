/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_body.h.
 */
#include "format/batch_body.h"

#include "base/buf.h"
#include "base/mem.h"
#include "format/batch_binary.h"
#include "format/batch_reach.h"

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HEADER_FIELDS_MAX 4096U /* each is compared with each column */

enum shape {
    SHAPE_TABS,     /* one row per line; a backslash escapes a newline */
    SHAPE_PAIRS,    /* the same, with a name before each value */
    SHAPE_CSV,      /* one row per line, except inside quotes */
    SHAPE_OBJECTS,  /* JSON objects, with white space or commas between them */
    SHAPE_ARRAYS,   /* the same with JSON arrays */
    SHAPE_BYTES,    /* RowBinary */
    SHAPE_DEFAULTS, /* RowBinaryWithDefaults */
    SHAPE_BLOCKS,   /* Native */
};

static const struct {
    const char *name;
    enum shape shape;
    bool may_have_names; /* it also exists with the suffixes below */
} formats[] = {
    {"TabSeparated", SHAPE_TABS, true},
    {"TSV", SHAPE_TABS, true},
    {"TSKV", SHAPE_PAIRS, false},
    {"CSV", SHAPE_CSV, true},
    {"JSONEachRow", SHAPE_OBJECTS, false},
    {"JSONLines", SHAPE_OBJECTS, false},
    {"NDJSON", SHAPE_OBJECTS, false},
    {"JSONStringsEachRow", SHAPE_OBJECTS, false},
    {"JSONCompactEachRow", SHAPE_ARRAYS, true},
    {"JSONCompactStringsEachRow", SHAPE_ARRAYS, true},
    {"RowBinary", SHAPE_BYTES, true},
    {"RowBinaryWithDefaults", SHAPE_DEFAULTS, false},
    {"Native", SHAPE_BLOCKS, false},
};

/* By the number of rows in the header. */
static const char *const suffixes[] = {"", "WithNames", "WithNamesAndTypes"};

struct format {
    enum shape shape;
    size_t header_rows;
};

static bool find_format(const char *name, struct format *ret_format)
{
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        size_t len = strlen(formats[i].name);
        size_t n = formats[i].may_have_names ? sizeof suffixes / sizeof *suffixes : 1;
        for (size_t rows = 0; rows < n && strncmp(name, formats[i].name, len) == 0; rows++)
            if (strcmp(name + len, suffixes[rows]) == 0) {
                *ret_format = (struct format){formats[i].shape, rows};
                return true;
            }
    }
    return false;
}

bool batch_format_joins(const char *format)
{
    return find_format(format, &(struct format){0});
}

static bool is_json(enum shape shape)
{
    return shape == SHAPE_OBJECTS || shape == SHAPE_ARRAYS;
}

bool batch_format_needs_types(const char *name)
{
    struct format format;
    return find_format(name, &format) && !is_json(format.shape) && format.shape != SHAPE_BLOCKS;
}

/* ---- settings ---- */

static bool is_off(const char *value)
{
    return strcmp(value, "0") == 0 || strcasecmp(value, "false") == 0;
}

/* True for a setting of CSV that may change where a field or a row ends. */
static bool changes_csv(const char *name, const char *value)
{
    if (strcmp(name, "format_csv_delimiter") == 0)
        return strcmp(value, ",") != 0;
    /* We check bodies for both values of the last two. */
    return strstr(name, "_csv_") && strncmp(name, "output_", strlen("output_")) != 0 &&
           !strstr(name, "null_representation") && !strstr(name, "_as_default") &&
           !strstr(name, "detect_header") && !strstr(name, "allow_single_quotes");
}

/* ClickHouse looks for the text of NULL, true and false without regard to lines and quotes. */
static bool may_span_lines(const char *text)
{
    const char *escape = strchr(text, '\\');
    return strpbrk(text, "\n\r\"'") || (escape && strcmp(escape + strspn(escape, "\\"), "N") != 0);
}

bool batch_setting_joins(const char *format_name, const char *name, const char *value)
{
    struct format format;
    if (strstr(name, "allow_errors")) /* they count in the whole INSERT */
        return is_off(value);
    if (strstr(name, "_representation") && may_span_lines(value))
        return false;
    if (!find_format(format_name, &format))
        return true;
    if (format.header_rows && !is_json(format.shape) && strstr(name, "_names_use_header"))
        return !is_off(value); /* we find the columns by their names */
    switch (format.shape) {
    case SHAPE_TABS:
    case SHAPE_PAIRS:
        return is_off(value) ||
               !(strstr(name, "_tsv_skip_") || strstr(name, "input_format_tsv_crlf"));
    case SHAPE_CSV:
        return !changes_csv(name, value);
    case SHAPE_BYTES:
    case SHAPE_DEFAULTS:
    case SHAPE_BLOCKS:
        return is_off(value) ? !strstr(name, "_use_header")
                             : !strstr(name, "decode_types_in_binary");
    case SHAPE_OBJECTS:
    case SHAPE_ARRAYS:
        break;
    }
    return true;
}

/* ---- text ---- */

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

/* The first line must not end in CR, which ClickHouse refuses only at the start of an INSERT. No
 * escape may take the last newline along, and \x takes two bytes, whatever they are. */
static bool tabs_join(const char *data, size_t len)
{
    size_t first = first_line(data, len);
    if (first && data[first - 1] == '\r')
        return false;
    const char *last = data + len - 1;
    for (const char *at = data; (at = memchr(at, '\\', (size_t)(last - at))) != NULL; at += 2)
        if (at + 1 == last ||
            (at[1] == 'x' && !(isxdigit((unsigned char)at[2]) && isxdigit((unsigned char)at[3]))))
            return false;
    return true;
}

/* True if every quote is closed and no CR stands alone outside them, assuming that both '"' and
 * `other` can open a field. The data ends in a newline. */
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
        } else if (c == '\r' && data[i + 1] != '\n' && (i == 0 || data[i - 1] != '\n')) {
            return false; /* a CR by itself may or may not begin a field */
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
    bool has_cr = memchr(data, '\r', len) != NULL;
    return ((!has_double && !has_cr) || quotes_closed(data, len, '"')) &&
           (!has_single || quotes_closed(data, len, '\''));
}

/* ---- JSON ---- */

/* Goes between two bodies. A date or a UUID that is too short then ends in these spaces, and not in
 * the next body (batch_reach.h). */
static const char json_gap[] = "                                    ";
_Static_assert(sizeof json_gap > REACH_BYTES_MAX, "the gap is too short");

/* Returns the end of the object or array that begins at `at`, or 0 if it has none. */
static size_t json_end(const char *data, size_t len, size_t at)
{
    size_t depth = 0;
    bool in_string = false;
    for (; at < len; at++) {
        char c = data[at];
        if (in_string) {
            if (c == '\\') /* \u takes four bytes, whatever they are */
                at += at + 1 < len && data[at + 1] == 'u' ? 5 : 1;
            else if (c == '"')
                in_string = false;
        } else if (c == '"') {
            in_string = true;
        } else if (c == '{' || c == '[') {
            depth++;
        } else if ((c == '}' || c == ']') && --depth == 0) {
            return at + 1;
        }
    }
    return 0;
}

static size_t behind_spaces(const char *data, size_t len, size_t at)
{
    while (at < len && is_space(data[at]))
        at++;
    return at;
}

/* Only whole rows that begin with `open`: an array around objects, or a semicolon after a row, ends
 * the input. */
static bool json_joins(const char *data, size_t len, char open)
{
    size_t at = behind_spaces(data, len, 0);
    while (at < len && data[at] == open) {
        at = json_end(data, len, at);
        if (at == 0 || data[at - 1] != (open == '{' ? '}' : ']'))
            return false;
        at = behind_spaces(data, len, at);
        if (at == len)
            return true;
        if (data[at] == ',')
            at = behind_spaces(data, len, at + 1);
    }
    return false;
}

/* ---- headers that newer servers detect in CSV and TSV ---- */

static char unescaped(char c)
{
    static const char letters[] = "abefnrtv0", bytes[] = "\a\b\033\f\n\r\t\v";
    const char *letter = c ? strchr(letters, c) : NULL;
    return letter ? bytes[letter - letters] : c;
}

/* Reads a TSV field, and returns its end. Of the escapes, only \xHH can give a letter. field may be NULL,
 * here and below. */
static size_t read_tsv_field(const char *data, size_t len, size_t at, struct buf *field)
{
    for (; at < len && data[at] != '\t' && data[at] != '\n'; at++) {
        char c = data[at];
        if (c == '\\' && at + 3 < len && data[at + 1] == 'x' && data[at + 2] != '\n') {
            c = (char)strtol((const char[]){data[at + 2], data[at + 3], '\0'}, NULL, 16);
            at += 3;
        } else if (c == '\\' && at + 1 < len) {
            c = data[++at];
            if (c == 'N') /* stands for nothing */
                continue;
            c = unescaped(c);
        }
        if (field)
            buf_append(field, &c, 1);
    }
    return at;
}

/* Reads a CSV field that '"' or `other` may quote, and returns its end. */
static size_t read_csv_field(const char *data, size_t len, size_t at, char other, struct buf *field)
{
    while (at < len && (data[at] == ' ' || data[at] == '\t'))
        at++;
    char open = at < len && (data[at] == '"' || data[at] == other) ? data[at++] : '\0';
    for (; at < len && (open || (data[at] != ',' && data[at] != '\n')); at++) {
        if (open && data[at] == open && (at + 1 == len || data[at + 1] != open)) {
            open = '\0';
            continue;
        }
        at += open && data[at] == open;
        if (field)
            buf_append(field, data + at, 1);
    }
    return at;
}

/* quote: NUL for TSV, else `other` for CSV. */
static size_t read_field(const struct batch_body *body, size_t at, char quote, struct buf *field)
{
    return quote ? read_csv_field(body->data, body->len, at, quote, field)
                 : read_tsv_field(body->data, body->len, at, field);
}

/* Errs towards "yes": case and white space at the end do not count. */
static bool names_column(const struct buf *field, const char *name)
{
    size_t len = strlen(name);
    return len <= field->len && strncasecmp(buf_str(field), name, len) == 0 &&
           is_blank(field->data + len, field->len - len);
}

static bool has_column(const struct batch_body *body, const struct buf *field)
{
    size_t n = body->n_columns;
    while (n > 0 && !names_column(field, body->columns[n - 1].name))
        n--;
    return n > 0;
}

/* At the start of an INSERT, a server takes a row for a header if it has only names of columns, or
 * the names of all columns and more. For the latter, we only look for the first column.
 * quote: as above. */
static bool may_have_header(const struct batch_body *body, char quote)
{
    bool only_columns = true, has_first = false;
    if (body->n_columns == 0)
        return true;
    size_t n = 0, at = 0;
    do {
        struct buf field = {0};
        at = read_field(body, at, quote, &field);
        only_columns = only_columns && has_column(body, &field);
        has_first = has_first || names_column(&field, body->columns[0].name);
        buf_clear(&field);
        n++;
    } while (at < body->len && body->data[at++] != '\n');
    return only_columns || (has_first && n > body->n_columns);
}

/* ---- the columns of a named header ---- */

/* Returns the columns in the header's order, for the caller to free. quote: as above. */
static struct batch_column *named_columns(const struct batch_body *body, char quote, size_t *ret_n)
{
    struct batch_column *columns = NULL;
    size_t at = 0, n = 0;
    do {
        struct buf name = {0};
        at = read_field(body, at, quote, &name);
        size_t len = name.len;
        const struct batch_column *column = reach_column(body, buf_str(&name), len);
        while (*column->name == '\0' && len && is_space(name.data[len - 1]))
            column = reach_column(body, name.data, --len);
        columns = mem_realloc(columns, (n + 1) * sizeof *columns);
        columns[n++] = *column;
        buf_clear(&name);
    } while (n <= HEADER_FIELDS_MAX && at < body->len && body->data[at++] != '\n');
    *ret_n = n <= HEADER_FIELDS_MAX ? n : 0;
    return columns;
}

static bool values_stay(const struct batch_body *body, size_t header_bytes, char quote)
{
    struct batch_body rows = *body;
    struct batch_column *named = NULL;
    rows.data += header_bytes;
    rows.len -= header_bytes;
    if (header_bytes && !body->ignores_names && body->n_columns)
        rows.columns = named = named_columns(body, quote, &rows.n_columns);
    bool stay = quote ? reach_csv_stays(&rows, quote) : reach_tsv_stays(&rows);
    free(named);
    return stay;
}

/* ---- bodies ---- */

static const char mark[] = "\xEF\xBB\xBF"; /* skipped only at the start of an INSERT */

static bool has_mark(const char *data, size_t len)
{
    return len >= sizeof mark - 1 && memcmp(data, mark, sizeof mark - 1) == 0;
}

static bool rows_join(enum shape shape, const char *data, size_t len)
{
    if (is_blank(data, len) || has_mark(data, len))
        return false;
    if (is_json(shape))
        return json_joins(data, len, shape == SHAPE_OBJECTS ? '{' : '[');
    /* A row without its newline may be truncated. ClickHouse notices only at an INSERT's end. */
    if (data[len - 1] != '\n')
        return false;
    /* In CSV, LF CR is one line end. */
    return shape == SHAPE_CSV ? *data != '\r' && fields_join(data, len) : tabs_join(data, len);
}

/* Returns the length of one row of a header, or 0 if we cannot be sure of it. */
static size_t header_row(enum shape shape, const char *data, size_t len)
{
    size_t end = first_line(data, len) + 1;
    if (shape == SHAPE_ARRAYS)
        end = json_end(data, len, 0);
    else if (end > 2 && memchr(data, '\r', end - 2))
        return 0;
    return end > 0 && end <= len && rows_join(shape, data, end) ? end : 0;
}

static bool text_joins(const struct batch_body *body, struct format format,
                       size_t *ret_header_bytes)
{
    size_t at = 0;
    for (size_t i = 0; i < format.header_rows; i++) {
        size_t len = header_row(format.shape, body->data + at, body->len - at);
        if (len == 0)
            return false;
        at += len;
    }
    *ret_header_bytes = at;
    if (!rows_join(format.shape, body->data + at, body->len - at))
        return false;
    if (format.shape == SHAPE_PAIRS)
        return reach_tskv_stays(body);
    if (format.shape == SHAPE_TABS)
        return (at || !may_have_header(body, '\0')) && values_stay(body, at, '\0');
    if (format.shape != SHAPE_CSV)
        return true;
    return (at || (!may_have_header(body, '"') && !may_have_header(body, '\''))) &&
           values_stay(body, at, '"') &&
           (!memchr(body->data, '\'', body->len) || values_stay(body, at, '\''));
}

/* Counts the rows from `at` on, in a body that text_joins has accepted. */
static size_t count_rows(const struct batch_body *body, enum shape shape, size_t at)
{
    const char *data = body->data;
    size_t n = 0;
    while (at < body->len) {
        size_t line = is_json(shape) ? 0 : first_line(data + at, body->len - at);
        if (is_json(shape)) {
            bool is_row = data[at] == '{' || data[at] == '[';
            at = is_row ? json_end(data, body->len, at) : at + 1;
            n += is_row;
        } else if (memchr(data + at, shape == SHAPE_CSV ? '"' : '\\', line)) {
            do
                at = read_field(body, at, shape == SHAPE_CSV ? '"' : '\0', NULL);
            while (at < body->len && data[at++] != '\n');
            n++;
        } else {
            at += line + 1;
            n++;
        }
    }
    return n;
}

static enum row_binary row_binary_of(struct format format)
{
    static const enum row_binary kinds[] = {ROW_BINARY_PLAIN, ROW_BINARY_NAMES,
                                            ROW_BINARY_NAMES_AND_TYPES};
    return format.shape == SHAPE_DEFAULTS ? ROW_BINARY_DEFAULTS : kinds[format.header_rows];
}

bool batch_body_joins(const struct batch_body *body, struct batch_header *ret_header)
{
    struct format format;
    bool joins;
    *ret_header = (struct batch_header){0};
    if (body->len == 0 || !find_format(body->format, &format))
        return false;
    if (format.shape == SHAPE_BLOCKS)
        return native_joins(body, ret_header);
    if (format.shape == SHAPE_BYTES || format.shape == SHAPE_DEFAULTS)
        joins = row_binary_joins(body, row_binary_of(format), ret_header);
    else if ((joins = text_joins(body, format, &ret_header->bytes)))
        ret_header->n_rows = count_rows(body, format.shape, ret_header->bytes);
    if (is_json(format.shape))
        ret_header->gap = json_gap;
    if (joins && ret_header->bytes)
        hash_of(body->data, ret_header->bytes, ret_header->key);
    return joins;
}

/* ---- columns that every row has ---- */

#define NO_PLACE SIZE_MAX

/* Where the rows of a text format have a column. */
struct wanted {
    const char *name;
    size_t place; /* NO_PLACE: behind its name */
};

/* A default may replace an empty field, and NULL in any of its spellings. A time begins with a digit. */
static bool begins_number(const struct batch_body *body, size_t at)
{
    at += at < body->len && (body->data[at] == '"' || body->data[at] == '\'');
    return at < body->len && isdigit((unsigned char)body->data[at]);
}

/* Moves *at behind the text, if that stands there. */
static bool take_text(const struct batch_body *body, size_t *at, const char *text)
{
    size_t len = strlen(text);
    bool stands = len <= body->len - *at && memcmp(body->data + *at, text, len) == 0;
    *at += stands ? len : 0;
    return stands;
}

/* quote: as for read_field. */
static size_t place_in_line(const struct batch_body *body, const char *column, char quote)
{
    size_t at = 0, place = 0;
    do {
        struct buf name = {0};
        at = read_field(body, at, quote, &name);
        size_t len = name.len - (quote && name.len && name.data[name.len - 1] == '\r');
        bool is_it = len == strlen(column) && memcmp(buf_str(&name), column, len) == 0;
        buf_clear(&name);
        if (is_it)
            return place;
        place++;
    } while (at < body->len && body->data[at++] != '\n');
    return NO_PLACE;
}

static bool field_fills(const struct batch_body *body, size_t at, size_t place,
                        struct wanted wanted, char quote)
{
    while (quote && (body->data[at] == ' ' || body->data[at] == '\t'))
        at++;
    bool is_it = wanted.place == NO_PLACE
                     ? take_text(body, &at, wanted.name) && take_text(body, &at, "=")
                     : place == wanted.place;
    return is_it && begins_number(body, at);
}

static bool lines_fill(const struct batch_body *body, size_t header_bytes, struct wanted wanted,
                       char quote)
{
    if (header_bytes && !body->ignores_names &&
        (wanted.place = place_in_line(body, wanted.name, quote)) == NO_PLACE)
        return false;
    bool fills = true;
    for (size_t at = header_bytes; fills && at < body->len;) {
        size_t place = 0;
        fills = false;
        do {
            fills = fills || field_fills(body, at, place++, wanted, quote);
            at = read_field(body, at, quote, NULL);
        } while (at < body->len && body->data[at++] != '\n');
    }
    return fills;
}

/* Returns where the next element of a JSON row begins, or `end`, which is the end of the row. */
static size_t next_element(const char *data, size_t end, size_t at)
{
    bool in_string = false;
    for (; at < end; at++) {
        char c = data[at];
        if (in_string && c == '\\')
            at += at + 1 < end && data[at + 1] == 'u' ? 5 : 1;
        else if (c == '"')
            in_string = !in_string;
        else if (!in_string && c == ',')
            return behind_spaces(data, end, at + 1);
        else if (!in_string && (c == '{' || c == '['))
            at = json_end(data, end, at) - 1; /* it ends within its row */
    }
    return end;
}

static bool take_json_name(const struct batch_body *body, size_t *at, const char *name)
{
    return take_text(body, at, "\"") && take_text(body, at, name) && take_text(body, at, "\"");
}

static size_t place_in_array(const struct batch_body *body, const char *column)
{
    size_t end = json_end(body->data, body->len, 0), place = 0;
    size_t open = behind_spaces(body->data, end, 0);
    for (size_t at = behind_spaces(body->data, end, open + 1); at < end;
         at = next_element(body->data, end, at), place++)
        if (take_json_name(body, &(size_t){at}, column))
            return place;
    return NO_PLACE;
}

static bool element_fills(const struct batch_body *body, size_t at, size_t place,
                          struct wanted wanted)
{
    if (wanted.place != NO_PLACE)
        return place == wanted.place && begins_number(body, at);
    if (!take_json_name(body, &at, wanted.name))
        return false;
    at = behind_spaces(body->data, body->len, at);
    return take_text(body, &at, ":") &&
           begins_number(body, behind_spaces(body->data, body->len, at));
}

static bool json_fills(const struct batch_body *body, size_t header_bytes, struct wanted wanted)
{
    if (header_bytes && (wanted.place = place_in_array(body, wanted.name)) == NO_PLACE)
        return false;
    bool fills = true;
    for (size_t at = header_bytes; fills && at < body->len; at++) {
        if (body->data[at] != '{' && body->data[at] != '[')
            continue;
        size_t end = json_end(body->data, body->len, at), place = 0;
        fills = false;
        for (at = behind_spaces(body->data, end, at + 1); !fills && at < end;
             at = next_element(body->data, end, at))
            fills = element_fills(body, at, place++, wanted);
        at = end - 1;
    }
    return fills;
}

bool batch_setting_hides_defaults(const char *name, const char *value)
{
    if (strstr(name, "null_representation"))
        return isdigit((unsigned char)*value);
    return strstr(name, "_names_use_header") && is_off(value);
}

bool batch_body_fills(const struct batch_body *body, const struct batch_header *header,
                      const char *column)
{
    struct wanted by_place = {column, 0}, by_name = {column, NO_PLACE};
    while (by_place.place < body->n_columns &&
           strcmp(body->columns[by_place.place].name, column) != 0)
        by_place.place++;
    struct format format;
    if (by_place.place == body->n_columns)
        return false;
    if (!find_format(body->format, &format))
        return strcmp(body->format, "Values") ==
               0; /* values_join takes only literals of the type */
    switch (format.shape) {
    case SHAPE_TABS:
        return lines_fill(body, header->bytes, by_place, '\0');
    case SHAPE_PAIRS:
        return lines_fill(body, 0, by_name, '\0');
    case SHAPE_CSV:
        return lines_fill(body, header->bytes, by_place, '"') &&
               (!memchr(body->data, '\'', body->len) ||
                lines_fill(body, header->bytes, by_place, '\''));
    case SHAPE_OBJECTS:
        return json_fills(body, 0, by_name);
    case SHAPE_ARRAYS:
        return json_fills(body, header->bytes, by_place);
    case SHAPE_BYTES:
    case SHAPE_DEFAULTS:
        return row_binary_fills(body, row_binary_of(format), by_place.place);
    case SHAPE_BLOCKS:
        break;
    }
    return native_fills(body, column);
}
