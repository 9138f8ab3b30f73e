/* SPDX-License-Identifier: Apache-2.0
 *
 * A file in <root>/chxa/sessions says that a session is bound to a transaction. Its name is
 * the session's key, a SHA-256 in hex. Format 2 has these lines:
 *
 *   format 2
 *   <xid> <created_ms>      empty: the session's BEGIN has not succeeded
 *   <user>
 *   <address>               of a native connection; else empty
 *
 * Format 1 lacks the last two, and an empty second one.
 *
 * The name alone binds the session. So a file is written in place, and one that a crash has cut
 * short stands for a BEGIN that was never answered.
 *
 * Threads: any worker, one at a time for each key; everything blocks. Errors: IO_FAILED.
 */
#ifndef CHXA_STAGING_SESSION_MARKER_H
#define CHXA_STAGING_SESSION_MARKER_H

#include "base/error.h"
#include "base/hash.h"
#include "proto/text.h"

#define STAGING_SESSIONS      "sessions"
#define SESSION_MARKER_FORMAT 2

struct session_marker {
    const char *root; /* borrowed */
    char key[HASH_HEX_BYTES + 1];
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "": none */
    int64_t created_ms;               /* of the transaction: an xid can be used again */
    char *user, *address;             /* or NULL; only a list owns them */
    /* Only when it is read: */
    bool is_newer; /* its format is; the xid is then unknown */
};

struct session_markers {
    struct session_marker *items;
    size_t n_items;
};

int session_marker_put(const struct session_marker *marker, bool durable, struct error *error);
/* Removes the marker's file. A missing file is fine. */
int session_marker_remove(const struct session_marker *marker, bool durable, struct error *error);
/* Replaces *markers with those of all roots. */
int session_markers_read(char *const *roots, size_t n_roots, struct session_markers *markers,
                         struct error *error);
void session_markers_clear(struct session_markers *markers);

#endif
