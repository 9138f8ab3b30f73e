/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks through a definition that ClickHouse has written. Pure; any thread.
 *
 * Such text has no comments and one spelling, so a pair of brackets can be a single token. Text that
 * a user has typed needs insert_lexer.h.
 */
#ifndef CHXA_SQL_TABLE_TEXT_H
#define CHXA_SQL_TABLE_TEXT_H

#include <stdbool.h>

bool table_text_is_word(char c);
/* Skips one token: a word, a quoted text, a balanced pair of brackets with its content, or a
 * character. NULL if the token is unterminated. */
const char *table_text_token(const char *p);
/* Skips the list element at p, up to the next top-level comma or `end`. NULL: malformed. */
const char *table_text_element(const char *p, const char *end);
/* Returns the position after the first top-level `word`, or NULL. */
const char *table_text_behind(const char *p, const char *end, const char *word);
/* Returns a malloc'd copy of [p, end) without surrounding spaces. */
char *table_text_trimmed(const char *p, const char *end);

#endif
