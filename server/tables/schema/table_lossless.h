/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the ALTERs that lose no value from those that need a person. Both arguments of each function
 * are schemas (table_schema.h).
 *
 * Threads: pure.
 */
#ifndef CHXA_CH_TABLE_LOSSLESS_H
#define CHXA_CH_TABLE_LOSSLESS_H

#include <stdbool.h>

/* True if a conversion gives the staged rows what they would have if they had been in the table at
 * the ALTER. Besides what table_schema_compatible allows, the table may have wider types, other
 * DEFAULT and MATERIALIZED expressions, TTLs, indexes and projections, and fewer columns. Whether a
 * missing column was dropped or renamed is for the caller to find out. */
bool table_schema_is_lossless(const char *staged, const char *now);
/* True if the change is lossless, and parts that it has missed still read rightly. They then fare
 * like those of an INSERT that ran beside the ALTER. */
bool table_schema_reads_missed(const char *staged, const char *now);

#endif
