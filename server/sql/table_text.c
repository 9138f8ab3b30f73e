/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_text.h.
 */
#include "sql/table_text.h"

#include "base/mem.h"

#include <ctype.h>
#include <string.h>

bool table_text_is_word(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

/* Returns the position after the quoted text at p, or NULL if it is unterminated. */
static const char *skip_quoted(const char *p)
{
    char quote = *p++;
    for (; *p; p++) {
        if ((*p == '\\' && p[1]) || (*p == quote && p[1] == quote))
            p++;
        else if (*p == quote)
            return p + 1;
    }
    return NULL;
}

char *table_text_trimmed(const char *p, const char *end)
{
    while (p < end && isspace((unsigned char)*p))
        p++;
    while (end > p && isspace((unsigned char)end[-1]))
        end--;
    return mem_strndup(p, (size_t)(end - p));
}

static bool is_quote(char c)
{
    return c == '\'' || c == '`' || c == '"';
}

const char *table_text_token(const char *p)
{
    if (is_quote(*p))
        return skip_quoted(p);
    if (table_text_is_word(*p)) {
        while (table_text_is_word(*p))
            p++;
        return p;
    }
    if (*p != '(' && *p != '[' && *p != '{')
        return p + 1;
    size_t depth = 0;
    while (*p) {
        if (is_quote(*p)) {
            p = skip_quoted(p);
            if (p == NULL)
                return NULL;
            continue;
        }
        if (strchr("([{", *p))
            depth++;
        else if (strchr(")]}", *p) && --depth == 0)
            return p + 1;
        p++;
    }
    return NULL;
}

const char *table_text_element(const char *p, const char *end)
{
    while (p < end && *p != ',') {
        p = table_text_token(p);
        if (p == NULL || p > end)
            return NULL;
    }
    return p;
}

const char *table_text_behind(const char *p, const char *end, const char *word)
{
    while (p && p < end) {
        const char *next = table_text_token(p);
        if (next && (size_t)(next - p) == strlen(word) && strncmp(p, word, strlen(word)) == 0)
            return next;
        p = next;
    }
    return NULL;
}
