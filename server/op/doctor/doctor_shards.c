/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's check of a Distributed table's shards (doctor_private.h). The node beside each
 * replica checks its local table. All are asked at once, with the login that a write would check
 * (share_access.h).
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/share_member.h"
#include "proto/member.h"
#include "views/readers/view_readers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEMBER_MS 20000u

struct round {
    const struct doctor_request *request;
    void (*done)(void *arg);
    void *arg;
    const struct view_graph *graph;
    const struct policy_files *files;
    size_t n_open; /* shards */
};

struct member {
    struct shard *shard;
    const char *address;
    char *node;      /* NULL: none was found */
    json_t *finding; /* of its table */
};

struct shard {
    struct round *round;
    const struct cluster_route *route;
    const struct cluster_shard *shard;
    bool of_view;   /* a view writes to the Distributed table, so the caller needs no grant */
    char *definers; /* as in struct coord_share */
    json_t *finding;
    struct member *members; /* one for each replica */
    size_t n_open;
};

/* Returns a shard's status, from the findings of its replicas. A shard whose replicas copy rows to
 * each other needs only one of them. */
static enum doctor_status shard_status(const struct shard *shard, struct error *error)
{
    size_t n_failed = 0, n_warned = 0;
    bool replicated = false, needs_all = true;
    for (size_t i = 0; i < shard->shard->n_replicas; i++) {
        const json_t *finding = shard->members[i].finding;
        n_failed += finding_status(finding) == DOCTOR_FAILED;
        /* A write checks the grants of every replica that is there. */
        if (json_array_size(json_object_get(finding, "grants")))
            return DOCTOR_FAILED;
        n_warned += finding_status(finding) == DOCTOR_WARNING;
        replicated |= member_true(finding, "replicated");
    }
    if (n_failed == shard->shard->n_replicas ||
        cluster_shard_needs_all(shard->route, shard->shard, replicated, &needs_all, error) ||
        (n_failed && needs_all))
        return DOCTOR_FAILED;
    return n_failed || n_warned ? DOCTOR_WARNING : DOCTOR_OK;
}

/* Appends the messages of a member's own shards that are not ok. A member's table may be a
 * Distributed one too, and then only those messages have the cause. */
static void put_causes(struct buf *text, const json_t *finding)
{
    const json_t *shard;
    size_t i;
    json_array_foreach (json_object_get(finding, "shards"), i, shard)
        if (finding_status(shard) != DOCTOR_OK)
            buf_printf(text, "\n%s", member_text(shard, "message"));
}

static void shard_end(struct shard *shard)
{
    struct error error = {0};
    struct buf text = {0};
    enum doctor_status status = shard_status(shard, &error);
    if (error.code)
        buf_puts(&text, error_message(&error));
    for (size_t i = 0; i < shard->shard->n_replicas; i++) {
        struct member *member = &shard->members[i];
        const json_t *grants = json_object_get(member->finding, "grants");
        buf_printf(&text, "%s%s.%s at %s%s%s: %s", text.len ? "\n" : "", shard->route->database,
                   shard->route->table, member->address, member->node ? ", node " : "",
                   member->node ? member->node : "", member_text(member->finding, "message"));
        put_causes(&text, member->finding);
        for (size_t j = 0; j < json_array_size(grants); j++)
            finding_grant(shard->finding, "%s", member_at(grants, j));
        json_decref(member->finding);
        free(member->node);
    }
    finding_set(shard->finding, status, "%s", buf_str(&text));
    buf_clear(&text);
    error_clear(&error);

    struct round *round = shard->round;
    free(shard->definers);
    free(shard->members);
    free(shard);
    if (--round->n_open == 0) {
        round->done(round->arg);
        free(round);
    }
}

static void member_checked(void *arg, json_t *finding)
{
    struct member *member = arg;
    const struct doctor_request *request = member->shard->round->request;
    if (strcmp(member_text(finding, "engine"), TABLE_DISTRIBUTED) == 0 && !member->shard->of_view &&
        !doctor_is_node(request) &&
        request->coord->config->shard_access != CONFIG_SHARD_ACCESS_NODE)
        finding_set(finding, DOCTOR_FAILED,
                    "it is a Distributed table itself, so chxad cannot check the user's grants "
                    "behind it: insert into it directly, or set shard_access = node");
    member->finding = finding;
    if (--member->shard->n_open == 0)
        shard_end(member->shard);
}

static void member_answered(void *arg, const struct peer_answer *answer)
{
    json_t *finding = answer->code ? finding_new("") : json_incref(answer->body);
    if (answer->code)
        finding_set(finding, DOCTOR_FAILED, "%s", error_message(answer->error));
    member_checked(arg, finding);
}

