/* SPDX-License-Identifier: Apache-2.0
 *
 * Restore: turns rows in lost/ back into a prepared transaction, which its client or an operator
 * then commits or rolls back. An operator can also delete the rows ("clear"). Nothing else deletes
 * from lost/.
 *
 * If the xid is free, the transaction gets it back, with its sink and meta, so that its client's
 * recovery finds it. If ClickHouse already received some parts, the commit was decided, and the
 * transaction returns as Committing. If the xid is taken (an operator gave up the rows, or the xid
 * was reused), the rows return as <xid>:restored.
 *
 * A root returns with its list of branches. A branch returns as a branch, and waits for its root if
 * the store lacks that (branch.h). Rows that return under another xid, or whose root has ended without
 * them, form an ordinary transaction.
 *
 * A copy's rows (op/copies/copies.h) may be in their tables, or at its holder. So they return only by
 * force, and then like rows that were given up.
 *
 * An overwrite returns only as it was prepared: whole, undecided, and on one node.
 *
 * State after a crash, by step. Repeating the request completes the restore.
 *   read … judge Unchanged.
 *   create       Possibly an Initialized record with has_writes but no writes, so nobody can commit
 *                it. If it times out, the next restore replaces it.
 *   promise      Possibly Prepared or Committing, with the folder in lost/. Recovery moves it back.
 *   move         The same, with the folder already back on some disks.
 */
#include "op/repair/repair_state.h"
#include "op/txn/saved.h"
#include "op/txn/txn.h"
#include "op/txn/txn_store.h"
#include "op/txn/txn_writes.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "staging/part_files.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

/* The suffix for an xid that is taken. */
#define AGAIN CHXA_TAIL_RESTORED

struct restore {
    struct op op;
    coord_cb *done;
    coord_clear_lost_cb *cleared; /* replaces done if the request is "clear" */
    void *arg;
    size_t n_removed;
    bool force;
    char *name;                /* the folder's name in lost/ */
    char *xid;                 /* candidate xid for the restored transaction */
    struct chxa_record record; /* with its writes */
    bool *staged;              /* per part: it is in lost/ */
    size_t n_staged;
    bool left;       /* ClickHouse received some parts, so the commit was decided */
    bool given_up;   /* an operator gave the parts up, and now decides about them again */
    bool has_root;   /* it is a branch, and its root can still commit it */
    bool is_early;   /* it is a branch, and its root may still be restored */
    bool unprepared; /* no prepare has saved its record: see saved_write_unprepared */
    bool gone;       /* there is no such folder: it may be back already */
};

static op_step_run restore_clear, restore_read, restore_root, restore_judge, restore_create,
    restore_promise, restore_move;

static const struct op_step restore_steps[] = {
    /* instead of all other steps: remove the folder */
    {"clear", restore_clear, STEP_SENDS, FOR_SOME},
    /* read the record saved in the folder */
    {"read", restore_read, STEP_SENDS, FOR_ALL},
    /* a branch: look up its root */
    {"root", restore_root, STEP_READS, FOR_SHARDS},
    /* look up <xid> in the store; if it is taken, <xid>:restored */
    {"judge", restore_judge, STEP_READS, FOR_ALL},
    /* create the record as Initialized */
    {"create", restore_create, STEP_SENDS, FOR_ALL},
    /* record Prepared or Committing, with the writes */
    {"promise", restore_promise, STEP_SENDS, FOR_ALL},
    /* move the folder back into the staging area */
    {"move", restore_move, STEP_SENDS, FOR_ALL},
};

OP_KIND(restore);

static void start(struct coord *coord, const char *name, bool force, coord_cb *done,
                  coord_clear_lost_cb *cleared, void *arg)
{
    struct restore *restore = mem_alloc(sizeof *restore);
    restore->force = force;
    restore->done = done;
    restore->cleared = cleared;
    restore->arg = arg;
    restore->name = mem_strdup(name);
    op_start(&restore->op, &restore_kind, coord, NULL, cleared ? restore_clear : restore_read);
}

