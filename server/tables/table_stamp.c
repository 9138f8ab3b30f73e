/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_stamp.h.
 */
#include "tables/table_stamp.h"

#include "base/buf.h"
#include "sql/sql.h"

#include <string.h>
#include <sys/stat.h>

#define NS_PER_S    1000000000
#define NS_PER_MS   1000000
#define SETTLING_MS 1000 /* the coarsest timestamp resolution of a filesystem in use */
/* A filesystem with finer timestamps takes them from the kernel's clock, which ticks every 10 ms at
 * the least. */
#define TICK_NS          10000000
#define FINE_SETTLING_MS 50

char *table_definition_path(const char *server_path, const char *database, const char *table)
{
    struct buf path = {0};
    buf_printf(&path, "%s/metadata/", server_path);
    sql_file_name(&path, database, strlen(database));
    buf_puts(&path, "/");
    sql_file_name(&path, table, strlen(table));
    buf_puts(&path, ".sql");
    return buf_take(&path);
}

static int64_t in_ns(struct timespec time)
{
    return (int64_t)time.tv_sec * NS_PER_S + time.tv_nsec;
}

bool table_stamp_read(const char *path, const char *table_path, struct table_stamp *ret_stamp)
{
    struct stat file, folder;
    *ret_stamp = (struct table_stamp){0};
    if (path == NULL || stat(path, &file) != 0 || !S_ISREG(file.st_mode) ||
        stat(table_path, &folder) != 0)
        return false;
    *ret_stamp = (struct table_stamp){
        .disk = file.st_dev,
        .inode = file.st_ino,
        .bytes = (uint64_t)file.st_size,
        .modified_ns = in_ns(file.st_mtim),
        .changed_ns = in_ns(file.st_ctim),
        .folder_disk = folder.st_dev,
        .folder_inode = folder.st_ino,
        .subfolders = folder.st_nlink > 2 ? folder.st_nlink - 2 : 0, /* btrfs always has 1 link */
    };
    return true;
}

bool table_stamp_equal(const struct table_stamp *a, const struct table_stamp *b)
{
    return a->inode != 0 && a->disk == b->disk && a->inode == b->inode && a->bytes == b->bytes &&
           a->modified_ns == b->modified_ns && a->changed_ns == b->changed_ns &&
           a->folder_disk == b->folder_disk && a->folder_inode == b->folder_inode;
}

bool table_stamp_holds(const struct table_stamp *stamp, const char *path)
{
    struct stat file;
    return stamp->inode != 0 && stat(path, &file) == 0 && stamp->disk == file.st_dev &&
           stamp->inode == file.st_ino && stamp->changed_ns == in_ns(file.st_ctim);
}

/* Clock changes are safe. Setting it back keeps a new file unsettled for longer, which costs
 * queries. Setting it forward still gives the next file a different timestamp. */
bool table_stamp_settled(const struct table_stamp *stamp, int64_t now_ms)
{
    int64_t age_ms = now_ms - stamp->changed_ns / NS_PER_MS;
    bool is_fine = stamp->changed_ns % TICK_NS != 0;
    return stamp->inode != 0 && age_ms > (is_fine ? FINE_SETTLING_MS : SETTLING_MS);
}

bool table_stamp_precedes(int dir, const char *name, int64_t time_ms)
{
    struct stat file;
    if (fstatat(dir, name, &file, 0) != 0)
        return false;
    int64_t changed_ns = in_ns(file.st_ctim);
    bool is_fine = changed_ns % TICK_NS != 0;
    return time_ms - changed_ns / NS_PER_MS > (is_fine ? TICK_NS / NS_PER_MS : SETTLING_MS);
}