static void member_missing(void *arg, const struct ch_answer *answer)
{
    member_answered(arg, &(struct peer_answer){.code = answer->code, .error = answer->error});
}

/* Sets in request->share as whom the member's views read, as share_send of op/shards/share.c
 * does. */
static void choose_reader(const struct member *member, struct doctor_request *request)
{
    const struct shard *shard = member->shard;
    if (!request->avoids_local && member_is_local(request->coord, shard->shard, member->node))
        return;
    request->share.is_foreign =
        !policy_files_has_secret(shard->round->files, shard->route->cluster);
    request->share.user =
        request->share.is_foreign ? member_user(request->coord, shard->shard, member->node) : NULL;
}

static void ask_node(struct member *member, const struct doctor_request *request)
{
    const struct cluster_route *route = member->shard->route;
    const struct coord_share *share = &request->share;
    struct ch_params params = {0};
    char hop[16], copies[24];
    snprintf(hop, sizeof hop, "%u", request->hop);
    snprintf(copies, sizeof copies, "%zu", share->n_replicas);
    const struct ch_param own[] = {
        {"database", route->database},
        {"table", route->table},
        {"hop", hop},
        {"share_copies", copies},
        {"share_user", share->user},
        {"share_secret", share->is_foreign ? NULL : "1"},
        {"share_definers", share->definers},
        {"share_writer", share->tried_as},
    };
    ch_params_add_all(&params, own, sizeof own / sizeof *own);
    const struct peer_request asked = {
        .node = member->node,
        .method = "POST",
        .path = "/v1/doctor/table",
        .params = params.items,
        .n_params = params.n,
        .caller = request->caller,
        .timeout_ms = MEMBER_MS,
    };
    peers_ask(request->coord->peers, &asked, member_answered, member);
    ch_params_clear(&params);
}

static void ask_member(struct member *member, bool is_local)
{
    const struct cluster_route *route = member->shard->route;
    struct doctor_request request = *member->shard->round->request;
    struct coord *coord = request.coord;
    struct error error = {0};
    request.hop++;
    request.share.n_replicas = cluster_shard_n_replicas(member->shard->shard);
    request.share.definers = member->shard->definers;
    if (request.share.tried_as == NULL)
        request.share.tried_as = doctor_user(&request);
    if (member->shard->of_view || doctor_is_node(&request) ||
        (!is_local && coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE))
        request.caller = NULL;
    if (is_local) {
        request.database = route->database;
        request.table = route->table;
        request.done = member_checked;
        request.arg = member;
        member->node = mem_strdup(coord->config->node);
        choose_reader(member, &request);
        doctor_table(&request);
    } else if (peers_choose(coord->peers, &member->address, 1, &member->node, &error)) {
        ch_call_refused(coord->client, &error, member_missing, member);
    } else {
        choose_reader(member, &request);
        ask_node(member, &request);
    }
}

static json_t *ask_shard(struct round *round, size_t table, const struct cluster_shard *of)
{
    struct shard *shard = mem_alloc(sizeof *shard);
    char *name = mem_printf("shard %u", of->number);
    *shard = (struct shard){
        .round = round,
        .route = round->graph->tables[table].route,
        .shard = of,
        .of_view = table > 0,
        .definers = view_readers_definers(round->graph, table, round->request->share.definers),
        .finding = finding_new(name),
        .members = mem_array(of->n_replicas, sizeof *shard->members),
        .n_open = of->n_replicas,
    };
    free(name);
    round->n_open++;
    for (size_t i = 0; i < of->n_replicas; i++) {
        const char *address = of->replicas[i].address;
        shard->members[i] = (struct member){.shard = shard, .address = address};
        ask_member(&shard->members[i], peers_is_own(round->request->coord->peers, address));
    }
    return shard->finding;
}

bool doctor_shards(const struct doctor_request *request, const struct view_graph *graph,
                   const struct policy_files *files, json_t *shards, void (*done)(void *arg),
                   void *arg)
{
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){
        .request = request, .done = done, .arg = arg, .graph = graph, .files = files};
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct cluster_route *route = graph->tables[i].route;
        for (size_t j = 0; route && j < route->n_shards; j++)
            if (route->shards[j].weight || route->n_shards == 1) /* or else it gets no rows */
                json_array_append_new(shards, ask_shard(round, i, &route->shards[j]));
    }
    if (round->n_open)
        return true;
    free(round);
    return false;
}
