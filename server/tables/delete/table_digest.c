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
#include "sql/walk.h"
#include "tables/delete/table_defaults.h"

#include <stdlib.h>
#include <string.h>

#define CHEAP_ROWS 32768U
#define LONG_MS    (6U * 3600 * 1000)

enum { SUMS_ROWS, SUMS_HASH, SUMS_COLUMNS };

/* What merges may do to the matching rows, if FINAL gives the same ones. */
enum merges {
    MERGES_KEEP,    /* nothing: a row that they have combined cannot be told from a changed one */
    MERGES_REPLACE, /* drop all older versions */
    MERGES_COMBINE, /* anything, because all rows of a key match, or none does */
};

enum { COLUMN_TYPE, COLUMN_IS_COMPUTED };

json_t *table_digest_columns(const struct ch_table *table)
{
    json_t *stored = mem_made(json_object());
    for (size_t i = 0; i < table->n_columns; i++) {
        const struct table_column column = structure_column(table->structure, table->columns[i]);
        if (column.is_stored)
            json_object_set_new(
                stored, column.name,
                json_pack("[s, b]", column.type, table_default_is_computed(column.rule)));
    }
    return stored;
}

/* ---- comparing ---- */

static json_int_t rows_of(const json_t *sums)
{
    return json_integer_value(json_array_get(sums, SUMS_ROWS));
}

static bool sums_agree(const json_t *a, const json_t *b, json_t *columns)
{
    if (json_array_get(a, SUMS_HASH) == nullptr || json_array_get(b, SUMS_HASH) == nullptr)
        return rows_of(a) == rows_of(b);
    json_t *own = json_array_get(a, SUMS_COLUMNS);
    const char *name = nullptr;
    const json_t *hash = nullptr;
    json_object_foreach (own, name, hash)
        if (!json_equal(hash, json_object_get(json_array_get(b, SUMS_COLUMNS), name)))
            json_object_set_new(columns, name, json_true());
    return rows_of(a) == rows_of(b) &&
           json_equal(json_array_get(a, SUMS_HASH), json_array_get(b, SUMS_HASH));
}

bool table_digests_agree(const json_t *then, const json_t *now, const char *id, bool allows_merges,
                         json_t *columns)
{
    const json_t *a = json_object_get(then, id), *b = json_object_get(now, id);
    const json_t *stored = json_object_get(b, "stored"), *final = json_object_get(b, "final");
    if (!sums_agree(json_object_get(a, "final"), final, columns))
        return false;
    if (!allows_merges || rows_of(stored) >= rows_of(json_object_get(a, "stored")))
        return sums_agree(json_object_get(a, "stored"), stored, columns);
    /* If no newest version matches, another removal may have taken the older ones. */
    return member_number(a, "merges") == MERGES_COMBINE ||
           (member_number(a, "merges") == MERGES_REPLACE && final &&
            sums_agree(stored, final, columns));
}

static bool all_agree(json_t *then, json_t *now)
{
    json_t *columns = mem_made(json_object());
    json_t *ids = mem_made(json_copy(then));
    bool agree = true;
    json_object_update(ids, now);
    for (void *at = json_object_iter(ids); at; at = json_object_iter_next(ids, at))
        agree &= table_digests_agree(then, now, json_object_iter_key(at), false, columns);
    agree &= json_object_size(columns) == 0;
    json_decref(ids);
    json_decref(columns);
    return agree;
}

/* ---- engines that combine rows ---- */

static bool is_engine(const struct ch_table *table, const char *name)
{
    return strcmp(table->engine, name) == 0;
}

/* FINAL hides a cancel row or a tombstone whose other row is missing, although merges keep it. */
static bool final_hides_rows(const struct ch_table *table)
{
    size_t n = 0;
    char **arguments = select_split(table->structure->arguments, &n);
    mem_free_texts(arguments, n);
    return is_engine(table, "CollapsingMergeTree") ||
           (is_engine(table, "ReplacingMergeTree") && n > 1);
}

/* Adds the key's plain columns. Rows with the same value of an expression may differ in its columns. */
static void add_key_columns(const char *key, json_t *columns)
{
    size_t n = 0;
    char **elements = select_split(key, &n);
    for (size_t i = 0; i < n; i++) {
        struct walk walk = walk_of(elements[i]);
        struct insert_lexer lexer = walk.lexer;
        char *name = walk_next(&walk) ? token_name(&lexer, &walk.token) : nullptr;
        if (name && !walk_next(&walk))
            json_object_set_new(columns, name, json_true());
        free(name);
    }
    mem_free_texts(elements, n);
}

