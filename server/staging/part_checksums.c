/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_checksums.h.
 */
#include "staging/part_checksums.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "format/body_decode.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HEAD        "checksums format version: "
#define HEAD_PLAIN  HEAD "3\n"
#define HEAD_BLOCKS HEAD "4\n"
#define HEAD_LEN    (sizeof HEAD_BLOCKS - 1)
#define ENTRY_BYTES 19u /* smallest entry: empty name, size, hash, not compressed */

/* ---- numbers ---- */

struct reading {
    const char *at, *end;
    bool bad;
};

static uint64_t read_varint(struct reading *reading)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 63 && reading->at < reading->end; shift += 7) {
        unsigned char byte = (unsigned char)*reading->at++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return value;
    }
    reading->bad = true;
    return 0;
}

static const char *read_bytes(struct reading *reading, uint64_t bytes)
{
    const char *from = reading->at;
    if (bytes > (uint64_t)(reading->end - reading->at)) {
        reading->bad = true;
        return NULL;
    }
    reading->at += bytes;
    return from;
}

static struct city_hash read_hash(struct reading *reading)
{
    const char *from = read_bytes(reading, 16);
    if (from == NULL)
        return (struct city_hash){0, 0};
    return (struct city_hash){bytes_get(from, 8), bytes_get(from + 8, 8)};
}

static void put_varint(struct buf *out, uint64_t value)
{
    while (value >= 0x80) {
        buf_append(out, &(char){(char)(value | 0x80)}, 1);
        value >>= 7;
    }
    buf_append(out, &(char){(char)value}, 1);
}

static void put_word(struct buf *out, uint64_t value)
{
    char word[8];
    bytes_put(word, value, sizeof word);
    buf_append(out, word, sizeof word);
}

static void put_hash(struct buf *out, struct city_hash hash)
{
    put_word(out, hash.low);
    put_word(out, hash.high);
}

/* ---- reading ---- */

static bool unpack(const char *data, size_t len, struct buf *content)
{
    struct body_decoder *decoder = body_decoder_new(BODY_NATIVE);
    struct error damage = {0};
    char piece[4096];
    size_t got = 0;
    body_decoder_put(decoder, data, len);
    do {
        if (body_decoder_take(decoder, piece, sizeof piece, &got, &damage) == 0)
            buf_append(content, piece, got);
    } while (damage.code == 0 && got && content->len <= PART_CHECKSUMS_BYTES_MAX);
    if (damage.code == 0 && got == 0)
        body_decoder_end(decoder, false, &damage);
    bool whole = damage.code == 0 && got == 0;
    body_decoder_free(decoder);
    error_clear(&damage);
    return whole;
}

static bool parse(struct part_checksums *checksums)
{
    const char *from = buf_str(&checksums->content);
    struct reading reading = {from, from + checksums->content.len, false};
    uint64_t n = read_varint(&reading);
    if (reading.bad || n > checksums->content.len / ENTRY_BYTES)
        return false;
    checksums->head_bytes = (size_t)(reading.at - from);
    checksums->files = mem_array((size_t)n + 1, sizeof *checksums->files);
    while (checksums->n_files < n && !reading.bad) {
        struct part_checksum *file = &checksums->files[checksums->n_files++];
        file->name_len = (size_t)read_varint(&reading);
        file->name = read_bytes(&reading, file->name_len);
        file->bytes = read_varint(&reading);
        file->hash = read_hash(&reading);
        const char *compressed = read_bytes(&reading, 1);
        if (compressed && *compressed) {
            file->plain_bytes = read_varint(&reading);
            file->plain_hash = read_hash(&reading);
        }
    }
    return !reading.bad && reading.at == reading.end;
}

