/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that wait, report a blocked commit, and carry out an operator's decision. The
 * step table is in commit.c.
 *
 * When a table cannot be finished, commit_trouble saves the reason and the commit moves on to the
 * next table. After the last table it records the reasons, answers the waiters, and retries later.
 *   undecided  The transaction stays Prepared, and no row is visible. The commit resumes by itself
 *              once the tables are fixed, even after a restart. A rollback ends it.
 *   decided    The transaction stays Committing.
 *
 * An operator can end a blocked commit in three ways.
 *   discard  Ends as Committed, because Committing only moves forward. The record lists the missing
 *            parts (`discarded`) and the overall outcome (`heuristic`). The request is stored
 *            (`discarding`) before any part is given up. The parts are found by trying to attach
 *            them, so a crash in between changes nothing. They move to <root>/chxa/lost.
 *   convert  See convert.c. After a lossless ALTER the commit does that by itself (commit_convert.c).
 *   abandon  Done on another node while this one is down (abandon.c). This node then obeys.
 *
 * Parts are handed to ClickHouse only while this node holds its lock in the store. If the lock was
 * retaken or the process was suspended, the record is read again first (commit_may_act).
 */
#include "op/commit/commit_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/commit_delete.h"
#include "op/commit/order/overtaken.h"
#include "op/txn/promise.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"

#include <stdlib.h>
#include <string.h>

#define CONVERT_POLL_MS 100u
#define QUIET_POLL_MS   50u
#define RETRY_MAX_MS    60000u
#define ROOT_MAX_MS     3000u /* nobody tells a root of a mended branch, or a holder of its copy */
#define ASLEEP_MS       1000u /* a stall of the loop; well below any session timeout */
#define REASONS_MAX     3u    /* tables named in one reason */

/* ---- reporting ---- */

void commit_tell_vanished(struct commit *commit, size_t n, size_t first)
{
    const struct commit_table *table = commit_table(commit);
    const struct chxa_part *part = &table->parts[first].part;
    if (table->parts[first].place.untold && table->parts[first].place.staged) {
        error_set_caused(
            &commit->op.error, CHXA_E_BLOCKED, CAUSE_ATTACH_UNKNOWN,
            "hazard: the transaction's journal under %s/chxa is gone, so it is not known "
            "whether %zu parts of %s.%s were attached; the first is %s (%llu rows)",
            table->target->roots[part->disk], n, table->target->database, table->target->table,
            part->name, (unsigned long long)part->rows);
        return;
    }
    error_set_caused(
        &commit->op.error, commit_is_decided(commit) ? CHXA_E_BLOCKED : CHXA_E_PARTS_LOST,
        CAUSE_PARTS_GONE,
        "hazard: %zu staged parts of %s.%s are gone from the disk; the first is %s (%llu rows)", n,
        table->target->database, table->target->table, part->name, (unsigned long long)part->rows);
}

void commit_tell_overtaken(struct commit *commit)
{
    free(commit->remark);
    commit->remark = mem_printf(
        "%s. This happened while the rows were being attached: compare them with the source",
        error_message(&commit->op.error));
    log_warn("a table was altered during a commit", "xid=%s reason=\"%s\"", commit->op.xid,
             commit->remark);
}

/* ---- whether to continue ---- */

void commit_restart(struct commit *commit)
{
    struct op *op = &commit->op;
    const struct chxa_record *record = &op->txn->record;
    commit_forget_tables(commit);
    commit->epoch = store_epoch(op->coord->store);
    commit->obey =
        record->state == CHXA_COMMITTED && (record->abandoned_by || record->ended_by_node);
    if (commit->obey && record->abandoned_by)
        log_warn("an operator ended the transaction while this node was down",
                 "xid=%s through=%s reason=\"%s\"", txn_xid(op->txn), record->abandoned_by,
                 record->given_reason ? record->given_reason : "");
    if (record->state == CHXA_COMMITTED && !commit->obey)
        op_goto(op, commit_clear);
    else if (commit_is_decided(commit))
        op_goto(op, commit_quiet);
    else if (record->state == CHXA_INITIALIZED && (!commit->one_phase || op->txn->doubt))
        op_fail(op, CHXA_E_STORE_UNKNOWN, /* the writes are in the journal, which recovery reads */
                "the store has gone back to an earlier state, and has forgotten the prepare: send "
                "the request again");
    else if (record->state == CHXA_PREPARED || record->state == CHXA_INITIALIZED)
        op_goto(op, commit_check);
    else
        op_end(op, 0); /* somebody else ended it */
}

