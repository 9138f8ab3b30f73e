/* SPDX-License-Identifier: Apache-2.0
 *
 * See body_decode.h. Each coding is a row of the table `codings`, with functions to start and to
 * decode one step. A step may consume input, produce output, or both. If it does neither, it needs
 * more input.
 */
#include "format/body_decode.h"

#include "base/buf.h"
#include "base/bytes.h"
#include "base/mem.h"
#include "format/city_hash.h"
#include "proto/text.h"

#include <assert.h>
#include <brotli/decode.h>
#include <lz4.h>
#include <lz4frame.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

/* Largest window a zstd body may ask for, as browsers and ClickHouse accept: 128 MiB. */
#define ZSTD_WINDOW_LOG_MAX 27
/* Limit for a native block, compressed or not. ClickHouse and its clients make blocks of about 1
 * MiB. */
#define BLOCK_BYTES_MAX ((size_t)16 * 1024 * 1024)

/* A step's problem with a body that is valid. */
static const char window_too_large[] =
    "decompressing the body needs too much memory: its zstd window is larger than 128 MiB. "
    "Compress it without --long, or with --long=27 at most";

struct body_decoder {
    const struct coding *coding;
    char *input; /* owned */
    size_t input_len, at;
    bool begun; /* in the middle of a member or frame */
    union {
        z_stream *zlib;
        ZSTD_DStream *zstd;
        LZ4F_dctx *lz4;
        BrotliDecoderState *br;
    } state;
    size_t bytes;  /* the library's memory use, at most; only if coding->memory is NULL */
    bool finished; /* deflate, br: the only stream has ended */
    /* native compression */
    struct buf packed; /* the block being read */
    char *content;     /* the last complete block, decompressed */
    size_t content_len, content_at;
};

struct coding {
    const char *name;
    void (*begin)(struct body_decoder *decoder);
    void (*end)(struct body_decoder *decoder);
    /* Called while there is input or an unfinished frame. Advances decoder->at, and writes *ret_len
     * bytes to `to`. Returns NULL or a static error message. */
    const char *(*step)(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len);
    size_t (*memory)(const struct body_decoder *decoder); /* NULL: decoder->bytes */
    int window_bits;                                      /* zlib's */
};

static const char *left(const struct body_decoder *decoder)
{
    return decoder->input + decoder->at;
}

static size_t left_len(const struct body_decoder *decoder)
{
    return decoder->input_len - decoder->at;
}

/* ---- none ---- */

static void clear_begin(struct body_decoder *decoder)
{
    (void)decoder;
}

static const char *clear_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    *ret_len = left_len(decoder) < room ? left_len(decoder) : room;
    memcpy(to, left(decoder), *ret_len);
    decoder->at += *ret_len;
    return NULL;
}

/* ---- gzip, deflate ---- */

static void zlib_begin(struct body_decoder *decoder)
{
    decoder->state.zlib = mem_alloc(sizeof *decoder->state.zlib);
    if (inflateInit2(decoder->state.zlib, decoder->coding->window_bits) != Z_OK)
        abort(); /* out of memory, as in base/mem.h */
    /* A 32 KiB window, and as much again for tables (see zconf.h). */
    decoder->bytes = (size_t)64 * 1024;
}

static void zlib_end(struct body_decoder *decoder)
{
    inflateEnd(decoder->state.zlib);
    free(decoder->state.zlib);
}

static const char *zlib_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    z_stream *zlib = decoder->state.zlib;
    bool is_gzip = decoder->coding->window_bits > MAX_WBITS; /* gzip may have several members */
    if (decoder->finished)
        return "extra bytes after the deflate data";
    /* The first byte distinguishes a zlib header (RFC 1950) from raw deflate. No encoder starts a
     * raw stream this way, because padding bits would be set. */
    if (!is_gzip && !decoder->begun && (*left(decoder) & 0x0f) != Z_DEFLATED)
        inflateReset2(zlib, -MAX_WBITS);
    uInt some = room < (1u << 30) ? (uInt)room : 1u << 30;
    zlib->next_in = (unsigned char *)decoder->input + decoder->at;
    zlib->avail_in = (uInt)left_len(decoder);
    zlib->next_out = (unsigned char *)to;
    zlib->avail_out = some;
    int result = inflate(zlib, Z_NO_FLUSH);
    decoder->at = decoder->input_len - zlib->avail_in;
    *ret_len = some - zlib->avail_out;
    decoder->begun = result != Z_STREAM_END;
    decoder->finished = !decoder->begun && !is_gzip;
    if (result == Z_STREAM_END)
        inflateReset(zlib);
    return result == Z_OK || result == Z_STREAM_END || result == Z_BUF_ERROR ? NULL
                                                                             : "invalid data";
}

