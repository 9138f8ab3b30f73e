/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares two accounts' system.settings, and decides which of the caller's values a staged INSERT
 * gets. Pure; any thread. Internal to caller_profile.c and session_answer.c.
 */
#ifndef CHXA_CH_PROFILE_COMPARE_H
#define CHXA_CH_PROFILE_COMPARE_H

#include "callers/caller_profile.h"

/* What the query switches off, because it could cut or refuse the answer. The answer then does not
 * show the account's own values of those settings, so lift no more than you must. */
enum profile_lifts {
    PROFILE_LIFTS_NONE,
    PROFILE_LIFTS_RESULT, /* what concerns only the result of a SELECT */
    PROFILE_LIFTS_ALL,    /* also the limits on reading */
};

/* Returns the query for an account's settings, for the caller to free. The answer is a single
 * value, so that no limit on result rows can cut it. is_old: 18.16, which has no constraints.
 * first: "", or
 * expressions with a comma after each, whose texts come before the settings. */
char *profile_sql(const char *first, bool is_old, enum profile_lifts lifts);

/* True if the answer has a whole list of settings. */
bool profile_is_whole(const struct buf *answer);

/* Builds the caller's profile from two whole answers. `user` is for the messages. Returns 0,
 * SETTING_REFUSED or ACCESS_DENIED. Clear the profile in any case. */
int profile_compare(const struct buf *of_caller, const struct buf *of_node, const char *user,
                    struct caller_profile *ret_profile, struct error *error);
void profile_clear(struct caller_profile *profile);

/* Appends the mark of a custom setting that is no string: see SETTING_TYPED. */
void profile_mark_typed(struct ch_params *params, const char *name, const char *value);
/* True unless a whole answer has that setting as one of ClickHouse's own. */
bool profile_is_custom(const struct buf *answer, const char *name);

/* Appends each setting whose value differs from that in `before`. Takes two whole answers. */
void profile_changes(const struct buf *answer, const struct buf *before, struct ch_params *params);

#endif
