/* SPDX-License-Identifier: Apache-2.0
 *
 * See query_tables.h.
 */
#include "sql/job/query_tables.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/delete/condition.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdlib.h>

#define NAMES_MAX 256U
/* The first arguments of a call name its table. */
#define CALL_TOKENS_MAX 24U

struct scan {
    struct query_tables *tables;
    insert_parameter *parameter;
    void *arg;
    json_t *seen; /* the bare names, also those of a WITH */
};

/* Takes a query parameter of this type if one comes next, and returns its value; or NULL. */
static const char *take_parameter(const struct scan *scan, struct insert_lexer *lexer,
                                  const char *wanted)
{
    struct insert_lexer ahead = *lexer;
    if (!token_take_char(&ahead, '{'))
        return NULL;
    const struct token name = insert_lexer_next(&ahead);
    const struct token type = token_take_char(&ahead, ':') ? insert_lexer_next(&ahead) : name;
    if (name.kind != TOKEN_WORD || !token_is_word(&ahead, &type, wanted) ||
        !token_take_char(&ahead, '}'))
        return NULL;
    char *key = mem_strndup(ahead.text + name.begin, name.end - name.begin);
    const char *value = scan->parameter(scan->arg, key);
    free(key);
    if (value)
        *lexer = ahead;
    return value;
}

/* Takes a name or {name:Identifier}, and returns it or its value (malloc'd); or NULL. */
static char *take_name(const struct scan *scan, struct insert_lexer *lexer)
{
    const char *value = take_parameter(scan, lexer, "Identifier");
    if (value)
        return mem_strdup(value);
    struct token token = insert_lexer_next(lexer);
    return token_name(lexer, &token);
}

void query_tables_fill_in(const char *text, size_t len, insert_parameter *parameter, void *arg,
                          struct buf *out)
{
    const struct scan scan = {.parameter = parameter, .arg = arg};
    struct insert_lexer lexer = {.text = text, .len = len};
    size_t copied = 0;
    for (struct token token = insert_lexer_peek(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_peek(&lexer)) {
        const char *name = take_parameter(&scan, &lexer, "Identifier");
        const char *value = name ? name : take_parameter(&scan, &lexer, "String");
        if (value == NULL) {
            insert_lexer_next(&lexer);
            continue;
        }
        buf_append(out, text + copied, token.begin - copied);
        sql_put(out, name ? "%i" : "%q", value);
        copied = lexer.pos;
    }
    buf_append(out, text + copied, len - copied);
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
        if (take_parameter(scan, &lexer, "Identifier") || take_parameter(scan, &lexer, "String")) {
            may_name = true;
            continue;
        }
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return;
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
        may_name |= token.kind != TOKEN_NUMBER && token.kind != TOKEN_CHAR;
    }
    if (!may_name)
        return;
    struct buf sql = {0};
    query_tables_fill_in(lexer.text + begin, lexer.pos - begin, scan->parameter, scan->arg, &sql);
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

/* Adds the table that begins at the walk's token, if one does. */
static void add_table(const struct scan *scan, const struct walk *walk)
{
    struct insert_lexer lexer = walk_lexer(walk);
    char *first = take_name(scan, &lexer);
    char *second = first && token_take_char(&lexer, '.') ? take_name(scan, &lexer) : NULL;
    if (second) {
        struct buf sql = {0};
        sql_table(&sql, first, second);
        add_other(scan, &sql);
    } else if (first && is_function(lexer)) {
        add_call(scan, walk_lexer(walk));
    } else if (first && json_object_get(scan->seen, first) == NULL) {
        json_object_set_new_nocheck(scan->seen, first, json_true());
        if (walk_is_at(walk, "{") || text_names_table(lexer.text, lexer.len, "", first, true))
            json_object_set_new(scan->tables->bare, first, json_true());
    }
    free(first);
    free(second);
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
    struct walk walk = {.lexer = {.text = text, .len = len}};
    if (tables->bare == NULL)
        *tables = (struct query_tables){mem_made(json_object()), mem_made(json_object())};
    while (walk_next(&walk)) {
        if (asks_dictionary(&walk.lexer, &walk.token))
            add_call(&scan, walk_lexer(&walk));
        if (walk.place && walk.place != PLACE_ARGUMENT) /* add_call has the arguments */
            add_table(&scan, &walk);
        if (json_object_size(scan.seen) + json_object_size(tables->others) >= NAMES_MAX)
            break;
    }
    json_decref(scan.seen);
}

char *query_tables_select(const struct query_tables *tables, const char *database)
{
    json_t *bare = tables->bare;
    json_t *others = tables->others;
    struct buf select = {0};
    if (json_object_size(bare) + json_object_size(others) == 0)
        return NULL;
    buf_puts(&select, "SELECT 1");
    for (void *at = json_object_iter(bare); at; at = json_object_iter_next(bare, at))
        sql_put(&select, ", %t", database, json_object_iter_key(at));
    for (void *at = json_object_iter(others); at; at = json_object_iter_next(others, at))
        sql_put(&select, ", %s", json_object_iter_key(at));
    return buf_take(&select);
}

void query_tables_clear(struct query_tables *tables)
{
    json_decref(tables->bare);
    json_decref(tables->others);
    *tables = (struct query_tables){0};
}
