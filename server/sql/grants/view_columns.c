/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_columns.h.
 */
#include "sql/grants/view_columns.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

/* The keywords that an expression may follow. */
#define LEADING_WORDS                                                                              \
    "SELECT DISTINCT ALL WITH FROM JOIN ON USING PREWHERE WHERE HAVING QUALIFY BY LIMIT OFFSET "   \
    "TO STEP STALENESS AS ALIAS APPLY REPLACE AND OR NOT IN LIKE ILIKE REGEXP BETWEEN DIV MOD "    \
    "CASE WHEN THEN ELSE INTERVAL"

/* True if the token is one of these keywords. ClickHouse prints those in capitals. */
static bool is_keyword(const struct insert_lexer *lexer, const struct token *token,
                       const char *words)
{
    if (token->kind != TOKEN_WORD)
        return false;
    char *word = mem_strndup(lexer->text + token->begin, token->end - token->begin);
    bool is = chxa_has_word(words, word, strncmp);
    free(word);
    return is;
}

/* ---- all columns ---- */

/* True if a value ends before the token. A number may end with its point. */
static bool follows_value(const struct walk *walk)
{
    const struct token *before = &walk->before;
    if (token_is_char(&walk->lexer, before, '.'))
        return walk->earlier.kind == TOKEN_NUMBER && before->end < walk->token.begin;
    if (before->kind == TOKEN_CHAR)
        return strchr(")]}", walk->lexer.text[before->begin]) != NULL;
    return before->kind != TOKEN_END && !is_keyword(&walk->lexer, before, LEADING_WORDS);
}

/* True for a star, unless it multiplies two values or is that of count(*). */
static bool is_wildcard(const struct walk *walk)
{
    const struct insert_lexer *lexer = &walk->lexer;
    if (!token_is_char(lexer, &walk->token, '*'))
        return false;
    const struct token next = insert_lexer_peek(lexer);
    if (token_is_word(lexer, &walk->earlier, "count") && token_is_char(lexer, &walk->before, '('))
        return !token_is_char(lexer, &next, ')');
    if (next.kind == TOKEN_CHAR && strchr("([{-", lexer->text[next.begin]) == NULL)
        return true;
    return !follows_value(walk) || next.kind == TOKEN_END ||
           is_keyword(lexer, &next, "FROM APPLY EXCEPT REPLACE");
}

/* True if the table's name begins at the walk's token. */
static bool is_at_table(const struct walk *walk, const struct view_read *read)
{
    struct insert_lexer lexer = walk_lexer(walk);
    char *path = select_path(&lexer);
    char *table = mem_printf("%s.%s", read->database, read->table);
    bool is_at = path && strcmp(path, table) == 0;
    free(table);
    free(path);
    return is_at;
}

bool view_columns_reads_all(const char *select, const struct view_read *read)
{
    struct walk walk = walk_of(select);
    while (walk_next(&walk))
        if (is_wildcard(&walk) || is_keyword(&walk.lexer, &walk.token, "NATURAL") ||
            (walk_is_at(&walk, "(") && is_keyword(&walk.lexer, &walk.before, "COLUMNS")) ||
            (walk.place == PLACE_IN && is_at_table(&walk, read)))
            return true;
    return walk.token.kind == TOKEN_ERROR;
}

/* ---- one column ---- */

/* True if the names are equal, or one of them goes on behind the other with a dot. */
static bool names_overlap(const char *one, const char *other)
{
    for (; *one && *one == *other; one++)
        other++;
    return *one ? *one == '.' && *other == '\0' : *other == '\0' || *other == '.';
}

/* True if the path may mean the column, behind any number of qualifiers. */
static bool path_has_column(const char *path, const char *column)
{
    while (!names_overlap(path, column)) {
        path = strchr(path, '.');
        if (path == NULL)
            return false;
        path++;
    }
    return true;
}

bool view_columns_names(const char *select, const struct view_read *read, const char *column)
{
    struct insert_lexer lexer = select_lexer(select);
    bool is_named = false;
    while (!is_named) {
        char *path = select_path(&lexer);
        if (path == NULL) {
            const struct token token = insert_lexer_next(&lexer);
            if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR || token.kind == TOKEN_QUOTED)
                return token.kind != TOKEN_END;
            if (token.kind != TOKEN_STRING || !read->is_looked_up) /* joinGet takes a string */
                continue;
            path = mem_strndup(select + token.begin + 1, token.end - token.begin - 2);
            sql_tsv_unescape(path);
        }
        is_named = path_has_column(path, column);
        free(path);
    }
    return true;
}
