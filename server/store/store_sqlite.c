/* SPDX-License-Identifier: Apache-2.0
 *
 * The embedded store: one SQLite file in WAL mode, with synchronous=FULL unless fsync is off.
 *
 * Threads: the loop only queues requests. One writer thread owns the connection. It runs up to
 * GROUP_MAX requests and GROUP_BYTES_MAX of text in one transaction (group commit: one fsync), and
 * posts the results after COMMIT. Reads use the same queue, so they see every acknowledged change.
 * Only lists, which can be slow, have their own thread (store_sqlite_list.c).
 *
 * Outcomes: a change is UNKNOWN only if COMMIT itself fails, because the log's last frame may have
 * reached the disk. A request that is still queued at its deadline gets UNAVAILABLE and does not
 * run. If SQLite fails on one request, the group is rolled back and each request is rerun alone.
 *
 * A full or failing disk is reported once, with the reason (STORE_STUCK). The thread then retries a
 * dummy change periodically until one succeeds.
 *
 * Lock: an open-file-description lock on `<file>.<node>.lock`, which the kernel releases when the
 * process exits. Unlike flock(2), it can be queried without being taken (store_nodes). Taking it
 * bumps the epoch in the table `nodes`, and every transaction checks that epoch. This fences a
 * writer whose lock file was deleted and then locked by another process.
 */
#include "store/store_sqlite.h"

#include "base/clock.h"
#include "base/mem.h"
#include "store/store_sink.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LOCK_RETRY_MS   250u
#define STUCK_RETRY_MS  1000u
#define GROUP_MAX       1000u
#define GROUP_BYTES_MAX (1024u * 1024) /* a larger request runs alone */

enum sqlite_stmt_id {
    STMT_BEGIN_READ,
    STMT_BEGIN_WRITE,
    STMT_COMMIT,
    STMT_ROLLBACK,
    STMT_EPOCH,
    STMT_EPOCH_BUMP,
    STMT_EPOCH_RAISE,
    STMT_RECORD,
    STMT_WRITES,
    STMT_CREATE,
    STMT_CAS,
    STMT_VERSION,
    STMT_PUT_WRITES,
    STMT_REMOVE_WRITES,
    STMT_REMOVE,
    STMT_NODES,
    STMT_SINK,
    STMT_SINK_PUT,
    STMT_SINK_REMOVE,
    STMT_TOUCH,
    STMT_COUNT
};

static const char *const sqlite_sql[STMT_COUNT] = {
    [STMT_BEGIN_READ] = "BEGIN",
    [STMT_BEGIN_WRITE] = "BEGIN IMMEDIATE",
    [STMT_COMMIT] = "COMMIT",
    [STMT_ROLLBACK] = "ROLLBACK",
    [STMT_EPOCH] = "SELECT epoch FROM nodes WHERE name = ?1",
    [STMT_EPOCH_BUMP] = "INSERT INTO nodes (name, url, epoch) VALUES (?1, ?2, 1) "
                        "ON CONFLICT (name) DO UPDATE SET url = ?2, epoch = epoch + 1",
    [STMT_EPOCH_RAISE] = "UPDATE nodes SET epoch = epoch + 1 WHERE name = ?1",
    [STMT_RECORD] = "SELECT version, record FROM txns WHERE xid = ?1",
    [STMT_WRITES] = "SELECT body FROM writes WHERE xid = ?1",
    [STMT_CREATE] = "INSERT INTO txns (xid, version, unfinished, owner, record) "
                    "VALUES (?1, 0, ?2, ?3, ?4)",
    [STMT_CAS] = "UPDATE txns SET version = version + 1, unfinished = ?2, owner = ?3, record = ?4 "
                 "WHERE xid = ?1 AND version = ?5",
    [STMT_VERSION] = "SELECT version FROM txns WHERE xid = ?1",
    [STMT_PUT_WRITES] = "INSERT OR REPLACE INTO writes (xid, body) VALUES (?1, ?2)",
    [STMT_REMOVE_WRITES] = "DELETE FROM writes WHERE xid = ?1",
    [STMT_REMOVE] = "DELETE FROM txns WHERE xid = ?1",
    [STMT_NODES] = "SELECT name, url, epoch FROM nodes ORDER BY name",
    [STMT_SINK] = "SELECT entry FROM sinks WHERE sink = ?1",
    [STMT_SINK_PUT] = "INSERT INTO sinks (sink, entry) VALUES (?1, ?2) "
                      "ON CONFLICT (sink) DO UPDATE SET entry = ?2",
    [STMT_SINK_REMOVE] = "DELETE FROM sinks WHERE sink = ?1",
    /* The dummy change is as large as any ordinary one: if it fits on the disk, they do too. */
    /* The bytes are random because SQLite skips pages that do not change. */
    [STMT_TOUCH] = "INSERT INTO meta (name, value) VALUES ('touched', randomblob(65536)) "
                   "ON CONFLICT (name) DO UPDATE SET value = excluded.value",
};

