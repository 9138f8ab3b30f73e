/* SPDX-License-Identifier: Apache-2.0
 *
 * See old_rows.h.
 */
#include "op/commit/delete/old_rows.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit_private.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>

struct reading {
    struct op op; /* its error waits for the end of "drop" */
    struct old_rows_question question;
    json_t *marked; /* the parts, as in the marks */
    struct chxa_part *parts;
    char **paths; /* the folders that have them */
    char *carrier;
    json_t *digests;
    old_rows_cb *done;
    void *arg;
};

static op_step_run old_rows_carry, old_rows_count, old_rows_hash, old_rows_drop;

static const struct op_step old_rows_steps[] = {
    /* put the old parts into a carrier */
    {"carry", old_rows_carry, STEP_LEADS, FOR_DELETE},
    /* check by their hashes that it has all of them */
    {"count", old_rows_count, STEP_READS, FOR_DELETE},
    /* count and hash its matching rows */
    {"digest", old_rows_hash, STEP_READS, FOR_DELETE},
    /* drop it, also after an error */
    {"drop", old_rows_drop, STEP_SENDS, FOR_DELETE},
};
OP_KIND(old_rows);

void old_rows_digest(const struct op *user, const struct old_rows_question *question,
                     old_rows_cb *done, void *arg)
{
    struct reading *reading = mem_alloc(sizeof *reading);
    *reading = (struct reading){.op.xid = mem_strdup(user->xid),
                                .question = *question,
                                .marked = mem_made(json_array()),
                                .done = done,
                                .arg = arg};
    op_start(&reading->op, &old_rows_kind, user->coord, nullptr, nullptr);
}

/* Goes on to drop the carrier. An error that may pass is reported, and after any other the parts count as gone. */
static void give_up(struct reading *reading, int code, int ch_code, struct error *error)
{
    bool is_lasting =
        code == CHXA_E_BLOCKED || (code == CHXA_E_CLICKHOUSE_REJECTED &&
                                   !commit_refusal_passes(ch_code, error_message(error)));
    if (!is_lasting)
        error_set(&reading->op.error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot read the earlier parts of %s.%s: %s", reading->question.target->database,
                  reading->question.target->table,
                  ch_code ? "ClickHouse is busy" : error_message(error));
    op_goto(&reading->op, old_rows_drop);
}

static void carried(void *arg, int code, struct error *error)
{
    if (code)
        give_up(arg, code, 0, error);
    else
        op_next(arg);
}

/* Returns false if the marks settle the answer. */
static bool list_parts(struct reading *reading)
{
    const struct old_rows_question *question = &reading->question;
    for (void *at = json_object_iter(question->partitions); at;
         at = json_object_iter_next(question->partitions, at))
        if (!table_marks_add_parts(question->marks, json_object_iter_key(at), reading->marked))
            return false;
    if (json_array_size(reading->marked) == 0)
        reading->digests = mem_made(json_object());
    return reading->digests == nullptr;
}

static void old_rows_carry(struct op *op)
{
    struct reading *reading = (struct reading *)op;
    const struct old_rows_question *question = &reading->question;
    if (!list_parts(reading)) {
        op_end(op, 0);
        return;
    }
    if (op->coord->pool == nullptr) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "the node is stopping");
        return;
    }
    size_t n_parts = json_array_size(reading->marked);
    reading->parts = mem_array(n_parts, sizeof *reading->parts);
    for (size_t i = 0; i < n_parts; i++)
        reading->parts[i].name =
            mem_strdup(member_at(json_array_get(reading->marked, i), MARKED_NAME));
    reading->paths = table_paths_by_root(question->table, question->target);
    if (question->folder)
        mem_replace(&reading->paths[0], question->folder);
    reading->carrier = scratch_pool_name(op->coord->pool);
    struct buf create = {};
    ch_table_scratch_ddl(question->table, op->coord->config->database, reading->carrier, &create);
    const struct carrier_plan plan = {.name = reading->carrier,
                                      .create = buf_str(&create),
                                      .target = question->target,
                                      .parts = reading->parts,
                                      .n_parts = n_parts,
                                      .table_paths = reading->paths};
    carrier_make(op, &plan, carried, op);
    buf_clear(&create);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct reading *reading = arg;
    if (answer->code)
        give_up(reading, answer->code, answer->ch_code, answer->error);
    else if (ch_number(answer->rows, 0, 0) == json_array_size(reading->marked))
        op_next(&reading->op);
    else
        op_goto(&reading->op, old_rows_drop);
}

/* Another part may have got the name of one that is gone. */
static void old_rows_count(struct op *op)
{
    const struct reading *reading = (struct reading *)op;
    struct buf hashes = {};
    for (size_t i = 0; i < json_array_size(reading->marked); i++)
        sql_put(&hashes, ", %q", member_at(json_array_get(reading->marked, i), MARKED_HASH));
    ch_select_tables(op->coord->client, CH_ROW("n"), counted, op,
                     "SELECT count() FROM system.parts WHERE active AND database = %q"
                     " AND table = %q AND hash_of_all_files IN (''%b)",
                     op->coord->config->database, reading->carrier, &hashes);
}

static void digested(void *arg, const struct ch_answer *last, const struct digest_answer *answer)
{
    struct reading *reading = arg;
    if (last->code) {
        give_up(reading, last->code, last->ch_code, last->error);
        return;
    }
    reading->digests = json_incref(answer->digests);
    op_next(&reading->op);
}

static void old_rows_hash(struct op *op)
{
    const struct reading *reading = (struct reading *)op;
    const struct digest_question question = {.table = reading->question.table,
                                             .database = op->coord->config->database,
                                             .name = reading->carrier,
                                             .condition = reading->question.condition,
                                             .columns = reading->question.columns,
                                             .effort = reading->question.effort};
    table_digest_take(op->coord->client, &op->coord->caps, &question, digested, op);
}

static void dropped(void *arg, const struct ch_answer *answer)
{
    constexpr unsigned tries_max = 3;
    constexpr unsigned pause_ms = 100;
    struct op *op = arg;
    if (answer->code && op->tries < tries_max)
        op_retry(op, nullptr, pause_ms);
    else if (op->error.code)
        op_end(op, op->error.code);
    else
        op_next(op);
}

static void old_rows_drop(struct op *op)
{
    carrier_drop(op->coord, ((struct reading *)op)->carrier, dropped, op);
    op_sent(op);
}

static void old_rows_finished(struct op *op, int code)
{
    struct reading *reading = (struct reading *)op;
    if (reading->paths)
        mem_free_texts(reading->paths, reading->question.target->n_roots);
    reading->done(reading->arg, code, &op->error, reading->digests);
}

static void old_rows_release(struct op *op)
{
    struct reading *reading = (struct reading *)op;
    for (size_t i = 0; reading->parts && i < json_array_size(reading->marked); i++)
        free(reading->parts[i].name);
    free(reading->parts);
    free(reading->carrier);
    json_decref(reading->digests);
    json_decref(reading->marked);
    free(reading);
}
