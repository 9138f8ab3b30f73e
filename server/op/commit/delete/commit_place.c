/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step that lets other commits go on while this one only waits: for a DELETE's mutations, or for
 * replicas. The step table is in commit.c.
 *
 * It stores `placed` in the record, once every table has its mutation and its parts. From then on this
 * commit sends neither a removal nor a part, even if its disk is restored: a later run may have committed.
 * That run may also delete its rows, so attached parts must first have their quorum (commit_quorum.c).
 * A root is placed only after all its branches.
 *
 * After a crash, recovery finds `placed`, or comes here again.
 */
#include "op/commit/delete/commit_delete.h"

#include "op/commit/commit_overwrite.h"
#include "op/commit/quorum.h"

bool commit_must_place(struct commit *commit)
{
    const struct chxa_record *record = &commit->op.txn->record;
    if (!chxa_record_removes(record) || record->placed || record->discarding ||
        !commit_branches_are_placed(commit))
        return false;
    bool waits = (record->branches && !commit->gathered) || commit_find_awaited(commit);
    for (size_t i = 0; i < commit->n_tables; i++)
        waits = waits || quorum_is_awaited(record, commit->tables[i].target);
    return waits && (record->parent || commit_may_have_rivals(commit));
}

static void amend_placed(struct op *op, struct chxa_record *record)
{
    (void)op;
    record->placed = true;
}

static void placed(struct op *op, int code)
{
    if (code == 0) {
        txn_note(op->txn, NULL);
        commit_continue_pass((struct commit *)op);
    } else if (code == CHXA_E_STORE_CONFLICT) {
        commit_restart((struct commit *)op);
    } else {
        txn_note(op->txn, "%s", error_message(&op->error));
        commit_wait((struct commit *)op, NULL);
    }
}

void commit_place(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    txn_store_amended(op, CHXA_COMMITTING, chxa_record_reason(record), record->blocked,
                      amend_placed, placed);
}