struct sqlite_event {
    struct store_mail mail;
    struct sqlite_store *store;
    enum store_event event;
    uint64_t epoch;
    char *detail;
};

struct sqlite_store {
    struct store base;
    const char *path;
    struct sqlite_lister *lister;
    uv_thread_t thread;
    struct store_mail exited; /* posted when the thread exits */

    struct sqlite_queue queue;

    /* Owned by the writer thread once it runs. */
    sqlite3 *db;
    sqlite3_stmt *stmts[STMT_COUNT];
    char *lock_path;
    int lock_fd;    /* -1: not held */
    uint64_t epoch; /* taken with the lock */
    bool stuck;     /* the last change failed with an SQLite error */
    struct sqlite_upgrade upgrade;
    int said_read; /* see sqlite_read_failed */
};

/* ---- statements ---- */

static sqlite3_stmt *stmt_use(struct sqlite_store *store, enum sqlite_stmt_id id)
{
    sqlite3_stmt *stmt = store->stmts[id];
    sqlite3_reset(stmt);
    sqlite3_clear_bindings(stmt);
    return stmt;
}

/* Runs a statement that returns no rows. */
static int stmt_run(sqlite3_stmt *stmt)
{
    int rc = sqlite3_step(stmt);
    sqlite3_reset(stmt);
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

void sqlite_bind(sqlite3_stmt *stmt, int index, const char *text)
{
    int rc = sqlite3_bind_text64(stmt, index, text ? text : "", text ? strlen(text) : 0,
                                 SQLITE_STATIC, SQLITE_UTF8);
    assert(rc == SQLITE_OK);
}

static int run_simple(struct sqlite_store *store, enum sqlite_stmt_id id)
{
    return stmt_run(stmt_use(store, id));
}

/* Rolls back the open transaction, if any. */
static void undo(struct sqlite_store *store)
{
    if (!sqlite3_get_autocommit(store->db))
        run_simple(store, STMT_ROLLBACK);
}

/* ---- requests; each returns an error code, or SQL_FAILED and the whole group is undone ---- */

static int version_check(struct sqlite_store *store, const struct store_op *op)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_VERSION);
    sqlite_bind(stmt, 1, op->xid);
    int rc = sqlite3_step(stmt);
    bool same = rc == SQLITE_ROW && sqlite3_column_int64(stmt, 0) == op->version;
    sqlite3_reset(stmt);
    if (rc == SQLITE_ROW)
        return same ? 0 : CHXA_E_STORE_CONFLICT;
    return rc == SQLITE_DONE ? CHXA_E_TXN_NOT_FOUND : SQL_FAILED;
}

static int read_writes(struct sqlite_store *store, struct store_op *op)
{
    struct chxa_record *record = &op->ret_record;
    sqlite3_stmt *stmt = stmt_use(store, STMT_WRITES);
    sqlite_bind(stmt, 1, op->xid);
    int rc = sqlite3_step(stmt);
    int code = rc == SQLITE_DONE ? CHXA_E_INVALID_RECORD : SQL_FAILED;
    if (rc == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(stmt, 0);
        code = chxa_writes_decode(text ? text : "", (size_t)sqlite3_column_bytes(stmt, 0),
                                  &record->writes, &record->n_writes);
    }
    sqlite3_reset(stmt);
    return code;
}

