/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_replay.h.
 */
#include "op/write/write_replay.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/write/write_private.h"
#include "proto/member.h"
#include "scratch/outbox.h"
#include "sql/walk.h"
#include "tables/schema/table_convert.h"
#include "views/readers/view_definer.h"

#include <stdlib.h>
#include <string.h>

/* Each transaction stores one for each view, and only a few are ever compared. */
constexpr int DIGEST_BYTES = 12;

/* True for a token of the view's COMMENT, or of the parentheses that ClickHouse then puts around the SELECT. */
static bool is_of_comment(const struct walk *walk, const struct view *view)
{
    struct insert_lexer ahead = walk->lexer;
    if (walk_is_at(walk, ")"))
        return walk->depth == 1 && walk->token.begin > view->select &&
               walk_is_before(walk, "COMMENT");
    return walk->depth == 0 &&
           ((walk->token.kind == TOKEN_STRING && walk_is_behind(walk, "COMMENT")) ||
            (walk_is_at(walk, "COMMENT") && insert_lexer_next(&ahead).kind == TOKEN_STRING) ||
            (walk_is_at(walk, "(") && walk->token.begin == view->select));
}

/* A view with the same text and the same table makes the same rows, whatever its name and its comment. */
static void digest_text(const struct view_graph *graph, const struct view *view,
                        char ret_hex[HASH_HEX_BYTES + 1])
{
    constexpr size_t name_tokens = 6; /* CREATE MATERIALIZED VIEW database.name */
    const char *uuid = graph->tables[view->target].structure->uuid;
    struct hash *hash = hash_new();
    struct walk walk = walk_of(view->definition);
    for (size_t i = 0; walk_next(&walk); i++)
        if ((i >= name_tokens || view->is_alias) && !is_of_comment(&walk, view)) {
            char *token =
                mem_strndup(view->definition + walk.token.begin, walk.token.end - walk.token.begin);
            hash_text(hash, token);
            free(token);
        }
    hash_text(hash, walk.token.kind == TOKEN_END ? "" : view->definition);
    hash_text(hash, *uuid ? uuid : view->identity);
    hash_final(hash, ret_hex);
}

/* Returns the view's digest, malloc'd. Equal views are numbered, because each of them adds its rows. */
static char *digest_view(const struct view_graph *graph, const struct view *view)
{
    char own[HASH_HEX_BYTES + 1], other[HASH_HEX_BYTES + 1];
    size_t number = 0;
    digest_text(graph, view, own);
    for (const struct view *earlier = graph->views; earlier < view; earlier++)
        if (earlier->target == view->target) {
            digest_text(graph, earlier, other);
            number += strcmp(own, other) == 0;
        }
    return mem_printf("%.*s%zu", DIGEST_BYTES, own, number);
}

static void add_views(json_t *replay, const struct view_graph *graph)
{
    json_t *digests = member_object(replay, "views");
    for (size_t i = 0; i < graph->n_views; i++) {
        char *digest = digest_view(graph, &graph->views[i]);
        json_object_set_new(digests, digest, json_true());
        free(digest);
    }
}

json_t *write_replay_views(const struct chxa_record *record, const struct chxa_target *source)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->target.views && entry->replay && target_equal(&entry->target, source)) {
            json_t *replay = json_loads(entry->replay, 0, nullptr);
            json_t *views = json_incref(json_object_get(replay, "views"));
            json_decref(replay);
            return views;
        }
    }
    return nullptr;
}

bool write_replay_has_view(const json_t *views, const struct view_graph *graph,
                           const struct view *view)
{
    char *digest = digest_view(graph, view);
    bool has = json_object_get(views, digest) != nullptr;
    free(digest);
    return has;
}

/* Adds a setting of the writer, if it matters. False if it cannot be repeated: a filter may be one that
 * the node has made of a row policy. */
static bool add_setting(json_t *replay, const char *name, const char *value)
{
    return !view_definer_may_change_rows(name) ||
           (strcmp(name, "additional_table_filters") != 0 &&
            json_object_set_new(member_object(replay, "settings"), name, json_string(value)) == 0);
}

static bool add_settings(json_t *replay, const struct coord_write *write)
{
    const struct ch_params *planned = &write->plan.settings;
    bool are_added = true;
    for (size_t i = 0; i < write->settings.n; i++) {
        const struct ch_param *setting = &write->settings.items[i];
        if (!ch_params_find(planned->items, planned->n, setting->name))
            are_added &= add_setting(replay, setting->name, setting->value);
    }
    for (size_t i = 0; i < write->head.n_settings; i++) {
        const struct insert_setting *setting = &write->head.settings[i];
        if (!setting->is_local)
            are_added &= add_setting(replay, setting->name, setting->value);
    }
    return are_added;
}

char *write_replay_describe(const struct coord_write *write)
{
    const struct coord_share *share = &write->share;
    if (write->skip_views || share->replayed || share->writer == NULL || outbox_in(write->graph) ||
        !table_keeps_rows_as_sent(&write->graph->tables[0]))
        return NULL;
    json_t *replay = json_loads(share->writer, 0, NULL);
    json_object_set_new(replay, "cluster_user", json_string(share->user));
    json_object_set_new(replay, "definers", json_string(share->definers));
    if (share->is_foreign)
        json_object_set_new(replay, "is_foreign", json_true());
    if (share->n_replicas)
        json_object_set_new(replay, "n_replicas", json_integer((json_int_t)share->n_replicas));
    if (write->asks_committed)
        json_object_set_new(replay, "committed_reads", json_true());
    if (write->write.target.views)
        add_views(replay, write->graph);
    char *text = replay && add_settings(replay, write) ? json_dumps(replay, JSON_COMPACT) : NULL;
    json_decref(replay);
    return text;
}

json_t *write_replay_apply(const struct chxa_write *entry, const json_t *tables,
                           struct coord_write_params *params, struct ch_params *settings)
{
    json_t *replay = json_loads(entry->replay, 0, NULL);
    json_t *own = json_object_get(replay, "settings");
    for (void *at = json_object_iter(own); at; at = json_object_iter_next(own, at))
        ch_params_add(settings, json_object_iter_key(at),
                      json_string_value(json_object_iter_value(at)));
    params->skip_views = false;
    params->committed_reads = member_true(replay, "committed_reads");
    params->share = (struct coord_share){
        .replayed = tables,
        .writer = entry->replay,
        .user = json_string_value(json_object_get(replay, "cluster_user")),
        .definers = json_string_value(json_object_get(replay, "definers")),
        .is_foreign = member_true(replay, "is_foreign"),
        .n_replicas = (size_t)member_number(replay, "n_replicas"),
    };
    return replay;
}