static void record_read(void *arg, const struct store_result *result)
{
    struct commit *commit = arg;
    if (txn_take_answer(commit->op.txn, result)) {
        commit_restart(commit);
    } else {
        commit_forget_tables(commit);
        commit_wait(commit, commit_quiet);
    }
}

/* Invalidates what we know about the current table. */
static void look_again(struct commit *commit)
{
    if (commit->at >= commit->n_tables)
        return;
    commit_table(commit)->unsure = commit_is_decided(commit);
    commit_table(commit)->looked = false;
}

bool commit_may_act(struct commit *commit)
{
    struct op *op = &commit->op;
    struct coord *coord = op->coord;
    if (!coord->store_ready) {
        txn_note(op->txn, "waiting for the store");
        look_again(commit);
        commit_wait(commit, commit_quiet);
        return false;
    }
    bool asleep = clock_monotonic_ms() > coord->swept_ms + ASLEEP_MS;
    if (store_epoch(coord->store) == commit->epoch && !asleep && !op->txn->stale)
        return true;
    store_get(coord->store, txn_xid(op->txn), record_read, commit);
    return false;
}

/* ---- waiting ---- */

/* An early wake-up does not increase the backoff. */
void commit_wait(struct commit *commit, op_step_run *step)
{
    struct op *op = &commit->op;
    uint64_t now = clock_monotonic_ms();
    uint64_t max_ms = commit->only_branches || op->txn->record.copy ? ROOT_MAX_MS : RETRY_MAX_MS;
    if (commit->blocks == 0 || now >= commit->next_ms)
        commit->next_ms =
            now + op_backoff_ms(++commit->blocks, op->coord->config->commit_retry_ms, max_ms);
    uint64_t pause_ms = commit->next_ms > now ? commit->next_ms - now : 1;
    op->txn->record.tries = commit->blocks;
    op->txn->record.next_try_ms = clock_wall_ms() + (int64_t)pause_ms;
    txn_pump(op->txn); /* a rollback may overtake an undecided commit */
    op_retry(op, step, pause_ms);
}

void commit_wait_for_clickhouse(struct commit *commit, const struct error *error)
{
    if (commit->checks) {
        op_fail(&commit->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(error));
        return;
    }
    uint64_t now_ms = clock_monotonic_ms();
    commit->away_ms = commit->away_ms ? commit->away_ms : now_ms;
    bool is_long = commit->op.coord->silence ||
                   now_ms - commit->away_ms >= commit->op.coord->config->session_timeout_ms;
    look_again(commit);
    if (!is_long || commit->op.txn->record.copy == NULL || commit->op.txn->note == NULL)
        txn_note(commit->op.txn, "waiting for ClickHouse: %s", error_message(error));
    if (!is_long || !commit_yield_ends_step(commit, commit_quiet))
        commit_wait(commit, commit_quiet);
}

/* ---- quiet ---- */

static void quiet_answered(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    if (answer->code) {
        commit_wait_for_clickhouse(commit, answer->error);
    } else if (ch_number(answer->rows, 0, 0) != 0) {
        txn_note(op->txn, "waiting for an ATTACH that is still running");
        op_retry(op, NULL, QUIET_POLL_MS);
    } else {
        txn_note(op->txn, NULL);
        op_next(op);
    }
}

void commit_quiet(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    error_clear(&commit->rejection);
    if (op->txn->convert && (op->txn->record.blocked || commit->converts)) {
        op_retry(op, NULL, CONVERT_POLL_MS);
        return;
    }
    commit->converts = false;
    if (op->txn->give_way && !commit_is_decided(commit)) {
        txn_give_way(op);
        return;
    }
    if ((!commit->checks && !commit_may_act(commit)) || overtaken_ends_step(commit))
        return;
    if (op->txn->record.picked && !commit->obey) {
        op_goto(op, commit_yield);
        return;
    }
    if (!commit_is_decided(commit) && !commit_needs_clickhouse(commit, op->txn)) {
        op_next(op);
        return;
    }
    if (op->txn->discard_asked && commit_is_decided(commit)) {
        op_goto(op, commit_resolve);
        return;
    }
    char *prefix = coord_query_prefix(op->xid, "attach");
    ch_select(op->coord->client, CH_ROW("n"), quiet_answered, commit,
              "SELECT count() FROM system.processes WHERE position(query_id, %q) = 1", prefix);
    free(prefix);
}

