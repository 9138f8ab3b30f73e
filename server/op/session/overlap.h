/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether ClickHouse would drop some of the parts that an implicit transaction has staged,
 * although no equal batch came through us before (once.h).
 *
 *   the INSERT has   we look at
 *   no token         the block ids of its table (block_ids.h), and then for twins (twins.h)
 *   a token          the same
 *
 * If its table does not deduplicate, its views may. Without a token, ClickHouse knows their parts by
 * the block as it was sent, so there we can only look for twins that came through us.
 *
 * Each node that has a branch looks at its own shard (overlap_nodes.c).
 *
 * Threads: the loop's. The callback may be called at once.
 */
#ifndef CHXA_OP_SESSION_OVERLAP_H
#define CHXA_OP_SESSION_OVERLAP_H

#include "op/coord.h"

enum overlap {
    OVERLAP_NONE,
    OVERLAP_ALL,    /* a direct INSERT has left all parts of one table, with all their rows */
    OVERLAP_SOME,   /* … or only some */
    OVERLAP_TWIN,   /* another INSERT has left an equal part */
    OVERLAP_ITSELF, /* two of the staged parts are equal */
    OVERLAP_N_KINDS
};

/* The texts live until done. */
struct overlap_question {
    const char *xid;   /* the open root or branch that this process has staged the parts in */
    const char *token; /* or NULL */
    bool is_async;     /* as in dedup_scope_cb */
    bool with_views;   /* DEDUP_VIEWS_TOO */
    const char *sent;  /* a hash of its statement and data; NULL: not known */
};

/* An error is worth a retry. */
typedef void overlap_cb(void *arg, int code, const struct error *error, enum overlap found);
/* xid is a root's. The question is copied. */
void overlap_find(struct coord *coord, const struct overlap_question *question, overlap_cb *done,
                  void *arg);
/* The same without asking other nodes. */
void overlap_find_here(struct coord *coord, const struct overlap_question *question,
                       overlap_cb *done, void *arg);
/* Answers the request of a root's node. The body lives until done. */
void overlap_answer(struct coord *coord, const char *xid, const json_t *body, overlap_cb *done,
                    void *arg);
const char *overlap_name(enum overlap found);

#endif
