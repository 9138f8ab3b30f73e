/* SPDX-License-Identifier: Apache-2.0
 *
 * See query_tables.h. A table stands behind FROM, JOIN or IN, or behind a comma of a FROM clause.
 */
#include "sql/job/query_tables.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/delete/condition.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"

#include <stdlib.h>

#define NAMES_MAX 256U
#define DEPTH_MAX 256U
/* The first arguments of a call name its table. */
#define CALL_TOKENS_MAX 24U

struct scan {
    struct query_tables *tables;
    insert_parameter *parameter;
    void *arg;
    json_t *seen; /* the bare names, also those of a WITH */
    size_t depth;
    bool is_in_from[DEPTH_MAX];
};

static bool is_last(const struct token *token)
{
    return token->kind == TOKEN_END || token->kind == TOKEN_ERROR;
}

/* Takes a name or {name:Identifier}, and returns it or its value (malloc'd); or NULL. */
static char *take_name(const struct scan *scan, struct insert_lexer *lexer)
{
    bool is_parameter = token_take_char(lexer, '{');
    struct token token = insert_lexer_next(lexer);
    char *name = token_name(lexer, &token);
    if (name == NULL || !is_parameter)
        return name;
    token_take_char(lexer, ':');
    token = insert_lexer_next(lexer);
    bool is_name = token_is_word(lexer, &token, "Identifier") && token_take_char(lexer, '}');
    mem_replace(&name, is_name ? scan->parameter(scan->arg, name) : NULL);
    return name;
}

static void add_other(const struct scan *scan, struct buf *sql)
{
    json_object_set_new(scan->tables->others, buf_str(sql), json_true());
    buf_clear(sql);
}

/* Adds the beginning of the call whose name comes next, unless it has only numbers. */
static void add_call(const struct scan *scan, struct insert_lexer lexer)
{
    size_t begin = insert_lexer_next(&lexer).begin;
    bool may_name = false;
    int depth = token_take_char(&lexer, '(');
    for (size_t n = 0; depth && n < CALL_TOKENS_MAX; n++) {
        struct token token = insert_lexer_next(&lexer);
        if (is_last(&token))
            return;
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
        may_name |= token.kind != TOKEN_NUMBER && token.kind != TOKEN_CHAR;
    }
    if (!may_name)
        return;
    struct buf sql = {0};
    buf_append(&sql, lexer.text + begin, lexer.pos - begin);
    for (; depth; depth--)
        buf_puts(&sql, ")");
    add_other(scan, &sql);
}

/* True if arguments follow that are not those of a view with parameters, as in v(day = 1). */
static bool is_function(struct insert_lexer lexer)
{
    if (!token_take_char(&lexer, '('))
        return false;
    insert_lexer_next(&lexer);
    return !token_take_char(&lexer, '=');
}

/* Adds the table that comes next, if one does. */
static void add_table(const struct scan *scan, const struct insert_lexer *at)
{
    struct insert_lexer lexer = *at;
    token_take_char(&lexer, '('); /* as in IN (table) */
    struct token start = insert_lexer_peek(&lexer);
    if (token_is_word(at, &start, "SELECT") || token_is_word(at, &start, "WITH"))
        return;
    char *first = take_name(scan, &lexer);
    char *second = first && token_take_char(&lexer, '.') ? take_name(scan, &lexer) : NULL;
    if (second) {
        struct buf sql = {0};
        sql_table(&sql, first, second);
        add_other(scan, &sql);
    } else if (first && is_function(lexer)) {
        add_call(scan, *at);
    } else if (first && json_object_get(scan->seen, first) == NULL) {
        json_object_set_new_nocheck(scan->seen, first, json_true());
        if (start.kind == TOKEN_CHAR || text_names_table(at->text, at->len, "", first, true))
            json_object_set_new(scan->tables->bare, first, json_true());
    }
    free(first);
    free(second);
}

static bool ends_from(const struct insert_lexer *lexer, const struct token *token)
{
    static const char *const words[] = {"SELECT", "WHERE", "PREWHERE", "BY",    "USING",
                                        "ARRAY",  "LIMIT", "SETTINGS", "WINDOW"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (token_is_word(lexer, token, words[i]))
            return true;
    return false;
}

/* Follows the clauses past a token. True if a table may come behind it. */
static bool leads_table(struct scan *scan, const struct insert_lexer *lexer,
                        const struct token *before, const struct token *token)
{
    bool *is_in_from = &scan->is_in_from[scan->depth % DEPTH_MAX];
    if (token_is_word(lexer, token, "FROM") ||
        (token_is_word(lexer, token, "JOIN") && !token_is_word(lexer, before, "ARRAY"))) {
        *is_in_from = true;
        return true;
    }
    if (token_is_char(lexer, token, '(') || token_is_char(lexer, token, '['))
        scan->is_in_from[++scan->depth % DEPTH_MAX] = false;
    else if (token_is_char(lexer, token, ')') || token_is_char(lexer, token, ']'))
        scan->depth -= scan->depth > 0;
    else if (*is_in_from && ends_from(lexer, token))
        *is_in_from = false;
    return token_is_word(lexer, token, "IN") || (*is_in_from && token_is_char(lexer, token, ','));
}

static bool asks_dictionary(const struct insert_lexer *lexer, const struct token *token)
{
    static const char prefix[] = "dict";
    return token->kind == TOKEN_WORD && token->end - token->begin >= sizeof prefix &&
           chxa_has_prefix(lexer->text + token->begin, prefix);
}

void query_tables_add(struct query_tables *tables, const char *text, size_t len,
                      insert_parameter *parameter, void *arg)
{
    struct scan scan = {
        .tables = tables, .parameter = parameter, .arg = arg, .seen = mem_made(json_object())};
    struct insert_lexer lexer = {.text = text, .len = len};
    struct token token = {0};
    if (tables->bare == NULL)
        *tables = (struct query_tables){mem_made(json_object()), mem_made(json_object())};
    do {
        const struct insert_lexer at = lexer;
        const struct token before = token;
        token = insert_lexer_next(&lexer);
        if (asks_dictionary(&lexer, &token))
            add_call(&scan, at);
        else if (leads_table(&scan, &lexer, &before, &token))
            add_table(&scan, &lexer);
    } while (!is_last(&token) &&
             json_object_size(scan.seen) + json_object_size(tables->others) < NAMES_MAX);
    json_decref(scan.seen);
}

void query_tables_clear(struct query_tables *tables)
{
    json_decref(tables->bare);
    json_decref(tables->others);
    *tables = (struct query_tables){0};
}
