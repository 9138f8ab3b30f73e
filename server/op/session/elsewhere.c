/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes tell each other of sessions, with forward = true. See session.h.
 */
#include "op/session/session_state.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/shards/peers.h"

#include <stdlib.h>
#include <string.h>

/* A statement waits so long for the other nodes. */
#define TIMEOUT_MS 2000U

/* ---- the node that has the statement ---- */

struct round {
    size_t n_waiting;
    struct error refusal; /* the first */
    sql_told_cb *done;
    void *arg;
};

static void answered(void *arg, const struct peer_answer *answer)
{
    struct round *round = arg;
    if (answer->code && answer->code != CHXA_E_WRONG_STATE)
        log_warn("cannot ask a node about its sessions, so a statement goes on unchecked",
                 "error=\"%s\"", error_message(answer->error));
    else if (answer->code && round->refusal.code == 0)
        error_move(&round->refusal, answer->error);
    if (--round->n_waiting)
        return;
    round->done(round->arg, round->refusal.code ? &round->refusal : NULL);
    error_clear(&round->refusal);
    free(round);
}

bool sql_news_tell(struct coord *coord, const struct sql_news *news, sql_told_cb *done, void *arg)
{
    if (!coord->config->forward || coord->not_ready)
        return true;
    const struct ch_param params[] = {{"event", news->event},
                                      {"key", news->key ? news->key : ""},
                                      {"login", news->login ? news->login : ""},
                                      {"address", news->address ? news->address : ""}};
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){.done = done, .arg = arg};
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++) {
        if (!nodes[i].live || strcmp(nodes[i].name, coord->config->node) == 0)
            continue;
        const struct peer_request request = {.node = nodes[i].name,
                                             .method = "POST",
                                             .path = "/v1/sessions/news",
                                             .params = params,
                                             .n_params = sizeof params / sizeof *params,
                                             .timeout_ms = TIMEOUT_MS};
        round->n_waiting++;
        peers_ask(coord->peers, &request, answered, round);
    }
    if (round->n_waiting)
        return false;
    free(round);
    return true;
}

/* ---- the others ---- */

static void note_move(struct coord *coord, const char *key)
{
    struct binding *binding = binding_find(coord->sessions, key);
    if (binding == NULL)
        return;
    binding->has_moved = true;
    if (binding->has_unnamed)
        binding_abort(coord, binding, "its session got a BEGIN or a ROLLBACK at another node");
}

int sql_news_take(struct coord *coord, const struct sql_news *news, struct error *error)
{
    const char *event = news->event ? news->event : "";
    bool has_client = news->login && news->address;
    if (strcmp(event, SQL_NEWS_MOVED) == 0 && news->key)
        note_move(coord, news->key);
    else if (strcmp(event, SQL_NEWS_BEGIN) == 0 && has_client)
        sql_orphans_free_refused(coord, news->login, news->address);
    else if (strcmp(event, SQL_NEWS_INSERT) == 0 && has_client)
        return sql_orphans_check(coord, news->login, news->address, 0, error);
    else
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "event must be moved with a key, or begin or insert with a login and an "
                         "address");
    return 0;
}
