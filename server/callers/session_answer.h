/* SPDX-License-Identifier: Apache-2.0
 *
 * The query of a look, and the comparison of two answers. Pure; any thread.
 */
#ifndef CHXA_CH_SESSION_ANSWER_H
#define CHXA_CH_SESSION_ANSWER_H

#include "callers/session.h"

/* Returns the query of a look, for the caller to free. See profile_sql for is_old and lifts.
 * guard: the expressions of session_guard.h, or "". */
char *session_answer_sql(const char *guard, bool is_old, bool lifts);
bool session_answer_is_whole(const struct buf *answer);

/* Fills *ret_session with how `answer` differs from `usual`, the answer without a session. Both
 * must be whole. */
void session_answer_compare(const struct buf *answer, const struct buf *usual,
                            struct session *ret_session);
/* Fills *ret_session for a session that holds nothing. `usual` must be whole. */
void session_answer_empty(const struct buf *usual, struct session *ret_session);

#endif
