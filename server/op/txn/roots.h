/* SPDX-License-Identifier: Apache-2.0
 *
 * The disks that the node has locked: coord->roots.
 *
 * Recovery locks ClickHouse's disk `default`, and each other one on which this node has left
 * something. Any further disk is locked when the first write for a table on it arrives. So the node
 * does not need a disk that gets no rows, such as one for backups.
 *
 * Threads: the loop's. The list only grows, and never moves, so workers may read it meanwhile.
 */
#ifndef CHXA_OP_TXN_ROOTS_H
#define CHXA_OP_TXN_ROOTS_H

#include "op/txn/txn.h"

#define COORD_ROOTS_MAX 1024u

/* Appends a copy of the root, unless it is listed or the list is full. */
void roots_add(struct coord *coord, const char *root);
/* Returns false if all disks of the table are locked. Otherwise it starts to lock one, and then
 * ends the step: the step runs again, or the operation fails. */
[[nodiscard]] bool roots_locking_ends_step(struct op *op, const struct ch_table *table);

#endif
