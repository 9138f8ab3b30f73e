/* SPDX-License-Identifier: Apache-2.0
 *
 * See sight.h.
 */
#include "op/write/delete/sight.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/write/job/noted_reads.h"
#include "proto/member.h"
#include "staging/delete/staging_kept.h"
#include "tables/delete/table_backlog.h"
#include "tables/delete/table_digest.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>

constexpr size_t KEPT_PARTS_MAX = 300;

struct sight {
    struct op op;
    struct coord_write *write;
    const struct ch_table *table;
    enum digest_effort effort;
    struct table_backlog backlog;
    enum { FETCH_UNSEEN, FETCH_AWAITED, FETCH_OVER } fetch;
    json_t *parts; /* to keep */
    bool is_kept;
};

static op_step_run sight_digest, sight_marks, sight_keep;

static const struct op_step sight_steps[] = {
    /* a DELETE: hash the rows that it matches, or only count them */
    {"digest", sight_digest, STEP_READS, FOR_DELETE},
    /* list the table's parts. Start again after a replica's fetches, and with unfinished mutations */
    {"marks", sight_marks, STEP_READS, FOR_DELETE},
    /* without hashes: link the parts. If that fails, start again, and hash */
    {"keep", sight_keep, STEP_CHANGES, FOR_DELETE},
};
OP_KIND(sight);

/* chxa_delete is checked only if the job has read the table. It can do without a sight, but only for as
 * long as ClickHouse keeps the parts that were read. */
bool write_lacks_sight(const struct coord_write *write)
{
    const struct chxa_target *target = &write->write.target;
    if (write->sight || target->n_roots == 0)
        return false;
    if (write->condition == nullptr)
        return write->write.truncates;
    return write->write.is_delete ||
           noted_reads_have(write->op.txn, target->database, target->table);
}

void write_sight(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct chxa_write *entry = &write->write;
    struct sight *sight = mem_alloc(sizeof *sight);
    *sight = (struct sight){.op.xid = mem_strdup(op->xid),
                            .write = write,
                            .table = &write->graph->tables[0],
                            .effort = DIGEST_IF_CHEAP};
    write->sight = mem_made(
        json_pack("{s:o, s:s*, s:I}", "table",
                  json_sprintf("%s.%s", entry->target.database, entry->target.table), "drops",
                  entry->overwrite, "number", (json_int_t)entry->condition_number));
    json_object_set_new(write->sight, "uuid", json_string(sight->table->structure->uuid));
    op_start(&sight->op, &sight_kind, op->coord, nullptr, nullptr);
}

static void digest_again(struct sight *sight, enum digest_effort effort)
{
    sight->effort = effort;
    op_goto(&sight->op, sight_digest);
}

/* A condition that fails for some row is reported by the dry run. */
static void digested(void *arg, const struct ch_answer *last, const struct digest_answer *answer)
{
    struct sight *sight = arg;
    json_t *note = sight->write->sight;
    json_object_del(note, "digests");
    if (last->code && last->code != CHXA_E_CLICKHOUSE_REJECTED) {
        op_fail(&sight->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(last->error));
    } else if (answer->digests == nullptr) {
        json_object_set_new(note, "is_large", json_true());
        digest_again(sight, sight->backlog.is_mutating ? DIGEST_LONG : DIGEST_COUNT);
    } else {
        json_object_set(note, "digests", last->code ? nullptr : answer->digests);
        json_object_set_new(note, "is_unsettled", json_boolean(answer->mutations == MUTATIONS_HIT));
        op_next(&sight->op);
    }
}

static void sight_digest(struct op *op)
{
    const struct sight *sight = (struct sight *)op;
    if (sight->write->condition == nullptr) {
        op_next(op);
        return;
    }
    const struct digest_question question = {.table = sight->table,
                                             .condition = sight->write->condition,
                                             .columns = table_digest_columns(sight->table),
                                             .effort = sight->effort,
                                             .is_mutating = sight->backlog.is_mutating};
    json_object_set_new(sight->write->sight, "columns", question.columns);
    table_digest_take(op->coord->client, &op->coord->caps, &question, digested, op);
}

