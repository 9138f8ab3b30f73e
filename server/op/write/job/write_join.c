/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the small INSERTs of a long job in SQL join a batch (op/write/batch.h) although its BEGIN has not asked
 * for one. A failed write rolls such a transaction back anyway, so only the time of an error changes.
 *
 * The first INSERTs into each table run alone. Before a later one joins, the record gets `batch`, so a
 * crash from then on finds an ordinary transaction with that option.
 *
 * An INSERT that a table could drop as a repeat never joins. ClickHouse knows a repeat by its blocks, also in
 * another format or row order, and a batch has no block for each INSERT.
 *
 * Threads: the loop's.
 */
#include "op/write/job/write_claims.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_store.h"
#include "op/txn/txn_writes.h"

#include <stdlib.h>

constexpr uint64_t INSERTS_ALONE = 3; /* each costs as much as twenty that join */
constexpr uint64_t STORE_POLL_MS = 2;

/* A write that only names the transaction may fail without ending it, and its client may go on. */
static bool is_sessions_insert(const struct coord_write *write)
{
    return write->op.txn->joining.is_on && write->created_ms && write->verb == HEAD_INSERT;
}

void write_join_plan(struct coord_write *write)
{
    write->join.is_due = is_sessions_insert(write) && !write->replaying &&
                         write->target->joining.n_inserts >= INSERTS_ALONE &&
                         !txn_options_forbid_batch(write->needs);
}

char *write_join_check(struct coord_write *write, const struct caller_profile *profile)
{
    const struct write_insert insert = insert_for_batch(write);
    if (json_object_size(write->plan.filters.reads))
        return mem_strdup("a row policy reads other rows, which may change meanwhile");
    json_decref(write->join.sent);
    write->join.sent = mem_made(json_copy(write->graph->clock_defaults));
    return batch_rules_check_unasked(&insert, profile, write->join.sent);
}

void write_join_count(struct coord_write *write)
{
    if (!is_sessions_insert(write))
        return;
    write->op.txn->joining.n_inserts++;
    if (write->target)
        write->target->joining.n_inserts++;
}

static void run_alone(struct coord_write *write, const char *reason)
{
    write_keep_apart(write, mem_strdup(reason));
    write_batch_or_not(write);
}

/* ---- quota ---- */

static void quotas_counted(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    bool has_none = answer->code == 0 && ch_number(answer->rows, 0, 0) == 0;
    write->op.txn->joining.quota = has_none ? QUOTA_NONE : QUOTA_MAY_APPLY;
    op_retry(&write->op, nullptr, 0);
}

/* On the native port, an INSERT runs on its client's connection, and counts against that user's quotas.
 * We do not know all roles, so a quota for any role counts. */
void write_quota(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const char *user =
        write->caller->user ? write->caller->user : op->coord->config->clickhouse_user;
    if (write_gave_up(write))
        return;
    if (!write->own.filler || op->txn->joining.quota == QUOTA_NONE)
        op_next(op);
    else if (op->txn->joining.quota == QUOTA_MAY_APPLY)
        run_alone(write, "its user may have a quota");
    else
        ch_select(
            op->coord->client, CH_ROW("n"), quotas_counted, write,
            "SELECT count() FROM system.quotas WHERE name IN (SELECT quota_name"
            " FROM system.quota_limits WHERE match(toString(tuple(COLUMNS('^max_'))), '[1-9]'))"
            " AND (apply_to_all AND NOT has(apply_to_except, %q) OR has(apply_to_list, %q)"
            " OR hasAny(apply_to_list, (SELECT groupArray(name) FROM system.roles)))",
            user, user);
}

/* ---- repeats ---- */

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        enum dedup_queue)
{
    struct coord_write *write = arg;
    if (code == 0 && write_claims_apply(write, scope))
        run_alone(write, "a table deduplicates, and a batch could hide a repeat from it");
    else
        op_next_or_end(&write->op, code, error);
}

void write_join_scope(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_may_repeat(write))
        dedup_find_scope(op->coord, write->repeat.insert, scope_found, write);
    else
        op_next(op);
}

/* ---- joining ---- */

static void amend_batch(struct op *, struct chxa_record *record)
{
    record->batch = true;
}

static void joining_noted(struct op *op, int code)
{
    op->txn->announcing = false;
    if (code)
        op_fail(op, CHXA_E_STORE_UNAVAILABLE, "%s", error_message(&op->error));
    else
        op_next(op);
}

void write_note_joining(struct op *op)
{
    struct txn *txn = op->txn;
    if (write_gave_up((struct coord_write *)op))
        return;
    if (txn->record.batch) {
        op_next(op);
    } else if (txn->announcing) {
        op_retry(op, nullptr, STORE_POLL_MS);
    } else {
        txn->announcing = true;
        txn_store_amended(op, CHXA_INITIALIZED, chxa_record_reason(&txn->record), false,
                          amend_batch, joining_noted);
    }
}

void write_join(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    write->item.number = op->txn->joining.n_inserts + 1;
    write_batch_or_not(write);
}
