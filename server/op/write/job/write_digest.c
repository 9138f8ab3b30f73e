/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_digest.h.
 */
#include "op/write/job/write_digest.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_overwrite.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/values_guard.h"
#include "sql/view_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_DIGITS        15U /* of a digest, which fit a JSON integer */
#define DEFAULTS_DEPTH_MAX 8U

/* Any fixed key: equal fingerprints alone never make us drop rows. */
#define SENT_KEY "9e3779b97f4a7c15f39cc0605cedc834"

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

/* True for a Null or a Distributed table. */
static bool keeps_no_rows(const struct coord_write *write)
{
    return write->graph->tables[0].n_disks == 0 || write->graph->tables[0].route;
}

static bool is_null_table(const struct coord_write *write)
{
    return keeps_no_rows(write) && write->graph->tables[0].route == NULL;
}

/* True if equal rows can make other parts: after an ADD COLUMN, or in the views of a Null table. */
static bool compares_text(const struct coord_write *write)
{
    return hashes_rows(write) || is_null_table(write);
}

static bool has_blocks(const struct coord_write *write)
{
    return write->own.filler && coord_write_needs_body(write);
}

/* CALLS_SOONER also if ClickHouse does not hash the rows as they were sent. */
static enum default_calls calls_of(const struct coord_write *write)
{
    const struct write_insert insert = {write->query,      &write->head,
                                        write->graph,      write->settings.items,
                                        write->settings.n, has_blocks(write)};
    if (!compares_text(write))
        return CALLS_SOONER;
    enum default_calls calls = write_settings_calls(&insert);
    return calls == CALLS_LATER && !hashes_rows(write) ? CALLS_SOONER : calls;
}

/* Equal VALUES prove equal rows only if they are constant. */
static void read_values(struct write_repeat *repeat, const char *data, size_t len)
{
    struct buf unused = {0};
    if (repeat->values && !repeat->is_computed &&
        (!values_guard_put(repeat->values, data, len, &unused) || repeat->values->may_vary)) {
        repeat->is_computed = true;
        repeat->is_literal = false;
    }
    buf_clear(&unused);
}

static void choose_without_token(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    enum default_calls calls = calls_of(write);
    if (calls == CALLS_LATER && write->graph->tables[0].route == NULL)
        repeat->by = BY_VALUES;
    else
        repeat->by = is_null_table(write) ? BY_VIEWS : BY_PARTS;
    bool rows_are_body = !write->head.reads || (keeps_no_rows(write) && write->inbox);
    repeat->is_literal = calls != CALLS_SOONER && rows_are_body;
    if (compares_text(write) || hides_rows(write))
        repeat->sent_hash = hash_new_fingerprint(SENT_KEY);
    if (!compares_text(write) || has_blocks(write) || !insert_head_has_values(&write->head))
        return;
    const char *rows = write->query + write->head.data_begin;
    repeat->values = mem_alloc(sizeof *repeat->values);
    read_values(repeat, rows, strlen(rows));
    read_values(repeat, "\n", 1);
}

static void choose_digest(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->by != BY_UNDECIDED)
        return;
    if (!write_may_repeat(write))
        repeat->by = BY_PARTS;
    else if (repeat->has_token)
        repeat->by = BY_BODY;
    else
        choose_without_token(write);
}

void write_repeat_put(struct coord_write *write, const void *data, size_t len)
{
    if (write->repeat.hash == NULL || write->graph == NULL)
        return;
    choose_digest(write);
    read_values(&write->repeat, data, len);
    if (write->repeat.by != BY_PARTS)
        hash_update(write->repeat.hash, data, len);
    if (write->repeat.sent_hash)
        hash_update(write->repeat.sent_hash, data, len);
}

void write_repeat_put_read(struct coord_write *write, const void *data, size_t len)
{
    if (write->head.reads && keeps_no_rows(write) && !write->repeat.has_token)
        write_repeat_put(write, data, len);
}

