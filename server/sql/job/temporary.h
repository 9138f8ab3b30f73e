/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the DDL that may be about a temporary table, and so may change only its session:
 *
 *   CREATE [OR REPLACE] TEMPORARY TABLE …
 *   TRUNCATE TEMPORARY TABLE …
 *   {DROP | ALTER} [TEMPORARY] TABLE [IF EXISTS] name …
 *
 * The name has no database. Without the word TEMPORARY, only the session can tell what it means.
 * The DDL of harmless_ddl.h takes the same way through a port, so it counts too.
 * Accepts arbitrary bytes. Pure; any thread.
 */
#ifndef CHXA_SQL_JOB_TEMPORARY_H
#define CHXA_SQL_JOB_TEMPORARY_H

#include "sql/insert_head.h"

/* True for a whole statement of these, unless it could reach another table or server. Then
 * *ret_head, unless that is NULL, gets its verb, its table and the offsets of its rest. */
bool temporary_read(const char *text, size_t len, struct insert_head *ret_head);
/* True if that was DDL of harmless_ddl.h which cannot mean a temporary table. Its failure ends no transaction. */
bool temporary_is_lasting(const struct insert_head *head);

/* A pattern for the engines whose rows end with their temporary table. */
#define TEMPORARY_KEEPS_ROWS "^(Memory|Null|Set|Join|(Tiny|Stripe)?Log|[A-Za-z]*MergeTree)$"
/* True for a CREATE that fills a table of any other engine from a query. */
bool temporary_create_passes_on(const char *text);

#endif