static bool reads_only_keys(const char *condition, const struct ch_table *table)
{
    json_t *keys = mem_made(json_object());
    add_key_columns(table->structure->sorting_key, keys);
    add_key_columns(table->structure->partition_key, keys);
    bool reads_other = false;
    for (struct walk walk = walk_of(condition); !reads_other && walk_next(&walk);) {
        struct insert_lexer lexer = walk.lexer;
        char *name = walk_is_before(&walk, "(") ? nullptr : token_name(&lexer, &walk.token);
        if (name && !json_object_get(keys, name))
            reads_other = strchr(name, '.') || walk_is_before(&walk, ".") ||
                          table_schema_may_name(table->schema, name, strlen(name));
        reads_other |= walk_is_at(&walk, "COLUMNS") ||
                       (walk_is_at(&walk, "*") && walk_is_behind(&walk, "( , .")) ||
                       (name == nullptr && walk.token.kind == TOKEN_QUOTED);
        free(name);
    }
    json_decref(keys);
    return !reads_other;
}

/* A GraphiteMergeTree rounds the time in its key. */
static enum merges merges_of(const struct digest_question *question)
{
    const struct ch_table *table = question->table;
    if (!is_engine(table, "GraphiteMergeTree") &&
        (!question->condition || reads_only_keys(question->condition, table)))
        return MERGES_COMBINE;
    return is_engine(table, "ReplacingMergeTree") ? MERGES_REPLACE : MERGES_KEEP;
}

bool table_digest_is_only_final(const struct ch_table *table)
{
    return final_hides_rows(table) || is_engine(table, "GraphiteMergeTree");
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

struct digesting {
    struct ch_client *client;
    struct buf sql;
    struct buf shape;
    struct ch_params params;
    enum digest_effort effort;
    enum merges merges;
    bool has_hashes, is_mutating;
    json_t *apart; /* the columns with hashes of their own, as keys */
    json_t *plain; /* the first answer */
    table_digest_cb *done;
    void *arg;
};

/* Returns false if the table has lost a column. */
static bool put_hashes(const struct digest_question *question, json_t *apart, struct buf *sql)
{
    json_t *now = table_digest_columns(question->table);
    struct buf own = {};
    bool has_all = true;
    const char *name = nullptr;
    const json_t *type = nullptr;
    buf_puts(sql, ", toInt64(sum(cityHash64(0");
    json_object_foreach (question->columns, name, type) {
        bool is_apart = json_is_true(json_array_get(type, COLUMN_IS_COMPUTED));
        has_all &= json_object_get(now, name) != nullptr;
        if (is_apart) {
            json_object_set_new(apart, name, json_true());
            buf_puts(&own, ", toInt64(sum(cityHash64(`chxa row`");
        }
        put_value(name, member_at(type, COLUMN_TYPE),
                  member_at(json_object_get(now, name), COLUMN_TYPE), is_apart ? &own : sql);
        buf_puts(&own, is_apart ? ")))" : "");
    }
    sql_put(sql, ") AS `chxa row`))%b", &own);
    json_decref(now);
    return has_all;
}

static void put_select(const struct digest_question *question, const char *slot, const char *hashes,
                       const char *final, struct buf *sql)
{
    const struct ch_table *table = question->table;
    sql_put(sql, "SELECT %q, _partition_id, count()%s FROM %t%s WHERE 1 AND (%s)", slot, hashes,
            question->name ? question->database : table->database,
            question->name ? question->name : table->table, final,
            question->condition ? question->condition : "1");
    if (question->partitions) {
        buf_puts(sql, " AND _partition_id IN (''");
        for (void *at = json_object_iter(question->partitions); at;
             at = json_object_iter_next(question->partitions, at))
            sql_put(sql, ", %q", json_object_iter_key(at));
        buf_puts(sql, ")");
    }
    buf_puts(sql, " GROUP BY _partition_id");
}

/* Without a condition no row is new, so FINAL alone must do where merges cannot be recognized. */
static void put_query(const struct digest_question *question, struct digesting *digesting)
{
    const struct ch_table *table = question->table;
    struct buf *sql = &digesting->sql;
    struct buf hashes = {};
    bool only_counts = question->effort == DIGEST_COUNT;
    bool combines = !is_engine(table, "MergeTree") && !only_counts;
    digesting->has_hashes = !only_counts && put_hashes(question, digesting->apart, &hashes);
    if (!digesting->has_hashes)
        buf_clear(&hashes);
    bool has_final = combines && !final_hides_rows(table);
    digesting->merges = has_final ? merges_of(question) : MERGES_KEEP;
    bool only_final = combines && !question->condition && table_digest_is_only_final(table);
    put_select(question, "stored", buf_str(&hashes), only_final ? " FINAL" : "", sql);
    if (has_final && !only_final) {
        buf_puts(sql, " UNION ALL ");
        put_select(question, "final", buf_str(&hashes), " FINAL", sql);
    }
    buf_puts(&digesting->shape, "ttn");
    for (size_t i = 0; digesting->has_hashes && i <= json_object_size(digesting->apart); i++)
        buf_puts(&digesting->shape, "i");
    buf_clear(&hashes);
}

/* ---- asking ---- */

static void ask(struct digesting *digesting, ch_answer_cb *answered)
{
    const struct ch_statement statement = {.sql = buf_str(&digesting->sql),
                                           .params = digesting->params.items,
                                           .n_params = digesting->params.n,
                                           .timeout_ms =
                                               digesting->effort == DIGEST_LONG ? LONG_MS : 0,
                                           .shape = CH_ROWS(buf_str(&digesting->shape))};
    ch_query(digesting->client, &statement, answered, digesting);
}

enum { ANSWER_SLOT, ANSWER_PARTITION, ANSWER_ROWS, ANSWER_HASH };

static json_t *sums_of(const struct digesting *digesting, const json_t *rows, size_t row)
{
    json_int_t n_rows = (json_int_t)ch_number(rows, row, ANSWER_ROWS);
    if (!digesting->has_hashes)
        return json_pack("[I]", n_rows);
    json_t *own = mem_made(json_object());
    size_t column = ANSWER_HASH;
    for (void *at = json_object_iter(digesting->apart); at;
         at = json_object_iter_next(digesting->apart, at))
        json_object_set_new(own, json_object_iter_key(at),
                            json_integer((json_int_t)ch_number(rows, row, ++column)));
    return json_pack("[I, I, o]", n_rows, (json_int_t)ch_number(rows, row, ANSWER_HASH), own);
}

static json_t *digests_of(const struct digesting *digesting, const json_t *rows)
{
    json_t *digests = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *id = ch_text(rows, i, ANSWER_PARTITION);
        if (json_object_get(digests, id) == nullptr)
            json_object_set_new(digests, id, json_pack("{s:i}", "merges", digesting->merges));
        json_object_set_new(json_object_get(digests, id), ch_text(rows, i, ANSWER_SLOT),
                            sums_of(digesting, rows, i));
    }
    return digests;
}