uint64_t digest_content(struct coord_write *write, size_t i)
{
    const struct filled filled = filled_at(write, i);
    uint64_t sum = filled.entry->rows + (filled.table->route ? forward_content(write->forward) : 0);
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

/* Adds their partitions. */
static void hash_pieces(struct hash *hash, const json_t *pieces)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = 0; i < json_array_size(pieces); i++)
        overwrite_ids_add(ids, member_at(json_array_get(pieces, i), PIECE_PARTITIONS));
    hash_set(hash, ids);
}

static bool affects_reading(const char *setting)
{
    static const char *const prefixes[] = {"param_",
                                           "input_format_",
                                           "format_",
                                           "date_time_",
                                           "session_timezone",
                                           "cast_",
                                           "precise_float_parsing",
                                           "bool_",
                                           "insert_null_as_default",
                                           "type_json_"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        if (chxa_has_prefix(setting, prefixes[i]))
            return true;
    return false;
}

/* Appends a column list that has more than plain names, without comments or needless blanks. */
static void put_list(const struct coord_write *write, struct buf *out)
{
    struct insert_lexer lexer = {
        .text = write->query, .len = write->head.source_begin, .pos = write->head.target_end};
    struct token token = {.kind = TOKEN_CHAR};
    int depth = 0;
    do {
        bool follows_word = token.kind != TOKEN_CHAR;
        token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            break;
        buf_puts(out, follows_word && token.kind != TOKEN_CHAR ? " " : "");
        buf_append(out, lexer.text + token.begin, token.end - token.begin);
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
    } while (depth > 0);
}

/* True if such a list surely fills the column. We do not match patterns. */
static bool list_fills(const char *list, const char *column)
{
    struct insert_lexer lexer = {.text = list, .len = strlen(list)};
    bool has_star = false, excepts = false;
    for (struct token token = insert_lexer_next(&lexer); token.kind != TOKEN_END;
         token = insert_lexer_next(&lexer)) {
        if (token.kind == TOKEN_STRING || token.kind == TOKEN_ERROR)
            return false;
        has_star |= token_is_char(&lexer, &token, '*');
        excepts |= token_is_word(&lexer, &token, "EXCEPT");
    }
    return view_text_has_column(list, column) ? !excepts : has_star;
}

/* Adds the columns that the statement fills. Returns true if it lists them. */
static bool hash_columns(struct hash *hash, const struct coord_write *write)
{
    char **columns = NULL;
    size_t n = 0;
    if (!insert_head_columns(write->query, strlen(write->query), &write->head, &columns, &n)) {
        struct buf list = {0};
        put_list(write, &list);
        hash_text(hash, buf_str(&list));
        buf_clear(&list);
    }
    const struct ch_table *table = &write->graph->tables[0];
    for (size_t i = 0; i < (columns ? n : table->n_columns); i++)
        hash_text(hash, (columns ? columns : table->columns)[i]);
    mem_free_texts(columns, n);
    return n != 0;
}

static void add_if_reading(json_t *set, const char *name, const char *value)
{
    if (!affects_reading(name))
        return;
    char *pair = mem_printf("%s=%s", name, value);
    json_object_set_new_nocheck(set, pair, json_true());
    free(pair);
}

/* Adds what turns the same text into other rows: the columns, the format, and some settings. A retry may
 * have the settings in another order or place, and other values in the rest, such as a time limit. */
static void hash_reading(struct hash *hash, const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    hash_text(hash, hash_columns(hash, write) ? "listed" : "");
    hash_text(hash, head->format && !insert_head_has_values(head) ? head->format : "");
    json_t *set = mem_made(json_object());
    for (size_t i = 0; i < write->settings.n; i++)
        if (insert_head_setting(head, write->settings.items[i].name) == NULL)
            add_if_reading(set, write->settings.items[i].name, write->settings.items[i].value);
    for (size_t i = 0; i < head->n_settings; i++)
        add_if_reading(set, head->settings[i].name, head->settings[i].value);
    hash_set(hash, set);
}

/* True if the rule calls a function such as now(), also through other columns. A longer chain counts too. */
static bool is_unsteady(json_t *columns, const char *rule, unsigned depth)
{
    const char *name;
    json_t *column;
    bool calls;
    if (*rule == '\0')
        return false;
    if (depth == DEFAULTS_DEPTH_MAX || !view_text_is_steady(rule, &calls))
        return true;
    json_object_foreach (columns, name, column)
        if (*member_at(column, 2) && member_at(column, 2) != rule &&
            view_text_has_column(rule, name) &&
            is_unsteady(columns, member_at(column, 2), depth + 1))
            return true;
    return false;
}

/* Appends the column, or if it is not stored, those that are computed from it. Each is taken out of
 * `columns`, by a null. A stand-in is of no use if a retry changes it. */
static void put_column(struct write_repeat *repeat, json_t *columns, const char *name,
                       bool is_stand_in, struct buf *sql)
{
    json_t *column = json_object_get(columns, name);
    const char *rule = member_at(column, 2), *other;
    bool is_stored = !chxa_has_prefix(rule, "EPHEMERAL") && !chxa_has_prefix(rule, "ALIAS");
    if (json_is_null(column))
        return;
    repeat->has_stand_ins |= is_stand_in || !is_stored;
    if (is_stand_in && is_unsteady(columns, rule, 0)) {
        repeat->misses_columns = true;
        return;
    }
    json_object_set_new(columns, name, json_null());
    if (is_stored) {
        sql_put(sql, ", %i", name);
        return;
    }
    json_object_foreach (columns, other, column)
        if (view_text_has_column(member_at(column, 2), name))
            put_column(repeat, columns, other, true, sql);
}

/* Appends the columns that the statement fills, or their stand-ins. */
static void put_sent_columns(struct coord_write *write, struct buf *sql)
{
    const struct ch_table *table = &write->graph->tables[0];
    json_t *schema = json_loads(table->schema, 0, NULL),
           *columns = json_object_get(schema, "columns");
    char **named = NULL;
    size_t n = 0;
    bool are_known =
        insert_head_columns(write->query, strlen(write->query), &write->head, &named, &n);
    struct buf list = {0};
    if (!are_known)
        put_list(write, &list);
    for (size_t i = 0; i < (named ? n : table->n_columns); i++) {
        const char *name = (named ? named : table->columns)[i];
        bool is_sent = are_known || list_fills(buf_str(&list), name);
        put_column(&write->repeat, columns, name, !is_sent, sql);
    }
    /* If such a list fills a clock after all, the other columns can only get the rows refused. */
    write->repeat.misses_columns &= are_known;
    write->repeat.has_stand_ins |= !are_known;
    buf_clear(&list);
    mem_free_texts(named, n);
    json_decref(schema);
}

/* ClickHouse cuts a large INSERT into blocks, and each makes parts of its own. */
static bool has_several_blocks(const struct chxa_write *entry)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(ids, entry->parts[i].partition_id, json_true());
    bool has = json_object_size(ids) < entry->n_parts;
    json_decref(ids);
    return has;
}

