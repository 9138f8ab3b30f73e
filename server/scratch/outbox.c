/* SPDX-License-Identifier: Apache-2.0
 *
 * See outbox.h. ClickHouse gives each shard as many slots as its weight, in the shards' order, and
 * sends a row to the slot `key % number of slots`. The outbox computes that in a MATERIALIZED
 * column, because a partition key may not call rand() or read a dictionary. With one shard it has
 * no such column, and no partitions.
 */
#include "scratch/outbox.h"

#include "base/hash.h"
#include "base/mem.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/view_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define STATE "AggregateFunction"

bool outbox_in(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (graph->tables[i].route)
            return true;
    return false;
}

bool outbox_has_all_partitions(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (!graph->tables[i].route && *graph->tables[i].structure->partition_key)
            return false;
    return outbox_in(graph);
}

/* ---- placing rows ---- */

static bool key_reads_row(const struct ch_table *table)
{
    const char *key = table->route->key;
    struct insert_lexer lexer = {.text = key, .len = strlen(key)};
    for (;;) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_ERROR;
        /* A dot is part of a nested column's name. */
        if (token.kind == TOKEN_QUOTED || token_is_char(&lexer, &token, '.') ||
            table_schema_may_name(table->schema, key + token.begin, token.end - token.begin))
            return true;
    }
}

/* Appends the expression that gives a row's shard number. ClickHouse takes the key as unsigned. It
 * first widens a column of 8 or 16 bits to 32, with its sign, but not a constant. A key that reads
 * no column is constant or random. */
static void put_shard(const struct ch_table *table, struct buf *sql)
{
    const struct cluster_route *route = table->route;
    unsigned bits = route->key_bits < 32 && key_reads_row(table) ? 32 : route->key_bits;
    const char *separator = "toUInt32([";
    for (size_t i = 0; i < route->n_shards; i++)
        for (uint32_t slot = 0; slot < route->shards[i].weight; slot++) {
            buf_printf(sql, "%s%u", separator, route->shards[i].number);
            separator = ",";
        }
    buf_printf(sql, "][1 + toUInt%u(%s) %% %llu])", bits, route->key,
               (unsigned long long)cluster_weight(route));
}

void outbox_put_shard_column(const struct ch_table *table, struct buf *sql)
{
    put_shard(table, sql);
    buf_puts(sql, " AS " OUTBOX_SHARD_COLUMN);
}

void outbox_put_structure(const char *text, const struct ch_caps *caps, struct buf *sql)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    size_t copied = 0, depth = 0, inner_until = 0;
    for (struct token token = insert_lexer_next(&lexer);
         caps->converts_native && token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&lexer)) {
        depth += token_is_char(&lexer, &token, '(');
        depth -= token_is_char(&lexer, &token, ')');
        if (token_is_char(&lexer, &token, ')') && depth < inner_until)
            inner_until = 0;
        if (inner_until || !token_is_word(&lexer, &token, STATE) || text[token.end] != '(')
            continue;
        inner_until = depth + 1; /* the types of its arguments store nothing */
        if (!isdigit((unsigned char)text[token.end + 1])) {
            buf_append(sql, text + copied, token.end + 1 - copied);
            buf_puts(sql, "0, ");
            copied = token.end + 1;
        }
    }
    buf_puts(sql, text + copied);
}

void outbox_put_settings(const struct ch_caps *caps, struct buf *sql)
{
    sql_put(sql, " SETTINGS %s", caps->scratch_settings);
    if (*caps->dense_settings)
        sql_put(sql, ", %s", caps->dense_settings);
    if (caps->has_disks) /* the server's default for new tables may be object storage */
        buf_puts(sql, ", storage_policy = 'default'");
}

void outbox_put_create(const struct ch_table *table, const struct ch_caps *caps,
                       const struct scratch *outbox, struct buf *sql)
{
    bool splits = table->route->key_bits > 0;
    sql_put(sql, "CREATE TABLE %t (", outbox->database, outbox->name);
    outbox_put_structure(table->outbox_list, caps, sql);
    if (splits) {
        buf_puts(sql, ", " OUTBOX_SHARD_COLUMN " UInt32 MATERIALIZED ");
        put_shard(table, sql);
    }
    sql_put(sql, ") ENGINE = MergeTree%s ORDER BY tuple()",
            splits ? " PARTITION BY " OUTBOX_SHARD_COLUMN : "");
    outbox_put_settings(caps, sql);
}

/* ---- taking rows out ---- */

