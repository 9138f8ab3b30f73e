/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_reads.h. The list is its own queue: each table is added once, and is then looked into.
 */
#include "sql/view_reads.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/user_functions.h"

#include <regex.h>
#include <stdlib.h>
#include <string.h>

/* Engines and table functions whose arguments name other tables. */
static const struct proxy {
    const char *name;
    enum { HERE, AT_ADDRESSES, IN_CLUSTER } where; /* elsewhere: as the first argument says */
    bool has_pattern;                              /* in place of the table */
} proxies[] = {
    {"Merge", HERE, true},
    {"Buffer", HERE, false},
    {"Alias", HERE, false},
    {"loop", HERE, false},
    {"remote", AT_ADDRESSES, false},
    {"remoteSecure", AT_ADDRESSES, false},
    {"cluster", IN_CLUSTER, false},
    {"clusterAllReplicas", IN_CLUSTER, false},
    {"Distributed", IN_CLUSTER, false},
};

/* How a table is reached: see struct view_read. */
struct way {
    const char *definer, *cluster;
    bool is_direct;
};

static bool take_char(struct insert_lexer *lexer, char wanted)
{
    struct token token = insert_lexer_peek(lexer);
    if (!token_is_char(lexer, &token, wanted))
        return false;
    insert_lexer_next(lexer);
    return true;
}

/* Takes a name or a string, and returns it (malloc'd). NULL for anything else, such as a call. */
static char *take_name(struct insert_lexer *lexer)
{
    struct token token = insert_lexer_next(lexer), next = insert_lexer_peek(lexer);
    struct insert_lexer copy = *lexer;
    if (token.kind != TOKEN_STRING)
        return token_is_char(lexer, &next, '(') ? NULL : token_name(&copy, &token);
    char *text = mem_strndup(lexer->text + token.begin + 1, token.end - token.begin - 2);
    sql_tsv_unescape(text);
    return text;
}

char *view_reads_definer(const char *create)
{
    const char *select = view_text_select(create);
    struct insert_lexer lexer = {.text = create, .len = select ? (size_t)(select - create) : 0};
    char *definer = NULL;
    for (;;) {
        struct token token = insert_lexer_next(&lexer), next = insert_lexer_peek(&lexer);
        bool is_type = token_is_word(&lexer, &token, "SECURITY");
        bool is_none = is_type && token_is_word(&lexer, &next, "NONE");
        if (is_type && token_is_word(&lexer, &next, "DEFINER") && definer)
            return definer;
        if (is_none || token.kind == TOKEN_END || token.kind == TOKEN_ERROR) {
            free(definer);
            return is_none ? mem_strdup(VIEW_NOBODY) : NULL;
        }
        if (token_is_word(&lexer, &token, "DEFINER") && take_char(&lexer, '=')) {
            char *name = take_name(&lexer);
            char *host = take_char(&lexer, '@') ? take_name(&lexer) : NULL;
            free(definer);
            definer = name && host ? mem_printf("%s@%s", name, host) : mem_strdup(name);
            free(name);
            free(host);
        }
    }
}

char *view_reads_inner(const char *name, const char *uuid)
{
    bool has_uuid = uuid[strspn(uuid, "0-")] != '\0';
    return has_uuid ? mem_printf(".inner_id.%s", uuid) : mem_printf(".inner.%s", name);
}

static bool is_same(const char *left, const char *right)
{
    return left && right ? strcmp(left, right) == 0 : left == right;
}

static void add(struct view_reads *reads, const char *database, const char *table,
                const char *pattern, struct way way)
{
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = &reads->items[i];
        if (is_same(read->table, table) && is_same(read->database, database) &&
            is_same(read->pattern, pattern) && is_same(read->definer, way.definer) &&
            is_same(read->cluster, way.cluster) && read->is_direct == way.is_direct)
            return;
    }
    reads->items = mem_grow(reads->items, reads->n, sizeof *reads->items);
    reads->items[reads->n++] = (struct view_read){.database = mem_strdup(database),
                                                  .table = mem_strdup(table),
                                                  .pattern = mem_strdup(pattern),
                                                  .definer = mem_strdup(way.definer),
                                                  .cluster = mem_strdup(way.cluster),
                                                  .is_direct = way.is_direct};
}