/* ---- zstd ---- */

static void zstd_begin(struct body_decoder *decoder)
{
    decoder->state.zstd = mem_made(ZSTD_createDStream());
    ZSTD_DCtx_setParameter(decoder->state.zstd, ZSTD_d_windowLogMax, ZSTD_WINDOW_LOG_MAX);
}

static void zstd_end(struct body_decoder *decoder)
{
    ZSTD_freeDStream(decoder->state.zstd);
}

static const char *zstd_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    /* Accept only standard and skippable frames (RFC 8878). libzstd also reads legacy formats, but
     * the result depends on how the input is split. */
    unsigned char first = decoder->begun ? 0x28 : (unsigned char)*left(decoder);
    if (first != 0x28 && first >> 4 != 5)
        return "not a valid zstd frame";
    ZSTD_inBuffer in = {left(decoder), left_len(decoder), 0};
    ZSTD_outBuffer out = {to, room, 0};
    size_t result = ZSTD_decompressStream(decoder->state.zstd, &out, &in);
    decoder->at += in.pos;
    *ret_len = out.pos;
    if (ZSTD_getErrorCode(result) == ZSTD_error_frameParameter_windowTooLarge)
        return window_too_large;
    if (ZSTD_isError(result))
        return "invalid data";
    decoder->begun = result != 0;
    return NULL;
}

static size_t zstd_memory(const struct body_decoder *decoder)
{
    return ZSTD_sizeof_DStream(decoder->state.zstd);
}

/* ---- lz4 frames ---- */

static void lz4_begin(struct body_decoder *decoder)
{
    if (LZ4F_isError(LZ4F_createDecompressionContext(&decoder->state.lz4, LZ4F_VERSION)))
        abort(); /* out of memory, as in base/mem.h */
}

static void lz4_end(struct body_decoder *decoder)
{
    LZ4F_freeDecompressionContext(decoder->state.lz4);
}

/* Tracks the peak: the library keeps the largest frame's buffers between frames. */
static void lz4_note_memory(struct body_decoder *decoder)
{
    LZ4F_frameInfo_t info;
    size_t none = 0;
    if (LZ4F_isError(LZ4F_getFrameInfo(decoder->state.lz4, &info, NULL, &none)))
        return; /* the frame header is incomplete */
    /* Two blocks (ids 4 to 7: 64 KiB to 4 MiB) and the dictionaries. */
    size_t bytes = ((size_t)2 << (8 + 2 * info.blockSizeID)) + (size_t)128 * 1024;
    if (bytes > decoder->bytes)
        decoder->bytes = bytes;
}

static const char *lz4_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    size_t in = left_len(decoder), out = room;
    size_t result = LZ4F_decompress(decoder->state.lz4, to, &out, left(decoder), &in, NULL);
    decoder->at += in;
    *ret_len = out;
    if (LZ4F_isError(result))
        return "invalid data";
    decoder->begun = result != 0;
    if (decoder->begun)
        lz4_note_memory(decoder);
    return NULL;
}

/* ---- brotli ---- */

/* Each allocation is prefixed with its size, so that br_release can subtract it. */
#define BR_SIZE_BYTES ((size_t)16)

static void *br_allocate(void *arg, size_t size)
{
    struct body_decoder *decoder = arg;
    size_t *piece = mem_made(malloc(BR_SIZE_BYTES + size));
    *piece = size;
    decoder->bytes += size;
    return (char *)piece + BR_SIZE_BYTES;
}

static void br_release(void *arg, void *memory)
{
    struct body_decoder *decoder = arg;
    if (memory == NULL)
        return;
    size_t *piece = (size_t *)(void *)((char *)memory - BR_SIZE_BYTES);
    decoder->bytes -= *piece;
    free(piece);
}

static void br_begin(struct body_decoder *decoder)
{
    decoder->state.br = mem_made(BrotliDecoderCreateInstance(br_allocate, br_release, decoder));
}

static void br_end(struct body_decoder *decoder)
{
    BrotliDecoderDestroyInstance(decoder->state.br);
}

static const char *br_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    if (decoder->finished)
        return "extra bytes after the brotli data";
    decoder->begun = true;
    size_t in = left_len(decoder), out = room;
    const unsigned char *next_in = (const unsigned char *)left(decoder);
    unsigned char *next_out = (unsigned char *)to;
    BrotliDecoderResult result =
        BrotliDecoderDecompressStream(decoder->state.br, &in, &next_in, &out, &next_out, NULL);
    decoder->at = decoder->input_len - in;
    *ret_len = room - out;
    if (result == BROTLI_DECODER_RESULT_ERROR)
        return "invalid data";
    if (result == BROTLI_DECODER_RESULT_SUCCESS) {
        decoder->finished = true;
        decoder->begun = false;
    }
    return NULL;
}