static int apply_get(struct sqlite_store *store, struct store_op *op)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_RECORD);
    sqlite_bind(stmt, 1, op->xid);
    int rc = sqlite3_step(stmt);
    int code = rc == SQLITE_DONE ? CHXA_E_TXN_NOT_FOUND : SQL_FAILED;
    if (rc == SQLITE_ROW) {
        op->ret.version = sqlite3_column_int64(stmt, 0);
        const char *text = (const char *)sqlite3_column_text(stmt, 1);
        size_t text_bytes = (size_t)sqlite3_column_bytes(stmt, 1);
        code = chxa_record_decode(text ? text : "", text_bytes, &op->ret_record);
        op->ret.format = code && text ? chxa_record_format_of(text, text_bytes) : 0;
    }
    sqlite3_reset(stmt);
    if (code)
        return code;
    op->ret.record = &op->ret_record;
    if (op->is_head)
        return 0;
    if (store->upgrade.old_writes && !op->ret_record.has_writes)
        return sqlite_old_writes_read(store->db, &op->ret_record);
    return store_has_writes(&op->ret_record) ? read_writes(store, op) : 0;
}

/* ---- sinks ---- */

static int sink_read(struct sqlite_store *store, const char *name, struct store_sink *ret_sink)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_SINK);
    sqlite_bind(stmt, 1, name);
    int rc = sqlite3_step(stmt);
    int code = rc == SQLITE_DONE ? 0 : SQL_FAILED;
    if (rc == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(stmt, 0);
        code = store_sink_decode(text ? text : "", (size_t)sqlite3_column_bytes(stmt, 0), ret_sink);
    }
    sqlite3_reset(stmt);
    return code;
}

static int sink_write(struct sqlite_store *store, const char *name, const struct store_sink *sink)
{
    char *text = store_sink_encode(sink);
    sqlite3_stmt *stmt = stmt_use(store, STMT_SINK_PUT);
    sqlite_bind(stmt, 1, name);
    sqlite_bind(stmt, 2, text);
    int rc = stmt_run(stmt);
    free(text);
    return rc == SQLITE_OK ? 0 : SQL_FAILED;
}

static int sink_remove(struct sqlite_store *store, const char *name)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_SINK_REMOVE);
    sqlite_bind(stmt, 1, name);
    return stmt_run(stmt) == SQLITE_OK ? 0 : SQL_FAILED;
}

static int apply_sink_get(struct sqlite_store *store, struct store_op *op)
{
    return sink_read(store, op->sink, &op->ret_sink);
}

/* For changes that only affect a sink. */
static int apply_nothing(struct sqlite_store *store, struct store_op *op)
{
    (void)store, (void)op;
    return 0;
}

/* ---- changes ---- */

static int apply_create(struct sqlite_store *store, struct store_op *op)
{
    int code = apply_get(store, op);
    if (code == 0)
        return CHXA_E_STORE_CONFLICT;
    if (code != CHXA_E_TXN_NOT_FOUND)
        return code;
    sqlite3_stmt *stmt = stmt_use(store, STMT_CREATE);
    sqlite_bind(stmt, 1, op->xid);
    sqlite3_bind_int(stmt, 2, store_state_unfinished(op->state));
    sqlite_bind(stmt, 3, op->owner);
    sqlite_bind(stmt, 4, op->text);
    op->ret.version = 0;
    return stmt_run(stmt) == SQLITE_OK ? 0 : SQL_FAILED;
}

static int replace_record(struct sqlite_store *store, struct store_op *op)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_CAS);
    sqlite_bind(stmt, 1, op->xid);
    sqlite3_bind_int(stmt, 2, store_state_unfinished(op->state));
    sqlite_bind(stmt, 3, op->owner);
    sqlite_bind(stmt, 4, op->text);
    sqlite3_bind_int64(stmt, 5, op->version);
    if (stmt_run(stmt) != SQLITE_OK)
        return SQL_FAILED;
    if (sqlite3_changes(store->db) != 1) {
        int code = version_check(store, op);
        assert(code != 0);
        return code;
    }
    op->ret.version = op->version + 1;
    if (op->old_writes && sqlite_old_writes_remove(store->db, op->xid) != 0)
        return SQL_FAILED;
    if (op->writes == NULL)
        return 0;
    stmt = stmt_use(store, STMT_PUT_WRITES);
    sqlite_bind(stmt, 1, op->xid);
    sqlite_bind(stmt, 2, op->writes);
    return stmt_run(stmt) == SQLITE_OK ? 0 : SQL_FAILED;
}

