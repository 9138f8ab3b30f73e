/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks another node whether it is ready, for the web page.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_HTTP_PEER_H
#define CHXA_HTTP_PEER_H

#include <stdbool.h>
#include <uv.h>

/* Called once, on a later turn. why: NULL if the peer is ready, else the reason (such as no answer
 * in two seconds); valid during the call. asked: false if an https peer gave no answer. That proves
 * nothing: this node may not know the peer's CA, and has no client certificate. */
typedef void peer_ready_cb(void *arg, bool asked, const char *why);
/* False if the HTTP client cannot be created; done is then not called. */
bool peer_ask_ready(uv_loop_t *loop, const char *url, peer_ready_cb *done, void *arg);

#endif
