/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_bytes.h.
 */
#include "load_bytes.h"

#include "client/tool/tool.h"

#include <stdlib.h>

#define EXCERPT_BYTES 40U
/* On an AMD EPYC, one long memcpy into libcurl's buffer, which is not aligned, takes four times as
 * long as pieces of this size. */
#define COPY_BYTES 2000U

void *load_checked(void *memory)
{
    return memory ? memory : tool_keep(NULL); /* which exits */
}

char *load_bytes_reserve(struct load_bytes *bytes, size_t more)
{
    size_t needed = bytes->len + more + LOAD_PADDING + 1;
    if (bytes->data == NULL || needed > bytes->room) {
        bytes->room = needed + needed / 2;
        bytes->data = load_checked(realloc(bytes->data, bytes->room));
    }
    return bytes->data + bytes->len;
}

void load_copy(char *to, const char *from, size_t len)
{
    for (size_t done = 0; done < len; done += COPY_BYTES)
        memcpy(to + done, from + done, len - done < COPY_BYTES ? len - done : COPY_BYTES);
}

void load_bytes_add(struct load_bytes *bytes, const char *data, size_t len)
{
    load_copy(load_bytes_reserve(bytes, len), data, len);
    bytes->len += len;
}

void load_bytes_put(struct load_bytes *bytes, char c)
{
    *load_bytes_reserve(bytes, 1) = c;
    bytes->len++;
}

void load_bytes_seal(struct load_bytes *bytes)
{
    memset(load_bytes_reserve(bytes, 0), '\n', LOAD_PADDING);
    bytes->data[bytes->len + LOAD_PADDING] = '\0';
}

void load_bytes_free(struct load_bytes *bytes)
{
    free(bytes->data);
    *bytes = (struct load_bytes){0};
}

static inline size_t decode(const unsigned char *at, size_t len, uint32_t *ret_point)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    uint32_t point = at[0];
    size_t n = point < 0x80 ? 1 : point < 0xe0 ? 2 : point < 0xf0 ? 3 : 4;
    if (n > len || (point & 0xc0) == 0x80 || point > 0xf4)
        return 0;
    if (n > 1)
        point &= 0x7fU >> n;
    for (size_t i = 1; i < n; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        point = point << 6 | (at[i] & 0x3fU);
    }
    *ret_point = point;
    return point < least[n] || point > 0x10ffff || (point >= 0xd800 && point < 0xe000) ? 0 : n;
}

size_t load_utf8_decode(const char *at, size_t len, uint32_t *ret_point)
{
    return len ? decode((const unsigned char *)at, len, ret_point) : 0;
}

size_t load_utf8_prefix(const char *at, size_t len)
{
    const unsigned char *text = (const unsigned char *)at;
    size_t i = 0;
    while (i < len) {
        uint32_t point;
        size_t n = 1;
        if (text[i] >= 0xc2 && text[i] < 0xe0 && i + 1 < len && (text[i + 1] & 0xc0) == 0x80)
            n = 2;
        else if (text[i] >= 0x80)
            n = decode(text + i, len - i, &point);
        if (n == 0)
            break;
        i += n;
    }
    return i;
}

uint64_t load_count_lines(const char *at, const char *end)
{
    uint64_t n = 0;
    for (; at < end; at++)
        n += *at == '\n' || (*at == '\r' && (at + 1 == end || at[1] != '\n'));
    return n;
}

void load_trim(const char **at, size_t *len)
{
    while (*len && (**at == ' ' || **at == '\t')) {
        ++*at;
        --*len;
    }
    while (*len && ((*at)[*len - 1] == ' ' || (*at)[*len - 1] == '\t'))
        --*len;
}

const char *load_excerpt(const char *at, size_t len)
{
    size_t n = len > EXCERPT_BYTES ? EXCERPT_BYTES : len;
    while (n > 0 && n < len && (at[n] & 0xc0) == 0x80)
        n--;
    return tool_printf("%.*s%s", (int)n, at, n < len ? "…" : "");
}
