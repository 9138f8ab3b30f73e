/* SPDX-License-Identifier: Apache-2.0
 *
 * See relay_watch.h.
 */
#include "api/relay/relay_watch.h"

#include "api/relay/relay.h"
#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"

#include <stdlib.h>

#define TICK_MS 1000u
/* What the owner gets beyond the request's own time, and for a probe. */
#define GRACE_MS 5000u

struct relay_watch {
    struct peers *peers;
    struct http_request *request;
    char *owner;
    struct ch_request *sent; /* NULL: it has ended */
    struct ch_request *probe;
    uv_timer_t timer;
    uint64_t limit_ms, moved_ms;
    bool waits_for_client, is_query;
    bool is_commit; /* its owner must learn if the client gives up */
};

static void watch_free(uv_handle_t *timer)
{
    struct relay_watch *watch = timer->data;
    free(watch->owner);
    free(watch);
}

static bool is_overdue(const struct relay_watch *watch)
{
    return !watch->waits_for_client && clock_monotonic_ms() - watch->moved_ms > watch->limit_ms;
}

static void probed(void *arg, const struct peer_answer *answer)
{
    struct relay_watch *watch = arg;
    watch->probe = NULL;
    if (watch->sent == NULL)
        uv_close((uv_handle_t *)&watch->timer, watch_free);
    else if (answer->http_status)
        watch->moved_ms = clock_monotonic_ms();
    else if (is_overdue(watch))
        ch_request_cancel(watch->sent);
}

static void tick(uv_timer_t *timer)
{
    struct relay_watch *watch = timer->data;
    const struct peer_request probe = {.node = watch->owner,
                                       .method = "GET",
                                       .path = "/healthz",
                                       .anonymous = true,
                                       .timeout_ms = GRACE_MS};
    if (watch->is_query || watch->is_commit)
        http_request_probe(watch->request);
    if (!peers_is_live(watch->peers, watch->owner) || (is_overdue(watch) && !watch->is_query))
        ch_request_cancel(watch->sent);
    else if (is_overdue(watch) && watch->probe == NULL)
        watch->probe = peers_ask(watch->peers, &probe, probed, watch);
}

struct relay_watch *relay_watch_start(const struct api_call *call, const char *owner,
                                      struct ch_request *sent)
{
    /* The routes that take any parameter run a statement. */
    bool runs_statement = call->route->params == NULL;
    struct relay_watch *watch = mem_alloc(sizeof *watch);
    *watch = (struct relay_watch){
        .peers = coord_peers(call->api->coord),
        .request = call->request,
        .owner = mem_strdup(owner),
        .sent = sent,
        .limit_ms =
            GRACE_MS + (runs_statement ? call->api->config->clickhouse_timeout_ms : call->wait_ms),
        .moved_ms = clock_monotonic_ms(),
        .is_commit = call->route->handler == api_commit,
        .is_query = runs_statement || call->route->access == PROXIED ||
                    http_request_param(call->request, RELAY_TO) != NULL,
    };
    uv_timer_init(ch_client_loop(call->api->clickhouse), &watch->timer);
    watch->timer.data = watch;
    uv_timer_start(&watch->timer, tick, TICK_MS, TICK_MS);
    return watch;
}

void relay_watch_moved(struct relay_watch *watch, bool waits_for_client)
{
    watch->moved_ms = clock_monotonic_ms();
    watch->waits_for_client = waits_for_client;
}

void relay_watch_end(struct relay_watch *watch)
{
    watch->sent = NULL;
    uv_timer_stop(&watch->timer);
    if (watch->probe)
        ch_request_cancel(watch->probe);
    else
        uv_close((uv_handle_t *)&watch->timer, watch_free);
}
