/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_codec.h.
 */
#include "load_codec.h"

#include <endian.h>
#include <stdint.h>
#include <string.h>

#ifdef CHXA_HAS_ZLIB
#define ZLIB_CONST
#include <zlib.h>
#endif
#ifdef CHXA_HAS_LIBZSTD
#include <zstd.h>
#endif
#ifdef CHXA_HAS_LIBLZ4
#include <lz4.h>
#endif
#ifdef CHXA_HAS_LIBBROTLIDEC
#include <brotli/decode.h>
#endif

enum {
    CODEC_NONE,
    CODEC_SNAPPY,
    CODEC_GZIP,
    CODEC_BROTLI = 4,
    CODEC_LZ4,
    CODEC_ZSTD,
    CODEC_LZ4_RAW
};
enum { SNAPPY_LITERAL, SNAPPY_NEAR_COPY, SNAPPY_COPY, SNAPPY_FAR_COPY };

/* The number in the next n bytes, the lowest first; UINT32_MAX if they are not there. */
static uint64_t take_number(const unsigned char **at, const unsigned char *end, size_t n)
{
    uint64_t number = 0;
    if (n > (size_t)(end - *at))
        return UINT32_MAX;
    for (size_t i = 0; i < n; i++)
        number |= (uint64_t)*(*at)++ << 8 * i;
    return number;
}

/* Decompresses a Snappy block. After the size come literals, and copies of earlier output. Each
 * begins with a tag. */
static bool expand_snappy(const unsigned char *at, size_t len, unsigned char *to, size_t size)
{
    const unsigned char *end = at + len;
    size_t done = 0;
    for (bool is_size = true; is_size && at < end; at++)
        is_size = *at >= 0x80;
    while (at < end) {
        unsigned kind = *at & 3, high = *at++ >> 2;
        uint64_t n = high + 1, back = 0;
        if (kind == SNAPPY_NEAR_COPY) {
            n = (high & 7) + 4;
            back = high >> 3 << 8 | take_number(&at, end, 1);
        } else if (kind != SNAPPY_LITERAL) {
            back = take_number(&at, end, kind == SNAPPY_COPY ? 2 : 4);
        } else if (high >= 60) {
            n = take_number(&at, end, high - 59) + 1;
        }
        if (n > size - done ||
            (kind == SNAPPY_LITERAL ? n > (uint64_t)(end - at) : back == 0 || back > done))
            return false;
        for (; n > 0; n--, done++)
            to[done] = back ? to[done - back] : *at++;
    }
    return done == size;
}

#ifdef CHXA_HAS_LIBLZ4
static bool expand_lz4(const unsigned char *from, size_t len, unsigned char *to, size_t size)
{
    return LZ4_decompress_safe((const char *)from, (char *)to, (int)len, (int)size) == (int)size;
}

/* Decompresses LZ4 in Hadoop's framing, which puts the plain and the packed size before each
 * block. */
static bool expand_hadoop(const unsigned char *from, size_t len, unsigned char *to, size_t size)
{
    for (uint32_t sizes[2]; len >= sizeof sizes;) {
        memcpy(sizes, from, sizeof sizes);
        size_t plain = be32toh(sizes[0]), packed = be32toh(sizes[1]);
        if (packed > len - sizeof sizes || plain > size ||
            !expand_lz4(from + sizeof sizes, packed, to, plain))
            return false;
        from += sizeof sizes + packed, len -= sizeof sizes + packed;
        to += plain, size -= plain;
    }
    return size == 0;
}
#endif

bool load_codec_expand(unsigned codec, const unsigned char *from, size_t len, unsigned char *to,
                       size_t size)
{
    switch (codec) {
    case CODEC_NONE:
        memcpy(to, from, len < size ? len : size);
        return len == size;
    case CODEC_SNAPPY:
        return expand_snappy(from, len, to, size);
#ifdef CHXA_HAS_ZLIB
    case CODEC_GZIP: {
        z_stream stream = {
            .next_in = from, .avail_in = (uInt)len, .next_out = to, .avail_out = (uInt)size};
        bool is_whole = inflateInit2(&stream, MAX_WBITS + 32) == Z_OK &&
                        inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out == 0;
        inflateEnd(&stream);
        return is_whole;
    }
#endif
#ifdef CHXA_HAS_LIBZSTD
    case CODEC_ZSTD:
        return ZSTD_decompress(to, size, from, len) == size;
#endif
#ifdef CHXA_HAS_LIBLZ4
    case CODEC_LZ4: /* writers disagree about it */
        return expand_hadoop(from, len, to, size) || expand_lz4(from, len, to, size);
    case CODEC_LZ4_RAW:
        return expand_lz4(from, len, to, size);
#endif
#ifdef CHXA_HAS_LIBBROTLIDEC
    case CODEC_BROTLI: {
        size_t done = size;
        return BrotliDecoderDecompress(len, from, &done, to) == BROTLI_DECODER_RESULT_SUCCESS &&
               done == size;
    }
#endif
    default:
        return false;
    }
}
