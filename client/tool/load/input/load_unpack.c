/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_unpack.h. Each compression is a row of `codecs`. A build of the client alone may lack
 * some of the libraries.
 */
#include "load_unpack.h"

#include "client/tool/tool.h"
#include "load_bytes.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#ifdef CHXA_HAS_ZLIB
#include <zlib.h>
#endif
#ifdef CHXA_HAS_LIBZSTD
#include <zstd.h>
#endif
#ifdef CHXA_HAS_LIBLZ4
#include <lz4frame.h>
#endif
#ifdef CHXA_HAS_LIBBROTLIDEC
#include <brotli/decode.h>
#endif

#define INPUT_BYTES ((size_t)64 << 10)
#define MAGIC_BYTES 4U

enum progress { WITHIN_FRAME, FRAME_ENDED, DAMAGED };

struct load_unpack {
    struct load_source *source;
    const struct codec *codec; /* NULL: not compressed */
    void *state;               /* the library's */
    enum progress progress;
    size_t at, len;
    unsigned char input[INPUT_BYTES];
};

struct codec {
    const char *name, *magic;
    void (*begin)(struct load_unpack *unpack);
    /* Advances unpack->at. *len is the room before the call, and the output after it. */
    enum progress (*step)(struct load_unpack *unpack, char *to, size_t *len);
    void (*end)(struct load_unpack *unpack);
};

#ifdef CHXA_HAS_ZLIB
static void zlib_begin(struct load_unpack *unpack)
{
    /* "deflate" may have no header. With 32, zlib accepts its own and that of gzip. */
    bool is_raw = unpack->codec->magic == NULL && (unpack->input[0] & 0x0f) != Z_DEFLATED;
    z_stream *zlib = unpack->state = load_checked(calloc(1, sizeof *zlib));
    if (inflateInit2(zlib, is_raw ? -MAX_WBITS : 32 + MAX_WBITS) != Z_OK)
        load_checked(NULL);
}

static enum progress zlib_step(struct load_unpack *unpack, char *to, size_t *len)
{
    z_stream *zlib = unpack->state;
    zlib->next_in = unpack->input + unpack->at;
    zlib->avail_in = (uInt)(unpack->len - unpack->at);
    zlib->next_out = (unsigned char *)to;
    zlib->avail_out = (uInt)*len;
    int result = inflate(zlib, Z_NO_FLUSH);
    unpack->at = unpack->len - zlib->avail_in;
    *len -= zlib->avail_out;
    if (result == Z_STREAM_END)
        return inflateReset(zlib) == Z_OK ? FRAME_ENDED : DAMAGED;
    return result == Z_OK || result == Z_BUF_ERROR ? WITHIN_FRAME : DAMAGED;
}

static void zlib_end(struct load_unpack *unpack)
{
    inflateEnd(unpack->state);
    free(unpack->state);
}
#define ZLIB_STEPS zlib_begin, zlib_step, zlib_end
#else
#define ZLIB_STEPS NULL, NULL, NULL
#endif

#ifdef CHXA_HAS_LIBZSTD
static void zstd_begin(struct load_unpack *unpack)
{
    unpack->state = load_checked(ZSTD_createDStream());
}

static enum progress zstd_step(struct load_unpack *unpack, char *to, size_t *len)
{
    ZSTD_inBuffer in = {unpack->input, unpack->len, unpack->at};
    ZSTD_outBuffer out = {.size = *len};
    out.dst = to;
    size_t result = ZSTD_decompressStream(unpack->state, &out, &in);
    unpack->at = in.pos;
    *len = out.pos;
    return ZSTD_isError(result) ? DAMAGED : result ? WITHIN_FRAME : FRAME_ENDED;
}

static void zstd_end(struct load_unpack *unpack)
{
    ZSTD_freeDStream(unpack->state);
}
#define ZSTD_STEPS zstd_begin, zstd_step, zstd_end
#else
#define ZSTD_STEPS NULL, NULL, NULL
#endif

