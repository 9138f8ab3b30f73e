/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that ClickHouse will read a value as it was meant.
 *
 * ClickHouse stores 4294967297 in a UInt32 as 1, and 2024-25-11 as 1970-01-01. Such values are
 * refused. ClickHouse still parses all others; at most their spelling changes, as from 12,5 to 12.5,
 * or a decimal is rounded.
 */
#ifndef CHXA_TOOL_LOAD_VALUE_H
#define CHXA_TOOL_LOAD_VALUE_H

#include "client/tool/load/input/load_bytes.h"
#include "load_type.h"

#include <endian.h>

enum load_syntax { LOAD_IN_CSV, LOAD_IN_TSV, LOAD_IN_JSON, LOAD_IN_BRACKETS };

enum load_form {
    LOAD_BARE,  /* a field of CSV or TSV, without quotes */
    LOAD_TOKEN, /* without quotes in JSON or in brackets, where a number may stand for a date */
    LOAD_QUOTED
};

/* How the values of a file are written, and how ClickHouse reads them. */
struct load_notation {
    enum load_syntax syntax;
    bool decimal_comma;
    enum load_date_order date_order;
    bool is_old;            /* as in struct load_table */
    bool mirrors_fractions; /* likewise */
    bool reads_freely;      /* date_time_input_format is best_effort or best_effort_us */
    bool may_overflow;   /* the user's setting says what becomes of a date that is out of range */
    bool counts_seconds; /* ClickHouse takes a token for seconds, not for a DateTime64's ticks */
    bool needs_plain_digits; /* ClickHouse refuses 007 and +7 */
    /* gaps */
    const char *null;      /* the user's text for NULL; or NULL */
    const char *sent_null; /* ClickHouse's; or NULL */
    bool reads_empty;      /* ClickHouse takes an empty field for NULL, or for the default */
    bool reads_null;       /* and NULL for the default, if the column is not Nullable */
    bool ignores_defaults; /* by the user's setting, an empty field is not the default */
};

enum load_verdict { LOAD_VALUE_GOOD, LOAD_VALUE_RESPELLED, LOAD_VALUE_BAD };

struct load_value {
    const char *at; /* RESPELLED: what to send instead. BAD: the value, or its part that is bad */
    size_t len;
    enum load_form form;          /* RESPELLED: how to send it */
    char text[128];               /* room for a spelling */
    const char *problem, *advice; /* BAD: "is out of range"; advice may be NULL */
    bool is_ambiguous;            /* BAD: only for want of an option, so its row is not skipped */
    bool is_mended;               /* RESPELLED: ClickHouse would misread this Unix time */
};

/* Returns whether a value is good, must be spelled anew, or is bad, with the details in *ret_value.
 * The parts of a nested value are left to load_nested.h. */
enum load_verdict load_value_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   enum load_form form, struct load_value *ret_value);
/* Reports a BAD value. Returns false. */
bool load_value_refuse(const struct load_column *column, const struct load_value *value,
                       uint64_t line, struct load_fault *fault);

static inline enum load_verdict load_value_bad(struct load_value *value, const char *problem,
                                               const char *advice)
{
    value->problem = problem;
    value->advice = advice;
    return LOAD_VALUE_BAD;
}

/* Copies the text, which must fit, into value->text. Returns RESPELLED. */
static inline enum load_verdict load_value_spell(struct load_value *value, const char *text,
                                                 size_t len)
{
    *(char *)mempcpy(value->text, text, len) = '\0';
    return LOAD_VALUE_RESPELLED;
}

/* ---- the common case, inline: true means GOOD, false means "ask load_value_check" ---- */

static inline unsigned load_two_digits(const char *at)
{
    return (unsigned)(at[0] - '0') * 10 + (unsigned)(at[1] - '0');
}

/* True for a day such as 2024-01-31 from 1970 to 2105, except February 29. The caller has checked
 * that the digits are in their places. */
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

/* True if these 36 bytes are hexadecimal digits, with hyphens in their places. */
static inline bool load_uuid_is_plain(const char *at)
{
    static const char hyphens[] =
        "\0\0\0\0\0\0\0\0-\0\0\0\0-\0\0\0\0-\0\0\0\0-\0\0\0\0\0\0\0\0\0\0\0";
    unsigned char wrong = 0;
    for (size_t from = 0; from <= 20; from += 10) /* runs of 16 become vector instructions */
        for (size_t i = 0; i < 16; i++) {
            unsigned char c = (unsigned char)at[from + i], mark = (unsigned char)hyphens[from + i];
            unsigned char is_hex = (unsigned char)(((unsigned char)(c - '0') < 10) |
                                                   ((unsigned char)((c | 0x20) - 'a') < 6));
            wrong |= (unsigned char)(((mark != 0) & (c != mark)) | ((mark == 0) & !is_hex));
        }
    return wrong == 0;
}

