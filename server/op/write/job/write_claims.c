/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_claims.h. The names of parts and tokens are stored data: 0.9.0 has made the same.
 */
#include "op/write/job/write_claims.h"

#include "base/mem.h"
#include "op/txn/txn_claims.h"
#include "proto/member.h"
#include "sql/table_engine.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t NAME_DIGITS = 15; /* of a digest, which fit a JSON integer */

/* Any fixed key: equal fingerprints alone never make us drop rows of another transaction. */
#define SENT_KEY "9e3779b97f4a7c15f39cc0605cedc834"

/* A part that the INSERT has made in the copy of its own table. */
struct write_block {
    char *partition;
    uint64_t content;  /* its rows, and a hash of their values */
    uint64_t files;    /* a hash of the names of the files that have those */
    uint64_t identity; /* 0 in a substitute */
    json_t *ids;       /* an array; NULL: the scratch table keeps none */
};

/* ---- which table would know the rows ---- */

/* Judges by the table's definition alone. A Distributed table does not show that of its shards. */
static bool may_deduplicate(const struct coord_write *write, const struct ch_table *table)
{
    uint64_t window = table->replicated || write->op.coord->caps.has_plain_window;
    if (table->n_disks == 0)
        return table->route != nullptr;
    table_engine_number(table->engine_plain,
                        table->replicated ? "replicated_deduplication_window" : TABLE_PLAIN_WINDOW,
                        &window);
    return window != 0;
}

static bool any_may_deduplicate(const struct coord_write *write, bool views_too)
{
    for (size_t i = 0; i < (views_too ? write->graph->n_tables : 1); i++)
        if (may_deduplicate(write, &write->graph->tables[i]))
            return true;
    return false;
}

bool write_claims_apply(const struct coord_write *write, enum dedup_scope scope)
{
    return scope != DEDUP_NOWHERE && any_may_deduplicate(write, scope == DEDUP_VIEWS_TOO);
}

bool write_claims_are_needed(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    const struct chxa_record *record = &write->op.txn->record;
    if (write->share.hop)
        return txn_claims_are_needed(record, false) || txn_claims_may_name_root(record);
    /* A write id is no reason to overlook the token of an implicit transaction. */
    bool heeds_token = repeat->token && chxa_has_prefix(record->xid, INSERT_XID_PREFIX);
    return txn_claims_are_needed(record, repeat->has_write_id && !heeds_token);
}

bool write_may_repeat(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    bool is_compared = write->share.hop ? write->share.wants_claims
                                        : repeat->insert && (!repeat->has_write_id ||
                                                             write_claims_are_needed(write));
    return is_compared && write->verb == HEAD_INSERT && any_may_deduplicate(write, true);
}

/* ---- the step "scope" ---- */

static enum scratch_use choose_use(const struct coord_write *write)
{
    const struct ch_caps *caps = &write->op.coord->caps;
    const struct ch_table *table = &write->graph->tables[0];
    bool may_keep_ids = caps->logs_ids && !table->old_syntax;
    if (table->route)
        return SCRATCH_PLAIN;
    if (write->repeat.token)
        return may_keep_ids && may_deduplicate(write, table) && write_claims_are_needed(write)
                   ? SCRATCH_IDS
                   : SCRATCH_PLAIN;
    if (may_keep_ids && caps->hashes_rows)
        return SCRATCH_IDS;
    return table->n_disks ? SCRATCH_PLAIN : SCRATCH_PARTS;
}

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        enum dedup_queue queue)
{
    struct coord_write *write = arg;
    struct write_repeat *repeat = &write->repeat;
    bool views_too = scope == DEDUP_VIEWS_TOO;
    if (code == 0 && write_claims_apply(write, scope)) {
        repeat->scope = scope;
        repeat->queue = queue;
        repeat->use = choose_use(write);
        if (write->forward && write->graph->tables[0].route)
            forward_want_claims(write->forward, repeat->token, views_too);
    }
    op_next_or_end(&write->op, code, error);
}