/* ---- mend ---- */

static void mend_work(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    for (size_t i = 0; op->work_code == 0 && i < commit->n_chunk; i++) {
        const struct commit_part *part = &table->parts[commit->chunk[i]];
        if (part->todo != PART_RENAME)
            continue;
        struct chxa_part moved = part->part;
        moved.inode = part->place.inode;
        op->work_code = detached_rename(table->paths[part->part.disk], part->place.waits, &moved,
                                        &op->work_error);
    }
}

static void mended(struct op *op)
{
    const struct commit *commit = (const struct commit *)op;
    if (commit_work_failed(op))
        return;
    op_goto(op, commit_chunk_has(commit, PART_MOVE) ? commit_clone : commit_send);
}

void commit_mend(struct op *op)
{
    if (!commit_may_act((struct commit *)op))
        return;
    commit_table((struct commit *)op)->looked = false;
    op_blocking(op, mend_work, mended);
    op_sent(op);
}

/* ---- trouble ---- */

static bool any_hopeless(const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].hopeless)
            return true;
    return false;
}

static void give_up_table(struct commit *commit, const struct error *error);

void commit_trouble(struct commit *commit, struct error *error)
{
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    if (op->txn->record.discarding && commit_owes_delete(table) && any_hopeless(table)) {
        give_up_table(commit, error);
        return;
    }
    error_move(&table->trouble, error);
    look_again(commit);
    bool refused = commit->rejection.code && !commit->passing;
    if (op->txn->record.discarding && table->overwrite == NULL && !commit_owes_delete(table) &&
        (any_hopeless(table) || refused))
        op_goto(op, commit_discard);
    else
        commit_next_table(commit);
}

bool commit_work_failed(struct op *op)
{
    if (op->work_code == 0)
        return false;
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    for (size_t i = 0; i < table->n_parts; i++)
        table->parts[i].hopeless = false; /* a disk error is no reason to give up rows */
    error_clear(&commit->rejection);
    commit_trouble(commit, &op->work_error);
    return true;
}

/* ---- retreat ---- */

static int move_back(const struct commit *commit, const struct commit_part *part,
                     struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    /* An attached part that is back in detached/ was detached by someone else. Leave it there: it
     * may be the only copy. */
    bool was_attached = part->todo == PART_DONE || (part->place.note.inode && !part->place.kept);
    if (part->place.waits == NULL || was_attached || (part->todo == PART_DOUBTED && !commit->obey))
        return 0;
    return staged_move_back(table->target->roots[part->part.disk], commit->op.xid, &part->part,
                            table->paths[part->part.disk], part->place.waits, error);
}

/* Moves back as many parts as possible, and reports the first failure. The other parts stay in
 * detached/, where the next "look" finds them. */
static void retreat_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    for (size_t i = 0; i < table->n_parts; i++) {
        struct error error = {0};
        int code = move_back(commit, &table->parts[i], &error);
        if (code && op->work_code == 0) {
            op->work_code = code;
            error_move(&op->work_error, &error);
        }
        error_clear(&error);
    }
}

static void retreated(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (op->work_code) {
        log_warn("cannot move the parts of a blocked commit back", "xid=%s error=\"%s\"",
                 txn_xid(op->txn), error_message(&op->work_error));
        error_set_caused(&op->work_error, CHXA_E_BLOCKED, op->error.causes,
                         "%s; and its parts cannot be moved back: %s", error_message(&op->error),
                         error_message(&op->work_error));
        commit_work_failed(op);
    } else if (commit->obey) {
        commit_next_table(commit);
    } else {
        commit_trouble(commit, &op->error);
    }
}

void commit_retreat(struct op *op)
{
    op_blocking(op, retreat_work, retreated);
    op_sent(op);
}

/* ---- block ---- */

