/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which settings the node's account may send. The server may not know a setting, and a
 * constraint may forbid our value. Only trying shows which, because the account's profile also
 * affects any query that could tell us.
 *
 * Threads: the loop's. Callbacks come on a later turn, exactly once.
 */
#ifndef CHXA_CH_CH_PROFILE_H
#define CHXA_CH_CH_PROFILE_H

#include "ch/ch_http.h"

/* Errors as in ch_http.h. SETTING_REFUSED: the account needs a profile of its own. */
typedef void ch_profile_cb(void *arg, int code, struct error *error);

/* Removes the settings that the server does not know from *params, which must live until the
 * callback. If a constraint forbids one, that is an error for the first n_needed; the others are
 * removed too. */
void ch_profile_try(struct ch_client *client, struct ch_params *params, size_t n_needed,
                    ch_profile_cb *done, void *arg);

#endif
