/* SPDX-License-Identifier: Apache-2.0
 *
 * dedup/ decides whether an implicit INSERT repeats an earlier one. ClickHouse cannot deduplicate for
 * us, because it never sees the INSERT at its table. So we find out what it would do, and then store
 * all of the rows or none.
 *
 *   the INSERT has       an earlier transaction is found by       and is judged by
 *   a token              its name (api/…/implicit_token.h)        dedup_judge
 *   a known query id     its name (api/…/implicit_rerun.h)        reused_id.h
 *   neither              its rows (retried_batch.h), if           dedup_judge
 *                        implicit_deduplication is on
 *
 *   Do its settings allow deduplication? ──no──────────────────────────────────────> store
 *     │ dedup_find_scope
 *   Has it come through us before? ──yes──> Does the table still know it? ──yes────> drop
 *     │ no                                    │ no                        ──unsure─> refuse
 *     ├<──────────────────────────────────────┘
 *   Has a direct INSERT left its block ids? ──all, with their rows─────────────────> drop
 *     │ no         partial_repeat.h:        ──some─────────────────────────────────> refuse
 *     │            block_ids.h, equal_parts.h
 *   Has another INSERT left an equal part? ──yes───────────────────────────────────> refuse
 *     │ no
 *   store
 *
 * An answer counts only while the earlier rows are there. part_fate.h tells what has become of their
 * parts, and after a DELETE, rows_left.h looks for the rows themselves.
 *
 * ClickHouse forgets an INSERT when its rows are truncated or dropped, or the table's window has moved
 * on. Block numbers tell which is the case. After the commit we make a *note* of the highest one in
 * each partition that got rows. While such a partition has a block up to that number, it was not
 * dropped. If a crash came before the note, only the parts' times can tell.
 *
 * Threads: the loop's. A callback may be called at once, and may move its error out.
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
/* is_async: with async_insert and async_insert_deduplicate. */
typedef void dedup_scope_cb(void *arg, int code, struct error *error, enum dedup_scope scope,
                            bool is_async);
void dedup_find_scope(struct coord *coord, const struct dedup_insert *insert, dedup_scope_cb *done,
                      void *arg);

/* Makes the note of a transaction that has just been committed. It is valid during the call. */
typedef void dedup_note_cb(void *arg, int code, struct error *error, json_t *note);
void dedup_note(struct coord *coord, const struct chxa_record *record, dedup_note_cb *done,
                void *arg);

/* Lists the parts of a transaction that this process has staged. The caller frees the result. */
json_t *dedup_list_parts(const struct chxa_record *record);

enum dedup_verdict {
    DEDUP_DROPS,
    DEDUP_STORES,
    DEDUP_LAGS,    /* this replica may not have the rows yet */
    DEDUP_UNKNOWN, /* nothing tells, or ClickHouse would store a part of the rows */
};

struct dedup_question {
    const struct chxa_record *record; /* committed, with its writes */
    json_t *note;                     /* or NULL */
    enum dedup_scope scope;
    json_t *parts; /* dedup_list_parts, for DEDUP_DROPS only while the rows are there; or NULL */
    const char *repeat; /* with `parts`: the open transaction with equal rows; lives until done */
    const char *database, *table; /* the name that its first table has here and now; or NULL */
};
/* is_unpartitioned: the first table is. has_window: one of the tables deduplicates. */
typedef void dedup_verdict_cb(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                              bool is_unpartitioned, bool has_window);
/* The question is copied. */
void dedup_judge(struct coord *coord, const struct dedup_question *question, dedup_verdict_cb *done,
                 void *arg);

/* Sets up the node's state. For node/. */
void dedup_open(struct coord *coord);

#endif
