/* SPDX-License-Identifier: Apache-2.0
 *
 * See roots.h. The owner file is written before any row is staged, so a crash leaves at most that
 * file, which means nothing on an otherwise empty disk.
 */
#include "op/txn/roots.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/upward.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS 10u

/* A disk that is being locked. It has copies, because the store may change meanwhile. */
struct root_claim {
    char *root;
    char *identity;
    char *store_id;
    uint64_t epoch;
    int fd;
    bool has_content;
};

static bool is_listed(const struct coord *coord, const char *root)
{
    for (size_t i = 0; i < coord->n_roots; i++)
        if (strcmp(coord->roots[i], root) == 0)
            return true;
    return false;
}

void roots_add(struct coord *coord, const char *root)
{
    if (coord->n_roots == COORD_ROOTS_MAX || is_listed(coord, root))
        return;
    coord->roots[coord->n_roots] = mem_strdup(root);
    coord->n_roots++;
}

/* Locks the disk, checks whether it has anything staged, and writes its owner file. Runs on a
 * worker thread. */
static void claim_work(struct op *op)
{
    struct root_claim *claim = op->coord->claim;
    const struct staging_owner owner = {claim->identity, claim->epoch, claim->store_id,
                                        op->coord->config->store};
    struct staging_history outdated = {0}; /* the disk may have missed many starts */
    op->work_code = staging_lock(claim->root, &owner, &claim->fd, &outdated, &op->work_error);
    if (op->work_code == 0)
        op->work_code = staging_has_content(claim->root, &claim->has_content, &op->work_error);
    if (op->work_code == 0)
        op->work_code = staging_lock_note(claim->fd, &owner, &op->work_error);
}

static bool is_recovered(const struct coord *coord)
{
    return coord->recovered && coord->recovery == NULL;
}

/* Adds the locked disk to the node's list, unless a recovery has come between, and runs the step
 * again. A disk has content if it was out of reach at the start. Recovery must then judge its
 * folders. */
static void claimed(struct op *op)
{
    struct coord *coord = op->coord;
    struct root_claim *claim = coord->claim;
    coord->claim = NULL;
    if (op->work_code == 0 && is_recovered(coord) && claim->epoch == coord->noted_epoch) {
        log_info("disk locked for its first rows", "path=\"%s\"", claim->root);
        coord->locks[coord->n_locks++] = claim->fd;
        roots_add(coord, claim->root);
        if (claim->has_content)
            recover_again(coord);
    } else if (claim->fd >= 0) {
        close(claim->fd);
    }
    free(claim->root);
    free(claim->identity);
    free(claim->store_id);
    free(claim);
    if (op->work_code)
        op_worked(op);
    else
        op_retry(op, NULL, 0);
}

/* Starts locking a disk on a worker thread. */
static void claim_start(struct op *op, const char *root)
{
    struct coord *coord = op->coord;
    coord->claim = mem_alloc(sizeof *coord->claim);
    *coord->claim = (struct root_claim){
        .root = mem_strdup(root),
        .identity = mem_printf("%s/%s", coord->config->cluster, coord->config->node),
        .store_id = mem_strdup(store_id(coord->store)),
        .epoch = coord->noted_epoch,
        .fd = -1,
    };
    op_blocking(op, claim_work, claimed);
}

bool roots_locking_ends_step(struct op *op, const struct ch_table *table)
{
    struct coord *coord = op->coord;
    for (size_t i = 0; i < table->n_disks; i++) {
        const char *root = table->disks[i].root;
        if (is_listed(coord, root))
            continue;
        if (coord->claim || !is_recovered(coord))
            op_retry(op, NULL, POLL_MS);
        else if (coord->n_roots == COORD_ROOTS_MAX)
            op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                    "rows for %s.%s cannot be staged: chxad uses %u disks already", table->database,
                    table->table, COORD_ROOTS_MAX);
        else
            claim_start(op, root);
        return true;
    }
    return false;
}
