/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts other tables in the place of those that a client's statement reads.
 *
 *     SELECT shop.t.id FROM shop.t FINAL   becomes   SELECT t.id FROM other.p AS `t` FINAL
 *
 * Invariants
 *   - The new text means the same as the old one, but for those tables. Where the tokens leave a doubt,
 *     the name stays. So look at the new text with query_tables.h.
 *   - It changes no text that ClickHouse stores, such as that of a view or a mutation.
 *
 * Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_TABLE_RENAME_H
#define CHXA_SQL_JOB_TABLE_RENAME_H

#include "sql/insert_head.h"

#include <jansson.h>

/* A statement, a condition or some VALUES, and what its names stand for. */
struct named_text {
    const char *text;
    size_t len;
    const char *database;    /* of a name without one */
    const json_t *temporary; /* an array of the session's temporary tables; or NULL */
    bool has_external;       /* tables come with the request, and may have any name */
    insert_parameter *parameter;
    void *parameter_arg;
};

/* Returns the quoted `database`.`name` that is to stand for this table, or NULL to leave it. */
typedef const char *table_rename_cb(void *arg, const char *database, const char *table);
/* Appends the new text. It asks only about tables that it can rename. */
void table_rename(const struct named_text *text, table_rename_cb *rename, void *arg,
                  struct buf *out);

#endif
