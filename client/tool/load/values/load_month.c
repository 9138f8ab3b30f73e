/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_month.h. The text is copied, so that a NUL ends it.
 */
#include "load_month.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define DIGITS      "0123456789"
#define TEXT_MAX    96
#define YEAR_DIGITS 4U

static const char *const months[] = {"January",  "February", "March",  "April",     "May",
                                     "June",     "July",     "August", "September", "October",
                                     "November", "December", NULL};
static const char *const weekdays[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                       "Friday", "Saturday", "Sunday",    NULL};
static const char *const ordinals[] = {"st", "nd", "rd", "th", NULL};

/* A run of digits. */
struct number {
    unsigned value;
    size_t digits;
};

/* Takes one of the names, or at least its first three letters. Returns its place from 1, or 0. */
static unsigned take_name(const char **at, const char *const *names)
{
    size_t len = 0;
    while (isalpha((unsigned char)(*at)[len]))
        len++;
    for (unsigned i = 0; names[i]; i++)
        if ((len >= 3 || len == strlen(names[i])) && strncasecmp(*at, names[i], len) == 0) {
            *at += len;
            return i + 1;
        }
    return 0;
}

static struct number take_number(const char **at)
{
    struct number number = {0, 0};
    for (; isdigit((unsigned char)**at); ++*at, number.digits++)
        number.value = number.value * 10 + (unsigned)(**at - '0');
    return number;
}

static bool take_text(const char **at, const char *text)
{
    bool is_there = strncmp(*at, text, strlen(text)) == 0;
    *at += is_there ? strlen(text) : 0;
    return is_there;
}

/* Passes over what stands between two parts of a date. JSON may write a slash as \/. */
static void skip_marks(const char **at)
{
    take_text(at, ".");
    if (take_text(at, "-") || take_text(at, "/") || take_text(at, "\\/"))
        return;
    take_text(at, ",");
    *at += strspn(*at, " ");
}

/* Moves the year that follows the time of day, as in "10:05:00 UTC 2026", out of the text. */
static struct number cut_year(char *clock)
{
    for (char *space = clock; (space = strchr(space, ' ')) != NULL; space++) {
        const char *after = space + 1;
        struct number year = take_number(&after);
        if (year.digits == YEAR_DIGITS && (*after == '\0' || *after == ' ')) {
            memmove(space, after, strlen(after) + 1);
            return year;
        }
    }
    return (struct number){0, 0};
}

/* Respells Oracle's 10.05.00 and SQL Server's 10:05:00:500. */
static void mend_clock(char *clock)
{
    char *at = clock + strspn(clock, DIGITS);
    if ((at[0] != '.' && at[0] != ':') || strspn(at + 1, DIGITS) != 2 || at[3] != at[0] ||
        strspn(at + 4, DIGITS) != 2)
        return;
    at[0] = at[3] = ':';
    if (at[6] == ':' && strspn(at + 7, DIGITS) >= 3)
        at[6] = '.';
}

/* Keeps what follows the date, with one space before it. False if it is too long, or touches the date. */
static bool keep_clock(const char *at, struct load_named_day *day)
{
    const char *begin = at;
    if (*at == '\0')
        return true;
    if (!take_text(&at, ":") && !take_text(&at, "T")) {
        take_text(&at, ",");
        at += strspn(at, " ");
        take_text(&at, "at ");
    }
    if (at == begin || strlen(at) + 1 >= sizeof day->clock)
        return false;
    snprintf(day->clock, sizeof day->clock, " %s", at);
    mend_clock(day->clock + 1);
    return true;
}

bool load_month_read(const char *at, const char *end, struct load_named_day *ret_day)
{
    char text[TEXT_MAX];
    if (end - at >= TEXT_MAX)
        return false;
    *(char *)mempcpy(text, at, (size_t)(end - at)) = '\0';
    at = text;
    if (take_name(&at, weekdays))
        skip_marks(&at);

    /* The month stands before two numbers, or between them. */
    struct load_named_day day = {.month = take_name(&at, months)};
    bool is_month_first = day.month != 0;
    if (is_month_first)
        skip_marks(&at);
    struct number first = take_number(&at);
    take_name(&at, ordinals);
    skip_marks(&at);
    if (!is_month_first) {
        day.month = take_name(&at, months);
        skip_marks(&at);
    }
    const char *rest = at;
    struct number second = take_number(&at);
    if (day.month == 0 || first.digits == 0 || second.digits == 0)
        return false;

    bool is_year_late = is_month_first && second.digits <= 2 && *at == ':';
    if (!keep_clock(is_year_late ? rest - 1 : at, &day))
        return false;
    if (is_year_late)
        second = cut_year(day.clock);
    bool is_year_first = !is_month_first && first.digits == YEAR_DIGITS;
    struct number year = is_year_first ? first : second, of_month = is_year_first ? second : first;
    if (of_month.digits > 2 || (year.digits != 2 && year.digits != YEAR_DIGITS))
        return false;
    day.year = year.value;
    day.day = of_month.value;
    day.has_short_year = year.digits == 2;
    *ret_day = day;
    return true;
}
