/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a write repeats an earlier one of its transaction that its table would drop. It is
 * then left out, and its client gets the response of a replay. If ClickHouse may store some of it all
 * the same, it is refused. Only a repeat costs a query. A write with a write_id is never one.
 *
 * This step also gives the write its claim, by which later transactions know its rows
 * (op/txn/txn_claims.h).
 *
 * Both go by a digest of
 *   with a token    the token, the statement and its body; for a query, the partitions that it fills
 *   without one     the values in its parts. Also the body, if those parts may lack rows that views get,
 *                   or that ClickHouse would hash.
 *                   Only the body and the partitions, if ClickHouse would hash the rows before it adds a
 *                   column such as now()
 *
 * Where ClickHouse hashes the rows, equal parts are no proof: the rows may have come in another order, or
 * with fewer columns. There a repeat is dropped only if its body or query is the same too, and is read in
 * the same way.
 *
 * Within a transaction, the digests are in memory. A restart rolls back a session's transaction anyway.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/txn/txn_claims.h"
#include "op/txn/upward.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_overwrite.h"
#include "sql/table_engine.h"
#include "sql/values_guard.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

#define TWIN_POLL_MS 5U
#define HASH_DIGITS  15U /* of a digest, which fit a JSON integer */

/* Any fixed key: two fingerprints are compared only for rows that make equal parts. */
#define SENT_KEY "9e3779b97f4a7c15f39cc0605cedc834"

/* ---- which table would know the rows ---- */

/* True if equal rows would do no harm there, because its merges keep only one of them. */
static bool replaces_rows(const struct coord_write *write, const char *engine)
{
    return !write->repeat.has_token && write->graph->n_views == 0 &&
           strstr(engine, "ReplacingMergeTree") != NULL;
}

/* Judges by the table's definition alone. A Distributed table does not show that of its shards. */
static bool may_deduplicate(const struct coord_write *write, const struct ch_table *table)
{
    uint64_t window = write->op.coord->caps.has_plain_window;
    if (table->n_disks == 0)
        return table->route != NULL;
    table_engine_number(table->engine_plain, TABLE_PLAIN_WINDOW, &window);
    return (table->replicated || window) && !replaces_rows(write, table->engine);
}

static bool needs_claim(const struct coord_write *write)
{
    return txn_claims_are_needed(&write->op.txn->record, write->repeat.has_write_id);
}

bool write_may_repeat(const struct coord_write *write)
{
    if (write->repeat.insert == NULL || write->verb != HEAD_INSERT ||
        (write->repeat.has_write_id && !needs_claim(write)))
        return false;
    for (size_t i = 0; i < write->graph->n_tables; i++)
        if (may_deduplicate(write, &write->graph->tables[i]))
            return true;
    return false;
}

/* Finds the first table with rows that may deduplicate them. Returns false if there is none. */
static bool find_witness(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    repeat->is_sure = true;
    for (size_t i = 0; i < (repeat->views_too ? n_filled(write) : 1); i++) {
        const struct filled filled = filled_at(write, i);
        if (filled.entry->rows && may_deduplicate(write, filled.table)) {
            repeat->witness = i;
            /* A shard may compute more columns. */
            repeat->is_sure &= filled.table->route == NULL || repeat->has_token;
            return true;
        }
        repeat->is_sure &= filled.entry->rows == 0;
    }
    return false;
}

/* Returns the table with the witness's window. This server's stands for those of all shards. */
static struct chxa_target window_of(const struct ch_table *witness)
{
    const struct cluster_route *route = witness->route;
    return route ? (struct chxa_target){.database = route->database, .table = route->table}
                 : (struct chxa_target){.database = witness->database, .table = witness->table};
}

/* ---- the digest ---- */

/* True if ClickHouse hashes the rows of an INSERT, and not the parts that it makes of them. */
static bool hashes_rows(const struct coord_write *write)
{
    return ch_version_compare(write->op.coord->caps.version, "26.7") >= 0;
}

/* True if the table combines or discards rows that count all the same: for its views, or for that hash. */
static bool hides_rows(const struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    return (write->graph->n_views || hashes_rows(write)) && table->route == NULL &&
           strcmp(table->engine, "MergeTree") != 0;
}

static bool has_blocks(const struct coord_write *write)
{
    return write->own.filler && coord_write_needs_body(write);
}

