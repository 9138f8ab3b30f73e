/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_time.h.
 */
#include "load_time.h"

#include "client/tool/tool.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define DAY_SECONDS   86400
#define SECOND_DIGITS 10U /* of a Unix time between 2001 and 2286 */
#define SCALE_MAX     9U
/* The years 1900 to 2299. ClickHouse takes a greater number for ticks of the column. */
#define FIRST_SECOND INT64_C(-2208988800)
#define END_SECOND   INT64_C(10413792000)

/* ---- reading ---- */

struct cursor {
    const char *at, *end;
};

static size_t digits_at(const struct cursor *cursor)
{
    size_t n = 0;
    while (cursor->at + n < cursor->end && load_is_digit(cursor->at[n]))
        n++;
    return n;
}

/* Reads n digits as a number. The caller has checked that they are there. */
static uint64_t take_long(struct cursor *cursor, size_t n)
{
    uint64_t number = 0;
    for (; n > 0; n--)
        number = number * 10 + (uint64_t)(*cursor->at++ - '0');
    return number;
}

static unsigned take_number(struct cursor *cursor, size_t n)
{
    return (unsigned)take_long(cursor, n);
}

static bool take_mark(struct cursor *cursor, char mark)
{
    bool is_there = cursor->at < cursor->end && *cursor->at == mark;
    cursor->at += is_there;
    return is_there;
}

/* Consumes the word if it comes next, in upper or lower case, and is not the start of a longer
 * one. */
static bool take_word(struct cursor *cursor, const char *word)
{
    size_t len = strlen(word), left = (size_t)(cursor->end - cursor->at);
    bool is_there = left >= len && (*cursor->at | 0x20) == (*word | 0x20) &&
                    strncasecmp(cursor->at, word, len) == 0 &&
                    (left == len || !isalpha((unsigned char)cursor->at[len]));
    cursor->at += is_there ? len : 0;
    return is_there;
}

/* Returns the date of a day of the year, counted from 1. A day outside the year counts into the
 * next year, or the last. */
static struct tm day_of_year(unsigned year, int day)
{
    struct tm parts = {.tm_year = (int)year - 1900, .tm_mday = day};
    timegm(&parts);
    return parts;
}

static void set_day(struct load_time *time, const struct tm *parts)
{
    time->year = (unsigned)(parts->tm_year + 1900);
    time->month = (unsigned)parts->tm_mon + 1;
    time->day = (unsigned)parts->tm_mday;
}

/* Reads the "05-3" of 2024-W05-3, and sets the day. A week belongs to the year of its Thursday, and
 * the first one has the 4th of January. */
static bool take_week(struct cursor *cursor, struct load_time *time)
{
    if (digits_at(cursor) < 2)
        return false;
    int week = (int)take_number(cursor, 2);
    take_mark(cursor, '-');
    int day = digits_at(cursor) == 1 ? (int)take_number(cursor, 1) : 0;
    int sunday = 4 - (day_of_year(time->year, 4).tm_wday + 6) % 7 - 1 + 7 * (week - 1);
    if (day < 1 || day > 7 || day_of_year(time->year, sunday + 4).tm_year + 1900 != (int)time->year)
        return false;
    struct tm parts = day_of_year(time->year, sunday + day);
    set_day(time, &parts);
    return true;
}

const char *load_time_read_day(const char *at, const char *end, struct load_time *time)
{
    struct cursor cursor = {at, end};
    size_t digits = digits_at(&cursor);
    if (digits != 4 && digits != 8)
        return NULL;
    time->year = take_number(&cursor, 4);
    time->is_exotic = true;
    if (digits == 8) {
        time->month = take_number(&cursor, 2);
        time->day = take_number(&cursor, 2);
        return cursor.at;
    }
    take_mark(&cursor, '-');
    if (take_mark(&cursor, 'W'))
        return take_week(&cursor, time) ? cursor.at : NULL;
    if (digits_at(&cursor) != 3)
        return NULL;
    struct tm parts = day_of_year(time->year, (int)take_number(&cursor, 3));
    bool is_in_year = parts.tm_year + 1900 == (int)time->year;
    set_day(time, &parts);
    return is_in_year ? cursor.at : NULL;
}

