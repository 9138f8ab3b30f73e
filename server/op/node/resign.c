/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives up the node's lock while recovery waits for ClickHouse or a disk.
 *
 * A node takes its lock before it recovers. If it then cannot become ready, it serves nobody, and its
 * lock keeps the other nodes from standing in (op/copies/stand_in.h). So after session_timeout_ms, a
 * node that owns open transactions with copies steps aside, as if it had died. Recovery goes on
 * waiting, and takes the lock again when it needs the store. That is like any lost session: the node
 * gets a new epoch, and reads its records anew.
 */
#include "op/node/node.h"

#include "base/clock.h"
#include "base/log.h"
#include "op/node/node_state.h"

#include <string.h>

#define PAGE 1000u

void resign_set_waiting(struct coord *coord, bool waits)
{
    struct coord_node *node = coord->node;
    if (waits && node->waiting_since_ms == 0)
        node->waiting_since_ms = clock_monotonic_ms();
    if (waits)
        return;
    node->waiting_since_ms = 0;
    if (node->resignation == RESIGN_DONE && !coord->stopping)
        store_rejoin(coord->store);
    if (node->resignation != RESIGN_LISTS)
        node->resignation = RESIGN_NONE;
}

bool resign_is_done(const struct coord *coord)
{
    return coord->node->resignation == RESIGN_DONE;
}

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
        log_warn("giving up the node's lock until it can be ready, so that others can stand in",
                 "xid=%s reason=\"%s\"", result->records[at].xid, coord->not_ready);
        coord->node->resignation = RESIGN_DONE;
        store_resign(coord->store);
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

void resign_sweep(struct coord *coord)
{
    if (coord->node->resignation != RESIGN_NONE || !is_due(coord) ||
        strcmp(store_kind(coord->store), "sqlite") == 0)
        return;
    coord->node->resignation = RESIGN_LISTS;
    list_page(coord, NULL);
}
