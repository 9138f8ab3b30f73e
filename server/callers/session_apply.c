/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_apply.h.
 */
#include "callers/session_apply.h"

#include "proto/text.h"
#include "sql/no_effect.h"

#include <string.h>

bool session_has_table(const struct session *session, const char *name)
{
    for (size_t i = 0; i < session->n_tables; i++)
        if (strcmp(session->tables[i], name) == 0)
            return true;
    return false;
}

bool session_has_target(const struct session *session, const struct insert_head *head)
{
    bool is_lasting =
        head->database || head->cluster || (head->verb == HEAD_DELETE && !head->erases);
    return head->table && !is_lasting && session_has_table(session, head->table);
}

bool session_passes_on(const struct session *session, const struct insert_head *head)
{
    for (size_t i = 0; session_has_target(session, head) && i < session->n_passing; i++)
        if (strcmp(session->passing[i], head->table) == 0)
            return true;
    return false;
}

int session_check_target(const struct session *session, const struct insert_head *head,
                         struct error *error)
{
    if (session->is_foreign)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "the session runs as another user, or has an open transaction of "
                         "ClickHouse's own: write in another session");
    if (session_has_target(session, head))
        return error_set(
            error, CHXA_E_TARGET_UNSUPPORTED,
            "%.200s is a temporary table of the session, and a transaction cannot write into a "
            "temporary table: send this INSERT without one, or name a database",
            head->table);
    return 0;
}

int session_give_roles(const struct session *session, struct access_caller *caller,
                       struct error *error)
{
    if (session->n_roles == 0)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "the session has SET ROLE NONE, which chxad cannot pass on: set a "
                         "role, or write in another session");
    access_take_roles(caller, (const char *const *)session->roles, session->n_roles);
    return 0;
}

bool session_setting_applies(const char *name)
{
    return !insert_setting_refused(name) && !insert_setting_reads(name) &&
           !no_effect(NO_EFFECT_PROFILE, name) && strcmp(name, "database") != 0 &&
           strcmp(name, "readonly") != 0;
}

const char *session_find_parameter(void *arg, const char *name)
{
    static const char prefix[] = "param_";
    const struct ch_params *params = arg;
    for (size_t i = 0; i < params->n; i++)
        if (chxa_has_prefix(params->items[i].name, prefix) &&
            strcmp(params->items[i].name + strlen(prefix), name) == 0)
            return params->items[i].value;
    return NULL;
}
