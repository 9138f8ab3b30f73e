/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells when to give up on a relayed request: its owner has lost the lock, or has been silent for
 * longer than the request can take. A node can keep its lock while the way to it is cut.
 *
 * A statement has no longest time, nor has a request for a named node, such as fsck. It goes on
 * while the owner answers other requests, and while its client is there.
 */
#ifndef CHXA_API_RELAY_WATCH_H
#define CHXA_API_RELAY_WATCH_H

#include "api/api_private.h"

struct relay_watch;

/* Starts a watch that cancels `sent` when it is time to give up. `owner` is copied. */
struct relay_watch *relay_watch_start(const struct api_call *call, const char *owner,
                                      struct ch_request *sent);
/* Restarts the timeout. Call it whenever bytes have moved. There is no timeout while we wait for
 * the client. */
void relay_watch_moved(struct relay_watch *watch, bool waits_for_client);
/* Frees the watch. Call it when `sent` has ended. */
void relay_watch_end(struct relay_watch *watch);

#endif
