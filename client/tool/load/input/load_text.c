/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_text.h.
 */
#include "load_text.h"

#include "client/tool/tool.h"

#include <errno.h>
#include <strings.h>

#define STEP_BYTES   ((size_t)128 << 10)
#define SAMPLE_BYTES ((size_t)64 << 10)
/* A slow pipe must not keep the transaction idle until the sample is full. */
#define SAMPLE_MS 5000

struct signature {
    const char *bytes;
    size_t len;
    const char *name, *advice;
};

static const struct signature marks[] = {
    {"\xef\xbb\xbf", 3, "UTF-8", NULL},    {"\xff\xfe\0\0", 4, "UTF-32LE", NULL},
    {"\0\0\xfe\xff", 4, "UTF-32BE", NULL}, {"\xff\xfe", 2, "UTF-16LE", NULL},
    {"\xfe\xff", 2, "UTF-16BE", NULL},     {NULL, 0, NULL, NULL},
};

static const struct signature others[] = {
    {"PK\3\4", 4, "a ZIP archive or a workbook", "unpack it, or save the sheet as CSV"},
    {"\xd0\xcf\x11\xe0", 4, "an Office document", "save the sheet as CSV"},
    {"\xfd\x37zXZ", 6, "compressed with xz", "decompress it: xz -dc FILE | chxa load …"},

    {"\x1f\x8b\x08", 3, "compressed with gzip", "decompress it first"},
    {"7z\xbc\xaf", 4, "a 7z archive", "unpack it first"},
    {"%PDF-1.", 7, "a PDF document", NULL},
    {"PAR1\x15", 5, "a Parquet file", "load it with --format Parquet"},
    {"ARROW1\0", 7, "an Arrow file", "load it with --format Arrow"},
    {"Obj\1", 4, "an Avro file", "load it with --format Avro"},
    {"SQLite format 3", 16, "an SQLite database", NULL},
    {NULL, 0, NULL, NULL},
};

static const struct signature *find_signature(const struct signature *list,
                                              const struct load_bytes *bytes)
{
    for (; list->bytes; list++)
        if (bytes->len >= list->len && memcmp(bytes->data, list->bytes, list->len) == 0)
            return list;
    return NULL;
}

static bool is_native(const char *encoding)
{
    return encoding == NULL || strcasecmp(encoding, "UTF-8") == 0 ||
           strcasecmp(encoding, "UTF8") == 0 || strcasecmp(encoding, "binary") == 0;
}

/* Returns a converter to UTF-8, or NULL if iconv does not know the encoding. */
static iconv_t open_converter(const char *encoding)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    return (intptr_t)converter == -1 ? NULL : converter;
}

bool load_encoding_is_known(const char *encoding)
{
    if (is_native(encoding))
        return true;
    iconv_t converter = *encoding ? open_converter(encoding) : NULL;
    return converter && iconv_close(converter) == 0;
}

/* True if a NUL is in the first line, or follows its end. UTF-16 and UTF-32 have one there, and
 * could otherwise pass for UTF-8. */
static bool starts_with_nuls(const struct load_bytes *bytes)
{
    const char *end = memchr(bytes->data, '\n', bytes->len);
    size_t len = end ? (size_t)(end - bytes->data) + 2 : bytes->len;
    return memchr(bytes->data, '\0', len < bytes->len ? len : bytes->len) != NULL;
}

/* True if the sample is UTF-8, and more than ASCII. Its end may cut a character. */
static bool is_evidently_utf8(const struct load_bytes *bytes, bool ended)
{
    size_t valid = load_utf8_prefix(bytes->data, bytes->len);
    size_t ascii = 0;
    while (ascii < valid && (unsigned char)bytes->data[ascii] < 0x80)
        ascii++;
    return ascii < valid && bytes->len - valid < (ended ? 1U : 4U);
}

/* Moves what can be converted from `raw` into the window. */
static void convert(struct load_text *text)
{
    char *in = text->raw.data;
    size_t left = text->raw.len;
    while (left && !text->is_invalid) {
        size_t room = 2 * left + 16;
        char *out = load_bytes_reserve(&text->window, room);
        size_t result = iconv(text->converter, &in, &left, &out, &room);
        text->window.len = (size_t)(out - text->window.data);
        if (result == (size_t)-1 && errno == EINVAL) /* the rest of a character is still to come */
            break;
        text->is_invalid = result == (size_t)-1 && errno != E2BIG;
    }
    memmove(text->raw.data, in, left);
    text->raw.len = left;
    if (text->ended) { /* some converters hold a letter back, to see whether an accent follows */
        size_t room = 16;
        char *out = load_bytes_reserve(&text->window, room);
        iconv(text->converter, NULL, NULL, &out, &room);
        text->window.len = (size_t)(out - text->window.data);
        text->is_invalid = left > 0;
        text->ended = left == 0;
    }
}

static bool read_once(struct load_text *text, struct load_fault *fault)
{
    if (text->is_invalid)
        return load_refuse(fault, load_text_line_of(text, load_text_end(text)),
                           "the file is damaged, or --encoding must name another encoding",
                           "the text is not %s", text->encoding);
    struct load_bytes *into = text->encoding ? &text->raw : &text->window;
    ptrdiff_t n =
        load_unpack_read(text->unpack, load_bytes_reserve(into, text->step), text->step, fault);
    if (n < 0)
        return false;
    into->len += (size_t)n;
    text->ended = n == 0;
    if (text->encoding)
        convert(text);
    load_bytes_seal(&text->window);
    return true;
}

