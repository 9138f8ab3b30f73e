/* SPDX-License-Identifier: Apache-2.0
 *
 * See old_rows.h.
 */
#include "op/commit/delete/old_rows.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/carrier.h"
#include "op/commit/commit_private.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>

struct comparison {
    struct op op; /* its error waits for the end of "drop" */
    struct old_rows_question question;
    json_t *partitions; /* those that are compared, as keys */
    json_t *marked;     /* their parts, as in the marks */
    struct chxa_part *parts;
    char **paths; /* the table's folders */
    char *carrier;
    enum old_rows verdict;
    old_rows_cb *done;
    void *arg;
};

static op_step_run old_rows_carry, old_rows_count, old_rows_digest, old_rows_drop;

static const struct op_step old_rows_steps[] = {
    /* put the old parts of the changed partitions into a carrier */
    {"carry", old_rows_carry, STEP_LEADS, FOR_DELETE},
    /* check by their hashes that it has all of them */
    {"count", old_rows_count, STEP_READS, FOR_DELETE},
    /* count and hash its matching rows */
    {"digest", old_rows_digest, STEP_READS, FOR_DELETE},
    /* drop it, also after an error */
    {"drop", old_rows_drop, STEP_SENDS, FOR_DELETE},
};
OP_KIND(old_rows);

void old_rows_compare(const struct op *user, const struct old_rows_question *question,
                      old_rows_cb *done, void *arg)
{
    struct comparison *comparison = mem_alloc(sizeof *comparison);
    *comparison = (struct comparison){.op.xid = mem_strdup(user->xid),
                                      .question = *question,
                                      .partitions = mem_made(json_object()),
                                      .marked = mem_made(json_array()),
                                      .verdict = OLD_ROWS_GONE,
                                      .done = done,
                                      .arg = arg};
    op_start(&comparison->op, &old_rows_kind, user->coord, nullptr, nullptr);
}

/* Goes on to drop the carrier. An error that may pass is reported, and any other leaves the verdict. */
static void give_up(struct comparison *comparison, int code, int ch_code, struct error *error)
{
    bool is_lasting =
        code == CHXA_E_BLOCKED || (code == CHXA_E_CLICKHOUSE_REJECTED &&
                                   !commit_refusal_passes(ch_code, error_message(error)));
    if (!is_lasting)
        error_set(&comparison->op.error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot read the earlier parts of %s.%s: %s",
                  comparison->question.target->database, comparison->question.target->table,
                  ch_code ? "ClickHouse is busy" : error_message(error));
    op_goto(&comparison->op, old_rows_drop);
}

static void carried(void *arg, int code, struct error *error)
{
    if (code)
        give_up(arg, code, 0, error);
    else
        op_next(arg);
}

/* Lists the parts to compare. Returns false if the marks settle the verdict. A partition that has only
 * grown had no matching rows if it has none now. */
static bool list_parts(struct comparison *comparison)
{
    const struct old_rows_question *question = &comparison->question;
    bool are_known = true;
    const char *id = nullptr;
    const json_t *change = nullptr;
    json_object_foreach (question->changes, id, change) {
        bool matches = json_object_get(question->digests, id) != nullptr;
        if (!matches && json_integer_value(change) == PARTITION_GROWN)
            continue;
        if (matches && !json_object_get(json_object_get(question->marks, "partitions"), id)) {
            comparison->verdict = OLD_ROWS_DIFFER;
            return false;
        }
        json_object_set_new(comparison->partitions, id, json_true());
        are_known &= table_marks_add_parts(question->marks, id, comparison->marked);
    }
    if (are_known && json_array_size(comparison->marked) == 0)
        comparison->verdict = OLD_ROWS_SAME;
    return are_known && json_array_size(comparison->marked);
}

static void old_rows_carry(struct op *op)
{
    struct comparison *comparison = (struct comparison *)op;
    const struct old_rows_question *question = &comparison->question;
    if (!list_parts(comparison)) {
        op_end(op, 0);
        return;
    }
    if (op->coord->pool == nullptr) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "the node is stopping");
        return;
    }
    size_t n_parts = json_array_size(comparison->marked);
    comparison->parts = mem_array(n_parts, sizeof *comparison->parts);
    for (size_t i = 0; i < n_parts; i++)
        comparison->parts[i].name =
            mem_strdup(member_at(json_array_get(comparison->marked, i), MARKED_NAME));
    comparison->paths = table_paths_by_root(question->table, question->target);
    comparison->carrier = scratch_pool_name(op->coord->pool);
    struct buf create = {};
    ch_table_scratch_ddl(question->table, op->coord->config->database, comparison->carrier,
                         &create);
    const struct carrier_plan plan = {.name = comparison->carrier,
                                      .create = buf_str(&create),
                                      .target = question->target,
                                      .parts = comparison->parts,
                                      .n_parts = n_parts,
                                      .table_paths = comparison->paths};
    carrier_make(op, &plan, carried, op);
    buf_clear(&create);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct comparison *comparison = arg;
    if (answer->code)
        give_up(comparison, answer->code, answer->ch_code, answer->error);
    else if (ch_number(answer->rows, 0, 0) == json_array_size(comparison->marked))
        op_next(&comparison->op);
    else
        op_goto(&comparison->op, old_rows_drop);
}

/* Another part may have got the name of one that is gone. */
static void old_rows_count(struct op *op)
{
    const struct comparison *comparison = (struct comparison *)op;
    struct buf hashes = {};
    for (size_t i = 0; i < json_array_size(comparison->marked); i++)
        sql_put(&hashes, ", %q", member_at(json_array_get(comparison->marked, i), MARKED_HASH));
    ch_select_tables(op->coord->client, CH_ROW("n"), counted, op,
                     "SELECT count() FROM system.parts WHERE active AND database = %q"
                     " AND table = %q AND hash_of_all_files IN (''%b)",
                     op->coord->config->database, comparison->carrier, &hashes);
}

static void digested(void *arg, const struct ch_answer *last, const struct digest_answer *answer)
{
    struct comparison *comparison = arg;
    if (last->code) {
        give_up(comparison, last->code, last->ch_code, last->error);
        return;
    }
    comparison->verdict = OLD_ROWS_SAME;
    for (void *at = json_object_iter(comparison->partitions); at;
         at = json_object_iter_next(comparison->partitions, at))
        if (!table_digests_agree(answer->digests, comparison->question.digests,
                                 json_object_iter_key(at)))
            comparison->verdict = OLD_ROWS_DIFFER;
    op_next(&comparison->op);
}

static void old_rows_digest(struct op *op)
{
    const struct comparison *comparison = (struct comparison *)op;
    const struct digest_question question = {.table = comparison->question.table,
                                             .database = op->coord->config->database,
                                             .name = comparison->carrier,
                                             .condition = comparison->question.condition,
                                             .columns = comparison->question.columns};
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
    carrier_drop(op->coord, ((struct comparison *)op)->carrier, dropped, op);
    op_sent(op);
}

static void old_rows_finished(struct op *op, int code)
{
    struct comparison *comparison = (struct comparison *)op;
    if (comparison->paths)
        mem_free_texts(comparison->paths, comparison->question.target->n_roots);
    comparison->done(comparison->arg, code, &op->error, comparison->verdict);
}

static void old_rows_release(struct op *op)
{
    struct comparison *comparison = (struct comparison *)op;
    for (size_t i = 0; comparison->parts && i < json_array_size(comparison->marked); i++)
        free(comparison->parts[i].name);
    free(comparison->parts);
    free(comparison->carrier);
    json_decref(comparison->partitions);
    json_decref(comparison->marked);
    free(comparison);
}
