/* SPDX-License-Identifier: Apache-2.0
 *
 * dedup/ decides whether rows repeat those of an earlier transaction. ClickHouse cannot deduplicate
 * for us, because it never sees the INSERT at its table. So we find out what it would do, and then
 * store all of the rows or none. For an implicit INSERT:
 *
 *   Does it have the query id of a committed INSERT?
 *     │   └─yes─> Are those rows still there? ──────────yes────> drop      kept_rows.h
 *     │ no          │ no                      ──────────some───> refuse
 *     ├<────────────┘
 *   Do its settings and tables deduplicate? ────────────no─────> store     dedup_scope.c
 *     │ yes
 *   Did its token, or equal rows, come through chxad?                      taken_claims.c
 *     │   └─yes─> Does the table still remember them? ──yes────> drop      dedup_judge.c
 *     │ no          │ no                              ──unsure─> refuse
 *     ├<────────────┘
 *   Has a direct INSERT left its token and rows? ───────all────> drop      block_ids.h
 *     │ no                                       ───────some───> refuse
 *   Did its token come under another table's name? ─────yes────> refuse    equal_parts.h
 *     │ no
 *   store
 *
 * To *drop* is to store nothing and report success, as ClickHouse does. To *refuse* is to store
 * nothing and say why.
 *
 * A query id or a token gives the transaction its name, so its port finds the earlier one by
 * that name. Equal rows are found by their claims (op/txn/txn_claims.h), which any other transaction
 * without an id has too. Such a one is refused instead of dropped, because the job's other statements
 * would still run twice. partial_repeat.h asks the last two questions for each table and shard.
 *
 * Several of the questions need to know whether earlier rows are still there. The evidence, with
 * the cheapest first:
 *
 *   block numbers   After a commit, we make a *note* of the highest one in each partition that got
 *                   rows (dedup_note.c). While the partition has a block up to that number, it was
 *                   not dropped. The numbers also show when the table's window has moved on. If a
 *                   crash came before the note, only the parts' age can tell.
 *   ids             A replicated table numbers each partition's blocks, but has one window. So its ids
 *                   in ZooKeeper show what INSERTs into other partitions have pushed out.
 *   parts           system.parts shows whether they were dropped, or hit by a DELETE (part_fate.h).
 *   rows            After a DELETE, we scan the table for the rows themselves (rows_left.h).
 *
 * Threads: the loop's. A callback may move its error out. No check can be cancelled. As with any
 * operation, one that is running when the node halts may never call back.
 */
#ifndef CHXA_OP_DEDUP_DEDUP_H
#define CHXA_OP_DEDUP_DEDUP_H

#include "op/coord.h"
#include "op/txn/upward.h"
#include "sql/insert_head.h"

/* An INSERT of a client. All of it is borrowed. */
struct dedup_insert {
    struct access_caller *caller;
    const struct insert_head *head;
    /* Returns the value that the statement, its request or its session gives a setting; or NULL. */
    const char *(*setting)(const void *arg, const char *name);
    const void *arg;
    const struct ch_param *settings; /* of the write */
    size_t n_settings;
    const char *text; /* of the statement */
};

/* The note is valid during the call. */
typedef void dedup_note_cb(void *arg, int code, struct error *error, json_t *note);
/* Makes the note of a transaction that has just been committed. The record must have its writes. */
void dedup_note(struct coord *coord, const struct chxa_record *record, dedup_note_cb *done,
                void *arg);

enum dedup_verdict {
    DEDUP_DROPS,   /* ClickHouse would drop the repeat */
    DEDUP_STORES,  /* it would store all of it */
    DEDUP_LAGS,    /* this replica may not have the rows yet */
    DEDUP_UNKNOWN, /* there is no evidence, or ClickHouse would store a part of the rows */
};

struct dedup_question {
    const struct chxa_record *record; /* committed, with its writes */
    json_t *note;                     /* or NULL */
    enum dedup_scope scope;
    json_t *parts; /* as in part_fate.h, by table; or NULL. DEDUP_DROPS then needs their rows */
    const char *repeat; /* with `parts`: the open transaction with equal rows; lives until done */
    const char *database, *table; /* the name that its first table has here and now; or NULL */
    const char *write_id;         /* or NULL: the only INSERT of `repeat` that has the equal rows */
    const char *partition;        /* or NULL: the only one of the first table that matters */
    /* How the values of `repeat` may differ from the committed ones */
    enum dedup_likeness { LIKE_IN_ALL, LIKE_BUT_DEFAULTS, LIKE_IN_NOTHING } likeness;
};
/* is_unpartitioned: the first table has no partition key. has_window: some table deduplicates. */
typedef void dedup_verdict_cb(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                              bool is_unpartitioned, bool has_window);
/* Tells what ClickHouse would do with a repeat of a committed INSERT. The question is copied,
 * except for `repeat` and `write_id`. */
void dedup_judge(struct coord *coord, const struct dedup_question *question, dedup_verdict_cb *done,
                 void *arg);

#endif
