/* SPDX-License-Identifier: Apache-2.0
 *
 * The rule against leaks: no table of ours lets a user read more than they could without it.
 *
 *   1. In a user's own database, where that user has grants, a table gets only rows that the user
 *      may read, and those grants must not reach from it to other tables. See below.
 *   2. Every other table is closed by grants. A write is refused while somebody may read our
 *      databases, but not all of a table that it fills (readers.h).
 *
 * Row policies (privacy.h) are only a second guard, because some statements ignore them.
 *
 * Grants on one table reach the hidden rows of another in two ways:
 *
 *   parts      ATTACH, REPLACE and MOVE PARTITION ignore row policies, but need two tables of one
 *              shape. So this file *seals* each table, with a shape that no table of a user has. Its
 *              sorting key ends with a constant, which changes no byte of a part. Where that cannot
 *              be, it has one more column, and so its parts cannot be staged.
 *   mutations  Their subqueries ignore row policies, and no table setting keeps them from running.
 *              So a writer may mutate only the tables for dry runs. Those stay empty, and exist only
 *              for a user who may delete from the original. No other table is made where somebody
 *              could mutate it who may mutate no real table (readers.h).
 *
 * A table that gets the column is created in the node's database, and renamed once it is sealed.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_SEAL_H
#define CHXA_SCRATCH_SEAL_H

#include "tables/table.h"

enum seal {
    SEAL_NONE,   /* the table has no parts, or the server has no access rules */
    SEAL_KEY,    /* its CREATE has the clause of seal_engine */
    SEAL_COLUMN, /* seal_put_column adds it */
};

#define SEAL_COLUMN_NAME "chxad_seal"

/* The sealed clause of a table that keeps its rows in the order of their arrival. */
#define SEAL_UNSORTED "MergeTree PRIMARY KEY tuple() ORDER BY materialize(0)"

/* Returns the seal for a copy of this table. */
enum seal seal_of(const struct ch_table *table, const struct ch_caps *caps);

/* Returns the engine clause with SEAL_KEY, malloc'd. A clause that has it gets only our spelling,
 * so that two can be compared. */
char *seal_engine(const char *engine);

/* Returns the engine clause for a dry run, malloc'd. Its table takes no INSERT, unless it has the old
 * syntax. Its seal is another one, so it takes no parts from an inbox or audit table either. */
char *seal_dry_engine(enum seal seal, const char *engine);

/* Appends the ALTER for SEAL_COLUMN. */
void seal_put_column(const char *database, const char *name, bool is_dry, struct buf *sql);

#endif
