/* SPDX-License-Identifier: Apache-2.0
 *
 * What a caller may see: their own transactions and sinks. Watchers see all (callers/access.h).
 *
 * ClickHouse is asked whether the caller is a watcher only once the request meets something of
 * another user, and at most once for a request. So a sink's own requests cost no query.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_API_SEEN_H
#define CHXA_API_SEEN_H

#include "api/api_private.h"

/* Returns false if the caller may see what belongs to `user`. Otherwise it takes over the call: it
 * calls `again` for a watcher, and refuses anybody else. kind and name are for the message. */
bool seen_is_withheld(struct api_call *call, const char *user, const char *kind, const char *name,
                      api_handler *again);

/* store_list and store_sinks, with only what the caller may see. That also goes for `next`. The
 * texts are borrowed until done, except `after`. A list that skips branches also skips claims, by their
 * names, unless its prefix asks for them. */
void seen_list(struct api_call *call, const struct store_filter *filter, store_result_cb *done,
               void *arg);
void seen_sinks(struct api_call *call, const char *prefix, const char *after, size_t limit,
                store_result_cb *done, void *arg);

#endif
