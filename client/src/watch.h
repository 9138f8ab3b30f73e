/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the tool `chxa` see and end the waits of a client's calls. It is no part of the library's
 * interface.
 */
#ifndef CHXA_CLIENT_WATCH_H
#define CHXA_CLIENT_WATCH_H

#include "client/include/chxa/chxa.h"

#include <stdatomic.h>

struct cx_watch {
    const atomic_bool *cancel; /* while it is set, each call fails within a second; or NULL */
    /* Called on the thread of a call before it pauses and retries; or NULL. */
    void (*retries)(const struct chxa_error *error, uint64_t waited_ms);
};

/* No call of the client may be running. */
void cx_client_watch(struct chxa_client *client, struct cx_watch watch);

#endif
