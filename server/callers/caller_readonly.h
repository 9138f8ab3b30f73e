/* SPDX-License-Identifier: Apache-2.0
 *
 * The value of `readonly` with which a caller's request can read, but not write. That is 2, unless the
 * caller's profile has 1, which ClickHouse lets nobody change. Both forbid an INSERT, so an outdated
 * answer lets none through. It costs a login one query in access_cache_ms.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CALLERS_CALLER_READONLY_H
#define CHXA_CALLERS_CALLER_READONLY_H

#include "callers/access.h"

typedef void caller_readonly_cb(void *arg, const char *readonly);
/* Returns "1" or "2". Or returns NULL, and calls done on a later turn; the caller must live so long. */
const char *caller_readonly(struct ch_client *client, const struct access_caller *caller,
                            caller_readonly_cb *done, void *arg);

#endif
