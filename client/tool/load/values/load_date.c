/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_date.h.
 */
#include "load_date.h"

#include "load_month.h"
#include "load_time.h"

#include <ctype.h>
#include <stdio.h>

/* Spreadsheets count days from 1900. These are the years 1982 to 2064. */
#define SERIAL_FIRST 30000U
#define SERIAL_LAST  60000U

struct check {
    const struct load_notation *notation;
    const struct load_column *column;
    const char *at, *end; /* what is not read yet */
    struct load_value *value;
};

/* A run of digits. */
struct part {
    uint64_t number;
    size_t digits;
};

static enum load_verdict bad(struct check *check, const char *problem, const char *advice)
{
    check->value->problem = problem;
    check->value->advice = advice;
    return LOAD_VALUE_BAD;
}

static enum load_verdict malformed(struct check *check)
{
    return check->column->kind == LOAD_DATE
               ? bad(check, "is not a date", "write it as 2024-01-31")
               : bad(check, "is not a date with a time",
                     check->notation->reads_freely
                         ? "write it as 2024-01-31 23:59:00"
                         : "write it as 2024-01-31 23:59:00. ClickHouse knows more spellings with "
                           "--setting date_time_input_format=best_effort");
}

static struct part read_part(struct check *check)
{
    struct part part = {0, 0};
    for (; check->at < check->end && load_is_digit(*check->at); check->at++, part.digits++)
        part.number = part.number * 10 + (uint64_t)(*check->at - '0');
    return part;
}

/* Reads one of these characters. JSON may write a slash as \/. */
static bool read_mark(struct check *check, const char *marks)
{
    const char *at = check->at;
    at += at + 1 < check->end && at[0] == '\\' && at[1] == '/';
    if (at == check->end || *at == '\0' || strchr(marks, *at) == NULL)
        return false;
    check->at = at + 1;
    return true;
}

static enum load_verdict check_day(struct check *check, uint64_t year, uint64_t month, uint64_t day)
{
    static const unsigned char days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    uint64_t whole = year * 10000 + month * 100 + day;
    bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    if (whole == 0) /* how MySQL and old ClickHouse servers write "no date" */
        return LOAD_VALUE_GOOD;
    if (month < 1 || month > 12 || day < 1 ||
        day > days[month - 1] + (month == 2 && is_leap ? 1U : 0U))
        return bad(check, "is not a day of the calendar", NULL);
    if ((whole < check->column->first_day || whole > check->column->last_day) &&
        !check->notation->may_overflow)
        return bad(check, "is out of range",
                   check->column->kind == LOAD_DATE || check->column->is_wide
                       ? "choose a wider type, or move it into the range with --setting "
                         "date_time_overflow_behavior=saturate"
                       /* That setting lets a DateTime wrap around. */
                       : "ClickHouse would store another date. Date32 and DateTime64 hold more");
    return LOAD_VALUE_GOOD;
}

/* Checks what follows the day, if load_time.h does not know it. The rest is left to ClickHouse. */
static enum load_verdict check_clock(struct check *check)
{
    bool is_strict = check->notation->is_old && !check->notation->reads_freely;
    if (check->at == check->end)
        return check->column->kind == LOAD_TIME && is_strict ? malformed(check) : LOAD_VALUE_GOOD;
    if (check->column->kind == LOAD_DATE)
        return malformed(check);
    size_t len = (size_t)(check->end - check->at);
    bool has_mark = read_mark(check, " T");
    struct part hour = read_part(check), minute = {0, 0}, second = {0, 0};
    if (read_mark(check, ":"))
        minute = read_part(check);
    if (read_mark(check, ":"))
        second = read_part(check);
    if (!has_mark || hour.digits > 2 || minute.digits == 0)
        return check->notation->reads_freely ? LOAD_VALUE_GOOD : malformed(check);
    bool is_midnight = hour.number == 24 && minute.number == 0 && second.number == 0;
    if ((hour.number > 23 && !is_midnight) || minute.number > 59 || second.number > 60)
        return bad(check, "is not a time of day", NULL);
    bool is_full = hour.digits == 2 && minute.digits == 2 && second.digits == 2;
    return is_strict && (!is_full || len != 9) ? malformed(check) : LOAD_VALUE_GOOD;
}

