/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks at the files in which a table that is not replicated keeps its mutations.
 *
 * A query of system.mutations visits every table of the server, and waits until all are loaded. For
 * most tables, the files show that it would list no RENAME COLUMN.
 */
#ifndef CHXA_TABLES_TABLE_MUTATIONS_H
#define CHXA_TABLES_TABLE_MUTATIONS_H

#include "tables/table.h"

/* False only if all of the table's mutations could be read, and none renames a column. Blocks: call
 * it on a worker thread. */
bool table_may_have_renames(const struct ch_table *table);

#endif
