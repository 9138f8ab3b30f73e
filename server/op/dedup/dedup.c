/* SPDX-License-Identifier: Apache-2.0
 *
 * See dedup.h. A note is {"db.table": {"identity": …, "path": …, "views": how many,
 * "blocks": {"partition id": number}}}.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/dedup/filled_tables.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/txn/coordinator.h"
#include "op/txn/uncombined.h"
#include "op/write/write_settings.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define LISTED_PARTS_MAX 500U /* they must fit into a meta */

/* ---- the caller's settings ---- */

struct scoping {
    struct dedup_insert insert;
    dedup_scope_cb *done;
    void *arg;
};

static bool has_value(const struct dedup_insert *insert, const struct caller_profile *profile,
                      const char *name, const char *values)
{
    const char *value = insert->setting(insert->arg, name);
    if (value == NULL)
        value = ch_params_find(profile->deduplication.items, profile->deduplication.n, name);
    return value && chxa_has_word(values, value, strncasecmp);
}

/* True if the statement is a single SELECT with ORDER BY ALL. */
static bool is_sorted(const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    bool sorts = false;
    int depth = 0;
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
        if (depth == 0 && token_is_word(&lexer, &token, "UNION"))
            return false;
        if (depth == 0 && token_is_word(&lexer, &token, "ORDER")) {
            insert_lexer_next(&lexer);
            const struct token key = insert_lexer_peek(&lexer);
            sorts = token_is_word(&lexer, &key, "ALL");
        }
    }
    return sorts;
}

static bool deduplicates(const struct dedup_insert *insert, const struct caller_profile *profile)
{
    bool selects = insert->head->source == INSERT_SELECT;
    if (selects && has_value(insert, profile, "deduplicate_insert_select", "disable"))
        return false;
    if (selects && insert->text && !is_sorted(insert->text) &&
        has_value(insert, profile, "deduplicate_insert_select", "enable_when_possible"))
        return false;
    if (has_value(insert, profile, "deduplicate_insert", "enable disable"))
        return has_value(insert, profile, "deduplicate_insert", "enable");
    /* On servers without deduplicate_insert, insert_deduplicate rules asynchronous INSERTs too. But
     * it compares whole flushes, and a client that does not wait gets its equal INSERTs into one. */
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    bool is_queued = !selects && has_value(insert, profile, "async_insert", "1 true");
    if (is_queued && (token == NULL || *token == '\0') &&
        has_value(insert, profile, "wait_for_async_insert", "0 false") &&
        !has_value(insert, profile, "async_insert_deduplicate", "1 true"))
        return false;
    bool is_async =
        is_queued && has_value(insert, profile, "deduplicate_insert", "backward_compatible_choice");
    return has_value(insert, profile, is_async ? "async_insert_deduplicate" : "insert_deduplicate",
                     "1 true");
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    static const char views[] = "deduplicate_blocks_in_dependent_materialized_views";
    struct scoping *scoping = arg;
    enum dedup_scope scope = DEDUP_NOWHERE;
    if (code == 0 && deduplicates(&scoping->insert, profile))
        scope =
            has_value(&scoping->insert, profile, views, "1 true") ? DEDUP_VIEWS_TOO : DEDUP_TABLE;
    bool is_async = code == 0 && scoping->insert.head->source != INSERT_SELECT &&
                    has_value(&scoping->insert, profile, "async_insert", "1 true") &&
                    has_value(&scoping->insert, profile, "async_insert_deduplicate", "1 true");
    scoping->done(scoping->arg, code, error, scope, is_async);
    free(scoping);
}

void dedup_find_scope(struct coord *coord, const struct dedup_insert *insert, dedup_scope_cb *done,
                      void *arg)
{
    const struct write_insert write = {
        .head = insert->head, .settings = insert->settings, .n_settings = insert->n_settings};
    struct caller_profile_key key;
    struct scoping *scoping = mem_alloc(sizeof *scoping);
    *scoping = (struct scoping){*insert, done, arg};
    write_settings_key(&write, insert->caller, &key);
    const struct caller_profile *profile =
        caller_profile_get(coord->profiles, &key, profile_told, scoping);
    if (profile)
        profile_told(scoping, 0, NULL, profile);
}

/* ---- the note ---- */

struct noting {
    struct filled_tables tables;
    dedup_note_cb *done;
    void *arg;
};

static void noting_end(struct noting *noting, int code, struct error *error)
{
    noting->done(noting->arg, code, error, noting->tables.note);
    filled_tables_clear(&noting->tables);
    free(noting);
}

