/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether ClickHouse would drop some of the parts that an implicit transaction has staged,
 * because their table knows its token, although no transaction has that token's name.
 *
 * In each table, it looks for the block ids of a direct INSERT (block_ids.h), and then for parts that
 * came with the token (equal_parts.h). If the table does not deduplicate, its views may.
 *
 * Each node that has a branch looks at its own shard (partial_repeat_nodes.c).
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_PARTIAL_REPEAT_H
#define CHXA_OP_DEDUP_PARTIAL_REPEAT_H

#include "op/coord.h"

enum partial_repeat {
    REPEAT_NONE,
    REPEAT_ALL,        /* a direct INSERT has left all parts of one table, with all their rows */
    REPEAT_SOME,       /* … or only some */
    REPEAT_EQUAL_PART, /* another INSERT has left a part with the token */
    REPEAT_N_KINDS
};

/* What it points to must live until the callback. */
struct partial_repeat_question {
    const char *xid;   /* the open root or branch that this process has staged the parts in */
    const char *token; /* NULL: nothing is found */
    bool is_async;     /* as in dedup_scope_cb */
    bool with_views;   /* DEDUP_VIEWS_TOO */
};

/* After an error, a later try may succeed. */
typedef void partial_repeat_cb(void *arg, int code, const struct error *error,
                               enum partial_repeat found);
/* Checks a root and all its branches, until it finds a repeat. */
void partial_repeat_find(struct coord *coord, const struct partial_repeat_question *question,
                         partial_repeat_cb *done, void *arg);
/* Checks one root or branch, without asking other nodes. */
void partial_repeat_find_here(struct coord *coord, const struct partial_repeat_question *question,
                              partial_repeat_cb *done, void *arg);
/* Checks a branch for the node of its root. `body` is that of the node's request. */
void partial_repeat_answer(struct coord *coord, const char *xid, const json_t *body,
                           partial_repeat_cb *done, void *arg);
/* Returns the word for a result in the response to that request. */
const char *partial_repeat_name(enum partial_repeat found);

#endif
