/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks every few seconds that a Prepared holder or copy still has its files, and makes a missing copy
 * again. What it finds goes into the record, for all nodes to show (coord_files):
 *   node_epoch  is the node's present one once the files were checked in it;
 *   reason      says that they are gone, or why a copy waits for an operator.
 *
 * Only "renew" and "record" keep requests waiting, and "renew" gives way to any. After a crash, the
 * next audit starts over. A new copy that no record names ends as in copy_make.h.
 */
#include "op/copies/copies.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/copies/copies_state.h"
#include "op/copies/copy_make.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "staging/part_verify.h"

#include <stdlib.h>
#include <string.h>

#define FILES_GONE "its staged files are gone or damaged"
#define LAGS "its replica has lacked the rows for five minutes: see system.replication_queue there"
#define LAGS_MS 300000u

#define PAUSE_MS     2000u
#define PAUSE_FACTOR 10u /* a pause is also that much longer than the work before it */
#define VERIFY_FACTOR                                                                              \
    100u /* the same between two audits that read the files; others compare sizes */
#define RENEW_MAX_MS 15000u

struct copy_audit {
    struct op op;              /* op.txn is set while it is the transaction's operation */
    struct chxa_record record; /* with its writes, as it was at the start */
    enum verify_depth depth;
    uint64_t worked_us; /* in "files" */
    bool has_files, lacks_copy;
    json_t *tables; /* for copy_make */
    size_t at;      /* the next target to add to them */
};

static op_step_run copy_audit_files, copy_audit_copy, copy_audit_renew, copy_audit_record;

static const struct op_step copy_audit_steps[] = {
    /* check each staged file */
    {"files", copy_audit_files, STEP_READS, FOR_COPIES},
    /* a holder: read its copy's record */
    {"copy", copy_audit_copy, STEP_READS, FOR_COPIES},
    /* and make another copy, if that one is gone */
    {"renew", copy_audit_renew, STEP_LEADS, FOR_COPIES},
    /* store what has changed */
    {"record", copy_audit_record, STEP_SENDS, FOR_COPIES},
};

OP_KIND(copy_audit);

/* ---- what a stored record says ---- */

/* True if the record says that its staged files are lost. */
static bool says_gone(const struct chxa_record *record)
{
    return chxa_record_has_cause(record, CAUSE_FILES_GONE | CAUSE_DISK_LOST | CAUSE_FOLDER_GONE);
}

enum coord_files coord_files(const struct coord *coord, const struct chxa_record *stored)
{
    const struct store_node *node = peers_find(coord->peers, stored->owner);
    if (says_gone(stored) || stored->state == CHXA_ABORTING || stored->state == CHXA_ABORTED)
        return COORD_FILES_MISSING;
    if (!peers_is_live(coord->peers, stored->owner))
        return COORD_FILES_UNCHECKED;
    return stored->node_epoch == (node ? node->epoch : store_epoch(coord->store))
               ? COORD_FILES_PRESENT
               : COORD_FILES_UNCHECKED;
}

bool coord_copy_is_stuck(const struct chxa_record *stored)
{
    return stored->copy_of && stored->state == CHXA_PREPARED && stored->reason &&
           (!says_gone(stored) || chxa_record_has_cause(stored, CAUSE_ATTACH_UNKNOWN));
}

/* ---- when ---- */

/* True if the transaction is Prepared and up to date, nothing is working on it, and the node is
 * running. */
static bool is_idle(const struct txn *txn)
{
    return txn->loaded && !txn->loading && !txn->stale && !txn->newer && txn->op == NULL &&
           txn->promise == NULL && txn->convert == NULL && txn->record.state == CHXA_PREPARED &&
           !txn->record.blocked && !txn->coord->stopping && txn->coord->recovered;
}

/* True if a request that may change the transaction is waiting in its queue. */
static bool has_waiting_change(const struct txn *txn)
{
    const struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (!waiter->read_only)
            return true;
    return false;
}

/* Starts an audit of the transaction if one is due, or tells a running one to give way to a
 * request. A new transaction waits PAUSE_MS first, so most end before their first audit. */
void copy_audit_sweep(struct txn *txn, uint64_t now_ms)
{
    struct txn_copies *state = txn->copies;
    if (txn->op && txn->op->kind == &copy_audit_kind && has_waiting_change(txn))
        txn->give_way = true;
    if (!(txn->record.copies || txn->record.copy_of) || !txn_is_ours(txn) || !is_idle(txn))
        return;
    if (state->audit_ms == 0 && state->is_new)
        state->audit_ms = now_ms + PAUSE_MS;
    if (now_ms < state->audit_ms)
        return;
    struct copy_audit *audit = mem_alloc(sizeof *audit);
    char *text = NULL;
    state->audit_ms = UINT64_MAX;
    if (saved_text(&txn->record, NULL, &text, &audit->op.error) == 0 &&
        saved_parse(text, &audit->record) == 0) {
        audit->record.version = txn->record.version;
        audit->depth = now_ms >= state->verify_ms ? VERIFY_CONTENT : VERIFY_SIZES;
        audit->op.xid = mem_strdup(txn_xid(txn));
        op_start(&audit->op, &copy_audit_kind, txn->coord, NULL, NULL);
    } else {
        error_clear(&audit->op.error);
        free(audit);
    }
    free(text);
}

