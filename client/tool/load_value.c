/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_value.h. Dates and times are in load_date.c.
 */
#include "load_value.h"

#include "load_date.h"
#include "tool.h"

#include <ctype.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

static enum load_verdict bad(struct load_value *value, const char *problem, const char *advice)
{
    value->problem = problem;
    value->advice = advice;
    return LOAD_VALUE_BAD;
}

static bool is_word(const char *at, size_t len, const char *word)
{
    return len == strlen(word) && strncasecmp(at, word, len) == 0;
}

static const char *skip_digits(const char *at, const char *end)
{
    while (at < end && load_is_digit(*at))
        at++;
    return at;
}

/* [sign] digits [mark digits] [exponent] */
static bool is_real(const char *at, const char *end, char mark)
{
    at += at < end && (*at == '-' || *at == '+');
    const char *next = skip_digits(at, end);
    bool has_digits = next > at;
    if (next < end && *next == mark) {
        at = next + 1;
        next = skip_digits(at, end);
        has_digits = has_digits || next > at;
    }
    if (next + 1 < end && (*next == 'e' || *next == 'E')) {
        at = next + 1 + (next[1] == '-' || next[1] == '+');
        next = skip_digits(at, end);
        has_digits = has_digits && next > at;
    }
    return has_digits && next == end;
}

/* The length of a mark between thousands: a point, or one of three spaces. */
static size_t group_mark(const char *at, const char *end)
{
    static const char *const marks[] = {".", " ", "\xc2\xa0", "\xe2\x80\xaf"};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++)
        if ((size_t)(end - at) > strlen(marks[i]) && memcmp(at, marks[i], strlen(marks[i])) == 0)
            return strlen(marks[i]);
    return 0;
}

/* Writes 1.234,5 as 1234.5 into value->text. False if it is not a number of that notation. */
static bool from_decimal_comma(const char *at, size_t len, struct load_value *value)
{
    const char *end = at + len;
    char *to = value->text;
    if (len >= sizeof value->text)
        return false;
    if (*at == '-' || *at == '+')
        *to++ = *at++;
    const char *next = skip_digits(at, end);
    bool may_group = next > at && next - at <= 3 && *at != '0';
    to = mempcpy(to, at, (size_t)(next - at));
    for (size_t n; may_group && (n = group_mark(next, end)) > 0; next += n + 3) {
        if (skip_digits(next + n, end) != next + n + 3)
            return false;
        to = mempcpy(to, next + n, 3);
    }
    to = mempcpy(to, next, (size_t)(end - next));
    *to = '\0';
    if (!is_real(value->text, to, ','))
        return false;
    char *comma = strchr(value->text, ',');
    if (comma)
        *comma = '.';
    return true;
}

static enum load_verdict check_integer(const struct load_column *column, const char *at, size_t len,
                                       struct load_value *value)
{
    const char *end = at + len;
    bool is_negative = *at == '-';
    at += is_negative || *at == '+';
    if (at == end || skip_digits(at, end) != end)
        return bad(value, is_real(at, end, '.') ? "is not a whole number" : "is not a number",
                   NULL);
    uint64_t number = 0;
    bool overflows = false;
    for (; at < end && !overflows; at++)
        overflows = __builtin_mul_overflow(number, 10, &number) ||
                    __builtin_add_overflow(number, *at - '0', &number);
    if (is_negative && !column->is_signed && (number || overflows))
        return bad(value, "is out of range", NULL);
    if (column->bits > 64 || column->bits == 0)
        return LOAD_VALUE_GOOD;
    uint64_t most = (UINT64_MAX >> (64 - column->bits + column->is_signed)) +
                    (is_negative && column->is_signed);
    return overflows || number > most ? bad(value, "is out of range", NULL) : LOAD_VALUE_GOOD;
}

/* pandas writes 1.0 for 1 if the column has gaps. But 1.000 may be a thousand, and a number of
 * more than 15 digits has lost some as a float. */
static bool drop_zero_fraction(const char *at, size_t len, struct load_value *value)
{
    const char *end = at + len, *digits = at + (*at == '-'), *point = skip_digits(digits, end);
    if (point == digits || point - digits > 15 || end - point < 2 || *point != '.' ||
        (end - point == 4 && point - digits <= 3 && *digits != '0'))
        return false;
    for (const char *next = point + 1; next < end; next++)
        if (*next != '0')
            return false;
    snprintf(value->text, sizeof value->text, "%.*s", (int)(point - at), at);
    return true;
}

/* ClickHouse stores a float that is too large as inf. The text is a number. */
static bool overflows_float(const struct load_column *column, const char *at, size_t len)
{
    char text[400];
    size_t mantissa = 0;
    while (mantissa < len && (at[mantissa] | 0x20) != 'e')
        mantissa++;
    bool grows = mantissa < len && at[mantissa + 1] != '-';
    if ((!grows && mantissa <= FLT_MAX_10_EXP) || len >= sizeof text ||
        strstr(column->type, "Float") == NULL)
        return false;
    *(char *)mempcpy(text, at, len) = '\0';
    return strstr(column->type, "Float64") ? isinf(strtod(text, NULL)) : isinf(strtof(text, NULL));
}