/* Reads h:mm, h:mm:ss, hh, hhmm or hhmmss. Returns the number of parts, or 0. */
static size_t take_parts(struct cursor *cursor, unsigned parts[static 3], struct load_time *time)
{
    size_t digits = digits_at(cursor), n = 0;
    if (digits == 4 || digits == 6) {
        for (; n < digits / 2; n++)
            parts[n] = take_number(cursor, 2);
        time->is_loose = true;
        return n;
    }
    do {
        digits = digits_at(cursor);
        if (digits < 1 || digits > 2)
            return 0;
        time->is_exotic |= digits == 1;
        parts[n++] = take_number(cursor, digits);
    } while (n < 3 && take_mark(cursor, ':'));
    return n;
}

/* Reads AM or PM, if there is one, and corrects the hour. False only for AM after an hour above
 * 12. */
static bool take_meridiem(struct cursor *cursor, struct load_time *time)
{
    struct cursor next = *cursor;
    if (!take_mark(&next, ' ') && next.end - next.at > 3 && memcmp(next.at, "\u202f", 3) == 0)
        next.at += 3;
    bool is_after = take_word(&next, "PM") || take_word(&next, "p.m.");
    if (!is_after && !take_word(&next, "AM") && !take_word(&next, "a.m."))
        return true;
    *cursor = next;
    time->is_exotic = true;
    if (time->hour > 12)
        return is_after;
    time->hour = time->hour % 12 + (is_after ? 12 : 0);
    return true;
}

/* True if the rest is a name that Go and Java put after an offset: " CET", " +03",
 * "[Europe/Paris]". */
static bool is_zone_name(struct cursor cursor)
{
    if (take_mark(&cursor, '['))
        return cursor.end[-1] == ']';
    if (!take_mark(&cursor, ' '))
        return false;
    if (take_mark(&cursor, '+') || take_mark(&cursor, '-'))
        return cursor.at + digits_at(&cursor) == cursor.end;
    size_t letters = 0;
    while (cursor.at + letters < cursor.end && isupper((unsigned char)cursor.at[letters]))
        letters++;
    return letters > 2 && cursor.at + letters == cursor.end;
}

/* Reads a zone such as Z, UTC, +02, -03:30 or GMT+0200. False for other names, because they may
 * have several meanings, as CST and IST have. */
static bool read_zone(struct cursor cursor, struct load_time *time)
{
    take_mark(&cursor, ' ');
    time->is_exotic |= cursor.at < cursor.end && islower((unsigned char)*cursor.at);
    bool is_named =
        take_word(&cursor, "Z") || take_word(&cursor, "UTC") || take_word(&cursor, "GMT");
    int sign = take_mark(&cursor, '+') ? 1 : take_mark(&cursor, '-') ? -1 : 0;
    unsigned parts[3] = {0};
    size_t n = sign ? take_parts(&cursor, parts, time) : 0;
    if ((sign ? n == 0 : !is_named) || parts[0] > 18 || parts[1] > 59 || parts[2] > 59)
        return false;
    time->has_zone = time->is_loose = true;
    time->offset = sign * (int)(parts[0] * 3600 + parts[1] * 60 + parts[2]);
    time->is_exotic |= (is_named && sign) || n == 3 || cursor.at < cursor.end;
    return cursor.at == cursor.end || is_zone_name(cursor);
}

bool load_time_read_clock(const char *at, const char *end, struct load_time *time)
{
    struct cursor cursor = {at, end};
    unsigned parts[3] = {0};
    if (at == end)
        return true;
    bool is_iso = take_mark(&cursor, 'T');
    if (!is_iso && !take_mark(&cursor, ' ')) {
        time->is_exotic = true;
        if (!take_mark(&cursor, 't') && !(take_mark(&cursor, ',') && take_mark(&cursor, ' ')))
            return false;
    }
    size_t n = take_parts(&cursor, parts, time);
    time->has_clock = true;
    time->hour = parts[0];
    time->minute = parts[1];
    time->second = parts[2];
    time->is_loose |= n < 3;
    if (n == 3 && (take_mark(&cursor, '.') || take_mark(&cursor, ','))) {
        time->fraction = cursor.at;
        time->fraction_len = digits_at(&cursor);
        time->is_exotic |= cursor.at[-1] == ',' || time->fraction_len == 0;
        cursor.at += time->fraction_len;
    }
    const char *clock_end = cursor.at;
    if (n == 0 || !take_meridiem(&cursor, time) || (n == 1 && !is_iso && cursor.at == clock_end))
        return false;
    return cursor.at == end || read_zone(cursor, time);
}

/* ---- spelling ---- */