/* True if ClickHouse compares the sent columns, and neither their text nor the parts can stand in. */
static bool lacks_values(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    return compares_text(write) && !repeat->has_token && repeat->values_read == NULL &&
           (!repeat->is_literal || repeat->by == BY_VALUES);
}

/* Names the rows in another way, because we cannot read all that were sent. */
static void give_up_values(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->by != BY_VALUES)
        return;
    if (repeat->is_literal && !write->head.reads)
        repeat->by = BY_BODY;
    else
        repeat->by = is_null_table(write) ? BY_VIEWS : BY_PARTS;
}

void digest_take_values(struct coord_write *write, const json_t *rows)
{
    struct write_repeat *repeat = &write->repeat;
    uint64_t n_rows = 0;
    for (size_t i = 0; i < ch_row_count(rows); i++)
        n_rows += ch_number(rows, i, 0);
    bool is_whole = n_rows && n_rows == write->write.rows;
    repeat->values_read = mem_made(is_whole ? json_deep_copy(rows) : json_array());
    if (!is_whole || repeat->misses_columns)
        give_up_values(write);
}

bool digest_needs_values(struct coord_write *write, struct buf *ret_sql)
{
    choose_digest(write);
    if (!lacks_values(write))
        return false;
    if (write->forward)
        forward_put_parts(write->forward, write->scratch, &write->repeat.scratch_parts);
    if (write->repeat.scratch_parts.len == 0) {
        digest_take_values(write, NULL);
        return false;
    }
    buf_puts(ret_sql, "SELECT count(), bitAnd(sum(sipHash64(formatRow('RowBinary', 0");
    put_sent_columns(write, ret_sql);
    sql_put(ret_sql,
            "))), 0x7fffffffffffffff) FROM %t WHERE has([''%s] AS _chxa_parts, _part)"
            " GROUP BY _part ORDER BY indexOf(_chxa_parts, _part)"
            " SETTINGS format_binary_max_string_size = 0, format_binary_max_array_size = 0",
            write->scratch->database, write->scratch->name, buf_str(&write->repeat.scratch_parts));
    return true;
}

