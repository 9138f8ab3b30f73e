/* SPDX-License-Identifier: Apache-2.0
 *
 * Restore: turns rows in lost/ back into a prepared transaction, which its client or an operator
 * then commits or rolls back. An operator can also delete the rows ("clear").
 *
 * If the xid is free, the transaction gets it back, with its sink and meta, so that its client's
 * recovery finds it. If ClickHouse already received some parts, the commit was decided, and the
 * transaction returns as Committing. If the xid is taken (an operator gave up the rows, or the xid
 * was reused), the rows return as <xid>:restored.
 *
 * A root returns with its list of branches. A branch returns as a branch if the store has its root,
 * and that is not rolled back. Rows that return under another xid, or without their root, form an
 * ordinary transaction.
 *
 * How folders get into lost/
 *   The prepare adds the file "record" to a folder, and removal deletes that file first. So
 *   recovery need not know why a transaction is not open: a lost store, an old backup, or an
 *   operator. restore_put_away keeps all prepared rows that are in no table. The exception is a
 *   rolled-back transaction, even if a power cut brings its folder back. A disk that went back to
 *   before the prepare lacks that file; restore_note_unprepared makes it from the journal.
 *
 * State after a crash, by step. Repeating the request completes the restore.
 *   read … judge Unchanged.
 *   create       Possibly an Initialized record with has_writes but no writes, so nobody can commit
 *                it. If it times out, the next restore replaces it.
 *   promise      Possibly Prepared or Committing, with the folder in lost/. Recovery moves it back.
 *   move         The same, with the folder already back on some disks.
 */
#include "op/txn/txn.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/record_branch.h"
#include "proto/text.h"
#include "staging/part_files.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

/* The record's given_reason during and after a restore. */
#define RESTORING "being restored from lost/"
#define RESTORED  "restored from lost/"
/* The suffix for an xid that is taken. */
#define AGAIN CHXA_TAIL_RESTORED

struct restore {
    struct op op;
    coord_cb *done;
    coord_clear_lost_cb *cleared; /* replaces done if the request is "clear" */
    void *arg;
    size_t n_removed;
    char *name;                /* the folder's name in lost/ */
    char *xid;                 /* candidate xid for the restored transaction */
    struct chxa_record record; /* with its writes */
    bool *staged;              /* per part: it is in lost/ */
    size_t n_staged;
    bool left;     /* ClickHouse received some parts, so the commit was decided */
    bool given_up; /* an operator gave the parts up, and now decides about them again */
    bool has_root; /* it is a branch, and its root can still commit it */
    bool gone;     /* there is no such folder: it may be back already */
};

static op_step_run restore_clear, restore_read, restore_root, restore_judge, restore_create,
    restore_promise, restore_move;

static const struct op_step restore_steps[] = {
    {"clear", restore_clear},     /* (instead of all other steps: remove the folder) */
    {"read", restore_read},       /* read the record saved in the folder */
    {"root", restore_root},       /* (a branch: look up its root) */
    {"judge", restore_judge},     /* look up <xid> in the store; if it is taken, <xid>:restored */
    {"create", restore_create},   /* create the record as Initialized */
    {"promise", restore_promise}, /* record Prepared or Committing, with the writes */
    {"move", restore_move},       /* move the folder back into the staging area */
};

OP_KIND(restore);

static void start(struct coord *coord, const char *name, coord_cb *done,
                  coord_clear_lost_cb *cleared, void *arg)
{
    struct restore *restore = mem_alloc(sizeof *restore);
    restore->done = done;
    restore->cleared = cleared;
    restore->arg = arg;
    restore->name = mem_strdup(name);
    op_start(&restore->op, &restore_kind, coord, NULL, cleared ? restore_clear : restore_read);
}

void coord_restore(struct coord *coord, const char *name, coord_cb *done, void *arg)
{
    start(coord, name, done, NULL, arg);
}

void coord_clear_lost(struct coord *coord, const char *name, coord_clear_lost_cb *done, void *arg)
{
    start(coord, name, NULL, done, arg);
}

/* One at a time: two operations on the same folder would conflict. */
static void begin_work(struct op *op, void (*work)(struct op *op), void (*worked)(struct op *op))
{
    if (op->coord->restore && op->coord->restore != op) {
        op_fail(op, CHXA_E_BUSY,
                "another restore or clear is running on this node: try again when it has ended");
        return;
    }
    op->coord->restore = op;
    op_blocking(op, work, worked);
    op_sent(op);
}

