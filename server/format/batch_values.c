/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch_values.h.
 */
#include "format/batch_values.h"

#include <string.h>

/* ---- types ---- */

static const struct {
    const char *name;
    struct values_type type;
} plain_types[] = {
    {"Int8", {.kind = VALUES_INTEGER, .is_signed = true, .max = INT8_MAX}},
    {"Int16", {.kind = VALUES_INTEGER, .is_signed = true, .max = INT16_MAX}},
    {"Int32", {.kind = VALUES_INTEGER, .is_signed = true, .max = INT32_MAX}},
    {"Int64", {.kind = VALUES_INTEGER, .is_signed = true, .max = INT64_MAX}},
    {"UInt8", {.kind = VALUES_INTEGER, .max = UINT8_MAX}},
    {"UInt16", {.kind = VALUES_INTEGER, .max = UINT16_MAX}},
    {"UInt32", {.kind = VALUES_INTEGER, .max = UINT32_MAX}},
    {"UInt64", {.kind = VALUES_INTEGER, .max = UINT64_MAX}},
    {"Float32", {.kind = VALUES_FLOAT}},
    {"Float64", {.kind = VALUES_FLOAT}},
    {"Bool", {.kind = VALUES_BOOL}},
    {"String", {.kind = VALUES_STRING}},
    {"Date", {.kind = VALUES_DATE}},
    {"DateTime", {.kind = VALUES_TIME}},
    {"UUID", {.kind = VALUES_UUID}},
};

/* Narrows "Name(…)" to the text in parentheses. */
static bool unwrap(const char **type, size_t *len, const char *name)
{
    size_t head = strlen(name);
    if (*len < head + 2 || memcmp(*type, name, head) != 0 || (*type)[head] != '(' ||
        (*type)[*len - 1] != ')')
        return false;
    *type += head + 1;
    *len -= head + 2;
    return true;
}

/* Consumes a number up to 99. */
static unsigned read_small(const char **text, size_t *len)
{
    unsigned number = 0;
    for (; *len && **text >= '0' && **text <= '9' && number < 10; (*text)++, (*len)--)
        number = number * 10 + (unsigned)(**text - '0');
    return number;
}

static struct values_type decimal_of(const char *arguments, size_t len)
{
    struct values_type type = {.kind = VALUES_DECIMAL};
    unsigned precision = read_small(&arguments, &len);
    if (len < 3 || memcmp(arguments, ", ", 2) != 0)
        return (struct values_type){.kind = VALUES_OTHER};
    arguments += 2;
    len -= 2;
    type.fraction = read_small(&arguments, &len);
    if (len || type.fraction > precision)
        return (struct values_type){.kind = VALUES_OTHER};
    type.whole = precision - type.fraction;
    return type;
}

struct values_type values_type_of(const char *type, size_t len)
{
    struct values_type found = {.kind = VALUES_OTHER};
    unwrap(&type, &len, "LowCardinality");
    bool is_nullable = unwrap(&type, &len, "Nullable");
    for (size_t i = 0; i < sizeof plain_types / sizeof *plain_types; i++)
        if (strlen(plain_types[i].name) == len && memcmp(type, plain_types[i].name, len) == 0)
            found = plain_types[i].type;
    if (unwrap(&type, &len, "Decimal")) {
        found = decimal_of(type, len);
    } else if (unwrap(&type, &len, "DateTime")) { /* with a time zone */
        found.kind = VALUES_TIME;
    } else if (unwrap(&type, &len, "DateTime64")) {
        found.kind = VALUES_TIME;
        found.fraction = read_small(&type, &len);
    }
    found.is_nullable = is_nullable;
    return found;
}

/* ---- values ---- */

/* What is left of the body. */
struct reader {
    const char *at, *end;
};

static bool take(struct reader *reader, char c)
{
    if (reader->at == reader->end || *reader->at != c)
        return false;
    reader->at++;
    return true;
}

static bool take_word(struct reader *reader, const char *word)
{
    size_t len = strlen(word);
    if ((size_t)(reader->end - reader->at) < len || memcmp(reader->at, word, len) != 0)
        return false;
    reader->at += len;
    return true;
}

static void skip_blanks(struct reader *reader)
{
    while (take(reader, ' ') || take(reader, '\n') || take(reader, '\t') || take(reader, '\r'))
        continue;
}

static size_t take_digits(struct reader *reader)
{
    const char *begin = reader->at;
    while (reader->at < reader->end && *reader->at >= '0' && *reader->at <= '9')
        reader->at++;
    return (size_t)(reader->at - begin);
}

