/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_guard.h.
 */
#include "callers/session_guard.h"

#include "base/mem.h"
#include "sql/sql.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define PLACEHOLDER "chxa:unset"
/* A longer value counts as different, to keep the look within max_query_size. */
#define VALUE_BYTES_MAX 64U

void session_guard_add(struct session_guard *guard, const struct ch_param *param)
{
    const char *name = param->name + strlen("param_");
    if (!isalpha((unsigned char)*name) && *name != '_') /* no statement can name it */
        return;
    ch_params_add(&guard->params, param->name, PLACEHOLDER);
    sql_put(&guard->sql, "repeat('', throwIf(NOT has([%q, %q], {%s:String}))), ", PLACEHOLDER,
            strlen(param->value) <= VALUE_BYTES_MAX ? param->value : PLACEHOLDER, name);
}

void session_guard_clear(struct session_guard *guard)
{
    ch_params_clear(&guard->params);
    buf_clear(&guard->sql);
    *guard = (struct session_guard){0};
}
