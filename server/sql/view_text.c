/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_text.h.
 */
#include "sql/view_text.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "sql/walk.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* `database` . `table`, or a table alone, which leaves the database NULL. */
static bool read_names(struct insert_lexer *lexer, char **ret_database, char **ret_table)
{
    struct token token = insert_lexer_next(lexer);
    *ret_database = NULL;
    *ret_table = token_name(lexer, &token);
    token = insert_lexer_peek(lexer);
    if (*ret_table && token_is_char(lexer, &token, '.')) {
        insert_lexer_next(lexer);
        token = insert_lexer_next(lexer);
        *ret_database = *ret_table;
        *ret_table = token_name(lexer, &token);
    }
    return *ret_table != NULL;
}

/* Skips past the first AS outside parentheses. */
static bool skip_to_select(struct insert_lexer *lexer)
{
    size_t depth = 0;
    for (;;) {
        struct token token = insert_lexer_next(lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return false;
        if (token_is_char(lexer, &token, '('))
            depth++;
        else if (token_is_char(lexer, &token, ')') && depth)
            depth--;
        else if (depth == 0 && token_is_word(lexer, &token, "AS"))
            return true;
    }
}

/* The schedule of a refreshable view stands before its TO. */
static void skip_schedule(struct insert_lexer *lexer)
{
    for (;;) {
        struct token token = insert_lexer_peek(lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR ||
            token_is_char(lexer, &token, '(') || token_is_word(lexer, &token, "TO") ||
            token_is_word(lexer, &token, "AS"))
            return;
        insert_lexer_next(lexer);
    }
}

bool view_text_read(const char *create, char **ret_database, char **ret_table, size_t *ret_select)
{
    struct insert_lexer lexer = {.text = create, .len = strlen(create)};
    char *database = NULL, *name = NULL, *to_database = NULL, *to_table = NULL;
    bool good = token_take_word(&lexer, "CREATE") && token_take_word(&lexer, "MATERIALIZED") &&
                token_take_word(&lexer, "VIEW") && read_names(&lexer, &database, &name);
    free(database);
    free(name);
    if (good && token_take_word(&lexer, "REFRESH"))
        skip_schedule(&lexer);
    if (good && token_take_word(&lexer, "TO"))
        good = read_names(&lexer, &to_database, &to_table) && to_database;
    if (!good || !skip_to_select(&lexer)) {
        free(to_database);
        free(to_table);
        return false;
    }
    *ret_database = to_database;
    *ret_table = to_table;
    *ret_select = lexer.pos + strspn(create + lexer.pos, " \n");
    return true;
}

const char *view_text_select(const char *attach)
{
    struct insert_lexer lexer = {.text = attach, .len = strlen(attach)};
    if (!skip_to_select(&lexer))
        return NULL;
    return attach + lexer.pos + strspn(attach + lexer.pos, " \n");
}

bool view_text_move(const char *select, const char *database, const char *table, const char *mirror,
                    struct buf *out, size_t *ret_reads)
{
    struct walk walk = walk_of(select);
    size_t done = 0;
    *ret_reads = 0;
    while (walk_next(&walk)) {
        struct insert_lexer ahead = walk.lexer;
        if (walk_is_behind(&walk, ".") || !token_take_char(&ahead, '.'))
            continue;
        const struct token name = insert_lexer_next(&ahead);
        if (walk_token_names(&walk, &walk.token, database) &&
            walk_token_names(&walk, &name, table)) {
            buf_append(out, select + done, walk.token.begin - done);
            sql_identifier(out, mirror);
            done = walk.token.end;
            *ret_reads += !token_take_char(&ahead, '.');
        }
    }
    buf_puts(out, select + done);
    return walk.token.kind == TOKEN_END;
}

/* ---- what a SELECT reaches ---- */

bool view_text_has_name(const char *text, const char *name)
{
    for (struct walk walk = walk_of(text); walk_next(&walk);)
        if (walk_token_names(&walk, &walk.token, name))
            return true;
    return false;
}

/* True if the function may give another value when it is called again for the same row. */
static bool is_unsteady(const char *function)
{
    static const char *const prefixes[] = {
        "rand",        "generate",   "now",       "today",          "yesterday",
        "utc",         "current",    "uptime",    "running",        "rowNumber",
        "block",       "dict",       "joinGet",   "initialQuery",   "queryID",
        "query_id",    "queryStart", "fuzz",      "arrayShuffle",   "arrayPartialShuffle",
        "arrayRandom", "curdate",    "localtime", "dateTimeToUUID", "uuid(",
        "file"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncasecmp(function, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

bool view_text_is_steady(const char *text, bool *ret_calls)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    struct token before = {0}, token = insert_lexer_next(&lexer);
    bool calls = false;
    for (; token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&lexer)) {
        bool is_call = before.kind == TOKEN_WORD && token_is_char(&lexer, &token, '(');
        if (is_call && is_unsteady(text + before.begin))
            return false;
        calls = calls || is_call;
        before = token;
    }
    *ret_calls = calls;
    return true;
}

/* How often the name stands alone: not as an alias, and not in a name with dots. */
static size_t count_alone(const char *text, const char *name)
{
    size_t n = 0;
    for (struct walk walk = walk_of(text); walk_next(&walk);)
        n += walk_token_names(&walk, &walk.token, name) && !walk_is_behind(&walk, "AS .") &&
             !walk_is_before(&walk, ".");
    return n;
}

bool view_text_repeats_query(const char *select)
{
    bool repeats = false;
    for (struct walk walk = walk_of(select); !repeats && walk_next(&walk);) {
        struct insert_lexer ahead = walk.lexer;
        if (!token_take_word(&ahead, "AS"))
            continue;
        token_take_word(&ahead, "MATERIALIZED");
        if (!token_take_char(&ahead, '('))
            continue;
        char *name = token_name(&ahead, &walk.token);
        repeats = name == NULL || count_alone(select, name) > 2; /* its definition, and one use */
        free(name);
    }
    return repeats;
}

/* True if "(name =" follows. */
static bool has_parameters(struct insert_lexer lexer)
{
    const struct token opening = insert_lexer_next(&lexer);
    insert_lexer_next(&lexer);
    const struct token sign = insert_lexer_next(&lexer);
    return token_is_char(&lexer, &opening, '(') && token_is_char(&lexer, &sign, '=');
}

bool view_text_joins(const char *select)
{
    for (struct walk walk = walk_of(select); walk_next(&walk);)
        if (walk.place == PLACE_JOIN)
            return true;
    return false;
}

void view_text_calls(const char *text, view_text_call_cb *found, void *arg)
{
    for (struct walk walk = walk_of(text); walk_next(&walk);) {
        if ((walk.place != PLACE_FROM && walk.place != PLACE_JOIN) || !walk_is_before(&walk, "("))
            continue;
        struct insert_lexer ahead = walk.lexer;
        char *name = token_name(&ahead, &walk.token);
        if (name)
            found(arg, name, has_parameters(ahead));
        free(name);
    }
}

struct reaching {
    struct buf reached;
    json_t *pieces; /* the set of those in `reached` */
    view_text_find_cb *find;
    void *arg;
};

/* Adds the key to the set. False: it was there already. */
static bool is_new(json_t *set, const char *key)
{
    return json_object_get(set, key) == NULL &&
           json_object_set_new_nocheck(set, key, json_true()) == 0;
}

/* Returns the set of the names in the text, bare or quoted. */
static json_t *names_in(const char *text)
{
    json_t *names = mem_made(json_object());
    for (struct walk walk = walk_of(text); walk_next(&walk);) {
        struct insert_lexer lexer = walk.lexer;
        char *name = token_name(&lexer, &walk.token);
        if (name)
            is_new(names, name);
        free(name);
    }
    return names;
}

/* Each piece is a line, and is added once. */
static void reach(struct reaching *reaching, const char *piece, size_t len)
{
    char *line = mem_printf("\n%.*s\n", (int)len, piece);
    if (is_new(reaching->pieces, line))
        buf_puts(&reaching->reached, line);
    free(line);
}

static void reach_aliases(struct reaching *reaching, const json_t *names, const char *create)
{
    char *columns = strstr(create, " ALIAS ") ? table_engine_columns_of(create) : NULL;
    const char *end = columns ? columns + strlen(columns) : NULL, *next;
    for (const char *at = columns; at && at < end; at = next + 1) {
        next = table_text_element(at, end);
        if (next == NULL)
            break;
        struct insert_lexer lexer = {.text = at, .len = (size_t)(next - at)};
        struct token first = insert_lexer_next(&lexer);
        char *name = token_name(&lexer, &first);
        if (name && json_object_get(names, name) && table_text_behind(at, next, "ALIAS"))
            reach(reaching, at, lexer.len);
        free(name);
    }
    free(columns);
}

/* Adds what the text reaches in one step. */
static void reach_tables(struct reaching *reaching, const char *text)
{
    json_t *names = names_in(text), *seen = mem_made(json_object());
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    enum token_kind kind;
    do {
        struct insert_lexer ahead = lexer;
        char *database, *table;
        bool is_pair = read_names(&ahead, &database, &table) && database;
        char *pair = is_pair ? mem_printf("%zu %s%s", strlen(database), database, table) : NULL;
        if (pair && is_new(seen, pair)) {
            const char *create = reaching->find(reaching->arg, database, table);
            const char *select =
                chxa_has_prefix(create, "CREATE VIEW ") ? view_text_select(create) : NULL;
            if (select)
                reach(reaching, select, strlen(select));
            else
                reach_aliases(reaching, names, create);
        }
        free(pair);
        free(database);
        free(table);
        kind = insert_lexer_next(&lexer).kind;
    } while (kind != TOKEN_END && kind != TOKEN_ERROR);
    json_decref(names);
    json_decref(seen);
}

char *view_text_reached(const char *select, view_text_find_cb *find, void *arg)
{
    struct reaching reaching = {.pieces = mem_made(json_object()), .find = find, .arg = arg};
    size_t before;
    do {
        before = reaching.reached.len;
        char *text = mem_printf("%s%s", select, buf_str(&reaching.reached));
        reach_tables(&reaching, text);
        free(text);
    } while (reaching.reached.len > before);
    json_decref(reaching.pieces);
    return buf_take(&reaching.reached);
}