static void note_table(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct noting *noting = arg;
    struct filled_tables *tables = &noting->tables;
    if (code) {
        noting_end(noting, code, error);
        return;
    }
    json_t *blocks = json_object();
    for (size_t i = 0; i < window->n_partitions; i++)
        json_object_set_new(blocks, window->partitions[i].id,
                            json_integer((json_int_t)window->partitions[i].last_block));
    json_object_set_new(tables->note, tables->filled[tables->at++].key,
                        json_pack("{s:s?, s:s, s:I, s:o}", "identity", window->identity, "path",
                                  window->path, "views", (json_int_t)window->n_views, "blocks",
                                  blocks));
    if (!filled_tables_load(tables, note_table))
        noting_end(noting, 0, NULL);
}

void dedup_note(struct coord *coord, const struct chxa_record *record, dedup_note_cb *done,
                void *arg)
{
    struct noting *noting = mem_alloc(sizeof *noting);
    *noting = (struct noting){{.coord = coord, .note = json_object()}, done, arg};
    filled_tables_list(&noting->tables, record);
    if (!filled_tables_load(&noting->tables, note_table))
        noting_end(noting, 0, NULL);
}

/* {"db.table": the parts of a struct fate_question} */
json_t *dedup_list_parts(const struct chxa_record *record)
{
    json_t *tables = json_object();
    size_t n = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        char *key = filled_tables_key(write);
        if (json_object_get(tables, key) == NULL)
            json_object_set_new(tables, key, json_array());
        json_t *parts = json_object_get(tables, key);
        n += write->n_parts;
        if (n > LISTED_PARTS_MAX)
            json_array_clear(parts);
        for (size_t j = 0; n <= LISTED_PARTS_MAX && j < write->n_parts; j++) {
            const struct chxa_part *part = &write->parts[j];
            char *identity =
                mem_printf("%0*llx", (int)CHXA_IDENTITY_DIGITS, (unsigned long long)part->identity);
            json_array_append_new(parts, json_pack("[s, s]", part->partition_id, identity));
            free(identity);
        }
        free(key);
    }
    return tables;
}

/* ---- what a table remembers ---- */

struct judging {
    struct filled_tables tables;
    enum dedup_scope scope;
    json_t *parts;
    json_t *emptied; /* see list_emptied */
    const char *repeat;
    bool is_ours; /* this node and replica have got the commit */
    bool has_window;
    bool has_new_view;            /* the current table */
    bool may_lag;                 /* the current table's replica */
    enum dedup_verdict by_blocks; /* of the current table */
    enum dedup_verdict verdict;   /* of all tables so far */
    dedup_verdict_cb *done;
    void *arg;
};

static const struct window_partition *partition_in(const struct table_window *window,
                                                   const char *id)
{
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, id) == 0)
            return &window->partitions[i];
    return NULL;
}

/* noted: the partition's number in the note, or NULL. */
static enum dedup_verdict judge_partition(const struct table_window *window, const char *id,
                                          const json_t *noted, uint64_t committed_s)
{
    const struct window_partition *partition = partition_in(window, id);
    if (partition == NULL)
        return DEDUP_STORES;
    bool is_replicated = chxa_has_prefix(window->engine, "Replicated");
    bool has_old_part = partition->oldest_s <= committed_s;
    if (noted == NULL)
        return has_old_part ? DEDUP_DROPS : DEDUP_UNKNOWN;
    uint64_t block = (uint64_t)json_integer_value(noted);
    if (partition->first_block > block ||
        table_window_has_passed(window, partition, block, committed_s))
        return DEDUP_STORES;
    /* After a restart, a plain table may give out the numbers of dropped blocks again. */
    return is_replicated || has_old_part || window->started_s <= committed_s ? DEDUP_DROPS
                                                                             : DEDUP_UNKNOWN;
}

/* False if the table does not deduplicate this INSERT, or is not the one that got its rows. */
static bool may_remember(const struct judging *judging, const struct table_window *window)
{
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const json_t *noted = filled_tables_noted(&judging->tables);
    const char *identity = json_string_value(json_object_get(noted, "identity"));
    const char *path = json_string_value(json_object_get(noted, "path"));
    return window->blocks && (!filled->by_view || judging->scope == DEDUP_VIEWS_TOO) &&
           (path == NULL || strcmp(path, window->path) == 0) &&
           (!judging->is_ours || identity == NULL || strcmp(identity, window->identity) == 0);
}

