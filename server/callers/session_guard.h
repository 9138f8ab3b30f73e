/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a look at a session (session.h) fail if SET has given a query parameter another value than
 * the write's URL. A direct INSERT takes the session's value then, and a write would take the URL's.
 *
 * ClickHouse does not list a session's parameters. So the look names each one, with a placeholder in
 * its own URL. Pure; any thread.
 */
#ifndef CHXA_CALLERS_SESSION_GUARD_H
#define CHXA_CALLERS_SESSION_GUARD_H

#include "base/buf.h"
#include "ch/ch_http.h"

/* Start with it zeroed. */
struct session_guard {
    struct ch_params params; /* for the look's URL */
    struct buf sql;          /* expressions that give empty texts, with a comma after each */
};

/* Adds the check for one param_NAME of the write's URL. NAME must be a word. */
void session_guard_add(struct session_guard *guard, const struct ch_param *param);
void session_guard_clear(struct session_guard *guard);

#endif
