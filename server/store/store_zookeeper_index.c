/* SPDX-License-Identifier: Apache-2.0
 *
 * The indexes of records in ZooKeeper; store_zookeeper.h has their layout. An entry is an empty
 * znode, and comes and goes in the multi that changes its record.
 *
 * A multi cannot say "if it exists". So we send what is usually right. If an entry turns out to be
 * there or gone already, the change is sent again without it. If its folder is missing, we create
 * the folder first. A folder that is probably new is created ahead of the multi, without waiting.
 *
 * 0.1.0 kept only open/. The other two are complete once the store is upgraded (store.h),
 * but may have entries without a record, so a list always reads the record too.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static char *done_path(const struct zk_store *zk, const struct store_op *op)
{
    return mem_printf("%s/done/%08" PRIx64 "%s%s/%012" PRIx64 ":%s", zk->base_path,
                      op->finished_age_ms >> ZK_SPAN_SHIFT, op->checkpointed ? "." : "",
                      op->checkpointed ? op->owner : "", op->finished_age_ms, op->xid);
}

/* Returns the path of the record's entry in that index, malloc'd, or NULL if it has none. */
static char *entry_path(const struct zk_run *run, enum zk_index index)
{
    const struct store_op *op = run->op;
    if (index == ZK_INDEX_OPEN)
        return zk_path_open(run->zk, op->owner, op->xid);
    if (index == ZK_INDEX_SINK)
        return op->sink ? mem_printf("%s/by-sink/%s/%s", run->zk->base_path, op->sink, op->xid)
                        : NULL;
    return done_path(run->zk, op);
}

static char *folder_of(const char *path)
{
    return mem_strndup(path, (size_t)(strrchr(path, '/') - path));
}

static void make_folder_if_new(struct zk_run *run, enum zk_index index, const char *path)
{
    char *folder = folder_of(path), **last = &run->zk->done_folders[run->op->checkpointed];
    bool is_new = index == ZK_INDEX_DONE ? *last == NULL || strcmp(*last, folder) != 0
                                         : index == ZK_INDEX_SINK && run->op->sink_number == 1;
    if (index == ZK_INDEX_DONE)
        mem_replace(last, folder);
    if (is_new)
        zk_call_create(zk_call_new(run->zk, run, NULL), folder, "");
    else
        free(folder);
}

static void entry_change(struct zk_run *run, struct zk_multi *multi, enum zk_index index, bool adds)
{
    char *path = run->entries[index].is_right ? NULL : entry_path(run, index);
    run->entries[index].op = path ? multi->n_ops : 0;
    if (path && adds) {
        make_folder_if_new(run, index, path);
        zk_multi_create(multi, path, "", 0, ZOO_PERSISTENT);
    } else if (path) {
        zk_multi_delete(multi, path, -1);
    }
}

void zk_index_add(struct zk_run *run, struct zk_multi *multi)
{
    bool is_open = store_state_unfinished(run->op->state);
    if (is_open && run->op->kind == STORE_OP_CREATE)
        entry_change(run, multi, ZK_INDEX_OPEN, true);
    entry_change(run, multi, is_open ? ZK_INDEX_SINK : ZK_INDEX_DONE, true);
}

void zk_index_add_claim(struct zk_run *run, struct zk_multi *multi, const struct store_op *claim)
{
    char *path = done_path(run->zk, claim);
    make_folder_if_new(run, ZK_INDEX_DONE, path);
    zk_multi_create(multi, path, "", 0, ZOO_PERSISTENT);
}

void zk_index_drop(struct zk_run *run, struct zk_multi *multi, bool was_open)
{
    if (was_open)
        entry_change(run, multi, ZK_INDEX_OPEN, false);
    entry_change(run, multi, was_open ? ZK_INDEX_SINK : ZK_INDEX_DONE, false);
}

static void folder_made(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (call->rc != ZOK && call->rc != ZNODEEXISTS)
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    else if (!zk_run_gives_up(run))
        run->index_then(run);
}

void zk_index_make_folder(struct zk_run *run, const struct zk_call *call,
                          void (*again)(struct zk_run *run))
{
    run->index_then = again;
    zk_call_create(zk_call_new(run->zk, run, folder_made),
                   folder_of(call->multi->paths[call->failed]), "");
}

bool zk_index_refused(struct zk_run *run, const struct zk_call *call,
                      void (*again)(struct zk_run *run))
{
    size_t index = 0;
    while (index < ZK_INDEX_COUNT && run->entries[index].op != call->failed)
        index++;
    if ((call->rc != ZNONODE && call->rc != ZNODEEXISTS) || call->failed <= 0 ||
        index == ZK_INDEX_COUNT)
        return false;
    if (call->rc == ZNONODE && call->multi->ops[call->failed].type == ZOO_CREATE_OP) {
        zk_index_make_folder(run, call, again);
    } else {
        run->entries[index].is_right = true;
        again(run);
    }
    return true;
}

/* ---- reading done/ ---- */

uint64_t zk_done_folder_starts_ms(const char *folder)
{
    return strtoull(folder, NULL, 16) << ZK_SPAN_SHIFT;
}

bool zk_done_folder_is_due(const char *folder, const struct store_filter *filter)
{
    const char *owner = strchr(folder, '.');
    uint64_t starts_ms = zk_done_folder_starts_ms(folder);
    return starts_ms < filter->finished_before_age_ms &&
           starts_ms + ZK_SPAN_MS > filter->finished_since_age_ms &&
           (!filter->checkpointed || (owner && strcmp(owner + 1, filter->owner) == 0));
}

bool zk_done_folder_is_past(const struct zk_store *zk, const char *folder)
{
    return strtoull(folder, NULL, 16) < store_age_ms(&zk->base) >> ZK_SPAN_SHIFT;
}

const char *zk_done_entry_xid(const char *name, uint64_t *ret_age_ms)
{
    char *colon;
    *ret_age_ms = strtoull(name, &colon, 16);
    return *colon == ':' && chxa_xid_valid(colon + 1) ? colon + 1 : NULL;
}