static enum dedup_verdict judge_table(const struct judging *judging,
                                      const struct table_window *window)
{
    const struct chxa_record *record = &judging->tables.record;
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const json_t *noted = filled_tables_noted(&judging->tables);
    if (!may_remember(judging, window))
        return DEDUP_STORES;
    if (!judging->is_ours && !chxa_has_prefix(window->engine, "Replicated"))
        return DEDUP_UNKNOWN;
    enum dedup_verdict verdict = DEDUP_UNKNOWN;
    for (size_t i = 0; i < filled->n_partitions; i++) {
        const char *id = filled->partitions[i];
        enum dedup_verdict own =
            judge_partition(window, id, json_object_get(json_object_get(noted, "blocks"), id),
                            (uint64_t)record->changed_ms / 1000);
        if (own == DEDUP_STORES && judging->may_lag)
            return DEDUP_LAGS;
        if (i > 0 && own != verdict)
            return DEDUP_UNKNOWN; /* ClickHouse would store a part of the rows */
        verdict = own;
    }
    return verdict;
}

static void judging_end(struct judging *judging, int code, struct error *error)
{
    const struct filled *first = judging->tables.filled;
    judging->done(judging->arg, code, error, judging->verdict,
                  first->n_partitions && strcmp(first->partitions[0], "all") == 0,
                  judging->has_window);
    filled_tables_clear(&judging->tables);
    json_decref(judging->parts);
    json_decref(judging->emptied);
    free(judging);
}

static table_window_cb window_read;

/* Rows that a merge has cancelled count too: a TRUNCATE after that merge leaves no trace. */
static bool has_lost_rows(const struct judging *judging, const struct table_window *window)
{
    const char *id;
    json_t *block;
    if (!judging->is_ours && *window->path == '\0')
        return false;
    json_object_foreach (json_object_get(filled_tables_noted(&judging->tables), "blocks"), id,
                         block) {
        const struct window_partition *partition = partition_in(window, id);
        if (partition == NULL || partition->first_block > (uint64_t)json_integer_value(block))
            return true;
    }
    return false;
}

static bool has_new_view(const struct filled_tables *tables, const struct table_window *window)
{
    const json_t *n_views = json_object_get(filled_tables_noted(tables), "views");
    return n_views && window->n_views > (uint64_t)json_integer_value(n_views);
}

/* Views that deduplicate by themselves would take the repeat where they lack its rows. */
static void view_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct judging *judging = arg;
    if (code == 0 && has_new_view(&judging->tables, window))
        judging->verdict = DEDUP_UNKNOWN;
    else if (code == 0 && has_lost_rows(judging, window))
        judging->verdict = !judging->is_ours && window->queued ? DEDUP_LAGS : DEDUP_UNKNOWN;
    judging->tables.at++;
    if (code || judging->verdict != DEDUP_DROPS || !filled_tables_load(&judging->tables, view_read))
        judging_end(judging, code, error);
}

/* If the first table drops the rows, the views behind it do not get them. */
static void table_judged(struct judging *judging, enum dedup_verdict verdict)
{
    struct filled_tables *tables = &judging->tables;
    judging->verdict = tables->at == 0 || verdict == judging->verdict ? verdict : DEDUP_UNKNOWN;
    bool is_source = !tables->filled[tables->at++].by_view;
    bool asks_views = judging->verdict == DEDUP_DROPS && judging->scope == DEDUP_VIEWS_TOO;
    if (asks_views && judging->has_new_view) {
        judging->verdict = DEDUP_UNKNOWN;
        judging_end(judging, 0, NULL);
    } else if (is_source && judging->verdict != DEDUP_STORES) {
        if (!asks_views || !filled_tables_load(tables, view_read))
            judging_end(judging, 0, NULL);
    } else if (!filled_tables_load(tables, window_read)) {
        judging_end(judging, 0, NULL);
    }
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct judging *judging = arg;
    if (code)
        judging_end(judging, code, error);
    else if (left == LEFT_ALL)
        table_judged(judging, judging->by_blocks);
    else
        table_judged(judging, left == LEFT_NONE ? DEDUP_STORES : DEDUP_UNKNOWN);
}

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct judging *judging = arg;
    if (code) {
        judging_end(judging, code, error);
    } else if (fate == FATE_KEPT) {
        table_judged(judging, judging->by_blocks);
    } else if (judging->may_lag) {
        table_judged(judging, DEDUP_LAGS);
    } else if (fate == FATE_THINNED) {
        const struct filled *filled = &judging->tables.filled[judging->tables.at];
        rows_left_find(judging->tables.coord, judging->repeat, filled->database, filled->table,
                       rows_found, judging);
    } else {
        table_judged(judging, fate == FATE_DROPPED ? DEDUP_STORES : DEDUP_UNKNOWN);
    }
}

