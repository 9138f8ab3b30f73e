/* SPDX-License-Identifier: Apache-2.0
 *
 * A funnel: a Null table with the ordinary columns of a scratch table, but with plain strings in the
 * place of LowCardinality, and a materialized view that passes its rows on to the scratch table.
 *
 * A row format makes a temporary column for each LowCardinality value, while the view converts whole
 * blocks. So an INSERT through the funnel costs less than half. The funnel computes the DEFAULTs, and
 * the scratch table the MATERIALIZED columns.
 *
 * Both objects are in the database of their scratch table, so its grants and policies close them too
 * (seal.h). They are dropped with it, and have names that a startup drops (scratch_owns).
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_FUNNEL_H
#define CHXA_SCRATCH_FUNNEL_H

#include "tables/scratch_table.h"
#include "tables/table.h"

/* Returns why the table can have no funnel, or would gain nothing from one; or NULL. */
const char *funnel_obstacle(const struct ch_table *table);

/* Names the funnel after a name from scratch_pool_name. */
void funnel_name(struct funnel *funnel, const char *name);

constexpr size_t FUNNEL_STATEMENTS = 3;

/* Appends the i-th statement that makes the scratch table's funnel. The last one fails unless both
 * have the same columns. Run them in the table's database, with caps->create_params, and with
 * caps->funnel_params, so that they fail if the account may not set these. */
void funnel_put_statement(const struct ch_table *table, const struct ch_caps *caps,
                          const struct scratch *scratch, size_t i, struct buf *sql);

#endif
