/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts this node's open transactions and staging folders of revision 8f42924, one xid at a time.
 * It is a part of recovery, so nothing else runs on them. Those of 7a0c8d8 are read as they are.
 *
 * State after a crash, by step
 *   files   The store is unchanged, and the old markers are still there. It is all done again.
 *   record  The same; or the store has the record with has_writes, and the transaction is converted.
 * A folder whose transaction is not open is converted once it has the file "record".
 */
#include "op/node/upgrade.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/txn/saved.h"
#include "op/txn/txn.h"
#include "staging/part_files.h"
#include "staging/staging_upgrade.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

struct upgrade_node {
    struct op op;
    upgrade_node_cb *done;
    void *arg;
    bool reload;
    struct staging_survey survey;
    bool *may_be_old; /* for each of its folders */
    char **xids;      /* sorted; may repeat */
    size_t n_xids, at;
    struct chxa_record record; /* of xids[at]; zeroed if the store has none */
};

static op_step_run upgrade_node_find, upgrade_node_read, upgrade_node_files, upgrade_node_record;

static const struct op_step upgrade_node_steps[] = {
    /* find the xids of old records and of folders that may be old */
    {"find", upgrade_node_find, STEP_READS, FOR_UPGRADE},
    /* read the next one's record */
    {"read", upgrade_node_read, STEP_READS, FOR_UPGRADE},
    /* write the journals and the files "record" */
    {"files", upgrade_node_files, STEP_SENDS, FOR_UPGRADE},
    /* store an open record in today's form; back to read */
    {"record", upgrade_node_record, STEP_SENDS, FOR_UPGRADE},
};

OP_KIND(upgrade_node);

void upgrade_node_start(struct coord *coord, upgrade_node_cb *done, void *arg)
{
    struct upgrade_node *upgrade = mem_alloc(sizeof *upgrade);
    upgrade->done = done;
    upgrade->arg = arg;
    upgrade->survey = (struct staging_survey){.names_only = true, .folders_max = SIZE_MAX};
    op_start(&upgrade->op, &upgrade_node_kind, coord, NULL, NULL);
}

/* True if the record is ours to convert. */
static bool is_old_and_open(const struct coord *coord, const struct chxa_record *record)
{
    return record->old_writes && chxa_state_kind(record->state) != CHXA_KIND_FINAL &&
           strcmp(record->owner, coord->config->node) == 0;
}

/* ---- find ---- */

static void find_work(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    struct staging_survey *survey = &upgrade->survey;
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++)
        op->work_code = staging_survey_read(survey, op->coord->roots[i], &op->work_error);
    upgrade->may_be_old = mem_array(survey->n_folders, sizeof *upgrade->may_be_old);
    for (size_t i = 0; op->work_code == 0 && i < survey->n_folders; i++)
        if (survey->folders[i].kind != STAGING_STRANGE && survey->folders[i].xid)
            op->work_code =
                staging_upgrade_look(&survey->folders[i], &upgrade->may_be_old[i], &op->work_error);
}

static void add_xid(struct upgrade_node *upgrade, const char *xid)
{
    upgrade->xids = mem_grow(upgrade->xids, upgrade->n_xids, sizeof *upgrade->xids);
    upgrade->xids[upgrade->n_xids++] = mem_strdup(xid);
}

static void found(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    const struct txn *txn;
    TAILQ_FOREACH (txn, &op->coord->txns, link)
        if (txn->loaded && is_old_and_open(op->coord, &txn->record))
            add_xid(upgrade, txn_xid(txn));
    upgrade->reload = upgrade->n_xids > 0;
    for (size_t i = 0; i < upgrade->survey.n_folders; i++) {
        const struct staging_folder *folder = &upgrade->survey.folders[i];
        txn = upgrade->may_be_old[i] ? txn_find(op->coord, folder->xid) : NULL;
        if (txn && txn_is_open(txn) && folder->kind == STAGING_FOLDER)
            upgrade->may_be_old[i] = false; /* its record decides */
        if (upgrade->may_be_old[i])
            add_xid(upgrade, folder->xid);
    }
    if (upgrade->n_xids)
        qsort(upgrade->xids, upgrade->n_xids, sizeof *upgrade->xids, mem_compare_texts);
    if (op->work_code == 0 && upgrade->n_xids == 0)
        op_end(op, 0);
    else
        op_worked(op);
}

static void upgrade_node_find(struct op *op)
{
    op_blocking(op, find_work, found);
}

/* ---- read ---- */

static void next_xid(struct upgrade_node *upgrade)
{
    const char *last = upgrade->xids[upgrade->at];
    while (upgrade->at < upgrade->n_xids && strcmp(upgrade->xids[upgrade->at], last) == 0)
        upgrade->at++;
    chxa_record_clear(&upgrade->record);
    if (upgrade->at < upgrade->n_xids)
        op_goto(&upgrade->op, upgrade_node_read);
    else
        op_end(&upgrade->op, 0);
}

