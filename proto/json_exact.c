/* SPDX-License-Identifier: Apache-2.0
 *
 * See json_exact.h. We only find the numbers, and put them in quotes or take them out again.
 * jansson does all the parsing, and rejects whatever we pass over.
 */
#include "proto/json_exact.h"

#include <stdlib.h>
#include <string.h>

#define MARK       "\"\\u0000"
#define MARK_BYTES (sizeof MARK - 1)

/* Returns the end of the string that starts at `at`. Sets *has_nul if it has \u0000. */
static const char *skip_string(const char *at, const char *end, bool *has_nul)
{
    for (at++; at < end && *at != '"'; at++) {
        if (*at != '\\' || at + 1 == end)
            continue;
        at++;
        *has_nul = *has_nul || (end - at >= 5 && memcmp(at, "u0000", 5) == 0);
    }
    return at < end ? at + 1 : end;
}

static const char *skip_digits(const char *at, const char *end)
{
    while (at < end && *at >= '0' && *at <= '9')
        at++;
    return at;
}

/* Returns the end of the number at `at` (RFC 8259, section 6), or `at` if there is none. */
static const char *skip_number(const char *at, const char *end)
{
    const char *digits = at + (*at == '-'), *behind = skip_digits(digits, end);
    if (behind == digits)
        return at;
    if (*digits == '0')
        behind = digits + 1;
    if (behind < end && *behind == '.' && skip_digits(behind + 1, end) > behind + 1)
        behind = skip_digits(behind + 1, end);
    if (end - behind >= 2 && (*behind == 'e' || *behind == 'E')) {
        digits = behind + 1 + (behind[1] == '+' || behind[1] == '-');
        if (skip_digits(digits, end) > digits)
            behind = skip_digits(digits, end);
    }
    return behind;
}

/* True if jansson reads the number as an integer, and writes it back the same. */
static bool is_integer(const char *at, const char *end)
{
    bool negative = *at == '-';
    const char *largest = negative ? "9223372036854775808" : "9223372036854775807";
    at += negative;
    size_t len = (size_t)(end - at), most = strlen(largest);
    if (skip_digits(at, end) != end || (negative && *at == '0'))
        return false;
    return len < most || (len == most && memcmp(at, largest, len) <= 0);
}

static size_t put(char *to, size_t at, const char *text, size_t len)
{
    if (to)
        memcpy(to + at, text, len);
    return at + len;
}

/* Copies the text with its numbers marked, and returns the length. to: NULL only measures. */
static size_t mark_numbers(const char *at, const char *end, char *to, bool *has_nul)
{
    size_t len = 0;
    while (at < end) {
        const char *behind = *at == '"' ? skip_string(at, end, has_nul) : skip_number(at, end);
        bool marks = *at != '"' && behind > at && !is_integer(at, behind);
        behind += behind == at;
        len = put(to, len, MARK, marks ? MARK_BYTES : 0);
        len = put(to, len, at, (size_t)(behind - at));
        len = put(to, len, "\"", marks);
        at = behind;
    }
    return len;
}

json_t *chxa_json_load(const char *text, size_t len, size_t flags, json_error_t *where)
{
    bool has_nul = false;
    size_t marked_len = mark_numbers(text, text + len, NULL, &has_nul);
    if (marked_len <= len || (has_nul && !(flags & JSON_ALLOW_NUL)))
        return json_loadb(text, len, flags, where);
    char *marked = malloc(marked_len);
    if (marked == NULL) {
        if (where)
            *where = (json_error_t){.text = "out of memory"};
        return NULL;
    }
    mark_numbers(text, text + len, marked, &has_nul);
    json_t *value = json_loadb(marked, marked_len, flags | JSON_ALLOW_NUL, where);
    free(marked);
    return value;
}

char *chxa_json_dump(const json_t *value, size_t flags)
{
    char *text = json_dumps(value, flags);
    if (text == NULL || strstr(text, MARK) == NULL)
        return text;
    const char *at = text, *end = text + strlen(text);
    char *to = text;
    while (at < end) {
        bool has_nul = false;
        const char *behind = *at == '"' ? skip_string(at, end, &has_nul) : at + 1;
        bool marked = strncmp(at, MARK, MARK_BYTES) == 0 && at + MARK_BYTES < behind - 1 &&
                      skip_number(at + MARK_BYTES, end) == behind - 1;
        size_t len = (size_t)(behind - at) - (marked ? MARK_BYTES + 1 : 0);
        memmove(to, marked ? at + MARK_BYTES : at, len);
        to += len;
        at = behind;
    }
    *to = '\0';
    return text;
}

struct chxa_json_shape chxa_json_measure(const char *text, size_t len)
{
    struct chxa_json_shape shape = {.values = 1};
    const char *at = text, *end = text + len;
    size_t depth = 0;
    bool has_nul = false;
    while (at < end) {
        bool opens = *at == '[' || *at == '{';
        shape.values += opens || *at == ',';
        depth += opens;
        depth -= depth && (*at == ']' || *at == '}');
        shape.depth = depth > shape.depth ? depth : shape.depth;
        at = *at == '"' ? skip_string(at, end, &has_nul) : at + 1;
    }
    return shape;
}
