/* SPDX-License-Identifier: Apache-2.0
 *
 * See slot.h. The requests that wait for a slot are bounded by http_connections_max, times the
 * shards of a write.
 */
#include "op/shards/slot.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/shards_state.h"

#include <assert.h>

#define LINES_PER_KIND (COORD_HOPS_MAX + 1u)

struct slot_line {
    size_t free;                /* slots that nobody holds; 0 if somebody waits */
    TAILQ_HEAD(, slot) waiting; /* first come, first served */
};

static size_t slots_max(const struct config *config, enum slot_kind kind, unsigned hop)
{
    size_t most = kind == SLOT_OUTBOX ? config->scratch_tables_max / (hop ? 16 : 2)
                                      : config->clickhouse_connections_max / (hop ? 16 : 4);
    return most ? most : 1;
}

static struct slot_line *line_of(struct coord *coord, enum slot_kind kind, unsigned hop)
{
    assert(hop < LINES_PER_KIND);
    if (coord->shards->slots == NULL) {
        coord->shards->slots = mem_array(SLOT_KINDS * LINES_PER_KIND, sizeof *coord->shards->slots);
        for (unsigned i = 0; i < SLOT_KINDS * LINES_PER_KIND; i++) {
            coord->shards->slots[i].free =
                slots_max(coord->config, (enum slot_kind)(i / LINES_PER_KIND), i % LINES_PER_KIND);
            TAILQ_INIT(&coord->shards->slots[i].waiting);
        }
    }
    return &coord->shards->slots[kind * LINES_PER_KIND + hop];
}

bool slot_wait_ends_step(struct slot *slot, struct op *op, enum slot_kind kind, unsigned hop)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (slot->line == NULL) {
        slot->line = line_of(op->coord, kind, hop);
        slot->op = op;
        slot->deadline_ms = now_ms + op->coord->config->clickhouse_timeout_ms;
        slot->held = slot->line->free > 0;
        if (slot->held)
            slot->line->free--;
        else
            TAILQ_INSERT_TAIL(&slot->line->waiting, slot, link);
    }
    if (slot->held)
        return false;
    if (now_ms < slot->deadline_ms)
        op_retry(op, NULL, slot->deadline_ms - now_ms);
    else
        op_fail(op, CHXA_E_BUSY,
                "too many writes into Distributed tables are running (%s): try again",
                kind == SLOT_OUTBOX ? "scratch_tables_max" : "clickhouse_connections_max");
    return true;
}

void slot_leave(struct slot *slot)
{
    struct slot_line *line = slot->line;
    if (line == NULL)
        return;
    struct slot *next = TAILQ_FIRST(&line->waiting);
    if (!slot->held) {
        TAILQ_REMOVE(&line->waiting, slot, link);
    } else if (next == NULL) {
        line->free++;
    } else {
        TAILQ_REMOVE(&line->waiting, next, link);
        next->held = true;
        op_wake(next->op);
    }
    *slot = (struct slot){0};
}
