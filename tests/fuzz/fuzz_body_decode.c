/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of compressed bodies: however the input is cut and however little room there is, the same must come out.
 * The first byte chooses the coding, the second the size of the pieces, the third the room. The checksums of ClickHouse's
 * own blocks are put right first: else nothing would ever get past them.
 */
#include "base/buf.h"
#include "format/body_decode.h"
#include "format/city_hash.h"
#include "fuzz/target.h"

#define CHOICES         3u
#define OUT_BYTES_MAX   20000u /* a few bytes may become gigabytes */
#define CHECKSUM_BYTES  16u
#define HEAD_BYTES      9u
#define PIECE_BYTES_MAX 37u
#define TOO_LONG        1

static void little_endian(unsigned char *to, uint64_t value)
{
    for (unsigned i = 0; i < 8; i++)
        to[i] = (unsigned char)(value >> 8 * i);
}

static void put_sums_right(unsigned char *block, size_t len)
{
    while (len >= CHECKSUM_BYTES + HEAD_BYTES) {
        const unsigned char *size = block + CHECKSUM_BYTES + 1;
        size_t packed =
            size[0] | (size_t)size[1] << 8 | (size_t)size[2] << 16 | (size_t)size[3] << 24;
        if (packed < HEAD_BYTES || packed > len - CHECKSUM_BYTES)
            return;
        struct city_hash hash = city_hash_128((char *)block + CHECKSUM_BYTES, packed);
        little_endian(block, hash.low);
        little_endian(block + 8, hash.high);
        block += CHECKSUM_BYTES + packed;
        len -= CHECKSUM_BYTES + packed;
    }
}

/* 0, an error of the decoder's, or TOO_LONG. */
static int decode(enum body_coding coding, const char *data, size_t len, size_t step, size_t room,
                  struct buf *out)
{
    struct body_decoder *decoder = body_decoder_new(coding);
    struct error error = {0};
    char *to = malloc(room);
    assert(to);
    int code = 0;
    while (len && code == 0) {
        size_t some = len < step ? len : step, got;
        char *piece = fuzz_text((const uint8_t *)data, some);
        body_decoder_put(decoder, piece, some);
        free(piece);
        data += some;
        len -= some;
        do {
            code = body_decoder_take(decoder, to, room, &got, &error);
            assert(code || got <= room);
            if (code == 0 && !buf_append(out, to, got))
                code = TOO_LONG;
            (void)body_decoder_memory(decoder);
        } while (code == 0 && got);
    }
    if (code == 0)
        code = body_decoder_end(decoder, true, &error);
    free(to);
    error_clear(&error);
    body_decoder_free(decoder);
    return code;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < CHOICES)
        return 0;
    enum body_coding coding = (enum body_coding)(data[0] % (BODY_NATIVE + 1));
    size_t step = data[1] % PIECE_BYTES_MAX + 1, room = data[2] + 1u;
    char *body = fuzz_text(data + CHOICES, size - CHOICES);
    size -= CHOICES;
    if (coding == BODY_NATIVE)
        put_sums_right((unsigned char *)body, size);
    struct buf whole = {.bytes_max = OUT_BYTES_MAX}, pieces = whole, sips = whole;
    int code = decode(coding, body, size, size + 1, 65536, &whole);
    int code_pieces = decode(coding, body, size, step, 65536, &pieces);
    int code_sips = decode(coding, body, size, size + 1, room, &sips);
    if (code != TOO_LONG && code_pieces != TOO_LONG && code_sips != TOO_LONG)
        assert(code == code_pieces && code == code_sips);
    if (code == 0 && code_pieces == 0 && code_sips == 0) {
        assert(whole.len == pieces.len && whole.len == sips.len);
        assert(whole.len == 0 || (memcmp(whole.data, pieces.data, whole.len) == 0 &&
                                  memcmp(whole.data, sips.data, whole.len) == 0));
    }
    buf_clear(&whole);
    buf_clear(&pieces);
    buf_clear(&sips);
    free(body);
    return 0;
}
