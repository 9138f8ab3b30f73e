/* SPDX-License-Identifier: Apache-2.0
 *
 * See commit_state.h.
 */
#include "op/commit/commit_state.h"

#include "base/mem.h"
#include "op/commit/commit.h"
#include "op/commit/merge_wake.h"
#include "op/commit/order/overtaken.h"
#include "op/commit/quorum.h"

#include <stdlib.h>

void commits_open(struct coord *coord)
{
    coord->commits = mem_alloc(sizeof *coord->commits);
    coord->commits->wakes = merge_wakes_new(coord->client, &coord->caps);
    coord->commits->types = mem_made(json_object());
    STAILQ_INIT(&coord->commits->spent);
}

void commits_sweep(struct coord *coord)
{
    merge_wakes_send(coord->commits->wakes);
    overtaken_sweep(coord);
}

void commits_txn_new(struct txn *txn)
{
    txn->commit = mem_alloc(sizeof *txn->commit);
}

void commits_op_ended(struct txn *txn)
{
    quorum_wait_free(txn->commit->quorum_wait);
    free(txn->commit->waiver);
    free(txn->commit->overtaken);
    json_decref(txn->commit->here);
    json_decref(txn->commit->on_shards);
    *txn->commit = (struct txn_commit){.tried = txn->commit->tried};
}

void commits_txn_free(struct txn *txn)
{
    commits_op_ended(txn);
    json_decref(txn->commit->tried);
    free(txn->commit);
}

void commit_decide_anyway(struct txn *txn)
{
    txn->commit->decide_anyway = true;
}

bool commit_awaits_quorum(const struct txn *txn)
{
    return txn->commit->quorum_wait != NULL;
}

void commit_waive(struct txn *txn, const char *reason)
{
    mem_replace(&txn->commit->waiver, reason);
}
