/* SPDX-License-Identifier: Apache-2.0
 *
 * The rule against leaks: no table of ours lets a user read more than they could without it.
 *
 *   1. In a user's own database, where that user has grants, every table is *sealed* before it
 *      arrives, and gets only rows that the user may read. This file seals it.
 *   2. Every other table is closed by grants. A write is refused while somebody may read our
 *      databases, but not all of a table that it fills (readers.h).
 *
 * Row policies (privacy.h) are only a second guard, because some statements ignore them.
 *
 * A seal stops the two ways in which grants on one table reach the hidden rows of another:
 *
 *   parts      ATTACH, REPLACE and MOVE PARTITION ignore row policies, but need two tables of one
 *              shape. So a sealed table has a shape that no table of a user has. Its sorting key
 *              ends with a constant, which changes no byte of a part. Where that cannot be, it has
 *              one more column, and so its parts cannot be staged.
 *   mutations  Their subqueries ignore row policies. So a sealed table runs none, until ClickHouse
 *              restarts or gets SYSTEM START MERGES.
 *
 * To make one: create it in the node's database, run the statements of seal_put, and RENAME it. A
 * table that takes partitions from its original must get those first, and then the column.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_SEAL_H
#define CHXA_SCRATCH_SEAL_H

#include "tables/table.h"

enum seal {
    SEAL_NONE,   /* the table has no parts, or the server has no access rules */
    SEAL_KEY,    /* its CREATE has the clause of seal_engine */
    SEAL_COLUMN, /* seal_put adds it */
};

constexpr size_t SEAL_STATEMENTS_MAX = 2;

/* The sealed clause of a table that keeps its rows in the order of their arrival. */
#define SEAL_UNSORTED "MergeTree PRIMARY KEY tuple() ORDER BY materialize(0)"

/* Returns the seal for a copy of this table. */
enum seal seal_of(const struct ch_table *table, const struct ch_caps *caps);

/* Returns the engine clause with SEAL_KEY, malloc'd. A clause that has it gets only our spelling,
 * so that two can be compared. */
char *seal_engine(const char *engine);

/* Appends the i-th statement that seals a table after its CREATE. False: there are no more. */
bool seal_put(enum seal seal, const char *database, const char *name, size_t i, struct buf *sql);

#endif
