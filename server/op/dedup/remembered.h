/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a table still remembers the parts of a committed INSERT. If it does not, ClickHouse would
 * store a repeat, so nothing needs that INSERT's claims.
 *
 * A replicated table says so itself: our ATTACH leaves an id in its window, which goes when that of a direct
 * INSERT would. For other tables we count the blocks that have come since. A table that is missing, or is
 * another one, proves nothing, because the right one may have been renamed.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_REMEMBERED_H
#define CHXA_OP_DEDUP_REMEMBERED_H

#include "op/dedup/filled_tables.h"

/* Answers one question at a time, and asks ClickHouse only once for each table. An answer says nothing about
 * later commits. So make it after reading the records, unless they are this node's own. */
struct remembered;
struct remembered *remembered_new(struct coord *coord);
/* Accepts NULL. */
void remembered_free(struct remembered *remembered);

/* Errors as in ch_ask.h. */
typedef void remembered_cb(void *arg, int code, struct error *error);
/* Sets the `memory` and the room of each selected table, and calls back, maybe at once. */
void remembered_ask(struct remembered *remembered, struct filled_tables *tables,
                    remembered_cb *done, void *arg);
/* True if each table is known to have forgotten the parts. */
bool remembered_by_none(const struct filled_tables *tables);
/* Counts the parts for a table that the open transaction `xid` has staged at this node before those of
 * `ours`, a set of write ids. If that is NULL, it counts all. */
int64_t remembered_count_ahead(struct coord *coord, const char *xid, const char *database,
                               const char *table, const json_t *ours);

#endif