/*
 * ---- ClickHouse's blocks ----
 *
 * In ClickHouse's native compression, a body is a sequence of these blocks:
 *
 *   16 bytes  CityHash128 (1.0.2) of what follows, little-endian
 *    1 byte   method: 0x82 LZ4, 0x90 ZSTD, 0x02 none
 *    4 bytes  length of the block from the method on
 *    4 bytes  length of its content
 *   …         content
 *
 * A block is read whole, checked, and then decoded.
 */
#define CHECKSUM_BYTES 16u
#define HEADER_BYTES   9u /* method and both lengths */
#define HEAD_BYTES     (CHECKSUM_BYTES + HEADER_BYTES)

enum method { METHOD_NONE = 0x02, METHOD_LZ4 = 0x82, METHOD_ZSTD = 0x90 };

static void native_end(struct body_decoder *decoder)
{
    buf_clear(&decoder->packed);
    free(decoder->content);
}

/* Returns the block's total size, or HEAD_BYTES while its head is incomplete. */
static size_t native_wanted(const struct buf *packed)
{
    return packed->len < HEAD_BYTES
               ? HEAD_BYTES
               : CHECKSUM_BYTES + (size_t)bytes_get(packed->data + CHECKSUM_BYTES + 1, 4);
}

static const char *native_check_head(const struct buf *packed)
{
    const char *head = packed->data + CHECKSUM_BYTES;
    size_t len = (size_t)bytes_get(head + 1, 4), content_len = (size_t)bytes_get(head + 5, 4);
    unsigned char method = (unsigned char)*head;
    if (method != METHOD_NONE && method != METHOD_LZ4 && method != METHOD_ZSTD)
        return "a block has an unknown compression method (known are LZ4, ZSTD and none)";
    if (len < HEADER_BYTES)
        return "a block is shorter than its header";
    if (len > BLOCK_BYTES_MAX || content_len > BLOCK_BYTES_MAX)
        return "a block is larger than 16 MiB";
    return NULL;
}

static bool native_unpack(unsigned char method, const char *data, size_t len, char *to, size_t size)
{
    if (method == METHOD_NONE) {
        if (len == size)
            memcpy(to, data, len);
        return len == size;
    }
    if (method == METHOD_LZ4)
        return LZ4_decompress_safe(data, to, (int)len, (int)size) == (int)size;
    return ZSTD_decompress(to, size, data, len) == size; /* error codes never equal a valid size */
}

/* Verifies and decompresses a complete block. */
static const char *native_complete(struct body_decoder *decoder)
{
    const char *sum = decoder->packed.data, *head = sum + CHECKSUM_BYTES;
    size_t len = decoder->packed.len - CHECKSUM_BYTES;
    struct city_hash hash = city_hash_128(head, len);
    if (hash.low != bytes_get(sum, 8) || hash.high != bytes_get(sum + 8, 8))
        return "the checksum of a block is wrong";
    size_t content_len = (size_t)bytes_get(head + 5, 4);
    decoder->content = mem_realloc(decoder->content, content_len + 1);
    if (!native_unpack((unsigned char)*head, head + HEADER_BYTES, len - HEADER_BYTES,
                       decoder->content, content_len))
        return "a block cannot be decompressed";
    decoder->content_len = content_len;
    buf_clear(&decoder->packed);
    return NULL;
}

/* Reads up to the end of the next non-empty block. */
static const char *native_read(struct body_decoder *decoder)
{
    struct buf *packed = &decoder->packed;
    const char *problem = NULL;
    while (problem == NULL && left_len(decoder) && decoder->content_len == 0) {
        size_t part = native_wanted(packed) - packed->len;
        if (part > left_len(decoder))
            part = left_len(decoder);
        buf_append(packed, left(decoder), part);
        decoder->at += part;
        if (packed->len == HEAD_BYTES)
            problem = native_check_head(packed);
        if (problem == NULL && packed->len >= HEAD_BYTES && packed->len == native_wanted(packed))
            problem = native_complete(decoder);
    }
    return problem;
}

