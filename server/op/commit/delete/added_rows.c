/* SPDX-License-Identifier: Apache-2.0
 *
 * See added_rows.h.
 */
#include "op/commit/delete/added_rows.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit.h"
#include "op/commit/commit_private.h"
#include "op/shards/branch_round.h"
#include "op/txn/txn_writes.h"
#include "op/write/job/noted_reads.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "staging/delete/staging_reads.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>
#include <string.h>

#define LAG_PAUSE_MS   50U
#define LAG_TRIES_MAX  100U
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
    const struct chxa_target *only;   /* after the decision: the table that is about to lose rows */
    json_t *own;                      /* … see table_marks_compare */
    size_t at;                        /* the next entry of the record */
    const struct chxa_target *target; /* the current table */
    json_t *note, *marks;             /* borrowed from `notes` */
    json_t *grown;                    /* see table_marks_compare */
    struct joined_delete joined;
    struct branch_round *round;
    added_rows_cb *done;
    void *arg;
};

static op_step_run added_rows_notes, added_rows_replica, added_rows_parts, added_rows_read,
    added_rows_scan, added_rows_branches;

static const struct op_step added_rows_steps[] = {
    /* load the notes that were saved; a branch saves those of its root */
    {"notes", added_rows_notes, STEP_READS, FOR_DELETE},
    /* for each table that was read and loses rows: wait until it has the rows of its other replicas */
    {"replica", added_rows_replica, STEP_READS, FOR_DELETE},
    /* list its new parts */
    {"parts", added_rows_parts, STEP_READS, FOR_DELETE},
    /* if it has some, and gets a DELETE: read the conditions */
    {"read", added_rows_read, STEP_READS, FOR_DELETE},
    /* evaluate them for those parts */
    {"scan", added_rows_scan, STEP_READS, FOR_DELETE},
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
}

/* ---- the tables ---- */

static json_t *note_of(const struct added_rows *check, const struct chxa_target *target)
{
    char *key = mem_printf("%s.%s", target->database, target->table);
    json_t *note = json_object_get(check->notes, key);
    free(key);
    return note;
}

/* Goes on with the next table that was read and loses rows here, or else with the branches. */
static void next_table(struct added_rows *check)
{
    const struct chxa_record *record = check->record;
    while (check->at < record->n_writes) {
        const struct chxa_write *entry = &record->writes[check->at++];
        check->target = &entry->target;
        check->note = entry->target.n_roots && (entry->condition || entry->overwrite)
                          ? note_of(check, check->target)
                          : NULL;
        if (check->only && !target_equal(check->only, check->target))
            continue;
        if (check->note && (entry == delete_find(record, check->target) ||
                            entry == overwrite_find(record, check->target))) {
            op_goto(&check->op, added_rows_replica);
            return;
        }
    }
    op_goto(&check->op, added_rows_branches);
}

static void refuse(struct added_rows *check)
{
    static const char decided[] =
        "It is decided, so use chxa resolve --discard, which leaves this table as it is. Then "
        "delete "
        "the rows that the job has copied from it, or its next run copies them again";
    op_fail(
        &check->op, CHXA_E_BLOCKED,
        "rows were added to %s.%s after this transaction had read it, and the commit may remove "
        "them unread. %s. Beside a steady writer, remove only partitions that are finished, or "
        "read before BEGIN if the job does not move what it reads",
        check->target->database, check->target->table,
        check->only ? decided : "Roll back, and run the job again");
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
    if (root)
        op->work_code = staged_reads_add(root, op->xid, 0, check->notes, op->coord->config->fsync,
                                         &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < check->n_roots; i++)
        op->work_code = staged_reads_load(check->roots[i], check->reader, saved, &op->work_error);
    for (size_t i = 0; i < json_array_size(saved); i++)
        noted_reads_merge(check->notes, json_array_get(saved, i));
    json_decref(saved);
}

static void loaded(struct op *op)
{
    if (op->work_code)
        op_worked(op);
    else
        next_table((struct added_rows *)op);
}

static void added_rows_notes(struct op *op)
{
    const struct chxa_record *record = ((struct added_rows *)op)->record;
    if (record->n_writes == 0 && chxa_record_removes(record))
        op_fail(op, CHXA_E_INVALID_RECORD, "the writes of %s cannot be read", op->xid);
    else
        op_blocking(op, load_work, loaded);
}

/* ---- replica ---- */

/* Returns the marks of this server, or else those of another replica, which has the same blocks. */
static json_t *find_marks(const struct added_rows *check, const char *path)
{
    json_t *nodes = json_object_get(check->note, "nodes");
    json_t *marks = json_object_get(nodes, check->op.coord->config->node);
    for (void *at = json_object_iter(nodes); at && *path && marks == NULL;
         at = json_object_iter_next(nodes, at))
        if (strcmp(member_text(json_object_iter_value(at), "path"), path) == 0)
            marks = json_object_iter_value(at);
    return marks;
}

