/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the rows that the policies of view_rules.h show to two users. Pure.
 */
#ifndef CHXA_SCRATCH_VIEW_POLICIES_H
#define CHXA_SCRATCH_VIEW_POLICIES_H

#include "scratch/view_rules.h"

struct view_sight {
    const json_t *rules;
    const struct view_read *read;
    const struct view_user *direct, *staged; /* who reads in an INSERT, and who in a mirror */
    bool is_one_user;                        /* currentUser() and its like are equal in both */
};

/* Returns the name of a policy that may show them different rows, or NULL. */
const char *view_policies_differ(const struct view_sight *sight);

#endif