void write_scope(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const char *views = ch_params_find(write->settings.items, write->settings.n, INSERT_VIEWS_TOO);
    if (!write_may_repeat(write))
        op_next(op);
    else if (write->share.hop) /* its root has found the scope */
        scope_found(write, 0, nullptr, views && *views == '1' ? DEDUP_VIEWS_TOO : DEDUP_TABLE,
                    DEDUP_UNQUEUED);
    else
        dedup_find_scope(op->coord, write->repeat.insert, scope_found, write);
}

static bool has_defaults(const struct ch_table *table)
{
    return strstr(table->schema, "\"DEFAULT") || strstr(table->schema, "\"MATERIALIZED");
}

enum scratch_use write_claims_of_inbox(const struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    if (write->inbox->is_full)
        return repeat->use;
    const struct ch_table *table = &write->graph->tables[0];
    const struct inbox_columns *listed = &write->inbox->listed;
    bool may_run_on_shards =
        table->route && write->head.source == INSERT_SELECT && listed->n < table->n_columns;
    bool needs_ids = repeat->scope != DEDUP_NOWHERE && write->op.coord->caps.hashes_rows &&
                     !repeat->token && has_defaults(table) &&
                     (listed->is_widened || may_run_on_shards);
    return needs_ids ? SCRATCH_IDS : SCRATCH_PLAIN;
}

/* ---- the request ---- */

/* True if other rows can get the same name: ClickHouse compares the parts, which do not show all values. */
static bool hides_rows(const struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    return (write->op.coord->caps.hashes_parts || table->old_syntax) && !table->route &&
           ((table->n_disks && strcmp(table->engine, "MergeTree") != 0) ||
            strstr(table->schema, "\"EPHEMERAL"));
}

void write_repeat_put(struct coord_write *write, const void *data, size_t len)
{
    struct write_repeat *repeat = &write->repeat;
    if (write->graph && write->write.body_bytes == 0 && repeat->body == nullptr &&
        write_may_repeat(write) && (repeat->token || hides_rows(write)))
        repeat->body = hash_new_fingerprint(SENT_KEY);
    if (repeat->body)
        hash_update(repeat->body, data, len);
}

static int64_t name_of(struct hash *hash)
{
    char digits[HASH_HEX_BYTES + 1];
    hash_final(hash, digits);
    digits[NAME_DIGITS] = '\0';
    return strtoll(digits, nullptr, 16);
}

/* Returns a fingerprint of the statement and its body. */
static int64_t name_request(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->body)
        hash_final(repeat->body, repeat->body_digest);
    repeat->body = nullptr;
    struct hash *hash = hash_new();
    hash_text(hash, write->write.query_hash);
    hash_text(hash, repeat->body_digest);
    return name_of(hash);
}

void write_claims_ask_ids(const struct coord_write *write, const struct scratch *scratch,
                          struct ch_params *settings)
{
    /* The scope has judged the client's statement. Ours must make ids in any case. */
    static const struct ch_param on[] = {
        {"insert_deduplicate", "1"},
        {"deduplicate_insert", "enable"},
        {"deduplicate_insert_select", "enable_even_for_bad_queries"}};
    if (!scratch->keeps_ids)
        return;
    assert(scratch->ids == nullptr); /* or it could drop these rows */
    for (size_t i = 0; i < settings->n; i++) {
        const char *value = ch_params_find(on, sizeof on / sizeof *on, settings->items[i].name);
        if (value) {
            mem_free_text(settings->items[i].value);
            settings->items[i].value = mem_strdup(value);
        }
    }
    ch_params_add(settings, INSERT_TOKEN, write->repeat.token ? write->repeat.token : "");
}

/* ---- the blocks ---- */

