/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives a transaction whose owner cannot. While the owner has no lock, any node may do that, and
 * each of its changes proves that the lock is free (store_abandon). An owner that cannot attach its
 * parts stands in for itself, with ordinary changes. See copies.h.
 *
 *   the record is                              the stand-in
 *   Initialized, Prepared or Aborting,         records Aborted. With copies, any request for an
 *   on a rollback                              Initialized one does that
 *   Prepared, on a commit                      asks the copy and the branches; records Committing,
 *                                              and picks the copy. If a table has changed, it
 *                                              records that the commit is blocked
 *   Committing                                 waits for the copy and the branches; picks the copy
 *                                              if that says so; records Committed. It passes the
 *                                              waiver of a quorum on to them
 *
 * It cannot commit parts that have no copy. For a branch it only obeys the root, and a copy it only
 * releases. It needs no files and keeps no state: the record's version orders rivals.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COPIES_STAND_IN_H
#define CHXA_OP_COPIES_STAND_IN_H

#include "op/txn/txn.h"

/* True if the owner has no lock, and a stand-in may have an answer to that request. */
bool stand_in_is_due(const struct coord *coord, const struct chxa_record *record,
                     enum txn_event event);

struct stand_in_request {
    const char *xid;
    enum txn_event event;         /* TXN_FINISH: only continue what was asked for earlier */
    struct access_caller *caller; /* who may end it; or NULL */
    const char *reason;           /* or NULL */
    const char *waiver;           /* an operator's reason for waiving the quorum; or NULL */
    uint64_t quorum;              /* or 0 */
    uint64_t wait_ms;             /* counts only once the commit is decided */
    bool gives_up;                /* roll back an Initialized one, also without copies */
};

/* Carries out the request in the owner's place, and replies as the owner would. NOT_OWNER: only the
 * owner can do it. */
void stand_in(struct coord *coord, const struct stand_in_request *request, coord_cb *done,
              void *arg);

#endif