#ifdef CHXA_HAS_LIBLZ4
static void lz4_begin(struct load_unpack *unpack)
{
    LZ4F_dctx *lz4 = NULL;
    LZ4F_createDecompressionContext(&lz4, LZ4F_VERSION);
    unpack->state = load_checked(lz4);
}

static enum progress lz4_step(struct load_unpack *unpack, char *to, size_t *len)
{
    size_t in = unpack->len - unpack->at;
    size_t result = LZ4F_decompress(unpack->state, to, len, unpack->input + unpack->at, &in, NULL);
    unpack->at += in;
    return LZ4F_isError(result) ? DAMAGED : result ? WITHIN_FRAME : FRAME_ENDED;
}

static void lz4_end(struct load_unpack *unpack)
{
    LZ4F_freeDecompressionContext(unpack->state);
}
#define LZ4_STEPS lz4_begin, lz4_step, lz4_end
#else
#define LZ4_STEPS NULL, NULL, NULL
#endif

#ifdef CHXA_HAS_LIBBROTLIDEC
static void brotli_begin(struct load_unpack *unpack)
{
    unpack->state = load_checked(BrotliDecoderCreateInstance(NULL, NULL, NULL));
}

static enum progress brotli_step(struct load_unpack *unpack, char *to, size_t *len)
{
    if (unpack->progress == FRAME_ENDED) /* brotli has one stream, and nothing after it */
        return DAMAGED;
    size_t in = unpack->len - unpack->at, room = *len;
    const unsigned char *next_in = unpack->input + unpack->at;
    unsigned char *next_out = (unsigned char *)to;
    BrotliDecoderResult result =
        BrotliDecoderDecompressStream(unpack->state, &in, &next_in, &room, &next_out, NULL);
    unpack->at = unpack->len - in;
    *len -= room;
    if (result == BROTLI_DECODER_RESULT_ERROR)
        return DAMAGED;
    return result == BROTLI_DECODER_RESULT_SUCCESS ? FRAME_ENDED : WITHIN_FRAME;
}

static void brotli_end(struct load_unpack *unpack)
{
    BrotliDecoderDestroyInstance(unpack->state);
}
#define BROTLI_STEPS brotli_begin, brotli_step, brotli_end
#else
#define BROTLI_STEPS NULL, NULL, NULL
#endif

static const struct codec codecs[] = {
    {"gzip", "\x1f\x8b\x08", ZLIB_STEPS},
    {"x-gzip", "\x1f\x8b\x08", ZLIB_STEPS},
    {"deflate", NULL, ZLIB_STEPS},
    {"zstd", "\x28\xb5\x2f\xfd", ZSTD_STEPS},
    {"zstd", "\x50\x2a\x4d\x18", ZSTD_STEPS}, /* pzstd's first frame */
    {"lz4", "\x04\x22\x4d\x18", LZ4_STEPS},
    {"br", NULL, BROTLI_STEPS},
};
#define CODECS_COUNT (sizeof codecs / sizeof codecs[0])

static const struct codec *codec_named(const char *name)
{
    for (size_t i = 0; name && i < CODECS_COUNT; i++)
        if (strcasecmp(codecs[i].name, name) == 0)
            return &codecs[i];
    return NULL;
}

static const struct codec *codec_of_content(const struct load_unpack *unpack,
                                            const struct codec *named)
{
    /* Parquet compresses its pages, and is often named after that: x.parquet.gz. */
    if (unpack->len >= MAGIC_BYTES && memcmp(unpack->input, "PAR1", MAGIC_BYTES) == 0)
        return NULL;
    if (named && (named->magic == NULL || unpack->len < MAGIC_BYTES))
        return named;
    for (size_t i = 0; i < CODECS_COUNT; i++) {
        const char *magic = codecs[i].magic;
        if (magic && unpack->len >= strlen(magic) &&
            memcmp(unpack->input, magic, strlen(magic)) == 0)
            return &codecs[i];
    }
    /* A browser may have decompressed the file and kept its name. Text has no NUL this early. */
    return memchr(unpack->input, 0, unpack->len < 16 ? unpack->len : 16) ? named : NULL;
}

