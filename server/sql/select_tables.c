/* SPDX-License-Identifier: Apache-2.0
 *
 * See select_tables.h. A table stands behind FROM, JOIN or IN, or behind a comma in a FROM clause.
 */
#include "sql/select_tables.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define DEPTH_MAX 256U /* deeper brackets share their state with outer ones */

struct scan {
    struct insert_lexer lexer;
    struct token last;
    size_t depth;
    bool is_in_from[DEPTH_MAX];
    bool expects_table;
};

static bool is_one_of(const struct scan *scan, const struct token *token, const char *words)
{
    if (token->kind != TOKEN_WORD)
        return false;
    char *word = mem_strndup(scan->lexer.text + token->begin, token->end - token->begin);
    bool is_listed = chxa_has_word(words, word, strncasecmp);
    free(word);
    return is_listed;
}

static void pass(struct scan *scan, const struct token *token)
{
    bool opens = token_is_char(&scan->lexer, token, '(');
    bool joins = is_one_of(scan, token, "FROM JOIN") && !is_one_of(scan, &scan->last, "ARRAY");
    scan->depth += opens;
    scan->depth -= token_is_char(&scan->lexer, token, ')');
    bool *is_in_from = &scan->is_in_from[scan->depth % DEPTH_MAX];
    if (joins || opens || is_one_of(scan, token, "SELECT WITH ARRAY USING WHERE BY LIMIT SETTINGS"))
        *is_in_from = joins;
    scan->expects_table = joins || is_one_of(scan, token, "IN") || (opens && scan->expects_table) ||
                          (*is_in_from && token_is_char(&scan->lexer, token, ','));
    scan->last = *token;
}

/* Returns the name that the token is, or that its query parameter stands for (malloc'd); or NULL. */
static char *take_name(struct scan *scan, const struct token *token, insert_parameter *parameter,
                       void *arg)
{
    struct insert_lexer ahead = scan->lexer;
    if (!token_is_char(&ahead, token, '{'))
        return token_name(&ahead, token);
    const struct token key = insert_lexer_next(&ahead);
    insert_lexer_next(&ahead);
    const struct token type = insert_lexer_next(&ahead);
    if (!token_is_word(&ahead, &type, "Identifier"))
        return NULL;
    insert_lexer_next(&ahead);
    scan->lexer = ahead;
    char *name = token_name(&ahead, &key), *value = name ? mem_strdup(parameter(arg, name)) : NULL;
    free(name);
    return value;
}

char *select_tables_qualify(const char *text, const char *database, insert_parameter *parameter,
                            void *arg)
{
    struct scan scan = {.lexer = select_lexer(text)};
    struct buf out = {0};
    buf_puts(&out, " ");
    for (struct token token = insert_lexer_next(&scan.lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&scan.lexer)) {
        char *name = take_name(&scan, &token, parameter, arg);
        const struct token next = insert_lexer_peek(&scan.lexer);
        if (name == NULL || token_is_char(&scan.lexer, &next, '('))
            buf_printf(&out, "%.*s ", (int)(token.end - token.begin), text + token.begin);
        else if (scan.expects_table && !token_is_char(&scan.lexer, &next, '.'))
            sql_put(&out, "%t ", database, name);
        else
            sql_put(&out, "%i ", name);
        free(name);
        pass(&scan, &token);
    }
    return buf_take(&out);
}