bool part_checksums_decode(const struct buf *raw, struct part_checksums *ret_checksums)
{
    bool sound = false;
    *ret_checksums = (struct part_checksums){0};
    if (raw->len >= HEAD_LEN && raw->len <= PART_CHECKSUMS_BYTES_MAX) {
        const char *content = raw->data + HEAD_LEN;
        size_t len = raw->len - HEAD_LEN;
        if (memcmp(raw->data, HEAD_BLOCKS, HEAD_LEN) == 0)
            sound = unpack(content, len, &ret_checksums->content);
        else if (memcmp(raw->data, HEAD_PLAIN, HEAD_LEN) == 0)
            sound = buf_append(&ret_checksums->content, content, len);
    }
    return sound && parse(ret_checksums);
}

int part_checksums_read(int dir, struct part_checksums *ret_checksums)
{
    struct buf raw = {0};
    *ret_checksums = (struct part_checksums){0};
    int result = dirs_read_file(dir, CHECKSUMS_FILE, PART_CHECKSUMS_BYTES_MAX, &raw);
    if (result != 0)
        return result == -EFBIG ? -EBADMSG : result;
    bool sound = part_checksums_decode(&raw, ret_checksums);
    buf_clear(&raw);
    return sound ? 0 : -EBADMSG;
}

void part_checksums_clear(struct part_checksums *checksums)
{
    buf_clear(&checksums->content);
    free(checksums->files);
    *checksums = (struct part_checksums){0};
}

const struct part_checksum *part_checksums_find(const struct part_checksums *checksums,
                                                const char *name)
{
    size_t len = strlen(name);
    for (size_t i = 0; i < checksums->n_files; i++) {
        const struct part_checksum *file = &checksums->files[i];
        if (file->name_len == len && memcmp(file->name, name, len) == 0)
            return file;
    }
    return NULL;
}

bool part_checksum_is_placeholder(const struct part_checksum *file)
{
    return file->bytes == 0 && file->hash.low == 0 && file->hash.high == 0 &&
           memmem(file->name, file->name_len, ".gin_", strlen(".gin_")) != NULL;
}

const struct part_checksum *part_checksums_voucher(const struct part_checksums *checksums,
                                                   const char *name)
{
    const struct part_checksum *file = part_checksums_find(checksums, name);
    return file && !part_checksum_is_placeholder(file) && strcmp(name, CHECKSUMS_FILE) != 0 ? file
                                                                                            : NULL;
}

/* ---- one file ---- */

void part_file_hash_add(struct part_file_hash *file, const char *data, size_t len)
{
    while (len) {
        size_t room = PART_PIECE_BYTES - file->piece_len, n = len < room ? len : room;
        if (n < PART_PIECE_BYTES)
            memcpy(file->piece + file->piece_len, data, n);
        file->piece_len = (file->piece_len + n) % PART_PIECE_BYTES;
        if (file->piece_len == 0)
            file->hash = city_hash_128_seeded(n < PART_PIECE_BYTES ? file->piece : data,
                                              PART_PIECE_BYTES, file->hash);
        data += n;
        len -= n;
    }
}

struct city_hash part_file_hash_end(const struct part_file_hash *file)
{
    return file->piece_len ? city_hash_128_seeded(file->piece, file->piece_len, file->hash)
                           : file->hash;
}

/* ---- writing ---- */

void part_checksums_add(const struct part_checksums *checksums, const char *name, uint64_t bytes,
                        struct city_hash hash, struct buf *ret_text)
{
    const struct buf *old = &checksums->content;
    buf_puts(ret_text, HEAD_PLAIN);
    put_varint(ret_text, checksums->n_files + 1);
    buf_append(ret_text, old->data + checksums->head_bytes, old->len - checksums->head_bytes);
    put_varint(ret_text, strlen(name));
    buf_puts(ret_text, name);
    put_varint(ret_text, bytes);
    put_hash(ret_text, hash);
    buf_append(ret_text, "", 1); /* not compressed */
}

/* ---- the whole part ---- */

/* SipHash-2-4 with a zero key, and ClickHouse's own 128-bit result. That differs from the 128-bit
 * variant in the SipHash paper, so we cannot use a library. */
struct sip_state {
    uint64_t a, b, c, d;
};

