/* SPDX-License-Identifier: Apache-2.0
 *
 * See patience.h.
 */
#include "op/txn/patience.h"

#include "base/clock.h"
#include "record/record_delete.h"

#include <string.h>

#define STEP_BACK_MAX_MS 60000

/* True if the request is a commit whose sender waits for the answer. One without a line comes from
 * the node itself, from a sink's recovery or from the page. */
static bool wants_commit(const struct waiter *waiter)
{
    if (waiter->event != TXN_COMMIT || waiter->resolve || waiter->told || waiter->is_resumed)
        return false;
    const struct access_line *line = waiter->caller ? &waiter->caller->line : NULL;
    return line == NULL || line->waits == NULL || line->waits(line->arg);
}

static bool is_statement(const struct waiter *waiter)
{
    return waiter->caller && waiter->caller->line.limit_s;
}

bool patience_lasts(const struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    const struct config *config = txn->coord->config;
    if (!is_statement(waiter) || !wants_commit(waiter) || waiter->is_hurried ||
        txn->record.blocked || txn->coord->stopping || config_is_set(config, "wait_ms_default"))
        return false;
    const struct access_line *line = &waiter->caller->line;
    uint64_t waited_ms = clock_monotonic_ms() - waiter->came_ms;
    double limit_s = line->limit_s(line->arg);
    if (limit_s > 0 && (double)waited_ms >= limit_s * 1000)
        return false;
    /* A mutation can take hours. An append that takes so long has lost a server. */
    return waited_ms < config->wait_ms_max ||
           (removal_in(&txn->record) && !config_is_set(config, "wait_ms_max"));
}

bool patience_end_deserted(const struct txn *txn)
{
    struct waiter *waiter = NULL;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->event == TXN_COMMIT && !waiter->told && is_statement(waiter) &&
            !wants_commit(waiter)) {
            txn_hurry(waiter);
            return true;
        }
    return false;
}

int64_t patience_now_ms(struct coord *coord)
{
    int64_t now_ms = clock_wall_ms();
    bool is_behind = now_ms <= coord->asked_ms && now_ms + STEP_BACK_MAX_MS > coord->asked_ms;
    coord->asked_ms = is_behind ? coord->asked_ms + 1 : now_ms;
    return coord->asked_ms;
}

void patience_note_pending(const struct waiter *waiter)
{
    if (wants_commit(waiter) && !is_statement(waiter)) /* for a statement, that is an error */
        waiter->txn->heard_ms = patience_now_ms(waiter->txn->coord);
}

static bool is_polled(const struct txn *txn)
{
    return txn->heard_ms + PATIENCE_SILENT_MS > clock_wall_ms();
}

void coord_note_poll(struct coord *coord, const struct access_caller *caller, const char *xid)
{
    struct txn *txn = txn_find(coord, xid);
    if (txn == NULL || !is_polled(txn)) /* after a silence, this may be an operator */
        return;
    const char *user = txn->record.user;
    if (user == NULL || (caller->user && strcmp(caller->user, user) == 0))
        txn->heard_ms = patience_now_ms(coord);
}

bool patience_is_awaited(const struct txn *txn, int64_t after_ms)
{
    const struct waiter *waiter = NULL;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (wants_commit(waiter))
            return true;
    return txn->heard_ms > after_ms && is_polled(txn);
}