void coord_restore(struct coord *coord, const char *name, bool force, coord_cb *done, void *arg)
{
    start(coord, name, force, done, NULL, arg);
}

void coord_clear_lost(struct coord *coord, const char *name, coord_clear_lost_cb *done, void *arg)
{
    start(coord, name, false, NULL, done, arg);
}

/* One at a time: two operations on the same folder would conflict. */
static void begin_work(struct op *op, void (*work)(struct op *op), void (*worked)(struct op *op))
{
    if (op->coord->repair->restore && op->coord->repair->restore != op) {
        op_fail(op, CHXA_E_BUSY,
                "another restore or clear is running on this node: try again when it has ended");
        return;
    }
    op->coord->repair->restore = op;
    op_blocking(op, work, worked);
    op_sent(op);
}

/* ---- clear ---- */

static int no_folder(const struct restore *restore, struct error *error)
{
    return error_set(error, CHXA_E_ROUTE_NOT_FOUND, "there is no set-aside folder named %s",
                     restore->name);
}

static void clear_work(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++) {
        bool was_there = false;
        op->work_code = staged_remove_set_aside(op->coord->roots[i], restore->name, &was_there,
                                                &op->work_error);
        restore->n_removed += was_there;
    }
    if (op->work_code == 0 && restore->n_removed == 0)
        op->work_code = no_folder(restore, &op->work_error);
}

static void cleared(struct op *op)
{
    error_move(&op->error, &op->work_error);
    op_end(op, op->work_code);
}

static void restore_clear(struct op *op)
{
    begin_work(op, clear_work, cleared);
}

/* ---- read ---- */

/* Returns whether the folder exists on any disk. *ret_text: the first record found, or NULL. */
static bool read_folder(struct restore *restore, char **ret_text)
{
    struct op *op = &restore->op;
    bool any = false;
    int failure = 0;
    for (size_t i = 0; op->work_code == 0 && *ret_text == NULL && i < op->coord->n_roots; i++) {
        bool there = false;
        op->work_code = staged_record(op->coord->roots[i], true, restore->name, ret_text, &there,
                                      &op->work_error);
        /* A long xid is inside the folder, which may be restored already. */
        if (restore->xid == NULL)
            restore->xid = staging_folder_xid(op->coord->roots[i], there, restore->name, &failure);
        any = any || there;
    }
    if (failure && op->work_code == 0)
        op->work_code =
            error_set(&op->work_error, CHXA_E_IO_FAILED, "cannot read the xid in %s: %s",
                      restore->name, strerror(-failure));
    return any;
}

static void look_at_parts(struct restore *restore)
{
    struct op *op = &restore->op;
    const struct chxa_record *record = &restore->record;
    restore->given_up = saved_was_given_up(record) || record->copy_of;
    restore->unprepared = strcmp(record->op_id, "-") == 0;
    size_t n_parts = chxa_record_totals(record).parts;
    restore->staged = mem_array(n_parts, sizeof *restore->staged);
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++) {
        const char *root = op->coord->roots[i];
        bool is_here;
        op->work_code = saved_is_folder_of(root, restore->name, record, &is_here, &op->work_error);
        if (is_here)
            op->work_code = staged_look(root, true, restore->name, record, restore->staged,
                                        &restore->left, &op->work_error);
        if (is_here && removal_in(record) && staged_was_decided(root, true, restore->name))
            restore->left = true;
    }
    for (size_t i = 0; i < n_parts; i++)
        restore->n_staged += restore->staged[i];
    if (op->work_code == 0 && record->copy_of && restore->n_staged == 0)
        op->work_code = error_set(&op->work_error, CHXA_E_WRONG_STATE,
                                  "no part that its record lists is in lost/%s", restore->name);
}

