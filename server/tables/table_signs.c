/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_signs.h. ClickHouse spends most of such a query's time on analysing it, so it has no
 * subquery and few functions. Each row is one JSON array: the sign, the table, the values that must be
 * as expected, and then values that only come along.
 */
#include "tables/table_signs.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_shared.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/replica.h"

#include <string.h>

/* A hundred shorter commands cost less than a read of ZooKeeper. */
#define IS_LONG "length(command) > 2000"
/* In the place of a sign: the row has the version in ZooKeeper. */
#define SHARED_VERSION TABLE_SIGNS

/* An entry of `names`. It has the last two only if ZooKeeper is asked for its renames. */
enum { NAME_DATABASE, NAME_TABLE, NAME_REPLICATED, NAME_PATH, NAME_ZOOKEEPER };
enum { SIGN, DATABASE, TABLE, VALUES };
enum { DEFINITION_VIEWS = VALUES + 4, DEFINITION_QUORUM };
enum { REPLICA_PATH = VALUES + 1, REPLICA_OWN_PATH, REPLICA_ZOOKEEPER };

static const struct source {
    const char *table, *name_column, *values, *condition;
} sources[TABLE_SIGNS] = {
    [SIGN_DEFINITION] = {"tables", "name",
                         ", metadata_version, engine, engine_full, data_paths, dependencies_table,"
                         " getSetting('insert_quorum')",
                         ""},
    [SIGN_COLUMNS] = {"columns", "table", "", " AND position = 1"},
    [SIGN_REPLICA] = {"replicas", "table", ", is_readonly, zookeeper_path, replica_path", ""},
    [SIGN_RENAMES] = {"mutations", "table", ", if(" SIGNS_IS_RENAME ", " SIGNS_RENAME ", '')",
                      " AND (" SIGNS_IS_RENAME " OR " IS_LONG ")"},
};

static void note_seen(struct table_signs *signs, unsigned sign, uint64_t moment)
{
    signs->seen[sign].moment = moment;
    signs->seen[sign].answered_ms = clock_monotonic_ms();
}

/* Stores for each sign the list of rows that its query must return, and marks all as seen. */
void table_signs_set(struct table_signs *signs, const struct table_signs_told *told,
                     uint64_t moment)
{
    json_decref(signs->expected);
    json_t *version =
        told->metadata_version < 0 ? json_null() : json_integer(told->metadata_version);
    signs->expected = json_pack("[[[o, s, s, o]], [[]], [[i, s]], o]", version, told->engine,
                                told->engine_full, json_deep_copy(told->data_paths), 0,
                                told->zookeeper_path, json_deep_copy(told->renames));
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++)
        note_seen(signs, sign, moment);
}

void table_signs_clear(struct table_signs *signs)
{
    json_decref(signs->expected);
    *signs = (struct table_signs){0};
}

unsigned table_signs_unseen(const struct table_signs *signs, const struct table_freshness *fresh)
{
    unsigned unseen = 0;
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++)
        if (signs->seen[sign].moment < fresh->since[sign])
            unseen |= 1U << sign;
    return unseen;
}

unsigned table_signs_due(const struct table_signs *signs, const struct table_freshness *fresh)
{
    unsigned needed = 0;
    bool is_old = false;
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++) {
        if (fresh->since[sign] == 0)
            continue;
        needed |= 1U << sign;
        is_old |= clock_monotonic_ms() - signs->seen[sign].answered_ms >= SIGNS_KEPT_MS;
    }
    return is_old ? needed : table_signs_unseen(signs, fresh);
}

/* ---- the query ---- */

json_t *table_signs_name(const struct table_signs *signs, const struct ch_table *table)
{
    bool by_version = signs->has_long_mutations && !signs->lags;
    return json_pack("[s, s, b, s*, s*]", table->database, table->table, table->replicated,
                     by_version ? table->zookeeper_path : NULL,
                     by_version ? table->zookeeper_name : NULL);
}

static bool asks_version(unsigned asked, const json_t *name)
{
    return asked & 1U << SIGN_RENAMES && json_array_size(name) > NAME_ZOOKEEPER;
}

bool table_signs_need_zookeeper(unsigned asked, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (asks_version(asked, json_array_get(names, i)))
            return true;
    return false;
}

/* True if the query reads this sign of the entry from its source. */
static bool asks_source(unsigned asked, unsigned sign, const json_t *name)
{
    if (!json_is_true(json_array_get(name, NAME_REPLICATED)))
        asked &= SIGNS_OF_PLAIN;
    return asked & 1U << sign && !asks_version(1U << sign, name);
}

/* Appends a condition: the column is that element of one of the names. */
static void put_any_of(struct buf *sql, const char *column, const json_t *names, size_t element)
{
    json_t *distinct = mem_made(json_object()), *unused;
    for (size_t i = 0; i < json_array_size(names); i++)
        json_object_set_new(distinct, member_at(json_array_get(names, i), element), json_true());
    const char *text, *before = json_object_size(distinct) == 1 ? " = (" : " IN (";
    buf_puts(sql, column);
    json_object_foreach (distinct, text, unused) {
        sql_put(sql, "%s%q", before, text);
        before = ", ";
    }
    buf_puts(sql, ")");
    json_decref(distinct);
}

static void put_source(struct buf *sql, const struct ch_caps *caps, unsigned sign,
                       const json_t *names)
{
    const struct source *source = &sources[sign];
    buf_printf(sql, "%sSELECT toJSONString((%u, database, %s%s", sql->len ? " UNION ALL " : "",
               sign, source->name_column, source->values);
    if (sign == SIGN_REPLICA)
        buf_puts(sql, caps->has_zookeeper_names ? ", zookeeper_name" : ", 'default'");
    buf_printf(sql, ")) FROM system.%s WHERE ", source->table);
    put_any_of(sql, "database", names, NAME_DATABASE);
    buf_puts(sql, " AND ");
    put_any_of(sql, source->name_column, names, NAME_TABLE);
    buf_puts(sql, source->condition);
}

