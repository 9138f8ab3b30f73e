/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes tell each other of sessions. See session.h.
 */
#include "op/session/session_state.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/shards/peers.h"

#include <stdlib.h>
#include <string.h>

/* ---- the node that has the statement ---- */

struct round {
    size_t n_waiting;
    struct error refusal; /* the first */
    bool *missed;         /* or NULL */
    sql_told_cb *done;
    void *arg;
};

static void answered(void *arg, const struct peer_answer *answer)
{
    struct round *round = arg;
    if (round == NULL)
        return;
    bool is_missed = answer->code && answer->code != CHXA_E_WRONG_STATE;
    if (is_missed && round->missed && !answer->is_away) /* that one asks for the sessions itself */
        *round->missed = true;
    if (is_missed)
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

bool elsewhere_is_peer(const struct coord *coord, const struct store_node *node)
{
    return node->live && strcmp(node->name, coord->config->node) != 0;
}

/* Sends the news to one node. round: NULL if nothing waits for the answer. */
static void tell_node(struct coord *coord, const char *node, const struct sql_news *news,
                      struct round *round)
{
    struct ch_params params = {0};
    ch_params_add(&params, "event", news->event);
    ch_params_add(&params, "key", news->key);
    ch_params_add(&params, "node", news->node);
    ch_params_add(&params, "token", news->token);
    ch_params_add(&params, "login", news->login);
    ch_params_add(&params, "address", news->address);
    const struct peer_request request = {.node = node,
                                         .method = "POST",
                                         .path = "/v1/sessions/news",
                                         .params = params.items,
                                         .n_params = params.n,
                                         .timeout_ms = ELSEWHERE_TIMEOUT_MS};
    /* A node that is frozen or out of reach must not delay every BEGIN. */
    bool may_miss = round && round->missed && news->may_be_missed;
    if (may_miss && peers_is_doubted(coord->peers, node)) {
        *round->missed = true;
        round = NULL;
    }
    if (round)
        round->n_waiting++;
    peers_ask(coord->peers, &request, answered, round);
    ch_params_clear(&params);
}

bool elsewhere_tell(struct coord *coord, const struct sql_news *news, size_t n_news,
                    bool *ret_missed, sql_told_cb *done, void *arg)
{
    if (coord->halted)
        return true;
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){.missed = ret_missed, .done = done, .arg = arg};
    size_t n_nodes;
    const struct store_node *nodes = store_directory(coord->store, &n_nodes);
    for (size_t i = 0; i < n_nodes; i++)
        for (size_t j = 0; j < n_news && elsewhere_is_peer(coord, &nodes[i]); j++)
            tell_node(coord, nodes[i].name, &news[j], done ? round : NULL);
    if (round->n_waiting)
        return false;
    free(round);
    return true;
}

bool sql_news_tell(struct coord *coord, const struct sql_news *news, sql_told_cb *done, void *arg)
{
    return !coord->config->forward || coord->not_ready ||
           elsewhere_tell(coord, news, 1, NULL, done, arg);
}

/* ---- the others ---- */

/* Notes that a session has gone on at another node, and rolls back here if an INSERT has relied on
 * the session alone. */
static void note_move(struct coord *coord, const char *key)
{
    struct binding *binding = binding_find(coord->sessions, key);
    if (binding == NULL)
        return;
    binding->has_moved = true;
    if (binding->has_unnamed)
        binding_abort(coord, binding, "its session got a BEGIN or a ROLLBACK at another node");
}

/* Notes that another node has bound the session. */
static void note_begin(struct coord *coord, const struct sql_news *news)
{
    struct binding *binding = binding_find(coord->sessions, news->key);
    if (binding && binding->state == SQL_COMMITTED) /* the next COMMIT is no repeat */
        binding->has_moved = true;
    strays_note(coord->sessions, news);
}

/* Rolls back the session's transaction, because one of its INSERTs went to another node. */
static void note_stray(struct coord *coord, const char *key)
{
    struct binding *binding = binding_find(coord->sessions, key);
    if (binding)
        binding_abort(coord, binding,
                      "an INSERT of its session went to another node. " SQL_STRAY_ADVICE);
}

int sql_news_take(struct coord *coord, const struct sql_news *news, struct error *error)
{
    const char *event = news->event ? news->event : "";
    bool has_client = news->login && news->address;
    if (strcmp(event, SQL_NEWS_MOVED) == 0 && news->key)
        note_move(coord, news->key);
    else if (strcmp(event, SQL_NEWS_BOUND) == 0 && news->key && news->node && news->token)
        note_begin(coord, news);
    else if (strcmp(event, SQL_NEWS_FREED) == 0 && news->key)
        strays_forget(coord->sessions, news);
    else if (strcmp(event, SQL_NEWS_STRAY) == 0 && news->key)
        note_stray(coord, news->key);
    else if (strcmp(event, SQL_NEWS_BEGIN) == 0 && has_client)
        sql_orphans_free_refused(coord, news->login, news->address);
    else if (strcmp(event, SQL_NEWS_INSERT) == 0 && has_client)
        return sql_orphans_check(coord, news->login, news->address, 0, error);
    else
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "event must be moved, freed or stray with a key, bound with a key, a node "
                         "and a token, or begin or insert with a login and an address");
    return 0;
}
