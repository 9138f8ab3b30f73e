/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a look at a session (session.h) fail if SET has given a query parameter another value than
 * the write's URL. A direct INSERT takes the session's value then, and a write would take the URL's.
 *
 * ClickHouse does not list a session's parameters. So the look names each one, with a placeholder in
 * its own URL. ClickHouse logs the look, but not an INSERT's rows, and a short value can be guessed from
 * its digest. So the digests go only into a second look, if the first shows that SET has given a value.
 *
 * Pure; any thread.
 */
#ifndef CHXA_CALLERS_SESSION_GUARD_H
#define CHXA_CALLERS_SESSION_GUARD_H

#include "base/buf.h"
#include "ch/ch_http.h"

/* Start with it zeroed. */
struct session_guard {
    struct ch_params params; /* for the look's URL */
    /* Expressions that give empty texts, with a comma after each. They fail */
    struct buf if_set;   /* if the session has any value for a parameter */
    struct buf if_other; /* if it has another one than the write */
};

/* Adds the check for one param_NAME of the write's URL. NAME must be a word. */
void session_guard_add(struct session_guard *guard, const struct ch_param *param);
void session_guard_clear(struct session_guard *guard);

#endif