static bool take_integer(struct reader *reader, const struct values_type *type)
{
    bool negative = type->is_signed && take(reader, '-');
    uint64_t number = 0, max = type->max + negative;
    const char *digit = reader->at;
    if (take_digits(reader) == 0)
        return false;
    for (; digit < reader->at; digit++) {
        uint64_t value = (uint64_t)(*digit - '0');
        if (number > max / 10 || number * 10 > max - value)
            return false;
        number = number * 10 + value;
    }
    return true;
}

static bool take_decimal(struct reader *reader, const struct values_type *type)
{
    take(reader, '-');
    size_t whole = take_digits(reader);
    if (whole == 0 || whole > type->whole)
        return false;
    if (!take(reader, '.'))
        return true;
    size_t fraction = take_digits(reader);
    return fraction > 0 && fraction <= type->fraction;
}

static bool take_float(struct reader *reader)
{
    take(reader, '-');
    if (take_digits(reader) == 0 || (take(reader, '.') && take_digits(reader) == 0))
        return false;
    if (!take(reader, 'e') && !take(reader, 'E'))
        return true;
    if (!take(reader, '-'))
        take(reader, '+');
    return take_digits(reader) > 0;
}

/* Consumes a string after its opening quote. Accepts only escapes that every server supports. */
static bool take_text(struct reader *reader)
{
    while (reader->at < reader->end) {
        char c = *reader->at++;
        if (c == '\'' && !take(reader, '\'')) /* a doubled quote is a literal one */
            return true;
        if (c == '\\' && (reader->at == reader->end || *reader->at == '\0' ||
                          strchr("\\'\"nrtbf0", *reader->at++) == NULL))
            return false;
    }
    return false;
}

/* Consumes exactly `digits` digits, whose value must be between low and high. */
static bool take_number(struct reader *reader, size_t digits, unsigned low, unsigned high)
{
    unsigned number = 0;
    for (; digits; digits--, reader->at++) {
        if (reader->at == reader->end || *reader->at < '0' || *reader->at > '9')
            return false;
        number = number * 10 + (unsigned)(*reader->at - '0');
    }
    return number >= low && number <= high;
}

static bool take_date(struct reader *reader)
{
    return take_number(reader, 4, 1971, 2105) && take(reader, '-') &&
           take_number(reader, 2, 1, 12) && take(reader, '-') && take_number(reader, 2, 1, 31);
}

static bool take_time(struct reader *reader, unsigned fraction)
{
    if (!take_date(reader) || !take(reader, ' ') || !take_number(reader, 2, 0, 23) ||
        !take(reader, ':') || !take_number(reader, 2, 0, 59) || !take(reader, ':') ||
        !take_number(reader, 2, 0, 59))
        return false;
    if (!take(reader, '.'))
        return true;
    size_t digits = take_digits(reader);
    return digits > 0 && digits <= fraction;
}

static bool take_uuid(struct reader *reader)
{
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    for (const char *c = form; *c; c++, reader->at++)
        if (reader->at == reader->end || *reader->at == '\0' ||
            strchr(*c == 'x' ? "0123456789abcdefABCDEF" : "-", *reader->at) == NULL)
            return false;
    return true;
}

static bool take_value(struct reader *reader, const struct values_type *type)
{
    if (type->kind != VALUES_OTHER && type->is_nullable && take_word(reader, "NULL"))
        return true;
    switch (type->kind) {
    case VALUES_INTEGER:
        return take_integer(reader, type);
    case VALUES_FLOAT:
        return take_float(reader);
    case VALUES_DECIMAL:
        return take_decimal(reader, type);
    case VALUES_BOOL:
        return take_word(reader, "true") || take_word(reader, "false");
    case VALUES_STRING:
        return take(reader, '\'') && take_text(reader);
    case VALUES_DATE:
        return take(reader, '\'') && take_date(reader) && take(reader, '\'');
    case VALUES_TIME:
        return take(reader, '\'') && take_time(reader, type->fraction) && take(reader, '\'');
    case VALUES_UUID:
        return take(reader, '\'') && take_uuid(reader) && take(reader, '\'');
    case VALUES_OTHER:
        break;
    }
    return false;
}

static bool take_row(struct reader *reader, const struct values_type *types, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!take(reader, i ? ',' : '('))
            return false;
        skip_blanks(reader);
        if (!take_value(reader, &types[i]))
            return false;
        skip_blanks(reader);
    }
    return take(reader, ')');
}

size_t values_join(const struct values_type *types, size_t n, const char *data, size_t len)
{
    struct reader reader = {data, data + len};
    if (n == 0 || len == 0)
        return 0;
    skip_blanks(&reader);
    for (size_t n_rows = 1; take_row(&reader, types, n); n_rows++) {
        skip_blanks(&reader);
        if (reader.at == reader.end)
            return n_rows;
        /* The comma between rows is optional, so joined bodies need none. */
        take(&reader, ',');
        skip_blanks(&reader);
    }
    return 0;
}
