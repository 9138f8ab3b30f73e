/* SPDX-License-Identifier: Apache-2.0
 *
 * insert_deduplication_token in an implicit transaction.
 *
 * The token names the transaction, "token:<hash>", so a repeat is a replay. Where ClickHouse would have
 * forgotten the token (op/dedup/dedup.h), we forget that transaction. Where nothing tells, the repeat
 * is refused. The note is the meta of an empty transaction, "token:<hash>:<created_ms>".
 *
 * Each shard of a replicated table has its own window. The first one to get a token has that name, as
 * in 0.3.0. The others take a *second name*, whose hash includes their ZooKeeper path.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_IMPLICIT_TOKEN_H
#define CHXA_OP_DEDUP_IMPLICIT_TOKEN_H

#include "op/dedup/dedup.h"

#define IMPLICIT_TOKEN_PREFIX "token:"
/* The write id in a token's transaction. */
#define IMPLICIT_TOKEN_WRITE "token"

/* For an INSERT that differs from the one that had its token. Argument: the xid. */
#define IMPLICIT_TOKEN_REUSED                                                                      \
    "another INSERT had this " INSERT_TOKEN                                                        \
    " (transaction %s); nothing of this one was inserted: give each INSERT a token of its own"

/* The caller owns it, and starts with it zeroed. */
struct implicit_token {
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "": the INSERT is not deduplicated */
    char *meta;                       /* for the begin, or NULL; the caller frees it */
    bool drops_any;                   /* ClickHouse would drop this INSERT, whatever its rows */
    uint64_t n_views;                 /* of its table */
};

/* Looks up the transaction that the INSERT's token names, and fills *ret_token. Returns true,
 * without calling done, if the INSERT has no token. Otherwise done is called, maybe at once, and
 * the arguments must live until then. query_xid: the transaction that the query id names, or NULL.
 * database: the current one, or NULL.
 * WRITE_ID_REUSED: it is a repeat, and we cannot tell whether ClickHouse would drop it. */
bool implicit_token_find(struct coord *coord, const struct dedup_insert *insert,
                         const char *database, const char *query_xid,
                         struct implicit_token *ret_token, access_cb *done, void *arg);

/* Writes and returns the id of the empty transaction whose meta holds the record's note. */
const char *implicit_token_note_xid(const struct chxa_record *record,
                                    char xid[CHXA_XID_BYTES_MAX + 1]);

/* Makes the note for a transaction that has just been committed. A failure is only logged. */
void implicit_token_note(struct coord *coord, struct access_caller *caller,
                         const struct implicit_token *token, const struct chxa_record *record,
                         void (*done)(void *arg), void *arg);

#endif
