/* SPDX-License-Identifier: Apache-2.0
 *
 * See turn.h. The requests that wait for a turn are bounded by http_connections_max, times the
 * shards of a write.
 */
#include "op/shards/turn.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/shards_state.h"

#include <assert.h>

#define LINES_PER_KIND (COORD_HOPS_MAX + 1u)

struct turn_line {
    size_t free;                /* turns that nobody holds; 0 if somebody waits */
    TAILQ_HEAD(, turn) waiting; /* first come, first served */
};

static size_t turns_max(const struct config *config, enum turn_kind kind, unsigned hop)
{
    size_t most = kind == TURN_OUTBOX ? config->scratch_tables_max / (hop ? 16 : 2)
                                      : config->clickhouse_connections_max / (hop ? 16 : 4);
    return most ? most : 1;
}

static struct turn_line *line_of(struct coord *coord, enum turn_kind kind, unsigned hop)
{
    assert(hop < LINES_PER_KIND);
    if (coord->shards->turns == NULL) {
        coord->shards->turns = mem_array(TURN_KINDS * LINES_PER_KIND, sizeof *coord->shards->turns);
        for (unsigned i = 0; i < TURN_KINDS * LINES_PER_KIND; i++) {
            coord->shards->turns[i].free =
                turns_max(coord->config, (enum turn_kind)(i / LINES_PER_KIND), i % LINES_PER_KIND);
            TAILQ_INIT(&coord->shards->turns[i].waiting);
        }
    }
    return &coord->shards->turns[kind * LINES_PER_KIND + hop];
}

bool turn_take(struct turn *turn, struct op *op, enum turn_kind kind, unsigned hop)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (turn->line == NULL) {
        turn->line = line_of(op->coord, kind, hop);
        turn->op = op;
        turn->deadline_ms = now_ms + op->coord->config->clickhouse_timeout_ms;
        turn->held = turn->line->free > 0;
        if (turn->held)
            turn->line->free--;
        else
            TAILQ_INSERT_TAIL(&turn->line->waiting, turn, link);
    }
    if (turn->held)
        return true;
    if (now_ms < turn->deadline_ms)
        op_retry(op, NULL, turn->deadline_ms - now_ms);
    else
        op_fail(op, CHXA_E_BUSY,
                "too many writes into Distributed tables are running (%s): try again",
                kind == TURN_OUTBOX ? "scratch_tables_max" : "clickhouse_connections_max");
    return false;
}

void turn_leave(struct turn *turn)
{
    struct turn_line *line = turn->line;
    if (line == NULL)
        return;
    struct turn *next = TAILQ_FIRST(&line->waiting);
    if (!turn->held) {
        TAILQ_REMOVE(&line->waiting, turn, link);
    } else if (next == NULL) {
        line->free++;
    } else {
        TAILQ_REMOVE(&line->waiting, next, link);
        next->held = true;
        op_wake(next->op);
    }
    *turn = (struct turn){0};
}
