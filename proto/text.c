/* SPDX-License-Identifier: Apache-2.0
 *
 * See text.h.
 */
#include "text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

bool chxa_xid_valid(const char *xid)
{
    size_t len = xid ? strnlen(xid, CHXA_XID_BYTES_MAX + 1) : 0;
    return len > 0 && len <= CHXA_XID_BYTES_MAX && strspn(xid, LETTERS_AND_DIGITS "._:-") == len &&
           strcmp(xid, ".") != 0 && strcmp(xid, "..") != 0;
}

bool chxa_name_valid(const char *name)
{
    return chxa_xid_valid(name) && strlen(name) <= 64 && strchr(name, ':') == NULL;
}

bool chxa_xid_begins(const char *text, size_t len)
{
    return len == 0 ||
           (len <= CHXA_XID_BYTES_MAX && strspn(text, LETTERS_AND_DIGITS "._:-") >= len);
}

size_t chxa_utf8_step(const char *text)
{
    const unsigned char *b = (const unsigned char *)text;
    if (b[0] < 0x80)
        return b[0] != 0;
    size_t len = b[0] < 0xc2 ? 0 : b[0] < 0xe0 ? 2 : b[0] < 0xf0 ? 3 : b[0] < 0xf5 ? 4 : 0;
    /* The second byte reveals overlong forms, surrogates and values above U+10FFFF. */
    unsigned low = b[0] == 0xe0 ? 0xa0 : b[0] == 0xf0 ? 0x90 : 0x80;
    unsigned high = b[0] == 0xed ? 0x9f : b[0] == 0xf4 ? 0x8f : 0xbf;
    if (len == 0 || b[1] < low || b[1] > high)
        return 0;
    for (size_t i = 2; i < len; i++)
        if ((b[i] & 0xc0) != 0x80)
            return 0;
    return len;
}

bool chxa_utf8_valid(const char *text)
{
    for (size_t step; *text; text += step)
        if ((step = chxa_utf8_step(text)) == 0)
            return false;
    return true;
}

int chxa_hex_value(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

bool chxa_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret_number)
{
    if (*text == '\0' || text[strspn(text, "0123456789")] != '\0')
        return false;
    uint64_t number = strtoull(text, NULL, 10); /* too large: UINT64_MAX */
    if (number < min || number > max)
        return false;
    *ret_number = number;
    return true;
}

int chxa_choice(const char *text, const char *choices)
{
    size_t len = strlen(text);
    for (int place = 0;; place++) {
        size_t word = strcspn(choices, "|");
        if (word == len && memcmp(choices, text, len) == 0)
            return place;
        if (choices[word] == '\0')
            return -1;
        choices += word + 1;
    }
}

static bool is_name_char(char c)
{
    return c == '_' || (c >= '0' && c <= '9') || ((c | ' ') >= 'a' && (c | ' ') <= 'z');
}

/* Skips blanks and comments. */
static const char *skip_blanks(const char *at)
{
    for (;;) {
        at += strspn(at, " \t\r\n");
        const char *end = chxa_has_prefix(at, "/*") ? strstr(at + 2, "*/") : NULL;
        if (end)
            at = end + 2;
        else if (*at == '#' || chxa_has_prefix(at, "--"))
            at += strcspn(at, "\n");
        else
            return at;
    }
}

/* Of a word, a quoted text, or another character. */
static size_t token_bytes(const char *at)
{
    size_t len = 1;
    if (*at == '\'' || *at == '"' || *at == '`') {
        for (; at[len] && at[len] != *at; len++)
            len += at[len] == '\\' && at[len + 1];
        return len + (at[len] != '\0');
    }
    while (is_name_char(*at) && is_name_char(at[len]))
        len++;
    return len;
}

static bool is_token(const char *at, const char *word)
{
    return token_bytes(at) == strlen(word) && strncasecmp(at, word, strlen(word)) == 0;
}

bool chxa_insert_selects(const char *insert)
{
    bool selects = false, is_name = false;
    for (const char *at = skip_blanks(insert), *next; *at; at = next) {
        next = skip_blanks(at + token_bytes(at));
        is_name = is_name || *next == ',' || *next == ')';
        if (is_token(at, "input") && *next == '(' && !is_name)
            return false;
        if ((is_token(at, "values") || is_token(at, "format")) && !selects && !is_name)
            return false;
        selects = selects || (is_token(at, "select") && !is_name);
        is_name = *at == '.' || is_token(at, "into") || is_token(at, "table");
    }
    return selects;
}

bool chxa_has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool chxa_has_word(const char *words, const char *word,
                   int (*compare)(const char *, const char *, size_t))
{
    static const char blanks[] = " \t,";
    size_t len = strlen(word);
    while (*(words += strspn(words, blanks))) {
        size_t n = strcspn(words, blanks);
        if (n == len && compare(words, word, n) == 0)
            return true;
        words += n;
    }
    return false;
}

const char *chxa_dashes(const char *id)
{
    return id[0] == '-' ? "-- " : "";
}

bool chxa_reason_valid(const char *reason)
{
    size_t len = strlen(reason);
    for (const char *c = reason; *c; c++)
        if ((unsigned char)*c < ' ' || *c == 0x7f)
            return false;
    return len > 0 && len <= CHXA_REASON_BYTES_MAX && chxa_utf8_valid(reason);
}

bool chxa_set_aside_valid(const char *name)
{
    size_t len = strnlen(name, 256);
    return len > 2 && len <= 255 && strncmp(name, "t-", 2) == 0 &&
           strspn(name, LETTERS_AND_DIGITS "._:-~@") == len;
}
