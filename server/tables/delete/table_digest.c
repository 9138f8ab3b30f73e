/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_digest.h.
 */
#include "tables/delete/table_digest.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

enum { DIGEST_ROWS, DIGEST_HASH };

json_t *table_digest_columns(const struct ch_table *table)
{
    enum { TYPE, IS_STORED };
    json_t *schema = json_loads(table->schema, 0, nullptr);
    json_t *stored = mem_made(json_object());
    for (size_t i = 0; i < table->n_columns; i++) {
        json_t *column = json_object_get(json_object_get(schema, "columns"), table->columns[i]);
        if (json_is_true(json_array_get(column, IS_STORED)))
            json_object_set(stored, table->columns[i], json_array_get(column, TYPE));
    }
    json_decref(schema);
    return stored;
}

bool table_digests_agree(const json_t *one, const json_t *other, const char *id)
{
    const json_t *a = json_object_get(one, id), *b = json_object_get(other, id);
    if (a == nullptr || b == nullptr)
        return a == b;
    bool has_hashes = json_array_get(a, DIGEST_HASH) && json_array_get(b, DIGEST_HASH);
    return has_hashes ? json_equal(a, b)
                      : json_equal(json_array_get(a, DIGEST_ROWS), json_array_get(b, DIGEST_ROWS));
}

/* ---- the query ---- */

/* True for the common types that cityHash64 takes as they are. Any other is hashed as text. */
static bool is_hashable(const char *type)
{
    static const char *const heads[] = {"Int",  "UInt", "Float",  "Decimal",     "Bool", "Date",
                                        "Enum", "UUID", "String", "FixedString", "IPv",  nullptr};
    if (chxa_has_prefix(type, "Array(") || chxa_has_prefix(type, "LowCardinality("))
        return is_hashable(strchr(type, '(') + 1);
    for (const char *const *head = heads; *head; head++)
        if (chxa_has_prefix(type, *head))
            return true;
    return false;
}

/* Equal aggregate states may have other bytes. */
static void put_value(const char *name, const char *type, const char *type_now, struct buf *sql)
{
    struct buf value = {};
    if (strcmp(type, type_now) == 0)
        sql_identifier(&value, name);
    else
        sql_put(&value, "CAST(%i, %q)", name, type);
    if (is_hashable(type))
        sql_put(sql, ", %b", &value);
    else if (chxa_has_prefix(type, "Nullable(") && is_hashable(strchr(type, '(') + 1))
        sql_put(sql, ", ifNull(cityHash64(%b) + 1, 0)", &value);
    else if (chxa_has_prefix(type, "AggregateFunction("))
        sql_put(sql, ", toString(tuple(finalizeAggregation(%b)))", &value);
    else
        sql_put(sql, ", toString(tuple(%b))", &value);
}

/* Returns false if the table has lost a column. */
static bool put_hash(const struct digest_question *question, struct buf *sql)
{
    json_t *now = table_digest_columns(question->table);
    bool has_all = true;
    const char *name = nullptr;
    const json_t *type = nullptr;
    buf_puts(sql, ", toInt64(sum(cityHash64(0");
    json_object_foreach (question->columns, name, type) {
        has_all &= json_object_get(now, name) != nullptr;
        put_value(name, member_text(question->columns, name), member_text(now, name), sql);
    }
    buf_puts(sql, ")))");
    json_decref(now);
    return has_all;
}

struct digesting {
    struct ch_client *client;
    struct buf sql;
    struct ch_params params;
    bool has_hashes, is_mutating;
    json_t *plain; /* the first answer */
    table_digest_cb *done;
    void *arg;
};

/* FINAL hides a cancel row or a tombstone whose other row is missing, although merges keep it. */
static bool final_hides_rows(const struct ch_table *table)
{
    json_t *schema = json_loads(table->schema, 0, nullptr);
    size_t n = 0;
    char **arguments = select_split(member_text(schema, "arguments"), &n);
    mem_free_texts(arguments, n);
    json_decref(schema);
    return strcmp(table->engine, "CollapsingMergeTree") == 0 ||
           (strcmp(table->engine, "ReplacingMergeTree") == 0 && n > 1);
}