static void read_work(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    char *text = NULL;
    restore->gone = !read_folder(restore, &text);
    if (op->work_code) {
        free(text);
        return;
    }
    if (restore->gone && restore->xid) { /* perhaps restored already; try that xid first */
        char *other = mem_printf("%s" AGAIN, restore->xid);
        free(restore->xid);
        restore->xid = other;
    } else if (restore->gone) {
        op->work_code = no_folder(restore, &op->work_error);
    } else if (text && restore->xid == NULL) {
        op->work_code = error_set(&op->work_error, CHXA_E_IO_FAILED,
                                  "cannot read which transaction %s belongs to", restore->name);
    } else if (text == NULL) {
        op->work_code =
            error_set(&op->work_error, CHXA_E_WRONG_STATE,
                      "%s was never prepared: it may lack rows, and its client writes them again",
                      restore->name);
    } else if (saved_parse(text, &restore->record) != 0) {
        op->work_code = error_set(
            &op->work_error, CHXA_E_WRONG_STATE,
            "the record in %s cannot be read: it is of another version or damaged. If 0.1.0 set "
            "the rows aside, move each lost/%s/<number> into its table's detached/ as "
            "<partition id>_1_1_0, and run ALTER TABLE ... ATTACH PART",
            restore->name, restore->name);
    } else if (restore->record.converted_to && saved_has_orphans(&restore->record)) {
        op->work_code = error_set(&op->work_error, CHXA_E_WRONG_STATE,
                                  "some rows of %s were converted, and a restore would double "
                                  "them. Load the rows that its tables lack from their source",
                                  restore->xid);
    } else if (restore->record.converted_to) {
        op->work_code = error_set(
            &op->work_error, CHXA_E_WRONG_STATE,
            "the rows of %s were converted: they are with transaction %s, in the table or "
            "set aside",
            restore->xid, restore->record.converted_to);
    } else if (restore->record.copy_of && !restore->force) {
        op->work_code = error_set(
            &op->work_error, CHXA_E_WRONG_STATE,
            "lost/%s is a copy of transaction %s, whose owner may have published the same "
            "rows, or may still do so. If the tables lack them, and that node has lost "
            "them for good, restore the copy by force: chxa restore --force",
            restore->name, restore->record.copy_of);
    } else {
        look_at_parts(restore);
    }
    free(text);
}

static void was_read(struct op *op)
{
    if (op->work_code == 0 && ((struct restore *)op)->record.parent == NULL)
        op_goto(op, restore_judge);
    else
        op_worked(op);
}

static void restore_read(struct op *op)
{
    begin_work(op, read_work, was_read);
}

/* ---- root ---- */

static void root_read(void *arg, const struct store_result *result)
{
    struct restore *restore = arg;
    const struct chxa_record *root = result->record;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND) {
        op_fail(&restore->op, result->code, "cannot read transaction %s from the store: %s",
                restore->record.parent, chxa_error_text(result->code));
        return;
    }
    restore->is_early = saved_lacks_root(root);
    restore->has_root = root && chxa_record_is_root(root) && restore->record.token &&
                        strcmp(root->token, restore->record.token) == 0 &&
                        (root->state == CHXA_INITIALIZED ||
                         (root->state != CHXA_ABORTING && root->state != CHXA_ABORTED &&
                          chxa_branches_list(root, restore->record.xid)));
    op_next(&restore->op);
}

static void restore_root(struct op *op)
{
    store_get(op->coord->store, ((struct restore *)op)->record.parent, root_read, op);
}

/* ---- judge ---- */

static uint64_t store_deadline_ms(const struct op *op)
{
    return clock_monotonic_ms() + op->coord->config->store_timeout_ms;
}

static void forgotten(void *arg, const struct store_result *result)
{
    struct restore *restore = arg;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND)
        op_fail(&restore->op, result->code,
                "cannot remove the record of transaction %s from the store: %s", restore->xid,
                chxa_error_text(result->code));
    else
        op_goto(&restore->op, restore_judge);
}

