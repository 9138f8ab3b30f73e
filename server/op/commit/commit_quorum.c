/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit's step that waits for the quorum (quorum.h). The step table is in commit.c.
 *
 * A commit that is to be placed (delete/commit_place.c) comes here twice. First it waits only for the quorum
 * of its attached parts. At its end it waits for all the rest, but not for parts that have left the table.
 *
 * After a crash, recovery finds Committing with every part attached, and waits again. By then the
 * parts may be merged or lost, so a wait journals their names in the table. It has no time limit: it
 * ends when the replicas have the rows, or when an operator waives it.
 */
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"
#include "op/commit/quorum.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

/* True if the commit has changed the table. One that was never found has only parts that were given
 * up. */
static bool has_changed(const struct commit_table *table)
{
    if (table->overwrite)
        return !table->given_up;
    bool any = table->deletion && table->deletion->note.gone;
    for (size_t i = 0; i < table->n_parts; i++)
        any = any || table->parts[i].fate != FATE_GIVEN_UP;
    return any && table->now.table;
}

static void watch_changes(struct replica_watch *watch, const struct chxa_record *record,
                          const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct commit_part *part = &table->parts[i];
        if (part->fate != FATE_GIVEN_UP)
            replica_watch_add(watch, part->part.partition_id,
                              part->place.active ? part->place.active : part->place.note.seen);
        else if (table->deletion && record->converted_to) /* that has not awaited the active ones */
            replica_watch_add(watch, part->part.partition_id, NULL);
    }
    if (table->deletion && table->deletion->note.gone)
        replica_watch_add_mutation(watch, commit_delete_tag_of(record->xid));
    if (record->placed)
        replica_watch_let_go(watch);
}

static bool parts_need_quorum(const struct chxa_record *record, const struct commit_table *table)
{
    return table->n_parts && table->overwrite == nullptr && quorum_of(record, table->target) > 1;
}

bool commit_parts_need_quorum(const struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++)
        if (parts_need_quorum(&commit->op.txn->record, &commit->tables[i]))
            return true;
    return false;
}

/* Returns a new wait for the tables that have a quorum, or NULL if none has. is_early: the commit is
 * yet to be placed. */
static struct quorum_wait *tables_to_await(const struct commit *commit, bool is_early)
{
    const struct chxa_record *record = &commit->op.txn->record;
    struct quorum_wait *wait = NULL;
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        uint64_t quorum = quorum_of(record, table->target);
        if (!quorum_is_awaited(record, table->target) || !has_changed(table) ||
            (is_early && !parts_need_quorum(record, table)))
            continue;
        wait = wait ? wait : quorum_wait_new();
        if (table->overwrite)
            quorum_wait_add_log(wait, &table->now, quorum);
        else
            watch_changes(quorum_wait_add(wait, &table->now, quorum), record, table);
        quorum_wait_relax(wait, quorum_least_of(record, table->target));
        if (!is_early && quorum_awaits_active(record, table->target))
            quorum_wait_add_active(wait);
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

static void go_on(struct op *op)
{
    if (commit_must_place((struct commit *)op)) {
        quorum_wait_free(op->txn->commit->quorum_wait);
        op->txn->commit->quorum_wait = nullptr;
        op_goto(op, commit_place);
    } else {
        op_next(op);
    }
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
    go_on(op);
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
    struct commit *commit = (struct commit *)op;
    txn->commit->quorum_wait = tables_to_await(commit, commit_must_place(commit));
    if (txn->commit->quorum_wait)
        op_blocking(op, note_names_work, look);
    else
        go_on(op);
}
