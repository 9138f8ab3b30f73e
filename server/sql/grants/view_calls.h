/* SPDX-License-Identifier: Apache-2.0
 *
 * Knows the functions that need a grant: those that look into a dictionary or a Join table, and those
 * that read a source such as URL. The texts are as ClickHouse prints them. Pure; any thread.
 */
#ifndef CHXA_SQL_GRANTS_VIEW_CALLS_H
#define CHXA_SQL_GRANTS_VIEW_CALLS_H

#include "sql/insert_lexer.h"
#include "sql/view_reads.h"

/* Returns what a function or engine needs on the dictionary or table in its first argument. */
enum view_right view_calls_right(const struct insert_lexer *lexer, const struct token *called);

/* Returns the source that a function reads, as a GRANT names it; or NULL. */
const char *view_calls_source(const struct insert_lexer *lexer, const struct token *called);

/* True if the text calls a function of either kind, or cannot be read. */
bool view_calls_need_grant(const char *text);

/* Finds the string for which a name stands, as in WITH 'a' AS name. False if the text does not define
 * the name so, or has it elsewhere than in the first argument of such a function. */
bool view_calls_constant(const char *text, const char *name, struct token *ret_string);

#endif
