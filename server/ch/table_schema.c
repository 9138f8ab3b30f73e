/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_schema.h, and table_schema_compatible in table.h.
 *
 * ClickHouse silently attaches a part with a different structure. So the fingerprint covers
 * everything that a part's files depend on. Without the check, we saw these effects
 * (tests/e2e/test_alters.py tries each ALTER):
 *   column renamed, type changed    reads give the default; 18.16 can no longer read the table
 *   DEFAULT, MATERIALIZED changed   the value differs from that of an INSERT at commit time
 *   TTL changed                     the part keeps the old date: rows expire too early, or never
 *   index of the same name          a SELECT that uses it skips rows
 * A column that was dropped and re-added with the same type keeps the written values, as after an
 * INSERT. Two columns that swapped names look unchanged, so we also check the server's list of
 * ALTERs. (18.16 cannot rename columns.)
 */
#include "ch/table_schema.h"

#include "base/buf.h"
#include "base/mem.h"
#include "ch/table.h"
#include "ch/table_schema_private.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "sql/table_engine.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool is_stored(const char *default_kind)
{
    return strcmp(default_kind, "ALIAS") != 0 && strcmp(default_kind, "EPHEMERAL") != 0;
}

/* Hex-escapes text that is not valid UTF-8. That keeps different texts distinct enough. */
static char *valid_text(const char *text)
{
    json_t *value = json_string(text);
    if (value) {
        json_decref(value);
        return mem_strdup(text);
    }
    struct buf escaped = {0};
    for (const char *c = text; *c; c++)
        buf_printf(&escaped, (unsigned char)*c < 0x80 ? "%c" : "\\x%02X", (unsigned char)*c);
    return buf_take(&escaped);
}

static json_t *text_json(const char *text)
{
    char *valid = valid_text(text);
    json_t *value = json_string(valid);
    free(valid);
    return value;
}

static void put(json_t *object, const char *key, json_t *value)
{
    char *valid = valid_text(key);
    json_object_set_new(object, valid, value);
    free(valid);
}

/* Parses "`name` type … TTL expression", because system.columns has no TTL. Appends the TTL to the
 * column's rule, which then looks like `DEFAULT a + 1 TTL day + toIntervalDay(1)`. */
static void read_column_ttl(const char *p, const char *end, const json_t *columns)
{
    const char *behind = table_text_token(p), *ttl = table_text_behind(p, end, "TTL");
    if (ttl == NULL || behind - p < 2)
        return;
    char *text = table_text_trimmed(ttl, end);
    char *name = *p == '`' ? mem_strndup(p + 1, (size_t)(behind - p) - 2)
                           : mem_strndup(p, (size_t)(behind - p));
    sql_tsv_unescape(name);
    char *valid = valid_text(name);
    json_t *column = json_object_get(columns, valid);
    const char *rule = member_at(column, COLUMN_RULE);
    char *whole = mem_printf("%s%sTTL %s", rule, *rule ? " " : "", text);
    if (column)
        json_array_set_new(column, COLUMN_RULE, text_json(whole));
    free(whole);
    free(valid);
    free(name);
    free(text);
}

/* Finds the list in `CREATE TABLE name (…) ENGINE …`, without its parentheses. NULL: none. */
static const char *find_list(const char *create, const char **ret_end)
{
    const char *p = create;
    while (p && *p && *p != '(')
        p = table_text_token(p);
    const char *behind = p && *p ? table_text_token(p) : NULL;
    *ret_end = behind ? behind - 1 : NULL;
    return behind ? p + 1 : NULL;
}

/* Reads indexes, projections and column TTLs from the CREATE. `columns` must already be filled
 * in. */
static void read_create(const char *create, const json_t *columns, json_t *indexes)
{
    static const char *const kinds[] = {"INDEX", "PROJECTION"};
    const char *end;
    for (const char *p = find_list(create, &end); p && p < end; p = p < end ? p + 1 : p) {
        while (p < end && isspace((unsigned char)*p))
            p++;
        const char *next = table_text_element(p, end), *behind = NULL;
        if (next == NULL)
            return;
        for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && behind == NULL; i++)
            if (strncmp(p, kinds[i], strlen(kinds[i])) == 0 && p[strlen(kinds[i])] == ' ')
                behind = table_text_token(p + strlen(kinds[i]) + 1);
        if (behind) {
            char *name = table_text_trimmed(p, behind), *text = table_text_trimmed(behind, next);
            put(indexes, name, text_json(text));
            free(name);
            free(text);
        } else {
            read_column_ttl(p, next, columns);
        }
        p = next;
    }
}

