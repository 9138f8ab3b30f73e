/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a column that a table has lost was merely dropped. A migration may have copied its
 * values into another column first, and that backfill has missed the staged rows.
 *
 * system.mutations lists neither a merge nor a lightweight UPDATE, and it forgets. So the list counts
 * only if the table's definition rules out those two, and if it shows that it has forgotten nothing.
 * Even that is no proof: an unreplicated table keeps no trace of a killed mutation, and an
 * INSERT … SELECT leaves none. So whoever leaves out a column must keep the old parts.
 *
 * Threads: pure.
 */
#ifndef CHXA_TABLES_SCHEMA_TABLE_DROPS_H
#define CHXA_TABLES_SCHEMA_TABLE_DROPS_H

#include "ch/ch_rows.h"
#include "tables/table.h"

#define TABLE_DROPS_SHAPE CH_JSON_ROWS("ttnnn")

/* Appends a query for the table's mutations. Those from since_ms on may have missed the rows. */
void table_drops_put_query(const struct ch_caps *caps, const struct ch_table *now, int64_t since_ms,
                           struct buf *sql);

/* True if the answer has the column's DROP, and no mutation that evidently copies it. That is enough
 * for an operator, who knows the migration. */
bool table_drops_lists(const json_t *rows, const char *column);

/* Returns why another column may have got a dropped one's values (malloc'd), or NULL. The answer
 * must list a DROP. staged: the schema of the rows, as table_schema_merge gives it. */
char *table_drops_doubt(const json_t *rows, const char *staged, const struct ch_table *now);

/* For a table that has a column of each staged name: returns why one of them may be another column
 * (malloc'd), or NULL. */
char *table_drops_replaced(const json_t *rows, const char *staged, const struct ch_table *now);

#endif
