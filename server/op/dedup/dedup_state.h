/* SPDX-License-Identifier: Apache-2.0
 *
 * What only dedup/ knows of the node.
 */
#ifndef CHXA_OP_DEDUP_DEDUP_STATE_H
#define CHXA_OP_DEDUP_DEDUP_STATE_H

#include "op/dedup/dedup.h"
#include "op/txn/txn.h"

struct coord_dedup {
    TAILQ_HEAD(, batch_check) batches; /* those with a claim (retried_batch.c), oldest first */
};

#endif
