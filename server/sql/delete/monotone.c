/* SPDX-License-Identifier: Apache-2.0
 *
 * See monotone.h.
 */
#include "sql/delete/monotone.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/batch/view_rows.h"
#include "sql/view_text.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* With each of these, a row of the result can depend on the absence of another. */
#define CLAUSES "LIMIT TOP OFFSET FETCH HAVING QUALIFY OVER EXCEPT FINAL SAMPLE FILL APPLY SETTINGS"
/* Likewise, but a function may have the same name. */
#define JOINS "LEFT RIGHT FULL ANY ANTI SEMI ASOF PASTE ONLY"

#define DEPTH_MAX 64U

/* ---- the query ---- */

/* True if the function of this name may look at other rows than its own, or at a table. */
static bool calls_across_rows(const struct walk *at)
{
    struct insert_lexer lexer = at->lexer;
    char *name = token_name(&lexer, &at->token);
    char *call = name ? mem_printf("%s()", name) : NULL;
    bool may = name == NULL || chxa_has_word(WALK_IN_CALLS, name, strncasecmp) ||
               view_rows_of(call) != VIEW_ROWS_EACH;
    free(call);
    free(name);
    return may;
}

/* True if the right side of an IN begins here, and begins with a name or a query. */
static bool may_read_set(const struct walk *walk)
{
    if (walk->place != PLACE_IN || walk_is_behind(walk, "("))
        return false;
    struct walk at = *walk;
    while (walk_is_at(&at, "("))
        walk_next(&at);
    if (walk_is_at(&at, "{")) { /* {name:type} */
        walk_next(&at);
        walk_next(&at);
        return walk_is_before(&at, "Identifier");
    }
    return at.token.kind == TOKEN_WORD || at.token.kind == TOKEN_QUOTED;
}

/* `lead` is the last token before this one that is no opening parenthesis. */
static bool keeps_monotone(const struct walk *at, const struct token *lead)
{
    bool is_called = walk_is_before(at, "(");
    if (may_read_set(at))
        return false;
    if (walk_is_at(at, "SELECT WITH FROM"))
        return !walk_is_behind(at, "(") || lead->kind == TOKEN_END ||
               walk_token_is(at, lead, "FROM JOIN AS");
    if (walk_is_at(at, "IN"))
        return true;
    if (walk_is_at(at, "DISTINCT"))
        return !walk_is_before(at, "ON");
    if (walk_is_at(at, CLAUSES) || (walk_is_at(at, JOINS) && !is_called))
        return false;
    bool is_name = at->token.kind == TOKEN_WORD || at->token.kind == TOKEN_QUOTED;
    return !is_name || !is_called || !calls_across_rows(at);
}

bool monotone_query(const char *text)
{
    struct walk at = walk_of(text);
    struct token lead = {0};
    while (walk_next(&at)) {
        if (!keeps_monotone(&at, &lead))
            return false;
        if (!walk_is_at(&at, "("))
            lead = at.token;
    }
    return at.token.kind == TOKEN_END;
}

/* ---- its place ---- */

/* Moves from an opening bracket to its end, and stays at any other token. */
static void skip_group(struct walk *at)
{
    long depth = 0;
    do {
        depth += walk_is_at(at, "( [ {") - walk_is_at(at, ") ] }");
    } while (depth > 0 && walk_next(at));
}

/* True if an operand of AND or OR ends with this token. */
static bool ends_operand(const struct walk *at)
{
    return insert_lexer_peek(&at->lexer).kind == TOKEN_END || walk_is_before(at, ") AND OR");
}

/* Reads the operands of AND and OR, from behind *inside to the end of its parentheses. Returns true if one of
 * them is `key IN (` with the subquery, or else parentheses around it. *inside is then that parenthesis. */
