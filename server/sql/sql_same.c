/* SPDX-License-Identifier: Apache-2.0
 *
 * See sql_same.h.
 */
#include "sql/sql_same.h"

#include "base/buf.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* A text, and the token that is being compared. */
struct side {
    struct insert_lexer lexer;
    struct token token;
};

static void advance(struct side *side)
{
    side->token = insert_lexer_next(&side->lexer);
}

static const char *text_of(const struct side *side)
{
    return side->lexer.text + side->token.begin;
}

static size_t bytes_of(const struct side *side)
{
    return side->token.end - side->token.begin;
}

static bool is_before(const struct side *side, char c)
{
    return side->lexer.text[side->token.end] == c;
}

static bool is_same_token(const struct side *a, const struct side *b)
{
    bool is_function = a->token.kind == TOKEN_WORD && is_before(a, '(');
    return bytes_of(a) == bytes_of(b) &&
           (is_function ? strncasecmp : strncmp)(text_of(a), text_of(b), bytes_of(a)) == 0;
}

static bool is_unquoted(const struct side *a, const struct side *b)
{
    return a->token.kind == TOKEN_QUOTED && b->token.kind == TOKEN_WORD &&
           bytes_of(a) == bytes_of(b) + 2 && memcmp(text_of(a) + 1, text_of(b), bytes_of(b)) == 0;
}

/* True for a name before a dot that is `database`; with `prefix`, that begins so. */
static bool is_database(struct side *side, const char *database, bool prefix)
{
    char *name = database && is_before(side, '.') ? token_name(&side->lexer, &side->token) : NULL;
    bool is = name && strncmp(name, database, strlen(database) + !prefix) == 0;
    free(name);
    return is;
}

/* True if a is the string 'name' and b is 'database.name', as in dictGet. */
static bool is_qualified_string(const struct side *a, const struct side *b, const char *database)
{
    struct buf whole = {0};
    if (a->token.kind != TOKEN_STRING || b->token.kind != TOKEN_STRING)
        return false;
    sql_string(&whole, database);
    whole.data[whole.len - 1] = '.';
    buf_append(&whole, text_of(a) + 1, bytes_of(a) - 1);
    bool is = whole.len == bytes_of(b) && memcmp(whole.data, text_of(b), whole.len) == 0;
    buf_clear(&whole);
    return is;
}

bool sql_same(const char *original, const char *copy, const struct sql_sameness *rules)
{
    struct side a = {.lexer = {.text = original, .len = strlen(original)}};
    struct side b = {.lexer = {.text = copy, .len = strlen(copy)}};
    advance(&a);
    advance(&b);
    while (a.token.kind != TOKEN_END && b.token.kind != TOKEN_END) {
        if (a.token.kind == TOKEN_ERROR || b.token.kind == TOKEN_ERROR)
            return strcmp(original + a.lexer.pos, copy + b.lexer.pos) == 0;
        if (is_same_token(&a, &b) || is_qualified_string(&a, &b, rules->database) ||
            (rules->may_unquote && is_unquoted(&a, &b)) ||
            (is_before(&a, '.') && is_database(&b, rules->mirror, true)))
            advance(&a);
        else if (is_database(&b, rules->database, false) || is_database(&b, rules->mirror, true))
            advance(&b); /* and the dot, below */
        else
            return false;
        advance(&b);
    }
    return a.token.kind == TOKEN_END &&
           (b.token.kind == TOKEN_END ||
            (rules->may_add_settings && (token_is_char(&b.lexer, &b.token, ',') ||
                                         token_is_word(&b.lexer, &b.token, "SETTINGS"))));
}