static uint64_t rotate(uint64_t value, unsigned bits)
{
    return value << bits | value >> (64 - bits);
}

static void rounds(struct sip_state *s, unsigned n)
{
    while (n-- > 0) {
        s->a += s->b;
        s->c += s->d;
        s->b = rotate(s->b, 13) ^ s->a;
        s->d = rotate(s->d, 16) ^ s->c;
        s->a = rotate(s->a, 32);
        s->c += s->b;
        s->a += s->d;
        s->b = rotate(s->b, 17) ^ s->c;
        s->d = rotate(s->d, 21) ^ s->a;
        s->c = rotate(s->c, 32);
    }
}

static void take(struct sip_state *s, uint64_t word)
{
    s->d ^= word;
    rounds(s, 2);
    s->a ^= word;
}

struct city_hash part_sip_hash(const char *from, size_t len)
{
    struct sip_state s = {0x736f6d6570736575, 0x646f72616e646f6d, 0x6c7967656e657261,
                          0x7465646279746573};
    size_t whole = len - len % 8;
    for (size_t i = 0; i < whole; i += 8)
        take(&s, bytes_get(from + i, 8));
    take(&s, bytes_get(from + whole, len - whole) | (uint64_t)len << 56);
    s.c ^= 0xff;
    rounds(&s, 4);
    return (struct city_hash){s.a ^ s.b, s.c ^ s.d};
}

static int file_compare(const void *left, const void *right)
{
    const struct part_checksum *a = left, *b = right;
    int order = memcmp(a->name, b->name, a->name_len < b->name_len ? a->name_len : b->name_len);
    return order ? order : (a->name_len > b->name_len) - (a->name_len < b->name_len);
}

static struct part_checksum *sorted_files(const struct part_checksums *checksums)
{
    size_t n = checksums->n_files;
    struct part_checksum *files = mem_array(n + 1, sizeof *files);
    memcpy(files, checksums->files, n * sizeof *files);
    qsort(files, n, sizeof *files, file_compare);
    return files;
}

static bool has_values(const struct part_checksum *file)
{
    return file->name_len > 4 && memcmp(file->name + file->name_len - 4, ".bin", 4) == 0;
}

void part_checksums_total(const struct part_checksums *checksums, char ret_hex[PART_HASH_BYTES + 1])
{
    size_t n = checksums->n_files;
    struct part_checksum *files = sorted_files(checksums);
    struct buf all = {0};
    for (size_t i = 0; i < n; i++) {
        put_word(&all, files[i].name_len);
        buf_append(&all, files[i].name, files[i].name_len);
        put_hash(&all, files[i].hash);
    }
    struct city_hash total = part_sip_hash(buf_str(&all), all.len);
    snprintf(ret_hex, PART_HASH_BYTES + 1, "%016" PRIx64 "%016" PRIx64, total.high, total.low);
    buf_clear(&all);
    free(files);
}

bool part_checksums_are_of(const struct part_checksums *checksums,
                           const struct part_checksum *projection)
{
    char found[PART_HASH_BYTES + 1], told[PART_HASH_BYTES + 1];
    part_checksums_total(checksums, found);
    snprintf(told, sizeof told, "%016" PRIx64 "%016" PRIx64, projection->hash.high,
             projection->hash.low);
    return strcmp(found, told) == 0;
}

uint64_t part_checksums_values(const struct part_checksums *checksums)
{
    struct city_hash sum = {0, 0};
    for (size_t i = 0; i < checksums->n_files; i++) {
        const struct part_checksum *file = &checksums->files[i];
        const struct city_hash both[] = {sum, file->plain_bytes ? file->plain_hash : file->hash};
        if (has_values(file))
            sum = part_sip_hash((const char *)both, sizeof both);
    }
    return sum.low >> 2 | 1;
}

uint64_t part_checksums_names(const struct part_checksums *checksums)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < checksums->n_files; i++)
        if (has_values(&checksums->files[i]))
            sum += part_sip_hash(checksums->files[i].name, checksums->files[i].name_len).low;
    return sum;
}
