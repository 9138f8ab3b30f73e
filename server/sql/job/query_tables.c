/* SPDX-License-Identifier: Apache-2.0
 *
 * See query_tables.h. One walk finds all of them, in linear time.
 */
#include "sql/job/query_tables.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/values_guard.h"
#include "sql/view_reads.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

/* Stands for an argument that names no table, or whose value only ClickHouse knows. */
#define UNKNOWN_ARGUMENT "unknown()"

/* A subquery of a WITH. It hides the table of its name behind its own text, up to the end of the
 * query that defines it. */
struct namesake {
    char *name;
    size_t depth; /* of brackets, at its name */
    bool hides;
};

/* A call that may name a table, and whose arguments have not ended yet. */
struct call {
    struct buf sql;
    size_t depth;    /* of brackets, at its name */
    size_t n_naming; /* so many of its first arguments name the table */
    size_t n_arguments;
    bool names_any;
};

struct scan {
    struct query_tables *tables;
    insert_parameter *parameter;
    void *arg;
    struct namesake *namesakes; /* innermost last, as are the calls */
    struct call *calls;
    size_t n_namesakes, n_calls;
    json_t *hidden; /* {name: [the depth of each namesake that hides it]} */
};

/* ---- query parameters ---- */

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

/* Takes a name or {name:Identifier}, and returns it or its value (malloc'd); or NULL. Newer servers
 * also take “name”, and behind FROM and JOIN even 'name'. */
static char *take_name(const struct scan *scan, struct insert_lexer *lexer, enum walk_place place)
{
    const char *value = take_parameter(scan, lexer, "Identifier");
    if (value)
        return mem_strdup(value);
    struct token token = insert_lexer_next(lexer);
    const char *text = lexer->text + token.begin;
    if (token.kind == TOKEN_STRING && token.end - token.begin >= strlen("“”") &&
        chxa_has_prefix(text, "“"))
        return mem_strndup(text + strlen("“"), token.end - token.begin - strlen("“”"));
    if (token.kind == TOKEN_STRING && *text == '\'' && place != PLACE_IN)
        token.kind = TOKEN_QUOTED;
    return token_name(lexer, &token);
}

