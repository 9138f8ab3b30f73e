/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks ClickHouse, with a user's login and roles, whether that user may fill inboxes
 * (scratch/inbox.h). It creates nothing. The INSERT has the last word, so a doubt counts as yes.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_CALLERS_INBOX_GRANT_H
#define CHXA_CALLERS_INBOX_GRANT_H

#include "callers/access.h"

typedef void inbox_grant_cb(void *arg, bool is_granted);
/* Asks whether the caller may insert into `database`, which holds the user's inboxes. The name is
 * copied. `caller` must live until the callback. */
void inbox_grant_check(struct ch_client *client, const struct access_caller *caller,
                       const char *database, inbox_grant_cb *done, void *arg);

#endif
