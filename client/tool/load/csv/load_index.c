/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_index.h. Bit i of a mask stands for byte i of a block.
 */
#include "load_index.h"

#ifdef __x86_64__

#include <immintrin.h>

#define WIDE __attribute__((target("avx2,bmi,pclmul,popcnt")))

struct block {
    const char *at;
    __m256i low, high;
};

/* What a block leaves to the next, in the lowest bits. */
struct carry {
    uint64_t continuations; /* UTF-8 bytes that must follow */
    uint64_t in_quotes;     /* all bits, or none */
    uint64_t starts;        /* a field starts */
    uint64_t closed;        /* a quote has closed */
    uint64_t escaped;       /* a backslash takes this byte */
};

WIDE static inline uint64_t top_bits(__m256i low, __m256i high)
{
    return (uint32_t)_mm256_movemask_epi8(low) | (uint64_t)(uint32_t)_mm256_movemask_epi8(high)
                                                     << 32;
}

WIDE static inline uint64_t equal(const struct block *block, char byte)
{
    const __m256i all = _mm256_set1_epi8(byte);
    return top_bits(_mm256_cmpeq_epi8(block->low, all), _mm256_cmpeq_epi8(block->high, all));
}

/* Returns the mask of the bytes that are `byte` or greater, among those that are not ASCII
 * (`high`). */
WIDE static inline uint64_t from(const struct block *block, uint64_t high, unsigned byte)
{
    const __m256i below = _mm256_set1_epi8((char)(byte - 1));
    return high &
           top_bits(_mm256_cmpgt_epi8(block->low, below), _mm256_cmpgt_epi8(block->high, below));
}

/* True if these two bytes may begin a UTF-8 character of three or four. Rules out long forms of
 * short characters, surrogates, and what lies beyond U+10FFFF. */
static inline bool is_allowed(const unsigned char *at)
{
    unsigned both = (unsigned)at[0] << 8 | at[1];
    return (both >= 0xe0a0 && both < 0xeda0) || (both >= 0xf090 && both < 0xf490);
}

WIDE static inline bool is_utf8(const struct block *block, uint64_t high, struct carry *carry)
{
    uint64_t two = from(block, high, 0xc2), three = from(block, high, 0xe0), four = 0, odd = 0;
    if (three) { /* after these bytes, not every continuation is allowed */
        four = from(block, high, 0xf0);
        odd = four | equal(block, (char)0xe0) | equal(block, (char)0xed);
    }
    for (; odd; odd &= odd - 1)
        if (!is_allowed((const unsigned char *)block->at + __builtin_ctzll(odd)))
            return false;
    uint64_t expected = carry->continuations | two << 1 | three << 2 | four << 3;
    carry->continuations = two >> 63 | three >> 62 | four >> 61;
    return expected == (high & ~from(block, high, 0xc0)) && (expected | two) == high;
}

/* True if the block is regular CSV. Removes the separators within quotes from *ends. */
WIDE static inline bool is_csv(const struct block *block, uint64_t feeds, uint64_t *ends,
                               struct carry *carry)
{
    uint64_t quotes = equal(block, '"'), returns = equal(block, '\r');
    if ((quotes | returns | carry->in_quotes | carry->closed) == 0)
        return true;
    /* From each opening quote to before its closing one: each bit is the XOR of those below it. */
    uint64_t inside = (uint64_t)_mm_cvtsi128_si64(
        _mm_clmulepi64_si128(_mm_cvtsi64_si128((long long)quotes), _mm_set1_epi8(-1), 0));
    inside ^= carry->in_quotes;
    *ends &= ~inside;
    uint64_t closing = quotes & ~inside, after = closing << 1 | carry->closed;
    uint64_t before_feed = feeds >> 1 | (uint64_t)(block->at[64] == '\n') << 63;
    uint64_t wrong = (feeds & inside) | (returns & ~before_feed) |
                     (quotes & inside & ~(*ends << 1 | carry->starts | after)) |
                     (after & ~(*ends | quotes | returns));
    carry->in_quotes = 0 - (inside >> 63);
    carry->closed = closing >> 63;
    return wrong == 0;
}

WIDE static inline bool is_tsv(const struct block *block, bool has_escapes, uint64_t ends,
                               struct carry *carry)
{
    if (equal(block, '\r') || (equal(block, '"') & (ends << 1 | carry->starts)))
        return false;
    uint64_t slashes = has_escapes ? equal(block, '\\') & ~carry->escaped : 0;
    carry->escaped = 0;
    while (slashes) {
        int i = __builtin_ctzll(slashes);
        char next = block->at[i + 1];
        bool is_letter = next == 'n' || next == 't' || next == 'r';
        /* "C:\new", "CORP\tom" and "\\nas\new" need a closer look. */
        if (is_letter ? i == 0 || block->at[i - 1] == ':' ||
                            (block->at[i - 1] >= 'A' && block->at[i - 1] <= 'Z')
                      : next != 'N' && next != '\\' && next != '\'')
            return false;
        if (next == '\\' && ((ends << 1 | carry->starts) >> i & 1))
            return false;
        carry->escaped = i == 63;
        slashes &= ~(UINT64_C(3) << i);
    }
    return true;
}

/* Writes the offset of each bit of `ends`. It writes in runs of four, past the last offset, because
 * a loop of varying length is slower. */
WIDE static inline void put_offsets(uint16_t *to, uint64_t ends, size_t base)
{
    do {
#pragma GCC unroll 4
        for (unsigned i = 0; i < 4; i++) {
            *to++ = (uint16_t)(base + _tzcnt_u64(ends));
            ends &= ends - 1;
        }
    } while (ends);
}

WIDE static void make(struct load_index *index, const struct load_dialect *dialect, const char *at,
                      size_t len)
{
    const enum load_quoting quoting = dialect->quoting;
    const char delimiter = dialect->delimiter;
    struct carry carry = {.starts = 1};
    size_t n = 0, lines = 0;
    len = quoting == LOAD_QUOTES || load_dialect_is_tsv(dialect) ? len : 0;
    for (size_t base = 0; base + 64 <= len && base < LOAD_INDEX_BYTES; base += 64) {
        const __m256i *halves = (const __m256i *)(const void *)(at + base);
        const struct block block = {at + base, _mm256_loadu_si256(halves),
                                    _mm256_loadu_si256(halves + 1)};
        uint64_t high = top_bits(block.low, block.high);
        uint64_t feeds = equal(&block, '\n'), ends = feeds | equal(&block, delimiter);
        if ((high | carry.continuations) && !is_utf8(&block, high, &carry))
            break;
        if (quoting == LOAD_QUOTES ? !is_csv(&block, feeds, &ends, &carry)
                                   : !is_tsv(&block, quoting == LOAD_ESCAPES, ends, &carry))
            break;
        carry.starts = ends >> 63;
        put_offsets(index->ends + n, ends, base);
        n += (size_t)_mm_popcnt_u64(ends);
        lines += (size_t)_mm_popcnt_u64(feeds);
    }
    index->n = n;
    index->lines = lines;
}

#endif

void load_index_make(struct load_index *index, const struct load_dialect *dialect, const char *at,
                     size_t len)
{
    index->n = index->lines = 0;
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("bmi") &&
        __builtin_cpu_supports("pclmul"))
        make(index, dialect, at, len);
#else
    (void)dialect, (void)at, (void)len;
#endif
}
