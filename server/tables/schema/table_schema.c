/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_schema.h. table_pieces.c reads the CREATE, and table_compare.c compares two schemas.
 */
#include "tables/schema/table_schema.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "tables/schema/table_schema_private.h"
#include "tables/table.h"

#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool is_stored(const char *default_kind)
{
    return strcmp(default_kind, "ALIAS") != 0 && strcmp(default_kind, "EPHEMERAL") != 0;
}

char *schema_valid_text(const char *text)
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

json_t *schema_text(const char *text)
{
    char *valid = schema_valid_text(text);
    json_t *value = json_string(valid);
    free(valid);
    return value;
}

void schema_put(json_t *object, const char *key, json_t *value)
{
    char *valid = schema_valid_text(key);
    json_object_set_new(object, valid, value);
    free(valid);
}

char *table_schema_encode(const struct table_schema *schema)
{
    char *engine, *arguments;
    if (!table_engine_split(schema->engine, &engine, &arguments))
        return NULL;
    char *ttl = table_engine_ttl(schema->engine);
    json_t *root = json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "uuid", schema_text(schema->uuid), "engine",
        schema_text(engine), "arguments", schema_text(arguments), "ttl", schema_text(ttl),
        "partition_key", schema_text(schema->partition_key), "sorting_key",
        schema_text(schema->sorting_key), "primary_key", schema_text(schema->primary_key),
        "sampling_key", schema_text(schema->sampling_key));
    free(engine);
    free(arguments);
    free(ttl);
    json_t *columns = json_object(), *alters = json_object();
    for (size_t i = 0; i < schema->n_columns; i++) {
        const struct table_schema_column *column = &schema->columns[i];
        char *rule = *column->default_kind
                         ? mem_printf("%s %s", column->default_kind, column->expression)
                         : mem_strdup("");
        schema_put(columns, column->name,
                   json_pack("[o, b, o]", schema_text(column->type),
                             is_stored(column->default_kind), schema_text(rule)));
        free(rule);
    }
    for (size_t i = 0; i < schema->n_alters; i++)
        schema_put(alters, schema->alters[i], json_true());
    json_object_set_new(root, "columns", columns);
    json_object_set_new(root, "alters", alters);
    if (schema->tiered)
        json_object_set_new(root, "tiered", json_true());
    char *whole_engine = table_engine_of(schema->create);
    if (whole_engine && chxa_has_prefix(whole_engine, "Replicated"))
        json_object_set_new(root, "replicated", json_true());
    free(whole_engine);
    json_object_set_new(root, "format", json_integer(SCHEMA_FORMAT));
    schema_read_pieces(schema, root);
    char *text = json_dumps(root, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(root);
    return text;
}

struct parsed {
    struct table_structure structure; /* first, so that a cast finds the rest */
    atomic_size_t holders;
    json_t *root; /* owns the texts */
    struct table_column columns[];
};

const struct table_structure *table_schema_parse(const char *schema)
{
    json_t *root = json_loads(schema, 0, nullptr);
    json_t *columns = json_object_get(root, "columns");
    struct parsed *parsed =
        mem_alloc(sizeof *parsed + json_object_size(columns) * sizeof *parsed->columns);
    size_t n = 0;
    const char *name = nullptr;
    const json_t *cells = nullptr;
    json_object_foreach (columns, name, cells)
        parsed->columns[n++] = (struct table_column){
            .name = name,
            .type = member_at(cells, COLUMN_TYPE),
            .rule = member_at(cells, COLUMN_RULE),
            .is_stored = json_is_true(json_array_get(cells, COLUMN_STORED)),
        };
    qsort(parsed->columns, n, sizeof *parsed->columns, structure_compare_columns);
    parsed->structure = (struct table_structure){
        .uuid = member_text(root, "uuid"),
        .engine = member_text(root, "engine"),
        .arguments = member_text(root, "arguments"),
        .partition_key = member_text(root, "partition_key"),
        .sorting_key = member_text(root, "sorting_key"),
        .ttl = member_text(root, "ttl"),
        .columns = parsed->columns,
        .n_columns = n,
        .n_renames = json_object_size(json_object_get(root, "alters")),
    };
    atomic_init(&parsed->holders, 1);
    parsed->root = root;
    return &parsed->structure;
}

