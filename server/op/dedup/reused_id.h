/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the retry of a committed INSERT from a new run with the same query id: the earlier rows are
 * gone. Unlike dedup.h, it does not ask whether the table deduplicates.
 *
 * Only proof makes it a new run. Where no drop and no DELETE has left a trace, it is a retry.
 * Rows that this node's server cannot see are judged by a node that sees them (reused_id_nodes.c).
 *
 * The replay of a named load, whose record has `attached`, gets the same look. A new run then fails
 * and stores nothing, and its user is told to load again. So some things differ:
 *
 *   - One table that has lost all the load's rows is enough, whatever its views have kept.
 *   - Rows that a TTL may have removed count as kept. So do those that no running node can see.
 *   - Parts that are gone prove nothing, for an overwrite or a copy of the table has their rows in
 *     other parts. If there are such parts, the rows are compared, as after a DELETE.
 *   - If the same bytes have made other rows, the columns without a default are compared.
 *
 * Threads: the loop's. The callback may be called at once.
 */
#ifndef CHXA_OP_DEDUP_REUSED_ID_H
#define CHXA_OP_DEDUP_REUSED_ID_H

#include "op/coord.h"

/* The meta for the begin of a transaction that may be judged later. */
extern const char reused_id_meta[];

enum reused_id_verdict {
    REUSED_RETRY,
    REUSED_NEW,
    REUSED_SPLIT, /* some of the rows are gone, or may be after a DELETE, and others may be left */
    REUSED_UNSTAGED, /* after a DELETE, only the rows can tell: stage them, and ask again */
    REUSED_UNSEEN,   /* only from reused_id_judge_here: this server lacks one of the tables */
    REUSED_N_VERDICTS
};

struct reused_id_question {
    const struct chxa_record *record; /* committed, with its writes */
    json_t *note;                     /* of dedup_note; NULL: its meta may have one */
    const char *repeat;  /* or NULL: the open transaction of an equal INSERT; lives until done */
    bool has_same_bytes; /* with a load's repeat: its client has compared the writes */
};
/* An error is worth a retry. */
typedef void reused_id_cb(void *arg, int code, struct error *error, enum reused_id_verdict verdict);
/* The question is copied. */
void reused_id_judge(struct coord *coord, const struct reused_id_question *question,
                     reused_id_cb *done, void *arg);

/* The same for one root or branch, without asking other nodes. */
void reused_id_judge_here(struct coord *coord, const struct reused_id_question *question,
                          reused_id_cb *done, void *arg);
const char *reused_id_verdict_name(enum reused_id_verdict verdict);
/* The verdict on all rows, from those that some of them have got. */
enum reused_id_verdict reused_id_sum(const bool seen[REUSED_N_VERDICTS]);

/* Sets BUSY. */
int reused_id_wait(const char *cause, struct error *error);
/* Sets WRITE_ID_REUSED for REUSED_SPLIT. xid: the earlier transaction. */
int reused_id_refuse(const char *xid, struct error *error);

#endif
