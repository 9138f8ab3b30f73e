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

#include <string.h>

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
    [SIGN_RENAMES] = {"mutations", "table", ", " SIGNS_RENAME, " AND " SIGNS_IS_RENAME},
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
    signs->expected =
        json_pack("[[[I, s, s, o]], [[]], [[i, s]], o]", (json_int_t)told->metadata_version,
                  told->engine, told->engine_full, json_deep_copy(told->data_paths), 0,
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

void table_signs_ask(struct ch_client *client, const struct ch_caps *caps, unsigned asked,
                     const json_t *names, ch_answer_cb *done, void *arg)
{
    struct buf sql = {0};
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++) {
        const struct source *source = &sources[sign];
        if (!(asked & 1U << sign))
            continue;
        buf_printf(&sql, "%sSELECT toJSONString((%u, database, %s%s", sql.len ? " UNION ALL " : "",
                   sign, source->name_column, source->values);
        if (sign == SIGN_REPLICA)
            buf_puts(&sql, caps->has_zookeeper_names ? ", zookeeper_name" : ", 'default'");
        buf_printf(&sql, ")) FROM system.%s WHERE ", source->table);
        put_any_of(&sql, "database", names, 0);
        buf_puts(&sql, " AND ");
        put_any_of(&sql, source->name_column, names, 1);
        buf_puts(&sql, source->condition);
    }
    for (size_t i = 0; i < caps->sign_params.n; i++)
        buf_printf(&sql, "%s%s = %s", i ? ", " : " SETTINGS ", caps->sign_params.items[i].name,
                   caps->sign_params.items[i].value);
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

/* True if the row's values begin with the expected ones. False if expected is NULL. */
static bool matches(const json_t *row, const json_t *expected)
{
    for (size_t i = 0; i < json_array_size(expected); i++)
        if (!json_equal(json_array_get(row, VALUES + i), json_array_get(expected, i)))
            return false;
    return expected != NULL;
}

/* Gives the table the values that came along with a sign. */
static void take_extras(const json_t *row, unsigned sign, struct ch_table *table)
{
    if (sign == SIGN_DEFINITION) {
        const json_t *quorum = json_array_get(row, DEFINITION_QUORUM);
        table->n_views = json_array_size(json_array_get(row, DEFINITION_VIEWS));
        table->account_has_no_quorum = json_is_integer(quorum) && json_integer_value(quorum) == 0;
    } else if (sign == SIGN_REPLICA) {
        mem_replace(&table->zookeeper_name, member_at(row, REPLICA_ZOOKEEPER));
        mem_replace(&table->zookeeper_path, member_at(row, REPLICA_PATH));
        mem_replace(&table->replica_path, member_at(row, REPLICA_OWN_PATH));
    }
}

bool table_signs_confirm(struct table_signs *signs, unsigned asked, uint64_t moment,
                         const json_t *parsed, struct ch_table *table)
{
    if (parsed == NULL || signs->expected == NULL)
        return false;
    for (unsigned sign = 0; sign < TABLE_SIGNS; sign++) {
        if (!(asked & 1U << sign) || signs->seen[sign].moment > moment) /* answers may overtake */
            continue;
        const json_t *expected = json_array_get(signs->expected, sign), *row;
        size_t i, n = 0;
        json_array_foreach (parsed, i, row) {
            if (!is_about(row, sign, table))
                continue;
            if (!matches(row, json_array_get(expected, n++)))
                return false;
            take_extras(row, sign, table);
        }
        if (n != json_array_size(expected))
            return false;
        note_seen(signs, sign, moment);
    }
    return true;
}
