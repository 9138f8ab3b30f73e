/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_extreme.h. Each judge returns NULL, or what is wrong.
 */
#include "load_extreme.h"

#include "client/tool/load/values/load_gap.h"
#include "client/tool/load/values/load_stamp.h"
#include "client/tool/load/values/load_time.h"
#include "client/tool/tool.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <time.h>

#define DAY_SECONDS    86400
#define WORD_BYTES_MAX 8U /* NA, null, unknown: these are meant as NULL */

static const char *judge_integer(const struct load_column *column,
                                 const struct load_extreme *extreme)
{
    if (column->bits == 0 || column->bits > 64)
        return NULL;
    long double value = extreme->value;
    long double most = (long double)(UINT64_MAX >> (64 - column->bits + column->is_signed));
    if (value > most || value < (column->is_signed ? -most - 1 : 0))
        return "is out of range";
    value = value < 0 ? -value : value;
    return value > (long double)(uint64_t)value && !extreme->is_rounded ? "is not a whole number"
                                                                        : NULL;
}

/* Judges a number for a Decimal column. ClickHouse cuts off the digits that the column lacks. It
 * multiplies a float in the float's own precision, so even 19.99 becomes 19.98. */
static const char *judge_decimal(const struct load_column *column,
                                 const struct load_extreme *extreme)
{
    long double value = fabsl(extreme->value), unit = 1, slack = 0;
    for (unsigned i = 0; i < column->scale; i++)
        unit *= 10;
    long double product = value * unit, limit = 0x1p56L;
    if (extreme->float_bytes == sizeof(float)) {
        product = (float)value * (float)unit;
        limit = 0x1p24L;
    } else if (extreme->float_bytes) {
        product = (double)value * (double)unit;
        limit = 0x1p53L;
    } else {
        slack = product * 0x1p-61L; /* the error of our own arithmetic */
    }
    if (!(product < limit)) /* we have fewer digits than the column */
        return NULL;
    product += slack;
    if (product - (long double)(uint64_t)product < 0.5L)
        return NULL;
    return extreme->float_bytes ? "is a float, whose last digit ClickHouse would lower"
                                : "has more digits than the column, and would not be rounded";
}

static bool is_narrow_float(const struct load_column *column)
{
    return column->kind == LOAD_REAL && !column->is_decimal && !strstr(column->type, "Float64");
}

static const char *judge_time(const struct load_column *column, long double seconds,
                              const char **shown)
{
    struct tm day;
    if (seconds < -1e15L || seconds > 1e15L || !gmtime_r(&(time_t){(time_t)seconds}, &day))
        return "is out of range";
    int64_t whole =
        (day.tm_year + INT64_C(1900)) * 10000 + (day.tm_mon + 1) * INT64_C(100) + day.tm_mday;
    bool is_narrow = column->kind == LOAD_TIME && !column->is_wide;
    if (is_narrow ? seconds >= 0 && seconds < 0x1p32L
                  : whole >= column->first_day && whole <= column->last_day)
        return NULL;
    *shown = tool_printf("%04d-%02d-%02d", day.tm_year + 1900, day.tm_mon + 1, day.tm_mday);
    return "is out of range";
}

/* Judges a plain number for a date: days, or a Unix time in seconds, also for a DateTime64. */
static const char *judge_count(const struct load_column *column, long double count)
{
    struct load_column narrow = *column;
    struct load_value value;
    const char *shown;
    if (column->kind == LOAD_DATE && count >= 1e8L && count < 0x1p32L)
        return NULL;
    if (column->is_wide && (count < 1e7L || count >= 1e8L)) /* unless it may be 20240131 */
        return judge_time(column,
                          column->kind == LOAD_DATE && count < 1e6L ? count * DAY_SECONDS : count,
                          &shown)
                   ? (column->kind == LOAD_DATE
                          ? "is out of range"
                          : "is out of range: ClickHouse takes it for seconds")
                   : NULL;
    if (count < 0 || count >= 0x1p32L)
        return "is out of range";
    char text[16];
    int len = snprintf(text, sizeof text, "%" PRIu32, (uint32_t)count);
    narrow.is_wide = false;
    enum load_verdict verdict = load_stamp_check(&(struct load_notation){0}, &narrow, text,
                                                 (size_t)len, LOAD_TOKEN, &value);
    return verdict == LOAD_VALUE_BAD ? value.problem : NULL;
}

static const char *judge_label(const struct load_column *column, long double number)
{
    return number >= INT16_MIN && number <= INT16_MAX && load_type_has_number(column, (long)number)
               ? NULL
               : "is none of the Enum's values";
}

/* True if the user's setting says what becomes of a date that is out of range. "throw" does not
 * count, because ClickHouse's reader of Parquet ignores it. */
static bool may_overflow(const struct load_table *table)
{
    const char *given = load_table_given(table, "date_time_overflow_behavior");
    return given && strcmp(given, "throw") != 0;
}