const struct cluster_shard *outbox_shard(const struct ch_table *table, const char *part)
{
    const struct cluster_route *route = table->route;
    if (route->n_shards == 1)
        return &route->shards[0];
    char *end;
    unsigned long number = strtoul(part, &end, 10);
    for (size_t i = 0; *end == '_' && i < route->n_shards; i++)
        if (route->shards[i].number == number)
            return &route->shards[i];
    return NULL;
}

/* True for a DateTime with a time zone. Over HTTP, the format Native calls it just DateTime. */
static bool loses_zone(const char *type)
{
    return strncmp(type, "DateTime(", strlen("DateTime(")) == 0;
}

/* True if the type has an aggregate state with a version. Over HTTP, Native writes every state in
 * version 0, which for sumMap has narrower sums. */
static bool loses_version(const char *type)
{
    for (const char *at = type; (at = strstr(at, STATE "(")) != NULL; at++)
        if (isdigit((unsigned char)at[strlen(STATE "(")]))
            return true;
    return false;
}

bool outbox_wraps(const struct ch_table *table)
{
    return loses_version(table->schema);
}

/* True if the key calls functions, and only steady ones. */
static bool key_can_be_checked(const char *key)
{
    bool calls;
    return view_text_is_steady(key, &calls) && calls;
}

/* Appends a condition that fails the SELECT if a row is in the wrong shard. ClickHouse prepares a
 * sharding key with the server's settings, but a MATERIALIZED column with the INSERT's, such as
 * session_timezone. The SELECT has none of those, so it finds the rows where they made a
 * difference. */
static void put_key_check(const struct ch_table *table, struct buf *sql)
{
    buf_puts(sql, " AND NOT throwIf(" OUTBOX_SHARD_COLUMN " != ");
    put_shard(table, sql);
    buf_puts(sql, ", 'A setting of the write or of its user changes the shard of a row. Write "
                  "without that setting. If it is session_timezone, you can also name a time zone "
                  "in the sharding key')");
}

/* Selects no MATERIALIZED columns: as in a direct INSERT, each shard computes its own. A shard
 * needs a time's zone to convert it to a Date or a String, so we wrap the time in a type that
 * changes only its name. States go within a Dynamic, whose values Native leaves alone. */
void outbox_put_select(const struct ch_table *table, const struct ch_caps *caps,
                       const struct scratch *outbox, const char *part, bool has_settings,
                       struct buf *sql)
{
    for (size_t i = 0; i < table->n_columns; i++) {
        const char *name = table->columns[i];
        const char *type =
            caps->converts_native ? structure_column(table->structure, name).type : "";
        buf_puts(sql, i ? ", " : "SELECT ");
        if (loses_version(type))
            sql_put(sql, "CAST(%i AS Dynamic) AS ", name);
        else if (loses_zone(type))
            sql_put(sql, "CAST(%i AS SimpleAggregateFunction(any, %s)) AS ", name, type);
        sql_identifier(sql, name);
    }
    sql_put(sql, " FROM %t WHERE _part = %q", outbox->database, outbox->name, part);
    /* Servers that do not convert are also too old for the check of the key. */
    if (has_settings && caps->converts_native && table->route->n_shards > 1 &&
        key_can_be_checked(table->route->key))
        put_key_check(table, sql);
    buf_puts(sql, " SETTINGS max_threads = 1 FORMAT Native");
}

void outbox_put_insert(const struct ch_table *table, struct buf *sql)
{
    sql_put(sql, "INSERT INTO %t (", table->route->database, table->route->table);
    for (size_t i = 0; i < table->n_columns; i++)
        sql_put(sql, i ? ", %i" : "%i", table->columns[i]);
    buf_puts(sql, ") FORMAT Native");
}

/* ---- types ---- */

/* A fingerprint's lowest bits cover only the types with dates and times. */
#define TIMES_BITS 28u
#define TIMES_MASK ((UINT64_C(1) << TIMES_BITS) - 1)

static uint64_t first_bits(struct hash *hash, unsigned bits)
{
    char hex[HASH_HEX_BYTES + 1];
    hash_final(hash, hex);
    hex[bits / 4] = '\0';
    return strtoull(hex, NULL, 16);
}

