/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether this node's replica has the rows of staged parts that another node, the source,
 * was to attach. A copy asks that about its holder's owner. So does an owner about its picked copy,
 * before it deletes its own parts.
 *
 * A part is covered, and its files may then be deleted, only on one of these proofs
 * (op/copies/replica_proof.h):
 *   - An active part of this replica, registered in ZooKeeper, has its hash.
 *   - Such a part covers its name, and ClickHouse has lost no part of the table since the prepare. If
 *     ZooKeeper has forgotten the name, such parts must cover all that the source has merged.
 *   - The table's log shows that its rows were deleted on purpose, the source's replica still exists,
 *     and no table of this server waits for parts that were moved into it.
 * All that a proof rests on was seen while the table, this replica and lost_part_count stayed the
 * same. An inactive part proves nothing: ClickHouse may have refused it. An empty queue only shows that
 * waiting is of no use. The part is then attached anew if an empty one has taken its place. It waits
 * for a person otherwise, and also where its new block number could change the table's rows: after a
 * mutation, which would not apply to it, and in an engine that goes by the order of the parts. There,
 * no look for later parts would do, because an INSERT can come before the ATTACH.
 *
 * While the source cannot serve a fetch, the parts are offered: clones wait in detached/, and
 * ClickHouse takes those that were published. That cannot double a row. But a replica that takes an
 * offer after a RENAME COLUMN has defaults in that column, so offers are not the usual way, and end
 * when the table no longer fits.
 *
 * Threads: the loop's. A callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COPIES_COVER_H
#define CHXA_OP_COPIES_COVER_H

#include "op/txn/txn.h"

enum cover_verdict {
    COVER_WAITS,   /* for the holder, the source or ClickHouse */
    COVER_STUCK,   /* for an operator */
    COVER_DROPPED, /* the rest is not published, and the source's replica is gone: pick the copy */
    COVER_READY,   /* this node is to attach the rest. The journal has the others as done */
    COVER_WHOLE,   /* the journal has all parts as done */
    COVER_USELESS, /* the rest of the files is gone */
    COVER_LOST,    /* the tables may lack the rest, and nobody may attach it: set it aside */
};

/* True if the holder's record shows that all its parts were published. */
bool cover_is_published(const struct chxa_record *holder);

struct cover;

/* Returns a new cover, with a copy of what it needs of the transaction. may_have_offers: an earlier
 * process may have made some. */
struct cover *cover_new(const struct txn *txn, bool may_have_offers);
/* Frees the cover. No pass may be running. NULL is fine. */
void cover_free(struct cover *cover);

/* reason: NULL if there is nothing to say; valid during the call. From COVER_READY on, no offer is
 * left. */
typedef void cover_cb(void *arg, enum cover_verdict verdict, const char *reason);

/* Makes a pass, or repeats the last verdict if none is due. holder: as the store has just shown it;
 * valid until done. asked: somebody waits for the result. */
void cover_pass(struct cover *cover, const struct chxa_record *holder, bool asked, cover_cb *done,
                void *arg);
/* Removes the offers. The verdict is COVER_USELESS, or COVER_WAITS after a failure. */
void cover_withdraw(struct cover *cover, cover_cb *done, void *arg);

#endif