/* Checks the record and all its claims first, because a refused request must change nothing. */
static int apply_cas(struct sqlite_store *store, struct store_op *op)
{
    struct store_op *end = op->n_claims ? op->claims + op->n_claims : NULL;
    int code = op->n_claims ? version_check(store, op) : 0;
    for (const struct store_op *claim = op->claims; code == 0 && claim != end; claim++) {
        int found = version_check(store, claim);
        if (found != (claim->kind == STORE_OP_CAS ? 0 : CHXA_E_TXN_NOT_FOUND))
            code = found == SQL_FAILED ? found : CHXA_E_WRITE_ID_REUSED;
    }
    for (struct store_op *claim = op->claims; code == 0 && claim != end; claim++)
        code = (claim->kind == STORE_OP_CAS ? replace_record : apply_create)(store, claim);
    return code ? code : replace_record(store, op);
}

static int apply_remove(struct sqlite_store *store, struct store_op *op)
{
    int code = version_check(store, op);
    if (code)
        return code;
    static const enum sqlite_stmt_id steps[] = {STMT_REMOVE_WRITES, STMT_REMOVE};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        sqlite3_stmt *stmt = stmt_use(store, steps[i]);
        sqlite_bind(stmt, 1, op->xid);
        if (stmt_run(stmt) != SQLITE_OK)
            return SQL_FAILED;
    }
    op->ret.version = op->version;
    return store->upgrade.old_writes ? sqlite_old_writes_remove(store->db, op->xid) : 0;
}

/* SQLite has indexed the record by itself. */
static int apply_upgrade(struct sqlite_store *store, struct store_op *op)
{
    return op->text ? apply_cas(store, op) : 0;
}

static int apply_upgrade_end(struct sqlite_store *store, struct store_op *op)
{
    (void)op;
    return sqlite_upgrade_end(store->db);
}

bool sqlite_node_is_live(const char *path, const char *node)
{
    char *lock_path = mem_printf("%s.%s.lock", path, node);
    int fd = open(lock_path, O_RDWR | O_CLOEXEC);
    free(lock_path);
    if (fd < 0)
        return errno != ENOENT; /* if in doubt, assume it is live */
    struct flock query = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    bool live = fcntl(fd, F_OFD_GETLK, &query) != 0 || query.l_type != F_UNLCK;
    close(fd);
    return live;
}

/* Whether some process, this one included, holds that node's lock now. */
static bool node_is_live(struct sqlite_store *store, const char *name)
{
    if (strcmp(name, store->base.config->node) == 0)
        return store->lock_fd >= 0;
    return sqlite_node_is_live(store->path, name);
}

static int apply_nodes(struct sqlite_store *store, struct store_op *op)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_NODES);
    int rc;
    while ((rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        op->ret.nodes = mem_realloc(op->ret.nodes, (op->ret.n_nodes + 1) * sizeof *op->ret.nodes);
        struct store_node *node = &op->ret.nodes[op->ret.n_nodes++];
        *node = (struct store_node){0};
        node->name = mem_strdup((const char *)sqlite3_column_text(stmt, 0));
        node->url = mem_strdup((const char *)sqlite3_column_text(stmt, 1));
        node->epoch = (uint64_t)sqlite3_column_int64(stmt, 2);
        node->live = node_is_live(store, node->name);
        node->version =
            strcmp(node->name, store->base.config->node) ? NULL : mem_strdup(CHXA_VERSION);
    }
    sqlite3_reset(stmt);
    return rc == SQLITE_DONE ? 0 : SQL_FAILED;
}

/* An owner that starts meanwhile takes its epoch after this transaction, and sees its result. */
static int apply_abandon(struct sqlite_store *store, struct store_op *op)
{
    if (node_is_live(store, op->owner))
        return CHXA_E_OWNER_ALIVE;
    int code = apply_cas(store, op);
    if (code)
        return code;
    sqlite3_stmt *stmt = stmt_use(store, STMT_EPOCH_RAISE);
    sqlite_bind(stmt, 1, op->owner);
    return stmt_run(stmt) == SQLITE_OK ? 0 : SQL_FAILED;
}

static int (*const apply_table[])(struct sqlite_store *, struct store_op *) = {
    [STORE_OP_CREATE] = apply_create,
    [STORE_OP_CAS] = apply_cas,
    [STORE_OP_GET] = apply_get,
    [STORE_OP_REMOVE] = apply_remove,
    [STORE_OP_NODES] = apply_nodes,
    [STORE_OP_SINK_GET] = apply_sink_get,
    [STORE_OP_SINK_RAISE] = apply_nothing,
    [STORE_OP_SINK_FORGET] = apply_nothing,
    [STORE_OP_ABANDON] = apply_abandon,
    [STORE_OP_UPGRADE] = apply_upgrade,
    [STORE_OP_UPGRADE_END] = apply_upgrade_end,
};

