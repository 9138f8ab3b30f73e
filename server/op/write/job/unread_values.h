/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a subquery in VALUES that write_query.c cannot search for tables, because they are longer than
 * it keeps, or because its lexer fails on them. Streams. Pure.
 */
#ifndef CHXA_OP_WRITE_JOB_UNREAD_VALUES_H
#define CHXA_OP_WRITE_JOB_UNREAD_VALUES_H

#include "base/error.h"
#include "sql/values_guard.h"

/* Returns a guard for such rows. Free it with free(). */
struct values_guard *unread_values_new(void);
/* Takes the next piece of the rows. TARGET_UNSUPPORTED if it may have a subquery. */
int unread_values_put(struct values_guard *guard, const char *data, size_t len,
                      struct error *error);

#endif
