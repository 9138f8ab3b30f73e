/* SPDX-License-Identifier: Apache-2.0
 *
 * What has become of a marked part (staging/part_mark.h) in a replicated table: the evidence on which
 * its staged files may be deleted.
 *
 * When ClickHouse finds a part on no replica, it registers an empty one under the same name, and raises
 * the table's lost_part_count. It then drops or merges that part like any other. So whatever is found
 * by a part's name proves something only if the caller sees afterwards that no part was lost. And a
 * name means nothing in a table that was restored in ZooKeeper, whose block numbers start over.
 *
 * Threads: the loop's. Errors as in ch_http.h. Callback arguments are valid during the call.
 */
#ifndef CHXA_OP_COPIES_REPLICA_PROOF_H
#define CHXA_OP_COPIES_REPLICA_PROOF_H

#include "tables/replica.h"

#include <jansson.h>

enum replica_proof {
    PROOF_NONE,
    PROOF_ITSELF,  /* it is active on this replica, and registered in ZooKeeper */
    PROOF_DELETED, /* somebody has dropped or replaced its whole partition since */
    /* These two count only if no part was lost. */
    PROOF_MERGED,  /* an active, registered part of this replica covers its name */
    PROOF_DROPPED, /* a part that covered it was dropped: by hand, or when it had no rows left */
    /* If a part was lost, these two say that it was this one. */
    PROOF_REMOVED,  /* a part with just its name was dropped */
    PROOF_REPLACED, /* a replica has registered other files under its name */
};

/* Pure. True if the part's staged files are no longer needed. losses: a part may have been lost. */
bool replica_proof_holds(enum replica_proof proof, bool losses);
/* Pure. True if an empty part has taken its place. */
bool replica_proof_is_loss(enum replica_proof proof, bool losses);

/* The parts of some partitions. */
struct replica_parts_seen;

typedef void replica_proof_cb(void *arg, int code, struct error *error,
                              const struct replica_parts_seen *seen);
/* Loads what the replicas know of the parts in some partitions. partitions: their ids, as the keys
 * of an object. Without `thorough`, only this replica's active parts are read, which can show
 * PROOF_ITSELF and PROOF_MERGED. That is not enough after a loss. The replica must live until
 * done. */
void replica_proof_load(struct ch_client *client, const struct replica *replica, json_t *partitions,
                        bool thorough, replica_proof_cb *done, void *arg);

/* Returns what has become of the part with this hash. `name` is its name in the table
 * (replica_trace), or "". Pure. */
enum replica_proof replica_proof_of(const struct replica_parts_seen *seen, const char *hash,
                                    const char *name);
/* Pure. True if some table of this server may still have to get parts by a MOVE or REPLACE PARTITION.
 * The rows of a dropped part may be among them. Known only with `thorough`. */
bool replica_proof_awaits_moves(const struct replica_parts_seen *seen);
/* Pure. The zxid of the last UPDATE or DELETE that has made a patch part, and so no mutation; or 0.
 * Known only with `thorough`. */
uint64_t replica_proof_patched(const struct replica_parts_seen *seen);
/* True if this replica covers all merged or mutated parts that the replica `source` has in the
 * partition, and there is one. This is for a part that `source` has published, and whose name
 * ZooKeeper has forgotten: its rows are then in one of those. Pure. */
bool replica_proof_matches(const struct replica_parts_seen *seen, const char *source,
                           const char *partition_id);

#endif