char *table_schema_encode(const struct table_schema *schema)
{
    char *engine, *arguments;
    if (!table_engine_split(schema->engine, &engine, &arguments))
        return NULL;
    char *ttl = table_engine_ttl(schema->engine);
    json_t *root =
        json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "uuid", text_json(schema->uuid),
                  "engine", text_json(engine), "arguments", text_json(arguments), "ttl",
                  text_json(ttl), "partition_key", text_json(schema->partition_key), "sorting_key",
                  text_json(schema->sorting_key), "primary_key", text_json(schema->primary_key),
                  "sampling_key", text_json(schema->sampling_key));
    free(engine);
    free(arguments);
    free(ttl);
    json_t *columns = json_object(), *indexes = json_object(), *alters = json_object();
    for (size_t i = 0; i < schema->n_columns; i++) {
        const struct table_schema_column *column = &schema->columns[i];
        char *rule = *column->default_kind
                         ? mem_printf("%s %s", column->default_kind, column->expression)
                         : mem_strdup("");
        put(columns, column->name,
            json_pack("[o, b, o]", text_json(column->type), is_stored(column->default_kind),
                      text_json(rule)));
        free(rule);
    }
    read_create(schema->create, columns, indexes);
    for (size_t i = 0; i < schema->n_alters; i++)
        put(alters, schema->alters[i], json_true());
    json_object_set_new(root, "columns", columns);
    json_object_set_new(root, "indexes", indexes);
    json_object_set_new(root, "alters", alters);
    if (schema->tiered)
        json_object_set_new(root, "tiered", json_true());
    char *text = json_dumps(root, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(root);
    return text;
}

char *table_schema_structure(const struct table_schema *schema)
{
    static const char constraint[] = "CONSTRAINT ";
    struct buf sql = {0};
    for (size_t i = 0; i < schema->n_columns; i++) {
        const struct table_schema_column *column = &schema->columns[i];
        sql_put(&sql, "%s%i %s %s %s", i ? ", " : "", column->name, column->type,
                column->default_kind, column->expression);
    }
    const char *end, *next;
    for (const char *p = find_list(schema->create, &end); p && p < end; p = next + 1) {
        next = table_text_element(p, end);
        if (next == NULL)
            break;
        char *element = table_text_trimmed(p, next);
        if (strncmp(element, constraint, sizeof constraint - 1) == 0)
            sql_put(&sql, ", %s", element);
        free(element);
    }
    return buf_take(&sql);
}

/* Searches the JSON text directly, where a column appears as "name":[… */
bool table_schema_may_name(const char *schema, const char *name, size_t len)
{
    if (memchr(name, '"', len) || memchr(name, '\\', len))
        return true; /* JSON escapes these, so we cannot tell */
    for (const char *at = strchr(schema, '"'); at; at = strchr(at + 1, '"'))
        if (strncasecmp(at + 1, name, len) == 0 && strncmp(at + 1 + len, "\":[", 3) == 0)
            return true;
    return false;
}

const char *table_schema_type(const char *schema, const char *column, size_t *ret_len)
{
    size_t len = strlen(column);
    if (strpbrk(column, "\"\\"))
        return NULL;
    /* A key's opening quote follows a brace or a comma; a quote inside it follows a backslash. */
    for (const char *at = strchr(schema, '"'); at; at = strchr(at + 1, '"'))
        if (at > schema && strchr("{,", at[-1]) && strncmp(at + 1, column, len) == 0 &&
            strncmp(at + 1 + len, "\":[\"", 4) == 0) {
            const char *type = at + 1 + len + 4;
            *ret_len = strcspn(type, "\"\\");
            return type[*ret_len] == '"' ? type : NULL;
        }
    return NULL;
}

/* ---- comparing ---- */

/* A sorting key may be extended: parts sorted by the longer key are also sorted by the shorter one,
 * and ClickHouse allows only new columns to be appended. */
static bool key_extends(const char *staged, const char *now)
{
    size_t len = strlen(staged);
    return strcmp(staged, now) == 0 ||
           (len > 0 && strncmp(staged, now, len) == 0 && strncmp(now + len, ", ", 2) == 0);
}

static char *compare_texts(const json_t *staged, const json_t *now)
{
    static const struct {
        const char *key, *what;
    } texts[] = {{"engine", "engine"},
                 {"arguments", "engine's arguments"},
                 {"partition_key", "partition key"},
                 {"primary_key", "primary key"},
                 {"sampling_key", "sampling key"},
                 {"ttl", "TTL"}};
    const char *uuid = member_text(staged, "uuid");
    if (*uuid && strcmp(uuid, member_text(now, "uuid")) != 0)
        return mem_printf("the table was dropped and created again (its UUID was %s and is %s)",
                          uuid, member_text(now, "uuid"));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const char *before = member_text(staged, texts[i].key),
                   *after = member_text(now, texts[i].key);
        /* The first release's schemas have no TTL. */
        if (json_object_get(staged, texts[i].key) && strcmp(before, after) != 0)
            return mem_printf("the %s was \"%s\" and is \"%s\"", texts[i].what, before, after);
    }
    if (strcmp(member_text(staged, "route"), member_text(now, "route")) != 0)
        return mem_strdup("its sharding key, or its cluster's shards, replicas or weights changed");
    const char *before = member_text(staged, "sorting_key"),
               *after = member_text(now, "sorting_key");
    if (!key_extends(before, after))
        return mem_printf("the sorting key was \"%s\" and is \"%s\"", before, after);
    return NULL;
}