static bool enter_operand(struct walk *inside, size_t begin)
{
    enum { OPERAND_EMPTY, OPERAND_KEY, OPERAND_IN, OPERAND_OTHER } operand = OPERAND_EMPTY;
    size_t n_betweens = 0; /* that lack their AND */
    bool is_positive = false;
    for (struct walk at = *inside; walk_next(&at) && !walk_is_at(&at, ")");) {
        struct walk first = at;
        skip_group(&at);
        if (walk_is_at(&first, "? , CASE AS"))
            return false; /* they reach across AND and OR */
        if (first.token.begin < begin && begin < at.token.end) {
            is_positive = walk_is_at(&first, "(") && ends_operand(&at) &&
                          operand == (first.token.end == begin ? OPERAND_IN : OPERAND_EMPTY);
            *inside = first;
        }
        n_betweens += walk_is_at(&first, "BETWEEN");
        if (walk_is_at(&first, "AND") && n_betweens)
            n_betweens--;
        else if (walk_is_at(&first, "AND OR"))
            operand = n_betweens ? OPERAND_OTHER : OPERAND_EMPTY;
        else if (operand >= OPERAND_IN ||
                 walk_is_at(&first, "= < > ! NOT IS LIKE ILIKE REGEXP BETWEEN"))
            operand = OPERAND_OTHER;
        else
            operand = walk_is_at(&first, "IN") ? OPERAND_IN : OPERAND_KEY;
    }
    return is_positive;
}

bool monotone_place(const char *condition, size_t begin)
{
    struct walk inside = walk_of(condition);
    for (unsigned depth = 0; depth < DEPTH_MAX && enter_operand(&inside, begin); depth++)
        if (inside.token.end == begin)
            return true;
    return false;
}

/* ---- a filter that changes nothing ---- */

#define BEHIND_WHERE "GROUP HAVING ORDER LIMIT"

static bool is_same_token(const struct walk *a, const struct walk *b)
{
    size_t len = a->token.end - a->token.begin;
    return len == b->token.end - b->token.begin &&
           memcmp(a->lexer.text + a->token.begin, b->lexer.text + b->token.begin, len) == 0;
}

/* True if the filter's tokens follow the current one, as a whole operand of AND. */
static bool is_followed_by(struct walk at, const char *filter)
{
    for (struct walk wanted = walk_of(filter); walk_next(&wanted);)
        if (!walk_next(&at) || !is_same_token(&at, &wanted))
            return false;
    return !walk_next(&at) || walk_is_at(&at, "AND " BEHIND_WHERE);
}

/* True if the token may be an alias for a name in the filter. */
static bool hides_name(const struct walk *at, const char *filter)
{
    struct insert_lexer lexer = at->lexer;
    bool may_be_alias = walk_is_behind(at, ") ] }") ||
                        (at->before.kind != TOKEN_CHAR && at->before.kind != TOKEN_END &&
                         !walk_is_behind(at, "SELECT DISTINCT WHERE AND BY"));
    char *name = may_be_alias && !walk_is_at(at, "IN AND") ? token_name(&lexer, &at->token) : NULL;
    bool hides = name && view_text_has_name(filter, name);
    free(name);
    return hides;
}

/* True if the query has no second read, and leaves the filter's names their meaning. */
static bool is_single_read(const char *query, const char *filter)
{
    size_t n_reads = 0;
    for (struct walk at = walk_of(query); walk_next(&at);) {
        n_reads += walk_is_at(&at, "FROM JOIN FINAL SETTINGS " WALK_IN_CALLS);
        if (at.place == PLACE_JOIN || may_read_set(&at) || hides_name(&at, filter))
            return false;
    }
    return n_reads == 1;
}

bool monotone_repeats(const char *query, const char *filter)
{
    enum { IN_COLUMNS, IN_FROM, IN_WHERE } clause = IN_COLUMNS;
    bool is_between = false;
    bool repeats = false;
    for (struct walk at = walk_of(query); walk_next(&at) && !walk_is_at(&at, BEHIND_WHERE);
         skip_group(&at)) {
        if ((clause == IN_FROM && walk_is_at(&at, "(")) ||
            (clause == IN_WHERE && walk_is_at(&at, "? OR CASE")))
            return false;
        if (walk_is_at(&at, "FROM WHERE"))
            clause = walk_is_at(&at, "FROM") ? IN_FROM : IN_WHERE;
        if (clause == IN_WHERE && walk_is_at(&at, "WHERE AND") && !is_between)
            repeats = repeats || is_followed_by(at, filter);
        if (walk_is_at(&at, "BETWEEN AND"))
            is_between = walk_is_at(&at, "BETWEEN");
    }
    return repeats && is_single_read(query, filter);
}
