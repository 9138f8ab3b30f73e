/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts a table's CREATE statement into the named pieces of table_schema_private.h.
 *
 * Invariant: all that it says about the columns, the list and the engine is in the schema, except
 * for the path of a replica and the pieces whose changes are all harmless. So syntax that a newer
 * ClickHouse brings is compared, too.
 */
#include "tables/schema/table_schema_private.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Returns the position after `words` and the spaces that follow, or NULL if p has other text. */
static const char *behind_words(const char *p, const char *end, const char *words)
{
    size_t len = strlen(words);
    if ((size_t)(end - p) < len || strncmp(p, words, len) != 0 ||
        (p + len < end && p[len] != ' ' && p[len] != '('))
        return NULL;
    for (p += len; p < end && *p == ' ';)
        p++;
    return p;
}

/* Adds [p, end) to the piece "<kind><name>", unless it is empty. */
static void add_piece(json_t *schema, const char *kind, const char *name, const char *p,
                      const char *end)
{
    json_t *pieces = json_object_get(schema, "pieces");
    char *raw = mem_printf("%s%s", kind, name), *key = schema_valid_text(raw);
    char *text = table_text_trimmed(p, end);
    if (*text && schema_harmless_changes(key) != PIECE_ANY) {
        const char *earlier = member_text(pieces, key);
        char *whole = mem_printf("%s%s%s", earlier, *earlier ? " " : "", text);
        json_object_set_new(pieces, key, schema_text(whole));
        free(whole);
    }
    free(text);
    free(key);
    free(raw);
}

/* ---- the list ---- */

/* Appends a column's TTL, with all that follows it, to its rule. system.columns has no TTL. */
static void add_ttl(json_t *column, const char *p, const char *end)
{
    const char *rule = member_at(column, COLUMN_RULE);
    char *text = table_text_trimmed(p, end);
    char *whole = mem_printf("%s%sTTL %s", rule, *rule ? " " : "", text);
    json_array_set_new(column, COLUMN_RULE, schema_text(whole));
    free(whole);
    free(text);
}

static const char *skip_type(const char *p, const char *end)
{
    p += strspn(p, " ");
    p = p < end ? table_text_token(p) : p;
    p = p < end && *p == '(' ? table_text_token(p) : p;
    return p + strspn(p, " ");
}

/* Skips a default that system.columns has told. *ret_is_open: it has told another, because the two
 * are no snapshot. The expression then lasts until the next clause that we know. */
static const char *skip_default(const char *p, const char *end,
                                const struct table_schema_column *told, bool *ret_is_open)
{
    static const char *const kinds[] = {"DEFAULT", "MATERIALIZED", "ALIAS", "EPHEMERAL"};
    for (size_t i = 0; p < end && i < COUNT(kinds); i++) {
        const char *expression = behind_words(p, end, kinds[i]);
        if (expression == NULL)
            continue;
        const char *behind =
            told && *told->expression ? behind_words(expression, end, told->expression) : NULL;
        *ret_is_open = behind == NULL;
        return behind ? behind : expression;
    }
    *ret_is_open = false;
    return p;
}

/* Reads one of the clauses that are a word and one token. Returns its end, or NULL. */
static const char *read_clause(json_t *schema, const char *column, const char *p, const char *end)
{
    static const char *const words[] = {"CODEC", "COMMENT", "SETTINGS", "STATISTICS"};
    for (size_t i = 0; i < COUNT(words); i++) {
        const char *value = behind_words(p, end, words[i]);
        if (value == NULL || (*value != '(' && *value != '\''))
            continue;
        const char *behind = table_text_token(value);
        char *kind = mem_printf("%s of ", words[i]);
        add_piece(schema, kind, column, value, behind);
        free(kind);
        return behind;
    }
    return NULL;
}

/* Returns the column of that name from system.columns, or NULL. The CREATE's list has the same
 * order, so the search starts at `likely`. */
static const struct table_schema_column *find_told(const struct table_schema *told,
                                                   const char *name, size_t likely)
{
    for (size_t i = 0; i < told->n_columns; i++) {
        const struct table_schema_column *column = &told->columns[(likely + i) % told->n_columns];
        if (strcmp(column->name, name) == 0)
            return column;
    }
    return NULL;
}

/* Adds a column's TTL and other clauses to the schema. [p, end) follows the column's name. told may
 * be NULL. */
static void read_clauses(json_t *schema, const char *name, const struct table_schema_column *told,
                         const char *p, const char *end)
{
    const char *ttl = table_text_behind(p, end, "TTL");
    if (ttl) {
        char *key = schema_valid_text(name);
        add_ttl(json_object_get(json_object_get(schema, "columns"), key), ttl, end);
        free(key);
        end = ttl - strlen("TTL");
    }
    bool is_default;
    for (p = skip_default(skip_type(p, end), end, told, &is_default); p < end;) {
        const char *clause = read_clause(schema, name, p, end);
        const char *next = clause ? clause : table_text_token(p);
        is_default = is_default && clause == NULL;
        if (clause == NULL && !is_default)
            add_piece(schema, "rest of ", name, p, next);
        p = next;
    }
}

