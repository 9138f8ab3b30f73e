/* SPDX-License-Identifier: Apache-2.0
 *
 * See repair_state.h.
 */
#include "op/repair/repair_state.h"

#include "base/mem.h"
#include "op/repair/repair.h"

#include <stdlib.h>

void repair_open(struct coord *coord)
{
    coord->repair = mem_alloc(sizeof *coord->repair);
}

void repair_txn_new(struct txn *txn)
{
    txn->repair = mem_alloc(sizeof *txn->repair);
}

void repair_txn_free(struct txn *txn)
{
    free(txn->repair->schemas);
    error_clear(&txn->repair->failure);
    free(txn->repair);
}

bool convert_only_tries(const struct txn *txn)
{
    return txn->repair->convert_tries;
}
