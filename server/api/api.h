/* SPDX-License-Identifier: Apache-2.0
 *
 * The REST API: finds the route of a request and calls its handler (routes.def), which asks the
 * coordinator and answers as openapi.yaml says.
 *
 * Threads: the loop's. One struct api per process, alive as long as the server.
 */
#ifndef CHXA_HTTP_API_H
#define CHXA_HTTP_API_H

#include "callers/session.h"
#include "ch/ch_http.h"
#include "http/http.h"
#include "op/coord.h"

#include <sys/queue.h>

/* In the order of the config key's choices. */
enum api_proxy { API_PROXY_ALL, API_PROXY_READS, API_PROXY_NONE };

struct api {
    struct coord *coord;
    struct access *access;
    struct sessions *sessions;
    const struct config *config;
    struct budget *budget;        /* memory for request bodies in flight */
    struct ch_client *clickhouse; /* for proxied requests */
    LIST_HEAD(, proxy) tries;     /* the INSERTs that are at work in implicit transactions */
};

/* The handler to give to http_server_start, with a struct api as its arg. */
void api_handle(struct http_request *request, void *api);

#endif
