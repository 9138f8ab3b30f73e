/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_reach.h. Most fields need no look at their type: only those near the body's end, and
 * those that begin with a bracket.
 */
#include "format/batch_reach.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* ---- types ---- */

/* How ClickHouse reads a type. */
struct reading {
    size_t bytes;     /* it takes that many for a value or an element, whatever they are; or 0 */
    bool is_nullable; /* it checks for \N first */
    bool has_seconds; /* a fifth byte that is a digit begins a count of seconds */
    bool is_nested;   /* it reads up to the closing bracket */
    bool is_spread;   /* in CSV, it takes several fields, and skips newlines between them */
};

/* The longest first, for a type that has several of them. */
static const struct {
    const char *name;
    size_t bytes;
} counted[] = {{"UUID", REACH_BYTES_MAX}, {"DateTime", 19}, {"Date", 10}, {"Time", 8}};

/* Heads of the types whose values end with their field. */
static const char *const delimited[] = {
    "Int",         "UInt", "Float", "BFloat",  "Decimal", "Bool",   "IPv",
    "FixedString", "Enum", "JSON",  "Variant", "Dynamic", "String", "AggregateFunction",
};

struct type {
    const char *text;
    size_t len;
};

static bool begins(struct type type, const char *head)
{
    return type.len >= strlen(head) && memcmp(type.text, head, strlen(head)) == 0;
}

/* Skips a wrapper's name and leading arguments, which end with `last`. */
static bool unwrap(struct type *type, const char *name, char last)
{
    const char *end = begins(*type, name) ? memchr(type->text, last, type->len) : NULL;
    if (end)
        *type = (struct type){end + 1, type->len - (size_t)(end + 1 - type->text)};
    return end != NULL;
}

static struct reading reading_of(const struct batch_column *column)
{
    struct type type = {column->type, column->type_len};
    struct reading reading = {0};
    unwrap(&type, "SimpleAggregateFunction(", ' ');
    unwrap(&type, "LowCardinality(", '(');
    reading.is_nullable = unwrap(&type, "Nullable(", '(');
    for (size_t i = 0; i < COUNT(delimited); i++)
        if (begins(type, delimited[i]))
            return reading;
    reading.is_nested = true;
    for (size_t i = 0; reading.bytes == 0 && i < COUNT(counted); i++)
        if (memmem(type.text, type.len, counted[i].name, strlen(counted[i].name))) {
            reading.bytes = counted[i].bytes;
            reading.is_nested = !begins(type, counted[i].name);
        }
    reading.has_seconds = begins(type, "DateTime");
    reading.is_spread = reading.is_nested && !begins(type, "Array(") && !begins(type, "Map(");
    return reading;
}

static const struct batch_column skipped = {"", "String", sizeof "String" - 1};

/* Finds the column by its name. If no name is equal, it ignores case, as newer servers do. */
const struct batch_column *reach_column(const struct batch_body *body, const char *name, size_t len)
{
    const struct batch_column *similar = &skipped;
    for (size_t i = 0; i < body->n_columns; i++) {
        const struct batch_column *column = &body->columns[i];
        if (strlen(column->name) != len || strncasecmp(column->name, name, len) != 0)
            continue;
        if (memcmp(column->name, name, len) == 0)
            return column;
        similar = column;
    }
    return similar;
}

static const struct batch_column *column_at(const struct batch_body *rows, size_t place)
{
    return place < rows->n_columns ? &rows->columns[place] : &skipped;
}

enum risk { RISK_NONE, RISK_LAST_ROWS, RISK_ANY_ROW, RISK_ALWAYS };

static enum risk risk_of(const struct batch_body *rows, bool is_csv)
{
    enum risk risk = RISK_NONE;
    for (size_t i = 0; i < rows->n_columns; i++) {
        if (rows->columns[i].type == NULL)
            return RISK_ALWAYS;
        struct reading reading = reading_of(&rows->columns[i]);
        if (is_csv && reading.is_spread)
            return RISK_ALWAYS;
        if (reading.is_nested && !is_csv)
            risk = RISK_ANY_ROW;
        else if (reading.bytes && risk == RISK_NONE)
            risk = RISK_LAST_ROWS;
    }
    return rows->n_columns ? risk : RISK_ALWAYS;
}

/* Returns the beginning of the first row that needs a look. No newline may be quoted. */
static size_t first_at_risk(const struct batch_body *rows, enum risk risk)
{
    if (risk != RISK_LAST_ROWS)
        return risk == RISK_ANY_ROW ? 0 : rows->len;
    size_t at = rows->len > REACH_BYTES_MAX ? rows->len - REACH_BYTES_MAX - 1 : 0;
    while (at > 0 && (at == 1 || rows->data[at - 1] != '\n' || rows->data[at - 2] == '\\'))
        at--;
    return at;
}

/* ---- values ---- */

struct value {
    const char *data;
    size_t len;
    size_t room; /* bytes from its beginning to the body's last newline */
};

static struct value value_in(const struct batch_body *rows, size_t begin, size_t end)
{
    return (struct value){rows->data + begin, end - begin, rows->len - 1 - begin};
}

static bool opens(char c)
{
    return c == '[' || c == '(' || c == '{';
}

