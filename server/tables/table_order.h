/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether the order of a table's parts can change its rows. Pure; any thread.
 */
#ifndef CHXA_TABLES_TABLE_ORDER_H
#define CHXA_TABLES_TABLE_ORDER_H

#include <stdbool.h>

/* schema: that of a table in the MergeTree family. A doubt means "yes". Rounding does not count,
 * because it depends on the merges anyway. */
bool table_order_matters(const char *schema);

#endif
