/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_behind.h.
 */
#include "op/write/write_behind.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/write/write_private.h"

#include <stdlib.h>

/* The pause between two rounds grows, because each round looks at all parts so far. */
#define PAUSE_MS_MIN 25U
#define PAUSE_MS_MAX 2000U
#define PAUSE_GROWTH 16U

struct folder {
    char *path;
    int64_t seen_ns;
};

struct write_behind {
    uv_timer_t timer;
    uv_work_t work;
    struct folder *folders;
    size_t n_folders;
    uint64_t pause_ms;
    bool is_closed;
};

/* Has the worker, which waits while the disk is busy. */
static const struct write_behind *working;

static void free_if_idle(struct write_behind *behind)
{
    if (!behind->is_closed || working == behind)
        return;
    for (size_t i = 0; i < behind->n_folders; i++)
        free(behind->folders[i].path);
    free(behind->folders);
    free(behind);
}

static void round_work(uv_work_t *work)
{
    struct write_behind *behind = work->data;
    for (size_t i = 0; i < behind->n_folders; i++)
        parts_start_writing(behind->folders[i].path, &behind->folders[i].seen_ns);
}

static void round_ended(uv_work_t *work, int status)
{
    (void)status;
    working = NULL;
    free_if_idle(work->data);
}

static void tick(uv_timer_t *timer)
{
    struct write_behind *behind = timer->data;
    if (working == NULL && uv_queue_work(timer->loop, &behind->work, round_work, round_ended) == 0)
        working = behind;
    if (behind->pause_ms < PAUSE_MS_MAX)
        behind->pause_ms += behind->pause_ms / PAUSE_GROWTH;
    uv_timer_start(timer, tick, behind->pause_ms, 0);
}

static void add_folders(struct write_behind *behind, const struct scratch *table)
{
    /* A pooled table still has the parts of its earlier writes. */
    const int64_t seen_ns = clock_wall_ms() * 1'000'000;
    for (size_t i = 0; i < table->n_paths; i++) {
        if (table->paths[i] == NULL)
            continue;
        behind->folders = mem_grow(behind->folders, behind->n_folders, sizeof *behind->folders);
        behind->folders[behind->n_folders++] =
            (struct folder){mem_strdup(table->paths[i]), seen_ns};
    }
}

struct write_behind *write_behind_start(const struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    const struct write_inbox *inbox = write->inbox;
    const struct scratch *tables = inbox && inbox->is_full ? inbox->table : write->scratch;
    if (tables == NULL || write->replaying || !coord->config->fsync)
        return NULL;
    struct write_behind *behind = mem_alloc(sizeof *behind);
    for (size_t i = 0; i < n_filled(write); i++)
        if (write->graph->tables[i].route == NULL) /* an outbox is read, and never staged */
            add_folders(behind, &tables[i]);
    behind->timer.data = behind->work.data = behind;
    behind->pause_ms = PAUSE_MS_MIN;
    uv_timer_init(coord->loop, &behind->timer);
    uv_timer_start(&behind->timer, tick, behind->pause_ms, 0);
    return behind;
}

static void closed(uv_handle_t *timer)
{
    struct write_behind *behind = timer->data;
    behind->is_closed = true;
    free_if_idle(behind);
}

void write_behind_end(struct write_behind *behind)
{
    if (behind)
        uv_close((uv_handle_t *)&behind->timer, closed);
}
