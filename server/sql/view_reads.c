/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_reads.h. The list is its own queue: each table is added once, and is then looked into.
 */
#include "sql/view_reads.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/grants/view_calls.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/user_functions.h"

#include <ctype.h>
#include <jansson.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>

/* Engines and table functions whose arguments name other tables. */
static const struct proxy {
    const char *name;
    /* Elsewhere: as the first argument says. */
    enum { HERE, AT_ADDRESSES, AT_TLS_ADDRESSES, IN_CLUSTER } where;
    bool has_pattern; /* in place of the table */
} proxies[] = {
    {"Merge", HERE, true},
    {"Buffer", HERE, false},
    {"Alias", HERE, false},
    {"loop", HERE, false},
    {"mergeTreeIndex", HERE, false},
    {"mergeTreeProjection", HERE, false},
    {"remote", AT_ADDRESSES, false},
    {"remoteSecure", AT_TLS_ADDRESSES, false},
    {"cluster", IN_CLUSTER, false},
    {"clusterAllReplicas", IN_CLUSTER, false},
    {"Distributed", IN_CLUSTER, false},
};

size_t view_reads_naming_arguments(const struct insert_lexer *lexer, const struct token *token)
{
    for (size_t i = 0; i < sizeof proxies / sizeof *proxies; i++)
        if (token_is_word(lexer, token, proxies[i].name))
            return proxies[i].where == HERE ? 2 : 3;
    return 0;
}

/* How a table is reached: see struct view_read. */
struct way {
    const char *definer, *cluster, *current;
    enum view_right right;
    bool has_addresses, is_unread, is_direct, is_named;
};

