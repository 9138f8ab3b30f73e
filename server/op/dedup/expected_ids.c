/* SPDX-License-Identifier: Apache-2.0
 *
 * See expected_ids.h.
 */
#include "op/dedup/expected_ids.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "staging/part_checksums.h"
#include "views/view_graph.h"

#include <stdlib.h>
#include <string.h>

#define TOKEN_BLOCKS   256U /* 26.7 hashes the number of the last block that it has joined */
#define CANDIDATES_MAX 9U   /* for each candidate, ZooKeeper lists the names of all ids */
#define ENDING         "%llu_%llu"

struct builder {
    const struct coord *coord;
    struct block_ids_question question;
    json_t *wanted, *endings;
};

/* True if this ClickHouse hashes each block as it was sent, and not the parts that it makes. */
static bool hashes_sent_blocks(const struct coord *coord)
{
    return ch_version_compare(coord->caps.version, "26.7") >= 0;
}

/* Adds an ending to the set, and frees it. */
static void add_ending(struct builder *builder, char *ending)
{
    json_object_set_new_nocheck(builder->endings, ending, json_true());
    free(ending);
}

/* Adds the endings that the token gives the first blocks of an INSERT. `views` is what the views
 * before the table append to the hashed text. */
static void add_token(struct builder *builder, const char *views)
{
    const char *source = hashes_sent_blocks(builder->coord) ? "source-id-empty:" : "";
    for (unsigned i = 0; i < TOKEN_BLOCKS; i++) {
        char *text = mem_printf("user-token-%s:%ssource-number-%u%s", builder->question.token,
                                source, i, views);
        struct city_hash hash = part_sip_hash(text, strlen(text));
        add_ending(builder,
                   mem_printf(ENDING, (unsigned long long)hash.low, (unsigned long long)hash.high));
        free(text);
    }
}

static bool is_named(const struct ch_table *table, const char *database, const char *name)
{
    return strcmp(table->database, database) == 0 && strcmp(table->table, name) == 0;
}

/* Returns an array for each table of the graph: the `views` of add_token for each path to that
 * table. One pass is enough, because the graph lists a view after its source. */
static json_t *list_paths(const struct view_graph *graph, bool by_uuid)
{
    json_t *paths = json_pack("[[s]]", "");
    for (size_t i = 1; i < graph->n_tables; i++)
        json_array_append_new(paths, json_array());
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        char *id =
            by_uuid ? mem_strdup(view->identity) : mem_printf("%s.%s", view->database, view->name);
        json_t *behind = json_array_get(paths, view->target);
        for (size_t i = 0; i < graph->n_tables; i++) {
            if (i == view->target ||
                !is_named(&graph->tables[i], view->from_database, view->from_table))
                continue;
            const json_t *before = json_array_get(paths, i);
            for (size_t j = 0; j < json_array_size(before); j++) {
                char *path = mem_printf("%s:view-id-%s:view-block-0", member_at(before, j), id);
                json_array_append_new(behind, json_string_nocheck(path));
                free(path);
            }
        }
        free(id);
    }
    return paths;
}

/* Adds the token's endings for each path of views from the source to the table. It tries both the
 * views' names and their UUIDs, because ClickHouse uses the UUID only if it has that at hand. */
static void add_token_of_views(struct builder *builder, const struct txn_target *source)
{
    const struct view_graph *graph = source ? source->graph : NULL;
    for (int by_uuid = 0; graph && by_uuid <= 1; by_uuid++) {
        json_t *paths = list_paths(graph, by_uuid);
        for (size_t i = 1; i < graph->n_tables; i++) {
            const json_t *own = json_array_get(paths, i);
            if (is_named(&graph->tables[i], builder->question.database, builder->question.table))
                for (size_t j = 0; j < json_array_size(own); j++)
                    add_token(builder, member_at(own, j));
        }
        json_decref(paths);
    }
}

/* Returns the whole ids that ClickHouse could give these parts, or NULL if they are many or
 * unknown. Each block makes at least one part, so a token's blocks have the first n_parts
 * endings. */
static json_t *list_candidates(const struct builder *builder, size_t n_parts)
{
    const struct block_ids_question *question = &builder->question;
    if (question->source || question->is_async || hashes_sent_blocks(builder->coord) ||
        ch_version_compare(builder->coord->caps.version, "25.8") < 0 ||
        json_object_size(builder->wanted) * n_parts > CANDIDATES_MAX)
        return NULL;
    json_t *ids = mem_made(json_object()), *unused;
    const char *partition, *ending;
    size_t block = 0;
    json_object_foreach (builder->endings, ending, unused) {
        if (block++ == n_parts)
            break;
        json_object_foreach (builder->wanted, partition, unused) {
            char *id = mem_printf("%s_%s", partition, ending);
            json_object_set_new(ids, id, json_true());
            free(id);
        }
    }
    return ids;
}

void expected_ids_compute(struct txn *txn, const struct block_ids_question *question,
                          const struct ch_table *table, struct expected_ids *ret_ids)
{
    struct builder builder = {txn->coord, *question, json_object(), json_object()};
    bool hashes_blocks = hashes_sent_blocks(txn->coord);
    const char *folder = hashes_blocks ? "deduplication_hashes" : "blocks";
    const struct chxa_target target = {.database = table->database, .table = table->table};
    size_t n_parts = 0;
    struct chxa_part *parts = record_parts(&txn->record, &target, &n_parts);
    for (size_t i = 0; i < n_parts; i++)
        json_object_set_new(builder.wanted, parts[i].partition_id, json_true());
    free(parts);
    if (question->source) {
        add_token_of_views(&builder, txn_find_target(txn, question->source));
    } else if (question->is_async && table->replicated && !hashes_blocks) {
        /* Before 26.7, asynchronous INSERTs have their own folder, and the token is not hashed. */
        folder = "async_blocks";
        add_ending(&builder, mem_strdup(question->token));
    } else {
        add_token(&builder, "");
    }
    *ret_ids = (struct expected_ids){.wanted = builder.wanted,
                                     .endings = builder.endings,
                                     .candidates = list_candidates(&builder, n_parts),
                                     .folder = folder};
}

void expected_ids_clear(struct expected_ids *ids)
{
    json_decref(ids->wanted);
    json_decref(ids->endings);
    json_decref(ids->candidates);
}
