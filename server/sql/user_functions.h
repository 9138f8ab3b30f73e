/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the functions that tell who runs a statement, such as currentUser(). Pure; any thread.
 */
#ifndef CHXA_SQL_USER_FUNCTIONS_H
#define CHXA_SQL_USER_FUNCTIONS_H

#include <stdbool.h>

/* This one tells of the request, so it differs even for the node's own account. */
#define HEADER_FUNCTION "getClientHTTPHeader("

/* False if the text certainly calls no such function. This quick test saves parsing an ordinary
 * table. */
bool user_functions_may_be_in(const char *text);
/* True if the text calls such a function, or may do so and cannot be parsed. */
bool user_functions_are_in(const char *text);

/* True if the text may call queryID() or initialQueryID(), in any spelling. */
bool query_id_function_is_in(const char *text);

#endif
