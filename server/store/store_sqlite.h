/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by store_sqlite*.c, the only files that use SQLite.
 *
 *   store_sqlite.c         requests, the writer thread, lock and epoch
 *   store_sqlite_list.c    lists, on their own thread and connection
 *   store_sqlite_schema.c  creating and checking the tables
 *   store_sqlite_upgrade.c files of older releases
 */
#ifndef CHXA_STORE_STORE_SQLITE_H
#define CHXA_STORE_STORE_SQLITE_H

#include "base/error.h"
#include "record/record.h"

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* The store's age when a record finished, or NULL if the record is unreadable. SQLite uses the
 * index of finished records only if a query has exactly this expression. */
#define SQLITE_FINISHED_AGE                                                                        \
    "(CASE WHEN json_valid(record) THEN coalesce(json_extract(record, '$.finished_age_ms'), 0) "   \
    "END)"

/* The same for its sink ('' if it is unreadable), and for the flag `checkpointed`. */
#define SQLITE_SINK "(CASE WHEN json_valid(record) THEN json_extract(record, '$.sink') ELSE '' END)"
#define SQLITE_CHECKPOINTED                                                                        \
    "(CASE WHEN json_valid(record) THEN json_extract(record, '$.checkpointed') END)"

/* Indexes of expressions, so no process can forget to update them. Retention uses the first two. */
#define SQLITE_INDEXES                                                                             \
    "CREATE INDEX txns_finished ON txns (" SQLITE_FINISHED_AGE ", xid) WHERE NOT unfinished;"      \
    "CREATE INDEX txns_checkpointed ON txns (owner, " SQLITE_FINISHED_AGE ", xid)"                 \
    " WHERE NOT unfinished AND " SQLITE_CHECKPOINTED ";"                                           \
    "CREATE INDEX txns_open_sink ON txns (" SQLITE_SINK ", xid) WHERE unfinished;"

/* A sink's forgotten_age_ms, from the first line of its entry. Its index is no part of the schema's
 * version: every release keeps it up to date, and works without it. */
#define SQLITE_SINK_HEAD "substr(entry, 1, instr(entry, char(10)))"
#define SQLITE_FORGOTTEN                                                                           \
    "(CASE WHEN json_valid(" SQLITE_SINK_HEAD ") THEN json_extract(" SQLITE_SINK_HEAD              \
    ", '$.forgotten_age_ms') END)"
#define SQLITE_FORGOTTEN_INDEX                                                                     \
    "CREATE INDEX IF NOT EXISTS sinks_forgotten ON sinks (" SQLITE_FORGOTTEN                       \
    ") WHERE " SQLITE_FORGOTTEN " > 0"

#define SQLITE_SCHEMA_VERSION 6
/* Returned by the writer thread's functions if SQLite failed. No chxa code is positive. */
#define SQL_FAILED 1

/* Creates the tables in a new file, or checks that the file is a chxa store of this cluster, and
 * upgrades an older one. path is for messages. Fails with CHXA_E_STORE_UNAVAILABLE. */
int sqlite_schema_prepare(sqlite3 *db, const char *path, const char *cluster, struct error *error);
/* Describes SQLite's last error and what to do about it. The caller frees the text. */
char *sqlite_why_failed(sqlite3 *db, const char *path);
/* Call right after a failed read. Logs the error unless it repeats *said, which starts as 0. */
void sqlite_read_failed(sqlite3 *db, const char *path, int *said);
/* Puts SQLite's last error into *error, for a failed open. */
int sqlite_fail(sqlite3 *db, const char *path, struct error *error);
/* Returns a value from the file's metadata, or NULL if SQLite failed. The caller frees it. */
char *sqlite_meta(sqlite3 *db, const char *name);

/* True if a process holds that node's lock, or if that cannot be told. Not for our own lock. */
bool sqlite_node_is_live(const char *path, const char *node);

/* ---- store_sqlite_upgrade.c ---- */

/* Changes the tables of an older version, inside the caller's transaction. The records follow later
 * (store_upgrade_record). Fails with CHXA_E_STORE_UNAVAILABLE. */
int sqlite_upgrade_schema(sqlite3 *db, const char *path, int64_t version, struct error *error);
/* What an upgrade has left to do. */
struct sqlite_upgrade {
    bool records;    /* until sqlite_upgrade_end */
    bool old_writes; /* the next two functions must be called */
};
/* These return 0 or SQL_FAILED; reading old writes also INVALID_RECORD. */
int sqlite_upgrade_left(sqlite3 *db, struct sqlite_upgrade *ret_left);
int sqlite_old_writes_read(sqlite3 *db, struct chxa_record *record);
int sqlite_old_writes_remove(sqlite3 *db, const char *xid);
int sqlite_upgrade_end(sqlite3 *db);

/* ---- statements, queues, lists ---- */

/* Does not copy the text: keep it valid until the statement is reset. */
void sqlite_bind(sqlite3_stmt *stmt, int index, const char *text);

struct store_op;
struct sqlite_lister;

/* Requests waiting for a thread. */
struct sqlite_queue {
    uv_mutex_t mutex;
    uv_cond_t cond;
    struct store_op *head, **end; /* under mutex */
    bool stop;                    /* under mutex */
};
void sqlite_queue_init(struct sqlite_queue *queue);
void sqlite_queue_push(struct sqlite_queue *queue, struct store_op *op);
void sqlite_queue_stop(struct sqlite_queue *queue);
void sqlite_queue_destroy(struct sqlite_queue *queue);

/* Opens a second connection to the existing file. path must outlive the lister. Fails with
 * CHXA_E_STORE_UNAVAILABLE. */
int sqlite_lister_open(const char *path, int busy_ms, struct sqlite_lister **ret_lister,
                       struct error *error);
/* Queues a list request. The lister ends it with store_op_finish. */
void sqlite_lister_start(struct sqlite_lister *lister, struct store_op *op);
/* Fails queued requests (UNAVAILABLE) and stops the thread. Blocks for at most one page. Accepts
 * NULL. */
void sqlite_lister_stop(struct sqlite_lister *lister);

#endif
