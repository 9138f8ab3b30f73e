/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit's step that waits for the quorum (quorum.h). The step table is in commit.c.
 *
 * After a crash, recovery finds Committing with every part attached, and waits again. By then the
 * parts may be merged or lost, so a wait journals their names in the table. It has no time limit: it
 * ends when the replicas have the rows, or when an operator waives it.
 */
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"
#include "op/commit/quorum.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

/* Returns a new wait for the tables that have a quorum, or NULL if none has. */
static struct quorum_wait *tables_to_await(const struct commit *commit)
{
    struct quorum_wait *wait = NULL;
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        uint64_t quorum = quorum_of(&commit->op.txn->record, table->target);
        struct replica_watch *watch = NULL;
        if (table->overwrite) {
            if (quorum > 1 && !table->given_up) {
                wait = wait ? wait : quorum_wait_new();
                quorum_wait_add_log(wait, &table->now, quorum);
            }
            continue;
        }
        /* A table that was never found has only parts that were given up. */
        for (size_t j = 0; quorum > 1 && table->now.table && j < table->n_parts; j++) {
            const struct commit_part *part = &table->parts[j];
            if (part->fate == FATE_GIVEN_UP)
                continue;
            wait = wait ? wait : quorum_wait_new();
            watch = watch ? watch : quorum_wait_add(wait, &table->now, quorum);
            replica_watch_add(watch, part->part.partition_id,
                              part->place.active ? part->place.active : part->place.note.seen);
        }
    }
    return wait;
}

static void waive(struct commit *commit, const char *why)
{
    struct txn *txn = commit->op.txn;
    char *before = commit->remark;
    commit->remark = mem_printf("%s%san operator waived the quorum (%s) while it was %s",
                                before ? before : "", before ? "; " : "", txn->commit->waiver, why);
    free(before);
    log_warn("quorum waived", "xid=%s reason=\"%s\"", txn_xid(txn), commit->remark);
}

/* Journals the names that the parts have in their replicated tables. It ignores errors: without its
 * name, all parts of its partition stand in for a part. */
static void note_names_work(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    struct error ignored = {0};
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        for (size_t j = 0; table->now.replicated && j < table->n_parts; j++) {
            const struct commit_part *part = &table->parts[j];
            const char *name = part->place.active, *seen = part->place.note.seen;
            if (name && (seen == NULL || strcmp(seen, name) != 0))
                staged_note_seen(table->target->roots[part->part.disk], op->xid, &part->part, name,
                                 &ignored);
        }
    }
    error_clear(&ignored);
}

static void looked(void *arg, const char *why)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct txn *txn = op->txn;
    if (why && txn->commit->waiver == NULL) {
        txn_note_caused(txn, CAUSE_QUORUM_AWAITED, "%s", why);
        op_retry(op, NULL, quorum_pause_ms(op->tries));
        return;
    }
    if (why)
        waive(commit, why);
    txn_note(txn, NULL);
    op_next(op);
}

static void look(struct op *op)
{
    quorum_wait_look(op->txn->commit->quorum_wait, op->coord, looked, op);
}

void commit_quorum(struct op *op)
{
    struct txn *txn = op->txn;
    if (txn->commit->quorum_wait) {
        look(op);
        return;
    }
    txn->commit->quorum_wait = tables_to_await((struct commit *)op);
    if (txn->commit->quorum_wait)
        op_blocking(op, note_names_work, look);
    else
        op_next(op);
}