/* The xid is taken: try it with the suffix. */
static void judge_next(struct restore *restore)
{
    struct op *op = &restore->op;
    char *other = mem_printf("%s" AGAIN, restore->xid), name[STAGING_DIR_BYTES_MAX + 1] = "~";
    free(restore->xid);
    restore->xid = other;
    if (chxa_xid_valid(other))
        staging_dir_name(other, name);
    if (strchr(name, '~'))
        op_fail(op, CHXA_E_WRONG_STATE,
                "the transaction id is too long to restore its rows under a new one");
    else if (chxa_record_totals(&restore->record).parts == 0)
        op_fail(op, CHXA_E_WRONG_STATE,
                "lost/%s has no rows, and its transaction has ended or its id is taken: clear the "
                "folder",
                restore->name);
    else if (restore->given_up && restore->n_staged == 0)
        op_fail(op, CHXA_E_WRONG_STATE, "no part that its record lists is in lost/%s",
                restore->name);
    else
        op_goto(op, restore_judge);
}

static bool is_another(const char *xid)
{
    size_t len = strlen(xid), tail = strlen(AGAIN);
    return len > tail && strcmp(xid + len - tail, AGAIN) == 0;
}

/* The folder is gone. Succeeds if it was already restored, as <xid>:restored or as <xid>. */
static void judge_gone(struct restore *restore, const struct chxa_record *record)
{
    if (record && chxa_record_has_cause(record, CAUSE_RESTORED)) {
        op_end(&restore->op, 0);
    } else if (is_another(restore->xid)) {
        restore->xid[strlen(restore->xid) - strlen(AGAIN)] = '\0';
        op_goto(&restore->op, restore_judge);
    } else {
        op_end(&restore->op, no_folder(restore, &restore->op.error));
    }
}

/* True if the record lists a part in the folder (if the folder is empty: a part of the saved
 * record). Otherwise another transaction has the xid. */
static bool is_of_these_rows(const struct restore *restore, const struct chxa_record *record)
{
    size_t n, at = 0;
    struct chxa_part *ours = record_parts(&restore->record, NULL, &n);
    while (at < n && restore->n_staged && !restore->staged[at])
        at++;
    bool names = at < n && record_names_part(record, ours[at].number, ours[at].inode);
    free(ours);
    return n ? names : saved_is_same_root(&restore->record, record);
}

/* Turns the saved record into the one to create. */
static void begin_anew(struct restore *restore)
{
    const struct coord *coord = restore->op.coord;
    struct chxa_record *record = &restore->record;
    if (restore->given_up || strcmp(record->xid, restore->xid) != 0 ||
        (record->parent && !restore->has_root && !restore->is_early))
        saved_stand_alone(record);
    mem_replace(&record->xid, restore->xid);
    mem_replace(&record->owner, coord->config->node);
    mem_replace(&record->owner_url, coord->url);
    chxa_record_set_reason(record, NO_REASON);
    chxa_record_give_reason(record, "being restored from lost/", CAUSE_RESTORING);
    mem_replace(&record->abandoned_by, NULL);
    mem_replace(&record->copy, NULL); /* it has not waited for this record */
    mem_replace(&record->picked, NULL);
    mem_replace(&record->ended_by_node, NULL);
    record_ender(record, NULL);
    chxa_record_set_discarded(record, record, NULL, 0);
    record->heuristic = CHXA_HEURISTIC_NONE;
    record->state = CHXA_INITIALIZED;
    record->finished_age_ms = 0;
    record->blocked = false;
    record->batch = false;     /* all of it is staged */
    record->has_writes = true; /* the store gets them next; until then nobody can commit it */
    record->node_epoch = store_epoch(coord->store);
    record->created_ms = record->changed_ms = clock_wall_ms();
    if (restore->given_up) { /* must not replace the sink's later checkpoint */
        mem_replace(&record->sink, NULL);
        record->sink_epoch = record->sink_number = 0;
    }
}