/* Kept parts would lack what the unfinished mutations do. */
static void start_again(struct sight *sight)
{
    bool must_hash = sight->effort == DIGEST_COUNT && sight->backlog.is_mutating;
    digest_again(sight, must_hash ? DIGEST_LONG : sight->effort);
}

/* If the replica still lags in the end, the commit finds out whether that matters. */
static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct sight *sight = arg;
    struct op *op = &sight->op;
    if (answer->code) {
        op_next_or_end(op, answer->code, answer->error);
        return;
    }
    table_backlog_take(&sight->backlog, answer->rows);
    if (sight->backlog.lags && op->tries < BACKLOG_TRIES_MAX && !sight->write->abort.code) {
        op_retry(op, nullptr, BACKLOG_PAUSE_MS);
    } else {
        sight->fetch = FETCH_OVER;
        start_again(sight);
    }
}

static void marks_loaded(void *arg, int code, struct error *error, json_t *marks)
{
    struct sight *sight = arg;
    json_object_set(sight->write->sight, "marks", marks);
    if (member_number(marks, "is_fetching") && sight->fetch == FETCH_UNSEEN) {
        sight->fetch = FETCH_AWAITED;
        op_goto(&sight->op, sight_marks);
    } else if (member_number(marks, "is_mutating") && !sight->backlog.is_mutating &&
               sight->write->condition) {
        sight->backlog.is_mutating = true;
        start_again(sight);
    } else {
        op_next_or_end(&sight->op, code, error);
    }
}

static void sight_marks(struct op *op)
{
    const struct sight *sight = (struct sight *)op;
    if (sight->fetch == FETCH_AWAITED)
        table_backlog_ask(op->coord->client, &op->coord->caps, sight->table, &sight->backlog,
                          backlog_known, op);
    else
        table_marks_load_one(op->coord->client, &op->coord->caps, sight->table, true, false,
                             marks_loaded, op);
}

static void keep_work(struct op *op)
{
    struct sight *sight = (struct sight *)op;
    const struct chxa_write *entry = &sight->write->write;
    const struct kept_parts where = {entry->target.roots[0], op->xid, entry->condition_number};
    sight->is_kept = staged_keep(&where, sight->table->disks[0].table_path, sight->parts,
                                 op->coord->config->fsync);
}

static void kept(struct op *op)
{
    struct sight *sight = (struct sight *)op;
    json_object_set_new(sight->write->sight, "is_kept", json_boolean(sight->is_kept));
    if (sight->is_kept)
        op_next(op);
    else
        digest_again(sight, DIGEST_LONG);
}

/* With a second disk, ClickHouse might put the commit's carrier there. */
static void sight_keep(struct op *op)
{
    struct sight *sight = (struct sight *)op;
    json_t *counts = json_object_get(sight->write->sight, "digests");
    if (sight->effort != DIGEST_COUNT || json_object_size(counts) == 0) {
        op_next(op);
        return;
    }
    bool can_keep = sight->table->n_disks == 1 && !sight->table->tiered;
    sight->parts = mem_made(json_array());
    for (void *at = json_object_iter(counts); at; at = json_object_iter_next(counts, at))
        can_keep &= table_marks_add_parts(json_object_get(sight->write->sight, "marks"),
                                          json_object_iter_key(at), sight->parts);
    if (can_keep && json_array_size(sight->parts) <= KEPT_PARTS_MAX)
        op_blocking(op, keep_work, kept);
    else
        digest_again(sight, DIGEST_LONG);
}

static void sight_finished(struct op *op, int code)
{
    struct coord_write *write = ((struct sight *)op)->write;
    if (code)
        error_move(&write->op.error, &op->error);
    if (code || write->abort.code)
        write_unstage(write);
    else
        write_go_to_record(write);
}

static void sight_release(struct op *op)
{
    json_decref(((struct sight *)op)->parts);
    free(op);
}
