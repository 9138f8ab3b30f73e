/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists for the SQLite store. They have their own thread and connection, so scanning thousands of
 * records delays no change. In WAL mode, readers and the writer do not block each other. A reader
 * sees the last commit, and so every acknowledged change.
 *
 * The page token is the last xid scanned. In a list by age (finished_before_age_ms) it is
 * "<age>:<xid>".
 *
 * Threads: sqlite_lister_open runs on the loop, _start and _stop on any thread, and the rest on the
 * lister's thread.
 */
#include "store/store_sink.h"
#include "store/store_sqlite.h"

#include "base/clock.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define COUNTED_MAX 30000 /* records that a count reads, on average */

enum list_stmt_id {
    LIST_ALL,
    LIST_OPEN,
    LIST_OPEN_OWNER,
    LIST_OPEN_SINK,
    LIST_FINISHED,
    LIST_LATEST,
    LIST_CHECKPOINTED,
    LIST_SINKS,
    LIST_FORGOTTEN,
    LIST_COUNT,
    LIST_STMTS
};

/* The last two columns: the record, and its age in the index by age. */
static const char *const list_sql[LIST_STMTS] = {
    [LIST_ALL] = "SELECT xid, version, record, 0 FROM txns WHERE xid >= ?1 ORDER BY xid",
    [LIST_OPEN] =
        "SELECT xid, version, record, 0 FROM txns WHERE xid >= ?1 AND unfinished ORDER BY xid",
    [LIST_OPEN_OWNER] = "SELECT xid, version, record, 0 FROM txns "
                        "WHERE unfinished AND owner = ?2 AND xid >= ?1 ORDER BY xid",
    [LIST_OPEN_SINK] =
        "SELECT xid, version, record, 0 FROM txns INDEXED BY txns_open_sink "
        "WHERE unfinished AND " SQLITE_SINK " IN (?2, '') AND xid >= ?1 ORDER BY xid",
    [LIST_FINISHED] = "SELECT xid, version, record, " SQLITE_FINISHED_AGE " FROM txns "
                      "WHERE NOT unfinished AND " SQLITE_FINISHED_AGE " >= ?1 "
                      "AND " SQLITE_FINISHED_AGE " < ?2 ORDER BY " SQLITE_FINISHED_AGE ", xid",
    [LIST_LATEST] = "SELECT xid, version, record, " SQLITE_FINISHED_AGE " FROM txns "
                    "WHERE NOT unfinished AND " SQLITE_FINISHED_AGE " >= ?1 "
                    "AND " SQLITE_FINISHED_AGE " < ?2 ORDER BY " SQLITE_FINISHED_AGE " DESC",
    [LIST_CHECKPOINTED] =
        "SELECT xid, version, record, " SQLITE_FINISHED_AGE " FROM txns "
        "INDEXED BY txns_checkpointed WHERE NOT unfinished AND " SQLITE_CHECKPOINTED
        " AND owner = ?3 AND " SQLITE_FINISHED_AGE " >= ?1 "
        "AND " SQLITE_FINISHED_AGE " < ?2 ORDER BY " SQLITE_FINISHED_AGE ", xid",
    [LIST_COUNT] = "SELECT coalesce(?1, (SELECT count(*) FROM txns)), "
                   "(page_count - freelist_count) * page_size "
                   "FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
    /* The + keeps SQLite from walking all names. */
    [LIST_FORGOTTEN] = "SELECT sink, entry FROM sinks WHERE +sink >= ?1 AND " SQLITE_FORGOTTEN
                       " > 0 AND " SQLITE_FORGOTTEN " < ?2 ORDER BY +sink",
    [LIST_SINKS] = "SELECT sink, entry FROM sinks WHERE sink >= ?1 ORDER BY sink",
};

struct sqlite_lister {
    uv_thread_t thread;
    struct sqlite_queue queue;

    const char *path; /* owned by the store */
    sqlite3 *db;
    sqlite3_stmt *stmts[LIST_STMTS];
    int64_t n_records, n_repeats; /* the last count, and how often it was given since */
    int said;                     /* see sqlite_read_failed */
};

/* ---- a page ---- */

/* Parses "<ms>:<xid>". Returns false if malformed. */
static bool token_read(const char *token, int64_t *ret_ms, const char **ret_xid)
{
    char *end;
    errno = 0;
    *ret_ms = strtoll(token, &end, 10);
    *ret_xid = end + 1;
    return errno == 0 && end != token && *end == ':' && chxa_xid_valid(*ret_xid);
}

static enum list_stmt_id list_stmt_id(const struct store_filter *filter)
{
    if (filter->latest_first)
        return LIST_LATEST;
    if (filter->finished_before_age_ms)
        return filter->checkpointed ? LIST_CHECKPOINTED : LIST_FINISHED;
    if (store_filter_is_of_sink(filter))
        return LIST_OPEN_SINK;
    return !filter->unfinished ? LIST_ALL : filter->owner ? LIST_OPEN_OWNER : LIST_OPEN;
}

