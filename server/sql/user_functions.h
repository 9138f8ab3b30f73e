/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the functions that tell who runs a statement, such as currentUser(). Pure; any thread.
 */
#ifndef CHXA_SQL_USER_FUNCTIONS_H
#define CHXA_SQL_USER_FUNCTIONS_H

#include <stdbool.h>

/* This one tells of the request, so it differs even for the node's own account. */
#define HEADER_FUNCTION "getClientHTTPHeader("

/* A quick test, so that an ordinary table costs no parsing. */
bool user_functions_may_be_in(const char *text);
/* Also true for a text that may have one, and cannot be read. */
bool user_functions_are_in(const char *text);

/* True if the text may call queryID() or initialQueryID(), in any spelling. */
bool query_id_function_is_in(const char *text);

#endif
