/* SPDX-License-Identifier: Apache-2.0
 *
 * See unbind.h.
 */
#include "op/commit/unbind.h"

#include "op/txn/txn.h"

/* A DROP takes ClickHouse some milliseconds. */
#define POLL_MS 2u

bool unbind_ends_step(struct op *op)
{
    bool waits = false;
    const struct txn_target *target;
    TAILQ_FOREACH (target, &op->txn->targets, link)
        if (op->coord->pool && scratch_unbind(op->coord->pool, &target->alone->tables[0], op))
            waits = true;
    if (waits)
        op_retry(op, NULL, POLL_MS);
    return waits;
}
