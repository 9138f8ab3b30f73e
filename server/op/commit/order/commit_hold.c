/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps this node's commits apart if they clash (footprint.h). Otherwise a REPLACE could take half of
 * another commit, and a repeated one the rows of a commit that has succeeded. The model is
 * tests/model/order.pml.
 *
 * A commit waits before its decision, for commits that are decided. So the store alone says who goes
 * first after a restart. A root also waits for the other's branches, so every shard sees the roots of
 * one node in the order of their decisions. A branch waits only for work on its own server, which
 * waits for nobody. So there is no deadlock.
 *
 * A converted commit keeps its turn until <xid>:converted has ended. If it removes rows, that one
 * waits for nobody else.
 *
 * Where the order of parts decides which row wins, a sink's commit also waits for the sink's earlier
 * ones that were asked for. They may be blocked, and would otherwise go on in any order.
 *
 * So that a stream of appends cannot keep an overwrite waiting, it claims its partitions for a moment.
 * It does not if the wait may be long: for another overwrite, a blocked or converted commit, or a
 * quorum. An append claims them likewise, but only against the appends that began to wait after it.
 */
#include "op/commit/commit_overwrite.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/commit/commit.h"
#include "op/commit/commit_state.h"
#include "op/commit/order/commit_runs.h"
#include "op/commit/order/footprint.h"
#include "op/commit/order/overtaken.h"
#include "op/commit/quorum.h"
#include "op/txn/txn_writes.h"
#include "op/txn/waiters.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "tables/table_order.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS  20U
#define CLAIM_MS 2000U

/* What a commit waits for. A later one outweighs an earlier one. */
enum hold {
    HOLD_NONE,
    HOLD_HERE,   /* an append on this server */
    HOLD_SHARDS, /* the branches of an append */
    HOLD_LONG,
};

struct obstacle {
    enum hold hold;
    const struct txn *txn;
    char *table;
    bool is_overwrite;
};

/* Returns the transaction's commit state, and computes its footprints on first use. They can be
 * kept, because its writes no longer change. */
static const struct txn_commit *with_footprints(const struct txn *txn)
{
    if (txn->commit->here == NULL) {
        txn->commit->here = footprint_here(&txn->record);
        txn->commit->on_shards = footprint_on_shards(&txn->record);
    }
    return txn->commit;
}

/* Makes `other` the worst obstacle if it means a longer wait than the one so far. `footprint` is
 * the other's. */
static void add_obstacle(struct obstacle *worst, enum hold hold, const struct txn *other,
                         const json_t *footprint, const char *table)
{
    bool is_overwrite = footprint_replaces(footprint, table);
    if (is_overwrite || other->record.blocked || other->record.converted_to)
        hold = HOLD_LONG;
    if (hold <= worst->hold)
        return;
    mem_replace(&worst->table, table);
    *worst = (struct obstacle){hold, other, worst->table, is_overwrite};
}

/* True if that commit is done with the table. The commit may be NULL. */
static bool has_finished(const struct commit *commit, const struct chxa_target *target)
{
    bool is_listed = false;
    for (size_t i = 0; commit && i < commit->n_tables; i++) {
        if (!target_equal(commit->tables[i].target, target))
            continue;
        if (!commit->tables[i].done)
            return false;
        is_listed = true;
    }
    return is_listed && !commit_must_follow(commit);
}

/* True if the other commit appends to the table, and its rows must stay until they have their
 * quorum. Those of a placed commit have it. A root that waits for its branches does not count, because it may be waiting for this
 * very commit. */
static bool awaits_quorum(const struct commit *theirs, const struct chxa_target *target)
{
    const struct chxa_record *record = &theirs->op.txn->record;
    bool appends = false;
    for (size_t i = 0; i < theirs->n_tables; i++)
        appends |= target_equal(theirs->tables[i].target, target) && !theirs->tables[i].overwrite;
    return appends && !record->placed && (!record->branches || theirs->gathered) &&
           quorum_is_awaited(record, target);
}

/* Updates `worst` for each table in which this commit clashes with unfinished work of the other
 * transaction, here or on the shards. */