/* Reads the sink before the change, and writes it afterwards. */
static int apply(struct sqlite_store *store, struct store_op *op)
{
    if (!store_op_has_sink(op))
        return apply_table[op->kind](store, op);
    struct store_sink sink = {0};
    int code = sink_read(store, op->sink, &sink);
    if (code == 0)
        store_sink_number(op, &sink);
    if (code == 0)
        code = store_sink_check(op, &sink);
    if (code == 0)
        code = apply_table[op->kind](store, op);
    enum store_sink_change made = code ? SINK_SAME : store_sink_apply(op, &sink);
    if (made == SINK_CHANGED)
        code = sink_write(store, op->sink, &sink);
    else if (made == SINK_GONE)
        code = sink_remove(store, op->sink);
    op->ret_sink = sink;
    return code;
}

/* ---- the node's lock and epoch (writer thread) ---- */

static void event_run(struct store_mail *mail)
{
    struct sqlite_event *event = (struct sqlite_event *)mail;
    store_emit(&event->store->base, event->event, event->epoch, event->detail);
    free(event->detail);
    free(event);
}

/* Takes ownership of detail. */
static void event_post(struct sqlite_store *store, enum store_event what, char *detail)
{
    struct sqlite_event *event = mem_alloc(sizeof *event);
    event->mail.run = event_run;
    event->store = store;
    event->event = what;
    event->epoch = store->epoch;
    event->detail = detail;
    store_post(&store->base, &event->mail);
}

/* Call right after the failure. SQLITE_BUSY is harmless: another process is using the file. */
static void group_failed(struct sqlite_store *store, bool change)
{
    if (!change)
        sqlite_read_failed(store->db, store->path, &store->said_read);
    if (!change || (sqlite3_errcode(store->db) & 0xff) == SQLITE_BUSY)
        return;
    store->stuck = true;
    event_post(store, STORE_STUCK, sqlite_why_failed(store->db, store->path));
}

static void change_worked(struct sqlite_store *store)
{
    if (!store->stuck)
        return;
    store->stuck = false;
    event_post(store, STORE_WORKS, mem_strdup(store->path));
}

/* True if fd is still the file at path, which may have been deleted and recreated. */
static bool lock_file_is_current(int fd, const char *path)
{
    struct stat opened, named;
    return fstat(fd, &opened) == 0 && stat(path, &named) == 0 && opened.st_ino == named.st_ino &&
           opened.st_dev == named.st_dev;
}

/* Returns the locked descriptor, or -1 and sets *ret_errno (EAGAIN: somebody else has the lock). */
static int lock_file_take(const char *path, int *ret_errno)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        *ret_errno = errno;
        return -1;
    }
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (fcntl(fd, F_OFD_SETLK, &lock) != 0)
        *ret_errno = errno == EACCES ? EAGAIN : errno;
    else if (!lock_file_is_current(fd, path))
        *ret_errno = EAGAIN;
    else
        return fd;
    close(fd);
    return -1;
}