struct search {
    struct view_reads reads;
    json_t *listed; /* a set, with a key for each read */
    const struct view_catalog *catalog;
};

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
        if (token_is_word(&lexer, &token, "DEFINER") && token_take_char(&lexer, '=')) {
            char *name = take_name(&lexer);
            char *host = token_take_char(&lexer, '@') ? take_name(&lexer) : NULL;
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

/* Adds a read to the list, unless an equal one is there. */
static void add_read(struct search *search, const char *database, const char *table,
                     const char *pattern, struct way way)
{
    struct view_reads *reads = &search->reads;
    const char *const texts[] = {database, table, pattern, way.definer, way.cluster, way.current};
    struct buf key = {0};
    buf_printf(&key, "%d%d%d%d%d", (int)way.right, way.has_addresses, way.is_unread, way.is_direct,
               way.is_named);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        sql_put(&key, texts[i] ? " %q" : " -", texts[i]);
    bool is_new = json_object_get(search->listed, buf_str(&key)) == NULL;
    json_object_set_new_nocheck(search->listed, buf_str(&key), json_true());
    buf_clear(&key);
    if (!is_new)
        return;
    reads->items = mem_grow(reads->items, reads->n, sizeof *reads->items);
    reads->items[reads->n++] = (struct view_read){.database = mem_strdup(database),
                                                  .table = mem_strdup(table),
                                                  .pattern = mem_strdup(pattern),
                                                  .definer = mem_strdup(way.definer),
                                                  .cluster = mem_strdup(way.cluster),
                                                  .current = mem_strdup(way.current),
                                                  .right = way.right,
                                                  .has_addresses = way.has_addresses,
                                                  .is_unread = way.is_unread,
                                                  .is_direct = way.is_direct,
                                                  .is_named = way.is_named};
}

/* Adds each table whose name matches the pattern: in `database`, or in the databases that match the
 * pattern `databases`. With neither, each read applies only while its database is the INSERT's
 * current one. */
static void add_matching(struct search *search, const char *database, const char *databases,
                         const char *pattern, struct way way)
{
    const struct view_catalog *catalog = search->catalog;
    const char *in, *table, *current = way.current;
    bool is_current = database == NULL && databases == NULL;
    for (size_t at = 0;
         catalog->next(catalog->arg, is_current ? current : database, pattern, &at, &in, &table);) {
        way.current = is_current ? in : current;
        if (databases == NULL || view_read_matches(databases, in))
            add_read(search, in, table, NULL, way);
    }
}

/* Adds the table named "database.table". A bare name means that table in the current database. */
static void add_path(struct search *search, const char *name, struct way way)
{
    const char *dot = strchr(name, '.');
    struct buf text = {0};
    way.is_direct = way.is_named = false;
    if (dot) {
        buf_append(&text, name, (size_t)(dot - name));
        add_read(search, buf_str(&text), dot + 1, NULL, way);
    } else {
        buf_puts(&text, "^");
        for (; *name; name++)
            buf_printf(&text, "%s%c", strchr("\\^$*+?()[]{}|", *name) ? "\\" : "", *name);
        buf_puts(&text, "$");
        add_matching(search, NULL, NULL, buf_str(&text), way);
    }
    buf_clear(&text);
}

/* Takes an argument such as db.t or 'db.t', and its comma. Returns NULL if it is no name. */
static char *take_argument(struct insert_lexer *lexer, bool *ret_has_more)
{
    char *name = take_name(lexer),
         *second = name && token_take_char(lexer, '.') ? take_name(lexer) : NULL;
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

/* Returns the pattern of an argument REGEXP('…') (malloc'd), or NULL. */
static char *peek_pattern(struct insert_lexer lexer)
{
    struct token token = insert_lexer_next(&lexer);
    return token_is_word(&lexer, &token, "REGEXP") && token_take_char(&lexer, '(')
               ? take_name(&lexer)
               : NULL;
}

/* Notes in `way` which cluster or addresses a call's first argument names. remote() takes an
 * unquoted name for a cluster's. With addresses it logs in by itself, so the reader needs no grant
 * on the table. */
static void set_remote_way(const struct proxy *proxy, const char *place, bool is_string,
                           struct way *way)
{
    way->has_addresses = proxy->where != IN_CLUSTER && (is_string || place == NULL);
    way->cluster = place && !(way->has_addresses && proxy->where == AT_TLS_ADDRESSES) ? place : "";
    if (way->has_addresses)
        way->right = VIEW_NO_RIGHT;
}

/* Adds the tables named by the arguments of an engine or function such as Merge or remote(). The
 * lexer stands at the first argument. If the table's name cannot be read, adds a read of any table,
 * and returns false. */
static bool add_proxied(struct search *search, const struct proxy *proxy,
                        struct insert_lexer *lexer, struct way way)
{
    bool has_more = true, is_string = insert_lexer_peek(lexer).kind == TOKEN_STRING;
    char *place = proxy->where == HERE ? NULL : take_argument(lexer, &has_more);
    char *databases = peek_pattern(*lexer);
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
        set_remote_way(proxy, place, is_string, &way);
    way.is_direct = way.is_named = false;
    add_read(search, database, proxy->has_pattern ? NULL : table, proxy->has_pattern ? table : NULL,
             way);
    if (table && proxy->has_pattern)
        add_matching(search, database, databases, table, way);
    bool is_read = table != NULL;
    free(place);
    free(databases);
    free(first);
    free(second);
    return is_read;
}

/* Takes the name of this function and its opening parenthesis, if they are next. */
static bool take_call(struct insert_lexer *lexer, const char *function)
{
    struct insert_lexer ahead = *lexer;
    const struct token token = insert_lexer_next(&ahead);
    if (!token_is_word(&ahead, &token, function) || !token_take_char(&ahead, '('))
        return false;
    *lexer = ahead;
    return true;
}

/* Returns the name in an argument that is a string, or concat() of strings (malloc'd); else NULL.
 * concat(currentDatabase(), '.name') gives the bare name. */
static char *peek_text(struct insert_lexer lexer)
{
    bool is_joined = take_call(&lexer, "concat");
    bool is_current = is_joined && take_call(&lexer, "currentDatabase");
    bool has_more = !is_current || (token_take_char(&lexer, ')') && token_take_char(&lexer, ','));
    struct buf text = {0};
    while (has_more && insert_lexer_peek(&lexer).kind == TOKEN_STRING) {
        char *piece = take_name(&lexer);
        buf_puts(&text, piece);
        free(piece);
        has_more = is_joined && token_take_char(&lexer, ',');
    }
    bool is_closed = !is_joined || token_take_char(&lexer, ')');
    const struct token next = insert_lexer_next(&lexer);
    bool is_whole = token_is_char(&lexer, &next, ',') || token_is_char(&lexer, &next, ')') ||
                    token_is_word(&lexer, &next, "AS");
    const char *value = buf_str(&text);
    bool is_name = is_current ? strrchr(value, '.') == value : *value != '\0';
    char *name = is_closed && is_whole && is_name ? mem_strdup(value + is_current) : NULL;
    buf_clear(&text);
    return name;
}

/* Takes the first argument of a call such as dictGet, and returns the name that it gives (malloc'd), or
 * NULL. *ret_is_sure is false for a bare word, which may also be a column that holds any name. */
static char *take_looked_up(struct insert_lexer *lexer, bool *ret_is_sure)
{
    struct insert_lexer ahead = *lexer;
    struct token string;
    char *text = peek_text(*lexer);
    char *name = take_argument(lexer, &(bool){false});
    insert_lexer_next(&ahead);
    bool is_word = name && text == NULL && !token_take_char(&ahead, '.');
    if (is_word && view_calls_constant(lexer->text, name, &string)) {
        ahead.pos = string.begin;
        text = peek_text(ahead);
    }
    *ret_is_sure = text || (name && !is_word);
    if (text)
        mem_replace(&name, text);
    free(text);
    return name;
}

/* Adds the dictionary or table that a call such as dictGet or joinGet names. The lexer stands at
 * the first argument. Returns false if that is no name. */
static bool add_looked_up(struct search *search, const struct token *called,
                          struct insert_lexer *lexer, struct way way)
{
    bool is_sure;
    char *name = take_looked_up(lexer, &is_sure);
    way.right = way.right ? view_calls_right(lexer, called) : VIEW_NO_RIGHT;
    way.is_unread = true;
    way.is_direct = way.is_named = false;
    if (name)
        add_path(search, name, way);
    if (way.right && !chxa_has_prefix(lexer->text + called->begin, "joinGet") &&
        !(name && is_sure && strchr(name, '.')))
        add_read(search, VIEW_NO_DATABASE, is_sure ? name : "", NULL, way);
    bool is_name = name != NULL;
    free(name);
    return is_name;
}

/* Adds every database.table in the text, and what its calls of dictGet, joinGet, remote() and
 * similar name. */
static void add_named(struct search *search, const char *text, struct way way)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        struct insert_lexer ahead = lexer;
        if (token_take_char(&ahead, '.')) {
            struct token next = insert_lexer_next(&ahead);
            char *database = token_name(&ahead, &token), *table = token_name(&ahead, &next);
            if (database && table)
                add_read(search, database, table, NULL, way);
            free(database);
            free(table);
        } else if (token_take_char(&ahead, '(')) {
            if (view_calls_right(&lexer, &token) && add_looked_up(search, &token, &ahead, way))
                lexer = ahead;
            for (size_t i = 0; i < sizeof proxies / sizeof *proxies; i++)
                if (token_is_word(&lexer, &token, proxies[i].name) &&
                    add_proxied(search, &proxies[i], &ahead, way))
                    lexer = ahead;
        }
    }
}

