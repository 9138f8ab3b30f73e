/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_integer.h.
 */
#include "load_integer.h"

#include <stdlib.h>

#define EXACT_DIGITS   15 /* in a double */
#define ROUNDED_DIGITS 6  /* printf's %g, and a spreadsheet's general format */
#define SHOWN_DIGITS   11 /* a spreadsheet writes longer numbers with an exponent */

static enum load_verdict spell(struct load_value *value, bool is_negative, const char *digits,
                               size_t len)
{
    while (len > 1 && *digits == '0')
        digits++, len--;
    char text[sizeof value->text] = "-";
    size_t sign = is_negative && *digits != '0';
    memcpy(text + sign, digits, len);
    return load_value_spell(value, text, sign + len);
}

/* Spells d[.ddd]e[+]dd as plain digits. Refuses it if the zeros that the exponent adds may hide
 * digits that were rounded away. */
static enum load_verdict respell_exponent(const char *at, const char *end, bool is_negative,
                                          struct load_value *value)
{
    char digits[sizeof value->text] = {*at++};
    size_t n = 1, exponent = 0;
    for (at += at < end && *at == '.'; at < end && load_is_digit(*at); at++)
        digits[n++] = *at;
    if (end - at < 2 || (*at | 0x20) != 'e' || (at[1] == '+' && end - at < 3))
        return LOAD_VALUE_GOOD;
    bool is_displayed = at[0] == 'E' && at[1] == '+';
    for (at += at[1] == '+' ? 2 : 1; at < end && load_is_digit(*at) && exponent < 1000; at++)
        exponent = exponent * 10 + (size_t)(*at - '0');
    size_t whole = exponent + 1;
    if (at < end || (n > whole && strspn(digits + whole, "0") < n - whole))
        return LOAD_VALUE_GOOD;
    bool may_be_rounded = n >= ROUNDED_DIGITS || (is_displayed && (n > 1 || whole > SHOWN_DIGITS));
    if (whole > EXACT_DIGITS || (n < whole && may_be_rounded))
        return load_value_bad(value, "has an exponent, and may have lost digits",
                              "write the file again, with all digits of its integers");
    memset(digits + n, '0', n < whole ? whole - n : 0);
    return spell(value, is_negative, digits, whole);
}

enum load_verdict load_integer_respell(const struct load_notation *notation, const char *at,
                                       size_t len, struct load_value *value)
{
    const char *end = at + len, *digits = at + (*at == '-' || *at == '+'), *next = digits;
    while (next < end && load_is_digit(*next))
        next++;
    if (next == digits || len >= sizeof value->text - 1)
        return LOAD_VALUE_GOOD;
    if (next < end)
        return next == digits + 1 ? respell_exponent(digits, end, *at == '-', value)
                                  : LOAD_VALUE_GOOD;
    bool is_odd = *at == '+' || (*digits == '0' && len > 1);
    return is_odd && notation->needs_plain_digits
               ? spell(value, *at == '-', digits, (size_t)(end - digits))
               : LOAD_VALUE_GOOD;
}

bool load_integer_fits_wide(const struct load_column *column, const char *at, const char *end,
                            bool is_negative)
{
    /* 2 to the power of 128, 127, 256 and 255 */
    static const char *const limits[2][2] = {
        {"340282366920938463463374607431768211456", "170141183460469231731687303715884105728"},
        {"115792089237316195423570985008687907853269984665640564039457584007913129639936",
         "57896044618658097711785492504343953926634992332820282019728792003956564819968"}};
    const char *limit = limits[column->bits > 128][column->is_signed];
    while (at < end && *at == '0')
        at++;
    size_t len = (size_t)(end - at);
    if (len != strlen(limit))
        return len < strlen(limit);
    int order = memcmp(at, limit, len);
    return order < 0 || (order == 0 && is_negative);
}
