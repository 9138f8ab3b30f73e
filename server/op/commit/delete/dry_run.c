/* SPDX-License-Identifier: Apache-2.0
 *
 * See dry_run.h.
 */
#include "op/commit/delete/dry_run.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"
#include "sql/table_engine.h"
#include "staging/delete/staging_delete.h"
#include "tables/delete/table_delete.h"
#include "tables/table_replace.h"

#include <stdlib.h>

struct dry_run {
    struct op op; /* its error waits for the end of "drop" */
    const struct txn *txn;
    const struct chxa_target *target;
    struct ch_table table;
    struct joined_delete joined;
    char *carrier;
    carrier_cb *done;
    void *arg;
};

static op_step_run dry_run_read, dry_run_account, dry_run_scan, dry_run_create, dry_run_send,
    dry_run_look, dry_run_drop;

static const struct op_step dry_run_steps[] = {
    /* read the conditions, and compare their hashes */
    {"read", dry_run_read, STEP_READS, FOR_DELETE},
    /* check the node's grants */
    {"account", dry_run_account, STEP_READS, FOR_DELETE},
    /* evaluate the condition for each row that the mutation would */
    {"scan", dry_run_scan, STEP_READS, FOR_DELETE},
    /* create an empty carrier with the table's definition */
    {"create", dry_run_create, STEP_SENDS, FOR_DELETE},
    /* send it the commit's statement */
    {"send", dry_run_send, STEP_SENDS, FOR_DELETE},
    /* check that mutation, the table's earlier ones, and its database */
    {"look", dry_run_look, STEP_READS, FOR_DELETE},
    /* drop the carrier, also after an error */
    {"drop", dry_run_drop, STEP_SENDS, FOR_DELETE},
};
OP_KIND(dry_run);

void dry_run_start(const struct op *user, const struct chxa_target *target,
                   const struct ch_table *now, carrier_cb *done, void *arg)
{
    struct dry_run *run = mem_alloc(sizeof *run);
    run->txn = user->txn;
    run->target = target;
    ch_table_copy(now, &run->table);
    run->done = done;
    run->arg = arg;
    run->op.xid = mem_strdup(user->xid);
    op_start(&run->op, &dry_run_kind, user->coord, NULL, NULL);
}

#define NOTE_MS 5000U

void dry_run_note(struct txn *txn, const struct ch_table *table)
{
    if (txn->commit->tried == NULL)
        txn->commit->tried = mem_made(json_object());
    json_object_set_new(txn->commit->tried, table->shape,
                        json_integer((json_int_t)clock_monotonic_ms()));
}

bool dry_run_take_note(struct txn *txn, const struct ch_table *now)
{
    const json_t *noted_ms = json_object_get(txn->commit->tried, now->shape);
    bool is_recent =
        noted_ms && clock_monotonic_ms() - (uint64_t)json_integer_value(noted_ms) < NOTE_MS;
    json_object_del(txn->commit->tried, now->shape);
    return is_recent;
}

int delete_explain(const struct txn *txn, const struct chxa_target *target,
                   const struct ch_answer *answer, struct error *error)
{
    const char *text = error_message(answer->error);
    bool passes =
        answer->code != CHXA_E_CLICKHOUSE_REJECTED || commit_refusal_passes(answer->ch_code, text);
    int code = passes ? CHXA_E_CLICKHOUSE_UNAVAILABLE : answer->code;
    /* SQL clients get ClickHouse's own code only if its text comes first. */
    if (!passes && txn->record.state == CHXA_INITIALIZED && !txn->promised)
        return error_set(error, code, "%s; so chxad cannot delete from %s.%s", text,
                         target->database, target->table);
    if (answer->ch_code == 0)
        return error_set(error, code, "cannot delete from %s.%s: %s", target->database,
                         target->table, text);
    log_warn("ClickHouse refuses a DELETE", "xid=%s error=\"%.2000s\"", txn_xid(txn), text);
    if (answer->ch_code == CH_UNKNOWN_IDENTIFIER && txn->record.state == CHXA_COMMITTING)
        return error_set(
            error, code,
            "the DELETE names a column that %s.%s has lost. If it was renamed, rename it back. "
            "If it was dropped, do not add it again, because the DELETE would test its default: "
            "use chxa resolve --discard, and run a corrected job",
            target->database, target->table);
    return error_set(error, code,
                     "cannot delete from %s.%s: ClickHouse answers with code %d. The log of node "
                     "%s has its message",
                     target->database, target->table, answer->ch_code, txn->coord->config->node);
}

