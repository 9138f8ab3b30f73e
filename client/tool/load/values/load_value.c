/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_value.h. Dates and times are in load_date.c, and gaps in load_gap.c.
 */
#include "load_value.h"

#include "client/tool/tool.h"
#include "load_date.h"
#include "load_decimal.h"
#include "load_gap.h"
#include "load_integer.h"

#include <ctype.h>
#include <float.h>
#include <math.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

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

/* True if the text has the form [sign] digits [mark digits] [exponent]. */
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
        return load_value_bad(
            value, is_real(at, end, '.') ? "is not a whole number" : "is not a number", NULL);
    if (column->bits > 64 && !load_integer_fits_wide(column, at, end, is_negative))
        return load_value_bad(value, "is out of range", NULL);
    uint64_t number = 0;
    bool overflows = false;
    for (; at < end && !overflows; at++)
        overflows = ckd_mul(&number, number, 10) || ckd_add(&number, number, *at - '0');
    if (is_negative && !column->is_signed && (number || overflows))
        return load_value_bad(value, "is out of range", NULL);
    if (column->bits > 64 || column->bits == 0)
        return LOAD_VALUE_GOOD;
    uint64_t most = (UINT64_MAX >> (64 - column->bits + column->is_signed)) +
                    (is_negative && column->is_signed);
    return overflows || number > most ? load_value_bad(value, "is out of range", NULL)
                                      : LOAD_VALUE_GOOD;
}

/* Writes 1.0 as 1 into value->text, because pandas adds the fraction if a column has gaps. False
 * for 1.000, which may be a thousand, and for more than 15 digits, where a float has lost some. */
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

/* True if the number is too large for a Float column, where ClickHouse would store it as inf. The
 * text must be a number. */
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

/* Checks the range of the integer in value->text, after making it plain digits if it is not yet. */
static enum load_verdict check_respelled(const struct load_notation *notation,
                                         const struct load_column *column, struct load_value *value)
{
    if (load_integer_respell(notation, value->text, strlen(value->text), value) == LOAD_VALUE_BAD)
        return LOAD_VALUE_BAD;
    return check_integer(column, value->text, strlen(value->text), value) ? LOAD_VALUE_BAD
                                                                          : LOAD_VALUE_RESPELLED;
}

static enum load_verdict check_number(const struct load_notation *notation,
                                      const struct load_column *column, const char *at, size_t len,
                                      bool is_token, struct load_value *value)
{
    bool is_integer = column->kind == LOAD_INTEGER;
    if (!is_integer && is_special_real(at, len))
        return LOAD_VALUE_GOOD;
    if (notation->decimal_comma && !is_token) {
        if (!from_decimal_comma(at, len, value))
            return load_value_bad(value, "is not a number with a decimal comma", NULL);
        if (is_integer)
            return check_respelled(notation, column, value);
        if (column->is_decimal)
            load_decimal_round(column, value->text, strlen(value->text), value);
        return overflows_float(column, value->text, strlen(value->text))
                   ? load_value_bad(value, "is out of range", NULL)
                   : LOAD_VALUE_RESPELLED;
    }
    if (column->is_decimal && is_real(at, at + len, '.'))
        return load_decimal_round(column, at, len, value) ? LOAD_VALUE_RESPELLED : LOAD_VALUE_GOOD;
    if (!is_integer && is_real(at, at + len, '.'))
        return overflows_float(column, at, len) ? load_value_bad(value, "is out of range", NULL)
                                                : LOAD_VALUE_GOOD;
    if (is_integer && drop_zero_fraction(at, len, value))
        return check_respelled(notation, column, value);
    enum load_verdict verdict =
        is_integer ? load_integer_respell(notation, at, len, value) : LOAD_VALUE_GOOD;
    if (verdict != LOAD_VALUE_GOOD)
        return verdict == LOAD_VALUE_BAD ? verdict : check_respelled(notation, column, value);
    if (memchr(at, ',', len) && load_is_digit(at[len - 1]) &&
        (load_is_digit(*at) || strchr("-+,", *at)))
        return load_value_bad(
            value, "has a comma",
            "if it is a decimal comma, load with --decimal-comma. Remove commas between "
            "thousands");
    return is_integer ? check_integer(column, at, len, value)
                      : load_value_bad(value, "is not a number", NULL);
}

static enum load_verdict check_uuid(const struct load_notation *notation, const char *at,
                                    size_t len, struct load_value *value)
{
    if (len == 32) {
        snprintf(value->text, sizeof value->text, "%.8s-%.4s-%.4s-%.4s-%.12s", at, at + 8, at + 12,
                 at + 16, at + 20);
        if (load_uuid_is_plain(value->text))
            return notation->is_old ? LOAD_VALUE_RESPELLED : LOAD_VALUE_GOOD;
    }
    return len == 36 && load_uuid_is_plain(at) ? LOAD_VALUE_GOOD
                                               : load_value_bad(value, "is not a UUID", NULL);
}

