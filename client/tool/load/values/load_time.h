/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads times of day, zones and Unix times, and spells them so that the server reads the same instant.
 *
 * With date_time_input_format = basic, the default before 26, ClickHouse knows only
 * 2024-01-31 23:59:00 and Unix seconds. So a time with a zone is sent as seconds. A time without one
 * stays text, because only ClickHouse knows the column's zone.
 */
#ifndef CHXA_TOOL_LOAD_TIME_H
#define CHXA_TOOL_LOAD_TIME_H

#include "load_value.h"

/* Starts zeroed. */
struct load_time {
    unsigned year, month, day, hour, minute, second;
    const char *fraction; /* its digits */
    size_t fraction_len;
    bool has_clock, has_zone;
    int offset;     /* seconds east of Greenwich */
    bool is_loose;  /* as it is written, only best_effort reads it */
    bool is_exotic; /* not even that */
};

/* Reads the day of 20240131T…, 2024-W05-3 or 2024-031. Returns what follows it, or NULL. */
const char *load_time_read_day(const char *at, const char *end, struct load_time *time);
/* Reads what follows the day, which may be nothing. False if it has no known form. */
bool load_time_read_clock(const char *at, const char *end, struct load_time *time);
/* Judges a time whose day was checked, and spells it anew if ClickHouse needs that. Sends
 * nothing. */
enum load_verdict load_time_send(const struct load_notation *notation,
                                 const struct load_column *column, const struct load_time *time,
                                 struct load_value *value);

/* True for a number that load_time_check_count can judge. */
bool load_time_is_count(const char *at, size_t len, enum load_form form);
/* Judges a Unix time, whose length tells its unit, or a time such as 20240131235900. */
enum load_verdict load_time_check_count(const struct load_notation *notation,
                                        const struct load_column *column, const char *at,
                                        size_t len, struct load_value *value);

#endif