int delete_refuse_table(const struct chxa_target *target, const char *why, struct error *error)
{
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED, "cannot delete from %s.%s: %s",
                     target->database, target->table, why);
}

/* Goes to the next step. After an error it ends the dry run, but drops the carrier first if there
 * is one. */
static void go_on(struct dry_run *run)
{
    if (run->op.error.code == 0)
        op_next(&run->op);
    else if (run->carrier)
        op_goto(&run->op, dry_run_drop);
    else
        op_end(&run->op, run->op.error.code);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct dry_run *run = arg;
    if (answer->code)
        delete_explain(run->txn, run->target, answer, &run->op.error);
    go_on(run);
}

static void read_work(struct op *op)
{
    struct dry_run *run = (struct dry_run *)op;
    op->work_code =
        staged_delete_join(&run->txn->record, run->target, &run->joined, &op->work_error);
}

/* Checks that the table allows a DELETE, and reads the staged conditions on a worker thread. */
static void dry_run_read(struct op *op)
{
    const struct ch_table *table = &((struct dry_run *)op)->table;
    const char *why = table_replace_obstacle(&op->coord->caps, table);
    if (why)
        op_end(op, delete_refuse_table(((struct dry_run *)op)->target, why, &op->error));
    else
        op_blocking(op, read_work, op_worked);
}

static void account_known(void *arg, const struct ch_answer *answer)
{
    struct dry_run *run = arg;
    table_delete_read_grant(run->op.coord->client, run->target, answer, &run->op.error);
    go_on(run);
}

static void dry_run_account(struct op *op)
{
    table_delete_ask_grant(op->coord->client, ((struct dry_run *)op)->target, account_known, op);
}

/* Evaluates the condition on the real table, to find a row for which it would throw. A mutation
 * finds its parts by the indexes, but then evaluates the condition for all their rows. With
 * indexHint, ClickHouse picks the partitions without comparing an id for each row. */
static void dry_run_scan(struct op *op)
{
    const struct dry_run *run = (struct dry_run *)op;
    const struct chxa_target *target = run->target;
    const char *condition = buf_str(&run->joined.condition);
    ch_run(op->coord->client, &op->coord->caps.delete_params, answered, op,
           "SELECT countIf(ifNull(1 AND (%s), 0)) FROM %t"
           " WHERE indexHint(_partition_id IN"
           " (SELECT DISTINCT _partition_id FROM %t WHERE 1 AND (%s)))",
           condition, target->database, target->table, target->database, target->table, condition);
}

/* Creates an empty scratch table with the target's definition. */
static void dry_run_create(struct op *op)
{
    struct dry_run *run = (struct dry_run *)op;
    const struct coord *coord = op->coord;
    struct buf create = {0};
    if (coord->pool == NULL) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "the node is stopping");
        return;
    }
    run->carrier = scratch_pool_name(coord->pool);
    ch_table_scratch_ddl(&run->table, coord->config->database, run->carrier, &create);
    ch_run(coord->client, &coord->caps.create_params, answered, op, "%b", &create);
    op_sent(op);
}

/* Sends the commit's DELETE to the empty carrier, which also serves as its fence. */
static void dry_run_send(struct op *op)
{
    const struct dry_run *run = (struct dry_run *)op;
    const struct table_delete what = {
        .database = op->coord->config->database,
        .table = run->carrier,
        .condition = buf_str(&run->joined.condition),
        .partition = run->joined.partition,
        .erases = run->joined.erases,
        .fence_database = op->coord->config->database,
        .fence = run->carrier,
        .tag = "chxa",
    };
    table_delete_send(op->coord->client, &op->coord->caps, &what, answered, op);
    op_sent(op);
}

#define MUTATIONS_MAX "number_of_mutations_to_throw"