/* True if a value that ClickHouse reads by its usual length ends within the body. */
static bool counted_stays(struct value value, const struct reading *reading)
{
    return reading->bytes <= value.room ||
           (reading->is_nullable && value.len == 2 && memcmp(value.data, "\\N", 2) == 0) ||
           (reading->has_seconds && value.len > 4 && isdigit((unsigned char)value.data[4]));
}

/* True if a nested value ends within the body. All its brackets and quotes must be closed, and any
 * quoted element may be one that ClickHouse reads by its usual length. */
static bool nested_stays(struct value value, const struct reading *reading)
{
    size_t depth = 0;
    bool is_quoted = false;
    for (size_t at = 0; at < value.len; at++) {
        char c = value.data[at];
        if (c == '\'') {
            is_quoted = !is_quoted;
            if (is_quoted && at + 1 + reading->bytes > value.room)
                return false;
        } else if (is_quoted) {
            at += c == '\\';
        } else if (opens(c)) {
            depth++;
        } else if (depth && (c == ']' || c == ')' || c == '}')) {
            depth--;
        }
    }
    return depth == 0 && !is_quoted;
}

/* ---- TSV and TSKV ---- */

static size_t tab_field_end(const struct batch_body *rows, size_t at)
{
    while (at < rows->len - 1 && rows->data[at] != '\t' && rows->data[at] != '\n')
        at += rows->data[at] == '\\' && at + 2 < rows->len ? 2 : 1;
    return at;
}

static bool is_doubtful(struct value value)
{
    return value.room < REACH_BYTES_MAX || opens(*value.data);
}

static bool tab_value_stays(struct value value, const struct batch_column *column)
{
    struct reading reading = reading_of(column);
    return reading.is_nested ? nested_stays(value, &reading) : counted_stays(value, &reading);
}

bool reach_tsv_stays(const struct batch_body *rows)
{
    enum risk risk = risk_of(rows, false);
    for (size_t at = first_at_risk(rows, risk), place = 0; at < rows->len;) {
        size_t end = tab_field_end(rows, at);
        struct value value = value_in(rows, at, end);
        if (is_doubtful(value) && !tab_value_stays(value, column_at(rows, place)))
            return false;
        place = rows->data[end] == '\n' ? 0 : place + 1;
        at = end + 1;
    }
    return risk != RISK_ALWAYS;
}

/* True if a TSKV pair's value ends within the body. False if the name has escapes, because we do
 * not decode them. */
static bool pair_stays(const struct batch_body *rows, size_t begin, size_t end)
{
    const char *name = rows->data + begin, *equals = memchr(name, '=', end - begin);
    if (equals == NULL)
        return true;
    size_t len = (size_t)(equals - name);
    struct value value = value_in(rows, begin + len + 1, end);
    return memchr(name, '\\', len) == NULL &&
           (!is_doubtful(value) || tab_value_stays(value, reach_column(rows, name, len)));
}

bool reach_tskv_stays(const struct batch_body *rows)
{
    enum risk risk = risk_of(rows, false);
    for (size_t at = first_at_risk(rows, risk); at < rows->len;) {
        size_t end = tab_field_end(rows, at);
        if (!pair_stays(rows, at, end))
            return false;
        at = end + 1;
    }
    return risk != RISK_ALWAYS;
}

/* ---- CSV ---- */

static bool ends_line(char c)
{
    return c == '\n' || c == '\r';
}

/* Reads the field at *at, and leaves *at on its delimiter. The value lacks the opening quote. */
static struct value take_csv_field(const struct batch_body *rows, char quote, size_t *at)
{
    const char *data = rows->data;
    size_t last = rows->len - 1, begin = *at + strspn(data + *at, " \t");
    char open = data[begin] == '"' || data[begin] == quote ? data[begin++] : '\0';
    size_t end = begin;
    for (; end < last && (open || (data[end] != ',' && !ends_line(data[end]))); end++)
        if (open && data[end] == open && data[end + 1] == open)
            end++;
        else if (data[end] == open)
            open = '\0';
    *at = end < last ? end : last;
    return value_in(rows, begin, *at);
}

/* Checks only the values that are read by their usual length. Arrays and maps are read as strings
 * first, so they end with their field. */
bool reach_csv_stays(const struct batch_body *rows, char quote)
{
    enum risk risk = risk_of(rows, true);
    if (risk == RISK_LAST_ROWS &&
        (memchr(rows->data, '"', rows->len) || memchr(rows->data, quote, rows->len)))
        risk = RISK_ANY_ROW; /* only a pass from the beginning finds the rows */
    for (size_t at = first_at_risk(rows, risk), place = 0; at < rows->len; at++) {
        struct value value = take_csv_field(rows, quote, &at);
        if (value.room < REACH_BYTES_MAX) {
            struct reading reading = reading_of(column_at(rows, place));
            if (!reading.is_nested && !counted_stays(value, &reading))
                return false;
        }
        const char *delimiter = rows->data + at;
        place = *delimiter == ',' ? place + 1 : 0;
        /* CR LF and LF CR are one line end. */
        at += place == 0 && at + 1 < rows->len && ends_line(delimiter[1]) &&
              delimiter[1] != delimiter[0];
    }
    return risk != RISK_ALWAYS;
}
