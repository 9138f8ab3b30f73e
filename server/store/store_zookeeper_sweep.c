/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes znodes that no longer mean anything, in the background. Nobody waits for it, and a
 * failure only leaves them: a record's children go with the record, and the next list of done/ finds
 * the rest again.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"
#include "proto/advice.h"

#include <stdlib.h>
#include <string.h>

#define DELETES_MAX 500 /* in one multi */

void zk_sweep_one(struct zk_store *zk, char *path)
{
    struct zk_multi *multi = zk_multi_new();
    zk_multi_delete(multi, path, -1);
    zk_call_multi(zk_call_new(zk, NULL, NULL), multi);
}

void zk_sweep_load(struct zk_store *zk, const char *sink)
{
    if (sink && store_has_prefix(sink, ADVICE_LOAD_PREFIX))
        zk_sweep_one(zk, zk_path(zk, "by-sink", sink));
}

/* True if the record still needs this child. Today's pieces are p-<i>; those of 8f42924 have more
 * dashes. */
static bool is_needed(const char *child, bool has_pieces)
{
    return strcmp(child, ZK_WRITES) == 0 ||
           (has_pieces && strncmp(child, "p-", 2) == 0 && strchr(child + 2, '-') == NULL);
}

static void children_got(struct zk_call *call, bool has_pieces)
{
    struct zk_multi *multi = NULL;
    for (size_t i = 0; i < call->n_names; i++) {
        if (is_needed(call->names[i], has_pieces))
            continue;
        if (multi == NULL) {
            multi = zk_multi_new();
            zk_multi_check(multi, mem_strdup(call->path), (int32_t)call->index);
        }
        zk_multi_delete(multi, mem_printf("%s/%s", call->path, call->names[i]), -1);
        if (multi->n_ops > DELETES_MAX) {
            zk_call_multi(zk_call_new(call->zk, NULL, NULL), multi);
            multi = NULL;
        }
    }
    if (multi)
        zk_call_multi(zk_call_new(call->zk, NULL, NULL), multi);
}

static void got_beside_pieces(struct zk_call *call)
{
    children_got(call, true);
}

static void got_without_pieces(struct zk_call *call)
{
    children_got(call, false);
}

void zk_sweep(struct zk_store *zk, const char *xid, int32_t version, bool has_pieces)
{
    struct zk_call *call =
        zk_call_new(zk, NULL, has_pieces ? got_beside_pieces : got_without_pieces);
    call->path = zk_path_txn(zk, xid);
    call->index = (size_t)version;
    zk_call_children(call, mem_strdup(call->path));
}