/* Joins the reasons of the blocked tables. */
static char *whole_reason(const struct commit *commit)
{
    struct buf text = {0};
    size_t n = 0;
    if (store_restored_reason(commit->op.txn))
        buf_printf(&text, "%s; ", store_restored_reason(commit->op.txn));
    const char *outdated = commit_is_outdated(commit) ? error_message(&commit->outdated) : NULL;
    if (outdated) {
        buf_puts(&text, outdated);
        n++;
    }
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct error *trouble = &commit->tables[i].trouble;
        if (trouble->code == 0 || (outdated && strcmp(outdated, error_message(trouble)) == 0))
            continue;
        if (n++ < REASONS_MAX)
            buf_printf(&text, "%s%s", n > 1 ? "; " : "", error_message(trouble));
    }
    if (n > REASONS_MAX)
        buf_printf(&text, "; and %zu more tables", n - REASONS_MAX);
    if (commit->trouble.code)
        buf_printf(&text, "%s%s", n ? "; " : "", error_message(&commit->trouble));
    return buf_take(&text);
}

static enum causes all_causes(const struct commit *commit)
{
    enum causes causes = store_restored_cause(commit->op.txn) | commit->trouble.causes;
    if (commit->op.txn->commit->later_ms && !commit_is_decided(commit))
        causes |= CAUSE_SUPERSEDED;
    if (commit_is_outdated(commit))
        causes |= commit->outdated.causes;
    for (size_t i = 0; i < commit->n_tables; i++)
        causes |= commit->tables[i].trouble.causes;
    return causes;
}

void commit_forget_troubles(struct commit *commit)
{
    txn_note(commit->op.txn, NULL);
    error_clear(&commit->trouble);
    commit->copy_known = false;
    for (size_t i = 0; i < commit->n_tables; i++) {
        error_clear(&commit->tables[i].trouble);
        for (size_t j = 0; j < commit->tables[i].n_parts; j++)
            commit->tables[i].parts[j].hopeless = false;
    }
    commit->at = 0;
    while (commit->at + 1 < commit->n_tables && commit->tables[commit->at].done)
        commit->at++;
}

void commit_begin_attempt(struct commit *commit)
{
    commit_forget_troubles(commit);
    commit->knows_changes = false;
    commit->explained = commit->asked = false; /* someone may move files before the retry */
    commit->checked_added = false;
    for (size_t i = 0; i < commit->n_tables; i++)
        commit->tables[i].looked = false;
}

static void blocked_told(struct commit *commit)
{
    struct op *op = &commit->op;
    struct txn *txn = op->txn;
    struct error blocked = {0};
    bool decided = commit_is_decided(commit);
    bool may_be_visible =
        store_restored_reason(txn) || (commit->round && commit->block_causes & CAUSES_HAZARD);
    error_set_caused(&blocked, CHXA_E_BLOCKED, commit->block_causes,
                     decided          ? "the commit is decided but blocked: %s"
                     : may_be_visible ? "the commit is blocked: %s"
                                      : "the commit is blocked, and nothing of it is visible: %s",
                     commit->block);
    txn_answer_error(txn, TXN_COMMIT, &blocked);
    error_clear(&blocked);
    txn->commit_waits = !decided;
    txn_pump(txn); /* serve requests that arrived meanwhile */
    bool now = decided ? txn->discard_asked : txn->give_way || txn->commit->decide_anyway;
    commit->only_branches = commit->round != NULL;
    for (size_t i = 0; i < commit->n_tables; i++)
        commit->only_branches = commit->only_branches && commit->tables[i].trouble.code == 0;
    commit_begin_attempt(commit);
    if (now)
        op_retry(op, commit_quiet, 0);
    else
        commit_wait(commit, commit_quiet);
}

/* After a conflict the record is another one, and does not say `blocked`: a resolve would be refused.
 * If the store is away, the reason is reported all the same. The next attempt stores it. */
static void block_stored(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    enum chxa_state state = op->txn->record.state;
    if (code == CHXA_E_STORE_CONFLICT || (state != CHXA_COMMITTING && state != CHXA_PREPARED))
        commit_restart(commit);
    else
        blocked_told(commit);
}

/* A one-phase commit or a branch's check has promised nothing: report the error and leave the transaction open. */
static void refuse_one_phase(struct commit *commit)
{
    struct op *op = &commit->op;
    struct error *trouble = &commit->trouble;
    if (trouble->code == 0 && commit_is_outdated(commit))
        trouble = &commit->outdated;
    for (size_t i = commit->n_tables; i > 0; i--)
        if (commit->tables[i - 1].trouble.code)
            trouble = &commit->tables[i - 1].trouble;
    if (op->txn->record.copy && commit_is_unable(commit)) /* its root then asks the copy */
        trouble->code = CHXA_E_MEMBER_UNAVAILABLE;
    if (trouble->code == CHXA_E_TARGET_NOT_FOUND)
        trouble->code = CHXA_E_SCHEMA_CHANGED;
    if (trouble->code == CHXA_E_BLOCKED && !commit->checks && !(all_causes(commit) & CAUSES_HAZARD))
        trouble->causes |= CAUSE_STILL_OPEN;
    error_move(&op->error, trouble);
    op_end(op, op->error.code);
}

