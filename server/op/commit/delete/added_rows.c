/* SPDX-License-Identifier: Apache-2.0
 *
 * See added_rows.h.
 */
#include "op/commit/delete/added_rows.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/commit/commit.h"
#include "op/commit/commit_private.h"
#include "op/commit/delete/same_rows.h"
#include "op/shards/branch_round.h"
#include "op/txn/txn_writes.h"
#include "op/write/job/noted_reads.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "staging/delete/staging_reads.h"

#include <stdlib.h>
#include <string.h>

#define BRANCH_WAIT_MS 60000U

struct added_rows {
    struct op op;
    const struct chxa_record *record;
    struct chxa_record copy; /* of a branch, which a rollback may end meanwhile */
    json_t *notes;
    uint64_t started_ms;
    char *reader; /* the xid whose folder has them */
    char **roots; /* that may have saved notes */
    size_t n_roots;
    const struct chxa_target *only; /* after the decision: the table that is about to lose rows */
    json_t *own;                    /* … see table_marks_compare */
    json_t *sights;                 /* an array, see op/write/delete/sight.h */
    struct removal *removals;       /* those that are checked here */
    size_t n_removals, n_checked;
    struct branch_round *round;
    added_rows_cb *done;
    void *arg;
};

static op_step_run added_rows_notes, added_rows_removal, added_rows_branches;

static const struct op_step added_rows_steps[] = {
    /* load the notes and sights that were saved; a branch saves the notes of its root */
    {"notes", added_rows_notes, STEP_READS, FOR_DELETE},
    /* check each removal on this server */
    {"removal", added_rows_removal, STEP_LEADS, FOR_DELETE},
    /* a root: have its branches do the same */
    {"branches", added_rows_branches, STEP_LEADS, FOR_DELETE},
};
OP_KIND(added_rows);

static struct added_rows *start(struct coord *coord, const struct chxa_record *record,
                                added_rows_cb *done, void *arg)
{
    struct added_rows *check = mem_alloc(sizeof *check);
    check->record = record;
    check->started_ms = clock_monotonic_ms();
    check->sights = mem_made(json_array());
    check->done = done;
    check->arg = arg;
    check->op.xid = mem_strdup(record->xid);
    op_start(&check->op, &added_rows_kind, coord, NULL, NULL);
    return check;
}

void added_rows_check(const struct txn *txn, added_rows_cb *done, void *arg)
{
    added_rows_check_table(txn, NULL, NULL, done, arg);
}

void added_rows_check_table(const struct txn *txn, const struct chxa_target *target, json_t *own,
                            added_rows_cb *done, void *arg)
{
    struct added_rows *check = start(txn->coord, &txn->record, done, arg);
    /* Converted rows take over the removal of their origin. */
    for (const struct txn *it = txn; it;
         it = target ? commit_origin_of(txn->coord, txn_xid(it)) : NULL)
        mem_replace(&check->reader, txn_xid(it));
    check->only = target;
    check->own = own;
    check->notes = noted_reads_copy(txn);
    check->roots = txn_roots(txn, true, &check->n_roots);
}

void coord_check_added(struct coord *coord, const struct chxa_record *branch, json_t *notes,
                       added_rows_cb *done, void *arg)
{
    struct added_rows *check = start(coord, branch, done, arg);
    struct chxa_record *copy = &check->copy;
    char *writes = NULL;
    check->notes = mem_made(json_deep_copy(notes));
    check->record = copy;
    chxa_record_copy(branch, copy);
    if (chxa_writes_encode(branch->writes, branch->n_writes, &writes) == 0)
        chxa_writes_decode(writes, strlen(writes), &copy->writes, &copy->n_writes);
    free(writes);
    check->reader = mem_strdup(branch->xid);
    check->roots = txn_roots(&(struct txn){.coord = coord, .record = *copy}, true, &check->n_roots);
}

/* ---- notes ---- */

static const char *root_of_removal(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->target.n_roots && (entry->condition || entry->overwrite))
            return entry->target.roots[0];
    }
    return NULL;
}