/* Returns a bound statement, or NULL if the page token is invalid. Earlier pages covered the rows
 * up to *ret_after_xid within the token's millisecond. */
static sqlite3_stmt *list_stmt(struct sqlite_lister *lister, const struct store_op *op,
                               int64_t *ret_after_ms, const char **ret_after_xid)
{
    const struct store_filter *filter = &op->filter;
    enum list_stmt_id id = list_stmt_id(filter);
    sqlite3_stmt *stmt = lister->stmts[id];
    if (filter->finished_before_age_ms) {
        *ret_after_ms = (int64_t)filter->finished_since_age_ms;
        if (filter->after && !token_read(filter->after, ret_after_ms, ret_after_xid))
            return NULL;
        sqlite3_bind_int64(stmt, 1, *ret_after_ms);
        sqlite3_bind_int64(stmt, 2, (int64_t)filter->finished_before_age_ms);
        if (id == LIST_CHECKPOINTED)
            sqlite_bind(stmt, 3, filter->owner);
        return stmt;
    }
    *ret_after_xid = filter->after;
    sqlite_bind(stmt, 1, store_page_begin(filter));
    if (id == LIST_OPEN_OWNER || id == LIST_OPEN_SINK)
        sqlite_bind(stmt, 2, id == LIST_OPEN_SINK ? filter->sink : filter->owner);
    return stmt;
}

/* Adds the row's record if it matches the filter. */
static int row_take(struct store_op *op, sqlite3_stmt *stmt)
{
    const char *text = (const char *)sqlite3_column_text(stmt, 2);
    struct chxa_record record = {0};
    size_t text_bytes = (size_t)sqlite3_column_bytes(stmt, 2);
    int code = chxa_record_decode(text ? text : "", text_bytes, &record);
    if (code && !op->filter.xids_only &&
        store_filter_misses(&op->filter, text ? text : "", text_bytes))
        return code;
    if (code)
        record.xid =
            op->filter.xids_only ? mem_strdup((const char *)sqlite3_column_text(stmt, 0)) : NULL;
    record.version = sqlite3_column_int64(stmt, 1);
    bool id_only = record.owner == NULL; /* unreadable, but only its id is needed */
    if (record.xid && (id_only || store_filter_matches(&op->filter, &record)))
        store_op_add_record(op, &record);
    chxa_record_clear(&record);
    return 0;
}

/* rc: the result of the last sqlite3_step. */
static int page_end(struct sqlite_lister *lister, sqlite3_stmt *stmt, int code, int rc)
{
    sqlite3_reset(stmt);
    sqlite3_clear_bindings(stmt);
    if (code || rc == SQLITE_DONE || rc == SQLITE_ROW)
        return code;
    sqlite_read_failed(lister->db, lister->path, &lister->said);
    return CHXA_E_STORE_UNAVAILABLE;
}

static int list_page(struct sqlite_lister *lister, struct store_op *op)
{
    int64_t after_ms = 0, last_ms = 0;
    const char *after_xid = NULL;
    sqlite3_stmt *stmt = list_stmt(lister, op, &after_ms, &after_xid);
    if (stmt == NULL)
        return CHXA_E_INVALID_REQUEST;
    char *last = NULL; /* xid of the last row scanned */
    int code = 0, rc;
    size_t n_seen = 0;
    while (code == 0 && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *xid = (const char *)sqlite3_column_text(stmt, 0);
        int64_t ms = sqlite3_column_int64(stmt, 3);
        if (after_xid && ms == after_ms && strcmp(xid, after_xid) <= 0)
            continue;
        if (!op->filter.finished_before_age_ms && !store_has_prefix(xid, op->filter.prefix)) {
            rc = SQLITE_DONE; /* past the last xid with the prefix */
            break;
        }
        if (op->ret.n_records == op->filter.limit || n_seen == STORE_LIST_SCAN_MAX) {
            op->ret.next = op->filter.finished_before_age_ms
                               ? mem_printf("%" PRId64 ":%s", last_ms, last)
                               : mem_strdup(last);
            break;
        }
        bool is_wanted = store_filter_wants(&op->filter, xid);
        n_seen += is_wanted || !op->filter.latest_first; /* which has no second page */
        mem_replace(&last, xid);
        last_ms = ms;
        code = is_wanted ? row_take(op, stmt) : 0;
    }
    free(last);
    return page_end(lister, stmt, code, rc);
}

/* Counting reads a whole index, so a large store repeats its last number for a while. */
static int count_all(struct sqlite_lister *lister, struct store_op *op)
{
    sqlite3_stmt *stmt = lister->stmts[LIST_COUNT];
    if (++lister->n_repeats <= lister->n_records / COUNTED_MAX)
        sqlite3_bind_int64(stmt, 1, lister->n_records);
    else
        lister->n_repeats = 0;
    int rc = sqlite3_step(stmt);
    op->ret.version = lister->n_records = rc == SQLITE_ROW ? sqlite3_column_int64(stmt, 0) : 0;
    op->ret.size.bytes = rc == SQLITE_ROW ? (uint64_t)sqlite3_column_int64(stmt, 1) : 0;
    return page_end(lister, stmt, 0, rc);
}

