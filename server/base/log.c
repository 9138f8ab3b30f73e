/* SPDX-License-Identifier: Apache-2.0
 *
 * See log.h.
 */
#include "base/log.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/mem.h"
#include "proto/text.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static atomic_int threshold = LOG_LEVEL_INFO;

static const char *const names[] = {"debug", "info", "warn", "error"};

void log_set_level(enum log_level level)
{
    threshold = (int)level;
}

bool log_enabled(enum log_level level)
{
    return (int)level >= threshold;
}

/* Replaces control characters with spaces, and invalid UTF-8 with question marks. Untrusted input
 * must not forge a line or break a log parser. */
static void make_printable(char *line, size_t len)
{
    for (size_t i = 0; i < len;) {
        size_t step = chxa_utf8_step(line + i);
        if ((unsigned char)line[i] < 0x20 || line[i] == 0x7f)
            line[i] = ' ';
        else if (step == 0)
            line[i] = '?';
        i += step ? step : 1;
    }
}

/* Like printf, but escapes quotes and backslashes inside quoted values. */
static void add_fields(struct buf *text, const char *format, va_list args)
{
    bool quoted = false;
    while (*format) {
        if (strncmp(format, "%s", 2) == 0) {
            const char *value = va_arg(args, const char *);
            for (; value && *value; value++) {
                if (quoted && strchr("\"\\", *value))
                    buf_puts(text, "\\");
                buf_append(text, value, 1);
            }
            format += 2;
        } else if (strncmp(format, "%d", 2) == 0) {
            buf_printf(text, "%d", va_arg(args, int));
            format += 2;
        } else if (strncmp(format, "%zu", 3) == 0) {
            buf_printf(text, "%zu", va_arg(args, size_t));
            format += 3;
        } else if (strncmp(format, "%llu", 4) == 0) {
            buf_printf(text, "%llu", va_arg(args, unsigned long long));
            format += 4;
        } else if (*format == '%') { /* a rare conversion: the rest is not escaped */
            char *rest = mem_vprintf(format, args);
            buf_puts(text, rest);
            free(rest);
            return;
        } else {
            quoted ^= *format == '"';
            buf_append(text, format++, 1);
        }
    }
}

void log_write(enum log_level level, const char *msg, const char *fields, ...)
{
    if (!log_enabled(level))
        return;
    int64_t now_ms = clock_wall_ms();
    time_t seconds = (time_t)(now_ms / 1000);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    char stamp[32];
    strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &utc);

    va_list args;
    va_start(args, fields);
    struct buf rest = {0};
    add_fields(&rest, fields, args);
    va_end(args);
    char *line = mem_printf("time=%s.%03dZ level=%s msg=\"%s\"%s%s\n", stamp, (int)(now_ms % 1000),
                            names[level], msg, rest.len ? " " : "", buf_str(&rest));
    size_t len = strlen(line);
    make_printable(line, len - 1);
    ssize_t written = write(STDERR_FILENO, line, len);
    (void)written; /* nowhere left to complain */
    free(line);
    buf_clear(&rest);
}
