/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a piece of a definition with the same piece of its copy, both as ClickHouse prints them.
 * Pure; any thread.
 *
 * They must have the same tokens, byte for byte. A CREATE may only have done what it does to any
 * text: spelled a function in its own case, and put the database before a short name. Definitions
 * from an ALTER or from an older version lack that.
 */
#ifndef CHXA_SQL_SQL_SAME_H
#define CHXA_SQL_SQL_SAME_H

#include <stdbool.h>

struct sql_sameness {
    const char *database; /* the original's */
    /* A database whose name begins so stands for one of the original's; or NULL. */
    const char *mirror;
    bool may_add_settings; /* the copy may end with more of them */
    bool may_unquote;      /* we have put names into the original, in backticks */
};

bool sql_same(const char *original, const char *copy, const struct sql_sameness *rules);

#endif
