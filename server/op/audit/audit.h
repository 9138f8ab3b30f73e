/* SPDX-License-Identifier: Apache-2.0
 *
 * audit/ shows a user the rows of a prepared transaction. For each target it puts an *audit table*
 * into that user's database: a preview (op/write/preview/fill.h) with only the staged parts.
 * coord_audit in coord.h starts that.
 *
 * Invariants
 *   - An audit changes nothing of its transaction, and no commit or rollback waits for it.
 *   - A user gets an audit table only if they may read every row and column of its target.
 *   - It is sealed before they can reach it (scratch/seal.h).
 *   - It is dropped once the transaction is no longer Prepared, or at the node's next start.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_AUDIT_AUDIT_H
#define CHXA_OP_AUDIT_AUDIT_H

#include "op/txn/txn.h"

void audits_open(struct coord *coord);
/* Starts to drop the tables that are no longer needed. Call it four times a second. */
void audits_sweep(struct coord *coord);

#endif
