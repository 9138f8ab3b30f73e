/* SPDX-License-Identifier: Apache-2.0
 *
 * Completes listed transactions with what only their owners know: the tables of one that is being
 * written, and what a commit waits for. Each owner is asked for its own list, as the node.
 *
 * Threads: the loop's. If nobody must be asked, the callback comes within the call.
 */
#ifndef CHXA_API_OWNERS_H
#define CHXA_API_OWNERS_H

#include "api/api_private.h"

/* A transaction whose owner does not answer gets "owner_silent". The node may have begun to stop
 * before done. */
void owners_ask(const struct api_call *call, const json_t *transactions, void (*done)(void *arg),
                void *arg);

#endif