static const char *native_step(struct body_decoder *decoder, char *to, size_t room, size_t *ret_len)
{
    const char *problem = native_read(decoder);
    size_t len = decoder->content_len - decoder->content_at;
    *ret_len = len < room ? len : room;
    if (*ret_len)
        memcpy(to, decoder->content + decoder->content_at, *ret_len);
    decoder->content_at += *ret_len;
    if (decoder->content_at == decoder->content_len) {
        /* Free it now: a few hundred bytes can expand to megabytes, on many connections at once. */
        free(decoder->content);
        decoder->content = NULL;
        decoder->content_len = decoder->content_at = 0;
    }
    decoder->begun = decoder->packed.len || decoder->content_len;
    return problem;
}

static size_t native_memory(const struct body_decoder *decoder)
{
    return decoder->packed.cap + decoder->content_len;
}

/* ---- interface ---- */

static const struct coding codings[] = {
    [BODY_CLEAR] = {"identity", clear_begin, clear_begin, clear_step, NULL, 0},
    [BODY_GZIP] = {"gzip", zlib_begin, zlib_end, zlib_step, NULL, 16 + MAX_WBITS},
    [BODY_DEFLATE] = {"deflate", zlib_begin, zlib_end, zlib_step, NULL, MAX_WBITS},
    [BODY_ZSTD] = {"zstd", zstd_begin, zstd_end, zstd_step, zstd_memory, 0},
    [BODY_LZ4] = {"lz4", lz4_begin, lz4_end, lz4_step, NULL, 0},
    [BODY_BR] = {"br", br_begin, br_end, br_step, NULL, 0},
    /* has no Content-Encoding */
    [BODY_NATIVE] = {NULL, clear_begin, native_end, native_step, native_memory, 0},
};

bool body_coding_of(const char *content_encoding, enum body_coding *ret_coding)
{
    /* HTTP's and ClickHouse's. "auto" goes by a file's name, and a body has none. */
    static const char *const names[] = {
        [BODY_CLEAR] = "identity none auto",
        [BODY_GZIP] = "gzip x-gzip gz",
        [BODY_DEFLATE] = "deflate",
        [BODY_ZSTD] = "zstd zst",
        [BODY_LZ4] = "lz4",
        [BODY_BR] = "br brotli",
    };
    if (content_encoding == NULL || *content_encoding == '\0') {
        *ret_coding = BODY_CLEAR;
        return true;
    }
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (chxa_has_word(names[i], content_encoding, strncasecmp)) {
            *ret_coding = (enum body_coding)i;
            return true;
        }
    return false;
}

struct body_decoder *body_decoder_new(enum body_coding coding)
{
    struct body_decoder *decoder = mem_alloc(sizeof *decoder);
    decoder->coding = &codings[coding];
    decoder->coding->begin(decoder);
    return decoder;
}

void body_decoder_free(struct body_decoder *decoder)
{
    if (decoder == NULL)
        return;
    decoder->coding->end(decoder);
    free(decoder->input);
    free(decoder);
}

void body_decoder_put(struct body_decoder *decoder, const void *data, size_t len)
{
    assert(left_len(decoder) == 0);
    decoder->input = mem_realloc(decoder->input, len + 1);
    memcpy(decoder->input, data, len);
    decoder->input_len = len;
    decoder->at = 0;
}

int body_decoder_take(struct body_decoder *decoder, void *to, size_t room, size_t *ret_len,
                      struct error *error)
{
    assert(room > 0);
    *ret_len = 0;
    /* A library may still have output after it consumed all input, except between members or
     * frames. */
    while (left_len(decoder) || decoder->begun) {
        size_t at = decoder->at;
        const char *problem = decoder->coding->step(decoder, to, room, ret_len);
        if (problem == window_too_large)
            return error_set(error, CHXA_E_UNSUPPORTED_ENCODING, "%s", problem);
        if (problem)
            return error_set(error, CHXA_E_UNSUPPORTED_ENCODING, "the body is not %s: %s",
                             decoder->coding->name ? decoder->coding->name
                                                   : "in ClickHouse's native compression",
                             problem);
        if (*ret_len || decoder->at == at)
            break;
    }
    return 0;
}

size_t body_decoder_memory(const struct body_decoder *decoder)
{
    const struct coding *coding = decoder->coding;
    return decoder->input_len + (coding->memory ? coding->memory(decoder) : decoder->bytes);
}

int body_decoder_end(const struct body_decoder *decoder, bool needed, struct error *error)
{
    assert(left_len(decoder) == 0);
    bool has_frames = decoder->coding != &codings[BODY_CLEAR] && decoder->coding->name;
    if (decoder->begun || (needed && has_frames && decoder->input == NULL))
        return error_set(error, CHXA_E_BODY_TRUNCATED,
                         "the compressed body was cut short: none of its rows were kept");
    return 0;
}