int write_claims_note(struct coord_write *write, const struct part_entry *found,
                      const struct chxa_part *part, struct error *error)
{
    struct write_repeat *repeat = &write->repeat;
    const char *path = write->scratch->paths[found->disk];
    struct write_block block = {.identity = part ? part->identity : 0};
    uint64_t rows = part ? part->rows : 0;
    if (repeat->scope == DEDUP_NOWHERE)
        return 0;
    if ((part == nullptr && part_count_rows(path, found->name, &rows, error)) ||
        part_read_content(path, found->name, &block.content, &block.files, error))
        return error->code;
    block.content += rows;
    block.partition = mem_strdup(part ? part->partition_id : "");
    block.ids = json_incref(json_object_get(write->scratch->ids, found->name));
    repeat->blocks = mem_grow(repeat->blocks, repeat->n_blocks, sizeof *repeat->blocks);
    repeat->blocks[repeat->n_blocks++] = block;
    return 0;
}

void write_repeat_clear(struct write_repeat *repeat)
{
    for (size_t i = 0; i < repeat->n_blocks; i++) {
        free(repeat->blocks[i].partition);
        json_decref(repeat->blocks[i].ids);
    }
    free(repeat->blocks);
    free(repeat->token);
    hash_free(repeat->body);
    claims_clear(&repeat->claims);
}

/* ---- names ---- */

static int64_t name_text(const char *text)
{
    struct hash *hash = hash_new();
    hash_text(hash, text);
    return name_of(hash);
}

/* Returns a name for the graph's table that is the same after a RENAME, and at every replica. A view's table
 * tells the sources of its blocks apart. */
static int64_t name_table(const struct coord_write *write, size_t i)
{
    const struct ch_table *table = &write->graph->tables[i];
    struct hash *hash = hash_new();
    const char *uuid = table->route ? "" : table->structure->uuid;
    if (*table->path_hash || uuid[strspn(uuid, "0-")]) {
        hash_text(hash, *table->path_hash ? table->path_hash : uuid);
    } else {
        hash_text(hash, table->database);
        hash_text(hash, table->table);
    }
    hash_text(hash, table->replicated || table->route ? "" : write->op.coord->config->node);
    if (i) {
        hash_text(hash, write->graph->tables[0].database);
        hash_text(hash, write->graph->tables[0].table);
    }
    return name_of(hash);
}

static int64_t name_block(int64_t table, uint64_t number, const char *text)
{
    struct hash *hash = hash_new();
    hash_update(hash, &table, sizeof table);
    hash_update(hash, &number, sizeof number);
    hash_text(hash, text);
    return name_of(hash);
}

static uint64_t sum_names(const struct claims *claims)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < claims->n; i++)
        sum += (uint64_t)claims->items[i].name;
    return sum;
}

int64_t write_claims_token_key(struct coord_write *write)
{
    /* The same query may fill other partitions or shards, which do not know the token. */
    uint64_t places = write->head.reads ? sum_names(&write->repeat.claims) : 0;
    return name_block(name_request(write), places, write->repeat.token);
}

/* ---- the claims ---- */

constexpr size_t HEX_BYTES = sizeof "0123456789abcdef";

static const char *hex(uint64_t number, char ret_text[static HEX_BYTES])
{
    snprintf(ret_text, HEX_BYTES, "%0*llx", (int)CHXA_IDENTITY_DIGITS, (unsigned long long)number);
    return ret_text;
}

/* ClickHouse knows a token in each partition, for each block that had rows there. */
static void claim_token(struct coord_write *write, size_t at, struct claim claim)
{
    struct write_repeat *repeat = &write->repeat;
    const struct chxa_write *entry = filled_at(write, at).entry;
    int64_t table = name_table(write, at), token = name_text(repeat->token);
    json_t *counts = mem_made(json_object());
    char identity[HEX_BYTES];
    claim.n_blocks = entry->n_parts;
    for (; claim.block < entry->n_parts; claim.block++) {
        const struct chxa_part *part = &entry->parts[claim.block];
        int64_t n_before = member_number(counts, part->partition_id);
        json_object_set_new(counts, part->partition_id, json_integer(n_before + 1));
        claim.name = name_block(table, (uint64_t)(token + n_before), part->partition_id);
        claim.partition = part->partition_id;
        claim.identity = hex(part->identity, identity);
        /* Of two ids, the last is in the folder that a direct INSERT is looked for in. */
        const json_t *ids = at ? nullptr : repeat->blocks[claim.block].ids;
        claim.id = member_at(ids, json_array_size(ids) - 1);
        claims_add(&repeat->claims, &claim);
    }
    json_decref(counts);
}

