/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects changes to a table's definition on disk. ClickHouse keeps the definition in a file named
 * after the table, and replaces the file on RENAME, DROP, CREATE and every ALTER that changes it. A
 * stamp identifies one version of that file.
 *
 * Invariant: if two stamps of a path are equal and the first was settled, the file was not replaced
 * in between. A stamp does not show other tables, such as a new materialized view on this one.
 *
 * Threads: any worker (reading blocks); the rest is pure.
 */
#ifndef CHXA_CH_TABLE_STAMP_H
#define CHXA_CH_TABLE_STAMP_H

#include <stdbool.h>
#include <stdint.h>

struct table_stamp {
    uint64_t disk, inode, bytes;
    int64_t modified_ns, changed_ns;
    uint64_t folder_disk, folder_inode; /* identify the table's directory */
    uint64_t subfolders; /* of that directory; not part of the identity. 0: the disk does not say */
};

/* Returns <server_path>/metadata/<db>/<table>.sql, escaped as ClickHouse does. The path goes
 * through the database's name, so a replaced database is noticed too. malloc'd. Pure. */
char *table_definition_path(const char *server_path, const char *database, const char *table);

/* False, with *ret_stamp zeroed, if path is NULL or stat fails. */
bool table_stamp_read(const char *path, const char *table_path, struct table_stamp *ret_stamp);

/* True if both identify the same file; never for zeroed stamps. Pure. */
bool table_stamp_equal(const struct table_stamp *a, const struct table_stamp *b);

/* True if the file at path is still the one of this stamp. It does not look at the directory. */
bool table_stamp_holds(const struct table_stamp *stamp, const char *path);

/* True if the file is old enough that a replacement would get a different timestamp, even on a
 * filesystem with coarse timestamps that reuses inode numbers. Pure. */
bool table_stamp_settled(const struct table_stamp *stamp, int64_t now_ms);

/* True if the file or folder has not changed since that time. False if it cannot be found. dir may be
 * AT_FDCWD. */
bool table_stamp_precedes(int dir, const char *name, int64_t time_ms);

#endif