static char *compare_columns(json_t *before, const json_t *after)
{
    const char *name;
    json_t *each;
    json_object_foreach (before, name, each) {
        const json_t *column = find_column(before, name), *twin = json_object_get(after, name);
        if (column == NULL)
            continue;
        if (twin == NULL)
            return mem_printf("the column %s is gone", name);
        const char *was = member_at(column, COLUMN_TYPE), *is = member_at(twin, COLUMN_TYPE);
        if (strcmp(was, is) != 0)
            return mem_printf("the column %s was %s and is %s", name, was, is);
        if (!find_column(after, name))
            return mem_printf("the column %s is no longer stored", name);
        was = member_at(column, COLUMN_RULE);
        is = member_at(twin, COLUMN_RULE);
        /* The first release's schemas have no rule. */
        if (json_array_get(column, COLUMN_RULE) && strcmp(was, is) != 0)
            return mem_printf("the default or TTL of the column %s was \"%s\" and is \"%s\"", name,
                              was, is);
    }
    return NULL;
}

/* An index or projection that is gone, or new, does not matter. */
static char *compare_indexes(json_t *before, const json_t *after)
{
    const char *name;
    json_t *each;
    json_object_foreach (before, name, each) {
        const char *was = json_string_value(each), *is = member_text(after, name);
        if (*is && strcmp(was, is) != 0)
            return mem_printf("the %s was \"%s\" and is \"%s\"", name, was, is);
    }
    return NULL;
}

static char *compare_alters(const json_t *before, json_t *after)
{
    const char *alter;
    json_t *each;
    json_object_foreach (after, alter, each)
        if (json_object_get(before, alter) == NULL)
            return mem_printf("the table was altered: %s", alter);
    return NULL;
}

/* Searches the JSON text directly. No string value can match: its quotes would be escaped. */
char *table_schema_uuid(const char *schema)
{
    static const char head[] = "\"uuid\":\"";
    const char *uuid = strstr(schema, head);
    uuid = uuid ? uuid + strlen(head) : "";
    return mem_strndup(uuid, strcspn(uuid, "\""));
}

/* Likewise. The keys are sorted, and a column of that name is followed by a bracket. */
bool table_schema_is_tiered(const char *schema)
{
    return strstr(schema, ",\"tiered\":true,\"ttl\":") != NULL;
}

char *table_schema_add_folder(const char *schema, uint64_t inode)
{
    const char *behind = strstr(schema, ",\"indexes\":{"); /* keys are sorted */
    assert(behind);
    return mem_printf("%.*s,\"folder\":%" PRIu64 "%s", (int)(behind - schema), schema, inode,
                      behind);
}

char *table_schema_add_route(const char *schema, const char *fingerprint)
{
    return mem_printf("{\"route\":\"%s\",%s", fingerprint, schema + 1);
}

/* Only for tables without a UUID. A UUID shows the same thing more directly. */
static char *compare_folders(const json_t *staged, const json_t *now)
{
    json_int_t before = json_integer_value(json_object_get(staged, "folder"));
    json_int_t after = json_integer_value(json_object_get(now, "folder"));
    if (before == after || *member_text(staged, "uuid"))
        return NULL;
    return mem_strdup("another table has its name now, with another data folder");
}

bool table_schema_same_table(const char *staged, const char *now)
{
    if (staged == NULL)
        return true;
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    const char *uuid = member_text(before, "uuid");
    char *why = compare_folders(before, after);
    bool same = why == NULL && (*uuid == '\0' || strcmp(uuid, member_text(after, "uuid")) == 0);
    free(why);
    json_decref(before);
    json_decref(after);
    return same;
}

bool table_schema_compatible(const char *staged, const char *now, char **ret_why)
{
    if (strcmp(staged, now) == 0)
        return true;
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    json_t *columns = json_object_get(before, "columns"),
           *indexes = json_object_get(before, "indexes");
    char *why = json_is_object(columns) && json_is_object(after)
                    ? compare_texts(before, after)
                    : mem_strdup("the recorded structure cannot be read");
    if (why == NULL)
        why = compare_columns(columns, json_object_get(after, "columns"));
    if (why == NULL)
        why = compare_indexes(indexes, json_object_get(after, "indexes"));
    if (why == NULL)
        why = compare_alters(json_object_get(before, "alters"), json_object_get(after, "alters"));
    if (why == NULL)
        why = compare_folders(before, after);
    json_decref(before);
    json_decref(after);
    if (why == NULL)
        return true;
    *ret_why = why;
    return false;
}
