/* SPDX-License-Identifier: Apache-2.0
 *
 * See human.h.
 */
#include "proto/human.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

const char *human_duration(char text[HUMAN_BYTES], int64_t ms)
{
    int64_t seconds = ms > 0 ? ms / 1000 : 0;
    int64_t minutes = seconds / 60, hours = minutes / 60, days = hours / 24;
    if (days > 0)
        snprintf(text, HUMAN_BYTES, "%" PRId64 "d %" PRId64 "h", days, hours % 24);
    else if (hours > 0)
        snprintf(text, HUMAN_BYTES, "%" PRId64 "h %" PRId64 "m", hours, minutes % 60);
    else if (minutes > 0)
        snprintf(text, HUMAN_BYTES, "%" PRId64 "m", minutes);
    else
        snprintf(text, HUMAN_BYTES, "%" PRId64 "s", seconds);
    return text;
}

const char *human_count(char text[HUMAN_BYTES], uint64_t count)
{
    char digits[HUMAN_BYTES], *to = text;
    int n = snprintf(digits, sizeof digits, "%" PRIu64, count);
    for (int i = 0; i < n; i++) {
        if (i > 0 && (n - i) % 3 == 0)
            *to++ = ' ';
        *to++ = digits[i];
    }
    *to = '\0';
    return text;
}

const char *human_size(char text[HUMAN_BYTES], uint64_t bytes)
{
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
    double value = (double)bytes;
    size_t unit = 0;
    while (value >= 999.5 && unit + 1 < sizeof units / sizeof units[0]) {
        value /= 1000;
        unit++;
    }
    snprintf(text, HUMAN_BYTES, unit > 0 && value < 9.95 ? "%.1f %s" : "%.0f %s", value,
             units[unit]);
    return text;
}

const char *human_time(char text[HUMAN_BYTES], int64_t unix_ms)
{
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    if (gmtime_r(&seconds, &parts) == NULL ||
        strftime(text, HUMAN_BYTES, "%Y-%m-%d %H:%M:%S UTC", &parts) == 0)
        snprintf(text, HUMAN_BYTES, "%" PRId64, unix_ms);
    return text;
}

bool human_read_duration(const char *text, uint64_t bare_ms, uint64_t *ret_ms)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"ms", 1},      {"s", 1000},     {"m", 60000},
                 {"h", 3600000}, {"d", 86400000}, {"w", 604800000}};
    const uint64_t max = (uint64_t)1 << 53;
    uint64_t sum = 0, last_unit = max;
    if (*text == '\0')
        return false;
    while (*text) {
        uint64_t value = 0, unit = 0;
        size_t digits = strspn(text, "0123456789");
        if (digits == 0 || digits > 12)
            return false;
        for (size_t i = 0; i < digits; i++)
            value = value * 10 + (uint64_t)(text[i] - '0');
        text += digits;
        size_t letters = strcspn(text, "0123456789");
        for (size_t i = 0; i < sizeof units / sizeof units[0]; i++)
            if (strlen(units[i].name) == letters && memcmp(units[i].name, text, letters) == 0)
                unit = units[i].ms;
        if (letters == 0 && last_unit == max)
            unit = bare_ms;
        /* Accept "1h30m" but not "30m1h", which is probably a typo. */
        if (unit == 0 || unit >= last_unit || value > max / unit || sum > max - value * unit)
            return false;
        sum += value * unit;
        last_unit = unit;
        text += letters;
    }
    *ret_ms = sum;
    return true;
}

bool human_read_size(const char *text, uint64_t *ret_bytes)
{
    static const struct {
        const char *name;
        uint64_t bytes;
    } units[] = {{"B", 1},
                 {"kB", 1000},
                 {"KB", 1000},
                 {"MB", 1000000},
                 {"GB", 1000000000},
                 {"TB", 1000000000000},
                 {"KiB", 1ULL << 10},
                 {"MiB", 1ULL << 20},
                 {"GiB", 1ULL << 30},
                 {"TiB", 1ULL << 40}};
    size_t digits = strspn(text, "0123456789");
    uint64_t value = strtoull(text, NULL, 10);
    for (size_t i = 0; digits && i < sizeof units / sizeof units[0]; i++)
        if (strcmp(text + digits, units[i].name) == 0 && value <= (1ULL << 53) / units[i].bytes) {
            *ret_bytes = value * units[i].bytes;
            return true;
        }
    return false;
}