static void load_work(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    json_t *saved = mem_made(json_array());
    const char *root = check->record == &check->copy ? root_of_removal(check->record) : NULL;
    if (root && json_object_size(check->notes))
        op->work_code = staged_reads_add(root, op->xid, NOTES_OF_READS, 0, check->notes,
                                         op->coord->config->fsync, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < check->n_roots; i++) {
        op->work_code = staged_reads_load(check->roots[i], check->reader, NOTES_OF_READS, saved,
                                          &op->work_error);
        if (op->work_code == 0)
            op->work_code = staged_reads_load(check->roots[i], check->reader, NOTES_OF_REMOVAL,
                                              check->sights, &op->work_error);
    }
    for (size_t i = 0; i < json_array_size(saved); i++)
        noted_reads_merge(check->notes, json_array_get(saved, i));
    json_decref(saved);
}

static void add_removal(struct added_rows *check, const struct chxa_write *entry, json_t *sight,
                        json_t *read, json_t *other_marks)
{
    if (sight == nullptr && read == nullptr)
        return;
    check->removals = mem_grow(check->removals, check->n_removals, sizeof *check->removals);
    check->removals[check->n_removals++] =
        (struct removal){check->record, check->reader,          entry,      sight,
                         read,          check->only != nullptr, check->own, other_marks};
}

/* A read through a Distributed table may have gone to any replica, also to one that lagged. */
static void add_other_replicas(struct added_rows *check, const struct chxa_write *entry,
                               json_t *sight, json_t *read)
{
    json_t *nodes = json_object_get(read, "nodes");
    json_t *own = json_object_get(nodes, check->op.coord->config->node);
    const char *path = member_text(own, "path");
    if (check->only || !member_true(read, "is_spread") || *path == '\0')
        return;
    for (void *at = json_object_iter(nodes); at; at = json_object_iter_next(nodes, at)) {
        json_t *marks = json_object_iter_value(at);
        if (strcmp(member_text(marks, "path"), path) == 0 && !json_equal(marks, own))
            add_removal(check, entry, sight, read, marks);
    }
}

/* A DELETE has its own sight. For whole partitions, each statement's sight is checked, and so is the read. */
static void add_removals(struct added_rows *check, const struct chxa_write *entry)
{
    char *table = mem_printf("%s.%s", entry->target.database, entry->target.table);
    json_t *own_sight = nullptr;
    for (size_t i = 0; i < json_array_size(check->sights); i++) {
        json_t *sight = json_array_get(check->sights, i);
        if (strcmp(member_text(sight, "table"), table) != 0 ||
            (uint64_t)member_number(sight, "number") != entry->condition_number)
            continue;
        if (entry->condition)
            own_sight = sight;
        else
            add_removal(check, entry, sight, nullptr, nullptr);
    }
    json_t *read = json_object_get(check->notes, table);
    add_removal(check, entry, own_sight, read, nullptr);
    add_other_replicas(check, entry, own_sight, read);
    free(table);
}

static void loaded(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    const struct chxa_record *record = check->record;
    for (size_t i = 0; op->work_code == 0 && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (entry->target.n_roots && (!check->only || target_equal(check->only, &entry->target)) &&
            (entry->condition || entry == overwrite_find(record, &entry->target)))
            add_removals(check, entry);
    }
    op_worked(op);
}

static void added_rows_notes(struct op *op)
{
    const struct chxa_record *record = ((struct added_rows *)op)->record;
    if (record->n_writes == 0 && chxa_record_removes(record))
        op_fail(op, CHXA_E_INVALID_RECORD, "the writes of %s cannot be read", op->xid);
    else
        op_blocking(op, load_work, loaded);
}

/* ---- removal ---- */

/* Returns the id of a blocked commit whose rows the transaction has read, or NULL. The refusal must outlast
 * that commit, which an operator may end without its removal. */