struct instant {
    int64_t seconds;
    uint32_t ticks; /* of the column, after that second */
};

static uint32_t power_of_ten(size_t exponent)
{
    uint32_t power = 1;
    for (; exponent > 0; exponent--)
        power *= 10;
    return power;
}

/* Returns the fraction of a second in the column's ticks. Digits beyond the column's scale are
 * dropped, as ClickHouse drops them. */
static uint32_t ticks_of(const struct load_column *column, const char *fraction, size_t len)
{
    uint32_t ticks = 0;
    for (size_t i = 0; i < column->scale; i++)
        ticks = ticks * 10 + (i < len ? (uint32_t)(fraction[i] - '0') : 0);
    return ticks;
}

static char *put_digits(char *to, uint64_t number, size_t digits)
{
    for (size_t i = digits; i > 0; i--, number /= 10)
        to[i - 1] = (char)('0' + number % 10);
    return to + digits;
}

static char *put_part(char *to, char mark, unsigned number, size_t digits)
{
    *to = mark;
    return put_digits(to + 1, number, digits);
}

static enum load_verdict spell_text(const struct load_column *column, const struct load_time *time,
                                    uint32_t ticks, struct load_value *value)
{
    char text[40], *to = put_digits(text, time->year, 4);
    to = put_part(put_part(to, '-', time->month, 2), '-', time->day, 2);
    if (column->kind == LOAD_TIME) {
        to = put_part(to, time->has_zone ? 'T' : ' ', time->hour, 2);
        to = put_part(put_part(to, ':', time->minute, 2), ':', time->second, 2);
        to = ticks ? put_part(to, '.', ticks, column->scale) : to;
        *to = 'Z';
        to += time->has_zone;
    }
    return load_value_spell(value, text, (size_t)(to - text));
}

static enum load_verdict spell_seconds(const struct load_column *column, struct instant instant,
                                       struct load_value *value)
{
    char text[40] = "-", *to = text + (instant.seconds < 0);
    if (instant.seconds < FIRST_SECOND || instant.seconds >= END_SECOND ||
        (instant.seconds == -1 && instant.ticks)) /* ClickHouse drops the sign of -0.5 */
        return load_value_bad(value, "cannot be sent as a Unix time",
                              "write it without a zone, in that of the column");
    if (instant.seconds < 0 && instant.ticks) {
        instant.seconds++;
        instant.ticks = power_of_ten(column->scale) - instant.ticks;
    }
    uint64_t seconds = (uint64_t)imaxabs(instant.seconds);
    /* With zeros in front, a small number is not taken for a year. */
    to = put_digits(to, seconds, SECOND_DIGITS + (seconds > UINT64_C(9999999999)));
    if (column->is_wide)
        to = put_part(to, '.', instant.ticks, column->scale ? column->scale : 1);
    return load_value_spell(value, text, (size_t)(to - text));
}

static bool holds(const struct load_column *column, int64_t seconds)
{
    if (!column->is_wide)
        return seconds >= 0 && seconds <= UINT32_MAX;
    if (column->scale == SCALE_MAX && seconds >= INT64_MAX / 1000000000)
        return false;
    return column->first_day ? seconds >= FIRST_SECOND && seconds < END_SECOND
                             : seconds >= INT64_C(-62167219200) && seconds < INT64_C(253402300800);
}

/* Returns the Unix time at which the clocks of the column's zone show this time. */
static int64_t seconds_in_zone(const struct load_column *column, struct tm parts)
{
    const char *own = getenv("TZ");
    own = own ? tool_strdup(own) : NULL;
    setenv("TZ", column->zone ? column->zone : "UTC", 1);
    parts.tm_isdst = -1;
    int64_t seconds = mktime(&parts);
    if (own)
        setenv("TZ", own, 1);
    else
        unsetenv("TZ");
    return seconds;
}

static enum load_verdict refuse_mirrored(struct load_value *value)
{
    return load_value_bad(value, "is before 1970, where best_effort misreads a fraction",
                          "load it with --setting date_time_input_format=basic");
}

