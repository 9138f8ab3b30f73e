/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which transaction has brought a token into a partition of a table that deduplicates.
 * ClickHouse keeps no such id for an attached part.
 *
 * A part's *claim* is an empty transaction of the node's own, "part:<hash>", whose meta names that
 * transaction. It is made before the commit, and counts only if the commit has followed.
 *
 * Threads: the loop's. After an error, a later try may succeed.
 */
#ifndef CHXA_OP_DEDUP_PART_CLAIMS_H
#define CHXA_OP_DEDUP_PART_CLAIMS_H

#include "base/hash.h"
#include "op/coord.h"
#include "tables/table_window.h"

/* Computes a name for the table's window that is the same after a RENAME, and at every replica. */
void part_claims_window_name(const struct coord *coord, const struct table_window *window,
                             const char *database, const char *table,
                             char ret_name[HASH_HEX_BYTES + 1]);

/* What the claim of an equal part tells. */
struct part_claimed {
    bool is_undecided;         /* its transaction may still commit; nothing else is set */
    bool is_ours;              /* this node has committed it */
    uint64_t block;            /* its block number or a higher one; INT64_MAX: unknown */
    uint64_t since_s, until_s; /* it was written between these times */
};

struct part_claims;
/* Names the claims for the parts of the open transaction `own`, without reading them yet.
 * keys: a set of "<hash> <partition id>"; borrowed. Claims made under the same root xid are
 * ignored. */
struct part_claims *part_claims_new(struct coord *coord, const struct chxa_record *own,
                                    const char *window_name, const struct chxa_target *target,
                                    json_t *keys);
void part_claims_free(struct part_claims *claims);

typedef void part_claimed_cb(void *arg, const char *key, const struct part_claimed *claimed);
typedef void part_claims_cb(void *arg, int code, const struct error *error);
/* Calls `each` for the parts that another transaction has claimed, and has not rolled back. */
void part_claims_read(struct part_claims *claims, part_claimed_cb *each, part_claims_cb *done,
                      void *arg);
/* Claims all parts, replacing the claims that were read. Fails if another INSERT has claimed one
 * since. */
void part_claims_take(struct part_claims *claims, part_claims_cb *done, void *arg);

#endif
