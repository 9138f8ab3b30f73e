/* SPDX-License-Identifier: Apache-2.0
 *
 * What we remember of a session, to notice that ClickHouse has lost it. Pure.
 *
 *   EMPTY ──SET, USE──> CHANGED <──> FILLED
 *                        ^   └──gone───┴──> LOST ──a write is refused──> TOLD
 *                        └────────────────────SET, USE────────────────────┘
 *
 * A look leads to EMPTY or FILLED. After a loss, it must find what the last look found.
 */
#ifndef CHXA_CALLERS_SESSION_MEMORY_H
#define CHXA_CALLERS_SESSION_MEMORY_H

#include "base/hash.h"

#include <stdbool.h>

/* What a statement may do to its session. */
enum session_effect {
    SESSION_KEEPS,
    SESSION_MAY_CHANGE, /* such as the DROP of a temporary table */
    SESSION_SETS,       /* SET or USE */
};

/* Start with it zeroed. */
struct session_memory {
    enum { MEMORY_EMPTY, MEMORY_CHANGED, MEMORY_FILLED, MEMORY_LOST, MEMORY_TOLD } state;
    char digest[HASH_HEX_BYTES + 1]; /* of the last look, unless a SET or USE has followed */
};

/* True if the session must still be there. */
bool session_memory_expects(const struct session_memory *memory);
/* Notes that a statement with this effect has succeeded in the session. */
void session_memory_passed(struct session_memory *memory, enum session_effect effect);
/* Notes that ClickHouse does not know the session. */
void session_memory_gone(struct session_memory *memory);
/* Takes the digest of a look. Returns false if the write must be refused. */
bool session_memory_looked(struct session_memory *memory, const char *digest);

#endif