/* Reads one element of the list as a column, or returns false if it is none. Only 18.16 leaves out
 * the backticks. */
static bool read_column(const struct table_schema *told, json_t *schema, size_t number,
                        const char *p, const char *end)
{
    const char *behind = table_text_token(p);
    size_t len = (size_t)(behind - p);
    char *name = *p == '`' ? mem_strndup(p + 1, len - 2) : mem_strndup(p, len);
    sql_tsv_unescape(name);
    const struct table_schema_column *column = find_told(told, name, number);
    bool is_column = column || *p == '`';
    if (is_column)
        read_clauses(schema, name, column, behind, end);
    free(name);
    return is_column;
}

/* Reads an index, a projection or a constraint. False if the element is none of them. */
static bool read_named(json_t *schema, const char *p, const char *end)
{
    static const char *const kinds[] = {"INDEX ", "PROJECTION ", "CONSTRAINT "};
    size_t kind = 0;
    while (kind < COUNT(kinds) && !chxa_has_prefix(p, kinds[kind]))
        kind++;
    if (kind == COUNT(kinds))
        return false;
    const char *behind = table_text_token(p + strlen(kinds[kind]));
    char *name = table_text_trimmed(p, behind), *text = table_text_trimmed(behind, end);
    if (chxa_has_prefix(name, "CONSTRAINT "))
        add_piece(schema, "", name, behind, end);
    else
        schema_put(json_object_get(schema, "indexes"), name, schema_text(text));
    free(name);
    free(text);
    return true;
}

const char *schema_find_list(const char *create, const char **ret_end)
{
    const char *p = create;
    while (p && *p && *p != '(')
        p = table_text_token(p);
    const char *behind = p && *p ? table_text_token(p) : NULL;
    *ret_end = behind ? behind - 1 : NULL;
    return behind ? p + 1 : NULL;
}

static void read_list(const struct table_schema *told, json_t *schema)
{
    const char *end, *next;
    size_t number = 0;
    for (const char *p = schema_find_list(told->create, &end); p && p < end; p = next + 1) {
        p += strspn(p, " \n");
        next = table_text_element(p, end);
        if (next == NULL)
            return;
        if (p < next && !read_named(schema, p, next) &&
            !read_column(told, schema, number++, p, next))
            add_piece(schema, "rest of ", "the list", p, next);
    }
}

/* ---- the engine ---- */

/* True if the clause says no more than the key that system.tables shows. */
static bool is_only_key(const char *p, const char *end, const char *key)
{
    char *text = table_text_trimmed(p, end), *listed = mem_printf("(%s)", key);
    char *tuple = mem_printf("tuple(%s)", key);
    bool is_same = strcmp(text, key) == 0 || strcmp(text, listed) == 0 || strcmp(text, tuple) == 0;
    free(tuple);
    free(listed);
    free(text);
    return is_same;
}

/* Adds as pieces whatever the key clauses say beyond the keys in system.tables. [p, end) lies
 * between the engine's arguments and its TTL or SETTINGS. */
static void read_keys(const struct table_schema *told, json_t *schema, const char *p,
                      const char *end)
{
    const struct key {
        const char *words, *told;
    } keys[] = {{"the engine", ""},
                {"PARTITION BY", told->partition_key},
                {"PRIMARY KEY", told->primary_key},
                {"ORDER BY", told->sorting_key},
                {"SAMPLE BY", told->sampling_key}};
    const struct key *current = keys;
    for (const char *begin = p; current;) {
        const struct key *next = NULL;
        for (size_t i = 1; i < COUNT(keys); i++)
            next = behind_words(p, end, keys[i].words) ? &keys[i] : next;
        if (next == NULL && p < end) {
            p = table_text_token(p);
            continue;
        }
        if (!is_only_key(begin, p, current->told))
            add_piece(schema, "rest of ", current->words, begin, p);
        begin = p = next ? p + strlen(next->words) : end;
        current = next;
    }
}

static void read_settings(json_t *schema, const char *p)
{
    for (const char *end = p + strlen(p), *next; p < end; p = next + 1) {
        next = table_text_element(p, end);
        const char *equals = strchr(p, '=');
        char *name = table_text_trimmed(p, equals);
        add_piece(schema, PIECE_SETTING, name, equals + 1, next);
        free(name);
    }
}

static void read_engine(const struct table_schema *told, json_t *schema)
{
    const char *settings, *p = table_engine_clauses(told->engine, &settings);
    const char *ttl = table_text_behind(p, settings, "TTL");
    read_keys(told, schema, p, ttl ? ttl - strlen("TTL") : settings);
    /* The settings of other engines say how rows travel, and no staged row takes that way. */
    if (*settings && strstr(member_text(schema, "engine"), "MergeTree"))
        read_settings(schema, settings + strlen("SETTINGS"));
}

void schema_read_pieces(const struct table_schema *told, json_t *schema)
{
    json_object_set_new(schema, "indexes", json_object());
    json_object_set_new(schema, "pieces", json_object());
    read_list(told, schema);
    read_engine(told, schema);
}
