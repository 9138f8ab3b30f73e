/* SPDX-License-Identifier: Apache-2.0
 *
 * See shards_state.h.
 */
#include "op/shards/shards_state.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/branch.h"
#include "op/shards/shards.h"

#include <stdlib.h>

void shards_open(struct coord *coord)
{
    coord->shards = mem_alloc(sizeof *coord->shards);
    TAILQ_INIT(&coord->shards->rounds);
}

void shards_txn_new(struct txn *txn)
{
    txn->shards = mem_alloc(sizeof *txn->shards);
}

void shards_txn_reused(struct txn *txn)
{
    txn->shards->orphaned = false;
    json_object_clear(txn->shards->begun);
}

void shards_txn_free(struct txn *txn)
{
    json_decref(txn->shards->members);
    json_decref(txn->shards->begun);
    json_decref(txn->shards->keep);
    free(txn->shards);
}

void shares_keep(struct txn *txn, json_t *keep)
{
    json_decref(txn->shards->keep);
    txn->shards->keep = json_incref(keep);
}

void branch_begun(struct txn *txn)
{
    txn->shards->look_ms = clock_monotonic_ms() + BRANCH_LOOK_MS;
}

bool branch_is_orphaned(const struct txn *txn)
{
    return txn->shards->orphaned;
}

void branch_set_orphaned(struct txn *txn)
{
    txn->shards->orphaned = true;
}
