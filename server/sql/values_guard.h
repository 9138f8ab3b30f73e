/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the rows of a VALUES clause pass if they can read nothing: literals, query parameters,
 * arithmetic, casts and a list of pure functions. ClickHouse may then evaluate them with the node's
 * account. Streams; accepts arbitrary bytes. Pure; any thread.
 *
 * We cannot know for sure where ClickHouse sees a string end. It reads some types, such as a
 * DateTime, by their length, and so may swallow a quote. It would then take the next string for SQL.
 * So the output is harmless wherever the strings are taken to be:
 *
 *   - Outside of strings there are only known words, and comments are empty.
 *   - Inside of strings, \xNN escapes break up each "(", each start of a comment, and each word that
 *     can name a table without a bracket. The string's value stays the same.
 *
 * Text inside a string cannot join text outside, because only a comment could hide the quote.
 */
#ifndef CHXA_SQL_VALUES_GUARD_H
#define CHXA_SQL_VALUES_GUARD_H

#include "base/buf.h"

#include <stdint.h>

/* Also bounds a number, which may have hundreds of digits. */
#define VALUES_WORD_BYTES_MAX 1023U

enum values_state {
    VALUES_IN_CODE,
    VALUES_IN_WORD,
    VALUES_AFTER_SIGN, /* "-" or "/", which may begin a comment */
    VALUES_IN_STRING,
    VALUES_IN_ESCAPE,
    VALUES_IN_LINE_COMMENT,
    VALUES_IN_BLOCK_COMMENT,
};

/* What the last token allows next. */
enum values_last {
    VALUES_LAST_OTHER,
    VALUES_LAST_BRACE,     /* any word, as the name of a parameter */
    VALUES_LAST_PARAMETER, /* only ":" */
    VALUES_LAST_CONSTANT,  /* no "(" */
};

/* Start with it zeroed. */
struct values_guard {
    /* For rows that may use any function, but no table. The output is then of no use. */
    bool refuses_only_queries;
    /* Where it is, counted from 1 and from 0. */
    uint64_t row;
    size_t column;
    /* After a refusal: the word or character. */
    char word[VALUES_WORD_BYTES_MAX + 1];

    size_t word_len, depth;
    enum values_state state;
    enum values_last last;
    uint64_t recent; /* the last bytes of a string or comment, in lower case; or the sign */
};

/* Appends the text for ClickHouse to out; the last word may be held back. False: it is refused. */
bool values_guard_put(struct values_guard *guard, const char *data, size_t len, struct buf *out);
/* Appends what was held back, after the rows have ended. False: the text is refused. */
bool values_guard_end(struct values_guard *guard, struct buf *out);

/* True for a type or a function that may pass. */
bool values_guard_knows(const char *word);
/* Appends the words that may pass, with spaces between them. */
void values_guard_put_words(struct buf *out);

#endif