/* True if ClickHouse hashes the rows as they were sent. */
static bool is_hashed_as_sent(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    const struct write_insert insert = {write->query,      head,
                                        write->graph,      write->settings.items,
                                        write->settings.n, has_blocks(write)};
    return hashes_rows(write) && !head->reads && write->graph->tables[0].route == NULL &&
           write_settings_calls_later(&insert);
}

/* Equal VALUES prove equal rows only if they are constant. Otherwise the parts must be equal too. */
static void read_values(struct write_repeat *repeat, const char *data, size_t len)
{
    struct buf unused = {0};
    if (repeat->by == BY_BODY && repeat->values &&
        (!values_guard_put(repeat->values, data, len, &unused) || repeat->values->may_vary))
        repeat->by = BY_BOTH;
    buf_clear(&unused);
}

static void choose_body(struct coord_write *write)
{
    write->repeat.by = BY_BODY;
    if (has_blocks(write) || !insert_head_has_values(&write->head))
        return;
    const char *rows = write->query + write->head.data_begin;
    write->repeat.values = mem_alloc(sizeof *write->repeat.values);
    read_values(&write->repeat, rows, strlen(rows));
    read_values(&write->repeat, "\n", 1);
}

static void choose_digest(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->by != BY_UNDECIDED)
        return;
    if (!write_may_repeat(write))
        repeat->by = BY_PARTS;
    else if (repeat->has_token) /* only the shards would know which partitions a query fills */
        repeat->by = write->head.reads && write->graph->tables[0].route ? BY_BOTH : BY_BODY;
    else if (is_hashed_as_sent(write))
        choose_body(write);
    else
        repeat->by = hides_rows(write) ? BY_BOTH : BY_PARTS;
    if (!repeat->has_token && hashes_rows(write) && write_may_repeat(write))
        repeat->sent_hash = hash_new_fingerprint(SENT_KEY);
}

void write_repeat_put(struct coord_write *write, const void *data, size_t len)
{
    if (write->repeat.hash == NULL || write->graph == NULL)
        return;
    choose_digest(write);
    read_values(&write->repeat, data, len);
    if (write->repeat.by != BY_PARTS)
        hash_update(write->repeat.hash, data, len);
    else if (write->repeat.sent_hash)
        hash_update(write->repeat.sent_hash, data, len);
}

/* Returns a hash of the values in the graph's table i. The order of the parts does not matter. */
static uint64_t content_of(struct coord_write *write, size_t i)
{
    const struct filled filled = filled_at(write, i);
    uint64_t sum = filled.entry->rows + (filled.table->route ? write->repeat.outbox_content : 0);
    for (size_t j = 0; j < filled.entry->n_parts; j++)
        sum += filled.entry->parts[j].content;
    return sum;
}

/* Adds the set of keys, in an order of its own, and frees it. */
static void hash_set(struct hash *hash, json_t *set)
{
    char *text = overwrite_ids_text(set);
    hash_text(hash, text);
    free(text);
    json_decref(set);
}

static bool affects_reading(const char *setting)
{
    static const char *const prefixes[] = {
        "param_", "input_format_",        "format_", "date_time_", "session_timezone",
        "cast_",  "precise_float_parsing"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        if (chxa_has_prefix(setting, prefixes[i]))
            return true;
    return false;
}

/* Adds what turns the same text into other rows: the column list, and some settings. A retry may have
 * the settings in another order, and other values in the rest, such as a time limit. */
static void hash_reading(struct hash *hash, const struct coord_write *write)
{
    char **columns = NULL;
    size_t n = 0;
    insert_head_columns(write->query, strlen(write->query), &write->head, &columns, &n);
    for (size_t i = 0; i < n; i++)
        hash_text(hash, columns[i]);
    mem_free_texts(columns, n);
    json_t *set = mem_made(json_object());
    for (size_t i = 0; i < write->settings.n; i++) {
        if (!affects_reading(write->settings.items[i].name))
            continue;
        char *pair =
            mem_printf("%s=%s", write->settings.items[i].name, write->settings.items[i].value);
        json_object_set_new_nocheck(set, pair, json_true());
        free(pair);
    }
    hash_set(hash, set);
}

/* Returns the digest, once the body has ended. */
static const char *digest_of(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->hash == NULL)
        return repeat->digest;
    choose_digest(write);
    if (repeat->by != BY_PARTS || write->condition || write->overwrite.value)
        hash_text(repeat->hash, write->write.query_hash);
    for (size_t i = 0; repeat->has_token && write->head.reads && i < write->write.n_parts; i++)
        hash_text(repeat->hash, write->write.parts[i].partition_id);
    /* A query has no body, so its views must show what the table hides. */
    size_t n = write->head.reads && hides_rows(write) ? n_filled(write) : 1;
    for (size_t i = 0; repeat->by != BY_BODY && i < n; i++) {
        uint64_t content = content_of(write, i);
        hash_update(repeat->hash, &content, sizeof content);
    }
    hash_final(repeat->hash, repeat->digest);
    repeat->hash = NULL;
    if (repeat->sent_hash) {
        bool has_rows = !write->head.reads && write->write.body_bytes;
        hash_text(repeat->sent_hash, has_rows ? "" : write->write.query_hash);
        hash_reading(repeat->sent_hash, write);
        hash_final(repeat->sent_hash, repeat->sent);
        repeat->sent_hash = NULL;
    }
    return repeat->digest;
}