/* Judges text that ClickHouse will cast to the column's type. In a Nullable column, what it cannot
 * read becomes NULL. */
static const char *judge_text(const struct load_table *table, const struct load_column *column,
                              const char *at, size_t len)
{
    const struct load_notation notation = {.may_overflow = may_overflow(table), .sent_null = ""};
    struct load_value value;
    bool is_word = len <= WORD_BYTES_MAX;
    for (size_t i = 0; i < len; i++)
        is_word = is_word && !load_is_digit(at[i]);
    if (!load_kind_is_telling(column->kind) || (is_word && (column->is_nullable || len == 0)))
        return NULL;
    if (column->kind == LOAD_DATE && len > 10 && (at[10] == ' ' || at[10] == 'T'))
        len = 10;
    enum load_verdict verdict = load_value_check(&notation, column, at, len, LOAD_QUOTED, &value);
    if (verdict != LOAD_VALUE_RESPELLED)
        return verdict == LOAD_VALUE_BAD ? value.problem : NULL;
    if (column->is_decimal && memchr(at, ' ', len) == NULL)
        return "has more digits than the column, and would not be rounded";
    bool is_count = column->kind == LOAD_TIME && load_time_is_count(at, len, LOAD_QUOTED);
    bool is_zero = load_gap_of(&notation, column, at, len, LOAD_QUOTED) == LOAD_GAP_ZERO;
    return (is_count && !value.is_mended) || (is_zero && !column->is_nullable)
               ? NULL
               : "is text that ClickHouse does not convert in Parquet";
}

static const char *judge_number(const struct load_table *table, const struct load_column *column,
                                enum load_field_kind kind, const struct load_extreme *extreme,
                                const char **shown)
{
    long double value = extreme->value;
    if (column->kind == LOAD_INTEGER && kind == LOAD_FIELD_NUMBER)
        return judge_integer(column, extreme);
    if (column->is_decimal && kind == LOAD_FIELD_NUMBER)
        return judge_decimal(column, extreme);
    if (is_narrow_float(column))
        return isfinite(value) && isinf((float)value) ? "is out of range" : NULL;
    if (column->kind == LOAD_ENUM && kind == LOAD_FIELD_NUMBER)
        return judge_label(column, value);
    if ((column->kind != LOAD_DATE && column->kind != LOAD_TIME) || may_overflow(table))
        return NULL;
    return kind == LOAD_FIELD_NUMBER
               ? judge_count(column, value)
               : judge_time(column, kind == LOAD_FIELD_DATE ? value * DAY_SECONDS : value, shown);
}

bool load_extreme_check(const struct load_table *table, const struct load_column *column,
                        enum load_field_kind kind, const struct load_extreme *extreme,
                        struct load_flaw *ret_flaw)
{
    struct load_flaw flaw = {
        .advice = "ClickHouse would store another value. Mend it, or change the column's type"};
    long double value = extreme->value;
    if (extreme->is_null) {
        flaw = (struct load_flaw){"NULL", NULL, "fill it in, or make the column Nullable"};
        if (column->lacks_zero && !column->has_default)
            flaw.problem = "is no value, and the Enum has none for that";
    } else if (extreme->text) {
        flaw.problem = judge_text(table, column, extreme->text, extreme->text_len);
        flaw.advice = "mend it, and write the column with a type of its own instead of text";
        if (flaw.problem)
            flaw.shown = tool_printf("\"%s\"", load_excerpt(extreme->text, extreme->text_len));
    } else {
        flaw.problem = judge_number(table, column, kind, extreme, &flaw.shown);
        if (column->is_decimal)
            flaw.advice =
                "write the column as a decimal of the table's scale, or load CSV, which is rounded";
    }
    if (flaw.problem == NULL)
        return true;
    bool is_long = (value >= 1e15L && value < 1e20L) || (value <= -1e15L && value > -1e20L);
    flaw.shown = flaw.shown ? flaw.shown
                            : tool_printf("%.*Lg",
                                          is_long                                 ? 20
                                          : extreme->float_bytes == sizeof(float) ? 7
                                                                                  : 15,
                                          value);
    *ret_flaw = flaw;
    return false;
}

bool load_extreme_has_holes(const struct load_column *column, const struct load_field *field,
                            bool has_extremes)
{
    if (field->kind == LOAD_FIELD_TEXT)
        return load_kind_is_telling(column->kind);
    if (!has_extremes && field->kind != LOAD_FIELD_OTHER &&
        (column->kind == LOAD_INTEGER || column->kind == LOAD_DATE || column->kind == LOAD_TIME ||
         is_narrow_float(column)))
        return true;
    return field->kind == LOAD_FIELD_NUMBER &&
           (column->kind == LOAD_ENUM ||
            (column->is_decimal && (field->is_float || field->scale > column->scale)) ||
            (column->kind == LOAD_INTEGER && (field->is_float || field->scale)));
}
