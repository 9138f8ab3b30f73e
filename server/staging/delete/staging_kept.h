/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the parts that a large DELETE has found, so that its commit can still read them after merges
 * (op/write/delete/sight.h). They are hard links in the transaction's folder, and go with that.
 *
 *   kept-<the DELETE's number>/<part name>/
 *
 * Threads: any worker.
 */
#ifndef CHXA_STAGING_DELETE_STAGING_KEPT_H
#define CHXA_STAGING_DELETE_STAGING_KEPT_H

#include <jansson.h>
#include <stdint.h>

struct kept_parts {
    const char *root, *xid;
    uint64_t number;
};

/* parts: [[name, …], …] in the folder `table_path`. Returns false, and keeps none, if one is gone or
 * cannot be linked. Blocks. */
bool staged_keep(const struct kept_parts *kept, const char *table_path, const json_t *parts,
                 bool durable);
/* Removes all that the folder `name` of a staging area has kept, as far as it can. Blocks. */
void staged_kept_drop(int area, const char *name);
/* Returns their folder; malloc'd. Pure. */
char *staged_kept_path(const struct kept_parts *kept);

#endif
