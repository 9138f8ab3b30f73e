/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a write repeats an earlier one of its transaction that its table would drop. It is
 * then left out, and its client gets the response of a replay. If ClickHouse may store some of it all
 * the same, it is refused. Only a repeat costs a query. A write with a write_id is never one.
 *
 * This step also gives the write its claim, by which later transactions know its rows
 * (op/txn/txn_claims.h).
 *
 * Both go by the names of write_digest.h. A write that shares only some parts with an earlier one is refused.
 * Only the shards know their parts, so they have staged its shares by now. The prepare drops those.
 */
#include "op/write/job/write_digest.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_claims.h"
#include "op/txn/upward.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "sql/table_engine.h"
#include "tables/table_window.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TWIN_POLL_MS        5U
#define SLOWEST_ROWS_PER_MS 10U /* for the query that hashes their values */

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

json_t *write_repeat_pieces(const struct coord_write *write)
{
    const struct chxa_write *entry = write_find(write->op.txn, write->write_id);
    return may_deduplicate(write, &write->graph->tables[0]) && entry
               ? digest_list_pieces(write, entry)
               : NULL;
}

/* Finds the first table with rows that may deduplicate them. Returns false if there is none. */
static bool find_witness(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    /* A query into a Null table may give its views the same rows out of other ones. */
    repeat->is_sure = repeat->has_token || !write->head.reads || write->write.rows;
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

/* ---- the claims ---- */

/* Lists the entry's parts as op/dedup/part_fate.h takes them. Returns NULL if it has none. */
static json_t *list_parts(const struct chxa_write *entry)
{
    json_t *list = entry->n_parts ? json_array() : NULL;
    for (size_t i = 0; i < entry->n_parts; i++)
        json_array_append_new(
            list, json_pack("[s, o]", entry->parts[i].partition_id,
                            json_sprintf("%0*llx", (int)CHXA_IDENTITY_DIGITS,
                                         (unsigned long long)entry->parts[i].identity)));
    return list;
}

/* Lists the partitions of each piece on shards, and then "" if some rows are in no piece. */
static json_t *list_pieces(const struct coord_write *write)
{
    json_t *list = mem_made(json_array()), *pieces = digest_pieces_on_shards(write), *piece;
    size_t i = 0;
    json_array_foreach (pieces, i, piece)
        json_array_append(list, json_array_get(piece, PIECE_PARTITIONS));
    json_decref(pieces);
    if (forward_lacks_pieces(write->forward))
        json_array_append_new(list, json_string(""));
    return list;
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
        bool is_literal = i == 0 && digest_ignores_defaults(repeat);
        json_array_append_new(
            claims,
            json_pack("{s:s, s:s, s:I, s:s, s:o, s:o*, s:b, s:b, s:b, s:b}", "database",
                      table.database, "table", table.table, "hash", digest_name_rows(write, i),
                      "sent", digest_sent(repeat), "content",
                      json_sprintf("%llx", (unsigned long long)digest_content(write, i)), "parts",
                      list_parts(filled.entry), "on_shards", filled.table->route != NULL,
                      "views_too", repeat->views_too, "is_sure",
                      repeat->is_sure && i == repeat->witness, "is_literal", is_literal));
    }
    json_object_set(json_array_get(claims, 0), "part_hashes", repeat->part_keys);
    if (repeat->witness == 0 && write->graph->tables[0].route)
        json_object_set_new(json_array_get(claims, 0), "pieces", list_pieces(write));
    if (repeat->has_token)
        json_object_set_new(json_array_get(claims, 0), "has_token", json_true());
    if (repeat->witness)
        json_object_set_new(json_array_get(claims, 0), "by_view", json_true());
    if (digest_names_text(write))
        json_object_set_new(json_array_get(claims, 0), "ends_with_text", json_true());
    if (!repeat->has_write_id)
        json_object_set_new(json_array_get(claims, 0), "key", json_integer(repeat->key));
    free(write->write.claim);
    write->write.claim = mem_made(json_dumps(claims, JSON_COMPACT));
    json_decref(claims);
}

/* ---- earlier writes ---- */

#define KEY_BYTES sizeof "-9223372036854775808"

