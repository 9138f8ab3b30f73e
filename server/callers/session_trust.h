/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which INSERTs of a transaction in SQL may rely on an earlier look at their session, and
 * checks that afterwards. Pure.
 *
 * A client may also send SET or USE straight to ClickHouse, and only a look shows that. So the next
 * look must find what the earlier one found. If not, nothing tells which INSERTs came before the
 * change, and the transaction must not commit.
 *
 *   SETTLED ──an INSERT relies on a look──> OWED ──the next look differs──> BROKEN
 *      ^───────────it is the same─────────────┘
 *
 * Only a loop runs that risk: the first INSERTs of each kind get a look of their own.
 */
#ifndef CHXA_CALLERS_SESSION_TRUST_H
#define CHXA_CALLERS_SESSION_TRUST_H

#include "base/buf.h"
#include "base/hash.h"
#include "sql/insert_head.h"

#include <stdint.h>

#define SESSION_KINDS_MAX 8U

/* Start with it zeroed. */
struct session_trust {
    enum { TRUST_SETTLED, TRUST_OWED, TRUST_BROKEN } state;
    char answer[HASH_HEX_BYTES + 1]; /* the hash of the last look's */
    struct {
        uint64_t kind;
        unsigned n_inserts;
    } kinds[SESSION_KINDS_MAX]; /* the transaction's first ones */
};

/* A transaction has begun. */
void session_trust_begin(struct session_trust *trust);
/* Counts an INSERT. True if enough of its kind came before: those that spell table and format alike. */
bool session_trust_repeats(struct session_trust *trust, const struct insert_head *head);
/* An INSERT has relied on the last look. */
void session_trust_rely(struct session_trust *trust);
/* Takes the answer of a look. That of a session which ClickHouse has lost proves no change. */
void session_trust_looked(struct session_trust *trust, const struct buf *answer, bool is_lost);

#endif