static const char *read_beside(const struct added_rows *check, const struct removal *removal)
{
    struct txn *txn =
        removal->read && !check->only ? txn_find(check->op.coord, check->op.xid) : nullptr;
    const struct txn *blocked =
        txn ? commit_find_blocked_removal(txn, &removal->entry->target) : nullptr;
    if (blocked)
        mem_replace(&txn->read_beside, txn_xid(blocked));
    return txn ? txn->read_beside : nullptr;
}

static void removal_checked(void *arg, int code, struct error *error)
{
    if (code)
        op_next_or_end(arg, code, error);
    else
        op_goto(arg, added_rows_removal);
}

static void added_rows_removal(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    for (size_t i = 0; check->n_checked == 0 && i < check->n_removals; i++) {
        const char *blocked = read_beside(check, &check->removals[i]);
        if (blocked) {
            op_fail(op, CHXA_E_BLOCKED,
                    "this transaction has read rows that the blocked commit of %s had yet to "
                    "remove, so both may have copied them. Roll back, and end that commit first",
                    blocked);
            return;
        }
    }
    if (check->n_checked == check->n_removals)
        op_next(op);
    else
        same_rows_check(op, &check->removals[check->n_checked++], removal_checked, check);
}

/* ---- branches ---- */

/* Returns the notes of the tables that may lose rows on shards. */
static json_t *notes_for_branches(const struct added_rows *check)
{
    json_t *notes = mem_made(json_object());
    for (size_t i = 0; i < check->record->n_writes; i++) {
        const struct chxa_write *entry = &check->record->writes[i];
        for (size_t j = 0; (entry->condition || entry->overwrite) && j < entry->sent.n; j++) {
            const struct chxa_share *share = &entry->sent.items[j];
            const char *key = NULL;
            json_t *note = NULL;
            json_object_foreach (check->notes, key, note)
                if (share->table == NULL || strcmp(share->table, key) == 0 ||
                    json_object_get(share->views, key))
                    json_object_set(notes, key, note);
        }
    }
    return notes;
}

/* True if branches may have sights. */
static bool may_have_sights(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if ((record->writes[i].condition || record->writes[i].truncates) &&
            record->writes[i].sent.n)
            return true;
    return false;
}

static void ask_branches(struct added_rows *check)
{
    json_t *notes = notes_for_branches(check);
    json_t *body = json_pack("{s:o}", "tables", notes);
    if (json_object_size(notes) || may_have_sights(check->record))
        check->round = branch_round_new(check->op.coord, chxa_branches_elsewhere(check->record));
    if (check->round)
        branch_round_send(
            check->round,
            &(struct branch_request){.action = "added", .wait_ms = BRANCH_WAIT_MS, .body = body});
    json_decref(body);
}

static void added_rows_branches(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    if (check->round == NULL && check->record->parent == NULL && check->only == NULL)
        ask_branches(check);
    if (check->round && branch_round_ends_step(check->round, op))
        return;
    int code = 0;
    for (size_t i = 0; check->round && i < check->round->n_replies; i++) {
        struct branch_reply *reply = &check->round->replies[i];
        reply->settled = reply->error.code == 0;
        code = reply->settled || code == CHXA_E_BLOCKED ? code : reply->error.code;
    }
    char *whom = code ? branch_round_explain(check->round) : NULL;
    if (code)
        op_end(op,
               error_set_caused(&op->error, code, branch_round_causes(check->round), "%s", whom));
    else
        op_next(op);
    free(whom);
}

static void added_rows_finished(struct op *op, int code)
{
    struct added_rows *check = (struct added_rows *)op;
    struct txn *txn = txn_find(op->coord, op->xid);
    /* Converted rows have no notes of their own, so this has checked nothing for them. */
    if (txn && code == 0 && check->only == NULL && !commit_origin_of(op->coord, op->xid))
        txn->unadded_ms = check->started_ms;
    check->done(check->arg, code, &op->error);
}

static void added_rows_release(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    branch_round_free(check->round);
    free(check->removals);
    json_decref(check->sights);
    json_decref(check->own);
    free(check->reader);
    json_decref(check->notes);
    mem_free_texts(check->roots, check->n_roots);
    chxa_record_clear(&check->copy);
    free(check);
}