static enum load_verdict spell_instant(const struct load_notation *notation,
                                       const struct load_column *column, struct instant instant,
                                       struct load_value *value)
{
    if (value->form == LOAD_TOKEN)
        value->form = LOAD_QUOTED;
    if (!notation->reads_freely)
        return spell_seconds(column, instant, value);
    if (notation->mirrors_fractions && instant.seconds < 0 && instant.ticks)
        return refuse_mirrored(value);
    struct tm parts = {0};
    gmtime_r(&(time_t){(time_t)instant.seconds}, &parts);
    struct load_time time = {.hour = (unsigned)parts.tm_hour,
                             .minute = (unsigned)parts.tm_min,
                             .second = (unsigned)parts.tm_sec,
                             .has_zone = true};
    set_day(&time, &parts);
    return spell_text(column, &time, instant.ticks, value);
}

static enum load_verdict out_of_range(const struct load_column *column, struct load_value *value)
{
    return load_value_bad(value, "is out of range",
                          column->is_wide ? NULL
                                          : "ClickHouse would store another time. DateTime64 "
                                            "holds more");
}

/* Checks a time for a Date column. Drops the midnight that pandas and spreadsheets add to a date,
 * and refuses any other time of day. */
static enum load_verdict send_day(const struct load_column *column, const struct load_time *time,
                                  struct load_value *value)
{
    bool has_fraction = false;
    for (size_t i = 0; i < time->fraction_len; i++)
        has_fraction = has_fraction || time->fraction[i] != '0';
    if (time->hour || time->minute || time->second || has_fraction)
        return load_value_bad(value, "is not a date: it has a time of day",
                              "write it as 2024-01-31, or make the column a DateTime");
    return time->has_clock || time->is_exotic ? spell_text(column, time, 0, value)
                                              : LOAD_VALUE_GOOD;
}

enum load_verdict load_time_send(const struct load_notation *notation,
                                 const struct load_column *column, const struct load_time *time,
                                 struct load_value *value)
{
    bool is_midnight = time->hour == 24 && time->minute == 0 && time->second == 0;
    if ((time->hour > 23 && !is_midnight) || time->minute > 59 || time->second > 60)
        return load_value_bad(value, "is not a time of day", NULL);
    if (column->kind == LOAD_DATE)
        return send_day(column, time, value);
    bool is_loose = time->is_loose || (time->fraction && !column->is_wide) ||
                    (!time->has_clock && notation->is_old);
    bool is_good = !time->is_exotic && (!is_loose || (notation->reads_freely && !notation->is_old));
    struct instant instant = {.ticks = ticks_of(column, time->fraction, time->fraction_len)};
    if (notation->mirrors_fractions && time->year < 1970 && instant.ticks)
        return refuse_mirrored(value);
    struct tm parts = {.tm_year = (int)time->year - 1900,
                       .tm_mon = (int)time->month - 1,
                       .tm_mday = (int)time->day,
                       .tm_hour = (int)time->hour,
                       .tm_min = (int)time->minute,
                       .tm_sec = (int)time->second};
    /* Only near the ends of a DateTime does its range depend on the zone. */
    bool is_at_end = !column->is_wide && (time->year < 1970 || time->year > 2105);
    if (!time->has_zone && is_at_end && !notation->may_overflow &&
        !holds(column, seconds_in_zone(column, parts)))
        return out_of_range(column, value);
    if (!time->has_zone)
        return is_good ? LOAD_VALUE_GOOD : spell_text(column, time, instant.ticks, value);
    instant.seconds = timegm(&parts) - time->offset;
    if (!holds(column, instant.seconds) && !(is_good && notation->may_overflow))
        return out_of_range(column, value);
    return is_good ? LOAD_VALUE_GOOD : spell_instant(notation, column, instant, value);
}

/* ---- numbers ---- */

bool load_time_is_count(const char *at, size_t len, enum load_form form)
{
    struct cursor cursor = {at, at + len};
    bool is_negative = take_mark(&cursor, '-');
    size_t digits = digits_at(&cursor);
    cursor.at += digits;
    bool has_fraction = take_mark(&cursor, '.');
    cursor.at += digits_at(&cursor);
    /* Shorter ones may be days; and without quotes, ClickHouse takes an integer for ticks. */
    return cursor.at == cursor.end && digits >= (is_negative ? 1 : SECOND_DIGITS - 1) &&
           (form != LOAD_TOKEN || has_fraction);
}

/* Reads 202401312359, perhaps with seconds, or with milliseconds too. False if it is no such
 * time. */
