/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the listed transactions that write to a table. A list names at most 100 tables of each, and
 * before the prepare only the owner knows any (owners.h). What cannot be ruled out stays in the list.
 *
 * A name is "table", or "database.table". Threads: the loop's.
 */
#ifndef CHXA_API_TABLE_SEARCH_H
#define CHXA_API_TABLE_SEARCH_H

#include "api/api_private.h"

/* False if the listed transaction shows that it does not write to the table. */
bool table_search_may_find(const json_t *listed, const char *name);

/* Removes the others from the array, and gives "tables_unknown" to those that cannot be told. Call
 * owners_ask first. The arguments must live until done, which may come within the call. */
void table_search(const struct api_call *call, json_t *transactions, const char *name,
                  void (*done)(void *arg), void *arg);

#endif