/* ---- sinks ---- */

static int sink_take(struct store_op *op, const char *name, sqlite3_stmt *stmt)
{
    const char *text = (const char *)sqlite3_column_text(stmt, 1);
    struct store_sink sink = {0};
    int code = store_sink_decode(text ? text : "", (size_t)sqlite3_column_bytes(stmt, 1), &sink);
    if (code)
        return code;
    if (op->ret.sinks == NULL)
        op->ret.sinks = mem_array(op->filter.limit, sizeof *op->ret.sinks);
    op->ret.sinks[op->ret.n_sinks++] = (struct store_sink_entry){mem_strdup(name), sink};
    return 0;
}

static int sinks_page(struct sqlite_lister *lister, struct store_op *op)
{
    const struct store_filter *filter = &op->filter;
    sqlite3_stmt *stmt =
        lister->stmts[filter->finished_before_age_ms ? LIST_FORGOTTEN : LIST_SINKS];
    int code = 0, rc;
    sqlite_bind(stmt, 1, store_page_begin(filter));
    if (filter->finished_before_age_ms)
        sqlite3_bind_int64(stmt, 2, (int64_t)filter->finished_before_age_ms);
    while (code == 0 && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(stmt, 0);
        if (!store_has_prefix(name, filter->prefix)) {
            rc = SQLITE_DONE;
            break;
        }
        if ((filter->after && strcmp(name, filter->after) == 0) || !chxa_xid_valid(name))
            continue;
        if (op->ret.n_sinks == filter->limit) {
            op->ret.next = mem_strdup(op->ret.sinks[op->ret.n_sinks - 1].name);
            break;
        }
        code = sink_take(op, name, stmt);
    }
    return page_end(lister, stmt, code, rc);
}

/* ---- the thread ---- */

/* Waits for a request. Returns NULL once the queue is stopped and empty. */
static struct store_op *next_op(struct sqlite_queue *queue, bool *ret_stop)
{
    uv_mutex_lock(&queue->mutex);
    while (queue->head == NULL && !queue->stop)
        uv_cond_wait(&queue->cond, &queue->mutex);
    struct store_op *op = queue->head;
    if (op)
        queue->head = op->next;
    if (queue->head == NULL)
        queue->end = &queue->head;
    *ret_stop = queue->stop;
    uv_mutex_unlock(&queue->mutex);
    return op;
}

static void lister_main(void *arg)
{
    struct sqlite_lister *lister = arg;
    struct store_op *op;
    bool stop;
    while ((op = next_op(&lister->queue, &stop)) != NULL) {
        bool late = stop || clock_monotonic_ms() > op->deadline_ms;
        store_op_finish(op, late                         ? CHXA_E_STORE_UNAVAILABLE
                            : op->kind == STORE_OP_SINKS ? sinks_page(lister, op)
                            : op->kind == STORE_OP_COUNT ? count_all(lister, op)
                                                         : list_page(lister, op));
    }
}

void sqlite_lister_start(struct sqlite_lister *lister, struct store_op *op)
{
    sqlite_queue_push(&lister->queue, op);
}

static void db_close(struct sqlite_lister *lister)
{
    for (int i = 0; i < LIST_STMTS; i++)
        sqlite3_finalize(lister->stmts[i]);
    sqlite3_close(lister->db);
}

void sqlite_lister_stop(struct sqlite_lister *lister)
{
    if (lister == NULL)
        return;
    sqlite_queue_stop(&lister->queue);
    uv_thread_join(&lister->thread);
    db_close(lister);
    sqlite_queue_destroy(&lister->queue);
    free(lister);
}

int sqlite_lister_open(const char *path, int busy_ms, struct sqlite_lister **ret_lister,
                       struct error *error)
{
    struct sqlite_lister *lister = mem_alloc(sizeof *lister);
    lister->path = path;
    int rc = sqlite3_open_v2(path, &lister->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_busy_timeout(lister->db, busy_ms);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(lister->db, "PRAGMA query_only = ON", NULL, NULL, NULL);
    for (int i = 0; rc == SQLITE_OK && i < LIST_STMTS; i++)
        rc = sqlite3_prepare_v3(lister->db, list_sql[i], -1, SQLITE_PREPARE_PERSISTENT,
                                &lister->stmts[i], NULL);
    if (rc != SQLITE_OK) {
        int code = sqlite_fail(lister->db, path, error);
        db_close(lister);
        free(lister);
        return code;
    }
    sqlite_queue_init(&lister->queue);
    rc = uv_thread_create(&lister->thread, lister_main, lister);
    assert(rc == 0);
    *ret_lister = lister;
    return 0;
}
