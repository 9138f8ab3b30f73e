/* SPDX-License-Identifier: Apache-2.0
 *
 * See user_functions.h.
 */
#include "sql/user_functions.h"

#include "proto/text.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BARE_FUNCTIONS "currentUser current_user session_user"
#define NAME_FUNCTIONS BARE_FUNCTIONS " user authenticatedUser authUser"
#define ROLE_FUNCTIONS                                                                             \
    "currentRoles enabledRoles defaultRoles currentProfiles enabledProfiles defaultProfiles"

bool user_functions_may_be_in(const char *text)
{
    return strcasestr(text, "user(") || strstr(text, "Roles(") || strstr(text, "Profiles(");
}

/* Returns what a name asks. The lexer stands behind it. */
static unsigned asks_of_name(const char *name, struct insert_lexer lexer)
{
    const struct token opening = insert_lexer_next(&lexer);
    const struct token closing = insert_lexer_next(&lexer);
    if (!token_is_char(&lexer, &opening, '(') || !token_is_char(&lexer, &closing, ')'))
        return chxa_has_word(BARE_FUNCTIONS, name, strncasecmp) ? USER_MAY_ASK_NAME : 0;
    if (chxa_has_word(NAME_FUNCTIONS, name, strncasecmp))
        return USER_ASKS_NAME;
    return chxa_has_word(ROLE_FUNCTIONS, name, strncasecmp) ? USER_ASKS_ROLES : 0;
}

unsigned user_functions_in(const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    unsigned asks = 0;
    for (;;) {
        const struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_END ? asks : USER_ASKS_NAME | USER_ASKS_ROLES;
        struct insert_lexer copy = lexer;
        char *name = token_name(&copy, &token);
        asks |= name ? asks_of_name(name, lexer) : 0;
        free(name);
    }
}

bool user_functions_are_in(const char *printed)
{
    return user_functions_may_be_in(printed) &&
           (user_functions_in(printed) & (USER_ASKS_NAME | USER_ASKS_ROLES));
}

bool query_id_function_is_in(const char *text)
{
    return strcasestr(text, "queryID(") || strcasestr(text, "query_id(");
}
