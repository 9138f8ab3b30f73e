/* SPDX-License-Identifier: Apache-2.0
 *
 * See html.h. Besides HTML's special characters, we escape invisible ones, as the tool does. They
 * could reorder the surrounding text and mislead the reader.
 */
#include "page/html.h"

#include "proto/text.h"

#include <assert.h>
#include <stdarg.h>
#include <string.h>

static unsigned long code_point(const char *text, size_t bytes)
{
    static const unsigned char masks[] = {0, 0x7f, 0x1f, 0x0f, 0x07};
    unsigned long c = (unsigned char)text[0] & masks[bytes];
    for (size_t i = 1; i < bytes; i++)
        c = c << 6 | ((unsigned char)text[i] & 0x3f);
    return c;
}

static bool is_unseen(unsigned long c)
{
    return (c < 0x20 && c != '\n' && c != '\t') || (c >= 0x7f && c < 0xa0) || c == 0xad ||
           c == 0x61c || (c >= 0x200b && c <= 0x200f) || (c >= 0x2028 && c <= 0x202e) ||
           (c >= 0x2060 && c <= 0x206f) || c == 0xfeff || (c >= 0xe0000 && c <= 0xe0fff);
}

static void put_text(struct buf *page, const char *text)
{
    for (size_t step; text && *text; text += step ? step : 1) {
        step = chxa_utf8_step(text);
        unsigned long c = step ? code_point(text, step) : 0;
        if (step == 0)
            buf_printf(page, "\\x%02x", (unsigned)(unsigned char)*text);
        else if (step == 1 && strchr("&<>\"'", *text))
            buf_printf(page, "&#%lu;", c);
        else if (is_unseen(c))
            buf_printf(page, "\\u{%lx}", c);
        else
            buf_append(page, text, step);
    }
}

void html_put(struct buf *page, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    while (true) {
        size_t plain = strcspn(format, "%");
        buf_append(page, format, plain);
        format += plain;
        if (*format == '\0')
            break;
        assert(format[1] == 's' || format[1] == '%');
        if (format[1] == 's')
            put_text(page, va_arg(args, const char *));
        else
            buf_puts(page, "%");
        format += 2;
    }
    va_end(args);
}