static void find_clashes(const struct commit *commit, const struct txn *other,
                         struct obstacle *worst)
{
    const struct txn_commit *own = with_footprints(commit->op.txn);
    const struct txn_commit *its = with_footprints(other);
    const struct commit *theirs = commit_of(other);
    for (size_t i = 0; i < commit->n_tables; i++) {
        const struct chxa_target *target = commit->tables[i].target;
        char *table = mem_printf("%s.%s", target->database, target->table);
        bool clash = !commit->tables[i].done && footprints_clash(own->here, its->here, table);
        if (clash && !has_finished(theirs, target))
            add_obstacle(worst, HOLD_HERE, other, its->here, table);
        else if (clash && footprint_replaces(own->here, table) && awaits_quorum(theirs, target))
            add_obstacle(worst, HOLD_LONG, other, its->here, table);
        free(table);
    }
    const char *table = NULL;
    const json_t *unused = NULL;
    if (other->record.placed || (theirs && theirs->gathered))
        return;
    bool passes_appends = theirs && theirs->branches_attached;
    json_object_foreach (own->on_shards, table, unused)
        if (footprints_clash(own->on_shards, its->on_shards, table) &&
            (!passes_appends || footprint_replaces(own->on_shards, table)))
            add_obstacle(worst, HOLD_SHARDS, other, its->on_shards, table);
}

/* True if `other` could clash with `txn`, and would then go first: it is decided, is being decided,
 * or has claimed its partitions. `overwrites` says that `txn` removes rows. */
static bool is_ahead(const struct txn *other, const struct txn *txn, bool overwrites)
{
    const struct txn_commit *its = other->commit;
    bool is_older = txn->commit->ticket == 0 || its->ticket < txn->commit->ticket;
    bool are_roots = chxa_record_is_root(&txn->record) && chxa_record_is_root(&other->record);
    bool claims = !overwrites && its->claim_ms && its->claim_ms > clock_monotonic_ms() &&
                  (is_older || removal_in(&other->record)) &&
                  (its->claim_binds_branches || txn->record.parent == NULL);
    return (other->record.state == CHXA_COMMITTING || other->deciding || claims) && other != txn &&
           txn_is_ours(other) && (overwrites || are_roots || removal_in(&other->record));
}

/* Returns true, and says so, until the commit whose converted rows these are is done with its tables.
 * Somebody else may have asked for this commit, and a later DELETE would take its rows. */
static bool awaits_origin(const struct commit *commit)
{
    const struct txn *origin = commit_origin_of(commit->op.coord, commit->op.xid);
    const struct commit *theirs = commit_of(origin);
    bool is_done = theirs && theirs->tables;
    for (size_t i = 0; is_done && i < theirs->n_tables; i++)
        is_done = theirs->tables[i].done;
    if (!is_done)
        txn_note(commit->op.txn, "waiting for the commit of transaction %s, whose rows it has",
                 txn_xid(origin));
    return !is_done;
}

/* Returns true, and says why, if another transaction goes first. */
static bool must_wait(const struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    const struct txn *other = NULL;
    struct obstacle worst = {0};
    bool overwrites = removal_in(&txn->record);
    if (commit_completes_removal(txn))
        return awaits_origin(commit);
    TAILQ_FOREACH (other, &txn->coord->txns, link)
        if (is_ahead(other, txn, overwrites))
            find_clashes(commit, other, &worst);
    if (worst.hold == HOLD_NONE)
        return false;
    if (txn->commit->ticket == 0)
        txn->commit->ticket = ++txn->coord->op_counter;
    txn->commit->claim_ms = worst.hold == HOLD_LONG ? 0 : clock_monotonic_ms() + CLAIM_MS;
    txn->commit->claim_binds_branches = worst.hold == HOLD_HERE;
    const char *removes = overwrite_in(&worst.txn->record) ? "overwrites" : "deletes from";
    txn_note(txn, "waiting for the commit of transaction %s, which %s %s", txn_xid(worst.txn),
             worst.is_overwrite ? removes : "also writes into", worst.table);
    free(worst.table);
    return true;
}

