/* SPDX-License-Identifier: Apache-2.0
 *
 * The pool of scratch tables: empty copies of targets in the node's own database, lent to one write
 * at a time. For a target with materialized views the pool lends a mirror (mirror.h), which has a
 * copy of each table that the INSERT fills. A mirror is treated and counted as one table.
 *
 * These rules keep rows out of the wrong transaction:
 *
 *   late INSERT      A table is reused only if its INSERT got a definite answer. Otherwise it is
 *                    retired, and dropped once that INSERT leaves system.processes. Names are never
 *                    reused, so an even later INSERT finds no table (scratch_pool_name).
 *   earlier INSERTs  No part leaves a table, and block numbers only grow. So an INSERT's parts are
 *                    those after the previous highest block. The next INSERT skips the parts of a
 *                    refused one (scratch_list).
 *   earlier ids      A table with a window (SCRATCH_IDS) would drop the rows of a retry. So it is reused
 *                    only after scratch_empty has succeeded, and gets an INSERT only while its log has no
 *                    id (scratch_is_untouched). That log also says which parts are new. A late TRUNCATE
 *                    finds a retired table.
 *   outside changes  After a merge, TRUNCATE or ALTER, a part spans several blocks or the last part
 *                    is gone. The write then fails, and the table is retired (scratch_list). The
 *                    table's settings disable merges. An old-syntax table has no settings, so its
 *                    merges are stopped only until ClickHouse restarts (mirror.c).
 *   altered target   A copy is lent only if the target had the same structure before and after the
 *                    copy was made. For a replicated target, the copy's structure matches its
 *                    metadata_version (mirror.c).
 *
 * Scratch tables hold nothing of value. All are dropped at startup, by their names
 * (scratch_owns). All transactions share the pool; the key is the graph's shape and the use. Lending an idle table
 * needs no query. A table with more than parts_max parts is dropped; its replacement is created in
 * advance. With tables_max tables, an acquire waits up to timeout_ms for a release, then gets BUSY.
 * An idle table is dropped after idle_ms, or (longest idle first) when another target needs room.
 * One with rows is replaced after rows_idle_ms, so that a quiet server holds none of ours. That is
 * longer than a usual checkpoint interval, so two things come sooner, after a pause of five seconds:
 * a table that holds much disk space is replaced, and the account's grants on the originals of any
 * other are checked again, as they would be for a new copy.
 *
 * A burst of small writes takes turns on 24 copies. A write that keeps its copy for over 250 ms makes
 * room for another, so slow uploads get one each. That time grows with the copies in use: 500 ms for 48.
 *
 * A copy binds if it names a dictionary, a Join or a Set table: ClickHouse then refuses to drop
 * these, or their database. Such a copy stays idle only for a second, which serves a stream of
 * writes, and is dropped when a transaction that used it ends (scratch_unbind).
 *
 * Threads: the loop's, except for scratch_list. Callbacks run on a later turn, exactly once.
 */
#ifndef CHXA_CH_SCRATCH_H
#define CHXA_CH_SCRATCH_H

#include "scratch/inbox.h"
#include "tables/scratch_table.h"
#include "tables/table.h"
#include "views/view_graph.h"

struct scratch_pool;

struct scratch_config {
    const char *database; /* e.g. "chxa"; created when missing */
    const char *node;     /* names the policies of privacy.h; NULL: the databases stay open */
    const char
        *lasting; /* with `node`: the database's one table of ours that is no scratch table */
    struct table_cache *tables;
    size_t tables_max;
    uint64_t idle_ms;
    uint64_t rows_idle_ms; /* 0: no limit */
    size_t parts_max;
    uint64_t timeout_ms; /* for an acquire that waits */
    bool fsync;
    /* How the query ids of clients' INSERTs begin, or NULL. The start kills those that it may. */
    const char *insert_ids;
};

int scratch_pool_new(uv_loop_t *loop, struct ch_client *client, const struct scratch_config *config,
                     struct scratch_pool **ret_pool);
/* Fails waiting acquires with CANCELLED, drops as many tables as deadline_ms allows, frees the
 * pool, and calls on_closed. It first waits until all lent tables are back and all statements have
 * ended (one statement's time-out past the deadline). Close the pool before its client. */
void scratch_pool_close(struct scratch_pool *pool, uint64_t deadline_ms,
                        void (*on_closed)(void *arg), void *arg);

/* Creates and closes the database, and drops every left-over scratch table, inbox, audit table and policy. Must
 * succeed once before the first acquire (NOT_READY). caps must outlive the pool. Tables that cannot be
 * dropped are left. Errors: CLICKHOUSE_*, CANCELLED. */
