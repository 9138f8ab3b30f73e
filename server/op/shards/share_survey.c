/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_survey.h. It asks one member after the other, and changes nothing.
 */
#include "op/shards/share_survey.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/peers.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "views/view_graph.h"

#include <stdlib.h>
#include <string.h>

void survey_add(struct survey *survey, json_t *share, const struct cluster_route *route)
{
    const char *path = member_text(share, "table"), *dot = strchr(path, '.');
    if (dot == NULL || json_object_get(share, "views"))
        return;
    survey->items = mem_grow(survey->items, survey->n, sizeof *survey->items);
    survey->items[survey->n++] = (struct surveyed){
        .share = json_incref(share),
        .node = member_text(share, "node"),
        .database = route ? mem_strdup(route->database) : mem_strndup(path, (size_t)(dot - path)),
        .table = mem_strdup(route ? route->table : dot + 1),
    };
}

void survey_clear(struct survey *survey)
{
    for (size_t i = 0; i < survey->n; i++) {
        json_decref(survey->items[i].share);
        free(survey->items[i].database);
        free(survey->items[i].table);
        view_graph_release(survey->items[i].graph);
    }
    free(survey->items);
    *survey = (struct survey){0};
}

/* Passes a proxied query's rows on as if our own ClickHouse had sent them. Any failure becomes
 * NOT_READY. */
static void node_answered(void *arg, const struct peer_answer *answer)
{
    struct survey *survey = arg;
    const struct surveyed *item = &survey->items[survey->at];
    json_t *rows = answer->code ? NULL : json_object_get(answer->body, "data");
    struct error error = {0};
    if (!json_is_array(rows))
        error_set(&error, CHXA_E_NOT_READY, "node %s did not answer the query", item->node);
    survey->answered(survey->answered_arg,
                     &(struct ch_answer){.code = error.code, .error = &error, .rows = rows});
    error_clear(&error);
}

/* Runs one query of view_graph_survey on the current member's server, through its proxy unless it
 * is this node. */
static void ask_node(void *arg, const char *sql, struct ch_shape shape, ch_answer_cb *done,
                     void *done_arg)
{
    struct survey *survey = arg;
    struct coord *coord = survey->origin->txn->coord;
    char *query = mem_printf("%s%s", sql, ch_shape_format(shape));
    const struct peer_request request = {
        .node = survey->items[survey->at].node,
        .method = "GET",
        .path = "/",
        .params = &(struct ch_param){"query", query},
        .n_params = 1,
        .timeout_ms = coord->config->clickhouse_timeout_ms,
    };
    survey->answered = done;
    survey->answered_arg = done_arg;
    if (strcmp(request.node, coord->config->node) == 0)
        ch_select_tables(coord->client, shape, done, done_arg, "%s", sql);
    else
        peers_ask(coord->peers, &request, node_answered, survey);
    free(query);
}

/* Writes the tables that the views fill into the share. Which partitions they filled stays
 * unknown. */
static void note_views(json_t *share, const struct view_graph *graph)
{
    json_t *views = mem_made(json_object());
    for (size_t i = 1; i < graph->n_tables; i++) {
        char *path = mem_printf("%s.%s", graph->tables[i].database, graph->tables[i].table);
        json_object_set_new(views, path, json_string(""));
        free(path);
    }
    if (json_object_size(views)) {
        json_object_set_new(share, "format", json_integer(CHXA_SHARE_FORMAT_WITH_VIEWS));
        json_object_set(share, "views", views);
    }
    json_decref(views);
}

static view_graph_cb graph_walked;

/* Starts loading the views of the current share's table. */
static void walk_next(struct survey *survey)
{
    const struct surveyed *item = &survey->items[survey->at];
    view_graph_survey(ask_node, &survey->origin->txn->coord->caps, item->database, item->table,
                      survey->origin->skip_views, graph_walked, survey);
}

/* Keeps one member's graph, and goes on to the next. A node that does not answer only causes a
 * warning. */
static void graph_walked(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct survey *survey = arg;
    struct surveyed *item = &survey->items[survey->at++];
    item->graph = view_graph_hold(graph);
    if (code == 0)
        note_views(item->share, graph);
    else if (code == CHXA_E_NOT_READY)
        log_warn("a node of an earlier release does not show its views, so they are not checked",
                 "node=%s table=\"%s.%s\"", item->node, item->database, item->table);
    if (code && code != CHXA_E_NOT_READY)
        survey->done(survey->arg, error);
    else if (survey->at < survey->n)
        walk_next(survey);
    else
        survey->done(survey->arg, &(struct error){0});
}

bool survey_start(struct survey *survey, const struct share_origin *origin, old_members_cb *done,
                  void *arg)
{
    survey->origin = origin;
    survey->done = done;
    survey->arg = arg;
    if (survey->n)
        walk_next(survey);
    return survey->n > 0;
}