static int epoch_read(struct sqlite_store *store, uint64_t *ret_epoch)
{
    sqlite3_stmt *stmt = stmt_use(store, STMT_EPOCH);
    sqlite_bind(stmt, 1, store->base.config->node);
    int rc = sqlite3_step(stmt);
    *ret_epoch = rc == SQLITE_ROW ? (uint64_t)sqlite3_column_int64(stmt, 0) : 0;
    sqlite3_reset(stmt);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int epoch_bump(struct sqlite_store *store)
{
    int rc = run_simple(store, STMT_BEGIN_WRITE);
    if (rc != SQLITE_OK)
        return rc;
    sqlite3_stmt *stmt = stmt_use(store, STMT_EPOCH_BUMP);
    sqlite_bind(stmt, 1, store->base.config->node);
    sqlite_bind(stmt, 2, store->base.url);
    rc = stmt_run(stmt);
    uint64_t epoch = 0;
    if (rc == SQLITE_OK)
        rc = epoch_read(store, &epoch);
    if (rc == SQLITE_OK)
        rc = run_simple(store, STMT_COMMIT);
    if (rc == SQLITE_OK)
        store->epoch = epoch;
    return rc;
}

static void lock_release(struct sqlite_store *store)
{
    if (store->lock_fd >= 0)
        close(store->lock_fd);
    store->lock_fd = -1;
}

static void lock_try(struct sqlite_store *store)
{
    int error = 0;
    store->lock_fd = lock_file_take(store->lock_path, &error);
    if (store->lock_fd < 0 && error == EAGAIN) {
        event_post(store, STORE_REFUSED,
                   mem_printf("another process holds the lock of node %s (%s)",
                              store->base.config->node, store->lock_path));
        return;
    }
    if (store->lock_fd < 0) {
        event_post(store, STORE_LOST, mem_printf("%s: %s", store->lock_path, strerror(error)));
        return;
    }
    if (epoch_bump(store) != SQLITE_OK) {
        event_post(store, STORE_LOST, sqlite_why_failed(store->db, store->path));
        undo(store);
        lock_release(store);
        return;
    }
    store->stuck = false;
    event_post(store, STORE_READY,
               mem_printf("%s: node %s, epoch %llu", store->path, store->base.config->node,
                          (unsigned long long)store->epoch));
}

/* ---- the writer thread ---- */

/* Rolls back and fails the group. No change took effect, unless change_code is UNKNOWN. */
static void group_undo(struct sqlite_store *store, struct store_op *group, int change_code)
{
    undo(store);
    while (group) {
        struct store_op *next = group->next;
        store_op_finish(group, store_op_changes(group) ? change_code : CHXA_E_STORE_UNAVAILABLE);
        group = next;
    }
}

static bool group_has_change(const struct store_op *group)
{
    for (; group; group = group->next)
        if (store_op_changes(group))
            return true;
    return false;
}

static void group_fenced(struct sqlite_store *store, struct store_op *group, uint64_t epoch)
{
    group_undo(store, group, CHXA_E_STORE_CONFLICT);
    lock_release(store);
    event_post(store, STORE_LOST,
               mem_printf("another process now runs as node %s: epoch %llu, this one has %llu",
                          store->base.config->node, (unsigned long long)epoch,
                          (unsigned long long)store->epoch));
}

/* Returns false if SQLite failed on a request. */
static bool group_apply(struct sqlite_store *store, struct store_op *group)
{
    uint64_t now_ms = clock_monotonic_ms();
    for (struct store_op *op = group; op; op = op->next) {
        bool late = now_ms > op->deadline_ms;
        op->ret.code = late ? CHXA_E_STORE_UNAVAILABLE : apply(store, op);
        if (op->ret.code == SQL_FAILED)
            return false;
    }
    return true;
}

static void group_run(struct sqlite_store *store, struct store_op *group);

/* Reruns each request alone, so that one bad request does not fail the others. */
static void group_run_singly(struct sqlite_store *store, struct store_op *group)
{
    undo(store);
    while (group) {
        struct store_op *next = group->next;
        group->next = NULL;
        store_op_clear_results(group);
        group_run(store, group);
        group = next;
    }
}

static void group_run(struct sqlite_store *store, struct store_op *group)
{
    bool change = group_has_change(group);
    int rows_before = store->db ? sqlite3_total_changes(store->db) : 0;
    uint64_t epoch = store->epoch;
    if (store->lock_fd < 0 ||
        run_simple(store, change ? STMT_BEGIN_WRITE : STMT_BEGIN_READ) != SQLITE_OK ||
        (change && epoch_read(store, &epoch) != SQLITE_OK)) {
        if (store->lock_fd >= 0)
            group_failed(store, change);
        group_undo(store, group, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    if (epoch != store->epoch) {
        group_fenced(store, group, epoch);
        return;
    }
    if (!group_apply(store, group)) {
        if (group->next) {
            group_run_singly(store, group);
            return;
        }
        group_failed(store, change);
        group_undo(store, group, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    if (run_simple(store, STMT_COMMIT) != SQLITE_OK) {
        group_failed(store, change);
        group_undo(store, group, CHXA_E_STORE_UNKNOWN);
        return;
    }
    if (sqlite3_total_changes(store->db) != rows_before) /* a conflict writes nothing */
        change_worked(store);
    group->commits = change;
    while (group) {
        struct store_op *next = group->next;
        store_op_finish(group, group->ret.code);
        group = next;
    }
}

/* Tests whether changes work again, because the next real one may not come for a long time. */
static void try_change(struct sqlite_store *store)
{
    int rc = run_simple(store, STMT_BEGIN_WRITE);
    if (rc == SQLITE_OK)
        rc = run_simple(store, STMT_TOUCH);
    if (rc == SQLITE_OK)
        rc = run_simple(store, STMT_COMMIT);
    if (rc == SQLITE_OK)
        change_worked(store);
    undo(store);
}

/* Dequeues as many requests as fit in one transaction, or all when stopping. Needs the mutex. */
static struct store_op *group_take(struct sqlite_queue *queue)
{
    struct store_op *group = queue->head, **end = &queue->head;
    size_t bytes = 0;
    for (size_t n = 0; *end; n++, end = &(*end)->next) {
        bytes += (*end)->text_bytes + (*end)->writes_bytes;
        if (!queue->stop && n > 0 && (n == GROUP_MAX || bytes > GROUP_BYTES_MAX))
            break;
    }
    struct store_op *rest = *end;
    *end = NULL;
    queue->head = rest;
    if (rest == NULL)
        queue->end = &queue->head;
    return group;
}

/* Waits for a group. May return NULL when stopping, or when the lock or a change is due a retry. */
static struct store_op *group_wait(struct sqlite_store *store, bool *ret_stop)
{
    struct sqlite_queue *queue = &store->queue;
    uv_mutex_lock(&queue->mutex);
    while (queue->head == NULL && !queue->stop) {
        uint64_t pause_ms = store->lock_fd < 0 ? LOCK_RETRY_MS : store->stuck ? STUCK_RETRY_MS : 0;
        if (pause_ms == 0) {
            uv_cond_wait(&queue->cond, &queue->mutex);
        } else {
            uv_cond_timedwait(&queue->cond, &queue->mutex, pause_ms * 1000000ull);
            break;
        }
    }
    struct store_op *group = group_take(queue);
    *ret_stop = queue->stop;
    uv_mutex_unlock(&queue->mutex);
    return group;
}

static void sqlite_close_db(struct sqlite_store *store)
{
    for (int i = 0; i < STMT_COUNT; i++)
        sqlite3_finalize(store->stmts[i]);
    sqlite3_close(store->db);
    store->db = NULL;
    lock_release(store);
}

static void writer_main(void *arg)
{
    struct sqlite_store *store = arg;
    for (;;) {
        if (store->lock_fd < 0)
            lock_try(store);
        bool stop = false;
        struct store_op *group = group_wait(store, &stop);
        if (stop) {
            group_undo(store, group, CHXA_E_STORE_UNAVAILABLE);
            break;
        }
        if (group)
            group_run(store, group);
        else if (store->stuck && store->lock_fd >= 0)
            try_change(store);
    }
    sqlite_lister_stop(store->lister);
    sqlite_close_db(store);
    store_post(&store->base, &store->exited);
}

/* ---- the loop's side ---- */

void sqlite_queue_init(struct sqlite_queue *queue)
{
    queue->end = &queue->head;
    int rc = uv_mutex_init(&queue->mutex);
    assert(rc == 0);
    rc = uv_cond_init(&queue->cond);
    assert(rc == 0);
}

void sqlite_queue_push(struct sqlite_queue *queue, struct store_op *op)
{
    uv_mutex_lock(&queue->mutex);
    op->next = NULL;
    *queue->end = op;
    queue->end = &op->next;
    uv_cond_signal(&queue->cond);
    uv_mutex_unlock(&queue->mutex);
}

void sqlite_queue_stop(struct sqlite_queue *queue)
{
    uv_mutex_lock(&queue->mutex);
    queue->stop = true;
    uv_cond_signal(&queue->cond);
    uv_mutex_unlock(&queue->mutex);
}

void sqlite_queue_destroy(struct sqlite_queue *queue)
{
    uv_mutex_destroy(&queue->mutex);
    uv_cond_destroy(&queue->cond);
}

static void sqlite_start(struct store *base, struct store_op *op)
{
    struct sqlite_store *store = (struct sqlite_store *)base;
    if (op->kind == STORE_OP_LIST || op->kind == STORE_OP_SINKS || op->kind == STORE_OP_COUNT)
        sqlite_lister_start(store->lister, op);
    else
        sqlite_queue_push(&store->queue, op);
}

static void sqlite_close(struct store *base)
{
    sqlite_queue_stop(&((struct sqlite_store *)base)->queue);
}

static void writer_exited(struct store_mail *mail)
{
    struct sqlite_store *store =
        (struct sqlite_store *)((char *)mail - offsetof(struct sqlite_store, exited));
    uv_thread_join(&store->thread); /* the thread is already exiting */
    store_impl_closed(&store->base);
}

static void sqlite_free(struct sqlite_store *store)
{
    free(store->lock_path);
    free(store);
}

static void sqlite_destroy(struct store *base)
{
    struct sqlite_store *store = (struct sqlite_store *)base;
    sqlite_queue_destroy(&store->queue);
    store_base_clear(base);
    sqlite_free(store);
}

static const struct store_impl sqlite_impl = {sqlite_start, sqlite_close, sqlite_destroy};

/* ---- opening (the loop's thread, before the writer exists) ---- */

/* Switching a new file to WAL briefly needs exclusive access, and ignores the busy handler. */
static int set_wal(sqlite3 *db)
{
    int rc = SQLITE_BUSY;
    for (int i = 0; i < 100 && (rc & 0xff) == SQLITE_BUSY; i++) {
        if (i)
            usleep(10000);
        rc = sqlite3_exec(db, "PRAGMA journal_mode = WAL", NULL, NULL, NULL);
    }
    return rc;
}

/* Says why the file cannot be opened. After it has failed to create a file, SQLite tries to read it,
 * and reports only that second error. */
static int why_not_opened(const struct sqlite_store *store)
{
    int reason = sqlite3_system_errno(store->db);
    char *path = mem_strdup(store->path);
    if (reason == ENOENT && access(dirname(path), W_OK) != 0)
        reason = errno;
    free(path);
    return reason;
}

static int sqlite_open_db(struct sqlite_store *store, const struct config *config,
                          struct error *error)
{
    int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
    if (sqlite3_open_v2(store->path, &store->db, flags, NULL) != SQLITE_OK) {
        int reason = why_not_opened(store);
        return error_set(error, CHXA_E_STORE_UNAVAILABLE,
                         "%s: %s: %s (its folder must exist, and chxad's user must own it)",
                         store->path, sqlite3_errmsg(store->db), strerror(reason));
    }
    sqlite3_extended_result_codes(store->db, 1);
    int busy_ms = (int)config->store_timeout_ms;
    sqlite3_busy_timeout(store->db, busy_ms);
    if (set_wal(store->db) != SQLITE_OK ||
        sqlite3_exec(store->db,
                     config->fsync ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = OFF", NULL,
                     NULL, NULL) != SQLITE_OK)
        return sqlite_fail(store->db, store->path, error);
    int code = sqlite_schema_prepare(store->db, store->path, config->cluster, error);
    char *id = code ? NULL : sqlite_meta(store->db, "id");
    if (id)
        snprintf(store->base.id, sizeof store->base.id, "%s", id);
    else if (code == 0)
        code = sqlite_fail(store->db, store->path, error);
    free(id);
    if (code == 0 && sqlite_upgrade_left(store->db, &store->upgrade) != 0)
        code = sqlite_fail(store->db, store->path, error);
    store->base.upgraded = !store->upgrade.records;
    for (int i = 0; code == 0 && i < STMT_COUNT; i++)
        if (sqlite3_prepare_v3(store->db, sqlite_sql[i], -1, SQLITE_PREPARE_PERSISTENT,
                               &store->stmts[i], NULL) != SQLITE_OK)
            code = sqlite_fail(store->db, store->path, error);
    return code ? code : sqlite_lister_open(store->path, busy_ms, &store->lister, error);
}

int store_sqlite_open(uv_loop_t *loop, const struct config *config, const char *url,
                      store_event_cb *on_event, void *arg, struct store **ret_store,
                      struct error *error)
{
    struct sqlite_store *store = mem_alloc(sizeof *store);
    store->path = config->store + strlen("sqlite:");
    store->lock_path = mem_printf("%s.%s.lock", store->path, config->node);
    store->lock_fd = -1;
    int code = sqlite_open_db(store, config, error);
    if (code) {
        sqlite_close_db(store);
        sqlite_free(store);
        return code;
    }
    store->exited.run = writer_exited;
    sqlite_queue_init(&store->queue);
    store_base_init(&store->base, &sqlite_impl, loop, config, url, on_event, arg);
    int rc = uv_thread_create(&store->thread, writer_main, store);
    assert(rc == 0);
    *ret_store = &store->base;
    return 0;
}
