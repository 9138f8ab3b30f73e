/* SPDX-License-Identifier: Apache-2.0
 *
 * See implicit_token.h. A note is {"db.table": {"identity": …, "blocks": {"partition id": number}}}.
 */
#include "api/implicit_token.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/record_summary.h"
#include "op/write/write_settings.h"
#include "sql/sql.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* What a table would do with the repeat. */
enum verdict { VERDICT_DROPS, VERDICT_STORES, VERDICT_LAGS, VERDICT_UNKNOWN };

/* A table that a committed transaction has filled. */
struct filled {
    char *database, *table;
    bool by_view;
    char **partitions; /* none: the record does not list them */
    size_t n_partitions;
};

/* Goes through those tables. */
struct walk {
    struct api_call *call;
    struct chxa_record record; /* without its writes */
    struct filled *filled;
    size_t n_filled, at;
    json_t *note;
};

struct search {
    struct walk walk;
    const struct write_params *params;
    struct implicit_token *token;
    const char *query_xid;
    bool views_deduplicate;
    bool is_plain;        /* the target keeps its rows itself */
    bool has_verdict;     /* of the first table */
    enum verdict verdict; /* of all so far */
    access_cb *done;
    void *arg;
};

/* ---- the tables of a transaction ---- */

static const char *note_xid(const struct chxa_record *record, char xid[CHXA_XID_BYTES_MAX + 1])
{
    snprintf(xid, CHXA_XID_BYTES_MAX + 1, "%.200s:%lld", record->xid,
             (long long)record->created_ms);
    return xid;
}

static char *note_key(const struct filled *filled)
{
    struct buf key = {0};
    sql_table(&key, filled->database, filled->table);
    return buf_take(&key);
}

static void add_partition(struct filled *filled, const char *id)
{
    for (size_t i = 0; i < filled->n_partitions; i++)
        if (strcmp(filled->partitions[i], id) == 0)
            return;
    filled->partitions = mem_grow(filled->partitions, filled->n_partitions, sizeof(char *));
    filled->partitions[filled->n_partitions++] = mem_strdup(id);
}

static void walk_begin(struct walk *walk, const struct chxa_record *record)
{
    chxa_record_copy(record, &walk->record);
    walk->filled = mem_array(record->n_writes + 1, sizeof *walk->filled);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_write_part_count(write) == 0)
            continue;
        struct filled *filled = &walk->filled[walk->n_filled++];
        filled->database = mem_strdup(write->target.database);
        filled->table = mem_strdup(write->target.table);
        filled->by_view = write->view != NULL;
        for (size_t j = 0; j < write->n_parts; j++)
            add_partition(filled, write->parts[j].partition_id);
        json_t *listed = write->listed_parts ? chxa_summary_show_parts(write->listed_parts) : NULL;
        for (size_t j = 0; j < json_array_size(listed); j++)
            add_partition(filled, json_string_value(
                                      json_object_get(json_array_get(listed, j), "partition_id")));
        json_decref(listed);
    }
}

/* Loads the window of the table walk->at. False if there is none. */
static bool walk_on(struct walk *walk, table_window_cb *done)
{
    const struct api *api = walk->call->api;
    if (walk->at == walk->n_filled)
        return false;
    const struct filled *filled = &walk->filled[walk->at];
    table_window_load(api->clickhouse, coord_caps(api->coord), filled->database, filled->table,
                      (const char *const *)filled->partitions, filled->n_partitions,
                      api->config->clickhouse_timeout_ms, done, walk);
    return true;
}

static void walk_clear(struct walk *walk)
{
    for (size_t i = 0; i < walk->n_filled; i++) {
        free(walk->filled[i].database);
        free(walk->filled[i].table);
        mem_free_texts(walk->filled[i].partitions, walk->filled[i].n_partitions);
    }
    free(walk->filled);
    chxa_record_clear(&walk->record);
    json_decref(walk->note);
}

/* ---- the note ---- */

struct noting {
    struct walk walk;
    char xid[CHXA_XID_BYTES_MAX + 1];
    void (*done)(void *arg);
    void *arg;
};

