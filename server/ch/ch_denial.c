/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_denial.h. ClickHouse says "etl: Not enough privileges. To execute this query, it's
 * necessary to have the grant SELECT(a, b) ON db.t. (ACCESS_DENIED)".
 */
#include "ch/ch_denial.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

/* Returns the length of the `db`.`table` that starts the text, without the sentence's
 * punctuation. */
static size_t object_bytes(const char *text)
{
    size_t len = 0;
    for (bool quoted = false; text[len] && (quoted || !strchr(" \n,:", text[len])); len++) {
        if (text[len] == '\\' && text[len + 1])
            len++;
        else if (text[len] == '`')
            quoted = !quoted;
    }
    return len && text[len - 1] == '.' ? len - 1 : len;
}

bool ch_denial_read(const char *message, const char *user, char **ret_rights, char **ret_object)
{
    char *head = mem_printf("%s%s: Not enough privileges", user ? " " : "", user ? user : "");
    const char *denial = strstr(message, head);
    const char *rights = denial ? strstr(denial, " grant ") : NULL;
    const char *on = rights ? strstr(rights + strlen(" grant "), " ON ") : NULL;
    free(head);
    if (on == NULL)
        return false;
    rights += strlen(" grant ");
    size_t plain = strcspn(rights, "("), len = (size_t)(on - rights);
    *ret_rights = mem_strndup(rights, plain < len ? plain : len);
    *ret_object = mem_strndup(on + strlen(" ON "), object_bytes(on + strlen(" ON ")));
    return true;
}
