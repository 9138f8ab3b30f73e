/* SPDX-License-Identifier: Apache-2.0
 *
 * What a call finds out, with requests of its own, while its node does not answer.
 *
 * A node that works may take minutes to answer, and so may a frozen one. A ping tells them apart. A
 * node that ignores the ping is *silent*. The client remembers that, and pings it before the next
 * requests, which then lose only a second to it.
 *
 * Threads: any; the client's lock protects what it remembers. These functions may run inside a
 * callback of curl, because each request has a handle of its own.
 */
#include "client/src/internal.h"

#include <stdio.h>
#include <string.h>

#define ASK_MS         3000U
#define PING_AGAIN_MS  1000U
#define REMEMBER_MS    30000U
#define CLOCK_SLACK_MS 100U /* curl's time-out may end a little before ours */

/* Returns a request for one attempt at one node. It ends by the call's deadline, except during an
 * upload or an INSERT … SELECT, which may have passed that deadline. */
static struct cx_call aside(const struct cx_call *call, const char *origin, uint64_t limit_ms)
{
    uint64_t deadline = cx_now_ms() + limit_ms;
    bool is_bounded = call->body.read == NULL && !call->is_long && call->deadline < deadline;
    return (struct cx_call){.client = call->client,
                            .method = "GET",
                            .origin = origin,
                            .deadline = is_bounded ? call->deadline : deadline,
                            .cancel = call->cancel,
                            .only_here = true,
                            .once = true,
                            .is_aside = true};
}

/* True if the node leaves a ping unanswered for limit_ms. A refused connection does not count,
 * because a node that is stopping still answers the requests that it has. */
static bool ignores_ping(const struct cx_call *call, const char *origin, uint64_t limit_ms)
{
    struct chxa_error error = {0};
    uint64_t begun = cx_now_ms();
    struct cx_call ping = aside(call, origin, limit_ms);
    ping.target = "/healthz";
    ping.raw = true;
    cx_call_run(&ping, &error);
    cx_call_clear(&ping);
    return error.http_status == 0 && cx_now_ms() - begun + CLOCK_SLACK_MS >= limit_ms;
}

void cx_away_remember(struct chxa_client *client, const char *origin)
{
    pthread_mutex_lock(&client->lock);
    snprintf(client->silent_url, sizeof client->silent_url, "%s", origin);
    client->silent_until = cx_now_ms() + REMEMBER_MS;
    pthread_mutex_unlock(&client->lock);
}

bool cx_away_is_still_silent(const struct cx_call *call, const char *origin)
{
    struct chxa_client *client = call->client;
    pthread_mutex_lock(&client->lock);
    bool was_silent = strcmp(client->silent_url, origin) == 0 && cx_now_ms() < client->silent_until;
    pthread_mutex_unlock(&client->lock);
    return was_silent && ignores_ping(call, origin, PING_AGAIN_MS);
}

bool cx_away_gives_up(const struct cx_call *call, const char *origin)
{
    struct chxa_error ignored = {0};
    if (!ignores_ping(call, origin, ASK_MS))
        return false;
    cx_away_remember(call->client, origin);
    return call->probe == NULL || cx_away_is_rolled_back(call, origin, &ignored) ||
           (call->moves && cx_away_move(call, origin, false));
}

bool cx_away_is_rolled_back(const struct cx_call *call, const char *owner, struct chxa_error *error)
{
    const struct chxa_client *client = call->client;
    for (size_t i = 0; i < client->options.n_urls; i++) {
        if (strcmp(client->urls[i], owner) == 0)
            continue;
        struct chxa_error answered = {0};
        struct cx_call probe = aside(call, client->urls[i], ASK_MS);
        probe.method = "POST";
        probe.target = call->probe;
        int code = cx_call_run(&probe, &answered);
        cx_call_clear(&probe);
        if (code == CHXA_ERR_FENCED ||
            (code == CHXA_ERR_WRONG_STATE &&
             (answered.state == CHXA_STATE_ABORTING || answered.state == CHXA_STATE_ABORTED))) {
            answered.attempts = error->attempts;
            *error = answered;
            return true;
        }
        if (code == CHXA_ERR_NOT_OWNER) /* it has read the store, so the others know no more */
            break;
    }
    return false;
}

const char *cx_away_move(const struct cx_call *call, const char *absent, bool gives_up)
{
    const struct chxa_client *client = call->client;
    for (size_t i = 0; i < client->options.n_urls; i++) {
        if (strcmp(client->urls[i], absent) == 0)
            continue;
        struct chxa_error answered = {0};
        struct cx_call move = aside(call, client->urls[i], ASK_MS);
        move.method = "POST";
        snprintf(move.path, sizeof move.path, "/v1/transactions/%s/move?give_up=%d", call->moves,
                 gives_up);
        int code = cx_call_run(&move, &answered);
        cx_call_clear(&move);
        if (code == 0)
            return client->urls[i];
    }
    return NULL;
}

bool cx_away_has_cluster(const struct cx_call *call, const char *origin)
{
    const struct chxa_client *client = call->client;
    for (size_t i = 0; i < client->options.n_urls; i++) {
        if (strcmp(client->urls[i], origin) == 0)
            continue;
        struct chxa_error error = {0};
        struct cx_call list = aside(call, client->urls[i], ASK_MS);
        list.target = "/v1/nodes";
        int code = cx_call_run(&list, &error);
        size_t n_nodes = json_array_size(json_object_get(list.json, "nodes"));
        cx_call_clear(&list);
        if (code == 0)
            return n_nodes > 1;
    }
    return false;
}