static uint64_t sum_values(const struct write_repeat *repeat)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < ch_row_count(repeat->values_read); i++)
        sum += ch_number(repeat->values_read, i, 1);
    return sum & INT64_MAX; /* as the query does, so that it does not matter how the rows are cut */
}

static void end_sent_hash(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    hash_text(repeat->sent_hash, write->query + write->head.data_begin);
    hash_reading(repeat->sent_hash, write);
    hash_final(repeat->sent_hash, repeat->rows_sent);
    repeat->sent_hash = NULL;
    struct hash *hash = hash_new();
    hash_text(hash, repeat->rows_sent);
    if (write->head.reads || write->write.body_bytes == 0)
        hash_text(hash, write->write.query_hash);
    hash_final(hash, repeat->sent);
}

static const char *digest_of(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->hash == NULL)
        return repeat->digest;
    choose_digest(write);
    if (repeat->by == BY_VALUES) { /* the body was only hashed for give_up_values */
        hash_free(repeat->hash);
        repeat->hash = hash_new();
        hash_columns(repeat->hash, write);
    }
    if (repeat->by == BY_BODY || repeat->by == BY_VIEWS || write->condition ||
        write->overwrite.value)
        hash_text(repeat->hash, write->write.query_hash);
    for (size_t i = 0; repeat->has_token && write->head.reads && i < write->write.n_parts; i++)
        hash_text(repeat->hash, write->write.parts[i].partition_id);
    const json_t *pieces = write->forward ? forward_pieces(write->forward) : NULL;
    if (repeat->has_token && write->head.reads && pieces)
        hash_pieces(repeat->hash, pieces);
    /* A query has no body, so its views must show what the table hides. For digest_proves_rows, they do not. */
    bool asks_views = is_null_table(write) || (hides_rows(write) && !hashes_rows(write));
    size_t n = write->head.reads && asks_views ? n_filled(write) : 1;
    for (size_t i = 0; repeat->by != BY_BODY && i < n; i++) {
        uint64_t content =
            i == 0 && repeat->by == BY_VALUES ? sum_values(repeat) : digest_content(write, i);
        hash_update(i == 0 || repeat->by == BY_VIEWS ? repeat->hash : repeat->sent_hash, &content,
                    sizeof content);
    }
    hash_final(repeat->hash, repeat->digest);
    repeat->hash = NULL;
    /* The same partitions may be on other shards, so only equal rows prove a repeat there. */
    if (repeat->has_token && write->head.reads && write->graph->tables[0].route)
        snprintf(repeat->sent, sizeof repeat->sent, "%0*llx", (int)HASH_HEX_BYTES,
                 (unsigned long long)digest_content(write, 0));
    if (repeat->sent_hash)
        end_sent_hash(write);
    return repeat->digest;
}

bool digest_proves_rows(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    if (!hashes_rows(write) || repeat->has_token || !(write->head.reads || repeat->is_computed))
        return true;
    return !hides_rows(write) && !repeat->has_stand_ins &&
           (!insert_head_has_values(&write->head) || write->write.rows == 1);
}

