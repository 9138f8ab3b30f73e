/* SPDX-License-Identifier: Apache-2.0
 *
 * See walk.h. ClickHouse reserves no word: a table, an alias or a column may be called `limit`, and is
 * printed without quotes. So a word ends a FROM clause only if it follows a value.
 */
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ENDS_FROM "SELECT WITH ARRAY PREWHERE WHERE WINDOW LIMIT SETTINGS"
/* The keywords that a value follows. */
#define LEADS_VALUE                                                                                \
    "AS ON USING WITH PREWHERE WHERE HAVING QUALIFY BY AND OR LIKE ILIKE REGEXP BETWEEN DIV "      \
    "MOD XOR CASE WHEN THEN ELSE INTERVAL ZONE"

/* ---- tokens ---- */

bool walk_token_is(const struct walk *walk, const struct token *token, const char *words)
{
    const char *text = walk->lexer.text + token->begin;
    size_t len = token->end - token->begin;
    if (token->kind != TOKEN_WORD && token->kind != TOKEN_CHAR)
        return false;
    for (const char *end = words; *end; words = end + 1) {
        for (end = words; *end && *end != ' ';)
            end++;
        if ((size_t)(end - words) == len && (*words | ' ') == (*text | ' ') &&
            strncasecmp(words, text, len) == 0)
            return true;
    }
    return false;
}

bool walk_is_at(const struct walk *walk, const char *words)
{
    return walk_token_is(walk, &walk->token, words);
}

bool walk_is_behind(const struct walk *walk, const char *words)
{
    return walk_token_is(walk, &walk->before, words);
}

bool walk_is_before(const struct walk *walk, const char *words)
{
    const struct token next = insert_lexer_peek(&walk->lexer);
    return walk_token_is(walk, &next, words);
}

bool walk_token_names(const struct walk *walk, const struct token *token, const char *name)
{
    struct insert_lexer lexer = walk->lexer;
    size_t len = token->end - token->begin;
    if (token->kind == TOKEN_WORD)
        return strncmp(lexer.text + token->begin, name, len) == 0 && name[len] == '\0';
    char *text = token_name(&lexer, token);
    bool is_same = text && strcmp(text, name) == 0;
    free(text);
    return is_same;
}

/* ---- clauses ---- */

/* True if an operator or a clause may follow the current token, and not a name. */
static bool ends_value(const struct walk *walk)
{
    if (walk->token.kind == TOKEN_CHAR) /* a clause follows the pipe |> */
        return walk_is_at(walk, ") ] }") || (walk_is_at(walk, ">") && walk_is_behind(walk, "|"));
    if (walk->token.kind != TOKEN_WORD)
        return walk->token.kind != TOKEN_END;
    if (walk_is_at(walk, "SELECT FROM JOIN IN")) /* these count wherever they stand */
        return false;
    /* A name follows a dot, unless that ends a number. */
    if (!walk->follows_value && walk_is_behind(walk, ". AS") && walk->earlier.kind != TOKEN_NUMBER)
        return true;
    if (walk_is_at(walk, "NOT ALL DISTINCT")) /* as in x NOT IN, but also in AND NOT x */
        return walk->follows_value;
    return !walk_is_at(walk, LEADS_VALUE);
}

/* True if no comma behind the current word joins a table, up to the next JOIN. */
static bool ends_from(const struct walk *walk)
{
    if (walk_is_at(walk, "BY"))
        return walk_is_behind(walk, "GROUP ORDER");
    return walk->follows_value && walk_is_at(walk, ENDS_FROM);
}

/* True if the next token is in the list of a USING without parentheses. ClickHouse ends that list at
 * the first item that is no expression, and joins it as a table: USING k, view(…). */
static bool lists_columns(const struct walk *walk)
{
    if (walk->follows_value && walk_is_at(walk, "USING"))
        return true;
    return walk->in_using && !walk_is_at(walk, "( ) NOT JOIN FROM");
}

static bool is_in_from(enum walk_place place)
{
    return place == PLACE_FROM || place == PLACE_JOIN;
}

static void set_comma(struct walk *walk, enum walk_place place)
{
    if (walk->depth < WALK_DEPTH_MAX)
        walk->behind_comma[walk->depth] = (unsigned char)place;
}

static enum walk_place get_comma(const struct walk *walk)
{
    return walk->depth < WALK_DEPTH_MAX ? walk->behind_comma[walk->depth] : PLACE_JOIN;
}