/* Returns a fingerprint of these columns' types, or 0 if the table lacks one of the columns. */
static uint64_t fingerprint(const struct ch_table *table, char *const *columns, size_t n)
{
    struct hash *all = hash_new(), *times = hash_new();
    bool whole = true;
    for (size_t i = 0; i < n; i++) {
        const char *type = structure_column(table->structure, columns[i]).type;
        whole = whole && *type;
        hash_text(all, type);
        hash_text(times, strstr(type, "Date") ? type : "-");
    }
    uint64_t bits = (1 + first_bits(all, 32)) << TIMES_BITS | first_bits(times, TIMES_BITS);
    return whole ? bits : 0;
}

uint64_t outbox_types(const struct ch_table *table)
{
    return fingerprint(table, table->columns, table->n_columns);
}

/* Returns the bits in which the table's fingerprint differs from `types`. None if a column is
 * missing, because ClickHouse names that itself. */
static uint64_t differences(const struct ch_table *table, const char *insert,
                            const struct insert_head *head, uint64_t types)
{
    char **columns;
    size_t n;
    if (types == 0 || !insert_head_columns(insert, strlen(insert), head, &columns, &n))
        return 0;
    uint64_t own = fingerprint(table, columns, n);
    mem_free_texts(columns, n);
    return own ? own ^ types : 0;
}

int outbox_check_zone(const struct ch_table *table, const char *insert,
                      const struct insert_head *head, uint64_t types,
                      const struct ch_param *settings, size_t n_settings, struct error *error)
{
    const char *zone = types ? ch_params_find(settings, n_settings, "session_timezone") : NULL;
    if (zone == NULL || *zone == '\0' ||
        (differences(table, insert, head, types) & TIMES_MASK) == 0)
        return 0;
    return error_set(error, CHXA_E_SETTING_REFUSED,
                     "%s.%s has other types of dates or times than the Distributed table, and with "
                     "session_timezone they could be converted in another zone than by an INSERT: "
                     "give both tables the same types, or write without that setting",
                     table->database, table->table);
}

int outbox_check_types(const struct ch_table *table, const struct ch_caps *caps, const char *insert,
                       const struct insert_head *head, uint64_t types, struct error *error)
{
    if (caps->converts_native || differences(table, insert, head, types) == 0)
        return 0;
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "%s.%s has other column types than the Distributed table, and this version of "
                     "ClickHouse does not convert them: give both tables the same types",
                     table->database, table->table);
}

int outbox_check_columns(const struct ch_table *table, const struct ch_caps *caps,
                         struct error *error)
{
    bool computes = false;
    structure_foreach (table->structure, column)
        computes = computes || chxa_has_prefix(column->rule, "MATERIALIZED ");
    if (table->route == NULL || !caps->views_fire_by_name || !computes)
        return 0;
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "rows for the Distributed table %s.%s cannot be staged, because it has "
                     "MATERIALIZED columns, which this version of ClickHouse sends to the shards: "
                     "make them DEFAULT, or leave them to the shards' table",
                     table->database, table->table);
}

/* ---- replicas ---- */

bool outbox_replicates(const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        if (graph->tables[i].replicated)
            return true;
    return false;
}

int outbox_check_replicas(const struct view_graph *graph, size_t copies, struct error *error)
{
    bool to_one = outbox_replicates(graph);
    for (size_t i = 0; copies > 1 && i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        bool is_plain = table->n_disks && !table->replicated;
        if (to_one ? is_plain : table->route != NULL)
            return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                             "the shard may send its rows to each of its %zu replicas, and %s.%s "
                             "is %s: set internal_replication for the shard, or make its table and "
                             "its views' targets Replicated",
                             copies, table->database, table->table,
                             to_one ? "not replicated, while other tables that get them are"
                                    : "Distributed, so each replica would pass the same rows on");
    }
    return 0;
}

/* ---- settings ---- */

static const struct {
    const char *name, *advice;
} settings_refused[] = {
    {"insert_shard_id", "write into the local table, through a node of that shard"},
    {"insert_distributed_one_random_shard", "give the table the sharding key rand()"},
    {"insert_allow_materialized_columns", "make those columns DEFAULT, or leave them out"},
};

int outbox_check_setting(const struct view_graph *graph, const char *name, const char *value,
                         struct error *error)
{
    if (!outbox_in(graph) || strcmp(value, "0") == 0 || strcasecmp(value, "false") == 0)
        return 0;
    for (size_t i = 0; i < sizeof settings_refused / sizeof settings_refused[0]; i++)
        if (strcmp(name, settings_refused[i].name) == 0)
            return error_set(error, CHXA_E_SETTING_REFUSED,
                             "the setting %s cannot be used for rows that go through a Distributed "
                             "table: %s",
                             name, settings_refused[i].advice);
    return 0;
}
