/* SPDX-License-Identifier: Apache-2.0
 *
 * Free space on the disks that the node may write to (coord.h). A hung disk blocks a worker thread,
 * not the loop.
 */
#include "op/txn/txn.h"

#include "base/mem.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

struct looking {
    uv_work_t work;
    struct coord_disk *disks;
    size_t n_disks;
    coord_disks_cb *done;
    void *arg;
};

static void look(uv_work_t *work)
{
    struct looking *looking = work->data;
    for (size_t i = 0; i < looking->n_disks; i++) {
        struct coord_disk *disk = &looking->disks[i];
        struct statvfs room;
        if (statvfs(disk->path, &room)) {
            disk->trouble = mem_strdup(strerror(errno));
            continue;
        }
        disk->bytes = (uint64_t)room.f_blocks * room.f_frsize;
        disk->free_bytes = (uint64_t)room.f_bavail * room.f_frsize;
    }
}

static void looked(uv_work_t *work, int status)
{
    struct looking *looking = work->data;
    (void)status;
    looking->done(looking->arg, looking->disks, looking->n_disks);
    for (size_t i = 0; i < looking->n_disks; i++) {
        free(looking->disks[i].path);
        free(looking->disks[i].trouble);
    }
    free(looking->disks);
    free(looking);
}

static void add_root(struct looking *looking, const char *root)
{
    for (size_t i = 0; i < looking->n_disks; i++)
        if (strcmp(looking->disks[i].path, root) == 0)
            return;
    looking->disks[looking->n_disks++].path = mem_strdup(root);
}

void coord_disks(struct coord *coord, coord_disks_cb *done, void *arg)
{
    static const char sqlite[] = "sqlite:";
    const char *uri = coord->config->store;
    struct looking *looking = mem_alloc(sizeof *looking);
    looking->disks =
        mem_array(coord->caps.n_policy_roots + coord->n_roots + 1, sizeof *looking->disks);
    for (size_t i = 0; i < coord->caps.n_policy_roots; i++)
        add_root(looking, coord->caps.roots[i]);
    for (size_t i = 0; i < coord->n_roots; i++)
        add_root(looking, coord->roots[i]);
    if (strncmp(uri, sqlite, sizeof sqlite - 1) == 0) {
        struct coord_disk *disk = &looking->disks[looking->n_disks++];
        disk->has_store = true;
        disk->path = mem_strdup(uri + sizeof sqlite - 1);
        char *slash = strrchr(disk->path, '/');
        if (slash)
            slash[slash == disk->path] = '\0';
        else
            mem_replace(&disk->path, ".");
    }
    looking->done = done;
    looking->arg = arg;
    looking->work.data = looking;
    uv_queue_work(coord->loop, &looking->work, look, looked);
}