static void noting_end(struct noting *noting, int code, const struct error *error)
{
    if (code)
        log_warn("cannot note the blocks of a deduplication token", "xid=%s error=\"%s\"",
                 noting->xid, error_message(error));
    noting->done(noting->arg);
    walk_clear(&noting->walk);
    free(noting);
}

static void note_committed(void *arg, const struct coord_reply *reply)
{
    noting_end(arg, reply->code, reply->error);
}

static void note_begun(void *arg, const struct coord_reply *reply)
{
    struct noting *noting = arg;
    const struct api_call *call = noting->walk.call;
    if (reply->code)
        noting_end(noting, reply->code, reply->error);
    else
        coord_finish(call->api->coord, call->caller, noting->xid, TXN_COMMIT, NULL, NULL,
                     call->api->config->wait_ms_default, note_committed, noting);
}

static void note_table(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct noting *noting = arg;
    struct walk *walk = &noting->walk;
    if (code) {
        noting_end(noting, code, error);
        return;
    }
    json_t *blocks = json_object();
    for (size_t i = 0; i < window->n_partitions; i++)
        json_object_set_new(blocks, window->partitions[i].id,
                            json_integer((json_int_t)window->partitions[i].last_block));
    char *key = note_key(&walk->filled[walk->at++]);
    json_object_set_new(walk->note, key,
                        json_pack("{s:s?, s:o}", "identity", window->identity, "blocks", blocks));
    free(key);
    if (walk_on(walk, note_table))
        return;
    char *meta = mem_made(json_dumps(walk->note, JSON_COMPACT));
    coord_begin(walk->call->api->coord, noting->xid,
                &(struct coord_begin){.caller = walk->call->caller, .meta = meta, .copies = 1},
                note_begun, noting);
    free(meta);
}

void implicit_token_note(struct api_call *call, const struct chxa_record *record,
                         void (*done)(void *arg), void *arg)
{
    struct noting *noting = mem_alloc(sizeof *noting);
    *noting =
        (struct noting){.walk = {.call = call, .note = json_object()}, .done = done, .arg = arg};
    note_xid(record, noting->xid);
    walk_begin(&noting->walk, record);
    if (!walk_on(&noting->walk, note_table))
        noting_end(noting, 0, NULL);
}

/* ---- what a table remembers ---- */

/* noted: the partition's number in the note, or NULL. */
static enum verdict judge_partition(const struct table_window *window, const char *id,
                                    const json_t *noted, uint64_t committed_s)
{
    const struct window_partition *partition = NULL;
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, id) == 0)
            partition = &window->partitions[i];
    if (partition == NULL)
        return VERDICT_STORES;
    bool is_replicated = chxa_has_prefix(window->engine, "Replicated");
    bool has_old_part = partition->oldest_s <= committed_s;
    if (noted == NULL)
        return has_old_part ? VERDICT_DROPS : VERDICT_UNKNOWN;
    uint64_t block = (uint64_t)json_integer_value(noted);
    /* A replicated table numbers the blocks of each partition. */
    uint64_t last = is_replicated ? partition->last_block : window->last_block;
    if (partition->first_block > block || (last > block && last - block >= window->blocks) ||
        (is_replicated && last > block && partition->newest_s > committed_s + window->seconds))
        return VERDICT_STORES;
    /* After a restart, a plain table may give out the numbers of dropped blocks again. */
    return is_replicated || has_old_part || window->started_s <= committed_s ? VERDICT_DROPS
                                                                             : VERDICT_UNKNOWN;
}

static enum verdict judge_table(const struct search *search, const struct table_window *window)
{
    const struct chxa_record *record = &search->walk.record;
    const struct filled *filled = &search->walk.filled[search->walk.at];
    bool is_ours = strcmp(record->owner, search->walk.call->api->config->node) == 0;
    char *key = note_key(filled);
    const json_t *noted = json_object_get(search->walk.note, key);
    const char *identity = json_string_value(json_object_get(noted, "identity"));
    free(key);
    if (window->blocks == 0 || (filled->by_view && !search->views_deduplicate) ||
        (is_ours && identity && strcmp(identity, window->identity) != 0))
        return VERDICT_STORES;
    if (!is_ours && !chxa_has_prefix(window->engine, "Replicated"))
        return VERDICT_UNKNOWN;
    enum verdict verdict = VERDICT_UNKNOWN;
    for (size_t i = 0; i < filled->n_partitions; i++) {
        const char *id = filled->partitions[i];
        enum verdict own =
            judge_partition(window, id, json_object_get(json_object_get(noted, "blocks"), id),
                            (uint64_t)record->changed_ms / 1000);
        if (own == VERDICT_STORES && !is_ours && window->queued)
            return VERDICT_LAGS;
        if (i > 0 && own != verdict)
            return VERDICT_UNKNOWN; /* ClickHouse would store a part of the rows */
        verdict = own;
    }
    return verdict;
}