static bool is_special_real(const char *at, size_t len)
{
    size_t sign = *at == '-' || *at == '+';
    return is_word(at + sign, len - sign, "nan") || is_word(at + sign, len - sign, "inf") ||
           is_word(at + sign, len - sign, "infinity");
}

static enum load_verdict check_number(const struct load_notation *notation,
                                      const struct load_column *column, const char *at, size_t len,
                                      bool is_json_number, struct load_value *value)
{
    bool is_integer = column->kind == LOAD_INTEGER;
    if (!is_integer && is_special_real(at, len))
        return LOAD_VALUE_GOOD;
    if (notation->decimal_comma && !is_json_number) {
        if (!from_decimal_comma(at, len, value))
            return bad(value, "is not a number with a decimal comma", NULL);
        if (is_integer && check_integer(column, value->text, strlen(value->text), value))
            return LOAD_VALUE_BAD;
        return overflows_float(column, value->text, strlen(value->text))
                   ? bad(value, "is out of range", NULL)
                   : LOAD_VALUE_RESPELLED;
    }
    if (!is_integer && is_real(at, at + len, '.'))
        return overflows_float(column, at, len) ? bad(value, "is out of range", NULL)
                                                : LOAD_VALUE_GOOD;
    if (is_integer && drop_zero_fraction(at, len, value))
        return check_integer(column, value->text, strlen(value->text), value)
                   ? LOAD_VALUE_BAD
                   : LOAD_VALUE_RESPELLED;
    if (memchr(at, ',', len) && load_is_digit(at[len - 1]) &&
        (load_is_digit(*at) || strchr("-+,", *at)))
        return bad(value, "has a comma",
                   "if it is a decimal comma, load with --decimal-comma. Remove commas between "
                   "thousands");
    return is_integer ? check_integer(column, at, len, value) : bad(value, "is not a number", NULL);
}

static enum load_verdict check_uuid(const char *at, size_t len, struct load_value *value)
{
    bool is_good = len == 36;
    for (size_t i = 0; i < len && is_good; i++)
        is_good = i == 8 || i == 13 || i == 18 || i == 23 ? at[i] == '-'
                                                          : isxdigit((unsigned char)at[i]) != 0;
    return is_good ? LOAD_VALUE_GOOD : bad(value, "is not a UUID", NULL);
}

/* Words that ClickHouse either understands or refuses, depending on format and version. */
static bool is_left_to_server(const struct load_notation *notation, const char *at, size_t len)
{
    if (notation->null && len == strlen(notation->null) && memcmp(at, notation->null, len) == 0)
        return true;
    return !load_is_digit(*at) && (is_word(at, len, "\\N") || is_word(at, len, "null") ||
                                   is_word(at, len, "true") || is_word(at, len, "false"));
}

/* True if the value means NULL, but ClickHouse would not read it so. */
static bool is_other_null(const struct load_notation *notation, const char *at, size_t len)
{
    const char *null = notation->sent_null;
    if (null == NULL || (len == strlen(null) && memcmp(at, null, len) == 0))
        return false;
    return len ? is_word(at, len, "null") : notation->empty_is_null;
}

enum load_verdict load_value_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   bool is_json_number, struct load_value *ret_value)
{
    if (column->kind <= LOAD_BYTES || (len == 2 && memcmp(at, "\\N", 2) == 0))
        return LOAD_VALUE_GOOD;
    size_t whole = len;
    bool is_number = column->kind == LOAD_INTEGER || column->kind == LOAD_REAL;
    enum load_verdict verdict = LOAD_VALUE_GOOD;
    load_trim(&at, &len);
    ret_value->is_ambiguous = false;
    if (column->is_nullable && is_other_null(notation, at, len)) {
        snprintf(ret_value->text, sizeof ret_value->text, "%s", notation->sent_null);
        return LOAD_VALUE_RESPELLED;
    }
    if (len == 0) { /* an old server would read the next field as the date */
        if (notation->is_old && !is_number)
            verdict = bad(ret_value, "is empty", "this ClickHouse needs a value, or \\N for NULL");
    } else if (memchr(at, '\0', len)) { /* a new spelling would end there */
        verdict = bad(ret_value, "has a NUL byte", NULL);
    } else if (is_left_to_server(notation, at, len)) {
        verdict = LOAD_VALUE_GOOD;
    } else if (is_number) {
        verdict = check_number(notation, column, at, len, is_json_number, ret_value);
    } else if (column->kind == LOAD_UUID) {
        verdict = check_uuid(at, len, ret_value);
    } else {
        verdict = load_date_check(notation, column, at, len, is_json_number, ret_value);
    }
    if (verdict == LOAD_VALUE_GOOD && len < whole && len < sizeof ret_value->text) {
        snprintf(ret_value->text, sizeof ret_value->text, "%.*s", (int)len, at);
        return LOAD_VALUE_RESPELLED;
    }
    return verdict;
}

bool load_value_refuse(const struct load_column *column, const char *at, size_t len,
                       const struct load_value *value, uint64_t line, struct load_fault *fault)
{
    return load_refuse(fault, line, value->advice, "column %.80s (%.60s): \"%s\" %s", column->name,
                       column->type, load_excerpt(at, len), value->problem);
}