static void emptied_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    if (code)
        judging_end(arg, code, error);
    else
        table_judged(arg, fate == FATE_DROPPED ? DEDUP_STORES : DEDUP_UNKNOWN);
}

/* Lists the noted blocks that no rows are left of, if a merge may have done that. Unlike after a drop,
 * ClickHouse then still knows their INSERT. Returns false if there is none. */
static bool list_emptied(struct judging *judging, const struct table_window *window)
{
    const char *id;
    json_t *block;
    if (!may_remember(judging, window) || !uncombined_engine_cancels(window->engine))
        return false;
    json_decref(judging->emptied);
    judging->emptied = json_array();
    json_object_foreach (json_object_get(filled_tables_noted(&judging->tables), "blocks"), id,
                         block) {
        const struct window_partition *partition = partition_in(window, id);
        if (partition == NULL || partition->first_block > (uint64_t)json_integer_value(block))
            json_array_append_new(judging->emptied, json_pack("[s, s, O]", id, "", block));
    }
    return json_array_size(judging->emptied) != 0;
}

/* One server may have several replicas of a table, each under its own name. */
static bool is_other_replica(const struct filled_tables *tables, const struct table_window *window)
{
    const struct filled *filled = &tables->filled[tables->at];
    const char *identity =
        json_string_value(json_object_get(filled_tables_noted(tables), "identity"));
    return filled->has_other_name && *window->path && identity && window->identity &&
           strcmp(identity, window->identity) != 0;
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct judging *judging = arg;
    const struct filled_tables *tables = &judging->tables;
    if (code) {
        judging_end(judging, code, error);
        return;
    }
    judging->has_new_view = has_new_view(tables, window);
    judging->has_window |= window->blocks != 0;
    judging->is_ours &= !is_other_replica(tables, window);
    judging->may_lag = !judging->is_ours && window->queued;
    enum dedup_verdict verdict = judge_table(judging, window);
    const struct filled *filled = &tables->filled[tables->at];
    if (verdict == DEDUP_STORES && list_emptied(judging, window)) {
        const struct fate_question question = {filled->database, filled->table, judging->emptied,
                                               .may_cancel = true};
        part_fate_find(tables->coord->client, &question, emptied_found, judging);
        return;
    }
    if (verdict == DEDUP_STORES || verdict == DEDUP_LAGS || judging->parts == NULL) {
        table_judged(judging, verdict);
        return;
    }
    const struct fate_question question = {
        .database = filled->database,
        .table = filled->table,
        .parts = json_object_get(judging->parts, filled->key),
        .blocks = json_object_get(filled_tables_noted(tables), "blocks"),
        .since_s = (uint64_t)tables->record.created_ms / 1000,
        .has_marks = *window->path != '\0',
        .may_cancel = uncombined_engine_cancels(window->engine),
    };
    /* Without a note, the parts tell more than their times. */
    judging->by_blocks = question.blocks ? verdict : DEDUP_DROPS;
    part_fate_find(tables->coord->client, &question, fate_found, judging);
}

void dedup_judge(struct coord *coord, const struct dedup_question *question, dedup_verdict_cb *done,
                 void *arg)
{
    const struct chxa_record *record = question->record;
    struct judging *judging = mem_alloc(sizeof *judging);
    *judging = (struct judging){
        .tables = {.coord = coord, .note = json_incref(question->note)},
        .scope = question->scope,
        .parts = json_incref(question->parts),
        .repeat = question->repeat,
        .is_ours = strcmp(record->owner, coord->config->node) == 0,
        .verdict = record->total_rows ? DEDUP_UNKNOWN : DEDUP_STORES,
        .done = done,
        .arg = arg,
    };
    filled_tables_list(&judging->tables, record);
    if (question->table && judging->tables.n_filled) {
        struct filled *first = judging->tables.filled;
        first->has_other_name = strcmp(first->database, question->database) != 0 ||
                                strcmp(first->table, question->table) != 0;
        mem_replace(&first->database, question->database);
        mem_replace(&first->table, question->table);
    }
    if (!filled_tables_load(&judging->tables,
                            window_read)) /* it had no rows, or all went to other shards */
        judging_end(judging, 0, NULL);
}
