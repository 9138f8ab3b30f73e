/* SPDX-License-Identifier: Apache-2.0
 *
 * Asserts the commit's invariants before each step that publishes or deletes rows. The headers of
 * commit.c, commit_overwrite.c and delete/commit_delete.c explain them.
 *
 * Only our own logic is asserted: what earlier steps have concluded, and so the jumps between steps. A
 * damaged disk or record must stay an error of the step that reads it, or the node would abort at
 * every start.
 */
#include "op/commit/commit_overwrite.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"

#include <assert.h>

static const struct chxa_record *record_of(const struct commit *commit)
{
    return &commit->op.txn->record;
}

static void before_decision(const struct commit *commit)
{
    assert(!commit->checks);
    assert(!commit_is_decided(commit));
    if (record_of(commit)->parent || commit->op.txn->commit->decide_anyway)
        return; /* its root or an operator has decided */
    assert(commit->explained && commit->trouble.code == 0 && !commit_is_outdated(commit));
    assert(!commit_must_check_added(commit));
    for (size_t i = 0; i < commit->n_tables; i++) {
        assert(commit->tables[i].was_checked || commit->tables[i].done);
        assert(commit->tables[i].trouble.code == 0);
    }
}

/* Asserts that this node may change the current table, and returns it. */
static const struct commit_table *table_to_change(const struct commit *commit)
{
    assert(record_of(commit)->state == CHXA_COMMITTING);
    assert(!commit->checks && !commit->obey);
    assert(record_of(commit)->picked == NULL);
    assert(!record_of(commit)->placed);
    assert(commit->at < commit->n_tables);
    assert(!commit_table(commit)->done);
    return commit_table(commit);
}

static void before_handing_out(const struct commit *commit)
{
    const struct commit_table *table = table_to_change(commit);
    assert(table->overwrite == NULL);
    assert(!commit_owes_delete(table));
    assert(commit->n_chunk > 0);
    for (size_t i = 0; i < commit->n_chunk; i++) {
        const struct commit_part *part = &table->parts[commit->chunk[i]];
        assert(part->todo == PART_MOVE || part->todo == PART_RENAME || part->todo == PART_ATTACH);
        assert(part->fate == FATE_OPEN);
    }
}

static void before_attach(const struct commit *commit)
{
    before_handing_out(commit);
    assert(!commit_table(commit)->unsent); /* "send" has journaled the ALTER */
}

static void before_replace(const struct commit *commit)
{
    const struct commit_table *table = table_to_change(commit);
    assert(commit_can_replace(table));
    for (size_t i = 0; i < table->n_parts; i++)
        assert(table->parts[i].place.staged && table->parts[i].fate != FATE_GIVEN_UP);
}

static void after_replace(const struct commit *commit)
{
    const struct commit_table *table = table_to_change(commit);
    assert(commit_is_replaced(table));
    assert(!commit_can_replace(table)); /* so that no REPLACE can arrive late */
}

static void before_delete(const struct commit *commit)
{
    const struct commit_table *table = table_to_change(commit);
    assert(commit_owes_delete(table) && table->deletion->note.linked);
    assert(json_object_get(commit->carriers, table->deletion->fence));
    assert(table->deletion->joined.condition.len > 0);
    assert(commit->follow == FOLLOW_DUE);
    for (size_t i = 0; i < table->n_parts; i++) {
        assert(table->parts[i].todo == PART_MOVE || table->parts[i].fate == FATE_GIVEN_UP);
        assert(!table->parts[i].place.note.sent);
    }
}

static void after_delete(const struct commit *commit)
{
    const struct commit_delete *deletion = table_to_change(commit)->deletion;
    assert(deletion->is_found || deletion->is_confirmed);
    assert(json_object_get(commit->carriers, deletion->fence) == NULL); /* it is dropped */
}

static void before_discard(const struct commit *commit)
{
    assert(record_of(commit)->discarding);
}

static void after_all_tables(const struct commit *commit)
{
    assert(record_of(commit)->state == CHXA_COMMITTING);
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        assert(table->done);
        for (size_t j = 0; table->overwrite == NULL && j < table->n_parts; j++)
            assert(table->parts[j].fate == FATE_SURE || table->parts[j].fate == FATE_GIVEN_UP);
    }
}

static void before_place(const struct commit *commit)
{
    after_all_tables(commit);
    assert(!commit_must_follow(commit));
    assert(record_of(commit)->branches == NULL || commit->branches_attached);
}

static void before_outcome(const struct commit *commit)
{
    after_all_tables(commit);
    assert(!commit_must_follow(commit));
    assert(record_of(commit)->branches == NULL || commit->gathered);
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_delete *deletion = commit->tables[i].deletion;
        assert(deletion == NULL || deletion->note.gone || commit->hazard);
    }
}

static void before_clear(const struct commit *commit)
{
    assert(record_of(commit)->state == CHXA_COMMITTED);
    assert(!commit->is_spare || record_of(commit)->ended_by_node);
}

static const struct {
    op_step_run *step;
    void (*guard)(const struct commit *commit);
} guards[] = {
    {commit_decide, before_decision},   {commit_mend, before_handing_out},
    {commit_clone, before_handing_out}, {commit_move, before_handing_out},
    {commit_send, before_handing_out},  {commit_attach, before_attach},
    {commit_mark, before_replace},      {commit_replace, before_replace},
    {commit_shed, after_replace},       {commit_seal, after_replace},
    {commit_queue, before_delete},      {commit_enter, after_delete},
    {commit_discard, before_discard},   {commit_place, before_place},
    {commit_record, before_outcome},    {commit_clear, before_clear},
    {commit_follow, after_all_tables},
};

void commit_guard(struct op *op)
{
    for (size_t i = 0; i < sizeof guards / sizeof *guards; i++)
        if (guards[i].step == op->kind->steps[op->at].run)
            guards[i].guard((const struct commit *)op);
}