struct load_unpack *load_unpack_open(struct load_source *source, const char *named, bool is_certain,
                                     struct load_fault *fault)
{
    const struct codec *codec = codec_named(named);
    if (named && codec == NULL && strcasecmp(named, "identity") != 0) {
        load_fail(fault, CHXA_ERR_UNSUPPORTED_ENCODING,
                  "--content-encoding must be one of gzip, deflate, zstd, lz4, br and none");
        return NULL;
    }
    struct load_unpack *unpack = load_checked(calloc(1, sizeof *unpack));
    unpack->source = source;
    for (ptrdiff_t n = 1; n > 0 && unpack->len < MAGIC_BYTES;) {
        n = load_source_read(source, unpack->input + unpack->len, INPUT_BYTES - unpack->len, fault);
        if (n < 0) {
            free(unpack);
            return NULL;
        }
        unpack->len += (size_t)n;
    }
    unpack->codec = is_certain ? codec : codec_of_content(unpack, codec);
    if (unpack->codec && unpack->codec->begin == NULL) {
        load_refuse(fault, 0, "decompress it first, or send it unchecked with --as-is",
                    "this chxa was built without %s", unpack->codec->name);
        free(unpack);
        return NULL;
    }
    if (unpack->codec)
        unpack->codec->begin(unpack);
    return unpack;
}

const char *load_unpack_name(const struct load_unpack *unpack)
{
    return unpack->codec ? unpack->codec->name : NULL;
}

static ptrdiff_t read_clear(struct load_unpack *unpack, char *buffer, size_t room,
                            struct load_fault *fault)
{
    size_t n = unpack->len - unpack->at;
    if (n == 0)
        return load_source_read(unpack->source, buffer, room, fault);
    n = n < room ? n : room;
    memcpy(buffer, unpack->input + unpack->at, n);
    unpack->at += n;
    return (ptrdiff_t)n;
}

ptrdiff_t load_unpack_read(struct load_unpack *unpack, char *buffer, size_t room,
                           struct load_fault *fault)
{
    if (unpack->codec == NULL)
        return read_clear(unpack, buffer, room, fault);
    while (unpack->progress != DAMAGED) {
        /* Within a frame, a library may have output left when the input is used up. */
        if (unpack->at < unpack->len || unpack->progress == WITHIN_FRAME) {
            size_t len = room, before = unpack->at;
            unpack->progress = unpack->codec->step(unpack, buffer, &len);
            if (unpack->progress != DAMAGED && len)
                return (ptrdiff_t)len;
            if (unpack->at == before && unpack->at < unpack->len)
                unpack->progress = DAMAGED;
            if (unpack->progress == DAMAGED || unpack->at < unpack->len)
                continue;
        }
        ptrdiff_t n = load_source_read(unpack->source, unpack->input, INPUT_BYTES, fault);
        if (n == 0 && unpack->progress == WITHIN_FRAME)
            load_fail(fault, CHXA_ERR_BODY_TRUNCATED,
                      tool_printf("the %s data is cut short", unpack->codec->name));
        if (n <= 0)
            return fault->code ? -1 : 0;
        unpack->at = 0;
        unpack->len = (size_t)n;
    }
    load_fail(fault, CHXA_ERR_UNSUPPORTED_ENCODING,
              tool_printf("it is not valid %s data", unpack->codec->name));
    return -1;
}

void load_unpack_free(struct load_unpack *unpack)
{
    if (unpack && unpack->codec)
        unpack->codec->end(unpack);
    free(unpack);
}
