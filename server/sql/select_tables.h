/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a client's SELECT name its tables as ClickHouse does in a view, for view_reads.h.
 * Pure; any thread.
 */
#ifndef CHXA_SQL_SELECT_TABLES_H
#define CHXA_SQL_SELECT_TABLES_H

#include "sql/insert_head.h"

/* Returns the text (malloc'd) with names in place of {name:Identifier}, and with the database before
 * each table that has none. It is not meant to be run. */
char *select_tables_qualify(const char *text, const char *database, insert_parameter *parameter,
                            void *arg);

#endif
