/* SPDX-License-Identifier: Apache-2.0
 *
 * What the operations of dedup/ add to the step driver.
 */
#ifndef CHXA_OP_DEDUP_DEDUP_STEP_H
#define CHXA_OP_DEDUP_DEDUP_STEP_H

#include "op/txn/txn.h"

/* If code is not 0, ends the operation with a copy of the error, and returns true. */
static inline bool dedup_failure_ends_step(struct op *op, int code, const struct error *error)
{
    if (code == 0)
        return false;
    error_copy(&op->error, error);
    op->error.code = code;
    op_end(op, code);
    return true;
}

#endif
