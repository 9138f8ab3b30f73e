/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a date that has the English name of its month:
 *
 *     25 Mar 2026      25-MAR-2026 10.05.00.5 AM    25MAR2026:10:05:00
 *     Mar 25, 2026     March 25th, 2026 at 10:05    Mar 25 2026 10:05:00:500AM
 *     2026-Mar-25      Wed, 25 Mar 2026 10:05 GMT   Wed Mar 25 10:05:00 UTC 2026
 *
 * The name tells the month from the day, and four digits tell the year from the day.
 */
#ifndef CHXA_TOOL_LOAD_MONTH_H
#define CHXA_TOOL_LOAD_MONTH_H

#include <stdbool.h>

struct load_named_day {
    unsigned year, month, day;
    bool has_short_year; /* 25-Mar-26. Nothing else is known then */
    char clock[64];      /* the rest, spelled for load_time_read_clock */
};

/* Returns false if the text is no such date. It does not check that the calendar has the day. */
bool load_month_read(const char *at, const char *end, struct load_named_day *ret_day);

#endif
