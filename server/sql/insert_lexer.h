/* SPDX-License-Identifier: Apache-2.0
 *
 * A lexer for as much of ClickHouse's SQL as the head of an INSERT needs. Pure; any thread. Accepts
 * arbitrary bytes and never reads past len; linear time.
 *
 * Blanks and comments are skipped. A nested comment is an error, because versions disagree about
 * it: the newest servers nest comments, 18.16 does not.
 */
#ifndef CHXA_CH_INSERT_LEXER_H
#define CHXA_CH_INSERT_LEXER_H

#include <stdbool.h>
#include <stddef.h>

enum token_kind {
    TOKEN_END,
    TOKEN_WORD,   /* bare word or keyword */
    TOKEN_NUMBER, /* begins with a digit; also names like 2024_events */
    TOKEN_QUOTED, /* name in backticks or double quotes */
    TOKEN_STRING, /* '…', $tag$…$tag$, typographic quotes */
    TOKEN_CHAR,   /* any other single byte */
    TOKEN_ERROR,  /* see lexer.problem; the lexer does not advance */
};

struct token {
    enum token_kind kind;
    size_t begin, end;
};

struct insert_lexer {
    const char *text;
    size_t len;
    size_t pos;
    const char *problem;
    size_t heredoc_misses;
};

struct token insert_lexer_next(struct insert_lexer *lexer);
struct token insert_lexer_peek(const struct insert_lexer *lexer);

/* Ignores ASCII case. */
bool token_is_word(const struct insert_lexer *lexer, const struct token *token, const char *word);
bool token_is_char(const struct insert_lexer *lexer, const struct token *token, char c);
/* Take the next token if it is that word or character, and return whether it was. */
bool token_take_word(struct insert_lexer *lexer, const char *word);
bool token_take_char(struct insert_lexer *lexer, char c);
/* Returns the name in a WORD, a QUOTED, or a NUMBER with letters; the caller frees it. Returns NULL
 * and sets lexer->problem if the token is not a name, is empty, or contains a NUL or an escape that
 * servers read differently. */
char *token_name(struct insert_lexer *lexer, const struct token *token);

#endif