static void judge_record(struct restore *restore, struct chxa_record *record, int64_t version)
{
    struct op *op = &restore->op;
    const char *state = chxa_state_name(record->state);
    bool is_ours = strcmp(record->owner, op->coord->config->node) == 0;
    bool is_final = chxa_state_kind(record->state) == CHXA_KIND_FINAL;
    if (record->state == CHXA_ABORTED && saved_is_half_restored(record)) {
        store_settle_remove(op->coord->store, restore->xid, version, store_deadline_ms(op),
                            forgotten, restore);
    } else if (record->state == CHXA_INITIALIZED && saved_is_half_restored(record) && is_ours) {
        begin_anew(restore);
        restore->record.version = version;
        restore->record.sink_number = record->sink_number;
        op_goto(op, restore_promise);
    } else if (!is_of_these_rows(restore, record)) {
        /* A finished record may list no parts any more. */
        restore->given_up |=
            record->state == CHXA_COMMITTED && record->created_ms == restore->record.created_ms;
        judge_next(restore);
    } else if (is_final && (saved_was_given_up(record) || record->state == CHXA_COMMITTED)) {
        /* Parts remain although it ended. The operator knows whether the tables need them. */
        restore->given_up = true;
        judge_next(restore);
    } else if (!is_final && !is_ours) {
        op_fail(op, CHXA_E_WRONG_STATE, "transaction %s is open at node %s", restore->xid,
                record->owner);
    } else if (record->state == CHXA_PREPARED || record->state == CHXA_COMMITTING) {
        chxa_record_clear(&restore->record); /* the store's record lists the parts to restore */
        restore->record = *record;
        *record = (struct chxa_record){0};
        op_goto(op, restore_move);
    } else {
        op_fail(op, CHXA_E_WRONG_STATE, "transaction %s is %s: nothing of it was given up",
                restore->xid, state);
    }
}

static void judged(void *arg, const struct store_result *result)
{
    struct restore *restore = arg;
    struct op *op = &restore->op;
    if (restore->gone && (result->code == 0 || result->code == CHXA_E_TXN_NOT_FOUND))
        judge_gone(restore, result->record);
    else if (result->code == CHXA_E_TXN_NOT_FOUND)
        op_next(op);
    else if (result->code)
        op_fail(op, result->code == CHXA_E_STORE_UNKNOWN ? CHXA_E_STORE_UNAVAILABLE : result->code,
                "cannot read transaction %s from the store: %s", restore->xid,
                chxa_error_text(result->code));
    else
        judge_record(restore, result->record, result->version);
}

static void restore_judge(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    store_get(op->coord->store, restore->xid, judged, restore);
}

/* ---- create, promise ---- */

static void store_failed(struct restore *restore, int code)
{
    const struct chxa_record *record = &restore->record;
    if (code == CHXA_E_FENCED)
        op_fail(&restore->op, code,
                "sink %s was restarted after transaction %s was prepared, and has written its rows "
                "again",
                record->sink, restore->xid);
    else
        op_fail(&restore->op, code, "recording transaction %s: %s", restore->xid,
                chxa_error_text(code));
}

static void created(void *arg, const struct store_result *result)
{
    struct restore *restore = arg;
    if (result->code) {
        store_failed(restore, result->code);
        return;
    }
    restore->record.version = result->version;
    restore->record.sink_number = result->sink_number;
    op_next(&restore->op);
}

/* A part of its rows would replace whole partitions. A commit that had begun would go on by itself,
 * and remove whatever they have got since. */
static bool is_broken_overwrite(const struct restore *restore)
{
    const struct chxa_record *record = &restore->record;
    return removal_in(record) &&
           (restore->given_up || restore->left || record->token || restore->n_staged == 0 ||
            restore->n_staged != chxa_record_totals(record).parts || restore->unprepared);
}

static void restore_create(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    struct chxa_record *record = &restore->record;
    if (is_broken_overwrite(restore)) {
        op_fail(op, CHXA_E_WRONG_STATE,
                "the rows in lost/%s belong to %s that was begun, given up or spread "
                "over shards, or that is not whole: run the job again, and clear the folder",
                restore->name, delete_in(record) ? "a DELETE" : "an overwrite");
        return;
    }
    begin_anew(restore);
    free(record->op_id);
    record->op_id = coord_op_id(op->coord);
    store_settle_create(op->coord->store, record, store_deadline_ms(op), created, restore);
    op_sent(op);
}

