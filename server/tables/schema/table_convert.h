/* SPDX-License-Identifier: Apache-2.0
 *
 * Recreates the structure that rows were staged with, and decides which of their columns a
 * conversion (op/repair/convert.c) copies.
 *
 * Threads: pure.
 */
#ifndef CHXA_CH_TABLE_CONVERT_H
#define CHXA_CH_TABLE_CONVERT_H

#include <jansson.h>
#include <stdbool.h>

/* Returns a structure for table_schema_old_table that can read the parts of both of these; malloc'd.
 * NULL unless one of them only adds to the other, and no added column has a TTL. */
char *table_schema_merge(const char *a, const char *b);

/* Returns a new array with the stored columns of `staged` that `now` does not store. */
json_t *table_schema_gone(const char *staged, const char *now);

/* True if the table has had a RENAME COLUMN since `staged`. If a column must get its name back before
 * a conversion, replaces the malloc'd *why with both its names. */
bool table_schema_has_renames(const char *staged, const char *now, char **why);

/* True if a partition's id means the same rows in both. */
bool table_schema_same_partitions(const char *staged, const char *now);

struct buf;
struct ch_table;

/* True if the table's parts have all that an INSERT has sent: it combines no rows, and has no EPHEMERAL
 * column. */
bool table_keeps_rows_as_sent(const struct ch_table *table);

/* Appends the DDL of an empty table with the structure `staged`, and the disks of
 * `now`. *ret_columns lists the columns that an INSERT … SELECT from that table into `now` must
 * copy; some may be MATERIALIZED. If false, *ret_why gives the reason. Both strings are
 * malloc'd. saw_drops: the columns that are gone were dropped, and not renamed. keeps_values: a
 * MATERIALIZED column is copied even if its expression has changed. */
bool table_schema_old_table(const char *staged, const struct ch_table *now, bool saw_drops,
                            bool keeps_values, const char *database, const char *name,
                            struct buf *ret_sql, char **ret_columns, char **ret_why);

/* Appends an expression for a row with the structure `staged`: true if one of its values does not fit
 * its type in `now`. Returns the columns with another type, malloc'd; NULL if there is none. */
char *table_schema_put_misfit(const char *staged, const char *now, struct buf *sql);

/* For rows that a Distributed table has sent: returns why `now` must not get them, malloc'd, or NULL.
 * Without internal_replication, each plain table of a shard gets them, but only one replica. */
char *table_schema_misplaced(const char *staged, const struct ch_table *now);

#endif
