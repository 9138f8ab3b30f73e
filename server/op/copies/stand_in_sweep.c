/* SPDX-License-Identifier: Apache-2.0
 *
 * Stands in where no request does: for a commit that was decided, for an idle transaction, and for
 * the branches and copies of a node without a lock. Every node does that, so none is needed for it.
 *
 * Without copies, it only continues what a stand-in has decided.
 */
#include "op/copies/copies.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/copies/copies_state.h"
#include "op/copies/stand_in.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define PAGE    100u
#define BUSY_MS 1000u  /* between rounds, while some record may get on */
#define IDLE_MS 10000u /* while all of them wait for a client */
/* Values of `next` in coord_copies.due */
#define RUNS  INT64_MAX
#define NEVER (INT64_MAX - 1) /* no record is left, and none can come */

struct round {
    struct coord *coord;
    char *node, *next;
    size_t n_running;
    bool is_busy, has_records;
};

static int64_t time_of(const struct coord *coord, const char *node, const char *name)
{
    return member_number(json_object_get(coord->copies->due, node), name);
}

static void set_due(struct coord *coord, const char *node, int64_t due_ms)
{
    int64_t since_ms = time_of(coord, node, "since");
    json_object_set_new(
        coord->copies->due, node,
        json_pack("{sIsI}", "next", (json_int_t)due_ms, "since",
                  (json_int_t)(since_ms ? since_ms : (int64_t)clock_monotonic_ms())));
}

void copies_sweep_soon(struct coord *coord, const char *node)
{
    int64_t soon_ms = (int64_t)(clock_monotonic_ms() + BUSY_MS);
    int64_t due_ms = time_of(coord, node, "next");
    if (due_ms > soon_ms && due_ms != RUNS)
        set_due(coord, node, soon_ms);
}

static void list_page(struct round *round);

static void one_ended(struct round *round)
{
    struct coord *coord = round->coord;
    if (--round->n_running)
        return;
    if (round->next && !coord->stopping) {
        list_page(round);
        return;
    }
    uint64_t due_ms = clock_monotonic_ms() + (round->is_busy ? BUSY_MS : IDLE_MS);
    set_due(coord, round->node, round->is_busy || round->has_records ? (int64_t)due_ms : NEVER);
    free(round->node);
    free(round->next);
    free(round);
}

static void stood_in(void *arg, const struct coord_reply *reply)
{
    (void)reply; /* the next round tries again */
    one_ended(arg);
}

/* True if a stand-in may be able to advance this record without a client's request. */
static bool may_get_on(const struct chxa_record *record)
{
    bool is_decided = record->state == CHXA_COMMITTING || record->state == CHXA_ABORTING;
    if (record->parent)
        return record->copies || record->copy_of;
    return (record->copies || record->ended_by_node) && (is_decided || record->blocked);
}

/* True for an Initialized transaction with copies, and without a parent, whose owner has had no
 * lock for idle_timeout_ms. No request has reached the owner for that long. */
static bool is_idle(const struct round *round, const struct chxa_record *record)
{
    uint64_t since_ms = (uint64_t)time_of(round->coord, round->node, "since");
    return record->state == CHXA_INITIALIZED && record->copies && record->parent == NULL &&
           clock_monotonic_ms() - since_ms >= round->coord->config->idle_timeout_ms;
}

static void listed(void *arg, const struct store_result *result)
{
    struct round *round = arg;
    round->is_busy = round->is_busy || result->code;
    round->n_running = 1; /* until all are started */
    mem_replace(&round->next, result->next);
    for (size_t i = 0; i < result->n_records && !round->coord->stopping; i++) {
        const struct chxa_record *record = &result->records[i];
        round->has_records = true;
        bool expires = is_idle(round, record);
        if (!expires && !may_get_on(record))
            continue;
        /* A copy can wait, and may do so until its node is retired. */
        round->is_busy = round->is_busy || (record->copy_of == NULL && !expires);
        round->n_running++;
        const struct stand_in_request request = {.xid = record->xid,
                                                 .event = expires ? TXN_EXPIRE : TXN_FINISH};
        stand_in(round->coord, &request, stood_in, round);
    }
    one_ended(round);
}

static void list_page(struct round *round)
{
    const struct store_filter filter = {.owner = round->node,
                                        .unfinished = true,
                                        .skip_unreadable = true,
                                        .after = round->next,
                                        .limit = PAGE};
    store_list(round->coord->store, &filter, listed, round);
}

void copies_sweep(struct coord *coord, uint64_t now_ms)
{
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++) {
        int64_t due_ms = time_of(coord, nodes[i].name, "next");
        bool runs = nodes[i].live || strcmp(nodes[i].name, coord->config->node) == 0;
        if (runs && due_ms != RUNS)
            json_object_del(coord->copies->due, nodes[i].name);
        if (runs || due_ms > (int64_t)now_ms)
            continue;
        struct round *round = mem_alloc(sizeof *round);
        *round = (struct round){.coord = coord, .node = mem_strdup(nodes[i].name)};
        set_due(coord, round->node, RUNS);
        list_page(round);
    }
}