static bool is_truth(const char *at, size_t len)
{
    return is_word(at, len, "true") || is_word(at, len, "false");
}

/* Spells a quoted Bool as true or false, because ClickHouse reads no Bool in quotes. Other words
 * pass, because they may be the user's bool_true_representation. */
static enum load_verdict check_bool(const char *at, size_t len, struct load_value *value)
{
    static const char *const words[] = {"false", "true", "0", "1", "f", "t", "no", "yes", "n", "y"};
    for (size_t i = 0; i < sizeof words / sizeof words[0] && value->form == LOAD_QUOTED; i++)
        if (is_word(at, len, words[i])) {
            value->form = LOAD_BARE;
            return load_value_spell(value, words[i % 2], strlen(words[i % 2]));
        }
    return LOAD_VALUE_GOOD;
}

/* Refuses a value that is none of the Enum's names or numbers. A name with escapes or quotes is
 * left to ClickHouse. */
static enum load_verdict check_enum(const struct load_column *column, const char *at, size_t len,
                                    struct load_value *value)
{
    const char *digits = at + (*at == '-' || *at == '+');
    bool is_number = digits < at + len && len < 8 && skip_digits(digits, at + len) == at + len;
    if (is_number)
        load_value_spell(value, at, len);
    if (load_type_has_label(column, at, len) ||
        (is_number && load_type_has_number(column, strtol(value->text, NULL, 10))) ||
        memchr(at, '\\', len) || memmem(at, len, "\"\"", 2) || memmem(at, len, "''", 2))
        return LOAD_VALUE_GOOD;
    return load_value_bad(value, "is none of the Enum's values", NULL);
}

/* Checks a value by its column's kind. The value is trimmed, and no gap. */
static enum load_verdict check_kind(const struct load_notation *notation,
                                    const struct load_column *column, const char *at, size_t len,
                                    struct load_value *value)
{
    bool is_token = value->form == LOAD_TOKEN;
    if (column->kind == LOAD_ENUM)
        return check_enum(column, at, len, value);
    if (!load_kind_is_telling(column->kind))
        return column->kind == LOAD_BOOL ? check_bool(at, len, value) : LOAD_VALUE_GOOD;
    if (memchr(at, '\0', len)) /* a new spelling would end there */
        return load_value_bad(value, "has a NUL byte", NULL);
    if (column->kind == LOAD_UUID)
        return check_uuid(notation, at, len, value);
    if (column->kind == LOAD_DATE || column->kind == LOAD_TIME)
        return load_date_check(notation, column, at, len, is_token, value);
    if (load_is_digit(*at) || !is_truth(at, len))
        return check_number(notation, column, at, len, is_token, value);
    return notation->syntax == LOAD_IN_JSON && islower((unsigned char)*at)
               ? LOAD_VALUE_GOOD
               : load_value_bad(value, "is not a number",
                                "write 1 or 0, or make the column a Bool");
}

enum load_verdict load_value_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   enum load_form form, struct load_value *ret_value)
{
    ret_value->at = at;
    ret_value->len = len;
    ret_value->form = form;
    ret_value->is_ambiguous = ret_value->is_mended = false;
    if (load_kind_is_free(column->kind))
        return LOAD_VALUE_GOOD;
    size_t whole = len;
    if (column->kind != LOAD_ENUM || !load_type_has_label(column, at, len))
        load_trim(&at, &len);
    enum load_gap gap = load_gap_of(notation, column, at, len, form);
    enum load_verdict verdict = gap ? load_gap_fill(notation, column, gap, at, len, ret_value)
                                    : check_kind(notation, column, at, len, ret_value);
    if (verdict == LOAD_VALUE_GOOD && len < whole && len < sizeof ret_value->text &&
        (gap || column->kind != LOAD_NESTED) && memchr(at, '\0', len) == NULL)
        verdict = load_value_spell(ret_value, at, len);
    if (verdict == LOAD_VALUE_RESPELLED) {
        ret_value->at = ret_value->text;
        ret_value->len = strlen(ret_value->text);
    }
    return verdict;
}

bool load_value_refuse(const struct load_column *column, const struct load_value *value,
                       uint64_t line, struct load_fault *fault)
{
    return load_refuse(fault, line, value->advice, "column %.80s (%.60s): \"%s\" %s", column->name,
                       column->type, load_excerpt(value->at, value->len), value->problem);
}
