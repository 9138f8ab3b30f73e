/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes reads current, and lost changes final.
 *
 * A server may lag behind its leader. So a read that must be current waits here, until a sync that
 * was sent after it came has succeeded. One sync runs at a time, and serves all who waited for it.
 *
 * ClickHouse Keeper may fail a change that is still on its way to the leader. It could then be made
 * after a read has shown that it was not. So every change checks the version of our barrier, the
 * znode open/<node>. After a lost change we raise that version, before any further change or current
 * read. The raise also does the work of a sync. We never read the version: a change that has the
 * wrong one is refused, and is sent again after a raise.
 *
 * While Keeper lacks memory, a raise is also the change that finds out when that is over.
 */
#include "store/store_zookeeper.h"

#define FULL_RETRY_MS 1000U

static void sync_send(struct zk_store *zk, bool raises);

char *zk_path_barrier(const struct zk_store *zk)
{
    return zk_path(zk, "open", zk->base.config->node);
}

bool zk_sync_is_sure(const struct zk_store *zk)
{
    return !zk->sync.must_raise && zk->sync.running != ZK_SYNC_RAISE;
}

void zk_sync_start(struct zk_store *zk)
{
    const struct zk_sync *sync = &zk->sync;
    bool is_wanted = !TAILQ_EMPTY(&sync->waiting) || !TAILQ_EMPTY(&sync->served) ||
                     (sync->must_raise && !TAILQ_EMPTY(&zk->changes));
    if (is_wanted && sync->running == ZK_SYNC_NONE)
        sync_send(zk, sync->must_raise);
}

/* Empties a queue of waiting calls, passing each to `send`. */
static void release(struct zk_calls *calls, void (*send)(struct zk_call *call))
{
    struct zk_call *call = NULL;
    while ((call = TAILQ_FIRST(calls)) != NULL) {
        TAILQ_REMOVE(calls, call, wait_link);
        send(call);
    }
}

/* Stores the barrier's new version, and reports if Keeper has memory again. If a necessary raise
 * has failed, fails the waiting changes as unsent. */
static void barrier_raised(struct zk_store *zk, const struct zk_call *call)
{
    struct zk_sync *sync = &zk->sync;
    if (call->rc != ZOK) {
        sync->must_raise = sync->must_raise || sync->had_to_raise;
        if (sync->must_raise)
            release(&zk->changes, zk_call_unsent);
        return;
    }
    sync->barrier = call->version;
    if (uv_is_active((uv_handle_t *)&sync->full_timer) && zk->base.ready)
        store_emit(&zk->base, STORE_WORKS, zk->lock_epoch, zk->hosts);
    uv_timer_stop(&sync->full_timer);
}

/* Sends or fails the reads that waited for this sync, then the waiting changes, and starts the next
 * sync if one is needed. */
static void sync_done(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    struct zk_sync *sync = &zk->sync;
    if (sync->running == ZK_SYNC_RAISE)
        barrier_raised(zk, call);
    sync->running = ZK_SYNC_NONE;
    if (call->rc != ZOK)
        release(&sync->served, zk_call_unsent);
    else if (!sync->must_raise) /* else a change in front of the sync was lost */
        release(&sync->served, zk_call_read);
    zk_changes_flush(zk);
    zk_sync_start(zk);
}

/* Sends a sync, or a raise of the barrier, on behalf of all reads that are waiting now. */
static void sync_send(struct zk_store *zk, bool raises)
{
    struct zk_sync *sync = &zk->sync;
    struct zk_call *call = zk_call_new(zk, NULL, sync_done);
    call->is_shared = true;
    TAILQ_CONCAT(&sync->served, &sync->waiting, wait_link);
    sync->running = raises ? ZK_SYNC_RAISE : ZK_SYNC_PLAIN;
    sync->had_to_raise = sync->must_raise;
    sync->must_raise = false;
    if (raises) {
        zk_call_create(zk_call_new(zk, NULL, NULL), zk_path_barrier(zk), ""); /* if it is missing */
        zk_call_touch(call, zk_path_barrier(zk));
    } else {
        zk_call_sync(call);
    }
}

/* ---- Keeper's memory ---- */

/* Tries a raise, to find out whether Keeper accepts changes again. */
static void full_retry(uv_timer_t *timer)
{
    struct zk_store *zk = timer->data;
    if (zk->base.ready && zk->sync.running == ZK_SYNC_NONE)
        sync_send(zk, true);
}

void zk_sync_note_full(struct zk_store *zk)
{
    if (!zk->base.ready)
        return;
    if (!uv_is_active((uv_handle_t *)&zk->sync.full_timer))
        uv_timer_start(&zk->sync.full_timer, full_retry, FULL_RETRY_MS, FULL_RETRY_MS);
    store_emit(&zk->base, STORE_STUCK, zk->lock_epoch, ZK_FULL_TEXT);
}
