/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that wait for the mutations, after every table has its parts. The step table is in
 * commit.c. Other commits into these tables go on meanwhile.
 *
 * ClickHouse finishes a mutation without us, so the wait has no time limit. The old rows are gone when
 * it `is_done`, and no active part is older. A mutation that has vanished before we saw that, as by KILL
 * MUTATION, cannot be sent again, because it would take the new rows. The outcome is then `hazard`.
 *
 * After a crash, recovery waits again, unless the journal says that the rows are gone.
 */
#include "op/commit/delete/commit_delete.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit_overwrite.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "tables/delete/table_delete.h"

#include <stdlib.h>

/* Each pause is this much longer than the last, so the commit ends soon after the mutation. */
#define PAUSE_STEP_MS 5U
#define PAUSE_MAX_MS  1000U
/* A replica lists a new mutation a little later. These looks take about ten seconds. */
#define UNLISTED_TRIES 64U
/* Each new reason is a line in the log, so the first second gets none. */
#define QUIET_TRIES 20U

enum {
    COLUMN_IS_DONE,
    COLUMN_ID,
    COLUMN_PARTS,
    COLUMN_FIRST_PART,
    COLUMN_FAILURE,
    COLUMN_OLD_PART
};

bool commit_find_awaited(struct commit *commit)
{
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_delete *deletion = commit->tables[i].deletion;
        if (deletion && !deletion->note.gone && !deletion->is_abandoned &&
            !commit->tables[i].given_up) {
            commit->at = i;
            return true;
        }
    }
    return false;
}

/* ---- await ---- */

/* Repeats the step after a pause that grows with each try. */
static void look_again(struct op *op)
{
    uint64_t pause_ms = (uint64_t)op->tries * PAUSE_STEP_MS;
    op_retry(op, NULL, pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
}

/* Stops waiting for the current table's mutation, and makes the outcome a hazard. */
static void abandon(struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    char *before = commit->remark;
    commit->remark = mem_printf("hazard: the mutation of its DELETE is gone, so %s.%s may have old "
                                "rows beside the new ones%s%s",
                                table->target->database, table->target->table, before ? "; " : "",
                                before ? before : "");
    free(before);
    log_error("hazard: the mutation of a DELETE is gone: run the job again",
              "xid=%s table=\"%s.%s\"", commit->op.xid, table->target->database,
              table->target->table);
    commit->outcome_causes |= CAUSE_MUTATION_GONE;
    commit->hazard = table->deletion->is_abandoned = true;
    commit_continue_pass(commit);
}

/* Blocks the commit, so that an operator can end the wait. Takes the error. */
static void block(struct commit *commit, struct error *error)
{
    if (commit->op.txn->record.discarding) {
        abandon(commit);
        return;
    }
    error_move(&commit->trouble, error);
    commit_continue_pass(commit);
}

/* Handles a mutation that system.mutations does not list. If it is not stored anywhere either,
 * abandons the wait. Otherwise retries, and finally blocks: the table may be detached, renamed or
 * still loading. */
static void searched(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    if (op->work_code == 0 && !table->deletion->is_found) {
        abandon(commit);
    } else if (op->tries < UNLISTED_TRIES && !op->txn->record.blocked) {
        look_again(op);
    } else {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "system.mutations does not list the DELETE for %s.%s: the table may be detached, "
                  "renamed or dropped. If it was rebuilt, the copy may have old rows beside the "
                  "new ones: "
                  "end this wait with chxa resolve --discard, which removes no row, and run the "
                  "job again%s%s",
                  table->target->database, table->target->table, op->work_code ? "; " : "",
                  op->work_code ? error_message(&op->work_error) : "");
        block(commit, &op->error);
    }
}

/* Says what the mutation waits for. The text of a failure may quote a row, so it stays out. */
static void tell_wait(const struct commit *commit, const json_t *rows)
{
    const struct chxa_target *target = commit_table(commit)->target;
    const char *part = ch_text(rows, 0, COLUMN_FIRST_PART);
    const char *failure = ch_text(rows, 0, COLUMN_FAILURE);
    txn_note_caused(commit->op.txn, CAUSE_MUTATION_AWAITED,
                    "waiting for the mutation %s, which deletes the old rows of %s.%s: %llu parts "
                    "are left%s%s%s%s",
                    ch_text(rows, 0, COLUMN_ID), target->database, target->table,
                    (unsigned long long)ch_number(rows, 0, COLUMN_PARTS), *part ? ", such as " : "",
                    part, *failure ? ". It fails with " : "", failure);
}

/* Ends the step and returns true if the query has failed. */
[[nodiscard]] static bool failure_ends_step(struct commit *commit, const struct ch_answer *answer)
{
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        block(commit, answer->error);
    else if (answer->code)
        commit_wait_for_clickhouse(commit, answer->error);
    return answer->code != 0;
}

/* Goes on if the mutation is done, polls again if it is not, and searches for it if it is not
 * listed. */
