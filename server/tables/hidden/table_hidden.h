/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells a table that the node's account may not see from one that does not exist. System tables
 * list neither.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_TABLES_HIDDEN_TABLE_HIDDEN_H
#define CHXA_TABLES_HIDDEN_TABLE_HIDDEN_H

#include "ch/ch_http.h"

/* *missing says that the table does not exist, and must live until the callback. If the account
 * could not see such a table, this replaces its message by one that names the GRANT. */
void table_explain_missing(struct ch_client *client, const char *database, const char *table,
                           struct error *missing, void (*done)(void *arg), void *arg);

#endif