/* ---- the search ---- */

static void search_end(struct search *search, int code, const struct error *cause)
{
    struct error error = {0};
    if (code)
        error_set(&error, code, "%s", error_message(cause));
    search->done(search->arg, code, &error);
    error_clear(&error);
    walk_clear(&search->walk);
    free(search);
}

static void forgotten(void *arg, const struct coord_reply *reply)
{
    search_end(arg, reply->code == CHXA_E_TXN_NOT_FOUND ? 0 : reply->code, reply->error);
}

/* Another repeat may have taken the old transaction's place meanwhile. */
static void read_again(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    if (reply->code == 0 && reply->record->created_ms == search->walk.record.created_ms)
        coord_forget(search->walk.call->api->coord, NULL, search->token->xid, forgotten, search);
    else
        forgotten(search, reply);
}

static bool is_unpartitioned(const struct filled *filled)
{
    return strcmp(filled->partitions[0], "all") == 0;
}

static void judged(struct search *search)
{
    const struct chxa_record *record = &search->walk.record;
    struct error error = {0};
    if (!search->has_verdict) /* it had no rows, or all went to other shards */
        search->verdict = record->total_rows ? VERDICT_UNKNOWN : VERDICT_STORES;
    switch (search->verdict) {
    case VERDICT_STORES:
        coord_get(search->walk.call->api->coord, search->token->xid, read_again, search);
        return;
    case VERDICT_DROPS:
        search->token->drops_any = search->is_plain && is_unpartitioned(&search->walk.filled[0]);
        break;
    case VERDICT_LAGS:
        error_set(&error, CHXA_E_BUSY,
                  "an INSERT with this " INSERT_TOKEN " was committed at node %s, and this replica "
                  "may not have its rows yet: try again",
                  record->owner);
        break;
    case VERDICT_UNKNOWN:
        error_set(&error, CHXA_E_WRITE_ID_REUSED,
                  "an INSERT with this " INSERT_TOKEN " was committed before (transaction %s), and "
                  "chxad cannot tell whether ClickHouse would drop all of this one; nothing of it "
                  "was inserted. If it is no repeat, give it another token",
                  record->xid);
        break;
    }
    search_end(search, error.code, &error);
    error_clear(&error);
}

/* If the first table drops the rows, the views behind it do not get them. */
static void table_judged(void *arg, int code, struct error *error,
                         const struct table_window *window)
{
    struct search *search = arg;
    if (code) {
        search_end(search, code, error);
        return;
    }
    enum verdict verdict = judge_table(search, window);
    bool is_source = !search->walk.filled[search->walk.at++].by_view;
    search->verdict =
        !search->has_verdict || verdict == search->verdict ? verdict : VERDICT_UNKNOWN;
    search->has_verdict = true;
    if ((is_source && search->verdict != VERDICT_STORES) || !walk_on(&search->walk, table_judged))
        judged(search);
}

static void note_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        search_end(search, reply->code, reply->error);
        return;
    }
    if (reply->code == 0 && reply->record->meta)
        search->walk.note = json_loads(reply->record->meta, 0, NULL);
    if (!walk_on(&search->walk, table_judged))
        judged(search);
}

static void earlier_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct chxa_record *record = reply->record;
    const char *meta = search->token->meta;
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (reply->code || record->state != CHXA_COMMITTED ||
        (meta && record->meta && strcmp(meta, record->meta) == 0)) { /* the same query id */
        forgotten(search, reply);
        return;
    }
    walk_begin(&search->walk, record);
    coord_get(search->walk.call->api->coord, note_xid(record, xid), note_read, search);
}

