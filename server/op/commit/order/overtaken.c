/* SPDX-License-Identifier: Apache-2.0
 *
 * See overtaken.h.
 */
#include "op/commit/order/overtaken.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/commit/commit.h"
#include "op/commit/commit_state.h"
#include "op/commit/order/footprint.h"
#include "op/commit/order/removals.h"
#include "op/txn/patience.h"
#include "record/record_delete.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int64_t SWEEP_MS = 1000;

static bool is_prepared_run(const struct txn *txn)
{
    return txn->record.state == CHXA_PREPARED && txn->record.parent == nullptr &&
           chxa_record_removes(&txn->record) && txn_is_ours(txn) && !txn->newer &&
           !commit_completes_removal(txn);
}

/* Returns the time after which a run must have begun to overtake this one. */
static int64_t fresh_until_ms(const struct txn *txn)
{
    int64_t until_ms = MAX(txn->record.created_ms, txn->commit->insisted_ms);
    for (size_t i = 0; i < txn->record.n_writes; i++)
        until_ms = MAX(until_ms, txn->record.writes[i].time_ms);
    return until_ms;
}

/* Takes the reason. An idle run gets a commit, which only stores that it is blocked. */
static void overtake(struct txn *txn, char *reason)
{
    if (txn->commit->overtaken)
        free(reason);
    else
        txn->commit->overtaken = reason;
    if (txn->op)
        op_wake(txn->op);
    else if (txn->stale || !txn->loaded)
        txn_pump(txn);
    else if (!txn->coord->stopping)
        commit_start(txn, false);
}

static char *reason_for(const char *later, const char *table)
{
    return mem_printf("transaction %s began after this one had written its rows, and has replaced "
                      "rows of %s that this one would remove. Roll it back",
                      later, table);
}

void overtaken_resume(struct txn *txn)
{
    if (txn->record.state == CHXA_PREPARED && chxa_record_has_cause(&txn->record, CAUSE_OVERTAKEN))
        mem_replace(&txn->commit->overtaken, txn->record.reason);
}

void overtaken_take_removals(struct txn *txn, const char *removals)
{
    if (!is_prepared_run(txn))
        return;
    json_t *replaced = footprint_replaced_blindly(&txn->record);
    struct later_run later = {};
    if (removals_find_later(removals, replaced, fresh_until_ms(txn), &later))
        overtake(txn, later.xid ? reason_for(later.xid, later.table)
                                : mem_strdup("a later commit, which the store no longer names, may "
                                             "have replaced rows that this one would remove. Roll "
                                             "it back"));
    free(later.xid);
    json_decref(replaced);
}

bool overtaken_ends_step(struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    if (txn->commit->overtaken == nullptr || txn->record.state != CHXA_PREPARED || txn->deciding)
        return false;
    /* A release that knows no other cause heeds the first one. */
    error_set_caused(&commit->trouble, CHXA_E_BLOCKED, CAUSE_SUPERSEDED | CAUSE_OVERTAKEN, "%s",
                     txn->commit->overtaken);
    op_goto(&commit->op, commit_block);
    return true;
}

/* Returns a table in which `later` replaces rows that `old` would remove, malloc'd; or NULL. */
static char *find_contested(const struct chxa_record *old, const struct chxa_record *later)
{
    json_t *of_old = footprint_replaced_blindly(old);
    json_t *of_later = footprint_replaced(later);
    char *table = mem_strdup(footprints_both_replace(of_old, of_later));
    json_decref(of_old);
    json_decref(of_later);
    for (size_t i = 0; table == nullptr && i < old->n_writes; i++) {
        const struct chxa_write *entry = &old->writes[i];
        for (size_t j = 0; table == nullptr && entry->condition && j < later->n_writes; j++)
            if (delete_is_for(&later->writes[j], &entry->target) &&
                strcmp(later->writes[j].condition, entry->condition) == 0)
                table = mem_printf("%s.%s", entry->target.database, entry->target.table);
    }
    return table;
}

bool overtaken_must_wait(struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    bool waits = false;
    struct txn *old = nullptr;
    if (!removal_in(record) || commit_completes_removal(txn))
        return false;
    TAILQ_FOREACH (old, &txn->coord->txns, link) {
        bool is_older =
            old != txn && is_prepared_run(old) && fresh_until_ms(old) < record->created_ms;
        char *table = is_older ? find_contested(&old->record, record) : nullptr;
        if (table == nullptr)
            continue;
        overtake(old, reason_for(record->parent ? record->parent : record->xid, table));
        if (!chxa_record_has_cause(&old->record, CAUSE_OVERTAKEN)) {
            txn_note(txn, "waiting until transaction %s is blocked, an older run for %s",
                     txn_xid(old), table);
            waits = true;
        }
        free(table);
    }
    return waits;
}

static void removals_read(void *arg, const struct store_result *result)
{
    struct coord *coord = arg;
    struct txn *txn = nullptr;
    if (result->code || !coord->recovered)
        return;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->op == nullptr)
            overtaken_take_removals(txn, result->removals);
}

void overtaken_sweep(struct coord *coord)
{
    uint64_t now_ms = clock_monotonic_ms();
    const struct txn *txn = nullptr;
    if (now_ms < coord->commits->overtaken_due_ms || !coord->store_ready ||
        strcmp(store_kind(coord->store), "sqlite") == 0)
        return;
    coord->commits->overtaken_due_ms = now_ms + SWEEP_MS;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->op == nullptr && is_prepared_run(txn) &&
            txn->record.prepared_ms + SWEEP_MS < clock_wall_ms())
            break;
    const struct store_filter filter = {.owner = coord->config->node,
                                        .unfinished = true,
                                        .xids_only = true,
                                        .with_serial = true,
                                        .limit = 1};
    if (txn)
        store_list(coord->store, &filter, removals_read, coord);
}

void commit_replace_later(struct txn *txn, const char *reason)
{
    log_warn("an operator lets an old run replace a later one", "xid=%s reason=\"%s\"",
             txn_xid(txn), reason);
    mem_replace(&txn->given_reason, reason);
    mem_replace(&txn->commit->overtaken, nullptr);
    txn->commit->later_ms = 0;
    txn->commit->insisted_ms = txn->asked_ms = patience_now_ms(txn->coord);
}
