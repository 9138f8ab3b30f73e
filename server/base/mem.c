/* SPDX-License-Identifier: Apache-2.0
 *
 * Allocation that cannot fail; see mem.h.
 */
#include "base/mem.h"

#include "proto/text.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void *mem_made(void *made)
{
    if (made == NULL) {
        fputs("level=fatal msg=\"out of memory\"\n", stderr);
        abort();
    }
    return made;
}

void *mem_alloc(size_t bytes)
{
    return mem_made(calloc(1, bytes ? bytes : 1));
}

void *mem_array(size_t count, size_t bytes)
{
    return mem_made(calloc(count ? count : 1, bytes ? bytes : 1));
}

void *mem_realloc(void *old, size_t bytes)
{
    return mem_made(realloc(old, bytes ? bytes : 1));
}

void *mem_grow(void *old, size_t n, size_t bytes)
{
    return n & (n - 1) ? old : mem_realloc(old, (n ? n * 2 : 1) * bytes);
}

char *mem_strdup(const char *text)
{
    return text ? mem_made(strdup(text)) : NULL;
}

char *mem_strndup(const char *text, size_t bytes)
{
    size_t len = strnlen(text, bytes);
    char *copy = mem_alloc(len + 1);
    memcpy(copy, text, len);
    return copy;
}

char *mem_vprintf(const char *format, va_list args)
{
    char *text = NULL;
    if (vasprintf(&text, format, args) < 0)
        text = NULL;
    return mem_made(text);
}

char *mem_printf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = mem_vprintf(format, args);
    va_end(args);
    return text;
}

void mem_free_texts(char **texts, size_t n)
{
    for (size_t i = 0; texts && i < n; i++)
        free(texts[i]);
    free(texts);
}

int mem_compare_texts(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

void mem_free_text(const char *text)
{
    free((char *)(uintptr_t)text);
}

void mem_replace(char **slot, const char *text)
{
    char *copy = mem_strdup(text);
    free(*slot);
    *slot = copy;
}

char *chxa_text_repair(const char *text, size_t bytes_max)
{
    char *copy = mem_strndup(text, bytes_max);
    for (size_t i = 0, step; copy[i]; i += step ? step : 1)
        if ((step = chxa_utf8_step(copy + i)) == 0)
            copy[i] = '?';
    return copy;
}
