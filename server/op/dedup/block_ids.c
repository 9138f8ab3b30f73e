/* SPDX-License-Identifier: Apache-2.0
 *
 * See block_ids.h. Each question is asked only if the one before has found something:
 *
 *   the ids ──> the fate of their parts ──> after a DELETE, or for a token, the rows
 *
 * The functions stand in the reverse order of their calls.
 */
#include "op/dedup/block_ids.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "scratch/view_graph.h"
#include "staging/part_checksums.h"
#include "staging/part_files.h"
#include "tables/table_ids.h"

#include <stdlib.h>
#include <string.h>

#define ASKED_MAX      4000U /* their ids must fit into a query */
#define TOKEN_BLOCKS   256U  /* 26.7 hashes the number of the last block that it has joined */
#define CANDIDATES_MAX 9U    /* ZooKeeper lists the names of all ids for each */
#define ENDING         "%llu_%llu"

struct search {
    struct coord *coord;
    struct block_ids_question question;
    json_t *endings;    /* as keys */
    json_t *wanted;     /* as keys: the id of each part; with a token, its partition */
    json_t *candidates; /* as in struct ids_question */
    json_t *known;      /* the earlier parts, as in part_fate.h */
    bool knows_all, is_behind;
    block_ids_cb *done;
    void *arg;
};

static void search_end(struct search *search, int code, struct error *error, enum block_ids found)
{
    search->done(search->arg, code, error, found);
    json_decref(search->endings);
    json_decref(search->wanted);
    json_decref(search->candidates);
    json_decref(search->known);
    free(search);
}

/* ClickHouse knows a token even after a DELETE. */
static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct search *search = arg;
    struct error behind = {0};
    if (code || left == LEFT_ALL)
        search_end(search, code, error, search->knows_all ? IDS_ALL : IDS_SOME);
    else if (search->is_behind)
        search_end(search, error_set(&behind, CHXA_E_BUSY, "This replica may not have them yet"),
                   &behind, IDS_SOME);
    else
        search_end(search, 0, NULL,
                   left == LEFT_NONE && !search->question.token ? IDS_NONE : IDS_SOME);
    error_clear(&behind);
}

static void find_rows(struct search *search)
{
    const struct block_ids_question *question = &search->question;
    rows_left_find(search->coord, question->xid, question->database, question->table, rows_found,
                   search);
}

/* A DROP PART removes the id. So a merge hides nothing here, and FATE_UNKNOWN is as good as kept. */
static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    if (code == 0 && fate == FATE_THINNED)
        find_rows(arg);
    else if (fate == FATE_DROPPED || fate == FATE_SPLIT)
        rows_found(arg, code, error, fate == FATE_DROPPED ? LEFT_NONE : LEFT_SOME);
    else
        rows_found(arg, code, error, LEFT_ALL);
}

static void ids_found(void *arg, int code, struct error *error, json_t *ids, bool is_behind)
{
    struct search *search = arg;
    const struct block_ids_question *question = &search->question;
    json_t *matched = json_object(), *part;
    const char *id;
    json_object_foreach (ids, id, part) {
        char *partition = mem_strndup(id, strcspn(id, "_"));
        const char *key = question->token ? partition : id;
        struct part_name name;
        if (json_object_get(search->wanted, key)) {
            json_t *known = json_pack("[s, s]", partition, "");
            if (part_name_parse(json_string_value(part), false, &name))
                json_array_append_new(known, json_integer((json_int_t)name.min_block));
            json_array_append_new(search->known, known);
            json_object_set_new(matched, key, json_true());
        }
        free(partition);
    }
    search->knows_all = json_object_size(matched) == json_object_size(search->wanted);
    search->is_behind = is_behind;
    json_decref(matched);
    const struct fate_question fates = {
        .database = question->database, .table = question->table, .parts = search->known};
    if (code || json_array_size(search->known) == 0)
        search_end(search, code, error, IDS_NONE);
    else if (question->token) /* the first try may have stored only its first blocks */
        find_rows(search);
    else
        part_fate_find(search->coord->client, &fates, fate_found, search);
}

static bool hashes_blocks(const struct coord *coord)
{
    return ch_version_compare(coord->caps.version, "26.7") >= 0;
}

/* Takes the ending. */
static void add_ending(struct search *search, char *ending)
{
    json_object_set_new_nocheck(search->endings, ending, json_true());
    free(ending);
}

/* views: what the views on the way add to the text. */
static void add_token(struct search *search, const char *views)
{
    const char *source = hashes_blocks(search->coord) ? "source-id-empty:" : "";
    for (unsigned i = 0; i < TOKEN_BLOCKS && json_object_size(search->endings) < ASKED_MAX; i++) {
        char *text = mem_printf("user-token-%s:%ssource-number-%u%s", search->question.token,
                                source, i, views);
        struct city_hash hash = part_sip_hash(text, strlen(text));
        add_ending(search,
                   mem_printf(ENDING, (unsigned long long)hash.low, (unsigned long long)hash.high));
        free(text);
    }
}

static bool is_named(const struct ch_table *table, const char *database, const char *name)
{
    return strcmp(table->database, database) == 0 && strcmp(table->table, name) == 0;
}

