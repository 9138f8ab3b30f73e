/* SPDX-License-Identifier: Apache-2.0
 *
 * Allocation for the server: every size is bounded by a configured limit before it gets here, so
 * running out of memory is a fault of the machine and ends the process (the store and the disk are
 * the state; a restart recovers). libchxa does not use this: it returns NO_MEMORY.
 */
#ifndef CHXA_BASE_MEM_H
#define CHXA_BASE_MEM_H

#include <stdarg.h>
#include <stddef.h>

void *mem_alloc(size_t bytes); /* zeroed; never NULL */
void *mem_array(size_t count, size_t bytes);
/* Checks a library's allocation: NULL ends the process. */
void *mem_made(void *made);
void *mem_realloc(void *old, size_t bytes);
/* Makes room for one more element in an array of n. The capacity doubles when n is a power of two,
 * so callers need not track it. */
void *mem_grow(void *old, size_t n, size_t bytes);
char *mem_strdup(const char *text);                /* NULL gives NULL */
char *mem_strndup(const char *text, size_t bytes); /* text need not end with a NUL */
char *mem_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));
char *mem_vprintf(const char *format, va_list args) __attribute__((format(printf, 1, 0)));
/* Frees n texts and their array; NULL is fine. */
void mem_free_texts(char **texts, size_t n);
/* For qsort and bsearch of such an array. */
int mem_compare_texts(const void *left, const void *right);
/* Frees an owned string that is stored in a const member. */
void mem_free_text(const char *text);
/* Replaces *slot with a copy of text, freeing what was there. */
void mem_replace(char **slot, const char *text);

/* Returns a malloc'd copy that is safe for JSON: invalid UTF-8 becomes '?', and the text is
 * truncated to bytes_max. */
char *chxa_text_repair(const char *text, size_t bytes_max);

#endif