/* Takes an argument such as db.t or 'db.t', and its comma. Returns NULL if it is no name. */
static char *take_argument(struct insert_lexer *lexer, bool *ret_has_more)
{
    char *name = take_name(lexer),
         *second = name && take_char(lexer, '.') ? take_name(lexer) : NULL;
    char *whole = second ? mem_printf("%s.%s", name, second) : mem_strdup(name);
    free(name);
    free(second);
    for (int depth = 0;;) {
        struct token token = insert_lexer_next(lexer);
        depth += token_is_char(lexer, &token, '(') - token_is_char(lexer, &token, ')');
        *ret_has_more = depth == 0 && token_is_char(lexer, &token, ',');
        if (*ret_has_more || depth < 0 || token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return whole;
        mem_replace(&whole, NULL);
    }
}

/* The lexer stands at the first argument. One that we cannot read may name anything: then it
 * returns false. */
static bool add_proxied(struct view_reads *reads, const struct proxy *proxy,
                        struct insert_lexer *lexer, struct way way)
{
    bool has_more = true;
    char *place = proxy->where == HERE ? NULL : take_argument(lexer, &has_more);
    char *first = has_more ? take_argument(lexer, &has_more) : NULL;
    char *second = has_more ? take_argument(lexer, &(bool){false}) : NULL;
    char *dot = first && !proxy->has_pattern ? strchr(first, '.') : NULL;
    const char *database = (dot || has_more) && first && *first ? first : NULL;
    const char *table = has_more ? second : first;
    if (dot) {
        *dot = '\0';
        table = dot + 1;
    }
    if (proxy->where != HERE)
        way.cluster = proxy->where == IN_CLUSTER && place ? place : "";
    way.is_direct = false;
    add(reads, database, proxy->has_pattern ? NULL : table, proxy->has_pattern ? table : NULL, way);
    bool is_read = table != NULL;
    free(place);
    free(first);
    free(second);
    return is_read;
}

/* The lexer stands at the first argument of dictGet or its like, which no row policy limits. */
static void add_dictionary(struct view_reads *reads, struct insert_lexer lexer, struct way way)
{
    char *name = take_argument(&lexer, &(bool){false}), *dot = name ? strchr(name, '.') : NULL;
    if (dot) {
        *dot = '\0';
        add(reads, name, dot + 1, NULL, (struct way){VIEW_NOBODY, way.cluster, false});
    }
    free(name);
}

static void add_named(struct view_reads *reads, const char *text, struct way way)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        struct insert_lexer ahead = lexer;
        if (take_char(&ahead, '.')) {
            struct token next = insert_lexer_next(&ahead);
            char *database = token_name(&ahead, &token), *table = token_name(&ahead, &next);
            if (database && table)
                add(reads, database, table, NULL, way);
            free(database);
            free(table);
        } else if (take_char(&ahead, '(')) {
            if (chxa_has_prefix(text + token.begin, "dict"))
                add_dictionary(reads, ahead, way);
            for (size_t i = 0; i < sizeof proxies / sizeof *proxies; i++)
                if (token_is_word(&lexer, &token, proxies[i].name) &&
                    add_proxied(reads, &proxies[i], &ahead, way))
                    lexer = ahead;
        }
    }
}

/* A view with parameters that is not found may read anything. */
static void add_select(struct view_reads *reads, const char *select, struct way way,
                       const struct view_catalog *catalog)
{
    struct buf called = {0};
    add_named(reads, select, way);
    way.is_direct = false;
    if (!view_text_calls(select, catalog->database, catalog->create, catalog->arg, &called))
        add(reads, NULL, NULL, NULL, way);
    add_named(reads, buf_str(&called), way);
    buf_clear(&called);
}

/* Returns the value behind a key of a dictionary's SOURCE (malloc'd), or NULL. */
static char *source_value(const char *source, const char *key)
{
    struct insert_lexer lexer = select_lexer(source);
    bool is_found;
    free(select_until(&lexer, key, &is_found));
    return is_found ? take_name(&lexer) : NULL;
}

