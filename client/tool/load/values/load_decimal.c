/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_decimal.h.
 */
#include "load_decimal.h"

#define DIGITS_MAX   76     /* of the widest Decimal. ClickHouse refuses more */
#define EXPONENT_MAX 100000 /* any greater one has the same effect */

/* Reads what follows the e of an exponent. */
static long exponent_of(const char *at, const char *end)
{
    long exponent = 0, sign = *at == '-' ? -1 : 1;
    for (at += !load_is_digit(*at); at < end && exponent < EXPONENT_MAX; at++)
        exponent = exponent * 10 + (*at - '0');
    return sign * exponent;
}

bool load_decimal_round(const struct load_column *column, const char *at, size_t len,
                        struct load_value *value)
{
    const char *end = at + len, *sign = *at == '-' ? "-" : "";
    char digits[DIGITS_MAX + 2] =
        "0";               /* room for a carry, then those from the first that is no 0 */
    long n = 0, whole = 0; /* whole: how many of them stand before the point */
    bool is_fraction = false;
    for (at += *at == '-' || *at == '+'; at < end && (*at | 0x20) != 'e'; at++) {
        if (*at == '.') {
            is_fraction = true;
        } else if (n == 0 && *at == '0') {
            whole -= is_fraction;
        } else {
            whole += !is_fraction;
            if (n <= DIGITS_MAX)
                digits[++n] = *at;
        }
    }
    long kept = whole + (at < end ? exponent_of(at + 1, end) : 0) + (long)column->scale;
    if (kept < 0 || kept >= n || digits[kept + 1] < '5')
        return false;
    long last = kept;
    for (; digits[last] == '9'; last--)
        digits[last] = '0';
    digits[last]++;

    /* These digits count in the column's unit. Zeros in front give them one before the point. */
    const char *first = digits + (last > 0);
    long count = digits + kept + 1 - first, scale = (long)column->scale;
    char *to = stpcpy(value->text, sign);
    for (long place = count > scale ? count : scale + 1; place > 0; place--) {
        if (place == scale)
            *to++ = '.';
        *to++ = (char)(place > count ? '0' : first[count - place]);
    }
    *to = '\0';
    return true;
}
