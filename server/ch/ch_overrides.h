/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the profile of the node's account from changing what chxad's statements mean.
 *
 * Every statement inherits that profile. We put back ClickHouse's default for the settings that
 * limit, filter, distribute or print a result. Two kinds stay as the operator has set them: caps on
 * resources, and settings that give a meaning to the users' own expressions in views and defaults.
 * force_data_skipping_indices cannot be reset. An older ClickHouse logs a harmless error for each
 * override that it does not know.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_CH_CH_OVERRIDES_H
#define CHXA_CH_CH_OVERRIDES_H

#include "ch/ch_profile.h"

/* Finds the overrides that the server accepts, and gives them to the client (ch_client_override). */
void ch_overrides_find(struct ch_client *client, ch_profile_cb *done, void *arg);

#endif
