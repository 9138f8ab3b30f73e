/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the rows that the policies of view_rules.h show to two users, and writes the filter that
 * lets one of them see those of the other. Pure.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_POLICIES_H
#define CHXA_VIEWS_READERS_VIEW_POLICIES_H

#include "views/readers/view_filters.h"
#include "views/readers/view_rules.h"

/* One read of a table, and the two users whose view of it is compared. */
struct view_sight {
    const json_t *rules;
    const struct view_read *read;
    const struct view_user *direct, *staged; /* who reads in an INSERT, and who in a mirror */
    bool is_one_user;                        /* currentUser() and its like are equal in both */
};

/* Returns the name of a policy that may show the two users different rows, or NULL. */
const char *view_policies_differ(const struct view_sight *sight);

/* True if its filter is a plain "true". */
bool view_policy_passes_all(const json_t *policy);
/* True if the policy hides the same rows from every user, and no other policy shows them to some. */
bool view_policy_hides_from_all(const json_t *rules, const json_t *policy);

/* Who reads in a direct INSERT. All of it is borrowed. */
struct view_reader {
    struct view_user user;
    const char *initiator; /* a second user, whose policies hold too; or NULL */
    const char *current;   /* what currentUser() gives */
};

/* Adds the filter with which `account` gets the reader's rows from a table that the view names. Returns
 * the name of a policy for which there is no such filter, or NULL. Sets *ret_limits_account if the
 * cause is the account's own filter. */
const char *view_policies_apply(const json_t *rules, const struct view *view,
                                const struct view_read *read, const struct view_reader *reader,
                                const char *account, struct view_filters *filters,
                                bool *ret_limits_account);

/* Appends the filters that anybody has on the table. */
void view_policies_put_all(const json_t *rules, const struct view_read *read, struct buf *out);

#endif