/* Claims each block of the write's own table, by its ids or else by its part. */
static void claim_blocks(struct coord_write *write, size_t at, struct claim claim)
{
    struct write_repeat *repeat = &write->repeat;
    int64_t table = name_table(write, at);
    char identity[HEX_BYTES], files[HEX_BYTES];
    claim.n_blocks = repeat->n_blocks;
    claim.has_defaults =
        claim.by_view || (repeat->use == SCRATCH_IDS && has_defaults(write->graph->tables));
    for (; claim.block < repeat->n_blocks; claim.block++) {
        const struct write_block *block = &repeat->blocks[claim.block];
        claim.partition = claim.by_view ? "" : block->partition;
        claim.identity = claim.by_view ? "" : hex(block->identity, identity);
        for (size_t i = 0; i < json_array_size(block->ids); i++) {
            claim.id = member_at(block->ids, i);
            claim.name = name_block(table, 0, claim.id);
            claims_add(&repeat->claims, &claim);
        }
        if (block->ids == nullptr) {
            claim.id = hex(block->files, files);
            claim.name = name_block(table, block->content, "");
            claims_add(&repeat->claims, &claim);
        }
    }
}

/* A Distributed table may get other tables behind it, and keep its name. */
static uint64_t name_route(const struct cluster_route *route)
{
    struct hash *hash = hash_new();
    hash_text(hash, route->cluster);
    hash_text(hash, route->database);
    hash_text(hash, route->table);
    return (uint64_t)name_of(hash);
}

/* Adds one claim that stands for the whole INSERT. Those of its shards then only get others refused. */
static void claim_whole(struct coord_write *write, size_t at, struct claim claim, uint64_t number)
{
    struct claims *claims = &write->repeat.claims;
    const struct cluster_route *route = write->graph->tables[at].route;
    char id[HEX_BYTES];
    claim.name = name_block(name_table(write, at), number, "");
    claim.n_blocks = 1;
    claim.id = route ? hex(name_route(route), id) : "";
    const char *proof = claims_add(claims, &claim)->proof;
    for (struct claim *other = claims->items; at == 0 && other < claims->items + claims->n - 1;
         other++) {
        other->block = 0;
        other->n_blocks = 1;
        other->proof = proof;
        other->is_sure = false;
    }
}

/* Adds the ids of a plain inbox, which can only get an INSERT refused: see write_claims_of_inbox. */
static void claim_inbox(struct coord_write *write, size_t at, struct claim claim)
{
    int64_t table = name_table(write, at);
    const char *part;
    json_t *ids;
    claim.n_blocks = write->repeat.claims.items[0].n_blocks;
    claim.is_sure = false;
    claim.has_defaults = true;
    json_object_foreach (write->inbox->table->ids, part, ids) {
        for (size_t i = 0; i < json_array_size(ids); i++) {
            claim.name = name_block(table, 1, member_at(ids, i));
            claims_add(&write->repeat.claims, &claim);
        }
    }
}

/* Returns a number for the tables that views have filled; 0 if there are none. */
static uint64_t name_views(struct coord_write *write)
{
    uint64_t sum = 0;
    for (size_t i = 1; i < n_filled(write); i++)
        sum += filled_at(write, i).entry->rows ? (uint64_t)name_text(write->graph->tables[i].table)
                                               : 0;
    return sum;
}

/* The same for the views on its shards. It does not depend on which of them have got rows. */
static uint64_t name_views_of_shares(const struct chxa_shares *shares)
{
    json_t *tables = mem_made(json_object()), *partitions;
    const char *table;
    uint64_t sum = 0;
    for (const struct chxa_share *it = shares->items; it < shares->items + shares->n; it++) {
        json_object_foreach (it->views, table, partitions)
            if (json_string_length(partitions))
                json_object_set_new(tables, table, json_true());
        if (it->rows == 0 && it->table && it->partitions && *it->partitions)
            json_object_set_new(tables, it->table, json_true());
    }
    json_object_foreach (tables, table, partitions)
        sum += (uint64_t)name_text(table);
    json_decref(tables);
    return sum;
}

