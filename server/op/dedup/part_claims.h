/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which transaction has brought a part into a table that deduplicates. ClickHouse keeps no
 * block id of an attached part's values, and system.parts forgets the part after its merge.
 *
 * A part's *claim* is an empty transaction of the node's own, "part:<hash>", whose meta names that
 * transaction. It is made before the commit, and counts only if the commit has followed.
 *
 * Threads: the loop's. A callback may be called at once. An error is worth a retry.
 */
#ifndef CHXA_OP_DEDUP_PART_CLAIMS_H
#define CHXA_OP_DEDUP_PART_CLAIMS_H

#include "base/hash.h"
#include "op/coord.h"
#include "tables/table_window.h"

/* A name of the table's window that stays the same after a RENAME, and at another replica. */
void part_claims_window_name(const struct coord *coord, const struct table_window *window,
                             const char *database, const char *table,
                             char ret_name[HASH_HEX_BYTES + 1]);

/* What the claim of an equal part tells. */
struct part_claimed {
    bool is_undecided; /* its transaction; then nothing else is set */
    bool is_ours;      /* this node has committed it */
    uint64_t block;    /* not below its own; INT64_MAX: unknown */
    uint64_t written_s;
};

struct part_claims;
/* own: the open transaction. keys: "<plain hash> <partition id>" of its parts, as keys; borrowed.
 * of_token: the claims of a transaction with the xid of its root do not count. */
struct part_claims *part_claims_new(struct coord *coord, const struct chxa_record *own,
                                    const char *window_name, const struct chxa_target *target,
                                    json_t *keys, bool of_token);
void part_claims_free(struct part_claims *claims);

typedef void part_claimed_cb(void *arg, const char *key, const struct part_claimed *claimed);
typedef void part_claims_cb(void *arg, int code, const struct error *error);
/* Calls `each` for the parts that another transaction has claimed, and has not rolled back. */
void part_claims_read(struct part_claims *claims, part_claimed_cb *each, part_claims_cb *done,
                      void *arg);
/* Claims all parts, in place of the claims that were read. Fails if another one has come since. */
void part_claims_take(struct part_claims *claims, part_claims_cb *done, void *arg);

#endif