const char *digest_sent(const struct write_repeat *repeat)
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

bool digest_ignores_defaults(const struct write_repeat *repeat)
{
    return (repeat->by == BY_BODY || repeat->by == BY_VALUES) && !repeat->has_token;
}

/* ClickHouse compares rows only within a partition, and a default may choose another one each time. */
static void hash_partitions(struct hash *hash, const struct chxa_write *entry)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(ids, entry->parts[i].partition_id, json_true());
    hash_set(hash, ids);
}

static json_int_t name_of(struct hash *hash)
{
    char digits[HASH_HEX_BYTES + 1];
    hash_final(hash, digits);
    digits[HASH_DIGITS] = '\0';
    return strtoll(digits, NULL, 16);
}

void write_repeat_begin(struct coord_write *write, const char *token)
{
    struct hash *hash = hash_new();
    hash_text(hash, token);
    write->repeat.token_hash = (uint64_t)name_of(hash);
    write->repeat.hash = hash_new();
    hash_text(write->repeat.hash, token);
}

static uint64_t content_of(const struct chxa_part *part)
{
    return part->rows + part->content;
}

static json_int_t name_table(const struct coord_write *write, size_t i)
{
    struct hash *hash = hash_new();
    hash_table(hash, write->op.coord, &write->graph->tables[i]);
    return name_of(hash);
}

/* table: from name_table. partition: "" if the content settles it. */
static json_int_t name_part(json_int_t table, uint64_t content, const char *partition)
{
    struct hash *hash = hash_new();
    hash_update(hash, &table, sizeof table);
    hash_update(hash, &content, sizeof content);
    hash_text(hash, partition);
    return name_of(hash);
}

/* True if no part and no piece would get the token's name. */
static bool names_token_alone(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    return repeat->has_token && write->graph->tables[repeat->witness].route &&
           (repeat->witness || forward_lacks_pieces(write->forward));
}

bool digest_names_text(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    return repeat->is_literal || ch_row_count(repeat->values_read) || names_token_alone(write);
}

static json_int_t name_text(struct coord_write *write)
{
    if (write->repeat.has_token)
        return name_part(name_table(write, 0), write->repeat.token_hash, "");
    uint64_t values = write->repeat.is_literal ? 0 : sum_values(&write->repeat);
    struct hash *hash = hash_new();
    hash_table(hash, write->op.coord, &write->graph->tables[0]);
    if (!write->repeat.is_literal || write->condition || write->overwrite.value)
        hash_text(hash, write->write.query_hash);
    hash_text(hash, write->repeat.rows_sent);
    hash_update(hash, &values, sizeof values);
    hash_partitions(hash, filled_at(write, write->repeat.witness).entry);
    return name_of(hash);
}

json_t *digest_list_pieces(const struct coord_write *write, const struct chxa_write *entry)
{
    if (write->graph->tables[0].route)
        return json_incref(forward_pieces(write->forward));
    json_t *pieces = mem_made(json_array()), *ids = mem_made(json_object());
    json_int_t table = name_table(write, 0);
    bool by_blocks = hashes_rows(write) && calls_of(write) != CALLS_NEVER;
    bool is_whole = by_blocks || (hashes_rows(write) && !has_several_blocks(entry));
    uint64_t sum = 0;
    for (const struct chxa_part *part = entry->parts; part < entry->parts + entry->n_parts;
         part++) {
        sum += content_of(part);
        json_object_set_new(ids, part->partition_id, json_true());
        if (!is_whole)
            json_array_append_new(pieces, json_pack("[s, I, I]", part->partition_id, table,
                                                    (json_int_t)content_of(part)));
    }
    char *all = overwrite_ids_text(ids);
    if (is_whole && entry->n_parts)
        json_array_append_new(pieces, json_pack("[s, I, I]", all, table, (json_int_t)sum));
    if (by_blocks && entry->n_parts)
        json_array_append_new(pieces, json_pack("[s, I]", all, table));
    free(all);
    json_decref(ids);
    return pieces;
}