enum { COLUMN_MADE, COLUMN_FAILING, COLUMN_UNFINISHED, COLUMN_LIMIT, COLUMN_OBSTACLE };

/* Sets the error if ClickHouse has not made the expected mutation, or if the table could not take
 * or finish one. */
static void judge_mutations(const struct dry_run *run, const json_t *rows, struct error *error)
{
    const struct chxa_target *target = run->target;
    uint64_t limit = ch_number(rows, 0, COLUMN_LIMIT);
    table_engine_number(run->table.engine_plain, MUTATIONS_MAX, &limit);
    if (*ch_text(rows, 0, COLUMN_OBSTACLE))
        delete_refuse_table(target, ch_text(rows, 0, COLUMN_OBSTACLE), error);
    else if (ch_number(rows, 0, COLUMN_MADE) == 0)
        delete_refuse_table(target,
                            "this ClickHouse does not make the expected mutation of the "
                            "statement. Roll back, and use an overwrite",
                            error);
    else if (*ch_text(rows, 0, COLUMN_FAILING))
        error_set(
            error, CHXA_E_CLICKHOUSE_REJECTED,
            "cannot delete from %s.%s: the DELETE would wait for the mutation %s, which fails. "
            "Mend what system.mutations says of that one, or end it with KILL MUTATION",
            target->database, target->table, ch_text(rows, 0, COLUMN_FAILING));
    else if (limit && ch_number(rows, 0, COLUMN_UNFINISHED) >= limit)
        error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                  "cannot delete from %s.%s: its unfinished mutations have reached " MUTATIONS_MAX
                  " = %llu. Try again when system.mutations has fewer",
                  target->database, target->table, (unsigned long long)limit);
}

static void looked(void *arg, const struct ch_answer *answer)
{
    struct dry_run *run = arg;
    if (answer->code == 0)
        judge_mutations(run, answer->rows, &run->op.error);
    answered(run, answer);
}

/* Asks whether the carrier's mutation is free of its fence's name, and for the real table's
 * unfinished ones. One that still named its fence would fail as soon as that is dropped. */
static void dry_run_look(struct op *op)
{
    const struct dry_run *run = (struct dry_run *)op;
    struct buf why = {0};
    table_replace_put_why(&op->coord->caps, &run->table, &why);
    ch_select_tables(op->coord->client, CH_ROW("ntnnt"), looked, op,
                     "WITH table = %q AND NOT is_done AS unfinished"
                     " SELECT countIf(table = %q AND position(command, table) = 0),"
                     " minIf(mutation_id, unfinished AND latest_fail_reason != ''),"
                     " uniqExactIf(mutation_id, unfinished),"
                     " (SELECT toUInt64OrZero(any(value)) FROM system.%s WHERE name = %q),"
                     " (SELECT any(why) FROM %b)"
                     " FROM system.mutations WHERE (database, table) IN ((%q, %q), (%q, %q))",
                     run->target->table, run->carrier,
                     run->table.replicated ? "replicated_merge_tree_settings"
                                           : "merge_tree_settings",
                     MUTATIONS_MAX, &why, op->coord->config->database, run->carrier,
                     run->target->database, run->target->table);
}

#define DROP_TRIES    3U
#define DROP_RETRY_MS 100U

/* Ends the dry run with the error of an earlier step, if any. A failed DROP is retried only a few
 * times, because the next start drops what is left. */
static void dropped(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (answer->code && op->tries < DROP_TRIES)
        op_retry(op, NULL, DROP_RETRY_MS);
    else if (op->error.code)
        op_end(op, op->error.code);
    else
        op_next(op);
}

static void dry_run_drop(struct op *op)
{
    carrier_drop(op->coord, ((struct dry_run *)op)->carrier, dropped, op);
    op_sent(op);
}

static void dry_run_finished(struct op *op, int code)
{
    struct dry_run *run = (struct dry_run *)op;
    run->done(run->arg, code, &op->error);
}

static void dry_run_release(struct op *op)
{
    struct dry_run *run = (struct dry_run *)op;
    ch_table_clear(&run->table);
    joined_delete_clear(&run->joined);
    free(run->carrier);
    free(run);
}