static const char *key_text(json_int_t key, char ret_text[KEY_BYTES])
{
    snprintf(ret_text, KEY_BYTES, "%lld", (long long)key);
    return ret_text;
}

/* end: the transaction's entries up to and with this write's. A part's key gets no write_id. */
static void remember(struct txn *txn, json_int_t key, const json_t *part_keys, const char *write_id,
                     const char *sent, size_t end)
{
    char text[KEY_BYTES];
    for (size_t i = 0; i <= json_array_size(part_keys); i++) {
        const json_t *part = json_array_get(part_keys, i);
        json_object_set_new(txn->write->keys, key_text(part ? json_integer_value(part) : key, text),
                            json_pack("{s:s*, s:s, s:I, s:I}", "write_id", part ? NULL : write_id,
                                      "sent", sent, "end", (json_int_t)end, "of",
                                      (json_int_t)txn->record.created_ms));
    }
}

/* Begins the transaction's keys, with those of the writes that an earlier process has recorded. */
static void recall(struct txn *txn)
{
    if (txn->write->keys)
        return;
    txn->write->keys = mem_made(json_object());
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *entry = &txn->record.writes[i];
        json_t *claims = entry->claim ? json_loads(entry->claim, 0, NULL) : NULL;
        const json_t *claim = json_array_get(claims, 0);
        size_t end = i + 1;
        while (claim && end < txn->record.n_writes &&
               strcmp(txn->record.writes[end].write_id, entry->write_id) == 0)
            end++;
        if (json_object_get(claim, "key"))
            remember(txn, member_number(claim, "key"), json_object_get(claim, "part_hashes"),
                     entry->write_id, member_text(claim, "sent"), end);
        json_decref(claims);
    }
}

static const json_t *find_key(struct txn *txn, json_int_t key)
{
    char text[KEY_BYTES];
    recall(txn);
    const json_t *earlier = json_object_get(txn->write->keys, key_text(key, text));
    /* The id may have stood for another transaction. */
    return member_number(earlier, "of") == txn->record.created_ms ? earlier : NULL;
}

/* Returns the equal write, or else the last one that has an equal part; or NULL. */
static const json_t *find_earlier(const struct coord_write *write)
{
    const json_t *equal = find_key(write->op.txn, write->repeat.key), *last = NULL, *key;
    size_t i = 0;
    if (write->repeat.has_token) /* a job may send one token with all its INSERTs */
        return equal;
    json_array_foreach (write->repeat.part_keys, i, key) {
        const json_t *one = find_key(write->op.txn, json_integer_value(key));
        if (one && member_number(one, "end") >= member_number(last, "end"))
            last = one;
    }
    return equal ? equal : last;
}

static bool has_key(const struct write_repeat *repeat, json_int_t key)
{
    bool has = repeat->key == key;
    for (size_t i = 0; !has && i < json_array_size(repeat->part_keys); i++)
        has = json_integer_value(json_array_get(repeat->part_keys, i)) == key;
    return has;
}

static bool shares_key(const struct write_repeat *one, const struct write_repeat *other)
{
    bool does = has_key(other, one->key);
    for (size_t i = 0; !does && i < json_array_size(one->part_keys); i++)
        does = has_key(other, json_integer_value(json_array_get(one->part_keys, i)));
    return does;
}

/* True if an equal write, or one with an equal part, is about to be recorded. */
static bool has_twin(const struct coord_write *write)
{
    const struct coord_write *other = NULL;
    TAILQ_FOREACH (other, &write->op.txn->write->writes, link)
        if (other != write && other->repeat.is_first && shares_key(&write->repeat, &other->repeat))
            return true;
    return false;
}

bool write_repeat_bars_batch(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (!repeat->has_token || !write_may_repeat(write))
        return false;
    repeat->key = digest_name_rows(write, 0);
    repeat->is_first = !needs_claim(write) && !has_twin(write) && find_earlier(write) == NULL;
    return !repeat->is_first;
}

void write_repeat_remember(struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    if (repeat->is_first)
        remember(write->op.txn, repeat->key, repeat->part_keys, write->write_id,
                 digest_sent(repeat), write->op.txn->record.n_writes);
}

