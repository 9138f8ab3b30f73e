/* SPDX-License-Identifier: Apache-2.0
 *
 * See sight.h.
 */
#include "op/write/delete/sight.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/write/job/noted_reads.h"
#include "tables/delete/table_backlog.h"
#include "tables/delete/table_digest.h"
#include "tables/delete/table_marks.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>

struct sight {
    struct op op;
    struct coord_write *write;
    const struct ch_table *table;
    struct table_backlog backlog;
};

static op_step_run sight_backlog, sight_digest, sight_marks;

static const struct op_step sight_steps[] = {
    /* let a replica fetch the rows of the others, and look for unfinished mutations */
    {"backlog", sight_backlog, STEP_READS, FOR_DELETE},
    /* a DELETE: count and hash the rows that it matches */
    {"digest", sight_digest, STEP_READS, FOR_DELETE},
    /* list the table's parts */
    {"marks", sight_marks, STEP_READS, FOR_DELETE},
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
    *sight = (struct sight){
        .op.xid = mem_strdup(op->xid), .write = write, .table = &write->graph->tables[0]};
    write->sight = mem_made(
        json_pack("{s:o, s:s*, s:I}", "table",
                  json_sprintf("%s.%s", entry->target.database, entry->target.table), "drops",
                  entry->overwrite, "number", (json_int_t)entry->condition_number));
    char *uuid = table_schema_uuid(sight->table->schema);
    json_object_set_new(write->sight, "uuid", json_string(uuid));
    free(uuid);
    op_start(&sight->op, &sight_kind, op->coord, nullptr,
             write->condition || sight->table->replicated ? sight_backlog : sight_marks);
}

/* If the replica still lags in the end, the commit finds out whether that matters. */
static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct sight *sight = arg;
    struct op *op = &sight->op;
    if (answer->code == 0)
        table_backlog_take(&sight->backlog, answer->rows);
    if (answer->code)
        op_next_or_end(op, answer->code, answer->error);
    else if (sight->backlog.lags && op->tries < BACKLOG_TRIES_MAX && !sight->write->abort.code)
        op_retry(op, nullptr, BACKLOG_PAUSE_MS);
    else
        op_goto(op, sight->write->condition ? sight_digest : sight_marks);
}

static void sight_backlog(struct op *op)
{
    struct sight *sight = (struct sight *)op;
    sight->backlog.is_rough = true;
    table_backlog_ask(op->coord->client, &op->coord->caps, sight->table, &sight->backlog,
                      backlog_known, op);
}

/* A condition that fails for some row is reported by the dry run. */
static void digested(void *arg, const struct ch_answer *last, const struct digest_answer *answer)
{
    struct sight *sight = arg;
    json_t *note = sight->write->sight;
    if (last->code == 0) {
        json_object_set(note, "digests", answer->digests);
        json_object_set_new(note, "is_unsettled", json_boolean(answer->mutations == MUTATIONS_HIT));
    }
    if (last->code == 0 || last->code == CHXA_E_CLICKHOUSE_REJECTED)
        op_next(&sight->op);
    else
        op_fail(&sight->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(last->error));
}

static void sight_digest(struct op *op)
{
    const struct sight *sight = (struct sight *)op;
    const struct digest_question question = {.table = sight->table,
                                             .condition = sight->write->condition,
                                             .columns = table_digest_columns(sight->table),
                                             .is_mutating = sight->backlog.is_mutating};
    json_object_set_new(sight->write->sight, "columns", question.columns);
    table_digest_take(op->coord->client, &op->coord->caps, &question, digested, op);
}

static void marks_loaded(void *arg, int code, struct error *error, json_t *marks)
{
    struct sight *sight = arg;
    json_object_set(sight->write->sight, "marks", marks);
    op_next_or_end(&sight->op, code, error);
}

static void sight_marks(struct op *op)
{
    table_marks_load_one(op->coord->client, &op->coord->caps, ((struct sight *)op)->table,
                         marks_loaded, op);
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
    free(op);
}
