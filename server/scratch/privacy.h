/* SPDX-License-Identifier: Apache-2.0
 *
 * The row policies that close a scratch database, as the second guard of seal.h. A SELECT there fails,
 * but for the node's account, and in a user's own database also for that user.
 *
 * A database is closed before it gets a table, and a mirror's policies are dropped after its databases.
 * So a crash can only leave policies without a database, which the next start drops. Servers may
 * share their policies through ZooKeeper, so those of a mirror are named after its node.
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_PRIVACY_H
#define CHXA_SCRATCH_PRIVACY_H

#include "base/buf.h"

#include <stdbool.h>

#define PRIVACY_STATEMENTS_MAX 3

/* Begins the error that the others get. */
#define PRIVACY_REFUSAL "this is a table of chxad"

struct privacy {
    char *const *databases;
    size_t n_databases;
    const char *account;
    const char *user; /* who may read too, or NULL */
    const char *node; /* for a mirror; NULL for a database that lasts */
};

/* Appends the i-th statement that closes the databases. False: there are no more. They may be run
 * again, and open nothing meanwhile. */
bool privacy_put_close(const struct privacy *privacy, size_t i, struct buf *sql);
/* Appends the statement that drops the policies. */
void privacy_put_drop(const struct privacy *privacy, struct buf *sql);
/* Appends the SELECT of the databases that are gone, but still have policies of this node. */
void privacy_put_orphans(const char *node, struct buf *sql);

#endif
