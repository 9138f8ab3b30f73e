/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows a column through the RENAME COLUMN commands that system.mutations lists.
 *
 * Threads: pure.
 */
#ifndef CHXA_CH_TABLE_RENAMES_H
#define CHXA_CH_TABLE_RENAMES_H

#include <stdbool.h>
#include <stddef.h>

/* Returns the column's name after all of the alters, malloc'd. They come in any order, each as
 * "RENAME COLUMN a TO b, mutation_7.txt" (table_schema.alters). Other texts are skipped.
 * NULL: another column took its name, so it had been dropped. */
char *table_renames_follow(const char *const *alters, size_t n, const char *column);
/* The other way: returns the name that the column had before the alters. NULL: it was added after
 * another column had given up its name. */
char *table_renames_origin(const char *const *alters, size_t n, const char *column);
/* True if the command of a mutation drops this column, or the Nested column that it belongs to. */
bool table_renames_is_drop(const char *command, const char *column);

#endif
