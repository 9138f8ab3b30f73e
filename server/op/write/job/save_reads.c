/* SPDX-License-Identifier: Apache-2.0
 *
 * See save_reads.h.
 */
#include "op/write/job/save_reads.h"

#include "base/mem.h"
#include "op/txn/txn_store.h"
#include "op/txn/waiters.h"
#include "staging/delete/staging_reads.h"
#include "staging/staging_journal.h"

#include <stdlib.h>

#define ANNOUNCE_POLL_MS 5U

struct save_reads {
    struct op op;
    const json_t *notes;
    bool is_write;
    bool announces; /* it has set txn->announcing */
    noted_reads_cb *done;
    void *arg;
};

static op_step_run save_reads_file, save_reads_announce;

static const struct op_step save_reads_steps[] = {
    /* write the notes; a SELECT before the first write: create the journal */
    {"file", save_reads_file, STEP_SENDS, FOR_DELETE},
    /* that SELECT: set has_writes in the store */
    {"announce", save_reads_announce, STEP_SENDS, FOR_DELETE},
};
OP_KIND(save_reads);

void save_reads_start(struct txn *txn, const json_t *notes, bool is_write, noted_reads_cb *done,
                      void *arg)
{
    struct save_reads *save = mem_alloc(sizeof *save);
    *save = (struct save_reads){.notes = notes, .is_write = is_write, .done = done, .arg = arg};
    txn->writes_in_flight++;
    op_start(&save->op, &save_reads_kind, txn->coord, txn, NULL);
}

static void file_work(struct op *op)
{
    const struct save_reads *save = (struct save_reads *)op;
    const struct txn *txn = op->txn;
    if (save->announces)
        op->work_code =
            staged_writes_begin(txn->home, op->xid, txn->record.created_ms, &op->work_error);
    if (op->work_code == 0)
        op->work_code =
            staged_reads_add(txn->home, op->xid, NOTES_OF_READS, coord_number(op->coord),
                             save->notes, op->coord->config->fsync, &op->work_error);
}

static void filed(struct op *op)
{
    if (op->work_code || ((struct save_reads *)op)->announces)
        op_worked(op);
    else
        op_end(op, 0);
}

static void save_reads_file(struct op *op)
{
    struct save_reads *save = (struct save_reads *)op;
    struct txn *txn = op->txn;
    if (txn->announcing) {
        op_retry(op, NULL, ANNOUNCE_POLL_MS);
        return;
    }
    txn->announcing = save->announces = !save->is_write && !txn->record.has_writes;
    if (txn->home == NULL)
        txn->home = mem_strdup(op->coord->roots[0]);
    op_blocking(op, file_work, filed);
    op_sent(op);
}

static void amend(struct op *op, struct chxa_record *record)
{
    (void)op;
    record->has_writes = true;
}

static void announced(struct op *op, int code)
{
    if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the transaction's first read: try again");
    else
        op_end(op, code);
}

static void save_reads_announce(struct op *op)
{
    txn_store_amended(op, CHXA_INITIALIZED, chxa_record_reason(&op->txn->record), false, amend,
                      announced);
}

static void save_reads_finished(struct op *op, int code)
{
    struct save_reads *save = (struct save_reads *)op;
    struct txn *txn = op->txn;
    txn->announcing &= !save->announces;
    txn->writes_in_flight--;
    save->done(save->arg, code, &op->error);
    txn_pump(txn);
    op->txn = NULL;
}

static void save_reads_release(struct op *op)
{
    free(op);
}
