/* SPDX-License-Identifier: Apache-2.0
 *
 * The grants that the node's account needs to read system tables.
 *
 * Without GRANT_SEE, system.tables silently leaves out tables and views. From 26.12 on,
 * system.row_policies does the same without GRANT_POLICIES. Their empty answers then prove nothing,
 * so writes and prepares demand these grants. They take a yes from the caps, which health.c renews
 * every access_cache_ms. After any other answer, or a change of the rules, each of them asks again.
 *
 * A row policy on a system table empties answers just as silently. So one that applies to the account
 * counts as a missing grant.
 *
 * Without GRANT_SYSTEM, a query fails, so only its error needs the advice.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_HIDDEN_ACCOUNT_GRANTS_H
#define CHXA_TABLES_HIDDEN_ACCOUNT_GRANTS_H

#include "tables/table.h"

/* What the account needs on a server where SELECT on system.* does not show the access rules. */
#define ACCOUNT_RULES_GRANT                                                                        \
    "GRANT SHOW ROW POLICIES, SHOW USERS, SHOW ROLES, SHOW SETTINGS PROFILES ON *.* TO "

/*
 * Asks whether the account has those grants, and notes any answer in caps->sees_all_tables. It costs two
 * queries, and one for each system table with a policy; before 24.11 two more, and one for each partial
 * REVOKE. The server must have access control.
 * Errors: ACCESS_DENIED, with the grant to give or the table. CLICKHOUSE_UNAVAILABLE if the answer is unknown.
 * Others as in ch_http.h, but never CLICKHOUSE_REJECTED, which clients take for bad rows.
 */
typedef void account_grants_cb(void *arg, int code, struct error *error);
void account_grants_ask(struct ch_client *client, struct ch_caps *caps, account_grants_cb *done,
                        void *arg);

/* If ClickHouse has denied the account a system table, makes the error ACCESS_DENIED, with the grant
 * to give. Returns the error's code. */
int account_grants_explain(const struct ch_client *client, int code, struct error *error);

#endif