static void end(struct digesting *digesting, const struct ch_answer *last,
                const struct digest_answer *answer)
{
    digesting->done(digesting->arg, last, answer);
    json_decref(digesting->plain);
    json_decref(digesting->apart);
    buf_clear(&digesting->shape);
    ch_params_clear(&digesting->params);
    buf_clear(&digesting->sql);
    free(digesting);
}

/* Only the summary tells whether ClickHouse has stopped early. */
static bool is_whole(const struct digesting *digesting, const struct ch_answer *answer)
{
    uint64_t n_read = 0;
    uint64_t n_chosen = 0;
    return digesting->effort != DIGEST_IF_CHEAP ||
           (answer->code == 0 && ch_answer_count(answer, "read_rows", &n_read) &&
            ch_answer_count(answer, "total_rows_to_read", &n_chosen) && n_read < CHEAP_ROWS &&
            n_chosen < CHEAP_ROWS);
}

static void mutated_known(void *arg, const struct ch_answer *last)
{
    struct digesting *digesting = arg;
    json_t *mutated = digests_of(digesting, last->rows);
    bool is_same = all_agree(digesting->plain, mutated);
    if (last->code == CHXA_E_CLICKHOUSE_REJECTED)
        end(digesting, &(struct ch_answer){},
            &(struct digest_answer){digesting->plain, MUTATIONS_UNKNOWN});
    else if (!is_whole(digesting, last))
        end(digesting, last, &(struct digest_answer){});
    else
        end(digesting, last,
            &(struct digest_answer){mutated, is_same ? MUTATIONS_MISS : MUTATIONS_HIT});
    json_decref(mutated);
}

static void plain_known(void *arg, const struct ch_answer *last)
{
    struct digesting *digesting = arg;
    if (is_whole(digesting, last))
        digesting->plain = digests_of(digesting, last->rows);
    if (last->code || !digesting->plain || !digesting->is_mutating) {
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
    *digesting = (struct digesting){.client = client,
                                    .effort = question->effort,
                                    .is_mutating = question->is_mutating,
                                    .apart = mem_made(json_object()),
                                    .done = done,
                                    .arg = arg};
    put_query(question, digesting);
    ch_params_append(&digesting->params, &caps->delete_params);
    ch_params_add(&digesting->params, "do_not_merge_across_partitions_select_final", "1");
    if (question->effort == DIGEST_IF_CHEAP) {
        char *limit = mem_printf("%u", CHEAP_ROWS);
        ch_params_add(&digesting->params, "max_rows_to_read", limit);
        ch_params_add(&digesting->params, "read_overflow_mode", "break");
        ch_params_add(&digesting->params, "max_block_size", "8192");
        ch_params_add(&digesting->params, "max_threads", "1");
        free(limit);
    }
    ask(digesting, plain_known);
}