static bool read_compact(struct cursor cursor, size_t digits, struct load_time *time)
{
    if (digits != 12 && digits != 14 && digits != 17)
        return false;
    *time = (struct load_time){.has_clock = true, .is_exotic = true};
    time->year = take_number(&cursor, 4);
    unsigned *parts[] = {&time->month, &time->day, &time->hour, &time->minute, &time->second};
    for (size_t i = 0; i < (digits == 12 ? 4 : 5); i++)
        *parts[i] = take_number(&cursor, 2);
    take_mark(&cursor, '.');
    time->fraction = cursor.at;
    time->fraction_len = digits_at(&cursor);
    struct tm day = {.tm_year = (int)time->year - 1900,
                     .tm_mon = (int)time->month - 1,
                     .tm_mday = (int)time->day};
    timegm(&day);
    return time->year >= 1900 && time->year < 2300 && day.tm_mon + 1 == (int)time->month &&
           day.tm_mday == (int)time->day && time->hour < 24 && time->minute < 60 &&
           time->second < 60;
}

/* Returns how many digits of a Unix time come after the second; -1 if several units are
 * plausible. */
static int unit_of(const struct load_column *column, struct cursor cursor, size_t digits)
{
    if (digits <= SECOND_DIGITS ||
        (digits == SECOND_DIGITS + 1 && column->is_wide && column->scale != 1 &&
         (int64_t)take_long(&cursor, digits) < END_SECOND))
        return 0;
    if (digits <= SECOND_DIGITS + SCALE_MAX && (digits - SECOND_DIGITS) % 3 == 0)
        return (int)(digits - SECOND_DIGITS);
    bool is_own =
        digits + 2 >= SECOND_DIGITS + column->scale && digits <= SECOND_DIGITS + column->scale;
    return is_own ? (int)column->scale : -1;
}

static enum load_verdict doubt_unit(struct load_value *value)
{
    value->is_ambiguous = true;
    return load_value_bad(value, "could be a time in several units",
                          "write it as 2024-01-31 23:59:00, or as seconds with a fraction");
}

enum load_verdict load_time_check_count(const struct load_notation *notation,
                                        const struct load_column *column, const char *at,
                                        size_t len, struct load_value *value)
{
    struct cursor cursor = {at, at + len};
    struct load_time time;
    bool is_negative = take_mark(&cursor, '-');
    size_t digits = digits_at(&cursor);
    int unit = unit_of(column, cursor, digits);
    if (!is_negative && read_compact(cursor, digits, &time)) {
        /* Milliseconds of 1976 may look like a day. If they are a midnight, they are what they are. */
        struct cursor number = cursor;
        bool is_own = unit > 0 && digits >= SECOND_DIGITS - 1 + (size_t)unit;
        if (is_own && take_long(&number, digits - (size_t)unit) % DAY_SECONDS != 0)
            return doubt_unit(value);
        uint32_t day = time.year * 10000 + time.month * 100 + time.day;
        if (!is_own && (day < column->first_day || day > column->last_day))
            return out_of_range(column, value);
        value->is_mended = !is_own && !notation->reads_freely;
        if (!is_own)
            return load_time_send(notation, column, &time, value);
    }
    if (unit < 0)
        return digits > SECOND_DIGITS + SCALE_MAX ? out_of_range(column, value) : doubt_unit(value);
    struct instant instant = {.seconds = (int64_t)take_long(&cursor, digits - (size_t)unit)};
    char fraction[SCALE_MAX];
    size_t n = 0;
    for (; cursor.at < cursor.end && n < SCALE_MAX; cursor.at++)
        if (*cursor.at != '.')
            fraction[n++] = *cursor.at;
    instant.ticks = ticks_of(column, fraction, n);
    if (is_negative) {
        instant.seconds = -instant.seconds - (instant.ticks > 0);
        instant.ticks = instant.ticks ? power_of_ten(column->scale) - instant.ticks : 0;
    }
    if (!holds(column, instant.seconds))
        return notation->may_overflow ? LOAD_VALUE_GOOD : out_of_range(column, value);
    bool is_usual = digits == len && digits == SECOND_DIGITS + (size_t)unit;
    bool is_read = unit == 0
                       ? !(notation->is_old && notation->reads_freely)
                       : (unsigned)unit == column->scale && (unit == 3 || !notation->reads_freely);
    if (is_usual && is_read && (unit == 0 || value->form != LOAD_TOKEN))
        return LOAD_VALUE_GOOD;
    value->is_mended = unit && (value->form == LOAD_TOKEN ||
                                ((unsigned)unit != column->scale && !notation->reads_freely));
    return spell_instant(notation, column, instant, value);
}