static void put_version(struct buf *sql, const json_t *name)
{
    const char *zookeeper = member_at(name, NAME_ZOOKEEPER);
    buf_printf(sql, "%sSELECT toJSONString((%d", sql->len ? " UNION ALL " : "", SHARED_VERSION);
    sql_put(sql, ", %q, %q, version))", member_at(name, NAME_DATABASE),
            member_at(name, NAME_TABLE));
    replica_put_from(strcmp(zookeeper, "default") == 0 ? NULL : zookeeper,
                     member_at(name, NAME_PATH), sql);
    buf_puts(sql, " AND name = 'metadata'");
}

void table_signs_ask(struct ch_client *client, const struct ch_caps *caps, unsigned asked,
                     const json_t *names, ch_answer_cb *done, void *arg)
{
    struct buf sql = {0};
    json_t *name;
    size_t at;
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++) {
        json_t *some = mem_made(json_array());
        json_array_foreach (names, at, name)
            if (asks_source(asked, sign, name))
                json_array_append(some, name);
        if (json_array_size(some))
            put_source(&sql, caps, sign, some);
        json_decref(some);
    }
    json_array_foreach (names, at, name)
        if (asks_version(asked, name))
            put_version(&sql, name);
    ch_caps_put_cheaper(caps, &sql);
    ch_select_shared(client, CH_ROWS("t"), done, arg, "%b", &sql);
}

/* ---- the answer ---- */

json_t *table_signs_parse(const json_t *rows)
{
    json_t *parsed = mem_made(json_array());
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        json_t *row = json_loads(ch_text(rows, i, 0), 0, NULL);
        json_array_append_new(parsed, row);
        if (!json_is_integer(json_array_get(row, SIGN))) {
            json_decref(parsed);
            return NULL;
        }
    }
    return parsed;
}

/* True if the answer's row is for this sign of this table. */
static bool is_about(const json_t *row, unsigned sign, const struct ch_table *table)
{
    return json_integer_value(json_array_get(row, SIGN)) == sign &&
           strcmp(member_at(row, TABLE), table->table) == 0 &&
           strcmp(member_at(row, DATABASE), table->database) == 0;
}

/* True if the row's values begin with the expected ones, where null stands for any. False if
 * expected is NULL. */
static bool matches(const json_t *row, const json_t *expected)
{
    for (size_t i = 0; i < json_array_size(expected); i++)
        if (!json_is_null(json_array_get(expected, i)) &&
            !json_equal(json_array_get(row, VALUES + i), json_array_get(expected, i)))
            return false;
    return expected != NULL;
}

/* Gives the table the values that came along with a sign. */
static void take_extras(const json_t *row, unsigned sign, struct ch_table *table)
{
    if (sign == SIGN_DEFINITION) {
        const json_t *quorum = json_array_get(row, DEFINITION_QUORUM);
        ch_table_set_views(table, json_array_get(row, DEFINITION_VIEWS));
        table->account_has_no_quorum =
            table->replicated && json_is_integer(quorum) && json_integer_value(quorum) == 0;
    } else if (sign == SIGN_REPLICA) {
        mem_replace(&table->zookeeper_name, member_at(row, REPLICA_ZOOKEEPER));
        mem_replace(&table->zookeeper_path, member_at(row, REPLICA_PATH));
        mem_replace(&table->replica_path, member_at(row, REPLICA_OWN_PATH));
    }
}

/* True if the answer has exactly the expected rows for this sign. */
static bool source_agrees(struct table_signs *signs, unsigned sign, const json_t *parsed,
                          struct ch_table *table)
{
    const json_t *expected = json_array_get(signs->expected, sign), *row;
    size_t i, n = 0;
    json_array_foreach (parsed, i, row) {
        if (!is_about(row, sign, table))
            continue;
        if (sign == SIGN_RENAMES && *member_at(row, VALUES) == '\0')
            signs->has_long_mutations = true;
        else if (!matches(row, json_array_get(expected, n++)))
            return false;
        take_extras(row, sign, table);
    }
    return n == json_array_size(expected);
}

/* True if the replica has applied all ALTERs. It loads an ALTER's mutation before it applies that, so its
 * description then has all renames. */
static bool version_agrees(struct table_signs *signs, const json_t *parsed,
                           const struct ch_table *table)
{
    const json_t *row, *version = NULL;
    size_t i;
    json_array_foreach (parsed, i, row)
        if (is_about(row, SHARED_VERSION, table))
            version = json_array_get(row, VALUES);
    if (!json_is_integer(version))
        return false;
    signs->lags = json_integer_value(version) > table->metadata_version;
    return json_integer_value(version) == table->metadata_version;
}

bool table_signs_confirm(struct table_signs *signs, unsigned asked, uint64_t moment,
                         const json_t *name, const json_t *parsed, struct ch_table *table)
{
    if (parsed == NULL || signs->expected == NULL)
        return false;
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++) {
        bool by_version = asks_version(asked & 1U << sign, name);
        if (!(by_version || asks_source(asked, sign, name)) ||
            signs->seen[sign].moment > moment) /* answers may overtake */
            continue;
        if (by_version ? !version_agrees(signs, parsed, table)
                       : !source_agrees(signs, sign, parsed, table))
            return false;
        note_seen(signs, sign, moment);
    }
    return true;
}
