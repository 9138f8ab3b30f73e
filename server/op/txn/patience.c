/* SPDX-License-Identifier: Apache-2.0
 *
 * See patience.h.
 */
#include "op/txn/patience.h"

#include "base/clock.h"
#include "record/record_delete.h"

/* True if the request is a commit whose sender waits for the answer. One without a line comes from
 * the node itself, from a sink's recovery or from the page. */
static bool wants_commit(const struct waiter *waiter)
{
    if (waiter->event != TXN_COMMIT || waiter->resolve || waiter->told)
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
