/* SPDX-License-Identifier: Apache-2.0
 *
 * What only repair/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_REPAIR_REPAIR_STATE_H
#define CHXA_OP_REPAIR_REPAIR_STATE_H

#include "op/txn/txn.h"

struct coord_repair {
    struct op *fsck;    /* running, or NULL */
    struct op *restore; /* running, or NULL */
};

struct txn_repair {
    bool convert_tries; /* txn->convert is a dry run */
};

#endif
