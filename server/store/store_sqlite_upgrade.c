/* SPDX-License-Identifier: Apache-2.0
 *
 * SQLite files of older releases.
 *
 *   3  8f42924: a row for each write, no id, finished records indexed by their wall time
 *   5  7a0c8d8: no indexes by sink, or of the records that expire early
 *
 * The tables change at once, in the transaction that opens the file. The rows of version 3's writes
 * move to the table old_writes, where a get finds them until their record is converted. The meta
 * value "upgrading" stays until all records are.
 */
#include "store/store_sqlite.h"

#include "base/log.h"
#include "proto/errors.h"
#include "record/record_upgrade.h"

#include <stdlib.h>

static const char from_3[] =
    "ALTER TABLE writes RENAME TO old_writes;"
    "CREATE TABLE writes (xid TEXT PRIMARY KEY NOT NULL, body TEXT NOT NULL);"
    "INSERT INTO meta VALUES ('id', lower(hex(randomblob(8))));";
static const char from_any[] =
    "DROP INDEX txns_finished;" SQLITE_INDEXES "INSERT INTO meta VALUES ('upgrading', 'records');";

static int run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK ? 0 : SQL_FAILED;
}

/* Fails if a node still uses the file, because an older process would go on writing into tables
 * that have changed. One that takes its lock after this check has opened the file before, which
 * only a start at the same moment does. */
static int check_all_stopped(sqlite3 *db, const char *path, struct error *error)
{
    sqlite3_stmt *stmt = NULL;
    int code = 0, rc = sqlite3_prepare_v2(db, "SELECT name FROM nodes", -1, &stmt, NULL);
    while (stmt && code == 0 && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *node = (const char *)sqlite3_column_text(stmt, 0);
        if (sqlite_node_is_live(path, node))
            code = error_set(error, CHXA_E_STORE_UNAVAILABLE,
                             "%s needs an upgrade, but the older chxad of node %s still uses it: "
                             "stop that one first",
                             path, node);
    }
    if (code == 0 && rc != SQLITE_DONE)
        code = sqlite_fail(db, path, error);
    sqlite3_finalize(stmt);
    return code;
}

int sqlite_upgrade_schema(sqlite3 *db, const char *path, int64_t version, struct error *error)
{
    if (version != 3 && version != 5)
        return error_set(error, CHXA_E_STORE_UNAVAILABLE,
                         "%s has schema version %lld, which no release has written: run the chxad "
                         "that made it",
                         path, (long long)version);
    int code = check_all_stopped(db, path, error);
    if (code)
        return code;
    log_info("upgrading the store's tables", "path=\"%s\" from=%lld to=%d", path,
             (long long)version, SQLITE_SCHEMA_VERSION);
    char *sql = sqlite3_mprintf("%s%sPRAGMA user_version = %d;", version == 3 ? from_3 : "",
                                from_any, SQLITE_SCHEMA_VERSION);
    if (sql == NULL || run(db, sql) != 0)
        code = sqlite_fail(db, path, error);
    sqlite3_free(sql);
    return code;
}

static int has_row(sqlite3 *db, const char *sql, bool *ret_has)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &stmt, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(stmt);
    sqlite3_finalize(stmt);
    *ret_has = rc == SQLITE_ROW;
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? 0 : SQL_FAILED;
}

int sqlite_upgrade_left(sqlite3 *db, struct sqlite_upgrade *ret_left)
{
    *ret_left = (struct sqlite_upgrade){0};
    bool has_table = false;
    int code = has_row(db, "SELECT 1 FROM meta WHERE name = 'upgrading'", &ret_left->records);
    if (code == 0)
        code = has_row(db, "SELECT 1 FROM sqlite_master WHERE name = 'old_writes'", &has_table);
    if (code == 0 && has_table)
        code = has_row(db, "SELECT 1 FROM old_writes", &ret_left->old_writes);
    return code;
}

int sqlite_old_writes_read(sqlite3 *db, struct chxa_record *record)
{
    sqlite3_stmt *stmt = NULL;
    if (sqlite3_prepare_v2(db, "SELECT body FROM old_writes WHERE xid = ?1 ORDER BY seq", -1, &stmt,
                           NULL) != SQLITE_OK)
        return SQL_FAILED;
    sqlite_bind(stmt, 1, record->xid);
    int code = 0, rc = SQLITE_DONE;
    while (code == 0 && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(stmt, 0);
        code = chxa_old_write_add(record, text ? text : "", (size_t)sqlite3_column_bytes(stmt, 0));
    }
    sqlite3_finalize(stmt);
    if (code || rc != SQLITE_DONE)
        return code ? code : SQL_FAILED;
    chxa_old_writes_end(record);
    return 0;
}

int sqlite_old_writes_remove(sqlite3 *db, const char *xid)
{
    char *sql = sqlite3_mprintf("DELETE FROM old_writes WHERE xid = %Q", xid);
    int code = sql ? run(db, sql) : SQL_FAILED;
    sqlite3_free(sql);
    return code;
}

int sqlite_upgrade_end(sqlite3 *db)
{
    return run(db, "DELETE FROM meta WHERE name = 'upgrading'");
}
