/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether the rows of a committed transaction are still there. If they are gone, an INSERT with its
 * query id, its name or its claims is a new run, and no repeat.
 *
 * Only proof makes them gone: the trace of a drop, or a scan that finds none of them. Rows that this
 * node's server cannot see are judged by a node that sees them (kept_rows_nodes.c).
 *
 * A question about claims has `only`. Its INSERT is dropped without being told apart by a name, so:
 *
 *   - Rows do not count against a new run in a table that has forgotten them (remembered.h).
 *   - They count as kept only on proof, and only if a table is known to remember them.
 *   - A replica that lacks them is waited for.
 *
 * The replay of a named load, whose record has `attached`, gets the same check. A new run then
 * fails and stores nothing, and its user is told to load again. So some things differ:
 *
 *   - One table that has lost all the load's rows is enough, whatever its views have kept.
 *   - Rows that a TTL may have removed count as kept. So do those that no running node can see.
 *   - Parts that are gone prove nothing, because an overwrite or a copy of the table has their rows in
 *     other parts. If there are such parts, the rows are compared, as after a DELETE.
 *   - If the same bytes have made other rows, the columns without a default are compared.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_KEPT_ROWS_H
#define CHXA_OP_DEDUP_KEPT_ROWS_H

#include "op/dedup/remembered.h"

/* The meta for the begin of a transaction that may be judged later. */
extern const char kept_rows_meta[];

enum kept_rows_verdict {
    KEPT_ALL,      /* the earlier rows count as kept */
    KEPT_NONE,     /* all of them are gone */
    KEPT_SOME,     /* some of the rows are gone, or may be after a DELETE, and others may be left */
    KEPT_UNSTAGED, /* after a DELETE, only the rows can tell: stage them, and ask again */
    KEPT_UNSEEN,   /* only from kept_rows_check_run: this server lacks one of the tables */
    KEPT_ABSENT,   /* the same: the root or branch has none of the rows that `only` is about */
    KEPT_N_VERDICTS
};

struct kept_rows_question {
    const struct chxa_record *record; /* committed, with its writes */
    json_t *note;        /* of a token of an older release; NULL: the record may have one */
    const char *repeat;  /* or NULL: the open transaction of an equal INSERT; lives until done */
    bool has_same_bytes; /* with a load's repeat: its client has compared the writes */
    /* Or NULL. A selection as in filled_tables.h, with these further members:
     *   ours            a set: the writes and shares of `repeat` that have the equal rows; missing: all
     *   has_same_data   only defaults can make those rows differ
     *   is_one          it is one INSERT, so ClickHouse would drop a part of it if it remembers any
     *   is_local        its rows went to no shard */
    json_t *only;
    struct remembered *remembered; /* or NULL; what is known already; lives until done */
};
/* After an error, a later try may succeed. */
typedef void kept_rows_cb(void *arg, int code, struct error *error, enum kept_rows_verdict verdict);
/* Judges a root and all its branches. The question is copied, except for `repeat`. */
void kept_rows_judge(struct coord *coord, const struct kept_rows_question *question,
                     kept_rows_cb *done, void *arg);

/* Prepares to judge one root or branch, without asking other nodes. It copies what it needs of the
 * record, so the check can be run later. */
struct kept_rows_check *kept_rows_check_new(struct coord *coord,
                                            const struct kept_rows_question *question);
/* Runs the check, and frees it. */
void kept_rows_check_run(struct coord *coord, struct kept_rows_check *check, kept_rows_cb *done,
                         void *arg);

/* True if the note of `committed` shows that `staged` has the same rows. Its views count only if its
 * own table keeps no rows. False for rows on other shards, which no note has. */
bool kept_rows_has_rows(const struct chxa_record *committed, const struct chxa_record *staged);

/* Returns the word with which nodes send a verdict. */
const char *kept_rows_verdict_name(enum kept_rows_verdict verdict);
/* Combines the verdicts on several tables or branches into one. */
enum kept_rows_verdict kept_rows_sum(const bool seen[KEPT_N_VERDICTS]);

/* Sets and returns BUSY, with a message that there is no verdict yet. */
int kept_rows_wait(const char *cause, struct error *error);
/* Sets and returns WRITE_ID_REUSED, the error for KEPT_SOME. xid: the earlier transaction. */
int kept_rows_refuse_id(const char *xid, struct error *error);

#endif