/* Returns the end of the fingerprint, or "" if the digest is proof enough. Call digest_of first. */
static const char *sent_of(const struct write_repeat *repeat)
{
    return *repeat->sent ? repeat->sent + HASH_HEX_BYTES - HASH_DIGITS : "";
}

/* Adds a name for the table that is the same after a RENAME, and at every replica. */
static void hash_table(struct hash *hash, const struct coord *coord, const struct ch_table *table)
{
    json_t *schema = json_loads(table->schema, 0, NULL);
    const char *uuid = table->route ? "" : member_text(schema, "uuid");
    if (*table->path_hash || uuid[strspn(uuid, "0-")]) {
        hash_text(hash, *table->path_hash ? table->path_hash : uuid);
    } else {
        hash_text(hash, table->database);
        hash_text(hash, table->table);
    }
    hash_text(hash, table->replicated || table->route ? "" : coord->config->node);
    json_decref(schema);
}

/* True if the digest leaves out the table's defaults, so that a repeat has other values in them. */
static bool ignores_defaults(const struct write_repeat *repeat)
{
    return repeat->by == BY_BODY && !repeat->has_token;
}

/* ClickHouse compares rows only within a partition, and a default may choose another one each time. */
static void hash_partitions(struct hash *hash, const struct chxa_write *entry)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(ids, entry->parts[i].partition_id, json_true());
    hash_set(hash, ids);
}

/* Names the rows in the graph's table i. A view's table knows them by their source. A Null table has no
 * parts that would show its defaults, so its view's stand in. */