static void add_part_names(struct coord_write *write, json_t *names)
{
    const struct write_repeat *repeat = &write->repeat;
    const struct chxa_write *entry = &write->write;
    bool by_values = digest_ignores_defaults(repeat);
    json_int_t table = name_table(write, 0);
    if (entry->n_parts < 2 || (hashes_rows(write) && !has_several_blocks(entry))) {
        if (by_values && entry->n_parts) /* as a Distributed table names them */
            json_array_append_new(names,
                                  json_integer(name_part(table, digest_content(write, 0), "")));
        return;
    }
    for (size_t i = 0; i < (by_values ? ch_row_count(repeat->values_read) : entry->n_parts); i++) {
        uint64_t content =
            by_values ? ch_number(repeat->values_read, i, 1) : content_of(&entry->parts[i]);
        const char *partition = by_values ? entry->parts[i].partition_id : "";
        json_array_append_new(names, json_integer(name_part(table, content, partition)));
    }
}

json_t *digest_pieces_on_shards(const struct coord_write *write)
{
    json_t *all = mem_made(json_array()), *piece, *unused;
    const char *id;
    size_t i = 0;
    if (write->forward == NULL || write->repeat.witness)
        return all;
    json_array_foreach (forward_pieces(write->forward), i, piece) {
        json_t *ids = mem_made(json_object());
        if (write->repeat.has_token)
            overwrite_ids_add(ids, member_at(piece, PIECE_PARTITIONS));
        json_object_foreach (ids, id, unused)
            json_array_append_new(all, json_pack("[s, O]", id, json_array_get(piece, PIECE_TABLE)));
        if (json_object_size(ids) == 0)
            json_array_append(all, piece);
        json_decref(ids);
    }
    return all;
}

json_t *digest_name_parts(struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    const struct chxa_write *entry = filled_at(write, repeat->witness).entry;
    json_t *pieces = digest_pieces_on_shards(write);
    json_t *names = mem_made(json_array());
    for (size_t i = 0; repeat->has_token && i < entry->n_parts; i++)
        json_array_append_new(names,
                              json_integer(name_part(name_table(write, 0), repeat->token_hash,
                                                     entry->parts[i].partition_id)));
    if (repeat->witness == 0 && !repeat->has_token)
        add_part_names(write, names);
    for (size_t i = 0; i < json_array_size(pieces); i++) {
        const json_t *piece = json_array_get(pieces, i);
        json_int_t table = json_integer_value(json_array_get(piece, PIECE_TABLE));
        uint64_t content = (uint64_t)json_integer_value(json_array_get(piece, PIECE_CONTENT));
        json_array_append_new(
            names, json_integer(repeat->has_token ? name_part(table, repeat->token_hash,
                                                              member_at(piece, PIECE_PARTITIONS))
                                                  : name_part(table, content, "")));
    }
    json_decref(pieces);
    if (digest_names_text(write))
        json_array_append_new(names, json_integer(name_text(write)));
    return names;
}

/* A view's table knows the rows by their source. A Null table has no parts that would show its defaults,
 * so its view's stand in. */
json_int_t digest_name_rows(struct coord_write *write, size_t i)
{
    const char *digest = digest_of(write);
    if (i == 0 && write->write.n_parts && write->repeat.by == BY_PARTS && !write->condition &&
        !write->overwrite.value)
        return name_part(name_table(write, 0), digest_content(write, 0), "");
    struct hash *hash = hash_new();
    hash_text(hash, digest);
    bool stands_in = write->write.rows == 0 && write->repeat.by != BY_BODY;
    uint64_t content = stands_in ? digest_content(write, i) : 0;
    hash_table(hash, write->op.coord, &write->graph->tables[i]);
    hash_text(hash, i ? write->graph->tables[0].table : "");
    hash_update(hash, &content, sizeof content);
    if (digest_ignores_defaults(&write->repeat))
        hash_partitions(hash, filled_at(write, i).entry);
    return name_of(hash);
}