/* Keeps only the parts that are in lost/; the others are attached or gone. Empty writes stay: a
 * table's first write has the schema, which the commit needs to detect an ALTER. */
static void keep_staged(struct restore *restore)
{
    const bool *staged = restore->staged;
    for (size_t i = 0; i < restore->record.n_writes; i++) {
        struct chxa_write *write = &restore->record.writes[i];
        size_t n_parts = 0;
        write->rows = write->bytes = 0;
        for (size_t j = 0; j < write->n_parts; j++) {
            struct chxa_part *part = &write->parts[j];
            if (!*staged++) {
                chxa_part_clear(part);
                continue;
            }
            write->rows += part->rows;
            write->bytes += part->bytes;
            write->parts[n_parts++] = *part;
        }
        write->n_parts = n_parts;
    }
}

static void promised(void *arg, const struct store_result *result)
{
    struct restore *restore = arg;
    if (result->code)
        store_failed(restore, result->code);
    else
        op_next(&restore->op);
}

static void restore_promise(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    struct chxa_record *record = &restore->record;
    mem_replace(&op->coord->moving_back, restore->xid);
    record->state = restore->left && !restore->given_up ? CHXA_COMMITTING : CHXA_PREPARED;
    if (restore->given_up)
        keep_staged(restore);
    chxa_record_sum(record, record);
    if (record->parent && restore->is_early)
        chxa_record_give_reason(record, "restored from lost/ before its root",
                                CAUSE_RESTORED | CAUSE_BEFORE_ROOT);
    else
        chxa_record_give_reason(record, "restored from lost/", CAUSE_RESTORED);
    free(record->op_id);
    record->op_id = coord_op_id(op->coord);
    char *writes;
    if (chxa_writes_encode(record->writes, record->n_writes, &writes) != 0) {
        op_fail(op, CHXA_E_INVALID_RECORD, "%s", chxa_error_text(CHXA_E_INVALID_RECORD));
        return;
    }
    store_settle_cas(op->coord->store, record, writes, false, store_deadline_ms(op), promised,
                     restore);
    free(writes);
    op_sent(op);
}

/* ---- move ---- */

static void move_work(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    char *text = NULL;
    op->work_code = saved_text(&restore->record, NULL, &text, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++) {
        bool done;
        op->work_code =
            saved_put_back(op->coord->roots[i], restore->name, text, &done, &op->work_error);
    }
    free(text);
}

static void restore_move(struct op *op)
{
    op_blocking(op, move_work, op_worked);
    op_sent(op);
}

/* ---- the answer ---- */

static void restore_finished(struct op *op, int code)
{
    struct restore *restore = (struct restore *)op;
    struct coord *coord = op->coord;
    if (coord->repair->restore == op) {
        coord->repair->restore = NULL;
        mem_replace(&coord->moving_back, NULL);
    }
    if (restore->n_removed)
        log_warn("an operator removed rows that were set aside", "folder=\"lost/%s\" disks=%zu",
                 restore->name, restore->n_removed);
    if (restore->cleared) {
        restore->cleared(restore->arg, code, &op->error, restore->n_removed);
        return;
    }
    if (code) {
        struct coord_reply reply = {.code = code, .error = &op->error};
        log_warn("cannot restore rows from lost/", "folder=\"lost/%s\" code=%s error=\"%s\"",
                 restore->name, chxa_error_name(code), error_message(&op->error));
        restore->done(restore->arg, &reply);
        return;
    }
    if (!restore->gone)
        log_warn("rows restored from lost/", "xid=%s state=%s rows=%llu", restore->xid,
                 chxa_state_name(restore->record.state),
                 (unsigned long long)chxa_record_totals(&restore->record).rows);
    struct txn *txn = txn_find(coord, restore->xid);
    if (txn)
        txn->stale = true;
    coord_get(coord, restore->xid, restore->done, restore->arg);
}

static void restore_release(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    chxa_record_clear(&restore->record);
    free(restore->staged);
    free(restore->name);
    free(restore->xid);
    free(restore);
}