/* ---- the step ---- */

static void fail(struct coord_write *write, struct error *error)
{
    error_move(&write->op.error, error);
    write_unstage(write);
}

/* Counts the parts that the table has got after that write. We cannot see those of shards. */
static size_t count_parts_since(const struct txn *txn, const json_t *earlier,
                                const struct ch_table *witness)
{
    const struct chxa_target table = window_of(witness);
    size_t n = 0;
    for (size_t i = (size_t)member_number(earlier, "end"); i < txn->record.n_writes; i++)
        if (witness->route == NULL && target_equal(&txn->record.writes[i].target, &table))
            n += txn->record.writes[i].n_parts;
    return n;
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct coord_write *write = arg;
    const json_t *earlier = find_earlier(write);
    const struct ch_table *witness = &write->graph->tables[write->repeat.witness];
    size_t parts_since = count_parts_since(write->op.txn, earlier, witness);
    bool is_equal =
        earlier == find_key(write->op.txn, write->repeat.key) && *member_text(earlier, "write_id");
    bool passes_on =
        !code && witness->route && table_window_passes_on(window, write->repeat.views_too);
    if (code) {
        fail(write, error);
    } else if (window->engine && !(passes_on && window->blocks == 0) &&
               (parts_since >= window->blocks || replaces_rows(write, window->engine))) {
        write->repeat.is_first = true;
        op_next(&write->op);
    } else if (window->engine && window->blocks && is_equal && write->repeat.is_sure &&
               strcmp(member_text(earlier, "sent"), digest_sent(&write->repeat)) == 0) {
        mem_replace(&write->write_id, member_text(earlier, "write_id"));
        write->replaying = true;
        write_unstage(write);
    } else {
        error_set(&write->op.error, CHXA_E_TARGET_UNSUPPORTED,
                  "this INSERT looks like a repeat of an earlier one in its transaction. chxad "
                  "cannot tell whether ClickHouse would drop all of it, because of %s.%s, so "
                  "nothing of it was inserted. To make retries safe, give each INSERT a write_id, "
                  "or in SQL the setting chxa_write_id, from its first attempt on. " REPEAT_ADVICE,
                  witness->database, witness->table);
        write_unstage(write);
    }
}

static void values_hashed(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    if (answer->code) {
        fail(write, answer->error);
        return;
    }
    digest_take_values(write, answer->rows);
    op_goto(&write->op, write_repeat);
}

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct coord_write *write = arg;
    struct write_repeat *repeat = &write->repeat;
    struct op *op = &write->op;
    (void)is_async;
    repeat->views_too = scope == DEDUP_VIEWS_TOO;
    if (code) {
        fail(write, error);
        return;
    }
    if (scope == DEDUP_NOWHERE || !find_witness(write)) {
        op_next(&write->op);
        return;
    }
    struct buf sql = {0};
    if (digest_needs_values(write, &sql)) {
        const struct ch_statement statement = {.sql = buf_str(&sql),
                                               .shape = CH_ROWS("nn"),
                                               .timeout_ms =
                                                   op->coord->config->clickhouse_timeout_ms +
                                                   write->write.rows / SLOWEST_ROWS_PER_MS};
        ch_query_tables(op->coord->client, &statement, values_hashed, write);
        buf_clear(&sql);
        return;
    }
    repeat->is_sure &= digest_proves_rows(write);
    repeat->key = digest_name_rows(write, repeat->has_token ? 0 : repeat->witness);
    json_decref(repeat->part_keys);
    repeat->part_keys = digest_name_parts(write);
    make_claims(write);
    const struct chxa_target table = window_of(&write->graph->tables[repeat->witness]);
    if (repeat->has_write_id) {
        op_next(&write->op);
    } else if (has_twin(write)) {
        op_retry(op, NULL, TWIN_POLL_MS);
    } else if (find_earlier(write)) {
        table_window_load(op->coord->client, &op->coord->caps, table.database, table.table, NULL, 0,
                          window_read, write);
    } else {
        repeat->is_first = true;
        op_next(&write->op);
    }
}

void write_repeat(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    dedup_find_scope(op->coord, write->repeat.insert, scope_found, write);
}