struct calling {
    struct search *search;
    struct way way;
};

/* Adds the view with parameters that a call in a FROM names. */
static void add_called(void *arg, const char *name, bool has_parameters)
{
    const struct calling *calling = arg;
    if (has_parameters)
        add_path(calling->search, name, calling->way);
}

/* Adds the grants on sources, such as URL, that the text's calls need. */
static void add_sources(struct search *search, const char *text, struct way way)
{
    struct insert_lexer lexer = select_lexer(text);
    way.right = VIEW_SOURCE;
    way.is_unread = true;
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        const char *source = view_calls_source(&lexer, &token);
        if (source)
            add_read(search, NULL, source, NULL, way);
    }
}

/* Adds all that a SELECT names or calls. */
static void add_select(struct search *search, const char *select, struct way way)
{
    add_named(search, select, way);
    view_text_calls(select, add_called, &(struct calling){search, way});
    if (way.right)
        add_sources(search, select, way);
}

/* Returns the value behind a key of a dictionary's SOURCE (malloc'd), or NULL. */
static char *source_value(const char *source, const char *key)
{
    struct insert_lexer lexer = select_lexer(source);
    bool is_found;
    free(select_until(&lexer, key, &is_found));
    return is_found ? take_name(&lexer) : NULL;
}

/* Adds the tables behind a DIRECT or CACHE dictionary with a ClickHouse source. One of another
 * layout answers from memory, even in a direct INSERT. */
