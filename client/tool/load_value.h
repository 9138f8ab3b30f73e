/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that ClickHouse will read a number or a date as it was meant.
 *
 * ClickHouse stores 4294967297 in a UInt32 as 1, and 2024-25-11 as 1970-01-01. Such values are
 * refused. ClickHouse still parses all others; at most their spelling changes, as from 12,5 to 12.5.
 */
#ifndef CHXA_TOOL_LOAD_VALUE_H
#define CHXA_TOOL_LOAD_VALUE_H

#include "load_bytes.h"
#include "load_table.h"

#include <endian.h>

/* How the values of a file are written. */
struct load_notation {
    bool decimal_comma;
    enum load_date_order date_order;
    bool is_old;       /* as in struct load_table */
    bool reads_freely; /* date_time_input_format is best_effort or best_effort_us */
    bool may_overflow; /* the user's setting says what becomes of a date that is out of range */
    const char *null;  /* the user's text for NULL; or NULL */
    /* CSV and TSV, in a Nullable column */
    const char *sent_null; /* what to send for the word NULL; or NULL */
    bool empty_is_null;    /* and for an empty value */
};

enum load_verdict { LOAD_VALUE_GOOD, LOAD_VALUE_RESPELLED, LOAD_VALUE_BAD };

struct load_value {
    char text[128];               /* RESPELLED: what to send instead */
    const char *problem, *advice; /* BAD: "is out of range"; advice may be NULL */
    bool is_ambiguous;            /* BAD: only for want of an option, so its row is not skipped */
};

/* is_json_number: the value has no quotes in JSON, where a number may stand for a date. */
enum load_verdict load_value_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   bool is_json_number, struct load_value *ret_value);
/* Reports a BAD value. Returns false. */
bool load_value_refuse(const struct load_column *column, const char *at, size_t len,
                       const struct load_value *value, uint64_t line, struct load_fault *fault);

/* ---- the common case, inline: true means GOOD, false means "ask load_value_check" ---- */

static inline unsigned load_two_digits(const char *at)
{
    return (unsigned)(at[0] - '0') * 10 + (unsigned)(at[1] - '0');
}

/* The digits are in their places already. */
static inline bool load_day_is_plain(const char *at)
{
    static const unsigned char days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    uint32_t year;
    memcpy(&year, at, sizeof year);
    year = be32toh(year); /* sorts like its text */
    unsigned month = load_two_digits(at + 5) - 1, day = load_two_digits(at + 8) - 1;
    return at[4] == '-' && at[7] == '-' && year >= 0x31393730 /* "1970" */ &&
           year <= 0x32313035 /* "2105" */ && month < 12 && day < days[month];
}

/* `kind` is the column's. The text must be sealed (load_bytes.h). */
static inline __attribute__((always_inline)) bool
load_kind_is_plain(enum load_kind kind, const struct load_notation *notation,
                   const struct load_column *column, const char *at, size_t len)
{
    if (kind <= LOAD_BYTES)
        return true;
    if (kind == LOAD_DATE && len == 10) /* 2024-01-31 */
        return load_non_digits(at, 10) == 0x90 && load_day_is_plain(at);
    if (len - 1 >= 31)
        return len == 0 && !notation->is_old && !(notation->empty_is_null && column->is_nullable);
    uint32_t others = load_non_digits(at, len);
    uint32_t minus = (uint32_t)(*at == '-') & (uint32_t)(len > 1);
    switch (kind) {
    case LOAD_INTEGER:
        len -= minus;
        return others == (minus & column->is_signed) &&
               (len < column->most_digits ||
                (len == column->most_digits && at[minus] < column->most[0]) ||
                (len == column->most_digits && memcmp(at + minus, column->most, len) <= 0));
    case LOAD_REAL: /* at most one point, and not at the end */
        others &= ~minus;
        return others == 0 || ((others & (others - 1)) == 0 && others >> (len - 1) == 0 &&
                               at[__builtin_ctz(others)] == '.' && !notation->decimal_comma);
    case LOAD_TIME: /* 2024-01-31 23:59:59, and perhaps a fraction or a zone */
        if (len > 19 ? notation->is_old || (others & 0xfffff) != 0x92490 || at[len - 1] <= ' '
                     : len < 19 || others != 0x12490)
            return false;
        return load_day_is_plain(at) && (at[10] == ' ' || at[10] == 'T') && at[13] == ':' &&
               at[16] == ':' && load_two_digits(at + 11) < 24 && at[14] < '6' && at[17] < '6';
    default:
        return false;
    }
}

static inline bool load_value_is_plain(const struct load_notation *notation,
                                       const struct load_column *column, const char *at, size_t len)
{
    return load_kind_is_plain(column->kind, notation, column, at, len);
}

#endif