/* ---- the text beside the rows: a line with the record, and one with its writes ---- */

char *restore_text(const struct chxa_record *record, const char *writes)
{
    char *line = NULL, *lines = mem_strdup(writes), *text = NULL;
    if (chxa_record_encode(record, &line) == 0 &&
        (lines || chxa_writes_encode(record->writes, record->n_writes, &lines) == 0))
        text = mem_printf("%s\n%s\n", line, lines);
    free(line);
    free(lines);
    return text;
}

int restore_note(const struct txn *txn, const char *writes, struct error *error)
{
    struct chxa_record record = txn->record; /* borrows everything */
    if (txn->new_meta)
        record.meta = txn->new_meta;
    size_t n_roots;
    char **roots = txn_roots(txn, false, &n_roots);
    char *text = restore_text(&record, writes);
    bool durable =
        writes == NULL && txn->coord->config->fsync; /* a prepare syncs the file itself */
    int code = text ? staged_note_record(txn_xid(txn), roots, n_roots, text, durable, error) : 0;
    free(text);
    mem_free_texts(roots, n_roots);
    return code;
}

char *restore_meta(const char *text)
{
    struct chxa_record record = {0};
    char *meta = NULL;
    if (chxa_record_decode(text, strlen(text), &record) == 0) {
        meta = record.meta;
        record.meta = NULL;
    }
    chxa_record_clear(&record);
    return meta;
}

static int parse(const char *text, struct chxa_record *ret_record)
{
    const char *end = strchr(text, '\n');
    const char *writes_end = end ? strchr(end + 1, '\n') : NULL;
    if (writes_end == NULL || writes_end[1] != '\0')
        return CHXA_E_INVALID_RECORD;
    int code = chxa_record_decode(text, (size_t)(end - text), ret_record);
    if (code == 0)
        code = chxa_writes_decode(end + 1, (size_t)(writes_end - end - 1), &ret_record->writes,
                                  &ret_record->n_writes);
    if (code)
        chxa_record_clear(ret_record);
    return code;
}

/* ---- the folder on one disk ---- */

static bool was_given_up(const struct chxa_record *record)
{
    return record->abandoned_by || record->n_discarded;
}

/* The folder must show that the parts were given up, even after the record has expired. */
static int note_given_up(char *const *roots, const struct chxa_record *ended, struct error *error)
{
    char *text = restore_text(ended, NULL);
    int code = text ? staged_note_record(ended->xid, roots, 1, text, true, error) : 0;
    free(text);
    return code;
}

/* Checks whether the folder has a part of the record that is not attached. */
static int has_staged(const char *root, const char *name, const struct chxa_record *record,
                      bool *ret_has, struct error *error)
{
    size_t n = chxa_record_totals(record).parts;
    bool *staged = mem_array(n, sizeof *staged), left = false;
    int code = staged_look(root, false, name, record, staged, &left, error);
    *ret_has = code || (n && memchr(staged, true, n));
    free(staged);
    return code;
}

bool restore_has_parts(const char *root, const char *name)
{
    char *text;
    struct chxa_record record = {0};
    struct error error = {0};
    bool is_there, has = staged_record(root, false, name, &text, &is_there, &error) || text;
    if (text && parse(text, &record) == 0)
        has_staged(root, name, &record, &has, &error);
    chxa_record_clear(&record);
    error_clear(&error);
    free(text);
    return has;
}

int restore_put_away(const char *root, const char *xid, const struct chxa_record *ended,
                     bool *ret_kept, struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1], *text;
    char *const roots[] = {(char *)(uintptr_t)root};
    struct chxa_record record = {0};
    bool is_there;
    staging_dir_name(xid, name);
    int code = staged_record(root, false, name, &text, &is_there, error);
    bool keep = code || text, has_parts = false;
    if (code == 0 && ended)
        code = staged_remove_done(root, xid, &has_parts, error);
    /* Usually a finished transaction has no parts left: a crash just kept the folder from being
     * removed. */
    if (code == 0 && text && ended && parse(text, &record) == 0) {
        bool is_same = record.created_ms == ended->created_ms; /* false: the xid was reused */
        code = staged_has_any(root, name, &record, &keep, error);
        if (is_same && ended->state == CHXA_ABORTED && !was_given_up(ended))
            keep = false;
        else if (code == 0 && keep && is_same && was_given_up(ended) && !was_given_up(&record) &&
                 ended->n_writes)
            code = note_given_up(roots, ended, error);
    }
    if (has_parts && ended->heuristic == CHXA_HEURISTIC_HAZARD) /* no record may name them */
        keep = true;
    if (code == 0)
        code = keep ? staged_set_aside(root, name, error) : staged_remove(xid, roots, 1, error);
    chxa_record_clear(&record);
    free(text);
    *ret_kept = keep;
    return code;
}

