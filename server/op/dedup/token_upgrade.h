/* SPDX-License-Identifier: Apache-2.0
 *
 * Up to 0.9.0, the token of an implicit INSERT named its transaction, "token:<hash>". The store keeps those
 * records for retention_ms, each with an empty transaction as its *note*.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_TOKEN_UPGRADE_H
#define CHXA_OP_DEDUP_TOKEN_UPGRADE_H

#include "op/coord.h"
#include "tables/table.h"

#define IMPLICIT_TOKEN_PREFIX "token:"

/* Writes the id of the token's transaction. Of the replicated tables that have one name on several
 * shards, only the first to get the token had that id. The others had a second one. Returns false if
 * the table has no such id. */
bool token_upgrade_xid(const struct coord *coord, const struct ch_table *table, const char *token,
                       bool is_second, char ret_xid[static CHXA_XID_BYTES_MAX + 1]);

#endif