/* Appends the text, with the values in the place of its parameters of the types Identifier and String. */
static void fill_in(const char *text, size_t len, insert_parameter *parameter, void *arg,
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

/* ---- subqueries of a WITH ---- */

/* True if the lexer stands before "AS (SELECT", so that its last token names a subquery. */
static bool defines_subquery(struct insert_lexer lexer)
{
    return token_take_word(&lexer, "AS") && token_take_char(&lexer, '(') &&
           (token_take_word(&lexer, "SELECT") || token_take_word(&lexer, "WITH"));
}

static void set_hides(struct scan *scan, struct namesake *namesake, bool hides)
{
    if (json_object_get(scan->hidden, namesake->name) == NULL)
        json_object_set_new_nocheck(scan->hidden, namesake->name, mem_made(json_array()));
    json_t *depths = json_object_get(scan->hidden, namesake->name);
    if (hides && !namesake->hides)
        json_array_append_new(depths, json_integer((json_int_t)namesake->depth));
    else if (!hides && namesake->hides)
        json_array_remove(depths, json_array_size(depths) - 1);
    namesake->hides = hides;
}

/* Forgets the namesakes of the queries at this depth and below. */
static void end_namesakes(struct scan *scan, size_t depth)
{
    while (scan->n_namesakes && scan->namesakes[scan->n_namesakes - 1].depth >= depth) {
        struct namesake *last = &scan->namesakes[--scan->n_namesakes];
        set_hides(scan, last, false);
        free(last->name);
    }
}

static void follow_namesakes(struct scan *scan, const struct walk *walk)
{
    if (walk_is_at(walk, ") UNION EXCEPT INTERSECT"))
        end_namesakes(scan, walk->depth);
    struct namesake *last = scan->n_namesakes ? &scan->namesakes[scan->n_namesakes - 1] : NULL;
    if (last && last->depth + 1 == walk->depth && walk_is_at(walk, ")"))
        set_hides(scan, last, true);
    struct insert_lexer lexer = walk->lexer;
    char *name = defines_subquery(lexer) ? token_name(&lexer, &walk->token) : NULL;
    if (name == NULL)
        return;
    scan->namesakes = mem_grow(scan->namesakes, scan->n_namesakes, sizeof *scan->namesakes);
    scan->namesakes[scan->n_namesakes++] = (struct namesake){name, walk->depth, false};
}

/* ---- calls ---- */

static void add_other(const struct scan *scan, struct buf *sql)
{
    json_object_set_new(scan->tables->others, buf_str(sql), json_true());
    buf_clear(sql);
}

/* Begins the call whose name is the walk's token. */
static void begin_call(struct scan *scan, const struct walk *walk, size_t n_naming)
{
    struct call call = {.depth = walk->depth, .n_naming = n_naming, .names_any = n_naming > 0};
    buf_append(&call.sql, walk->lexer.text + walk->token.begin,
               walk->token.end - walk->token.begin);
    scan->calls = mem_grow(scan->calls, scan->n_calls, sizeof *scan->calls);
    scan->calls[scan->n_calls++] = call;
}

static void end_call(struct scan *scan)
{
    struct call *call = &scan->calls[--scan->n_calls];
    buf_puts(&call->sql, ")");
    if (call->names_any)
        add_other(scan, &call->sql);
    buf_clear(&call->sql);
}

static const char *any_value(void *arg, const char *name)
{
    (void)arg;
    return *name ? "" : NULL;
}

/* Takes a name, a string or a query parameter, without asking for its value. */
static bool take_text(struct insert_lexer *lexer)
{
    const struct scan blind = {.parameter = any_value};
    if (take_parameter(&blind, lexer, "Identifier") || take_parameter(&blind, lexer, "String"))
        return true;
    const enum token_kind kind = insert_lexer_next(lexer).kind;
    return kind != TOKEN_CHAR && kind != TOKEN_END && kind != TOKEN_ERROR;
}

/* Takes an argument such as db.t. */
static bool take_path(struct insert_lexer *lexer)
{
    return take_text(lexer) && token_take_char(lexer, '.') && take_text(lexer);
}

/* Takes an argument that view_reads.h can read: a path, a text, or texts that are joined. */
static bool take_constant(struct insert_lexer *lexer)
{
    struct insert_lexer ahead = *lexer;
    if (take_path(&ahead)) {
        *lexer = ahead;
        return true;
    }
    ahead = *lexer;
    bool joins = token_take_word(&ahead, "concat") || token_take_word(&ahead, "REGEXP");
    if (!joins || !token_take_char(&ahead, '('))
        return take_text(lexer);
    do {
        if (!take_text(&ahead) || (token_take_char(&ahead, '(') && !token_take_char(&ahead, ')')))
            return false;
    } while (token_take_char(&ahead, ','));
    *lexer = ahead;
    return token_take_char(lexer, ')');
}

/* Adds the argument that begins at the walk's token. One that names no table may be a password, so
 * we neither copy it nor ask for its parameters. */
static void add_argument(const struct scan *scan, struct call *call, const struct walk *walk)
{
    struct insert_lexer lexer = walk_lexer(walk);
    bool is_taken = call->n_arguments < call->n_naming ? take_constant(&lexer) : take_path(&lexer);
    const struct token next = insert_lexer_peek(&lexer);
    buf_puts(&call->sql, call->n_arguments++ ? ", " : "(");
    if (!is_taken || !walk_token_is(walk, &next, ", ) AS")) {
        buf_puts(&call->sql, UNKNOWN_ARGUMENT);
        return;
    }
    fill_in(lexer.text + walk->token.begin, lexer.pos - walk->token.begin, scan->parameter,
            scan->arg, &call->sql);
    call->names_any = true;
}

static void follow_call(struct scan *scan, const struct walk *walk)
{
    struct call *call = scan->n_calls ? &scan->calls[scan->n_calls - 1] : NULL;
    if (call == NULL || walk->depth != call->depth + 1)
        return;
    if (walk_is_behind(walk, "( ,"))
        add_argument(scan, call, walk);
    if (walk_is_at(walk, ") ] }"))
        end_call(scan);
}

/* ---- tables ---- */

/* True if arguments follow that are not those of a view with parameters, as in v(day = 1). */
static bool is_function(struct insert_lexer lexer)
{
    if (!token_take_char(&lexer, '('))
        return false;
    insert_lexer_next(&lexer);
    return !token_take_char(&lexer, '=');
}

static bool asks_dictionary(const struct walk *walk)
{
    static const char prefix[] = "dict";
    return walk->token.kind == TOKEN_WORD && walk->token.end - walk->token.begin >= sizeof prefix &&
           chxa_has_prefix(walk->lexer.text + walk->token.begin, prefix) &&
           is_function(walk->lexer);
}

/* Adds a name without a database, unless a WITH of its own query hides the table. */
static void add_bare(const struct scan *scan, const struct walk *walk, const char *name)
{
    struct query_tables *tables = scan->tables;
    const json_t *depths = walk_is_at(walk, "{") ? NULL : json_object_get(scan->hidden, name);
    const json_t *innermost = json_array_get(depths, json_array_size(depths) - 1);
    if (innermost && (size_t)json_integer_value(innermost) == walk->depth)
        return;
    if (innermost == NULL)
        json_object_del(tables->shadowed, name);
    else if (json_object_get(tables->bare, name) == NULL)
        json_object_set_new(tables->shadowed, name, json_true());
    json_object_set_new(tables->bare, name, json_true());
}

/* Adds the table that begins at the walk's token, if one does. */
static void add_table(const struct scan *scan, const struct walk *walk)
{
    struct insert_lexer lexer = walk_lexer(walk);
    char *first = take_name(scan, &lexer, walk->place);
    char *second =
        first && token_take_char(&lexer, '.') ? take_name(scan, &lexer, walk->place) : NULL;
    if (second) {
        struct buf sql = {0};
        sql_table(&sql, first, second);
        add_other(scan, &sql);
    } else if (first) {
        add_bare(scan, walk, first);
    }
    free(first);
    free(second);
}

/* Adds the walk's token if it may call a function that reads. */
static void add_called(const struct scan *scan, const struct walk *walk)
{
    if (!walk_is_before(walk, "(") || walk_is_behind(walk, ". INTO TABLE") ||
        walk_is_at(walk, "SELECT FROM JOIN WHERE VALUES IN AS AND OR NOT ON USING OVER"))
        return;
    struct insert_lexer lexer = walk->lexer;
    char *name = token_name(&lexer, &walk->token);
    if (name && !values_guard_knows(name))
        json_object_set_new_nocheck(scan->tables->called, name, json_true());
    free(name);
}

bool query_tables_add(struct query_tables *tables, const char *text, size_t len,
                      insert_parameter *parameter, void *arg)
{
    struct scan scan = {
        .tables = tables, .parameter = parameter, .arg = arg, .hidden = mem_made(json_object())};
    struct walk walk = {.lexer = {.text = text, .len = len}};
    if (tables->bare == NULL)
        *tables = (struct query_tables){mem_made(json_object()), mem_made(json_object()),
                                        mem_made(json_object()), mem_made(json_object())};
    while (walk_next(&walk)) {
        follow_namesakes(&scan, &walk);
        follow_call(&scan, &walk);
        add_called(&scan, &walk);
        if (asks_dictionary(&walk))
            begin_call(&scan, &walk, 1);
        else if (walk.place && walk.token.kind != TOKEN_CHAR && is_function(walk.lexer))
            begin_call(&scan, &walk, view_reads_naming_arguments(&walk.lexer, &walk.token));
        else if (walk.place && walk.place != PLACE_ARGUMENT) /* its call has an argument */
            add_table(&scan, &walk);
    }
    while (scan.n_calls)
        end_call(&scan);
    end_namesakes(&scan, 0);
    free(scan.calls);
    free(scan.namesakes);
    json_decref(scan.hidden);
    return walk.token.kind == TOKEN_END;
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

bool query_tables_are_none(const struct query_tables *tables)
{
    return json_object_size(tables->bare) + json_object_size(tables->others) +
               json_object_size(tables->called) ==
           0;
}

void query_tables_clear(struct query_tables *tables)
{
    json_decref(tables->bare);
    json_decref(tables->others);
    json_decref(tables->called);
    json_decref(tables->shadowed);
    *tables = (struct query_tables){0};
}