/* True if a query follows, and no table with the name of its first word. */
static bool is_query_next(const struct walk *walk)
{
    struct insert_lexer ahead = walk->lexer;
    const struct token first = insert_lexer_next(&ahead);
    const struct token second = insert_lexer_next(&ahead);
    return walk_token_is(walk, &first, "SELECT WITH FROM VALUES") &&
           !walk_token_is(walk, &second, ") , .");
}

/* Enters the current bracket, and returns the place of the first token in it. */
static enum walk_place enter_bracket(struct walk *walk)
{
    enum walk_place called = walk->called;
    walk->depth++;
    set_comma(walk, PLACE_NONE);
    if (!walk_is_at(walk, "(") || !(called || walk->place) || is_query_next(walk))
        return PLACE_NONE;
    set_comma(walk, is_in_from(walk->place) ? PLACE_JOIN : called); /* as in FROM (a, b) */
    return called == PLACE_ARGUMENT ? called : walk->place;
}

/* Returns the place of the current token's arguments, in case a call of it follows. */
static enum walk_place place_of_arguments(const struct walk *walk)
{
    if (walk->token.kind != TOKEN_WORD && walk->token.kind != TOKEN_QUOTED)
        return PLACE_NONE;
    if (!walk->follows_value && walk_is_at(walk, "in " WALK_IN_CALLS))
        return PLACE_IN;
    return walk->place && walk->place != PLACE_IN ? PLACE_ARGUMENT : PLACE_NONE;
}

/* Follows the brackets and clauses past the current token, and returns the place behind it. */
static enum walk_place pass_token(struct walk *walk)
{
    if (walk_is_at(walk, ","))
        return get_comma(walk);
    if (walk_is_at(walk, "( [ {"))
        return enter_bracket(walk);
    if (walk_is_at(walk, ") ] }") && walk->depth)
        walk->depth--;
    if (walk->token.kind != TOKEN_WORD)
        return PLACE_NONE;
    /* ENGINE = Join joins nothing. */
    bool joins = walk_is_at(walk, "JOIN") && !walk->joins_array && !walk_is_behind(walk, "=");
    if (joins || walk_is_at(walk, "FROM")) {
        set_comma(walk, PLACE_JOIN);
        return joins ? PLACE_JOIN : PLACE_FROM;
    }
    if (get_comma(walk) == PLACE_JOIN && ends_from(walk))
        set_comma(walk, PLACE_NONE);
    return walk_is_at(walk, "IN") ? PLACE_IN : PLACE_NONE;
}

/* True if the current token is no table after all: IN (a, b), IN (f(a)), v(a = 1), or USING a, b. */
static bool is_ruled_out(const struct walk *walk)
{
    if (walk->in_using && walk_is_behind(walk, ","))
        return !walk_is_at(walk, "( NOT") && !walk_is_before(walk, "(");
    if (walk->place == PLACE_ARGUMENT)
        return walk_is_before(walk, "=");
    return walk->place == PLACE_IN && walk_is_behind(walk, "(") && walk->token.kind != TOKEN_CHAR &&
           insert_lexer_peek(&walk->lexer).kind == TOKEN_CHAR && !walk_is_before(walk, ") .");
}

/* ---- the walk ---- */

struct walk walk_of(const char *text)
{
    return (struct walk){.lexer = {.text = text, .len = strlen(text)}};
}

bool walk_next(struct walk *walk)
{
    enum walk_place place = pass_token(walk);
    walk->called = place_of_arguments(walk);
    walk->joins_array = walk->follows_value && walk_is_at(walk, "ARRAY");
    walk->in_using = lists_columns(walk);
    walk->follows_value = ends_value(walk);
    walk->place = place;
    walk->may_be_table = place || walk_is_at(walk, "JOIN , . (");

    walk->earlier = walk->before;
    walk->before = walk->token;
    walk->token = insert_lexer_next(&walk->lexer);
    if (is_ruled_out(walk))
        walk->place = PLACE_NONE;
    return walk->token.kind != TOKEN_END && walk->token.kind != TOKEN_ERROR;
}

struct insert_lexer walk_lexer(const struct walk *walk)
{
    struct insert_lexer lexer = walk->lexer;
    lexer.pos = walk->token.begin;
    return lexer;
}
