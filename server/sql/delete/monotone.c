/* SPDX-License-Identifier: Apache-2.0
 *
 * See monotone.h.
 */
#include "sql/delete/monotone.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/view_rows.h"
#include "sql/view_text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* With each of these, a row of the result can depend on the absence of another. */
#define CLAUSES "LIMIT TOP OFFSET FETCH HAVING QUALIFY OVER EXCEPT FINAL SAMPLE FILL APPLY SETTINGS"
/* Likewise, but a function may have the same name. */
#define JOINS    "LEFT RIGHT FULL ANY ANTI SEMI ASOF PASTE ONLY"
#define IN_CALLS "notIn globalIn globalNotIn nullIn notNullIn globalNullIn globalNotNullIn"

#define DEPTH_MAX 64U

struct cursor {
    struct insert_lexer lexer;
    struct token token;
};

/* Moves to the next token. False: there is none. */
static bool advance(struct cursor *cursor)
{
    cursor->token = insert_lexer_next(&cursor->lexer);
    return cursor->token.kind != TOKEN_END && cursor->token.kind != TOKEN_ERROR;
}

static struct cursor next_of(struct cursor cursor)
{
    advance(&cursor);
    return cursor;
}

static bool is_word_of(const struct cursor *cursor, const char *words)
{
    const struct token *token = &cursor->token;
    if (token->kind != TOKEN_WORD)
        return false;
    char *word = mem_strndup(cursor->lexer.text + token->begin, token->end - token->begin);
    bool is_listed = chxa_has_word(words, word, strncasecmp);
    free(word);
    return is_listed;
}

static bool is_char_of(const struct cursor *cursor, const char *chars)
{
    return cursor->token.kind == TOKEN_CHAR &&
           strchr(chars, cursor->lexer.text[cursor->token.begin]);
}

/* ---- the query ---- */

/* True if the function of this name may look at other rows than its own, or at a table. */
static bool calls_across_rows(struct cursor cursor)
{
    char *name = token_name(&cursor.lexer, &cursor.token);
    char *call = name ? mem_printf("%s()", name) : NULL;
    bool may = name == NULL || chxa_has_word(IN_CALLS, name, strncasecmp) ||
               view_rows_of(call) != VIEW_ROWS_EACH;
    free(call);
    free(name);
    return may;
}

/* True if the IN at the cursor has constants, and so no table. */
static bool has_constants(struct cursor cursor)
{
    do
        advance(&cursor);
    while (is_char_of(&cursor, "("));
    if (is_char_of(&cursor, "{")) { /* {name:type} */
        struct cursor type = next_of(next_of(next_of(cursor)));
        return !is_word_of(&type, "Identifier");
    }
    return cursor.token.kind != TOKEN_WORD && cursor.token.kind != TOKEN_QUOTED;
}

/* `lead` is the last token before this one that is no opening parenthesis. */
static bool keeps_monotone(const struct cursor *at, const struct cursor *lead, bool is_nested)
{
    struct cursor next = next_of(*at);
    bool is_called = is_char_of(&next, "(");
    if (is_word_of(at, "SELECT WITH FROM"))
        return !is_nested || lead->token.kind == TOKEN_END || is_word_of(lead, "FROM JOIN AS");
    if (is_word_of(at, "IN"))
        return has_constants(*at);
    if (is_word_of(at, "DISTINCT"))
        return !is_word_of(&next, "ON");
    if (is_word_of(at, CLAUSES) || (is_word_of(at, JOINS) && !is_called))
        return false;
    bool is_name = at->token.kind == TOKEN_WORD || at->token.kind == TOKEN_QUOTED;
    return !is_name || !is_called || !calls_across_rows(*at);
}

bool monotone_query(const char *text)
{
    struct cursor at = {.lexer = select_lexer(text)};
    struct cursor lead = at;
    bool is_nested = false;
    while (advance(&at)) {
        if (!keeps_monotone(&at, &lead, is_nested))
            return false;
        is_nested = is_char_of(&at, "(");
        if (!is_nested)
            lead = at;
    }
    return at.token.kind == TOKEN_END;
}

/* ---- its place ---- */

/* Moves from an opening bracket to its end, and stays at any other token. */
static void skip_group(struct cursor *at)
{
    long depth = 0;
    do {
        depth += is_char_of(at, "([{") - is_char_of(at, ")]}");
    } while (depth > 0 && advance(at));
}

static bool ends_operand(const struct cursor *at)
{
    return at->token.kind == TOKEN_END || is_char_of(at, ")") || is_word_of(at, "AND OR");
}

/* Reads the operands of AND and OR, from behind *inside to the end of its parentheses. Returns true if one of
 * them is `key IN (` with the subquery, or else parentheses around it. *inside is then that parenthesis. */
