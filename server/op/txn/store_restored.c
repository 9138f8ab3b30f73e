/* SPDX-License-Identifier: Apache-2.0
 *
 * See store_restored.h.
 */
#include "op/txn/store_restored.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/saved.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define TICK_MS 20 /* the times of files are coarse */

static const struct chxa_reason reasons[] = {
    [DOUBT_NONE] = {NULL, 0},
    [DOUBT_DECIDED] = {"hazard: the store has forgotten that its commit was decided, and some of "
                       "its rows may be in their tables",
                       CAUSE_COMMIT_FORGOTTEN},
    [DOUBT_GONE] =
        {"hazard: its folder and journal are gone. If the store was restored from a backup, it may "
         "have been committed since: look for its rows in its tables before you end it",
         CAUSE_FOLDER_GONE},
    [DOUBT_BRANCH] =
        {"hazard: a branch may have been committed, for its folder or its record is gone. If chxa "
         "fsck lists it in lost/, restore it. If not, look for its rows in its tables",
         CAUSE_BRANCH_UNSURE},
};

static bool is_undecided(const struct chxa_record *record)
{
    return record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED;
}

const char *store_restored_reason(const struct txn *txn)
{
    return is_undecided(&txn->record) ? reasons[txn->doubt].text : NULL;
}

enum causes store_restored_cause(const struct txn *txn)
{
    return is_undecided(&txn->record) ? reasons[txn->doubt].causes : 0;
}

bool store_restored_is_noted(const struct chxa_record *record)
{
    return chxa_record_has_cause(record, CAUSES_MAY_BE_COMMITTED);
}

/* Since the first recovery, all our open transactions are in memory, except those whose begin or
 * restore has just made them, or has failed. */
static bool has_come_back(const struct txn *txn, const struct chxa_record *record)
{
    const struct coord *coord = txn->coord;
    return coord->recovery && coord->noted_epoch && !coord->unsure_begins && txn->op == NULL &&
           is_undecided(record) && record->given_reason == NULL &&
           strcmp(record->owner, coord->config->node) == 0;
}

void store_restored_notice(struct txn *txn, const struct chxa_record *record)
{
    const struct chxa_record *before = &txn->record;
    if (before->created_ms != record->created_ms) {
        txn->doubt = DOUBT_NONE;
        txn->is_from_backup = txn->lost_disk = false;
        if (has_come_back(txn, record))
            txn->coord->history.records_lost = true;
        return;
    }
    if (!txn_is_ours(txn) || !is_undecided(record) || saved_is_half_restored(record))
        return;
    bool was_decided = before->state == CHXA_COMMITTING || before->state == CHXA_COMMITTED;
    if (was_decided)
        txn->doubt = DOUBT_DECIDED;
    if (!was_decided && (before->state != CHXA_PREPARED || record->state != CHXA_INITIALIZED))
        return;
    txn->coord->history.records_lost = true;
    if (txn->op || txn->coord->recovery == NULL) /* recovery has not seen it */
        recover_again(txn->coord);
}

/* ---- recovery ---- */

/* A restored transaction has the journal of the one whose rows it got. A copy notes its holder's
 * commit there. */
void store_restored_decided(struct txn *txn)
{
    if (txn->loaded && txn_is_ours(txn) && is_undecided(&txn->record) && !txn->deciding &&
        txn->record.given_reason == NULL && txn->record.copy_of == NULL &&
        (txn->op == NULL || txn->commit_waits))
        txn->doubt = DOUBT_DECIDED;
}

static bool lacks_folder(const struct txn *txn)
{
    return txn->loaded && txn_is_ours(txn) && is_undecided(&txn->record) && txn->home == NULL &&
           txn->op == NULL && txn->writes_in_flight == 0 && !txn->newer &&
           !saved_is_half_restored(&txn->record);
}

/* True if the node started with an empty disk, and the transaction has copies. */
static bool lost_disk(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    if (chxa_record_has_cause(record, CAUSE_DISK_LOST))
        return true;
    return !txn->coord->history.ours && txn->coord->noted_epoch == 0 &&
           (record->copies || record->copy_of);
}

/* True if a commit may have removed the folder. The disk of an Initialized transaction may also be
 * from before its begin, or have lost the folder in a power cut. */
static bool had_folder(const struct txn *txn, int64_t touched_ms)
{
    const struct chxa_record *record = &txn->record;
    if (chxa_record_has_cause(record, CAUSE_FOLDER_GONE))
        return true;
    if (txn->lost_disk)
        return false;
    if (record->state == CHXA_PREPARED)
        return record->branches || chxa_record_removes(record) || chxa_record_totals(record).parts;
    return record->has_writes && !txn->coord->history.rebooted &&
           touched_ms + TICK_MS >= record->created_ms;
}

static void doubt_gone(struct txn *txn)
{
    if (txn->doubt == DOUBT_GONE)
        return;
    txn->doubt = DOUBT_GONE;
    txn->coord->history.records_lost = true;
    if (txn->record.state == CHXA_INITIALIZED)
        mem_replace(&txn->lost, reasons[DOUBT_GONE].text);
    log_error("hazard: an undecided transaction has no folder: it may have been committed",
              "xid=%s state=%s", txn_xid(txn), chxa_state_name(txn->record.state));
}

