/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the functions that tell who runs a statement, such as currentUser(). Pure; any thread.
 */
#ifndef CHXA_SQL_USER_FUNCTIONS_H
#define CHXA_SQL_USER_FUNCTIONS_H

#include <stdbool.h>

/* This one tells of the request, so it differs even for the node's own account. */
#define HEADER_FUNCTION "getClientHTTPHeader("

#define USER_ASKS_NAME  1U
#define USER_ASKS_ROLES 2U /* or the profiles */
/* It has current_user without parentheses. Newer servers call that, unless it is a column. */
#define USER_MAY_ASK_NAME 4U

/* Returns what the text asks, as these flags. One that cannot be read asks for name and roles. */
unsigned user_functions_in(const char *text);

/* False if a text that ClickHouse has printed certainly calls no such function. This quick test saves
 * parsing an ordinary table. */
bool user_functions_may_be_in(const char *text);
/* True if such a text asks for the name or the roles. */
bool user_functions_are_in(const char *printed);

/* True if the text may call queryID() or initialQueryID(), in any spelling. */
bool query_id_function_is_in(const char *text);

#endif
