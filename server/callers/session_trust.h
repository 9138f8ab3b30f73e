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
 * The first two INSERTs for each table and format always query the session. Only later ones reuse
 * the result.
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

/* Resets the state for a new transaction. */
void session_trust_begin(struct session_trust *trust);
/* Counts an INSERT. Returns true if enough with the same table and format came before, so that it
 * may reuse the last look. */
bool session_trust_repeats(struct session_trust *trust, const struct insert_head *head);
/* Notes that an INSERT has relied on the last look, so that the next must find the same. */
void session_trust_rely(struct session_trust *trust);
/* Compares a look's answer with the last, and sets TRUST_BROKEN if an INSERT has relied on a
 * different one. The answer for a session that ClickHouse has lost proves no change. */
void session_trust_looked(struct session_trust *trust, const struct buf *answer, bool is_lost);

#endif