/* Checks whether lost/<name> on this disk belongs to the record. The name can mean a different
 * transaction on each disk, so the folder's own record decides. One matching part must be enough,
 * because given-up rows are restored without the parts that are elsewhere. */
static int is_folder_of(const char *root, const char *name, const struct chxa_record *record,
                        bool *ret_is, struct error *error)
{
    char *text;
    bool is_there;
    size_t n;
    struct chxa_record own = {0};
    struct chxa_part *parts = record_parts(record, NULL, &n);
    int code = staged_record(root, true, name, &text, &is_there, error);
    /* If the store has forgotten a conversion, these rows would come a second time. */
    *ret_is = code == 0 && text && n && parse(text, &own) == 0 &&
              (own.converted_to == NULL || record->converted_to) &&
              record_names_part(&own, parts[0].number, parts[0].inode);
    chxa_record_clear(&own);
    free(parts);
    free(text);
    return code;
}

int restore_put_back(const char *root, const char *name, const char *text, bool *ret_done,
                     struct error *error)
{
    struct chxa_record record;
    int code = parse(text, &record);
    if (code)
        return error_set(error, code, "%s", chxa_error_text(code));
    /* Even a folder without parts: the commit may have moved them out, and needs the journal. */
    code = is_folder_of(root, name, &record, ret_done, error);
    if (*ret_done)
        code = staged_put_back(root, name, record.xid, text, error);
    chxa_record_clear(&record);
    return code;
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
    restore->given_up = was_given_up(record);
    size_t n_parts = chxa_record_totals(record).parts;
    restore->staged = mem_array(n_parts, sizeof *restore->staged);
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++) {
        const char *root = op->coord->roots[i];
        bool is_here;
        op->work_code = is_folder_of(root, restore->name, record, &is_here, &op->work_error);
        if (is_here)
            op->work_code = staged_look(root, true, restore->name, record, restore->staged,
                                        &restore->left, &op->work_error);
    }
    for (size_t i = 0; i < n_parts; i++)
        restore->n_staged += restore->staged[i];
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
        op->work_code = error_set(&op->work_error, CHXA_E_WRONG_STATE,
                                  "%s was never prepared: its rows were not promised, and its "
                                  "client writes them again",
                                  restore->name);
    } else if (parse(text, &restore->record) != 0) {
        op->work_code =
            error_set(&op->work_error, CHXA_E_WRONG_STATE,
                      "the record in %s cannot be read: it is of another version or "
                      "damaged. If revision 8f42924 set the rows aside, see \"Upgrade\" "
                      "in install.md",
                      restore->name);
    } else if (restore->record.converted_to) {
        op->work_code = error_set(
            &op->work_error, CHXA_E_WRONG_STATE,
            "the rows of %s were converted: they are with transaction %s, in the table or "
            "set aside",
            restore->xid, restore->record.converted_to);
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

bool restore_is_incomplete(const struct chxa_record *record)
{
    return record->given_reason && strcmp(record->given_reason, RESTORING) == 0;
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
    if (record && record->given_reason && strcmp(record->given_reason, RESTORED) == 0) {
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
    return names;
}

/* Makes a root or a branch an ordinary transaction of the rows at this node. */
static void stand_alone(struct chxa_record *record)
{
    mem_replace(&record->token, NULL);
    mem_replace(&record->parent, NULL);
    mem_replace(&record->parent_owner, NULL);
    mem_replace(&record->branches, NULL);
    for (size_t i = 0; i < record->n_writes; i++) {
        struct chxa_write *write = &record->writes[i];
        if (write->shares && write->n_parts == 0)
            write->rows = 0;
        mem_replace(&write->shares, NULL);
    }
}

static void sort_writes(struct chxa_record *record)
{
    for (size_t i = 1; i < record->n_writes; i++) {
        struct chxa_write write = record->writes[i];
        size_t at = i;
        for (; at && record->writes[at - 1].seq > write.seq; at--)
            record->writes[at] = record->writes[at - 1];
        record->writes[at] = write;
    }
}

int restore_note_unprepared(const struct coord *coord, const char *root, const char *xid,
                            const struct chxa_record *ended, int64_t forgotten_ms,
                            struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1], *text;
    const char *home = NULL;
    bool is_there, has = false;
    struct chxa_record record = {.xid = mem_strdup(xid), .state = CHXA_INITIALIZED};
    staging_dir_name(xid, name);
    int code = staged_record(root, false, name, &text, &is_there, error);
    if (code == 0 && text == NULL)
        code = staged_writes_read(coord->roots, coord->n_roots, &record, &home, error);
    bool is_same = ended && ended->created_ms == record.created_ms;
    bool may_be_committed =
        is_same ? ended->state == CHXA_COMMITTED : ended || record.created_ms < forgotten_ms;
    for (size_t i = 0; code == 0 && home && may_be_committed && !has && i < coord->n_roots; i++)
        code = has_staged(coord->roots[i], name, &record, &has, error);
    if (code == 0 && has) {
        record.owner = mem_strdup(coord->config->node);
        record.owner_url = mem_strdup(coord->url);
        record.op_id = mem_strdup("-");
        record.user = mem_strdup(is_same ? ended->user : NULL);
        sort_writes(&record);
        stand_alone(&record);
        text = restore_text(&record, NULL);
        code = text ? staged_note_record(xid, coord->roots, coord->n_roots, text, true, error)
                    : error_set(error, CHXA_E_INVALID_RECORD, "the writes of %s cannot be listed",
                                xid);
    }
    chxa_record_clear(&record);
    free(text);
    return code;
}

/* Turns the saved record into the one to create. */
static void begin_anew(struct restore *restore)
{
    const struct coord *coord = restore->op.coord;
    struct chxa_record *record = &restore->record;
    if (restore->given_up || strcmp(record->xid, restore->xid) != 0 ||
        (record->parent && !restore->has_root))
        stand_alone(record);
    mem_replace(&record->xid, restore->xid);
    mem_replace(&record->owner, coord->config->node);
    mem_replace(&record->owner_url, coord->url);
    mem_replace(&record->reason, NULL);
    mem_replace(&record->given_reason, RESTORING);
    mem_replace(&record->abandoned_by, NULL);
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
    if (record->state == CHXA_ABORTED && restore_is_incomplete(record)) {
        store_settle_remove(op->coord->store, restore->xid, version, store_deadline_ms(op),
                            forgotten, restore);
    } else if (record->state == CHXA_INITIALIZED && restore_is_incomplete(record) && is_ours) {
        begin_anew(restore);
        restore->record.version = version;
        restore->record.sink_number = record->sink_number;
        op_goto(op, restore_promise);
    } else if (!is_of_these_rows(restore, record)) {
        /* A finished record may list no parts any more. */
        restore->given_up |=
            record->state == CHXA_COMMITTED && record->created_ms == restore->record.created_ms;
        judge_next(restore);
    } else if (is_final && (was_given_up(record) || record->state == CHXA_COMMITTED)) {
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

static void restore_create(struct op *op)
{
    struct restore *restore = (struct restore *)op;
    struct chxa_record *record = &restore->record;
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
    record->state = restore->left && !restore->given_up ? CHXA_COMMITTING : CHXA_PREPARED;
    if (restore->given_up)
        keep_staged(restore);
    chxa_record_sum(record, record);
    mem_replace(&record->given_reason, RESTORED);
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
    char *text = restore_text(&restore->record, NULL);
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++) {
        bool done;
        op->work_code =
            restore_put_back(op->coord->roots[i], restore->name, text, &done, &op->work_error);
    }
    free(text);
}

static void restore_move(struct op *op)
{
    op_blocking(op, move_work, op_worked);
    op_sent(op);
}

bool restore_moves(const struct coord *coord, const char *xid)
{
    const struct op *op = coord->restore;
    op_step_run *step = op ? op->kind->steps[op->at].run : NULL;
    return (step == restore_promise || step == restore_move) &&
           strcmp(((const struct restore *)op)->xid, xid) == 0;
}

/* ---- the answer ---- */

static void restore_finished(struct op *op, int code)
{
    struct restore *restore = (struct restore *)op;
    struct coord *coord = op->coord;
    if (coord->restore == op)
        coord->restore = NULL;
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