/* Makes the claims for the graph's table `at`. There are none if its shards do not deduplicate. */
static void claim_rows(struct coord_write *write, size_t at, struct claim claim)
{
    struct write_repeat *repeat = &write->repeat;
    bool is_outbox = write->graph->tables[0].route != nullptr;
    char proof[HEX_BYTES];
    if (is_outbox && !claim.by_view &&
        !forward_take_claims(write->forward, &claim, &repeat->claims))
        return;
    /* Behind a view, or by rand(), the token of other rows may reach places that do not know it. */
    int64_t request = repeat->token ? write_claims_token_key(write) : 0;
    if (repeat->token && (claim.on_shards || claim.by_view))
        claim.proof = hex((uint64_t)request + name_views_of_shares(&write->write.sent), proof);
    /* The root does not see the views of a share, so it would overlook a new one. */
    uint64_t views = write->share.hop && repeat->token == nullptr ? name_views(write) : 0;
    if (repeat->token == nullptr && hides_rows(write)) {
        claim.proof = hex((uint64_t)name_request(write) + views, proof);
        claim.is_sure &= !write->head.reads;
    } else if (views) {
        claim.proof = hex(views, proof);
    }
    if (repeat->token && claim.on_shards)
        claim_whole(write, at, claim,
                    (uint64_t)(claim.by_view ? name_text(repeat->token) : request));
    else if (repeat->token)
        claim_token(write, at, claim);
    else if (!is_outbox)
        claim_blocks(write, at, claim);
    else if (claim.by_view)
        claim_whole(write, at, claim, forward_content(write->forward));
    if (repeat->claims.n && write->inbox && write->inbox->table && write->inbox->table->ids)
        claim_inbox(write, at, claim);
}

/* True if ClickHouse may store a repeat in the graph's table `at`, or behind it, because no table on the way
 * deduplicates. from: the first view that can read it. */
static bool lets_repeat_in(struct coord_write *write, size_t at, size_t from)
{
    const struct view_graph *graph = write->graph;
    const struct ch_table *table = &graph->tables[at];
    if (may_deduplicate(write, table) && (!table->route || at == 0 || write->repeat.token))
        return false;
    bool lets = filled_at(write, at).entry->rows != 0;
    for (size_t i = from; !lets && i < graph->n_views; i++)
        lets = strcmp(graph->views[i].from_database, table->database) == 0 &&
               strcmp(graph->views[i].from_table, table->table) == 0 &&
               lets_repeat_in(write, graph->views[i].target, i + 1);
    return lets;
}

/* The views of a table that drops a block get none of it. Otherwise each of their tables decides by itself. */
void write_claims_make(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    bool views_too = repeat->scope == DEDUP_VIEWS_TOO;
    bool is_sure = (repeat->token || repeat->queue != DEDUP_BY_FLUSH) &&
                   !(views_too && lets_repeat_in(write, 0, 0));
    claims_clear(&repeat->claims);
    for (size_t i = 0; i < (views_too ? n_filled(write) : 1); i++) {
        const struct filled filled = filled_at(write, i);
        const struct cluster_route *route = filled.table->route;
        const struct claim claim = {
            .database = route ? route->database : filled.table->database,
            .table = route ? route->table : filled.table->table,
            .write_id = write->write_id,
            .is_sure = is_sure && (route == nullptr || i == 0 || repeat->token),
            .has_token = repeat->token != nullptr,
            .on_shards = route != nullptr,
            .by_view = i != 0,
            .views_too = views_too,
        };
        if (repeat->claims.n == 0)
            repeat->witness = i;
        if (filled.entry->rows && may_deduplicate(write, filled.table))
            claim_rows(write, i, claim);
        if (i == 0 && repeat->claims.n)
            return;
        is_sure &= filled.entry->rows == 0;
    }
}
