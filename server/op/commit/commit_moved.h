/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds attached parts of a plain table that ClickHouse has moved to another disk.
 *
 * A move copies the part and removes the original at once, so its inode proves nothing, and on a
 * cold disk its files cannot be read. But ClickHouse still reports its hash. Parts for a table with
 * several disks have a mark (staging/part_mark.h), so nobody else's part has that hash.
 */
#ifndef CHXA_OP_COMMIT_MOVED_H
#define CHXA_OP_COMMIT_MOVED_H

#include "op/commit/commit_private.h"

/* Returns the table's folders on all disks, also on those that it got after the writes. The first
 * ones are table->paths, so a part's disk is an index here, too. Free only the array. Pure. */
char **commit_all_paths(const struct commit_table *table, size_t *ret_n);

/* Appends an SQL expression: a text with the hashes of the parts that may be ours. It starts with a
 * letter. */
void commit_moved_put_sql(const struct commit_table *table, struct buf *sql);

/* Sets part->room.copy and .ours if `hashes`, that text, has the part's. On a worker thread. */
int commit_moved_find(const struct commit_table *table, const char *xid, const char *hashes,
                      struct commit_part *part, struct error *error);

#endif