void table_structure_hold(const struct table_structure *structure)
{
    if (structure)
        atomic_fetch_add(&((struct parsed *)structure)->holders, 1);
}

void table_structure_release(const struct table_structure *structure)
{
    struct parsed *parsed = (struct parsed *)structure;
    if (parsed == nullptr || atomic_fetch_sub(&parsed->holders, 1) > 1)
        return;
    json_decref(parsed->root);
    free(parsed);
}

static const json_t *member_of(const struct table_structure *structure, const char *name)
{
    return structure ? json_object_get(((const struct parsed *)structure)->root, name) : nullptr;
}

bool table_structure_has_rename(const struct table_structure *structure, const char *alter)
{
    return json_object_get(member_of(structure, "alters"), alter) != nullptr;
}

char *table_structure_columns_text(const struct table_structure *structure)
{
    return json_dumps(member_of(structure, "columns"), JSON_COMPACT | JSON_SORT_KEYS);
}

/* `name` may be that of a subcolumn. */
static bool has_default(const struct table_schema *schema, const char *name)
{
    for (size_t i = 0; i < schema->n_columns; i++) {
        const struct table_schema_column *column = &schema->columns[i];
        size_t len = strlen(column->name);
        if (*column->default_kind && strncmp(name, column->name, len) == 0 &&
            (name[len] == '\0' || name[len] == '.'))
            return true;
    }
    return false;
}

static bool reads_default(const struct table_schema *schema, const char *expression)
{
    struct insert_lexer lexer = {.text = expression, .len = strlen(expression)};
    for (;;) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_ERROR;
        if ((token.kind != TOKEN_WORD && token.kind != TOKEN_QUOTED) ||
            expression[token.end] == '(')
            continue;
        char *name = token_name(&lexer, &token);
        bool reads = name == NULL || has_default(schema, name);
        free(name);
        if (reads)
            return true;
    }
}

bool table_schema_chains_defaults(const struct table_schema *schema)
{
    for (size_t i = 0; i < schema->n_columns; i++)
        if (strcmp(schema->columns[i].default_kind, "DEFAULT") == 0 &&
            reads_default(schema, schema->columns[i].expression))
            return true;
    return false;
}

bool table_schema_has_time_of_day(const struct table_schema *schema)
{
    for (size_t i = 0; i < schema->n_columns; i++) {
        const char *type = schema->columns[i].type;
        struct insert_lexer lexer = {.text = type, .len = strlen(type)};
        for (struct token token = insert_lexer_next(&lexer);
             token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
             token = insert_lexer_next(&lexer))
            if (token_is_word(&lexer, &token, "TIME") || token_is_word(&lexer, &token, "TIME64"))
                return true;
    }
    return false;
}

