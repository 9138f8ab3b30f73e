/* SPDX-License-Identifier: Apache-2.0
 *
 * dedup/ decides whether an implicit INSERT repeats an earlier one. ClickHouse cannot deduplicate
 * for us, because it never sees the INSERT at its table. So we find out what it would do, and then
 * store all of the rows or none.
 *
 *   Does it have the query id of a committed INSERT?
 *     │   └─yes─> Are those rows still there? ──────────yes────> drop      reused_id.h
 *     │ no          │ no                      ──────────some───> refuse
 *     ├<────────────┘
 *   Do its settings and tables deduplicate? ────────────no─────> store     dedup_scope.c
 *     │ yes
 *   Did its token, or an equal batch, come through chxad?                  earlier_batch.h
 *     │   └─yes─> Does the table still remember it? ────yes────> drop      dedup_judge.c
 *     │ no          │ no                            ────unsure─> refuse
 *     ├<────────────┘
 *   Has a direct INSERT left its block ids and rows? ───all────> drop      block_ids.h
 *     │ no                                           ───some───> refuse
 *   Has any other INSERT left an equal part? ───────────yes────> refuse    equal_parts.h
 *     │ no
 *   store
 *
 * To *drop* is to store nothing and report success, as ClickHouse does. To *refuse* is to store
 * nothing and say why.
 *
 * A query id or a token gives the transaction its name, so its port finds the earlier one by
 * that name. The rest happens when the rows are staged: start reading at the table of steps in
 * retried_batch.c. Without a token, it runs only if implicit_deduplication is on. partial_repeat.h
 * asks the last two questions for each table and shard.
 *
 * Several of the questions need to know whether earlier rows are still there. The evidence, with
 * the cheapest first:
 *
 *   block numbers   After a commit, we make a *note* of the highest one in each partition that got
 *                   rows (dedup_note.c). While the partition has a block up to that number, it was
 *                   not dropped. The numbers also show when the table's window has moved on. If a
 *                   crash came before the note, only the parts' age can tell.
 *   parts           system.parts shows whether they were dropped, or hit by a DELETE (part_fate.h).
 *   rows            After a DELETE, we scan the table for the rows themselves (rows_left.h).
 *
 * Threads: the loop's. A callback may move its error out. No check can be cancelled. As with any
 * operation, one that is running when the node halts may never call back.
 */
#ifndef CHXA_OP_DEDUP_DEDUP_H
#define CHXA_OP_DEDUP_DEDUP_H

#include "op/coord.h"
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
    const char *text; /* of the statement; NULL if it has a token */
};

/* Where the INSERT's settings allow deduplication. */
enum dedup_scope { DEDUP_NOWHERE, DEDUP_TABLE, DEDUP_VIEWS_TOO };
/* is_async: the INSERT has async_insert and async_insert_deduplicate. */
typedef void dedup_scope_cb(void *arg, int code, struct error *error, enum dedup_scope scope,
                            bool is_async);
/* Finds the scope in the INSERT's settings and its user's profile. If the profile is cached, the
 * callback comes before this function returns. */
void dedup_find_scope(struct coord *coord, const struct dedup_insert *insert, dedup_scope_cb *done,
                      void *arg);

/* The note is valid during the call. */
typedef void dedup_note_cb(void *arg, int code, struct error *error, json_t *note);
/* Makes the note of a transaction that has just been committed. The record must have its writes. */
void dedup_note(struct coord *coord, const struct chxa_record *record, dedup_note_cb *done,
                void *arg);

/* Returns {"db.table": its parts, as in part_fate.h} for a transaction that this process has
 * staged. A list is empty if there are too many. The caller frees the result. */
json_t *dedup_list_parts(const struct chxa_record *record);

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
    json_t *parts;      /* from dedup_list_parts, or NULL. If set, DEDUP_DROPS needs their rows */
    const char *repeat; /* with `parts`: the open transaction with equal rows; lives until done */
    const char *database, *table; /* the name that its first table has here and now; or NULL */
};
/* is_unpartitioned: the first table has no partition key. has_window: some table deduplicates. */
typedef void dedup_verdict_cb(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                              bool is_unpartitioned, bool has_window);
/* Tells what ClickHouse would do with a repeat of a committed INSERT. The question is copied,
 * except for `repeat`. */
void dedup_judge(struct coord *coord, const struct dedup_question *question, dedup_verdict_cb *done,
                 void *arg);

/* Sets up the node's state. For node/. */
void dedup_open(struct coord *coord);

#endif
