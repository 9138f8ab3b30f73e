/* SPDX-License-Identifier: Apache-2.0
 *
 * What a write takes from its caller's session, on any port. Pure; any thread.
 */
#ifndef CHXA_CALLERS_SESSION_APPLY_H
#define CHXA_CALLERS_SESSION_APPLY_H

#include "callers/session.h"
#include "sql/insert_head.h"

bool session_has_table(const struct session *session, const char *name);
/* True if ClickHouse would apply the statement to a temporary table. DELETE FROM and ON CLUSTER never
 * look at those. */
bool session_has_target(const struct session *session, const struct insert_head *head);
/* True if that temporary table passes its rows on, as a Distributed one does. */
bool session_passes_on(const struct session *session, const struct insert_head *head);
/* Checks that the INSERT can be staged from this session.
 * SETTING_REFUSED: the session runs as another user, or has a transaction of ClickHouse's own.
 * TARGET_UNSUPPORTED: the INSERT goes into one of its temporary tables. */
int session_check_target(const struct session *session, const struct insert_head *head,
                         struct error *error);
/* Limits the caller to the roles that the session has set. SETTING_REFUSED: it has set none. */
int session_give_roles(const struct session *session, struct access_caller *caller,
                       struct error *error);
/* True if a write may have this setting of a session, whatever its caller and its rows. */
bool session_setting_applies(const char *name);

/* Finds param_<name> in arg, which is a struct ch_params. */
insert_parameter session_find_parameter;

#endif
