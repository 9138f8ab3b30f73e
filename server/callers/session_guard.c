/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_guard.h.
 */
#include "callers/session_guard.h"

#include "base/hash.h"
#include "base/mem.h"
#include "sql/sql.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define PLACEHOLDER "chxa:unset"
#define CHECK       "repeat('', throwIf({%s:String} != %q%s)), "

void session_guard_add(struct session_guard *guard, const struct ch_param *param)
{
    const char *name = param->name + strlen("param_");
    if (!isalpha((unsigned char)*name) && *name != '_') /* no statement can name it */
        return;
    ch_params_add(&guard->params, param->name, PLACEHOLDER);
    char digest[HASH_HEX_BYTES + 1];
    hash_of(param->value, strlen(param->value), digest);
    char *differs = mem_printf(" AND lower(hex(SHA256({%s:String}))) != '%s'", name, digest);
    sql_put(&guard->if_set, CHECK, name, PLACEHOLDER, "");
    sql_put(&guard->if_other, CHECK, name, PLACEHOLDER, differs);
    free(differs);
}

void session_guard_clear(struct session_guard *guard)
{
    ch_params_clear(&guard->params);
    buf_clear(&guard->if_set);
    buf_clear(&guard->if_other);
    *guard = (struct session_guard){0};
}
