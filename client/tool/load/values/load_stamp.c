/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_stamp.h.
 */
#include "load_stamp.h"

#define DAY_SECONDS  86400U
#define YEAR_SECONDS 31556952U /* on average */

/* True if the digits begin like 20240131. */
static bool begins_with_day(const char *at)
{
    unsigned century = load_two_digits(at);
    return (century == 19 || century == 20) && load_two_digits(at + 4) - 1 < 12 &&
           load_two_digits(at + 6) - 1 < 31;
}

static const char *doubt_ticks(const struct load_notation *notation,
                               const struct load_column *column, uint64_t n, size_t digits)
{
    unsigned scale = column->scale;
    uint64_t second = 1;
    for (unsigned i = 0; i < scale; i++)
        second *= 10;
    if (1970 + n / second / YEAR_SECONDS > column->last_day / 10000 && !notation->may_overflow)
        return "is out of range in the column's unit";
    /* Today has 10 digits in seconds, 13 in milliseconds, 16 in microseconds. A midnight in early
     * 1970 is rather somebody's birthday. */
    bool is_coarser = digits >= 9 && digits % 3 != 2 && digits < 9 + scale;
    return is_coarser && n % (DAY_SECONDS * second) != 0
               ? "would be in 1970: the column counts in a finer unit"
               : NULL;
}

/* Returns why a number for a date or a time was probably meant in another way, or NULL. */
static const char *doubt(const struct load_notation *notation, const struct load_column *column,
                         const char *at, size_t len)
{
    uint64_t n = 0;
    size_t digits = 0;
    for (; digits < len && digits < 19 && load_is_digit(at[digits]); digits++)
        n = n * 10 + (uint64_t)(at[digits] - '0');
    if (digits == 5 && n >= 30000 && n <= 60000) /* the years 1982 to 2064 */
        return "looks like a spreadsheet's day number";
    if (column->kind != LOAD_TIME || digits < len)
        return NULL;
    bool is_compact = digits == 8 || (digits == 14 && column->scale < 5);
    if (is_compact && begins_with_day(at))
        return "looks like a date, but would be read as a Unix time";
    return column->is_wide && !notation->counts_seconds ? doubt_ticks(notation, column, n, digits)
                                                        : NULL;
}

enum load_verdict load_stamp_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   enum load_form form, struct load_value *ret_value)
{
    bool is_stamp = form == LOAD_TOKEN && (column->kind == LOAD_DATE || column->kind == LOAD_TIME);
    const char *problem = is_stamp ? doubt(notation, column, at, len) : NULL;
    if (problem == NULL)
        return load_value_check(notation, column, at, len, form, ret_value);
    ret_value->at = at;
    ret_value->len = len;
    ret_value->is_ambiguous = true;
    ret_value->problem = problem;
    ret_value->advice = "write it as text, such as \"2024-01-31\" or \"2024-01-31 23:59:00\". If "
                        "the number is meant so, say --as-is";
    return LOAD_VALUE_BAD;
}