/* A dictionary of another layout answers from memory, also in a direct INSERT. */
static void look_into_dictionary(struct view_reads *reads, const char *create, struct way way)
{
    static const char opening[] = " SOURCE(CLICKHOUSE(";
    const char *source = strstr(create, opening), *layout = strstr(create, " LAYOUT(");
    if (source == NULL || layout == NULL || !(strstr(layout, "DIRECT") || strstr(layout, "CACHE")))
        return;
    source += strlen(opening);
    char *database = source_value(source, "DB"), *table = source_value(source, "TABLE");
    char *query = source_value(source, "QUERY");
    way.definer = VIEW_NOBODY;
    if (table)
        add(reads, database, table, NULL, way);
    add_named(reads, query ? query : "", way);
    free(database);
    free(table);
    free(query);
}

/* Adds the tables that give this one its rows. */
static void look_into(struct view_reads *reads, size_t at, const char *create,
                      const struct view_catalog *catalog)
{
    struct view_read *read = &reads->items[at];
    const char *select = view_text_select(create); /* or the function of CREATE TABLE … AS */
    char *own = view_reads_definer(create), *database = NULL, *table = NULL, *engine = NULL;
    const struct way way = {own ? own : read->definer, read->cluster, false};
    if (chxa_has_prefix(create, "CREATE DICTIONARY ")) {
        look_into_dictionary(reads, create, way);
    } else if (view_text_read(create, &database, &table, &(size_t){0})) {
        if (table == NULL)
            table = view_reads_inner(read->table,
                                     catalog->uuid(catalog->arg, read->database, read->table));
        add(reads, database ? database : read->database, table, NULL, way);
    } else if (select) {
        add_select(reads, select, way, catalog);
    } else if ((engine = table_engine_of(create)) != NULL) {
        read->is_on_all_shards = chxa_has_prefix(engine, "Replicated") && !strstr(engine, "shard}");
        add_named(reads, engine, way);
    }
    free(engine);
    free(database);
    free(table);
    free(own);
}

struct view_reads view_reads_find(const char *select, const char *from_database,
                                  const char *from_table, const struct view_catalog *catalog)
{
    struct view_reads reads = {0};
    add_select(&reads, select, (struct way){.is_direct = true}, catalog);
    for (size_t i = 0; i < reads.n; i++) {
        struct view_read *read = &reads.items[i];
        if (read->database == NULL || read->table == NULL)
            continue;
        const char *create = catalog->create(catalog->arg, read->database, read->table);
        read->knows_user = strstr(create, " ALIAS ") && user_functions_are_in(create);
        read->is_missing = *create == '\0' && read->cluster == NULL;
        read->is_source = read->is_direct && is_same(read->database, from_database) &&
                          is_same(read->table, from_table);
        if (!read->is_source)
            look_into(&reads, i, create, catalog);
    }
    return reads;
}

void view_reads_clear(struct view_reads *reads)
{
    for (size_t i = 0; i < reads->n; i++) {
        free(reads->items[i].database);
        free(reads->items[i].table);
        free(reads->items[i].pattern);
        free(reads->items[i].definer);
        free(reads->items[i].cluster);
    }
    free(reads->items);
    *reads = (struct view_reads){0};
}

/* The pattern is RE2's. glibc reads it alike, but for \d; what it cannot read may match. */
bool view_read_matches(const char *pattern, const char *name)
{
    struct buf posix = {0};
    regex_t compiled;
    for (const char *at; (at = strstr(pattern, "\\d")) != NULL; pattern = at + 2)
        buf_printf(&posix, "%.*s[0-9]", (int)(at - pattern), pattern);
    buf_puts(&posix, pattern);
    bool is_read = regcomp(&compiled, buf_str(&posix), REG_EXTENDED | REG_NOSUB) == 0;
    bool may_match = !is_read || regexec(&compiled, name, 0, NULL, 0) == 0;
    if (is_read)
        regfree(&compiled);
    buf_clear(&posix);
    return may_match;
}