void store_restored_survey(struct coord *coord, bool is_known, int64_t touched_ms)
{
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        if (txn->doubt == DOUBT_GONE && txn->home)
            txn->doubt = DOUBT_NONE;
        if (lacks_folder(txn) && lost_disk(txn))
            txn->lost_disk = true;
        if (lacks_folder(txn) && had_folder(txn, touched_ms))
            doubt_gone(txn);
        else if (txn->doubt == DOUBT_DECIDED && is_undecided(&txn->record))
            is_known = coord->history.records_lost = true;
    }
    /* Even its first write may be forgotten. */
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (is_known && lacks_folder(txn) && txn->record.state == CHXA_INITIALIZED &&
            txn->begun_ms != txn->record.created_ms)
            doubt_gone(txn);
}

/* The transaction's state and reason tell the outcome. */
static void committed(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply;
}

/* After a failure, only the owner shows the reason. */
static void stored(void *arg, const struct store_result *result)
{
    (void)arg, (void)result;
}

static void store_reason(struct txn *txn, struct chxa_reason reason)
{
    if (txn->record.reason || txn->op || txn->stale)
        return;
    struct chxa_record record;
    chxa_record_copy(&txn->record, &record);
    chxa_record_set_reason(&record, reason);
    free(record.op_id);
    record.op_id = coord_op_id(txn->coord);
    store_cas(txn->coord->store, &record, NULL, false, stored, NULL);
    chxa_record_clear(&record);
    txn->stale = true;
}

void store_restored_resume(struct txn *txn)
{
    if (store_restored_reason(txn) == NULL || txn->doubt == DOUBT_BRANCH) {
        if (txn->lost_disk && is_undecided(&txn->record))
            store_reason(txn, STORE_RESTORED_DISK_LOST);
    } else if (txn->doubt == DOUBT_DECIDED && txn->record.parent == NULL) {
        log_warn("the store has forgotten a commit: continuing it", "xid=%s", txn_xid(txn));
        txn_request(txn->coord, NULL, txn_xid(txn), TXN_COMMIT, NULL, NULL, 0, committed, NULL);
    } else {
        store_reason(txn, reasons[txn->doubt]);
    }
}

/* ---- rollback ---- */

void coord_rollback(struct coord *coord, struct access_caller *caller, const char *xid,
                    const char *reason, bool checked, uint64_t wait_ms, coord_cb *done, void *arg)
{
    txn_request(coord, caller, xid, TXN_ROLLBACK, reason, NULL, wait_ms, done, arg)->checked =
        checked;
}

static enum store_restored_asker asker_of(const struct waiter *waiter)
{
    return waiter->checked ? ASKER_PERSON : ASKER_CLIENT;
}

static int check(const struct txn *txn, enum store_restored_asker asker, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    const char *reason = store_restored_reason(txn);
    if (reason == NULL || record->parent || asker == ASKER_PERSON ||
        (asker == ASKER_CLIENT && record->state == CHXA_INITIALIZED && record->sink == NULL))
        return 0;
    return error_set(error, CHXA_E_WRONG_STATE,
                     "transaction %s is not rolled back: %s. chxa show %s%s says what to do",
                     txn_xid(txn), reason, chxa_dashes(txn_xid(txn)), txn_xid(txn));
}

int store_restored_check(const struct waiter *waiter, struct error *error)
{
    if (waiter->event != TXN_ROLLBACK || waiter->started || waiter->txn->doubt == DOUBT_BRANCH)
        return 0;
    return check(waiter->txn, asker_of(waiter), error);
}

enum store_restored_asker store_restored_asker(const struct txn *txn)
{
    const struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->event == TXN_ROLLBACK && waiter->started)
            return asker_of(waiter);
    return ASKER_NODE;
}

/* No branch of a root that was never prepared has committed, whatever became of it. */
enum txn_doubt store_restored_judge_branch(const struct txn *root, enum chxa_state state,
                                           enum causes causes)
{
    if (state == CHXA_COMMITTING || state == CHXA_COMMITTED || (causes & CAUSE_COMMIT_FORGOTTEN))
        return DOUBT_DECIDED;
    bool is_gone = state == CHXA_UNKNOWN || (causes & CAUSE_FOLDER_GONE);
    return is_gone && (root->record.state == CHXA_PREPARED || root->noted) ? DOUBT_BRANCH
                                                                           : DOUBT_NONE;
}

int store_restored_check_root(struct txn *root, enum txn_doubt doubt,
                              enum store_restored_asker asker, struct error *error)
{
    if (root->doubt != DOUBT_NONE && root->doubt != DOUBT_BRANCH)
        return 0; /* store_restored_check has let it pass */
    root->doubt = doubt;
    int code = check(root, asker, error);
    if (code)
        store_restored_resume(root);
    return code;
}

void store_restored_amend(struct op *op, struct chxa_record *record)
{
    const struct txn *txn = op->txn;
    if (store_restored_reason(txn) == NULL)
        return;
    record->heuristic = CHXA_HEURISTIC_HAZARD;
    const char *why = "hazard: it may have been committed before the store went back to an earlier "
                      "state, so its rows may be in their tables";
    chxa_record_set_reason(record, (struct chxa_reason){why, CAUSE_ATTACH_UNKNOWN});
    if (txn->doubt == DOUBT_DECIDED)
        record_discard_all(record, &txn->record);
    log_error("hazard: rolling back a transaction whose rows may be in their tables", "xid=%s",
              op->xid);
}