static void put_query(const struct digest_question *question, struct digesting *digesting)
{
    const struct ch_table *table = question->table;
    struct buf *sql = &digesting->sql;
    struct buf hash = {};
    bool is_final = strcmp(table->engine, "MergeTree") != 0 &&
                    !(question->condition && final_hides_rows(table));
    digesting->has_hashes = put_hash(question, &hash);
    sql_put(sql, "SELECT count(), _partition_id%s FROM %t%s WHERE 1 AND (%s)",
            digesting->has_hashes ? buf_str(&hash) : "",
            question->name ? question->database : table->database,
            question->name ? question->name : table->table, is_final ? " FINAL" : "",
            question->condition ? question->condition : "1");
    if (question->partitions) {
        buf_puts(sql, " AND _partition_id IN (''");
        for (void *at = json_object_iter(question->partitions); at;
             at = json_object_iter_next(question->partitions, at))
            sql_put(sql, ", %q", json_object_iter_key(at));
        buf_puts(sql, ")");
    }
    buf_puts(sql, " GROUP BY _partition_id");
    buf_clear(&hash);
}

/* ---- asking ---- */

static void ask(struct digesting *digesting, ch_answer_cb *answered)
{
    const struct ch_statement statement = {.sql = buf_str(&digesting->sql),
                                           .params = digesting->params.items,
                                           .n_params = digesting->params.n,
                                           .shape = CH_ROWS(digesting->has_hashes ? "nti" : "nt")};
    ch_query(digesting->client, &statement, answered, digesting);
}

static json_t *digests_of(const struct digesting *digesting, const json_t *rows)
{
    enum { ROWS, PARTITION, HASH };
    json_t *digests = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        json_t *digest = json_pack("[I]", (json_int_t)ch_number(rows, i, ROWS));
        if (digesting->has_hashes)
            json_array_append_new(digest, json_integer((json_int_t)ch_number(rows, i, HASH)));
        json_object_set_new(digests, ch_text(rows, i, PARTITION), digest);
    }
    return digests;
}

static void end(struct digesting *digesting, const struct ch_answer *last,
                const struct digest_answer *answer)
{
    digesting->done(digesting->arg, last, answer);
    json_decref(digesting->plain);
    ch_params_clear(&digesting->params);
    buf_clear(&digesting->sql);
    free(digesting);
}

static void mutated_known(void *arg, const struct ch_answer *last)
{
    struct digesting *digesting = arg;
    json_t *mutated = digests_of(digesting, last->rows);
    bool is_same = json_equal(mutated, digesting->plain);
    if (last->code == CHXA_E_CLICKHOUSE_REJECTED)
        end(digesting, &(struct ch_answer){},
            &(struct digest_answer){digesting->plain, MUTATIONS_UNKNOWN});
    else
        end(digesting, last,
            &(struct digest_answer){mutated, is_same ? MUTATIONS_MISS : MUTATIONS_HIT});
    json_decref(mutated);
}

static void plain_known(void *arg, const struct ch_answer *last)
{
    struct digesting *digesting = arg;
    digesting->plain = digests_of(digesting, last->rows);
    if (last->code || !digesting->is_mutating) {
        end(digesting, last, &(struct digest_answer){digesting->plain, MUTATIONS_MISS});
        return;
    }
    ch_params_add(&digesting->params, "apply_mutations_on_fly", "1");
    /* That cache would mix up the rows before and after the mutations. */
    ch_params_add(&digesting->params, "use_query_condition_cache", "0");
    ask(digesting, mutated_known);
}

void table_digest_take(struct ch_client *client, const struct ch_caps *caps,
                       const struct digest_question *question, table_digest_cb *done, void *arg)
{
    struct digesting *digesting = mem_alloc(sizeof *digesting);
    *digesting = (struct digesting){
        .client = client, .is_mutating = question->is_mutating, .done = done, .arg = arg};
    put_query(question, digesting);
    ch_params_append(&digesting->params, &caps->delete_params);
    ch_params_add(&digesting->params, "do_not_merge_across_partitions_select_final", "1");
    ask(digesting, plain_known);
}