/* Returns for each table of the graph the texts of all ways to it. A view comes after its source. */
static json_t *list_ways(const struct view_graph *graph, bool by_uuid)
{
    json_t *ways = json_pack("[[s]]", "");
    for (size_t i = 1; i < graph->n_tables; i++)
        json_array_append_new(ways, json_array());
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        char *id =
            by_uuid ? mem_strdup(view->identity) : mem_printf("%s.%s", view->database, view->name);
        json_t *behind = json_array_get(ways, view->target);
        for (size_t i = 0; i < graph->n_tables; i++) {
            if (i == view->target ||
                !is_named(&graph->tables[i], view->from_database, view->from_table))
                continue;
            const json_t *before = json_array_get(ways, i);
            for (size_t j = 0; j < json_array_size(before) && j < ASKED_MAX / TOKEN_BLOCKS; j++) {
                char *way = mem_printf("%s:view-id-%s:view-block-0", member_at(before, j), id);
                json_array_append_new(behind, json_string_nocheck(way));
                free(way);
            }
        }
        free(id);
    }
    return ways;
}

/* ClickHouse names a view by its UUID if it has that at hand. */
static void add_token_of_views(struct search *search, const struct txn_target *source)
{
    const struct view_graph *graph = source ? source->graph : NULL;
    for (int by_uuid = 0; graph && by_uuid <= 1; by_uuid++) {
        json_t *ways = list_ways(graph, by_uuid);
        for (size_t i = 1; i < graph->n_tables; i++) {
            const json_t *own = json_array_get(ways, i);
            if (is_named(&graph->tables[i], search->question.database, search->question.table))
                for (size_t j = 0; j < json_array_size(own); j++)
                    add_token(search, member_at(own, j));
        }
        json_decref(ways);
    }
}

static void add_part(struct search *search, const struct chxa_part *part)
{
    if (search->question.token) {
        json_object_set_new(search->wanted, part->partition_id, json_true());
        return;
    }
    unsigned long long low = part->block_id_low, high = part->block_id_high;
    char *id = mem_printf("%s_" ENDING, part->partition_id, low, high);
    json_object_set_new(search->wanted, id, json_true());
    if (json_object_size(search->endings) < ASKED_MAX)
        add_ending(search, mem_printf(ENDING, low, high));
    free(id);
}

/* Returns the ids that ClickHouse could give these parts, or NULL if they are many or unknown. Each block
 * makes at least one part, so a token's blocks have the first n_parts endings. */
static json_t *list_candidates(const struct search *search, size_t n_parts)
{
    const struct block_ids_question *question = &search->question;
    if (question->source || question->is_async || hashes_blocks(search->coord) ||
        ch_version_compare(search->coord->caps.version, "25.8") < 0 ||
        json_object_size(search->wanted) * (question->token ? n_parts : 1) > CANDIDATES_MAX)
        return NULL;
    if (question->token == NULL)
        return json_incref(search->wanted);
    json_t *ids = mem_made(json_object()), *unused;
    const char *partition, *ending;
    size_t block = 0;
    json_object_foreach (search->endings, ending, unused) {
        if (block++ == n_parts)
            break;
        json_object_foreach (search->wanted, partition, unused) {
            char *id = mem_printf("%s_%s", partition, ending);
            json_object_set_new(ids, id, json_true());
            free(id);
        }
    }
    return ids;
}

/* Before 26.7, a replicated table has other ids for asynchronous INSERTs, with the token as it is. */
static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct search *search = arg;
    struct coord *coord = search->coord;
    struct txn *txn = txn_find(coord, search->question.xid);
    if (code || txn == NULL) {
        search_end(search, code, error, IDS_NONE);
        return;
    }
    struct ids_question question = {.table = table,
                                    .endings = search->endings,
                                    .folder =
                                        hashes_blocks(coord) ? "deduplication_hashes" : "blocks",
                                    .window = search->question.window};
    const struct chxa_target target = {.database = table->database, .table = table->table};
    size_t n_parts = 0;
    struct chxa_part *parts = record_parts(&txn->record, &target, &n_parts);
    for (size_t i = 0; i < n_parts; i++)
        add_part(search, &parts[i]);
    free(parts);
    if (search->question.source) {
        add_token_of_views(search, txn_find_target(txn, search->question.source));
    } else if (search->question.token && search->question.is_async && table->replicated &&
               !hashes_blocks(coord)) {
        question.folder = "async_blocks";
        add_ending(search, mem_strdup(search->question.token));
    } else if (search->question.token) {
        add_token(search, "");
    }
    question.candidates = search->candidates = list_candidates(search, n_parts);
    table_ids_find(coord->client, &coord->caps, &question, ids_found, search);
}

void block_ids_find(struct coord *coord, const struct block_ids_question *question,
                    block_ids_cb *done, void *arg)
{
    if (question->token == NULL && hashes_blocks(coord)) {
        done(arg, 0, NULL, IDS_NONE);
        return;
    }
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.coord = coord,
                              .question = *question,
                              .endings = json_object(),
                              .wanted = json_object(),
                              .known = json_array(),
                              .done = done,
                              .arg = arg};
    /* The write has just loaded the table, and the commit will check it. So no sign is needed. */
    const struct ch_table_wanted wanted = {question->database, question->table, NULL, search};
    table_cache_request(coord->tables, &coord->caps, &(struct table_request){.ask = TABLE_KNOWN},
                        &wanted, 1, table_loaded);
}