/* True if ClickHouse reads what follows the second: a fraction, then Z or an offset such as +02:00.
 * Bit i of `others` is set if byte i is no digit. */
static inline bool load_time_end_is_plain(const struct load_notation *notation,
                                          const struct load_column *column, const char *at,
                                          size_t len, uint64_t others)
{
    bool is_free = notation->reads_freely && !notation->is_old;
    size_t zone =
        *at == '.' ? (size_t)__builtin_ctzll((others & ~UINT64_C(1)) | UINT64_C(1) << len) : 0;
    if (zone == len || zone == 1)
        return zone > 1 && (is_free || column->is_wide);
    const char *from = at + zone;
    size_t left = len - zone;
    if (!is_free || left == 1 || left == 4)
        return is_free && memcmp(from, left == 1 ? "Z" : " UTC", left) == 0;
    bool is_offset = left == 6 ? others >> zone == 0x09 && from[3] == ':'
                               : (left == 3 || left == 5) && others >> zone == 0x01;
    return is_offset && (*from == '+' || *from == '-') && load_two_digits(from + 1) < 15 &&
           from[left - 2] < '6' && memcmp(at - 19, "1970", 4) != 0;
}

/* True for Unix seconds in a DateTime, or milliseconds in a DateTime64(3), from 2001 to 2096. */
static inline bool load_count_is_plain(const struct load_notation *notation,
                                       const struct load_column *column, const char *at, size_t len)
{
    bool is_own = column->is_wide ? len == 13 && column->scale == 3 && !notation->counts_seconds
                                  : len == 10 && !(notation->is_old && notation->reads_freely);
    return is_own && *at >= '1' && *at <= '3' && load_non_digits(at, len) == 0;
}

/* True for 2024-01-31 23:59:59, perhaps with a fraction or a zone, or for a plain Unix time. */
static inline bool load_time_is_plain(const struct load_notation *notation,
                                      const struct load_column *column, const char *at, size_t len)
{
    if (len < 19)
        return load_count_is_plain(notation, column, at, len);
    if (len > 40 || load_non_digits(at, 19) != 0x12490 ||
        (len > 19 && !load_time_end_is_plain(notation, column, at + 19, len - 19,
                                             load_non_digits(at + 19, len - 19))))
        return false;
    return load_day_is_plain(at) && (at[10] == ' ' || at[10] == 'T') && at[13] == ':' &&
           at[16] == ':' && load_two_digits(at + 11) < 24 && at[14] < '6' && at[17] < '6';
}

/* True if the value is good without a closer look. `kind` is the column's. A value in double quotes
 * is followed by its quote. The text must be sealed (load_bytes.h). */
static inline __attribute__((always_inline)) bool
load_kind_is_plain(enum load_kind kind, const struct load_notation *notation,
                   const struct load_column *column, const char *at, size_t len)
{
    if (load_kind_is_free(kind))
        return true;
    if (len == 0)
        return *at != '"' && notation->reads_empty && !column->lacks_zero && kind != LOAD_ENUM;
    if (kind == LOAD_TIME)
        return load_time_is_plain(notation, column, at, len);
    if (kind == LOAD_UUID)
        return len == 36 && load_uuid_is_plain(at);
    if (kind == LOAD_ENUM)
        return notation->null == NULL && !(len == 4 && at[len] != '"' && (*at | 0x20) == 'n') &&
               load_type_has_label(column, at, len);
    if (kind == LOAD_BOOL)
        return at[len] != '"' && ((*at | 0x20) == 't' || (*at | 0x20) == 'f' || (*at | 1) == '1');
    if (kind == LOAD_DATE && len == 10) /* 2024-01-31 */
        return load_non_digits(at, 10) == 0x90 && load_day_is_plain(at);
    if (len > 31)
        return false;
    uint32_t others = load_non_digits(at, len);
    uint32_t minus = (uint32_t)(*at == '-') & (uint32_t)(len > 1);
    switch (kind) {
    case LOAD_INTEGER:
        if (at[minus] == '0' && len > 1 && notation->needs_plain_digits)
            return false;
        len -= minus;
        return others == (minus & column->is_signed) &&
               (len < column->most_digits ||
                (len == column->most_digits && at[minus] < column->most[0]) ||
                (len == column->most_digits && memcmp(at + minus, column->most, len) <= 0));
    case LOAD_REAL: /* at most one point, not at the end, and nothing to round */
        others &= ~minus;
        return others == 0 ||
               ((others & (others - 1)) == 0 && others >> (len - 1) == 0 &&
                at[__builtin_ctz(others)] == '.' && !notation->decimal_comma &&
                (!column->is_decimal || len - 1 - (size_t)__builtin_ctz(others) <= column->scale));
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
