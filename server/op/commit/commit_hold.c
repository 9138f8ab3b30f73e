/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an overwrite and this node's other commits into the same table apart. Otherwise a REPLACE
 * could take half of another commit, and a repeated one the rows of a commit that has succeeded.
 *
 * A commit waits before its decision, for commits that are decided. Those never wait for it in turn,
 * so there is no deadlock, and the store alone says who goes first after a restart. Commits that
 * only append never wait for each other.
 *
 * So that a stream of appends cannot keep an overwrite waiting, it claims its tables for a moment.
 * It does not while the commit in its way is blocked, or waits for other servers.
 */
#include "op/commit/commit_overwrite.h"

#include "base/clock.h"
#include "base/record_overwrite.h"
#include "op/commit/commit_state.h"
#include "op/commit/quorum.h"
#include "op/txn/txn_writes.h"
#include "op/txn/waiters.h"

#define POLL_MS  20U
#define CLAIM_MS 2000U

enum way {
    WAY_FREE,
    WAY_BUSY,    /* the other commit changes the table */
    WAY_AWAITED, /* it has done so, and its rows must stay until they have their quorum */
};

static bool has_parts(const struct chxa_record *record, const struct chxa_target *target)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].n_parts && target_equal(&record->writes[i].target, target))
            return true;
    return false;
}

static bool has_finished(const struct commit *commit, const struct chxa_target *target)
{
    for (size_t i = 0; commit && i < commit->n_tables; i++)
        if (target_equal(commit->tables[i].target, target))
            return commit->tables[i].done;
    return false;
}

static enum way find_way(const struct commit *commit, const struct commit_table *table,
                         const struct txn *other)
{
    const struct chxa_record *record = &other->record;
    bool overwrites = overwrite_find(record, table->target) != NULL;
    if (!overwrites && !(table->overwrite && has_parts(record, table->target)))
        return WAY_FREE;
    const struct commit *theirs =
        other->op && other->op->kind == commit->op.kind ? (const struct commit *)other->op : NULL;
    if (!has_finished(theirs, table->target))
        return WAY_BUSY;
    /* A root that waits for its branches may be waiting for this very commit. */
    bool gathers = record->branches && !theirs->gathered;
    return !overwrites && !gathers && quorum_of(record, table->target) > 1 ? WAY_AWAITED : WAY_FREE;
}

/* Returns true, and says why, if the other transaction goes first. */
static bool goes_first(struct commit *commit, bool overwrites, const struct txn *other)
{
    struct txn *txn = commit->op.txn;
    uint64_t now_ms = clock_monotonic_ms();
    bool is_ahead = other->record.state == CHXA_COMMITTING || other->deciding ||
                    (!overwrites && other->commit->claim_ms > now_ms);
    if (!is_ahead || other == txn || !txn_is_ours(other) ||
        !(overwrites || overwrite_in(&other->record)))
        return false;
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct commit_table *table = &commit->tables[i];
        enum way way = table->done ? WAY_FREE : find_way(commit, table, other);
        if (way == WAY_FREE)
            continue;
        if (overwrites && way == WAY_BUSY && !other->record.blocked)
            txn->commit->claim_ms = now_ms + CLAIM_MS;
        txn_note(txn, "waiting for the commit of transaction %s, which %s %s.%s", txn_xid(other),
                 table->overwrite ? "also writes into" : "overwrites", table->target->database,
                 table->target->table);
        return true;
    }
    return false;
}

bool commit_is_held(struct commit *commit)
{
    struct op *op = &commit->op;
    const struct txn *other = NULL;
    if (op->txn->deciding) /* the store may have the decision */
        return false;
    bool overwrites = overwrite_in(&op->txn->record);
    TAILQ_FOREACH (other, &op->coord->txns, link)
        if (goes_first(commit, overwrites, other)) {
            commit->was_held = true;
            txn_pump(op->txn); /* a rollback need not wait */
            op_retry(op, NULL, POLL_MS);
            return true;
        }
    if (!commit->was_held)
        return false;
    commit->was_held = commit->explained = commit->asked = false;
    commit_forget_troubles(commit);
    for (size_t i = 0; i < commit->n_tables; i++)
        commit->tables[i].looked = false;
    op_goto(op, commit_quiet);
    return true;
}