/* Judges a day with all that follows it. False if that has no known form, but ClickHouse may read it. */
static bool check_time(struct check *check, struct load_time time, enum load_verdict *ret_verdict)
{
    bool is_known = load_time_read_clock(check->at, check->end, &time);
    if (check_day(check, time.year, time.month, time.day))
        *ret_verdict = LOAD_VALUE_BAD;
    else if (is_known && time.month)
        *ret_verdict = load_time_send(check->notation, check->column, &time, check->value);
    else if (check->notation->reads_freely && time.month)
        return false;
    else if (time.has_clock && check->column->kind == LOAD_TIME &&
             isalpha((unsigned char)check->end[-1]) && (check->end[-1] | 0x20) != 'm') /* AM, PM */
        *ret_verdict = bad(check, "has a zone that is no offset",
                           "names have several meanings. Write Z, UTC or an offset such as +02:00");
    else
        *ret_verdict = malformed(check);
    return true;
}

static struct load_time day_of(uint64_t year, uint64_t month, uint64_t day, bool is_exotic)
{
    return (struct load_time){.year = (unsigned)year,
                              .month = (unsigned)month,
                              .day = (unsigned)day,
                              .is_exotic = is_exotic};
}

/* Checks 31/01/2024 or 01/31/2024, and spells it as 2024-01-31. */
static enum load_verdict check_year_last(struct check *check, const struct part parts[3])
{
    uint64_t first = parts[0].number, second = parts[1].number;
    enum load_date_order order = check->notation->date_order;
    check->value->is_ambiguous =
        order == LOAD_ORDER_UNKNOWN && first <= 12 && second <= 12 && first != second;
    if (check->value->is_ambiguous)
        return bad(check, "could have day and month swapped",
                   "say which comes first: --date-order dmy, or --date-order mdy");
    bool is_day_first = order == LOAD_ORDER_UNKNOWN ? first > 12 : order == LOAD_DAY_FIRST;
    uint64_t day = is_day_first ? first : second, month = is_day_first ? second : first;
    const char *rest = check->at;
    enum load_verdict verdict;
    if (check_time(check, day_of(parts[2].number, month, day, true), &verdict))
        return verdict;
    if (check->end - rest > 64)
        return malformed(check);
    if (check_day(check, parts[2].number, month, day) || check_clock(check))
        return LOAD_VALUE_BAD;
    snprintf(check->value->text, sizeof check->value->text, "%04u-%02u-%02u%.*s",
             (unsigned)parts[2].number, (unsigned)month, (unsigned)day, (int)(check->end - rest),
             rest);
    return LOAD_VALUE_RESPELLED;
}

static bool is_year(uint64_t n)
{
    return n >= 1900 && n < 2100;
}

static bool is_month_and_day(uint64_t month, uint64_t day)
{
    return month >= 1 && month <= 12 && day >= 1 && day <= 31;
}

/* True for a number like 2024, 202401, 20240131, 31012024 or 01312024. As Unix times, all would be
 * before 1972. */
static bool looks_like_day(struct part part)
{
    uint64_t n = part.number, first = n / 1000000, second = n / 10000 % 100;
    if (part.digits == 4)
        return is_year(n);
    if (part.digits == 6)
        return is_year(n / 100) && is_month_and_day(n % 100, 1);
    if (part.digits == 8 && is_year(n / 10000) && is_month_and_day(n / 100 % 100, n % 100))
        return true;
    return (part.digits == 7 || part.digits == 8) && is_year(n % 10000) &&
           (is_month_and_day(first, second) || is_month_and_day(second, first));
}

/* Checks a number alone: 20240131, a Unix time, or a count of days. */
static enum load_verdict check_count(struct check *check, struct part part, bool is_json_number)
{
    const struct load_column *column = check->column;
    bool is_date = column->kind == LOAD_DATE, is_free = check->notation->reads_freely;
    uint64_t n = part.number;
    if (!is_json_number && part.digits == 5 && n >= SERIAL_FIRST && n <= SERIAL_LAST)
        return bad(check, "looks like a spreadsheet's day number",
                   "format the cells as dates, such as 2024-01-31, and save the file again");
    if (is_json_number && is_date)
        return (n > (column->is_wide ? 120529U : 65535U) || part.digits > 6) &&
                       !check->notation->may_overflow
                   ? bad(check, "is out of range", "write it as \"2024-01-31\"")
                   : LOAD_VALUE_GOOD;
    bool is_compact = !is_json_number && part.digits == 8 && check->at == check->end;
    if (is_compact && (is_date ? !check->notation->is_old : is_free))
        return check_day(check, n / 10000, n / 100 % 100, n % 100);
    enum load_verdict verdict;
    if (is_compact && is_year(n / 10000) && is_month_and_day(n / 100 % 100, n % 100) &&
        check_time(check, day_of(n / 10000, n / 100 % 100, n % 100, true), &verdict))
        return verdict;
    if (is_date || (!is_json_number && !is_free && check->at == check->end && looks_like_day(part)))
        return malformed(check);
    if (column->is_wide || (is_free && !is_json_number && part.digits > 10))
        return LOAD_VALUE_GOOD;
    return (part.digits > 10 || n > UINT32_MAX) && !check->notation->may_overflow
               ? bad(check, "is out of range", "a Unix time in a DateTime counts seconds")
               : LOAD_VALUE_GOOD;
}