typedef void scratch_done_cb(void *arg, int code, struct error *error);
void scratch_pool_start(struct scratch_pool *pool, const struct ch_caps *caps,
                        scratch_done_cb *done, void *arg);

/* True if the pool closes its databases (privacy.h). False if ClickHouse refused that at the start:
 * it has no place to store a policy, or the account lacks the grant. */
bool scratch_pool_is_private(const struct scratch_pool *pool);

/* Lends copies of the graph's tables. The pool keeps its own reference to the graph. Errors:
 * - TARGET_UNSUPPORTED, TARGET_HAS_VIEWS: ClickHouse cannot copy this table or view;
 * - SCHEMA_CHANGED: a table no longer fits the graph (an added column is fine: the copy has it);
 * - BUSY, CLICKHOUSE_REJECTED, CLICKHOUSE_UNAVAILABLE, TARGET_NOT_FOUND, IO_FAILED, CANCELLED,
 *   NOT_READY. */
typedef void scratch_cb(void *arg, int code, struct error *error, struct scratch *scratch);
void scratch_acquire(struct scratch_pool *pool, struct view_graph *graph, enum scratch_use use,
                     scratch_cb *done, void *arg);
/* Lends an inbox (inbox.h) in that user's database, with a mirror of the views that it feeds. listed: no columns for a
 * full inbox; it must live until the callback. The rules above hold for it, but a lent inbox does not
 * count against tables_max, because its write may wait for another table. Up to tables_max inboxes
 * stay idle, for rows_idle_ms, and none is replaced in advance. Errors as above. */
void scratch_acquire_inbox(struct scratch_pool *pool, struct view_graph *graph, const char *user,
                           const struct inbox_columns *listed, enum scratch_use use,
                           scratch_cb *done, void *arg);

/* Call it on a worker thread before each INSERT, for each lent table. False: it has an id, or parts that no
 * write has listed, as after a RESTORE, or cannot be read. Retire the tables then. */
bool scratch_is_untouched(const struct scratch_pool *pool, struct scratch *scratch);
/* Lists the parts that the last INSERT left in one lent table, sorted by block; the next call
 * starts after them. Call it on a worker thread, after the INSERT definitely succeeded or failed.
 * IO_FAILED: the parts cannot be determined, so retire the tables. */
int scratch_list(struct scratch *scratch, struct part_list *ret_parts, struct error *error);
/* Sets IO_FAILED: somebody else changed the table (`did` says how), so no rows are kept. */
int scratch_tampered(const struct scratch *scratch, const char *did, struct error *error);

/* Truncates a lent table that has ids, once its parts are linked. If that fails, it keeps `ids`. */
void scratch_empty(struct scratch_pool *pool, struct scratch *scratch, void (*done)(void *arg),
                   void *arg);

/* Returns tables for reuse. Only if no INSERT was sent, or all were listed since. Those with ids are
 * retired. */
void scratch_release(struct scratch_pool *pool, struct scratch *scratch);
/* True if the INSERT failed because somebody dropped the table. */
bool scratch_is_missing(const struct scratch *scratch, const struct ch_answer *answer);
/* Returns tables in all other cases. They are never lent again, and are dropped after query_id has
 * ended (NULL: none of our queries is running). */
void scratch_retire(struct scratch_pool *pool, struct scratch *scratch, const char *query_id);
/* True while a retired table waits for the end of that query. */
bool scratch_awaits(const struct scratch_pool *pool, const char *query_id);

/* Drops the idle copies of this table that bind. Returns true while a DROP that `asker` has started
 * is running, for two seconds at most: then call it again later. */
bool scratch_unbind(struct scratch_pool *pool, const struct ch_table *table, const void *asker);

/* Returns a new, malloc'd name for a table that the caller creates in the scratch database. Such
 * tables are also dropped at startup. */
char *scratch_pool_name(struct scratch_pool *pool);
/* True if this pool made a table of that name, even if it was dropped since. */
bool scratch_pool_made(const struct scratch_pool *pool, const char *name);

/* Drops a table without waiting for its user's statements, which we may not kill. */
struct ch_request *scratch_drop_in_use(struct ch_client *client, const struct ch_caps *caps,
                                       const char *database, const char *name, ch_answer_cb *done,
                                       void *arg);

struct scratch_stats {
    size_t idle, lent, retired, creating, waiting;
    uint64_t created, dropped;
};
void scratch_pool_stats(const struct scratch_pool *pool, struct scratch_stats *ret_stats);

#endif