static void progress_known(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    if (failure_ends_step(commit, answer))
        return;
    if (*ch_text(answer->rows, 0, COLUMN_ID) == '\0') {
        commit_search_mutation(commit, searched);
    } else if (ch_number(answer->rows, 0, COLUMN_IS_DONE)) {
        const char *old_part = ch_text(answer->rows, 0, COLUMN_OLD_PART);
        mem_replace(&commit_table(commit)->deletion->old_part, *old_part ? old_part : NULL);
        op_next(op);
    } else {
        if (op->tries > QUIET_TRIES)
            tell_wait(commit, answer->rows);
        look_again(op);
    }
}

/* Asks system.mutations how far the current table's DELETE has got, and then a replica for an
 * active part that is older. Each read of system.mutations pays for all finished ones, so there is
 * only one. */
void commit_await(struct op *op)
{
    const struct commit *commit = (struct commit *)op;
    const struct chxa_target *target = commit_table(commit)->target;
    char *tag = commit_delete_tag(commit);
    struct buf old_part = {0};
    if (commit_table(commit)->now.replicated)
        sql_put(&old_part,
                "minIf(name, data_version < (ours.6)[partition_id]) FROM system.parts"
                " WHERE ours.1 AND database = %q AND table = %q AND active AND rows > 0",
                target->database, target->table);
    else
        sql_string(&old_part, "");
    ch_caps_put_cheaper(&op->coord->caps, &old_part); /* it ends the query */
    ch_select_tables(op->coord->client, CH_ROW("ntittt"), progress_known, op,
                     "WITH (SELECT argMax((is_done, mutation_id, parts_to_do, parts_to_do_names[1],"
                     " if(latest_fail_reason = '', '', errorCodeToName(toInt32OrZero("
                     "extract(latest_fail_reason, 'Code: ([0-9]+)')))),"
                     " mapFromArrays(block_numbers.partition_id, block_numbers.number)), is_done)"
                     " FROM system.mutations WHERE database = %q AND table = %q"
                     " AND position(command, %q) > 0 AND NOT is_killed) AS ours"
                     " SELECT ours.1, ours.2, ours.3, ours.4, ours.5, %b",
                     target->database, target->table, tag, &old_part);
    free(tag);
}

/* ---- review ---- */

/* Blocks the commit if the replica has lost the old part's successor, and else waits for that. */
static void reviewed(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const struct chxa_target *target = commit_table(commit)->target;
    const char *old_part = commit_table(commit)->deletion->old_part;
    if (failure_ends_step(commit, answer))
        return;
    if (ch_number(answer->rows, 0, 0) == 0) {
        txn_note_caused(op->txn, CAUSE_MUTATION_AWAITED,
                        "waiting for the mutation that deletes the old rows of %s.%s: ClickHouse "
                        "calls it done, but the part %s is left. See system.replication_queue",
                        target->database, target->table, old_part);
        op_retry(op, commit_await, PAUSE_MAX_MS);
    } else {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "the DELETE for %s.%s has finished, but this replica has lost its result, as "
                  "after a power cut, and serves the old part %s. It must fetch the new one from "
                  "another replica: see system.replication_queue",
                  target->database, target->table, old_part);
        block(commit, &op->error);
    }
}

/* A replica's `is_done` comes from a pointer in ZooKeeper. That outlasts the parts that ClickHouse
 * has not synced, and a later mutation of other partitions moves it too. Only in the first case is
 * the replica trying to fetch a mutated part, whose name has five fields. */
void commit_review(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    if (table->deletion->old_part == NULL) {
        txn_note(op->txn, NULL);
        op_next(op);
        return;
    }
    ch_select_tables(
        op->coord->client, CH_ROW("n"), reviewed, op,
        "WITH splitByChar('_', new_part_name) AS fields SELECT count()"
        " FROM system.replication_queue WHERE database = %q AND table = %q"
        " AND type = 'GET_PART' AND length(fields) = 5 AND fields[1] = splitByChar('_', %q)[1]",
        table->target->database, table->target->table, table->deletion->old_part);
}

/* ---- persist ---- */

/* Syncs the mutated table, and notes in the journal that the old rows are gone. Runs on a worker
 * thread. */
static void persist_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    bool durable = op->coord->config->fsync;
    if (durable)
        op->work_code = table_delete_sync(&table->now, &op->work_error);
    if (op->work_code == 0)
        op->work_code =
            staged_delete_note(op->xid, table->deletion->entry, "gone", durable, &op->work_error);
}

/* Marks the DELETE as finished, or blocks the commit if that could not be made durable. */
static void persisted(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (op->work_code) {
        block(commit, &op->work_error);
        return;
    }
    commit_table(commit)->deletion->note.gone = true;
    commit_continue_pass(commit);
}

void commit_persist(struct op *op)
{
    op_blocking(op, persist_work, persisted);
    op_sent(op);
}