char *table_schema_outbox_list(const struct table_schema *schema)
{
    static const char constraint[] = "CONSTRAINT ";
    struct buf sql = {0};
    for (size_t i = 0; i < schema->n_columns; i++) {
        const struct table_schema_column *column = &schema->columns[i];
        sql_put(&sql, "%s%i %s %s %s", i ? ", " : "", column->name, column->type,
                column->default_kind, column->expression);
    }
    const char *end, *next;
    for (const char *p = schema_find_list(schema->create, &end); p && p < end; p = next + 1) {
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

bool table_schema_has_projection(const char *schema)
{
    return strstr(schema, "\"PROJECTION ") != nullptr;
}

bool table_schema_nests_projection(const char *schema)
{
    json_t *root = strstr(schema, "\"PROJECTION `") ? json_loads(schema, 0, NULL) : NULL;
    json_t *indexes = json_object_get(root, "indexes");
    bool nests = false;
    for (void *at = json_object_iter(indexes); at; at = json_object_iter_next(indexes, at))
        nests = nests || (chxa_has_prefix(json_object_iter_key(at), "PROJECTION ") &&
                          strchr(json_object_iter_key(at), '/'));
    json_decref(root);
    return nests;
}

char *table_schema_add_folder(const char *schema, uint64_t inode)
{
    const char *behind = strstr(schema, ",\"indexes\":{"); /* keys are sorted */
    assert(behind);
    return mem_printf("%.*s,\"folder\":%" PRIu64 "%s", (int)(behind - schema), schema, inode,
                      behind);
}

char *table_schema_take_folder(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    json_t *folder = json_object_get(after, "folder");
    char *text = json_object_get(before, "folder") && json_object_set(before, "folder", folder) == 0
                     ? mem_made(json_dumps(before, JSON_COMPACT))
                     : mem_strdup(staged);
    json_decref(before);
    json_decref(after);
    return text;
}

char *table_schema_at_replica(const char *staged, const char *now)
{
    static const char *const own[] = {"uuid", "folder", "tiered"};
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    json_t *pieces = json_object_get(before, "pieces"), *piece;
    const char *name;
    void *next;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        if (json_object_set(before, own[i], json_object_get(after, own[i])) != 0)
            json_object_del(before, own[i]);
    json_object_foreach_safe(pieces, next, name, piece)
    {
        if (chxa_has_prefix(name, PIECE_SETTING))
            json_object_del(pieces, name);
    }
    json_t *own_pieces = json_object_get(after, "pieces");
    json_object_foreach (own_pieces, name, piece)
        if (chxa_has_prefix(name, PIECE_SETTING))
            json_object_set(pieces, name, piece);
    char *text = json_is_object(before)
                     ? mem_made(json_dumps(before, JSON_COMPACT | JSON_SORT_KEYS))
                     : mem_strdup(staged);
    json_decref(before);
    json_decref(after);
    return text;
}

char *table_schema_add_route(const char *schema, const char *fingerprint)
{
    return mem_printf("{\"route\":\"%s\",%s", fingerprint, schema + 1);
}

char *table_schema_add_replicas(const char *schema, size_t copies)
{
    return copies > 1 ? mem_printf("{\"copies\":%zu,%s", copies, schema + 1) : mem_strdup(schema);
}

/* Replaces *schema with one of that format, which has the member too. Takes the value. */
static void add_member(char **schema, int format, const char *name, json_t *value)
{
    json_t *root = mem_made(json_loads(*schema, 0, NULL));
    json_object_set_new(root, "format", json_integer(format));
    json_object_set_new(root, name, value);
    free(*schema);
    *schema = mem_made(json_dumps(root, JSON_COMPACT));
    json_decref(root);
}

void table_schema_add_drop_limit(char **schema, uint64_t bytes)
{
    if (bytes)
        add_member(schema, SCHEMA_FORMAT_WITH_LIMIT, "drop_limit", json_integer((json_int_t)bytes));
}

uint64_t table_schema_drop_limit(const char *schema)
{
    json_t *root = json_loads(schema, 0, nullptr);
    uint64_t bytes = (uint64_t)member_number(root, "drop_limit");
    json_decref(root);
    return bytes;
}

void table_schema_add_replica_id(char **schema, const char *replica_id)
{
    if (replica_id)
        add_member(schema, SCHEMA_FORMAT_WITH_REPLICA, "replica", json_string(replica_id));
}

char *table_schema_replica_id(const char *schema)
{
    json_t *root = json_loads(schema, 0, NULL);
    bool may_be = schema_is_old(root) || member_true(root, "replicated");
    char *replica_id = may_be ? mem_strdup(member_text(root, "replica")) : NULL;
    json_decref(root);
    return replica_id;
}