static void store_failed(struct upgrade_node *upgrade, int code)
{
    op_fail(&upgrade->op, code, "cannot convert transaction %s of revision 8f42924: %s",
            upgrade->xids[upgrade->at], chxa_error_text(code));
}

static void record_read(void *arg, const struct store_result *result)
{
    struct upgrade_node *upgrade = arg;
    if (result->code == 0) {
        upgrade->record = *result->record;
        *result->record = (struct chxa_record){0};
    }
    if (result->code == CHXA_E_INVALID_RECORD)
        next_xid(upgrade); /* recovery reports it, and keeps the folder */
    else if (result->code && result->code != CHXA_E_TXN_NOT_FOUND)
        store_failed(upgrade, result->code);
    else
        op_next(&upgrade->op);
}

static void upgrade_node_read(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    store_get(op->coord->store, upgrade->xids[upgrade->at], record_read, upgrade);
}

/* ---- files ---- */

/* Converts the old folders of the current transaction. Returns the root of a folder that the
 * transaction has in a staging area, or NULL. */
static const char *convert_folders(struct upgrade_node *upgrade, bool is_open)
{
    struct op *op = &upgrade->op;
    const struct chxa_record *record = upgrade->record.xid ? &upgrade->record : NULL;
    const char *home = NULL;
    char *text = NULL;
    if (record && op->work_code == 0)
        op->work_code = saved_text(record, NULL, &text, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < upgrade->survey.n_folders; i++) {
        const struct staging_folder *folder = &upgrade->survey.folders[i];
        if (folder->xid == NULL || strcmp(folder->xid, upgrade->xids[upgrade->at]) != 0)
            continue;
        bool is_staged = folder->kind == STAGING_FOLDER;
        home = home == NULL && is_staged ? folder->root : home;
        if (upgrade->may_be_old[i] || (is_open && is_staged))
            op->work_code = staging_upgrade_folder(folder, record, text, &op->work_error);
    }
    free(text);
    return home;
}

static void files_work(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    const struct coord *coord = op->coord;
    struct chxa_record *record = &upgrade->record;
    bool is_open = is_old_and_open(coord, record);
    /* The record does not say which tables are replicated. The others ignore a mark. */
    if (is_open && coord->caps.may_drop_repeats)
        op->work_code = staging_upgrade_mark(record, coord->roots, coord->n_roots, &op->work_error);
    const char *home = convert_folders(upgrade, is_open);
    if (op->work_code == 0 && is_open && record->state == CHXA_INITIALIZED)
        op->work_code = staging_upgrade_initialized(record, home ? home : coord->roots[0],
                                                    coord->roots, coord->n_roots, &op->work_error);
}

static void upgrade_node_files(struct op *op)
{
    op_blocking(op, files_work, op_worked);
    op_sent(op);
}

/* ---- record ---- */

static void recorded(void *arg, const struct store_result *result)
{
    struct upgrade_node *upgrade = arg;
    if (result->code) {
        store_failed(upgrade, result->code);
        return;
    }
    log_info("transaction of revision 8f42924 converted", "xid=%s state=%s writes=%zu",
             upgrade->record.xid, chxa_state_name(upgrade->record.state), upgrade->record.n_writes);
    next_xid(upgrade);
}

static void upgrade_node_record(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    struct coord *coord = op->coord;
    struct chxa_record *record = &upgrade->record;
    char *writes = NULL;
    if (!is_old_and_open(coord, record)) {
        next_xid(upgrade);
        return;
    }
    if (record->state != CHXA_INITIALIZED &&
        chxa_writes_encode(record->writes, record->n_writes, &writes) != 0) {
        store_failed(upgrade, CHXA_E_INVALID_RECORD);
        return;
    }
    free(record->op_id);
    record->op_id = coord_op_id(coord);
    store_settle_cas(coord->store, record, writes, false,
                     clock_monotonic_ms() + coord->config->store_timeout_ms, recorded, upgrade);
    free(writes);
    op_sent(op);
}

/* ---- the end ---- */

static void upgrade_node_finished(struct op *op, int code)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    upgrade->done(upgrade->arg, code, &op->error, upgrade->reload);
}

static void upgrade_node_release(struct op *op)
{
    struct upgrade_node *upgrade = (struct upgrade_node *)op;
    staging_survey_clear(&upgrade->survey);
    mem_free_texts(upgrade->xids, upgrade->n_xids);
    chxa_record_clear(&upgrade->record);
    free(upgrade->may_be_old);
    free(upgrade);
}
