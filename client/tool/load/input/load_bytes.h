/* SPDX-License-Identifier: Apache-2.0
 *
 * Bytes for the readers of a load: a growing buffer, searches that look at 16 bytes at once, UTF-8.
 *
 * The searches take no length. They need text that ends with a line feed and LOAD_PADDING readable
 * bytes; load_bytes_seal provides both.
 */
#ifndef CHXA_TOOL_LOAD_BYTES_H
#define CHXA_TOOL_LOAD_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#define LOAD_PADDING 48U

/* Starts zeroed. Exits when out of memory. */
struct load_bytes {
    char *data;
    size_t len, room;
};

/* Returns its argument, the result of an allocation. Exits if that is NULL. */
void *load_checked(void *memory);

/* Makes room for `more` bytes and the padding. Returns the end of the data. */
char *load_bytes_reserve(struct load_bytes *bytes, size_t more);
void load_bytes_add(struct load_bytes *bytes, const char *data, size_t len);
void load_bytes_put(struct load_bytes *bytes, char c);
/* Fills the padding with line feeds, and adds a NUL for strcspn. They do not count in `len`. */
void load_bytes_seal(struct load_bytes *bytes);
void load_bytes_free(struct load_bytes *bytes);

/* memcpy for long runs of rows. */
void load_copy(char *to, const char *from, size_t len);

/* Decodes one character. Returns its length, or 0 if it is invalid or cut short. */
size_t load_utf8_decode(const char *at, size_t len, uint32_t *ret_point);
/* Length of the longest prefix that is valid UTF-8. */
size_t load_utf8_prefix(const char *at, size_t len);

/* Counts line ends: LF, CR LF, and a CR alone. */
uint64_t load_count_lines(const char *at, const char *end);
/* Removes spaces and tabs from both ends. */
void load_trim(const char **at, size_t *len);
/* The start of a value for a message, as a kept string (tool.h). */
const char *load_excerpt(const char *at, size_t len);

static inline bool load_is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Finds the next a, b, CR or LF. Sets *high if a byte before it is not ASCII. */
static inline const char *load_find(const char *at, char a, char b, bool *high)
{
#ifdef __SSE2__
    for (;; at += 16) {
        __m128i block = _mm_loadu_si128((const __m128i *)(const void *)at);
        __m128i own = _mm_or_si128(_mm_cmpeq_epi8(block, _mm_set1_epi8(a)),
                                   _mm_cmpeq_epi8(block, _mm_set1_epi8(b)));
        __m128i ends = _mm_or_si128(_mm_cmpeq_epi8(block, _mm_set1_epi8('\n')),
                                    _mm_cmpeq_epi8(block, _mm_set1_epi8('\r')));
        unsigned found = (unsigned)_mm_movemask_epi8(_mm_or_si128(own, ends));
        *high |= ((unsigned)_mm_movemask_epi8(block) & (found - 1) & ~found) != 0;
        if (found)
            return at + __builtin_ctz(found);
    }
#else
    for (; *at != a && *at != b && *at != '\n' && *at != '\r'; at++)
        *high |= (unsigned char)*at >= 0x80;
    return at;
#endif
}

/* Returns a mask in which bit i is set if byte i is not a digit. len is less than 32. */
static inline uint32_t load_non_digits(const char *at, size_t len)
{
    uint32_t mask = 0;
#ifdef __SSE2__
    for (unsigned i = 0; i == 0 || (i == 16 && len > 16); i += 16) {
        __m128i block = _mm_loadu_si128((const __m128i *)(const void *)(at + i));
        /* Moves the digits to the ten lowest signed values. */
        __m128i other =
            _mm_cmpgt_epi8(_mm_add_epi8(block, _mm_set1_epi8(0x80 - '0')), _mm_set1_epi8(-128 + 9));
        mask |= (uint32_t)_mm_movemask_epi8(other) << i;
    }
#else
    for (unsigned i = 0; i < len; i++)
        mask |= (uint32_t)!load_is_digit(at[i]) << i;
#endif
    return mask & ((UINT32_C(1) << len) - 1);
}

#endif