static enum load_verdict lacks_century(struct check *check)
{
    return bad(check, "has no year of four digits", "write it as 2024-01-31");
}

/* Judges a date with the name of its month. False if it is none, or as for check_time. It is always
 * spelled anew, because best_effort reads Mar-05-2026 as the 2nd of March. */
static bool check_named(struct check check, const char *begin, enum load_verdict *ret_verdict)
{
    struct load_named_day named;
    if (!load_month_read(begin, check.end, &named))
        return false;
    if (named.has_short_year) {
        *ret_verdict = lacks_century(&check);
        return true;
    }
    check.at = named.clock;
    check.end = named.clock + strlen(named.clock);
    return check_time(&check, day_of(named.year, named.month, named.day, true), ret_verdict);
}

/* Checks any other spelling, which best_effort may know. It must have a year, or ClickHouse would
 * take this year. */
static enum load_verdict check_words(struct check *check, const char *begin)
{
    bool has_letters = false;
    uint64_t year = 0;
    if (check->column->kind == LOAD_DATE || !check->notation->reads_freely)
        return malformed(check);
    for (check->at = begin; check->at < check->end;) {
        struct part part = read_part(check);
        if (year == 0 && (part.digits == 4 || part.digits == 8))
            year = part.digits == 4 ? part.number : part.number / 10000;
        if (part.digits == 0)
            has_letters = isalpha((unsigned char)*check->at++) || has_letters;
    }
    return has_letters && year ? check_day(check, year, 1, 1) : malformed(check);
}

enum load_verdict load_date_check(const struct load_notation *notation,
                                  const struct load_column *column, const char *at, size_t len,
                                  bool is_json_number, struct load_value *ret_value)
{
    struct check check = {notation, column, at, at + len, ret_value};
    enum load_verdict verdict;
    if (column->kind == LOAD_TIME &&
        load_time_is_count(at, len,
                           is_json_number && !notation->counts_seconds ? LOAD_TOKEN : LOAD_BARE))
        return load_time_check_count(notation, column, at, len, ret_value);
    if (*at == '-' && column->is_wide && len > 1 && load_is_digit(at[1])) /* before 1970 */
        return LOAD_VALUE_GOOD;
    struct part parts[3] = {read_part(&check)};
    if (parts[0].digits && (check.at == check.end || (parts[0].digits > 4 && *check.at == '.')))
        return check_count(&check, parts[0], is_json_number);
    for (size_t i = 1; i < 3 && parts[i - 1].digits && read_mark(&check, "-/."); i++)
        parts[i] = read_part(&check);
    if (parts[2].digits == 0 || parts[1].digits > 2) {
        struct load_time time = {0};
        if (check_named(check, at, &verdict))
            return verdict;
        check.at = load_time_read_day(at, check.end, &time);
        return check.at && check_time(&check, time, &verdict) ? verdict : check_words(&check, at);
    }
    if (parts[0].digits <= 2 && parts[2].digits == 4)
        return check_year_last(&check, parts);
    if (parts[0].digits != 4 || parts[2].digits > 2)
        return lacks_century(&check);
    bool is_padded = parts[1].digits == 2 && parts[2].digits == 2;
    bool is_exotic = (column->kind == LOAD_TIME && !is_padded) || at[4] == '\\';
    if (check_time(&check, day_of(parts[0].number, parts[1].number, parts[2].number, is_exotic),
                   &verdict))
        return verdict;
    if (column->kind == LOAD_TIME && !notation->reads_freely && !is_padded)
        return malformed(&check);
    if (check_day(&check, parts[0].number, parts[1].number, parts[2].number))
        return LOAD_VALUE_BAD;
    return check_clock(&check);
}