static void replica_known(void *arg, const struct ch_answer *answer)
{
    enum { LAGS, PATH };
    struct added_rows *check = arg;
    struct op *op = &check->op;
    const struct chxa_target *target = check->target;
    bool is_replica = ch_row_count(answer->rows) > 0;
    check->marks = find_marks(check, is_replica ? ch_text(answer->rows, 0, PATH) : "");
    if (answer->code)
        op_next_or_end(op, answer->code, answer->error);
    else if (check->marks == NULL && !member_true(check->note, "is_spread"))
        next_table(check); /* it has read another shard */
    else if (check->marks == NULL)
        op_fail(op, CHXA_E_BLOCKED,
                "this node did not answer when the transaction read %s.%s, so the commit may "
                "remove rows that were added since. Roll back, and run the job again",
                target->database, target->table);
    else if (!is_replica || ch_number(answer->rows, 0, LAGS) == 0)
        op_next(op);
    else if (op->tries < LAG_TRIES_MAX)
        op_retry(op, NULL, LAG_PAUSE_MS);
    else
        op_fail(
            op, check->only ? CHXA_E_CLICKHOUSE_UNAVAILABLE : CHXA_E_BLOCKED,
            "this replica of %s.%s lags, so the commit may remove rows that the transaction has "
            "not read. See system.replication_queue",
            target->database, target->table);
}

static void added_rows_replica(struct op *op)
{
    const struct added_rows *check = (struct added_rows *)op;
    const struct chxa_target *target = check->target;
    struct txn *txn = check->only ? NULL : txn_find(op->coord, op->xid);
    const struct txn *blocked = txn ? commit_find_blocked_removal(txn, target) : NULL;
    if (blocked) /* the refusal must outlast that commit */
        mem_replace(&txn->read_beside, txn_xid(blocked));
    if (txn && txn->read_beside) {
        op_fail(
            op, CHXA_E_BLOCKED,
            "this transaction has read rows that the blocked commit of %s had yet to remove, so "
            "both may have copied them. Roll back, and end that commit first",
            txn->read_beside);
        return;
    }
    ch_select_tables(op->coord->client, CH_ROWS("nt"), replica_known, op,
                     "SELECT is_readonly OR queue_size > merges_in_queue + part_mutations_in_queue"
                     " OR log_max_index >= greatest(log_pointer, 1), zookeeper_path"
                     " FROM system.replicas WHERE database = %q AND table = %q",
                     target->database, target->table);
}

/* ---- parts ---- */

static bool overwrites_any(const struct added_rows *check, const struct chxa_write *entry)
{
    json_t *lost = overwrite_partitions(check->record, entry);
    bool does = false;
    for (void *at = json_object_iter(check->grown); at;
         at = json_object_iter_next(check->grown, at))
        does |= lost == NULL || json_object_get(lost, json_object_iter_key(at));
    json_decref(lost);
    return does;
}

static void parts_compared(void *arg, int code, struct error *error, json_t *grown)
{
    struct added_rows *check = arg;
    const struct chxa_write *overwrite = overwrite_find(check->record, check->target);
    json_decref(check->grown);
    check->grown = json_incref(grown);
    if (code)
        op_next_or_end(&check->op, code, error);
    else if (overwrite && overwrites_any(check, overwrite))
        refuse(check);
    else if (json_object_size(grown) && delete_find(check->record, check->target))
        op_next(&check->op);
    else
        next_table(check);
}

static void added_rows_parts(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    table_marks_compare(op->coord->client, check->target->database, check->target->table,
                        check->marks, check->own, parts_compared, check);
}

/* ---- read, scan ---- */

static void read_work(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    op->work_code =
        staged_delete_join(check->record, check->target, &check->joined, &op->work_error);
}

static void added_rows_read(struct op *op)
{
    op_blocking(op, read_work, op_worked);
}

/* ClickHouse's message may quote the condition, and every user can read a transaction's reason. */
static void scanned(void *arg, const struct ch_answer *answer)
{
    struct added_rows *check = arg;
    if (answer->code == 0 && ch_number(answer->rows, 0, 0))
        refuse(check);
    else if (answer->code == 0)
        next_table(check);
    else
        op_fail(&check->op,
                answer->code == CHXA_E_CLICKHOUSE_REJECTED &&
                        !commit_refusal_passes(answer->ch_code, error_message(answer->error))
                    ? CHXA_E_BLOCKED
                    : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "cannot test the DELETE on the new rows of %s.%s (ClickHouse's code %d)",
                check->target->database, check->target->table, answer->ch_code);
}

static void added_rows_scan(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    const struct ch_params *params = &op->coord->caps.delete_params;
    struct buf sql = {0};
    sql_put(&sql, "SELECT count() FROM %t WHERE (%s) AND ", check->target->database,
            check->target->table, buf_str(&check->joined.condition));
    table_marks_put_condition(check->grown, &sql);
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .params = params->items, .n_params = params->n, .shape = CH_ROW("n")};
    ch_query(op->coord->client, &statement, scanned, check);
    buf_clear(&sql);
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

static void ask_branches(struct added_rows *check)
{
    json_t *notes = notes_for_branches(check);
    json_t *body = json_pack("{s:o}", "tables", notes);
    if (json_object_size(notes))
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
        op_fail(op, code, "%s", whom);
    else
        op_next(op);
    free(whom);
}

static void added_rows_finished(struct op *op, int code)
{
    struct added_rows *check = (struct added_rows *)op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn && code == 0 && check->only == NULL && json_object_size(check->notes))
        txn->unadded_ms = check->started_ms;
    check->done(check->arg, code, &op->error);
}

static void added_rows_release(struct op *op)
{
    struct added_rows *check = (struct added_rows *)op;
    branch_round_free(check->round);
    joined_delete_clear(&check->joined);
    json_decref(check->grown);
    json_decref(check->own);
    free(check->reader);
    json_decref(check->notes);
    mem_free_texts(check->roots, check->n_roots);
    chxa_record_clear(&check->copy);
    free(check);
}
