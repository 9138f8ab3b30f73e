/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the names in a large folder. ZooKeeper can only list all of them, so a list in pages would
 * otherwise cost the square of their number.
 *
 * Kept names are used again if the folder's stat shows that no child has come or gone. They never
 * outlive their session, because the store may have been restored meanwhile.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define FEW_NAMES 32U /* listing them is as cheap as asking whether they have changed */

static void folder_clear(struct zk_folder *folder)
{
    free(folder->path);
    mem_free_texts(folder->names, folder->n_names);
    *folder = (struct zk_folder){0};
}

void zk_folders_drop(struct zk_store *zk, bool all)
{
    for (size_t i = 0; i < ZK_FOLDER_KINDS; i++) {
        if (all || !zk->folders[i].was_used)
            folder_clear(&zk->folders[i]);
        zk->folders[i].was_used = false;
    }
}

size_t zk_folder_find(const struct zk_folder *folder, const char *name)
{
    size_t low = 0;
    size_t high = folder->n_names;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(folder->names[middle], name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns the folder with this path if it is kept, or else NULL. */
static const struct zk_folder *find_kept(const struct zk_run *run, const char *path)
{
    const struct zk_folder *kept = &run->zk->folders[run->folder_kind];
    return kept->path && kept->generation == run->generation && strcmp(kept->path, path) == 0
               ? kept
               : NULL;
}

static void hand_over(struct zk_run *run)
{
    struct zk_folder *kept = &run->zk->folders[run->folder_kind];
    kept->was_used = true;
    run->folder_then(run, kept);
}

static void listed(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct zk_folder *kept = &run->zk->folders[run->folder_kind];
    if (call->rc != ZOK && (call->rc != ZNONODE || run->folder_kind != ZK_FOLDER_SPAN)) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    folder_clear(kept);
    *kept = (struct zk_folder){.path = mem_strdup(call->read_path),
                               .names = call->names,
                               .n_names = call->n_names,
                               .generation = run->generation,
                               .children_zxid = call->children_zxid,
                               .children_version = call->children_version};
    call->names = NULL;
    call->n_names = 0;
    hand_over(run);
}

static void stat_got(struct zk_call *call)
{
    const struct zk_folder *kept = find_kept(call->run, call->read_path);
    if (call->rc == ZOK && kept && kept->children_zxid == call->children_zxid &&
        kept->children_version == call->children_version &&
        kept->n_names == (size_t)call->n_children)
        hand_over(call->run);
    else
        zk_call_children(zk_call_new(call->zk, call->run, listed), mem_strdup(call->read_path));
}

void zk_folder_read(struct zk_run *run, enum zk_folder_kind kind, char *path, bool resumes,
                    zk_folder_cb *then)
{
    run->folder_kind = kind;
    run->folder_then = then;
    const struct zk_folder *kept = find_kept(run, path);
    if (kept && resumes) {
        free(path);
        hand_over(run);
    } else if (kept && kept->n_names > FEW_NAMES) {
        zk_call_get(zk_call_new(run->zk, run, stat_got), path);
    } else {
        zk_call_children(zk_call_new(run->zk, run, listed), path);
    }
}