static bool enter_operand(struct cursor *inside, size_t begin)
{
    enum { OPERAND_EMPTY, OPERAND_KEY, OPERAND_IN, OPERAND_OTHER } operand = OPERAND_EMPTY;
    size_t n_betweens = 0; /* that lack their AND */
    bool is_positive = false;
    for (struct cursor at = *inside; advance(&at) && !is_char_of(&at, ")");) {
        struct cursor first = at;
        skip_group(&at);
        if (is_char_of(&first, "?,") || is_word_of(&first, "CASE AS"))
            return false; /* they reach across AND and OR */
        if (first.token.begin < begin && begin < at.token.end) {
            struct cursor next = next_of(at);
            is_positive = is_char_of(&first, "(") && ends_operand(&next) &&
                          operand == (first.token.end == begin ? OPERAND_IN : OPERAND_EMPTY);
            *inside = first;
        }
        n_betweens += is_word_of(&first, "BETWEEN");
        if (is_word_of(&first, "AND") && n_betweens)
            n_betweens--;
        else if (is_word_of(&first, "AND OR"))
            operand = n_betweens ? OPERAND_OTHER : OPERAND_EMPTY;
        else if (operand >= OPERAND_IN || is_char_of(&first, "=<>!") ||
                 is_word_of(&first, "NOT IS LIKE ILIKE REGEXP BETWEEN"))
            operand = OPERAND_OTHER;
        else
            operand = is_word_of(&first, "IN") ? OPERAND_IN : OPERAND_KEY;
    }
    return is_positive;
}

bool monotone_place(const char *condition, size_t begin)
{
    struct cursor inside = {.lexer = select_lexer(condition)};
    for (unsigned depth = 0; depth < DEPTH_MAX && enter_operand(&inside, begin); depth++)
        if (inside.token.end == begin)
            return true;
    return false;
}

/* ---- a filter that changes nothing ---- */

#define BEHIND_WHERE "GROUP HAVING ORDER LIMIT"

static bool is_same_token(const struct cursor *a, const struct cursor *b)
{
    size_t len = a->token.end - a->token.begin;
    return len == b->token.end - b->token.begin &&
           memcmp(a->lexer.text + a->token.begin, b->lexer.text + b->token.begin, len) == 0;
}

/* True if the filter's tokens follow the cursor, as a whole operand of AND. */
static bool is_followed_by(struct cursor at, const char *filter)
{
    for (struct cursor wanted = {.lexer = select_lexer(filter)}; advance(&wanted);)
        if (!advance(&at) || !is_same_token(&at, &wanted))
            return false;
    return !advance(&at) || is_word_of(&at, "AND " BEHIND_WHERE);
}

/* True if the token may be an alias for a name in the filter. */
static bool hides_name(struct cursor at, const struct cursor *before, const char *filter)
{
    bool may_be_alias = is_char_of(before, ")]}") ||
                        (before->token.kind != TOKEN_CHAR && before->token.kind != TOKEN_END &&
                         !is_word_of(before, "SELECT DISTINCT WHERE AND BY"));
    char *name =
        may_be_alias && !is_word_of(&at, "IN AND") ? token_name(&at.lexer, &at.token) : NULL;
    bool hides = name && view_text_has_name(filter, name);
    free(name);
    return hides;
}

/* True if the query has no second read, and leaves the filter's names their meaning. */
static bool is_single_read(const char *query, const char *filter)
{
    struct cursor before = {.lexer = select_lexer(query)};
    size_t n_reads = 0;
    for (struct cursor at = before; advance(&at); before = at) {
        n_reads += is_word_of(&at, "FROM JOIN FINAL SETTINGS " IN_CALLS) ||
                   (is_word_of(&at, "IN") && !has_constants(at));
        if (hides_name(at, &before, filter))
            return false;
    }
    return n_reads == 1;
}

bool monotone_repeats(const char *query, const char *filter)
{
    enum { IN_COLUMNS, IN_FROM, IN_WHERE } clause = IN_COLUMNS;
    bool is_between = false;
    bool repeats = false;
    for (struct cursor at = {.lexer = select_lexer(query)};
         advance(&at) && !is_word_of(&at, BEHIND_WHERE); skip_group(&at)) {
        if ((clause == IN_FROM && is_char_of(&at, ",(")) ||
            (clause == IN_WHERE && (is_char_of(&at, "?") || is_word_of(&at, "OR CASE"))))
            return false;
        if (is_word_of(&at, "FROM WHERE"))
            clause = is_word_of(&at, "FROM") ? IN_FROM : IN_WHERE;
        if (clause == IN_WHERE && is_word_of(&at, "WHERE AND") && !is_between)
            repeats = repeats || is_followed_by(at, filter);
        if (is_word_of(&at, "BETWEEN AND"))
            is_between = is_word_of(&at, "BETWEEN");
    }
    return repeats && is_single_read(query, filter);
}