static const char *database_of(const struct search *search)
{
    const struct write_params *params = search->params;
    if (params->head.database)
        return params->head.database;
    return params->database ? params->database
                            : coord_caps(search->walk.call->api->coord)->default_database;
}

static void target_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    const struct api_call *call = search->walk.call;
    search->is_plain = window->engine && strstr(window->engine, "MergeTree");
    if (code || window->engine == NULL ||
        (search->is_plain && !window->blocks && !window->n_views)) {
        search_end(search, code, error);
        return;
    }
    bool is_shared = chxa_has_prefix(window->engine, "Replicated") ||
                     strcmp(window->engine, TABLE_DISTRIBUTED) == 0;
    char digest[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, is_shared ? "" : call->api->config->node);
    hash_text(hash, database_of(search));
    hash_text(hash, search->params->head.table);
    hash_text(hash, write_params_setting(search->params, call, INSERT_TOKEN));
    hash_final(hash, digest);
    snprintf(search->token->xid, sizeof search->token->xid, "token:%s", digest);
    if (search->query_xid)
        search->token->meta = mem_printf("\"%s\"", search->query_xid);
    coord_get(call->api->coord, search->token->xid, earlier_read, search);
}

static void read_target(struct search *search)
{
    const struct api *api = search->walk.call->api;
    table_window_load(api->clickhouse, coord_caps(api->coord), database_of(search),
                      search->params->head.table, NULL, 0, api->config->clickhouse_timeout_ms,
                      target_read, search);
}

/* A query id that is known decides alone. */
static void query_id_read(void *arg, const struct coord_reply *reply)
{
    if (reply->code == CHXA_E_TXN_NOT_FOUND)
        read_target(arg);
    else
        search_end(arg, reply->code, reply->error);
}

/* ---- the caller's settings ---- */

static bool has_value(const struct search *search, const struct caller_profile *profile,
                      const char *name, const char *values)
{
    const char *value = write_params_setting(search->params, search->walk.call, name);
    for (size_t i = 0; value == NULL && i < profile->n_deduplication; i++)
        if (strcmp(profile->deduplication[i].name, name) == 0)
            value = profile->deduplication[i].value;
    return value && chxa_has_word(values, value, strncasecmp);
}

static bool deduplicates(const struct search *search, const struct caller_profile *profile)
{
    bool selects = search->params->head.source == INSERT_SELECT;
    if (selects && has_value(search, profile, "deduplicate_insert_select", "disable"))
        return false;
    if (has_value(search, profile, "deduplicate_insert", "enable disable"))
        return has_value(search, profile, "deduplicate_insert", "enable");
    /* On servers without deduplicate_insert, insert_deduplicate rules asynchronous INSERTs too. */
    bool is_async = !selects && has_value(search, profile, "async_insert", "1 true") &&
                    has_value(search, profile, "deduplicate_insert", "backward_compatible_choice");
    return has_value(search, profile, is_async ? "async_insert_deduplicate" : "insert_deduplicate",
                     "1 true");
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct search *search = arg;
    if (code || !deduplicates(search, profile)) {
        search_end(search, code, error);
        return;
    }
    search->views_deduplicate =
        has_value(search, profile, "deduplicate_blocks_in_dependent_materialized_views", "1 true");
    if (search->query_xid)
        coord_get(search->walk.call->api->coord, search->query_xid, query_id_read, search);
    else
        read_target(search);
}

bool implicit_token_find(struct api_call *call, const struct write_params *params,
                         const char *query_xid, struct implicit_token *ret_token, access_cb *done,
                         void *arg)
{
    const char *token = write_params_setting(params, call, INSERT_TOKEN);
    if (!params->is_parsed || token == NULL || *token == '\0')
        return true;
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.walk = {.call = call},
                              .params = params,
                              .token = ret_token,
                              .query_xid = query_xid,
                              .done = done,
                              .arg = arg};
    const struct write_insert insert = {
        .head = &params->head, .settings = params->settings, .n_settings = params->n_settings};
    struct caller_profile_key key;
    write_settings_key(&insert, call->caller, &key);
    const struct caller_profile *profile =
        caller_profile_get(coord_profiles(call->api->coord), &key, profile_told, search);
    if (profile)
        profile_told(search, 0, NULL, profile);
    return false;
}
