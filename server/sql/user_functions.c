/* SPDX-License-Identifier: Apache-2.0
 *
 * See user_functions.h.
 */
#include "sql/user_functions.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static const char user_functions[] =
    "currentUser user current_user session_user authenticatedUser authUser currentRoles "
    "enabledRoles defaultRoles currentProfiles enabledProfiles defaultProfiles";

bool user_functions_may_be_in(const char *text)
{
    return strcasestr(text, "user(") || strstr(text, "Roles(") || strstr(text, "Profiles(");
}

bool user_functions_are_in(const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    bool asks = false;
    if (!user_functions_may_be_in(text))
        return false;
    while (!asks) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_ERROR;
        if (token.kind != TOKEN_WORD || text[token.end] != '(')
            continue;
        char *name = mem_strndup(text + token.begin, token.end - token.begin);
        asks = chxa_has_word(user_functions, name, strncasecmp);
        free(name);
    }
    return true;
}

bool query_id_function_is_in(const char *text)
{
    return strcasestr(text, "queryID(") || strcasestr(text, "query_id(");
}