void commit_block(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct chxa_record *record = &op->txn->record;
    if (promise_ends_step(op) || commit_convert_ends_step(commit))
        return;
    if (record->state == CHXA_INITIALIZED || commit->checks) {
        refuse_one_phase(commit);
        return;
    }
    if (commit_is_unable(commit) && commit_yield_ends_step(commit, commit_block))
        return;
    char *reason = whole_reason(commit);
    if (commit->obey) {
        log_warn("cannot move the rows that an operator gave up to lost/ yet",
                 "xid=%s reason=\"%s\"", txn_xid(op->txn), reason);
        free(reason);
        commit_forget_troubles(commit);
        commit_wait(commit, commit_quiet);
        return;
    }
    if (commit->block == NULL || strcmp(commit->block, reason) != 0)
        log_error("commit blocked", "xid=%s state=%s reason=\"%s\"", txn_xid(op->txn),
                  chxa_state_name(record->state), reason);
    free(commit->block);
    commit->block = reason;
    commit->block_causes = all_causes(commit);
    if (record->blocked && record->reason && strcmp(record->reason, reason) == 0 &&
        chxa_record_reason(record).causes == commit->block_causes)
        blocked_told(commit);
    else
        txn_store_state(op, record->state, (struct chxa_reason){reason, commit->block_causes}, true,
                        block_stored);
}

/* ---- resolve: record the request to discard ---- */

void commit_amend_discarding(struct op *op, struct chxa_record *record)
{
    record->discarding = true;
    if (op->txn->given_reason)
        chxa_record_give_reason(record, op->txn->given_reason, 0);
    record_ender(record, op->txn->ender);
}

static void resolve_stored(struct op *op, int code)
{
    if (code == 0) {
        log_warn("an operator gave up the rows that cannot be attached", "xid=%s reason=\"%s\"",
                 txn_xid(op->txn),
                 op->txn->record.given_reason ? op->txn->record.given_reason : "");
        op->txn->discard_asked = false;
        op_goto(op, commit_quiet);
    } else if (code == CHXA_E_STORE_CONFLICT) {
        commit_restart((struct commit *)op);
    } else {
        commit_wait((struct commit *)op, NULL);
    }
}

void commit_resolve(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    if (record->discarding) {
        op->txn->discard_asked = false;
        op_goto(op, commit_quiet);
        return;
    }
    txn_store_amended(op, CHXA_COMMITTING, chxa_record_reason(record), record->blocked,
                      commit_amend_discarding, resolve_stored);
}

/* ---- discard ---- */

void commit_lose(struct commit *commit, struct commit_part *part)
{
    part->fate = FATE_GIVEN_UP;
    part->todo = PART_DONE;
    commit->lost = mem_realloc(commit->lost, (commit->n_lost + 1) * sizeof *commit->lost);
    commit->lost[commit->n_lost++] = part->part.number;
}

/* Each of its partitions may be old or new, so the outcome is `hazard`. */
static void give_up_table(struct commit *commit, const struct error *error)
{
    struct commit_table *table = commit_table(commit);
    log_warn(table->overwrite ? "overwrite given up" : "DELETE given up",
             "xid=%s table=\"%s.%s\" because=\"%s\"", commit->op.xid, table->target->database,
             table->target->table, error_message(error));
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].fate != FATE_GIVEN_UP)
            commit_lose(commit, &table->parts[i]);
    table->done = table->given_up = commit->hazard = true;
    commit_next_table(commit);
}

void commit_give_up_placed(struct commit *commit)
{
    const struct chxa_target *target = commit_table(commit)->target;
    error_set(&commit->op.error, CHXA_E_BLOCKED,
              "hazard: the transaction's journal has gone back since %s.%s got its rows. They are "
              "not sent again, because a later run may have replaced them",
              target->database, target->table);
    mem_replace(&commit->remark, error_message(&commit->op.error));
    give_up_table(commit, &commit->op.error);
}

