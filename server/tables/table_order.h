/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether the order of a table's parts can change its rows. Pure; any thread.
 */
#ifndef CHXA_TABLES_TABLE_ORDER_H
#define CHXA_TABLES_TABLE_ORDER_H

#include "sql/table_structure.h"

/* True if merging the same parts in another order may give other rows, or if we cannot tell. The
 * table is in the MergeTree family. Rounding does not count, because it depends on
 * the merges anyway. */
bool table_order_matters(const struct table_structure *table);
/* The same for the schema that rows were staged with. */
bool table_order_matters_staged(const char *schema);

#endif