static bool read_sample(struct load_text *text, struct load_fault *fault)
{
    int64_t until_ms = tool_clock_ms(CLOCK_MONOTONIC) + SAMPLE_MS;
    text->step = SAMPLE_BYTES;
    while (!text->ended && text->window.len < SAMPLE_BYTES) {
        if (!read_once(text, fault))
            return false;
        text->step = SAMPLE_BYTES - text->window.len; /* the same sample, however reads are cut */
        if (tool_clock_ms(CLOCK_MONOTONIC) > until_ms &&
            load_count_lines(text->window.data, load_text_end(text)) > 3)
            break;
    }
    text->step = STEP_BYTES;
    return true;
}

bool load_text_open(struct load_text *text, struct load_unpack *unpack, const char *encoding,
                    bool has_siblings, struct load_fault *fault)
{
    *text = (struct load_text){.unpack = unpack, .line = 1};
    if (!read_sample(text, fault))
        return false;
    struct load_bytes *window = &text->window;
    if (encoding && strcasecmp(encoding, "binary") == 0)
        return true;
    const struct signature *other = find_signature(others, window);
    if (other)
        return load_refuse(fault, 0, other->advice, "it is %s, not text", other->name);
    if (window->len > 10 && memcmp(window->data, "BZh", 3) == 0 &&
        memcmp(window->data + 4, "1AY&SY", 6) == 0)
        return load_refuse(fault, 0, "decompress it: bzip2 -dc FILE | chxa load …",
                           "it is compressed with bzip2, not text");
    if (window->len > 512 && memcmp(window->data + 257, "ustar", 5) == 0 && !window->data[99])
        return load_refuse(fault, 0, "unpack it first", "it is a tar archive, not text");
    const struct signature *mark = find_signature(marks, window);
    if (mark) {
        text->has_mark = true;
        encoding = mark->name;
        window->len -= mark->len;
        memmove(window->data, window->data + mark->len, window->len);
    } else if (encoding == NULL && starts_with_nuls(window)) {
        return load_refuse(fault, 1,
                           "name the encoding, such as --encoding utf-16le. If they belong to a "
                           "value, say --encoding utf-8. If a crash left them, get the file again",
                           "the text has NUL bytes, and no byte order mark names its encoding");
    } else if (has_siblings && !is_native(encoding) && is_evidently_utf8(window, text->ended)) {
        return load_refuse(
            fault, 0,
            "--encoding applies to all files: load this one by itself, without that option, or "
            "convert the others with iconv",
            "it looks like UTF-8, whose letters would change if read as %s", encoding);
    }
    if (!is_native(encoding)) {
        text->converter = open_converter(encoding);
        if (text->converter == NULL)
            return load_refuse(fault, 0, NULL, "iconv cannot convert %s here", encoding);
        text->encoding = encoding;
        text->raw = *window;
        *window = (struct load_bytes){0};
        convert(text);
    }
    load_bytes_seal(window);
    return true;
}

bool load_text_more(struct load_text *text, struct load_fault *fault)
{
    const size_t most = (size_t)LOAD_ROW_MIB_MAX << 20;
    size_t left = text->window.len - text->at;
    if (left >= most)
        return load_refuse(fault, text->line,
                           "look for a quote that is not closed. --as-is loads longer rows",
                           "a quote or a row does not end within %u MiB", LOAD_ROW_MIB_MAX);
    memmove(text->window.data, load_text_begin(text), left);
    text->window.len = left;
    text->at = 0;
    load_bytes_seal(&text->window);
    /* A long row is scanned again after each call, so the window doubles. */
    size_t wanted = left < SAMPLE_BYTES ? left + 1 : 2 * left < most ? 2 * left : most;
    while (!text->ended && text->window.len < wanted) {
        if (text->is_invalid && text->window.len > left)
            break; /* the rows before the bad byte come first */
        if (!read_once(text, fault))
            return false;
    }
    return true;
}

bool load_text_refill(struct load_text *text, struct load_fault *fault)
{
    while (!text->ended && !text->is_invalid && text->window.len - text->at < SAMPLE_BYTES)
        if (!load_text_more(text, fault))
            return false;
    return true;
}

bool load_text_skip_line(struct load_text *text, struct load_fault *fault)
{
    for (;;) {
        bool high = false;
        const char *end = load_text_end(text);
        const char *at = load_find(load_text_begin(text), '\n', '\n', &high);
        if (at + 1 < end || text->ended) {
            at += at[0] == '\r' && at[1] == '\n' ? 2 : 1;
            load_text_skip_to(text, at < end ? at : end);
            return true;
        }
        if (!load_text_more(text, fault))
            return false;
    }
}

bool load_text_check(const struct load_text *text, const char *value, size_t len,
                     struct load_fault *fault)
{
    size_t valid = load_utf8_prefix(value, len);
    return valid == len ||
           load_refuse(fault, load_text_line_of(text, value + valid),
                       "name the encoding, such as --encoding windows-1252; --encoding binary "
                       "stores the bytes as they are",
                       "\"%s\" is not UTF-8 (byte 0x%02X)", load_excerpt(value, len),
                       (unsigned char)value[valid]);
}

const char *load_text_hole(const char *value, size_t len, bool is_quoted)
{
    static const char nuls[256];
    return memmem(value, len, nuls, is_quoted ? sizeof nuls : 4);
}

bool load_text_refuse_nuls(const struct load_text *text, const char *nul, struct load_fault *fault)
{
    return load_refuse(fault, load_text_line_of(text, nul),
                       "get the file again. If they belong to a value, say --encoding binary",
                       "the text has NUL bytes, as a crash leaves them");
}

void load_text_close(struct load_text *text)
{
    if (text->converter)
        iconv_close(text->converter);
    load_bytes_free(&text->window);
    load_bytes_free(&text->raw);
    *text = (struct load_text){0};
}
