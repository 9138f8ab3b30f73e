/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and rebuilds the engine clause, system.tables.engine_full. Pure; any thread.
 *
 * The scanner respects quotes and parentheses. So a user's comment, name or string that looks like
 * a keyword never appears at the top level.
 */
#ifndef CHXA_CH_TABLE_ENGINE_H
#define CHXA_CH_TABLE_ENGINE_H

#include <stdbool.h>
#include <stdint.h>

/* Removes Replicated and its two string arguments from system.tables.engine_full. Returns
 * malloc'd text, or NULL if the clause cannot be parsed. */
char *table_engine_plain(const char *engine_full);

/* Returns the engine's name, and its arguments without parentheses ("" if none), both malloc'd.
 * False if the text cannot be parsed. */
bool table_engine_split(const char *engine_full, char **ret_name, char **ret_arguments);

/* True if the engine may combine rows into none at all, as SummingMergeTree does. Takes its name, or
 * its whole clause. */
bool table_engine_cancels(const char *engine);

/* True for MergeTree(date, key, granularity): arguments, and no clause after them. */
bool table_engine_is_old_syntax(const char *engine_plain);

/* Returns what follows the engine's arguments, and in *ret_settings the word SETTINGS, or the end.
 * Both point into the text, which must be one that table_engine_split accepts. */
const char *table_engine_clauses(const char *engine_plain, const char **ret_settings);

/* The TTL clause without its first word, "" when there is none. malloc'd. */
char *table_engine_ttl(const char *engine_plain);

/* Reads a number from the SETTINGS; true is 1. False if the clause does not set it to a number. */
bool table_engine_number(const char *engine_plain, const char *setting, uint64_t *ret_number);

/* Builds a scratch table's engine clause (malloc'd). `settings` ("name = value, …") override the
 * SETTINGS of engine_plain, and those in `dropped` (same format) are removed. Old-syntax engines
 * cannot have settings, and stay unchanged. */
char *table_engine_with_settings(const char *engine_plain, const char *settings,
                                 const char *dropped);

/* Returns the clause (malloc'd) of a copy that has only this disk. Its TTL keeps the moves, with IF
 * EXISTS, so that each part knows when it is due. */
char *table_engine_on_disk(const char *engine_plain, const char *disk);

/* These return a piece of a CREATE or ATTACH statement that ClickHouse has written (malloc'd), or
 * NULL: the engine clause, and the list of columns without its parentheses. */
char *table_engine_of(const char *definition);
char *table_engine_columns_of(const char *definition);

/* Reads the table that an Alias in own_database stands for; both names are malloc'd. False for
 * other engines, and if the clause cannot be parsed. */
bool table_engine_alias(const char *engine_full, const char *own_database, char **ret_database,
                        char **ret_table);

#endif
