/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes the folders of committed transactions after the commit has answered. The commit only
 * renames them (staged_spend). A stop may leave some, so each start removes all.
 *
 * Threads: the loop's. All removals together occupy one worker at most.
 */
#ifndef CHXA_OP_COMMIT_SPENT_H
#define CHXA_OP_COMMIT_SPENT_H

#include "op/txn/txn.h"

/* True if another folder may wait for its removal. False while the disk does not keep up: a commit
 * then removes its folder itself. */
bool spent_has_room(const struct coord *coord);
/* Removes what staged_spend has left on that disk under this number. 0: under any. */
void spent_remove(struct coord *coord, const char *root, uint64_t number);

#endif
