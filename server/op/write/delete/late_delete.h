/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a DELETE that comes after an INSERT into its table. The commit deletes first, and then attaches all
 * staged parts. That gives the rows of the job's own order if the condition matches none of the parts that are staged
 * so far. ClickHouse says whether it does, in a carrier. Private to the files with a write's steps.
 *
 * An INSERT that is still running counts as coming after the DELETE.
 *
 * On shards, each member checks its own parts, and the root checks that no other node has any. A member
 * cannot tell which earlier shares count, and a failed attempt of an INSERT with chxa_delete has left matching rows. So
 * there only a DELETE without rows may come late.
 *
 * After a crash, recovery finds a scratch table, and drops it.
 */
#ifndef CHXA_OP_WRITE_DELETE_LATE_DELETE_H
#define CHXA_OP_WRITE_DELETE_LATE_DELETE_H

#include "op/write/write_private.h"

/* True if the step "late" is due. It sets write->is_late. */
bool write_may_be_late(const struct coord_write *write);
op_step_run write_late;

#endif