static void name_rows(struct coord_write *write, size_t i, char ret_name[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_text(hash, digest_of(write));
    bool stands_in = write->write.rows == 0 && write->repeat.by != BY_BODY;
    uint64_t content = stands_in ? content_of(write, i) : 0;
    hash_table(hash, write->op.coord, &write->graph->tables[i]);
    hash_text(hash, i ? write->graph->tables[0].table : "");
    hash_update(hash, &content, sizeof content);
    if (ignores_defaults(&write->repeat))
        hash_partitions(hash, filled_at(write, i).entry);
    hash_final(hash, ret_name);
}

/* Claims the rows for the write's own table, or else for each view's table that may deduplicate. */
static void make_claims(struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    json_t *claims = json_array();
    for (size_t i = repeat->witness; i < (repeat->witness ? n_filled(write) : 1); i++) {
        const struct filled filled = filled_at(write, i);
        if (filled.entry->rows == 0 || !may_deduplicate(write, filled.table))
            continue;
        const struct chxa_target table = window_of(filled.table);
        char digits[HASH_HEX_BYTES + 1];
        name_rows(write, i, digits);
        digits[HASH_DIGITS] = '\0';
        bool is_literal = i == 0 && (ignores_defaults(repeat) || write->write.is_literal);
        json_array_append_new(
            claims,
            json_pack("{s:s, s:s, s:I, s:s, s:o, s:b, s:b, s:b, s:b}", "database", table.database,
                      "table", table.table, "hash", (json_int_t)strtoll(digits, NULL, 16), "sent",
                      sent_of(repeat), "content",
                      json_sprintf("%llx", (unsigned long long)content_of(write, i)), "on_shards",
                      filled.table->route != NULL, "views_too", repeat->views_too, "is_sure",
                      repeat->is_sure && i == repeat->witness, "is_literal", is_literal));
    }
    free(write->write.claim);
    write->write.claim = mem_made(json_dumps(claims, JSON_COMPACT));
    json_decref(claims);
}

/* ---- earlier writes ---- */

static const json_t *find_earlier(const struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    const json_t *earlier = json_object_get(txn->write->keys, write->repeat.key);
    /* The id may have stood for another transaction. */
    return member_number(earlier, "of") == txn->record.created_ms ? earlier : NULL;
}

/* True if an equal write is about to be recorded. */
static bool has_twin(const struct coord_write *write)
{
    const struct coord_write *other = NULL;
    TAILQ_FOREACH (other, &write->op.txn->write->writes, link)
        if (other != write && other->repeat.is_first &&
            strcmp(other->repeat.key, write->repeat.key) == 0)
            return true;
    return false;
}

bool write_repeat_bars_batch(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (!repeat->has_token || !write_may_repeat(write))
        return false;
    name_rows(write, 0, repeat->key);
    repeat->is_first = !needs_claim(write) && !has_twin(write) && find_earlier(write) == NULL;
    return !repeat->is_first;
}

void write_repeat_remember(struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    if (!write->repeat.is_first)
        return;
    if (txn->write->keys == NULL)
        txn->write->keys = mem_made(json_object());
    json_object_set_new(txn->write->keys, write->repeat.key,
                        json_pack("{s:s, s:s, s:I, s:I}", "write_id", write->write_id, "sent",
                                  sent_of(&write->repeat), "parts", (json_int_t)txn->n_parts, "of",
                                  (json_int_t)txn->record.created_ms));
}

/* ---- the step ---- */

static void go_on(struct coord_write *write)
{
    op_goto(&write->op, write->forward ? write_forward : write_record);
}

static void fail(struct coord_write *write, struct error *error)
{
    error_move(&write->op.error, error);
    write_unstage(write);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct coord_write *write = arg;
    const json_t *earlier = find_earlier(write);
    const struct ch_table *witness = &write->graph->tables[write->repeat.witness];
    size_t parts_since = write->op.txn->n_parts - (size_t)member_number(earlier, "parts");
    if (code) {
        fail(write, error);
    } else if (window->engine &&
               (parts_since >= window->blocks || replaces_rows(write, window->engine))) {
        write->repeat.is_first = true;
        go_on(write);
    } else if (window->engine && write->repeat.is_sure &&
               strcmp(member_text(earlier, "sent"), sent_of(&write->repeat)) == 0) {
        mem_replace(&write->write_id, member_text(earlier, "write_id"));
        write->replaying = true;
        write_unstage(write);
    } else {
        error_set(
            &write->op.error, CHXA_E_TARGET_UNSUPPORTED,
            "this INSERT looks like a repeat of an earlier one in its transaction. chxad "
            "cannot tell whether ClickHouse would drop all of it, because of %s.%s, so "
            "nothing of it was inserted. To retry an INSERT, give it a write_id. " REPEAT_ADVICE,
            witness->database, witness->table);
        write_unstage(write);
    }
}

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct coord_write *write = arg;
    struct write_repeat *repeat = &write->repeat;
    struct op *op = &write->op;
    (void)is_async;
    repeat->views_too = scope == DEDUP_VIEWS_TOO;
    /* Different queries may give a view the same rows. */
    bool is_unknown = !repeat->has_token && write->head.reads && write->write.rows == 0;
    if (code) {
        fail(write, error);
        return;
    }
    if (scope == DEDUP_NOWHERE || is_unknown || !find_witness(write)) {
        go_on(write);
        return;
    }
    name_rows(write, repeat->has_token ? 0 : repeat->witness, repeat->key);
    if (needs_claim(write))
        make_claims(write);
    const struct chxa_target table = window_of(&write->graph->tables[repeat->witness]);
    if (repeat->has_write_id) {
        go_on(write);
    } else if (has_twin(write)) {
        op_retry(op, NULL, TWIN_POLL_MS);
    } else if (find_earlier(write)) {
        table_window_load(op->coord->client, &op->coord->caps, table.database, table.table, NULL, 0,
                          window_read, write);
    } else {
        repeat->is_first = true;
        go_on(write);
    }
}

void write_repeat(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    dedup_find_scope(op->coord, write->repeat.insert, scope_found, write);
}
