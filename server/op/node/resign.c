/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives up the node's lock while the node cannot work, as if it had died. Such a node serves nobody,
 * and its lock would keep the other nodes from standing in (op/copies/stand_in.h). It steps aside
 *   - when its ClickHouse is silent (health.c);
 *   - when recovery has waited for ClickHouse or a disk for session_timeout_ms, and the node owns open
 *     transactions with copies.
 *
 * It takes the lock again when ClickHouse answers and recovery needs the store. That is like any lost
 * session: the node gets a new epoch, and reads its records anew.
 */
#include "op/node/node.h"

#include "base/clock.h"
#include "base/log.h"
#include "op/node/node_state.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <string.h>

#define PAGE 1000u
/* The time that running commits get to turn to their copies, once ClickHouse is silent. */
#define YIELD_MIN_MS 200u
#define YIELD_MAX_MS 3000u
#define NOTICED_MS   500u /* until then, another node may still see the lock, and redirect back */

/* Cuts short the wait of all waiting clients, so that they get their 202 now and can ask another
 * node. */
static void hurry_waiters(const struct coord *coord)
{
    const struct txn *txn;
    struct waiter *waiter;
    TAILQ_FOREACH (txn, &coord->txns, link)
        TAILQ_FOREACH (waiter, &txn->waiters, link)
            if (uv_is_active((const uv_handle_t *)&waiter->timer))
                txn_hurry(waiter);
}

static void resign(struct coord *coord)
{
    struct coord_node *node = coord->node;
    log_warn("giving up the node's lock until it can be ready, so that others can stand in",
             "reason=\"%s\"", coord->not_ready);
    if (node->waits_for == NULL)
        coord_set_not_ready(coord, "waiting for the store");
    node->resignation = RESIGN_DONE;
    node->resigned_ms = clock_monotonic_ms();
    store_resign(coord->store);
    hurry_waiters(coord);
}

static void rejoin_if_able(struct coord *coord)
{
    if (!resign_is_done(coord) || coord->silence || coord->node->waiting_since_ms ||
        coord->stopping)
        return;
    coord->node->resignation = RESIGN_NONE;
    store_rejoin(coord->store);
}

void resign_set_waiting(struct coord *coord, bool waits)
{
    struct coord_node *node = coord->node;
    if (waits && node->waiting_since_ms == 0)
        node->waiting_since_ms = clock_monotonic_ms();
    if (waits)
        return;
    node->waiting_since_ms = 0;
    rejoin_if_able(coord);
    if (node->resignation == RESIGN_NEEDLESS)
        node->resignation = RESIGN_NONE;
}

bool resign_is_done(const struct coord *coord)
{
    return coord->node->resignation == RESIGN_DONE;
}

bool coord_find_stand_in(struct coord *coord, const char *xid, struct chxa_record *ret_shown)
{
    const struct txn *txn = txn_find(coord, xid);
    if (txn == NULL || !txn_is_ours(txn) || txn->record.parent || txn->doubt ||
        !resign_is_done(coord) || clock_monotonic_ms() < coord->node->resigned_ms + NOTICED_MS)
        return false;
    json_t *copy = chxa_copy_read(&txn->record);
    const struct store_node *node = peers_find(coord->peers, member_text(copy, "node"));
    json_decref(copy);
    if (node == NULL || !node->live || node->url == NULL)
        return false;
    *ret_shown = txn->record;
    ret_shown->owner = node->name;
    ret_shown->owner_url = node->url;
    return true;
}

/* ---- while recovery waits ---- */

static bool is_due(const struct coord *coord)
{
    uint64_t since_ms = coord->node->waiting_since_ms;
    return since_ms && clock_monotonic_ms() - since_ms >= coord->config->session_timeout_ms &&
           coord->store_ready && !coord->stopping;
}

static void list_page(struct coord *coord, const char *after);

static void page_listed(void *arg, const struct store_result *result)
{
    struct coord *coord = arg;
    size_t at = 0;
    while (at < result->n_records && result->records[at].copies == 0)
        at++;
    if (result->code || !is_due(coord)) {
        coord->node->resignation = RESIGN_NONE;
    } else if (at < result->n_records) {
        resign(coord);
    } else if (result->next) {
        list_page(coord, result->next);
    } else { /* a node that is not ready begins none */
        coord->node->resignation = RESIGN_NEEDLESS;
    }
}

static void list_page(struct coord *coord, const char *after)
{
    const struct store_filter filter = {.owner = coord->config->node,
                                        .unfinished = true,
                                        .skip_unreadable = true,
                                        .after = after,
                                        .limit = PAGE};
    store_list(coord->store, &filter, page_listed, coord);
}

/* ---- while ClickHouse is silent ---- */

/* True while the node should keep its lock, so that running commits can turn to their copies. Until
 * its decision, only this node knows of a commit that got 202. */
static bool commits_may_yield(const struct coord *coord)
{
    uint64_t waited_ms = clock_monotonic_ms() - coord->node->silenced_ms;
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->op && txn->record.copy &&
            (txn->record.state == CHXA_PREPARED || (txn->record.picked && txn_is_open(txn))))
            return waited_ms < YIELD_MAX_MS;
    return waited_ms < YIELD_MIN_MS;
}

void resign_sweep(struct coord *coord)
{
    struct coord_node *node = coord->node;
    rejoin_if_able(coord);
    if (!coord->store_ready || node->resignation == RESIGN_LISTS)
        return;
    if (coord->silence) {
        if (!commits_may_yield(coord))
            resign(coord);
    } else if (node->resignation == RESIGN_NONE && is_due(coord) &&
               strcmp(store_kind(coord->store), "sqlite") != 0) {
        node->resignation = RESIGN_LISTS;
        list_page(coord, NULL);
    }
}