static void look_into_dictionary(struct search *search, const char *create, struct way way)
{
    static const char opening[] = " SOURCE(CLICKHOUSE(";
    const char *source = strstr(create, opening), *layout = strstr(create, " LAYOUT(");
    if (source == NULL || layout == NULL || !(strstr(layout, "DIRECT") || strstr(layout, "CACHE")))
        return;
    source += strlen(opening);
    char *database = source_value(source, "DB"), *table = source_value(source, "TABLE");
    char *query = source_value(source, "QUERY");
    way.definer = VIEW_NOBODY;
    way.right = VIEW_NO_RIGHT;
    if (table)
        add_read(search, database, table, NULL, way);
    add_named(search, query ? query : "", way);
    free(database);
    free(table);
    free(query);
}

/* Adds the source of a materialized view that is read, only for its grant. Whoever reads such a
 * view needs SELECT on its source, and not on its table. */
static void add_source(struct search *search, const char *select, struct way way)
{
    struct search own = {.listed = mem_made(json_object()), .catalog = search->catalog};
    const char *from = strstr(select, " FROM ");
    add_named(&own, from ? from : "", way);
    way.is_unread = true;
    for (size_t i = 0; i < own.reads.n; i++) {
        const struct view_read *read = &own.reads.items[i];
        if (read->database && read->table && !read->is_unread &&
            *own.catalog->create(own.catalog->arg, read->database, read->table)) {
            add_read(search, read->database, read->table, NULL, way);
            break;
        }
    }
    view_reads_clear(&own.reads);
    json_decref(own.listed);
}

/* Adds the tables that give this one its rows. */
static void look_into(struct search *search, size_t at, const char *create)
{
    const struct view_catalog *catalog = search->catalog;
    const struct view_read read = search->reads.items[at]; /* the array may move */
    const char *select = view_text_select(create); /* or the function of CREATE TABLE … AS */
    char *own = view_reads_definer(create), *database = NULL, *table = NULL, *engine = NULL;
    struct way way = {.definer = own ? own : read.definer,
                      .cluster = read.cluster,
                      .current = read.current,
                      .right = own ? VIEW_NO_RIGHT : read.right, /* ClickHouse checks that one */
                      .has_addresses = read.has_addresses};
    if (read.is_dictionary) {
        look_into_dictionary(search, create, way);
    } else if (view_text_read(create, &database, &table, &(size_t){0})) {
        if (way.right && !strstr(create, " REFRESH "))
            add_source(search, select, way);
        if (table == NULL)
            table = view_reads_inner(read.table,
                                     catalog->uuid(catalog->arg, read.database, read.table));
        way.right = VIEW_NO_RIGHT;
        way.is_named = read.is_named;
        struct buf name = {0};
        sql_table(&name, database ? database : read.database, table);
        search->reads.items[at].behind = way.is_named ? mem_strdup(buf_str(&name)) : NULL;
        buf_clear(&name);
        add_read(search, database ? database : read.database, table, NULL, way);
    } else if (select && read.is_plain_view) {
        /* A copy of the view would lack its definer, and the secrets that ClickHouse hides. */
        way.is_named = read.is_named && own == NULL && !strstr(select, "[HIDDEN");
        search->reads.items[at].behind = way.is_named ? mem_strdup(select) : NULL;
        add_select(search, select, way);
    } else if (select) {
        add_named(search, select, way);
    } else if ((engine = table_engine_of(create)) != NULL) {
        search->reads.items[at].is_merge_tree =
            memmem(engine, strcspn(engine, "( "), "MergeTree", strlen("MergeTree")) != NULL;
        char *name = mem_strndup(engine, strcspn(engine, "( "));
        search->reads.items[at].keeps_rows =
            search->reads.items[at].is_merge_tree ||
            chxa_has_word("Memory Log TinyLog StripeLog Set Join File Buffer EmbeddedRocksDB", name,
                          strncmp);
        free(name);
        search->reads.items[at].is_on_all_shards =
            chxa_has_prefix(engine, "Replicated") && !strstr(engine, "shard}");
        add_named(search, engine, way);
    }
    free(engine);
    free(database);
    free(table);
    free(own);
}

static bool has_engine(const char *create, const char *name)
{
    char *engine = table_engine_of(create);
    bool has = engine && chxa_has_prefix(engine, name) && strchr("( ", engine[strlen(name)]);
    free(engine);
    return has;
}