void commit_cannot_overwrite(struct commit *commit, struct error *error)
{
    if (commit->op.txn->record.discarding)
        give_up_table(commit, error);
    else
        commit_trouble(commit, error);
}

static bool is_to_discard(const struct commit_part *part)
{
    return part->hopeless && part->fate != FATE_SURE && part->place.active == NULL;
}

/* A part that was sent and never came back may be attached, to a table that was renamed, say. So
 * may any part whose journal is lost: another replica can have it, even if the whole disk is gone. */
static void discard_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    uint64_t *numbers = mem_array(table->n_parts, sizeof *numbers);
    for (size_t disk = 0; disk < table->target->n_roots; disk++) {
        size_t n = 0;
        for (size_t i = 0; i < table->n_parts; i++)
            if (table->parts[i].part.disk == disk && is_to_discard(&table->parts[i]))
                numbers[n++] = table->parts[i].part.number;
        if (n &&
            staged_may_be_sent(table->target->roots[disk], op->xid, numbers, n, !table->unsent))
            commit->hazard = true;
    }
    free(numbers);
}

static void discard_looked(struct op *op)
{
    if (commit_work_failed(op))
        return;
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    size_t n = 0, n_left = 0;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (is_to_discard(part)) {
            commit_lose(commit, part);
            n++;
        }
        part->hopeless = false;
        n_left += part->fate != FATE_GIVEN_UP;
    }
    if (n)
        log_warn("parts given up", "xid=%s table=\"%s.%s\" parts=%zu because=\"%s\"",
                 txn_xid(op->txn), table->target->database, table->target->table, n,
                 error_message(&table->trouble));
    else
        commit->one_by_one = true; /* so that the next refusal identifies the part */
    error_clear(&commit->rejection);
    error_clear(&table->trouble);
    table->done = n_left == 0;
    if (table->done)
        commit_next_table(commit);
    else
        op_goto(op, commit_quiet);
}

void commit_discard(struct op *op)
{
    op_blocking(op, discard_work, discard_looked);
}

/* ---- the end ---- */

/* If the list is too long for the record, merges its tail into one range and says so in the reason.
 * That is safe: only people read the list of a finished transaction. */
static void shorten_discarded(struct chxa_record *record)
{
    if (record->n_discarded <= CHXA_DISCARDED_MAX)
        return;
    struct chxa_range *rest = &record->discarded[CHXA_DISCARDED_MAX - 1];
    rest->last = record->discarded[record->n_discarded - 1].last;
    record->n_discarded = CHXA_DISCARDED_MAX;
    char *before = record->reason;
    record->reason =
        mem_printf("%s%sthe list of discarded parts is too long: from part number "
                   "%llu on, it also has parts that are in their tables",
                   before ? before : "", before ? ". " : "", (unsigned long long)rest->first);
    free(before);
}

void commit_outcome(struct op *op, struct chxa_record *record)
{
    const struct commit *commit = (const struct commit *)op;
    const struct chxa_record *now = &op->txn->record;
    record->discarding = false;
    if (commit->unexplained || commit->hazard)
        record->heuristic = CHXA_HEURISTIC_HAZARD;
    if (commit->n_lost == 0)
        return;
    bool converted = record->converted_to && commit->follow != FOLLOW_LOST;
    struct chxa_totals sum = chxa_record_totals(now);
    if (commit->hazard || commit->unexplained)
        record->heuristic = CHXA_HEURISTIC_HAZARD;
    else if (commit->n_lost - commit->n_retired > (converted ? sum.discarded_parts : 0))
        record->heuristic = !converted && !chxa_record_removes(now) && commit->n_lost == sum.parts
                                ? CHXA_HEURISTIC_ROLLED_BACK
                                : CHXA_HEURISTIC_MIXED;
    chxa_record_set_discarded(record, now, commit->lost, commit->n_lost);
    shorten_discarded(record);
}

int commit_set_aside(struct commit *commit, struct error *error)
{
    /* The folder must show that the parts were given up, even after the record has expired. But
     * its own record may be the only one that names unexplained parts. */
    const struct chxa_record *record = &commit->op.txn->record;
    int code = record->n_discarded || commit->obey ? saved_write(commit->op.txn, NULL, error) : 0;
    for (size_t i = 0; code == 0 && i < commit->n_roots; i++) {
        bool kept;
        code = saved_put_away(commit->roots[i], commit->op.xid, record, &kept, error);
    }
    return code;
}
