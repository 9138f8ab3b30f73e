/* SPDX-License-Identifier: Apache-2.0
 *
 * See drop_repeats.h.
 */
#include "op/dedup/drop_repeats.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "staging/part_files.h"
#include "staging/staging_journal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct dropping {
    struct op op;
    struct txn *txn; /* its own operation waits for this one */
    const json_t *repeats;
    /* Shallow copies of the entries that go. They own their parts once the journal has the empty ones. */
    struct chxa_write *entries;
    size_t n_entries;
    drop_repeats_cb *done;
    void *arg;
};

static op_step_run note_repeats, clear_repeats;

static const struct op_step drop_repeats_steps[] = {
    /* remove the record that a prepare has saved, and empty the writes in the journal */
    {"note", note_repeats, STEP_SENDS, FOR_DEDUP},
    /* delete their parts */
    {"clear", clear_repeats, STEP_SENDS, FOR_DEDUP},
};

OP_KIND(drop_repeats);

static bool may_be_promised(const struct txn *txn)
{
    return txn->record.state != CHXA_INITIALIZED || txn->noted || txn->deciding;
}

const char *drop_repeats_obstacle(const struct txn *txn, const struct chxa_write *first)
{
    const struct chxa_record *record = &txn->record;
    if (may_be_promised(txn) || txn->doubt || txn->stale)
        return "the store may have lost a change of this transaction. Run the job again";
    for (const struct chxa_write *entry = first;
         entry < record->writes + record->n_writes && strcmp(entry->write_id, first->write_id) == 0;
         entry++)
        if (entry->merged)
            return "its rows were merged with others meanwhile. Run the job again";
    return nullptr;
}

/* Asserts what keeps this from deleting rows that a client counts on. */
static void guard(struct op *op)
{
    const struct dropping *dropping = (struct dropping *)op;
    assert(!may_be_promised(dropping->txn));
    for (const struct chxa_write *it = dropping->entries;
         it < dropping->entries + dropping->n_entries; it++)
        assert(!it->merged && !it->condition && !it->overwrite && !it->dropped);
}

void drop_repeats(struct txn *txn, const json_t *repeats, drop_repeats_cb *done, void *arg)
{
    const struct chxa_record *record = &txn->record;
    struct dropping *dropping = mem_alloc(sizeof *dropping);
    *dropping = (struct dropping){.op = {.xid = mem_strdup(record->xid), .guard = guard},
                                  .txn = txn,
                                  .repeats = repeats,
                                  .entries = mem_array(record->n_writes, sizeof *record->writes),
                                  .done = done,
                                  .arg = arg};
    for (size_t i = 0; i < record->n_writes; i++)
        if (json_object_get(repeats, record->writes[i].write_id))
            dropping->entries[dropping->n_entries++] = record->writes[i];
    op_start(&dropping->op, &drop_repeats_kind, txn->coord, nullptr, nullptr);
}

/* Frees nothing, and borrows `repeats`. */
static void make_empty(const struct dropping *dropping, struct chxa_write *entry)
{
    entry->repeats =
        (char *)(uintptr_t)json_string_value(json_object_get(dropping->repeats, entry->write_id));
    entry->rows = entry->bytes = entry->quorum = entry->n_parts = 0;
    entry->awaits_active = false;
    entry->parts = nullptr;
    entry->claim = entry->shares = nullptr;
    entry->sent = (struct chxa_shares){};
}

static void note_work(struct op *op)
{
    const struct dropping *dropping = (struct dropping *)op;
    size_t n_roots = 0;
    char **roots = txn_roots(dropping->txn, false, &n_roots);
    struct chxa_write *empty = mem_array(dropping->n_entries, sizeof *empty);
    for (size_t i = 0; i < dropping->n_entries; i++) {
        empty[i] = dropping->entries[i];
        make_empty(dropping, &empty[i]);
    }
    op->work_code = staged_note_record(op->xid, roots, n_roots, nullptr, false, &op->work_error);
    if (op->work_code == 0)
        op->work_code = staged_writes_add(dropping->txn->home, op->xid, empty, dropping->n_entries,
                                          &op->work_error);
    free(empty);
    mem_free_texts(roots, n_roots);
}

static void noted(struct op *op)
{
    const struct dropping *dropping = (struct dropping *)op;
    struct txn *txn = dropping->txn;
    for (size_t i = 0; op->work_code == 0 && i < txn->record.n_writes; i++) {
        struct chxa_write *entry = &txn->record.writes[i];
        if (json_object_get(dropping->repeats, entry->write_id) == nullptr)
            continue;
        txn->n_parts -= entry->n_parts;
        chxa_write_set_shares(entry, nullptr);
        free(entry->claim);
        make_empty(dropping, entry);
        entry->repeats = mem_strdup(entry->repeats);
        if (entry->view == nullptr)
            log_info("a repeated INSERT is not stored again", "xid=%s write_id=%s earlier=%s",
                     op->xid, entry->write_id, entry->repeats);
    }
    if (op->work_code == 0) {
        mem_replace(&txn->encoded, nullptr);
        mem_replace(&txn->new_copy, nullptr);
    }
    op_worked(op);
}

static void note_repeats(struct op *op)
{
    op_blocking(op, note_work, noted);
    op_sent(op);
}

static void clear_work(struct op *op)
{
    const struct dropping *dropping = (struct dropping *)op;
    for (const struct chxa_write *it = dropping->entries;
         op->work_code == 0 && it < dropping->entries + dropping->n_entries; it++)
        op->work_code =
            txn_remove_parts(dropping->txn, &it->target, it->parts, it->n_parts, &op->work_error);
}

/* Parts that stay go with the folder. */
static void cleared(struct op *op)
{
    const struct dropping *dropping = (struct dropping *)op;
    if (op->work_code)
        log_warn("cannot remove the parts of a repeat", "xid=%s error=\"%s\"", op->xid,
                 error_message(&op->work_error));
    for (size_t i = 0; i < dropping->n_entries; i++) {
        for (size_t j = 0; j < dropping->entries[i].n_parts; j++)
            chxa_part_clear(&dropping->entries[i].parts[j]);
        free(dropping->entries[i].parts);
    }
    op_next(op);
}

static void clear_repeats(struct op *op)
{
    op_blocking(op, clear_work, cleared);
    op_sent(op);
}

static void drop_repeats_finished(struct op *op, int code)
{
    const struct dropping *dropping = (struct dropping *)op;
    dropping->done(dropping->arg, code, &op->error);
}

static void drop_repeats_release(struct op *op)
{
    free(((struct dropping *)op)->entries);
    free(op);
}
