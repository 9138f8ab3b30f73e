/* SPDX-License-Identifier: Apache-2.0
 *
 * A window on the text of a file, converted to UTF-8 and without its byte order mark.
 *
 * A reader consumes whole rows from `at`, and calls load_text_more when the next one is incomplete.
 * So memory follows the longest row, not the file. The window is always sealed (load_bytes.h).
 */
#ifndef CHXA_TOOL_LOAD_TEXT_H
#define CHXA_TOOL_LOAD_TEXT_H

#include "load_bytes.h"
#include "load_unpack.h"

#include <iconv.h>

#define LOAD_ROW_MIB_MAX 32U

struct load_text {
    struct load_unpack *unpack; /* borrowed */
    struct load_bytes window;
    size_t at;     /* the first byte that is not consumed */
    uint64_t line; /* of that byte, from 1; the reader counts */
    bool ended;    /* the window holds the rest of the file */
    size_t step;   /* bytes per read */
    /* conversion */
    const char *encoding; /* NULL: UTF-8, or binary */
    bool has_mark;
    iconv_t converter;
    struct load_bytes raw; /* not converted yet */
    bool is_invalid;       /* `raw` begins with a byte that the encoding does not have */
};

/* True if iconv knows the name, or it is "binary". */
bool load_encoding_is_known(const char *encoding);

/*
 * Fills the window with a sample for detection. Refuses content that is no text, such as a
 * workbook. encoding is the user's, or NULL for UTF-8; a byte order mark overrides it. One of
 * several files is refused if it is evidently UTF-8, and the user has named another encoding.
 * Call load_text_close also after a failure.
 */
bool load_text_open(struct load_text *text, struct load_unpack *unpack, const char *encoding,
                    bool has_siblings, struct load_fault *fault);
/* Drops what is consumed, and adds bytes or sets `ended`. Pointers into the window become invalid. */
bool load_text_more(struct load_text *text, struct load_fault *fault);
/* Makes the window hold a whole sample again, after lines were consumed. */
bool load_text_refill(struct load_text *text, struct load_fault *fault);
/* Consumes one line, if there is one. */
bool load_text_skip_line(struct load_text *text, struct load_fault *fault);
void load_text_close(struct load_text *text);

/* Refuses a value that is not UTF-8. The value lies in the window, at or after `at`. */
bool load_text_check(const struct load_text *text, const char *value, size_t len,
                     struct load_fault *fault);

/* Returns a run of NUL bytes in this value that shows a damaged file, or NULL. A few may be a
 * string's own, and exports put the padding of a FixedString in quotes. */
const char *load_text_hole(const char *value, size_t len, bool is_quoted);

/* Refuses the NUL bytes at this place in the window. Returns false. */
bool load_text_refuse_nuls(const struct load_text *text, const char *nul, struct load_fault *fault);

static inline const char *load_text_begin(const struct load_text *text)
{
    return text->window.data + text->at;
}

static inline const char *load_text_end(const struct load_text *text)
{
    return text->window.data + text->window.len;
}

/* The line of a byte at or after `at`. */
static inline uint64_t load_text_line_of(const struct load_text *text, const char *byte)
{
    return text->line + load_count_lines(load_text_begin(text), byte);
}

/* Consumes everything before `to`, and counts its lines. */
static inline void load_text_skip_to(struct load_text *text, const char *to)
{
    text->line = load_text_line_of(text, to);
    text->at = (size_t)(to - text->window.data);
}

#endif
