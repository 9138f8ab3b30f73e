/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the result of a look for the next INSERTs of a session whose statements all pass through
 * chxad. That result is a difference from the user's usual answer (session.h), so it expires with
 * that answer, whose time is usual_ms. Pure; any thread.
 */
#ifndef CHXA_CALLERS_SESSION_KEPT_H
#define CHXA_CALLERS_SESSION_KEPT_H

#include "callers/session.h"

/* Start with it zeroed. */
struct session_kept {
    struct session session;
    uint64_t usual_ms; /* 0: nothing is kept */
};

/* Keeps a copy, unless the session holds too much. */
void session_kept_put(struct session_kept *kept, const struct session *session, uint64_t usual_ms);
/* Fills an empty *ret_session with a copy. False: the session needs a look. */
bool session_kept_get(const struct session_kept *kept, uint64_t usual_ms,
                      struct session *ret_session);
void session_kept_clear(struct session_kept *kept);

#endif