/* ---- files, copy ---- */

/* Returns the reason that the record should have after this audit: files gone, a stuck copy, a
 * lagging replica, or none. A reason of store_restored.h stays until the files are back. */
static struct chxa_reason reason_to_store(const struct copy_audit *audit, const struct txn *txn)
{
    const struct txn_copies *state = txn->copies;
    struct chxa_reason stored = chxa_record_reason(&txn->record);
    if (txn->doubt)
        return (struct chxa_reason){store_restored_reason(txn), store_restored_cause(txn)};
    if (!audit->has_files && txn->lost_disk)
        return STORE_RESTORED_DISK_LOST;
    if (!audit->has_files && state->stuck)
        return (struct chxa_reason){state->stuck, CAUSE_ATTACH_UNKNOWN | CAUSE_FILES_GONE};
    if (!audit->has_files)
        return chxa_record_has_cause(&txn->record, CAUSE_DISK_LOST | CAUSE_FOLDER_GONE)
                   ? stored
                   : (struct chxa_reason){FILES_GONE, CAUSE_FILES_GONE};
    if (txn->record.copy_of == NULL || !state->has_looked)
        return says_gone(&txn->record) ? NO_REASON : stored;
    if (state->stuck)
        return (struct chxa_reason){state->stuck, CAUSE_ATTACH_UNKNOWN};
    bool lags = state->uncovered_ms && clock_monotonic_ms() > state->uncovered_ms + LAGS_MS;
    return (struct chxa_reason){.text = lags ? LAGS : NULL};
}

/* True if the record lacks the new copy, the node's current epoch, or the current reason. */
static bool record_needs_update(const struct copy_audit *audit, const struct txn *txn)
{
    const char *reason = reason_to_store(audit, txn).text, *stored = txn->record.reason;
    return txn->new_copy || txn->record.node_epoch != store_epoch(txn->coord->store) ||
           strcmp(reason ? reason : "", stored ? stored : "") != 0;
}

/* Makes the audit the transaction's operation, if a copy must be renewed or the record updated.
 * Otherwise ends it, as it does if the transaction has changed or is busy. has_two: both copies
 * have their files. */
static void act_on_findings(struct copy_audit *audit, bool has_two)
{
    struct op *op = &audit->op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn == NULL || !is_idle(txn) || has_waiting_change(txn) ||
        txn->record.created_ms != audit->record.created_ms ||
        txn->record.version != audit->record.version) {
        op_end(op, 0);
        return;
    }
    txn->copies->has_two = has_two;
    bool renews = audit->lacks_copy && audit->has_files && !txn->doubt &&
                  clock_monotonic_ms() >= txn->copies->renew_ms;
    if (!renews && !record_needs_update(audit, txn)) {
        op_end(op, 0);
        return;
    }
    op->txn = txn;
    txn->op = op;
    op_goto(op, renews ? copy_audit_renew : copy_audit_record);
}

/* Verifies the staged files on a worker thread, and measures how long that takes. */
static void files_work(struct op *op)
{
    struct copy_audit *audit = (struct copy_audit *)op;
    uint64_t started_us = clock_monotonic_us();
    audit->has_files = staged_are_whole(&audit->record, audit->depth);
    audit->worked_us = clock_monotonic_us() - started_us;
}

/* Keeps the result of reading the files' contents, and schedules the next such read. Damage that it
 * found also counts in the audits between, which only compare sizes. */
static void remember_damage(struct copy_audit *audit, struct txn_copies *state)
{
    if (audit->depth == VERIFY_CONTENT) {
        state->damaged = !audit->has_files;
        state->verify_ms = clock_monotonic_ms() + VERIFY_FACTOR * audit->worked_us / 1000;
    }
    audit->has_files = audit->has_files && !state->damaged;
}

/* Goes on to read the copy's record if there is a copy, and else acts on what was found. */
static void files_known(struct op *op)
{
    struct copy_audit *audit = (struct copy_audit *)op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn && op->work_code == 0)
        remember_damage(audit, txn->copies);
    if (op->work_code || audit->record.copy) {
        op_worked(op);
        return;
    }
    audit->lacks_copy = audit->record.copies && !chxa_record_removes(&audit->record) &&
                        chxa_record_totals(&audit->record).parts;
    act_on_findings(audit, false);
}

static void copy_audit_files(struct op *op)
{
    op_blocking(op, files_work, files_known);
}

/* Decides from the copy's record whether the copy is lost, and acts on that. */
static void copy_read(void *arg, const struct store_result *result)
{
    struct copy_audit *audit = arg;
    struct op *op = &audit->op;
    const struct chxa_record *copy = result->record;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND) {
        op_fail(op, result->code, "%s", chxa_error_text(result->code));
        return;
    }
    enum coord_files files = copy ? coord_files(op->coord, copy) : COORD_FILES_MISSING;
    audit->lacks_copy = copy == NULL || files == COORD_FILES_MISSING ||
                        peers_is_gone(op->coord->peers, copy->owner);
    act_on_findings(audit, audit->has_files && files == COORD_FILES_PRESENT);
}