const struct txn *commit_find_blocked_removal(const struct txn *txn,
                                              const struct chxa_target *target)
{
    char *table = mem_printf("%s.%s", target->database, target->table);
    json_t *own = footprint_here(&txn->record);
    const struct txn *other = NULL;
    TAILQ_FOREACH (other, &txn->coord->txns, link) {
        if (other == txn || other->record.state != CHXA_COMMITTING || !other->record.blocked ||
            !txn_is_ours(other) || !removal_in(&other->record))
            continue;
        const json_t *its = with_footprints(other)->here;
        const struct commit *theirs = commit_of(other);
        if (footprint_replaces(its, table) && footprints_clash(own, its, table) &&
            !has_finished(theirs, target))
            break;
    }
    json_decref(own);
    free(table);
    return other;
}

/* A removal that is under way may end before the check does, so "decide" must start over even if it
 * then finds nobody ahead. A claim lasts as long as the check, or appends could always slip in. */
void commit_begin_check(struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    const struct txn *other = nullptr;
    struct obstacle worst = {};
    TAILQ_FOREACH (other, &txn->coord->txns, link)
        if (is_ahead(other, txn, true) && removal_in(&other->record))
            find_clashes(commit, other, &worst);
    commit->was_held |= worst.hold != HOLD_NONE && !commit_completes_removal(txn);
    free(worst.table);
    if (txn->commit->claim_ms > clock_monotonic_ms())
        txn->commit->claim_ms = UINT64_MAX;
}

void commit_end_check(struct commit *commit)
{
    struct txn_commit *own = commit->op.txn->commit;
    if (own->claim_ms == UINT64_MAX)
        own->claim_ms = clock_monotonic_ms() + CLAIM_MS;
}

void commit_outdate_checks(const struct txn *txn)
{
    const struct txn *other = nullptr;
    if (!removal_in(&txn->record))
        return;
    TAILQ_FOREACH (other, &txn->coord->txns, link) {
        if (other == txn || commit_of(other) == nullptr)
            continue;
        struct commit *theirs = (struct commit *)other->op;
        char *table = theirs->checked_added && !commit_is_decided(theirs)
                          ? footprint_contested(&txn->record, &other->record)
                          : nullptr;
        theirs->was_held |= table != nullptr;
        free(table);
    }
}

static bool order_matters(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        const struct chxa_shares shares = chxa_shares_of(record, write);
        for (size_t j = 0; j < shares.n; j++)
            if (json_array_size(shares.items[j].combining))
                return true;
        if (write->n_parts && table_order_matters_staged(write->target.schema))
            return true;
    }
    return false;
}

/* Two that remove rows have the order of commit_runs.c instead. */
static bool is_earlier_of_sink(const struct commit *commit, const struct txn *other)
{
    const struct chxa_record *own = &commit->op.txn->record;
    const struct chxa_record *its = &other->record;
    return commit_of(other) && its->sink && its->sink_number < own->sink_number &&
           strcmp(its->sink, own->sink) == 0 && its->state != CHXA_COMMITTED &&
           !commit_awaits_quorum(other) && !(removal_in(own) && removal_in(its));
}

/* Returns true, and says why, if an earlier commit of its sink goes first. */
static bool awaits_its_sink(const struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    const struct txn *other = NULL;
    if (txn->record.sink == NULL || txn->record.parent)
        return false;
    TAILQ_FOREACH (other, &txn->coord->txns, link)
        if (is_earlier_of_sink(commit, other))
            break;
    if (other == NULL || !order_matters(&txn->record))
        return false;
    txn_note(txn, "waiting for the commit of transaction %s, which its sink began first",
             txn_xid(other));
    for (; other && !commit->was_held; other = TAILQ_NEXT(other, link))
        if (is_earlier_of_sink(commit, other))
            op_wake(other->op); /* what has blocked it may be gone */
    return true;
}

bool commit_hold_ends_step(struct commit *commit)
{
    struct op *op = &commit->op;
    if (op->txn->deciding) /* the store may have the decision */
        return false;
    if (overtaken_ends_step(commit))
        return true;
    if (awaits_its_sink(commit) || must_wait(commit) || runs_must_wait(commit) ||
        overtaken_must_wait(op->txn)) {
        commit->was_held = commit->has_waited = true;
        txn_pump(op->txn); /* a rollback need not wait */
        op_retry(op, NULL, POLL_MS);
        return true;
    }
    if (runs_superseded_ends_step(commit))
        return true;
    if (!commit->was_held)
        return false;
    commit->was_held = false;
    commit_begin_attempt(commit);
    op_goto(op, commit_quiet);
    return true;
}
