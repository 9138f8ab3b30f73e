/* SPDX-License-Identifier: Apache-2.0
 *
 * See peer.h. Each request has its own client, which is closed before the callback:
 *
 *   GET /readyz ──answered, or two seconds are over──> client closed ──> callback
 */
#include "api/peer.h"

#include "base/mem.h"
#include "ch/ch_http.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS       2000u
#define ANSWER_BYTES_MAX 4096u

struct peer {
    struct ch_client *client;
    bool is_tls;
    int status;
    struct buf body;
    char *why;
    peer_ready_cb *done;
    void *arg;
};

static void peer_tell(void *arg)
{
    struct peer *peer = arg;
    peer->done(peer->arg, peer->status > 0 || !peer->is_tls, peer->why);
    buf_clear(&peer->body);
    free(peer->why);
    free(peer);
}

static void head_came(void *arg, int status, const struct ch_param *headers, size_t n_headers,
                      int64_t body_bytes)
{
    struct peer *peer = arg;
    (void)headers, (void)n_headers, (void)body_bytes;
    peer->status = status;
}

static bool body_came(void *arg, const void *data, size_t len)
{
    struct peer *peer = arg;
    buf_append(&peer->body, data, len);
    return true;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    (void)answer;
    struct peer *peer = arg;
    json_t *body = json_loads(buf_str(&peer->body), 0, NULL);
    const char *message =
        json_string_value(json_object_get(json_object_get(body, "error"), "message"));
    if (peer->status == 0)
        peer->why = mem_strdup("it does not answer");
    else if (peer->status != 200)
        peer->why = mem_strdup(message ? message : "it does not say why");
    json_decref(body);
    ch_client_close(peer->client, peer_tell, peer);
}

bool peer_ask_ready(uv_loop_t *loop, const char *url, peer_ready_cb *done, void *arg)
{
    static const struct ch_proxy_handler handler = {head_came, body_came, NULL};
    static const struct ch_proxy_request request = {
        .method = "GET", .target = "/readyz", .timeout_ms = TIMEOUT_MS};
    const struct ch_client_config config = {
        .url = url,
        .connect_timeout_ms = TIMEOUT_MS,
        .connections_max = 1,
        .proxy_connections_max = 1,
        .answer_bytes_max = ANSWER_BYTES_MAX,
    };
    struct ch_client *client;
    struct error error = {0};
    if (ch_client_new(loop, &config, &client, &error)) {
        error_clear(&error);
        return false;
    }
    struct peer *peer = mem_alloc(sizeof *peer);
    *peer = (struct peer){
        .client = client,
        .is_tls = strncmp(url, "https://", 8) == 0,
        .body.bytes_max = ANSWER_BYTES_MAX,
        .done = done,
        .arg = arg,
    };
    ch_proxy(client, &request, &handler, answered, peer);
    return true;
}
