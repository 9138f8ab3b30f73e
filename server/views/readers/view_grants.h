/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the needs of view_needs.h with the rows of system.grants.
 *
 * Pure.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_GRANTS_H
#define CHXA_VIEWS_READERS_VIEW_GRANTS_H

#include "views/readers/view_needs.h"

/* A row may be longer than those of view_grants_put_query, and have is_wildcard in this cell. */
constexpr size_t VIEW_GRANTS_IS_WILDCARD = 9;

struct view_grants {
    json_t *rows;  /* of view_grants_put_query */
    json_t *rules; /* only RULES_ROLES counts */
    /* system.grants shows shop*.* like shop.*, so the statements must tell. One a line; or NULL.
     * Some may be missing, because ClickHouse cannot always renew its copy of users.xml. */
    const char *statements;
};

/* Appends the query for the rows of system.grants that can satisfy the needs. */
void view_grants_put_query(const struct view_needs *needs, struct buf *sql);
/* Removes the needs with has_namesake for which those rows show no dictionary of the configuration. */
void view_grants_drop_namesakes(const json_t *rows, struct view_needs *needs);

/* Returns a grant that is needed and may be missing, or NULL. *ret_is_sure is false if that depends
 * on whether a granted name is a wildcard, which only the GRANT statements can show. */
const struct view_need *view_grants_lack(const struct view_grants *grants,
                                         const struct view_needs *needs, bool *ret_is_sure);

/* True if the user, with all roles that they can enable, surely may read each column of the table. */
bool view_grants_show_all(const struct view_grants *grants, const char *user, const char *database,
                          const char *table);

/* True if the row has a wildcard behind its database. if_unknown is the result if nothing tells. */
bool view_grants_has_wildcard(const struct view_grants *grants, const json_t *row, bool if_unknown);

#endif
