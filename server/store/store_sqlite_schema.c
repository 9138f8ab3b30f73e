/* SPDX-License-Identifier: Apache-2.0
 *
 * The SQLite store's tables. A file of a newer version is refused, and stays as it is.
 *
 * Runs on the loop's thread while the file is opened, in one transaction: a crash leaves the file
 * as it was.
 */
#include "store/store_sqlite.h"

#include "base/log.h"
#include "base/mem.h"
#include "proto/errors.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#define APPLICATION_ID 0x63687861 /* "chxa" */

static const char sqlite_schema[] =
    "CREATE TABLE meta (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE nodes (name TEXT PRIMARY KEY, url TEXT NOT NULL, epoch INTEGER NOT NULL)"
    " WITHOUT ROWID;"
    "CREATE TABLE txns (xid TEXT PRIMARY KEY NOT NULL, version INTEGER NOT NULL,"
    " unfinished INTEGER NOT NULL, owner TEXT NOT NULL, record TEXT NOT NULL);"
    "CREATE INDEX txns_open ON txns (owner, xid) WHERE unfinished;"
    "CREATE INDEX txns_open_all ON txns (xid) WHERE unfinished;"
    /* One row holds all of a transaction's writes. */
    "CREATE TABLE writes (xid TEXT PRIMARY KEY NOT NULL, body TEXT NOT NULL);"
    /* store_sink.h defines the format of an entry. */
    "CREATE TABLE sinks (sink TEXT PRIMARY KEY NOT NULL, entry TEXT NOT NULL);" SQLITE_INDEXES
    "INSERT INTO meta VALUES ('id', lower(hex(randomblob(8))));";

static int sqlite_int(sqlite3 *db, const char *sql, int64_t *ret_value)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &stmt, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(stmt);
    if (rc == SQLITE_ROW)
        *ret_value = sqlite3_column_int64(stmt, 0);
    sqlite3_finalize(stmt);
    return rc == SQLITE_ROW ? SQLITE_OK : rc;
}

int sqlite_fail(sqlite3 *db, const char *path, struct error *error)
{
    return error_set(error, CHXA_E_STORE_UNAVAILABLE, "%s: %s", path, sqlite3_errmsg(db));
}

/* Runs inside BEGIN IMMEDIATE, so two processes that start together create the schema once. */
static int schema_create(sqlite3 *db, const char *path, const char *cluster, struct error *error)
{
    int64_t n_tables = 0;
    if (sqlite_int(db, "SELECT count(*) FROM sqlite_master", &n_tables) != SQLITE_OK)
        return sqlite_fail(db, path, error);
    if (n_tables > 0)
        return error_set(error, CHXA_E_STORE_UNAVAILABLE, "%s is the database of another program",
                         path);
    char *sql = sqlite3_mprintf("%sINSERT INTO meta VALUES ('cluster', %Q);"
                                "PRAGMA application_id = %d; PRAGMA user_version = %d;",
                                sqlite_schema, cluster, APPLICATION_ID, SQLITE_SCHEMA_VERSION);
    int rc = sql ? sqlite3_exec(db, sql, NULL, NULL, NULL) : SQLITE_NOMEM;
    sqlite3_free(sql);
    return rc == SQLITE_OK ? 0 : sqlite_fail(db, path, error);
}

char *sqlite_meta(sqlite3 *db, const char *name)
{
    sqlite3_stmt *stmt = NULL;
    char *value = NULL;
    if (sqlite3_prepare_v2(db, "SELECT value FROM meta WHERE name = ?1", -1, &stmt, NULL) ==
        SQLITE_OK) {
        sqlite_bind(stmt, 1, name);
        if (sqlite3_step(stmt) == SQLITE_ROW)
            value = mem_strdup((const char *)sqlite3_column_text(stmt, 0));
    }
    sqlite3_finalize(stmt);
    return value;
}

static int schema_check_cluster(sqlite3 *db, const char *path, const char *cluster,
                                struct error *error)
{
    char *owner = sqlite_meta(db, "cluster");
    int code = 0;
    if (owner == NULL)
        code = sqlite_fail(db, path, error);
    else if (strcmp(owner, cluster) != 0)
        code =
            error_set(error, CHXA_E_STORE_UNAVAILABLE,
                      "%s belongs to cluster %s, not to %s: check the settings store and cluster",
                      path, owner, cluster);
    free(owner);
    return code;
}

char *sqlite_why_failed(sqlite3 *db, const char *path)
{
    int rc = sqlite3_errcode(db) & 0xff, number = sqlite3_system_errno(db);
    char *reason = mem_strdup(sqlite3_errmsg(db)), *text;
    char *folder = mem_strdup(path), *slash = strrchr(folder, '/');
    struct statvfs disk;
    if (slash)
        slash[slash == folder] = '\0';
    bool full = rc == SQLITE_FULL || number == ENOSPC || number == EDQUOT;
    if (full && statvfs(slash ? folder : ".", &disk) == 0)
        text = mem_printf("the disk of %s is full: %llu bytes free on %s", path,
                          (unsigned long long)disk.f_bavail * disk.f_frsize, slash ? folder : ".");
    else
        text = mem_printf("%s: %s%s%s", path, reason, number ? ": " : "",
                          number ? strerror(number) : "");
    free(folder);
    free(reason);
    return text;
}

void sqlite_read_failed(sqlite3 *db, const char *path, int *said)
{
    int reason = sqlite3_extended_errcode(db);
    if ((reason & 0xff) == SQLITE_BUSY || reason == *said)
        return;
    *said = reason;
    char *why = sqlite_why_failed(db, path);
    log_error("the store cannot be read", "detail=\"%s\"", why);
    free(why);
}

int sqlite_schema_prepare(sqlite3 *db, const char *path, const char *cluster, struct error *error)
{
    int64_t version = 0, application = 0;
    if (sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL) != SQLITE_OK ||
        sqlite_int(db, "PRAGMA user_version", &version) != SQLITE_OK ||
        sqlite_int(db, "PRAGMA application_id", &application) != SQLITE_OK)
        return sqlite_fail(db, path, error);
    int code = 0;
    if (version == 0 && application == 0)
        code = schema_create(db, path, cluster, error);
    else if (application != APPLICATION_ID)
        code = error_set(error, CHXA_E_STORE_UNAVAILABLE, "%s is the database of another program",
                         path);
    else if (version > SQLITE_SCHEMA_VERSION)
        code = error_set(error, CHXA_E_STORE_UNAVAILABLE,
                         "%s has schema version %lld, but this chxad reads versions up to %d: run "
                         "the newer chxad that made it",
                         path, (long long)version, SQLITE_SCHEMA_VERSION);
    else if (version < SQLITE_SCHEMA_VERSION)
        code = sqlite_upgrade_schema(db, path, version, error);
    if (code == 0)
        code = schema_check_cluster(db, path, cluster, error);
    if (code == 0 && sqlite3_exec(db, "COMMIT", NULL, NULL, NULL) != SQLITE_OK)
        code = sqlite_fail(db, path, error);
    if (code == 0) /* a full disk must not stop the start */
        (void)sqlite3_exec(db, SQLITE_FORGOTTEN_INDEX, NULL, NULL, NULL);
    return code;
}