static void copy_audit_copy(struct op *op)
{
    json_t *copy = chxa_copy_read(&((struct copy_audit *)op)->record);
    store_get(op->coord->store, member_text(copy, "id"), copy_read, op);
    json_decref(copy);
}

/* ---- renew ---- */

/* Returns a pause in milliseconds that is PAUSE_FACTOR times as long as the audit has taken. */
static uint64_t pause_after(const struct op *op)
{
    return PAUSE_FACTOR * (clock_monotonic_us() - op->started_us) / 1000;
}

/* Ends an attempt to make a new copy. After a failure it backs off, and warns the first time. */
static void renewed(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    struct txn_copies *state = op->txn->copies;
    state->renewals = code ? state->renewals + 1 : 0;
    if (code)
        state->renew_ms = clock_monotonic_ms() + pause_after(op) +
                          op_backoff_ms(state->renewals, PAUSE_MS, RENEW_MAX_MS);
    if (state->renewals == 1 && code != CHXA_E_CANCELLED)
        log_warn("prepared rows have one copy, and no second one can be made yet",
                 "xid=%s reason=\"%s\"", op->xid, error_message(error));
    if (record_needs_update(arg, op->txn))
        op_next(op);
    else
        op_end(op, 0);
}

/* The next table that has parts, or NULL. */
static const struct chxa_target *next_target(struct copy_audit *audit)
{
    size_t n, n_parts = 0;
    const struct chxa_target **targets = txn_targets(audit->op.txn, &n), *next = NULL;
    for (; audit->at < n; audit->at++) {
        free(record_parts(&audit->op.txn->record, targets[audit->at], &n_parts));
        if (n_parts) {
            next = targets[audit->at];
            break;
        }
    }
    free(targets);
    return next;
}

/* Checks that the staged parts still fit the table, and adds it to the list for the new copy. */
static void table_known(void *arg, int code, struct error *error, struct ch_table *found)
{
    struct copy_audit *audit = arg;
    if (code == 0)
        code = txn_check_schema(audit->op.txn, next_target(audit), found, error);
    if (code) {
        renewed(audit, code, error);
        return;
    }
    copy_make_add(audit->tables, found);
    audit->at++;
    op_goto(&audit->op, copy_audit_renew);
}

/* Loads the next table that has parts. When all are loaded, makes the new copy. */
static void copy_audit_renew(struct op *op)
{
    struct copy_audit *audit = (struct copy_audit *)op;
    struct coord *coord = op->coord;
    const struct chxa_target *target = next_target(audit);
    if (audit->tables == NULL)
        audit->tables = mem_made(json_array());
    if (target)
        table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, target->database, target->table,
                         target->schema, table_known, audit);
    else
        copy_make(op->txn, audit->tables, renewed, audit);
}

/* ---- record ---- */

/* Puts the new copy, if there is one, into the record that is about to be stored. */
static void amend_copy(struct op *op, struct chxa_record *record)
{
    if (op->txn->new_copy)
        mem_replace(&record->copy, op->txn->new_copy);
}

/* Logs what the stored record now says: that there is a second copy again, or that the files are
 * gone. */
static void recorded(struct op *op, int code)
{
    if (code == 0 && op->txn->new_copy) {
        log_info("prepared rows have a second copy again", "xid=%s", op->xid);
        op->txn->copies->has_two = true;
    }
    if (code == 0 && !((struct copy_audit *)op)->has_files)
        log_error("the files of prepared rows are gone or damaged", "xid=%s", op->xid);
    op_next(op); /* after a failure, the next audit tries again */
}

static void copy_audit_record(struct op *op)
{
    txn_store_amended(op, CHXA_PREPARED, reason_to_store((struct copy_audit *)op, op->txn), false,
                      amend_copy, recorded);
}

/* Schedules the next audit. If this one had become the transaction's operation, releases the
 * transaction, and keeps a copy's status note. */
static void copy_audit_finished(struct op *op, int code)
{
    struct txn *txn = txn_find(op->coord, op->xid);
    (void)code;
    if (txn)
        txn->copies->audit_ms = clock_monotonic_ms() + PAUSE_MS + (op->txn ? 0 : pause_after(op));
    if (txn == NULL || op->txn == NULL)
        return;
    char *note = txn->record.copy_of ? mem_strdup(txn->note) : NULL; /* of its last look */
    enum causes note_causes = txn->note_causes;
    /* Recovery reads no record again while an operation runs on it. */
    txn->stale = txn->stale || txn->read_epoch != store_epoch(op->coord->store);
    txn_op_finished(txn, op, TXN_PREPARE, 0);
    txn->note = note;
    txn->note_causes = note_causes;
}

static void copy_audit_release(struct op *op)
{
    struct copy_audit *audit = (struct copy_audit *)op;
    chxa_record_clear(&audit->record);
    json_decref(audit->tables);
    free(audit);
}
