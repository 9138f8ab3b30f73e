/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets ClickHouse count the materialized views of an INSERT, where its list of them is no proof.
 *
 * After 26.9, system.tables lists only those views of a table that the account may see. An INSERT
 * runs the others too, and its plan has a step for each, so we count those steps. An account with
 * GRANT_SEE sees every view, and needs no count.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_HIDDEN_VIEW_COUNT_H
#define CHXA_TABLES_HIDDEN_VIEW_COUNT_H

#include "tables/table.h"

/* Its answer is ch_caps.sees_all_tables. */
#define VIEW_COUNT_CHECK_GRANT "CHECK GRANT SHOW TABLES, SHOW COLUMNS ON *.*"

/* True if system.tables may leave out a table's views. */
bool view_count_is_needed(const struct ch_caps *caps);

/*
 * Counts how often an INSERT into the table runs a view, at any depth, but not behind an Alias or a
 * Distributed table. It inserts nothing.
 * Errors: CLICKHOUSE_REJECTED if ClickHouse has no plan for the account, or none that we can read.
 * CLICKHOUSE_UNAVAILABLE if it has none now, with CAUSE_TABLE_READ_ONLY if a replica is why. CANCELLED.
 */
typedef void view_count_cb(void *arg, int code, struct error *error, uint64_t n_runs);
void view_count_ask(struct ch_client *client, const struct ch_caps *caps, const char *database,
                    const char *table, view_count_cb *done, void *arg);

#endif