struct view_reads view_reads_find(const char *select, const char *from_database,
                                  const char *from_table, const struct view_catalog *catalog)
{
    struct search search = {.listed = mem_made(json_object()), .catalog = catalog};
    add_select(&search, select,
               (struct way){.right = VIEW_SELECT, .is_direct = true, .is_named = true});
    for (size_t i = 0; i < search.reads.n; i++) {
        struct view_read *read = &search.reads.items[i];
        if (read->database == NULL || read->table == NULL)
            continue;
        const char *create = catalog->create(catalog->arg, read->database, read->table);
        read->columns = table_engine_columns_of(create);
        read->knows_user = strstr(create, " ALIAS ") && user_functions_are_in(create);
        read->is_missing = *create == '\0' && read->cluster == NULL;
        read->is_dictionary = chxa_has_prefix(create, "CREATE DICTIONARY ");
        read->is_plain_view = chxa_has_prefix(create, "CREATE VIEW ");
        read->is_source = read->is_direct && is_same(read->database, from_database) &&
                          is_same(read->table, from_table);
        read->is_set = has_engine(create, "Set");
        read->is_looked_up = read->is_unread && has_engine(create, "Join");
        if (read->is_missing && read->is_unread &&
            read->right) /* a dictionary that we cannot see */
            read->right = VIEW_DICT_GET;
        else if (*create == '\0')
            read->right = VIEW_NO_RIGHT;
        if (!read->is_source && (!read->is_unread || read->is_dictionary))
            look_into(&search, i, create);
    }
    json_decref(search.listed);
    return search.reads;
}

void view_reads_clear(struct view_reads *reads)
{
    for (size_t i = 0; i < reads->n; i++) {
        free(reads->items[i].database);
        free(reads->items[i].table);
        free(reads->items[i].pattern);
        free(reads->items[i].definer);
        free(reads->items[i].cluster);
        free(reads->items[i].current);
        free(reads->items[i].columns);
        free(reads->items[i].behind);
    }
    free(reads->items);
    *reads = (struct view_reads){0};
}

bool view_read_applies(const struct view_read *read, const char *current)
{
    return read->current == NULL || current == NULL || strcmp(read->current, current) == 0;
}

bool view_read_gets_rows(const struct view_read *read, const char *current)
{
    return !read->is_unread && view_read_applies(read, current);
}

bool view_read_names(const struct view_read *read, const char *database, const char *table)
{
    if (read->is_source || read->is_missing || read->is_unread ||
        (read->database && strcmp(read->database, database) != 0))
        return false;
    return read->table ? strcmp(read->table, table) == 0
                       : read->pattern && view_read_matches(read->pattern, table);
}

/* Appends the POSIX form of RE2's backslash and `c`. Returns false if it has none. */
static bool put_escape(struct buf *posix, char c, bool in_brackets)
{
    if (c == 'd')
        buf_puts(posix, in_brackets ? "[:digit:]" : "[0-9]");
    else if (c == 'w')
        buf_puts(posix, in_brackets ? "_[:alnum:]" : "\\w");
    else if (ispunct((unsigned char)c))
        buf_printf(posix, in_brackets ? "[.%c.]" : "[[.%c.]]", c);
    else if (c && !in_brackets && strchr("WsSbB", c))
        buf_printf(posix, "\\%c", c);
    else
        return false;
    return true;
}

/* Translates an RE2 pattern for regcomp. Returns false if it has an escape that glibc lacks. */
static bool put_posix(struct buf *posix, const char *pattern)
{
    unsigned depth = 0; /* of brackets; 2 in a class such as [:alpha:] */
    for (const char *at = pattern; *at; at++) {
        if (*at == '\\') {
            if (!put_escape(posix, *++at, depth > 0))
                return false;
            continue;
        }
        if (*at == '[' && (depth == 0 || at[1] == ':'))
            depth++;
        else if (*at == ']' && depth)
            depth--;
        buf_append(posix, at, 1);
    }
    return true;
}

/* A pattern that cannot be translated or compiled counts as a match, so no check is skipped. */
bool view_read_matches(const char *pattern, const char *name)
{
    struct buf posix = {0};
    regex_t compiled;
    bool is_read = put_posix(&posix, pattern) &&
                   regcomp(&compiled, buf_str(&posix), REG_EXTENDED | REG_NOSUB) == 0;
    bool may_match = !is_read || regexec(&compiled, name, 0, NULL, 0) == 0;
    if (is_read)
        regfree(&compiled);
    buf_clear(&posix);
    return may_match;
}
