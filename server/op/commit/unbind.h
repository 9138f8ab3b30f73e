/* SPDX-License-Identifier: Apache-2.0
 *
 * After a prepare or a rollback, the user may drop whatever an INSERT would have let them drop. So
 * both first drop the scratch tables that depend on the user's objects (scratch_unbind).
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_UNBIND_H
#define CHXA_OP_UNBIND_H

#include "op/txn/step.h"

/* Drops the scratch tables that depend on the user's objects. Returns true if the step must wait
 * for that, and will run again. Call it in a step, once no write is in flight. */
[[nodiscard]] bool unbind_ends_step(struct op *op);

#endif
