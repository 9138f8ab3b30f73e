/* SPDX-License-Identifier: Apache-2.0
 *
 * Making staged parts durable: see staged_sync in part_files.h. Threads: any worker.
 *
 * Each fsync waits for the filesystem's journal, and even a small part needs a dozen. A syncfs
 * waits once, but for everybody's data. So we use it for many files, or when little data is dirty.
 * On old kernels syncfs reports no write errors; on new ones it reports errors of any file, once.
 * So we check our files afterwards: each keeps its error until it is reported. If syncfs fails, we
 * fsync the files one by one.
 *
 * After a failed fsync, the kernel may drop the pages and let the next fsync succeed (PostgreSQL's
 * "fsyncgate", 2018). So only the first result counts. During a sync, the transaction's folder has
 * a file "syncing". A process that finds it knows that its predecessor died without a result.
 */
#include "staging/part_files.h"

#include "proto/text.h"
#include "staging/part_dirs.h"
#include "staging/staging_format.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/vfs.h>
#include <unistd.h>

#ifndef FUSE_SUPER_MAGIC /* in the headers of older kernels */
#define FUSE_SUPER_MAGIC 0x65735546
#endif

/* With at most this much dirty data per part, one syncfs is faster. */
#define DIRTY_BYTES_PER_PART (8u << 20)
#define NS_PER_SECOND        INT64_C(1000000000)
#define SYNCING_FILE         "syncing"

enum sync_visit {
    SYNC_COUNT, /* count files until files_left is 0 */
    SYNC_FSYNC, /* fsync files and directories */
    SYNC_ASK,   /* after a syncfs: check each file for write errors */
};

struct syncing {
    const struct chxa_part *parts; /* on all disks */
    size_t n_parts;
    const char *root; /* of the current disk */
    uint32_t disk;
    int staged; /* the transaction's folder there */
    enum sync_visit does;
    size_t files_left; /* how many more files may be synced one by one */
    unsigned depth;
    bool refused; /* the disk may have lost a write */
    struct error *error;
};

/* 0 or negative errno. */
static int sync_file(struct syncing *syncing, int fd)
{
    int result = syncing->does == SYNC_FSYNC
                     ? fsync(fd)
                     : sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE);
    if (result == 0)
        return 0;
    syncing->refused = true;
    return -errno;
}

static int sync_tree(struct syncing *syncing, int dir);

static int sync_visit(void *arg, int dir, const struct dirent64 *entry)
{
    struct syncing *syncing = arg;
    const char *name = entry->d_name;
    struct stat status = {0};
    if (entry->d_type == DT_UNKNOWN && fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    bool is_folder = entry->d_type == DT_DIR || S_ISDIR(status.st_mode);
    if (!is_folder && syncing->does == SYNC_COUNT) {
        bool too_many = syncing->files_left == 0;
        syncing->files_left -= !too_many;
        return too_many;
    }
    if (is_folder && syncing->depth > 1)
        return -ELOOP;
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    if (is_folder) {
        syncing->depth++;
        int result = sync_tree(syncing, fd);
        syncing->depth--;
        return result;
    }
    int result = sync_file(syncing, fd);
    close(fd);
    return result;
}

/* Closes `dir`. */
static int sync_tree(struct syncing *syncing, int dir)
{
    int result = syncing->does == SYNC_FSYNC ? sync_file(syncing, dir) : 0;
    if (result == 0)
        return dirs_each(dir, sync_visit, syncing);
    dirs_close(&dir);
    return result;
}

/* Visits the files of all parts on the disk. 0, 1 (counting: too many) or an error code. */
static int sync_parts(struct syncing *syncing, enum sync_visit does)
{
    int result = 0;
    syncing->does = does;
    for (size_t i = 0; result == 0 && i < syncing->n_parts; i++) {
        if (syncing->parts[i].disk != syncing->disk)
            continue;
        struct staged_entry_name name = staged_part_name(syncing->parts[i].number);
        result = dirs_open_at(syncing->staged, name.text);
        if (result >= 0)
            result = sync_tree(syncing, result);
        if (result < 0)
            return dirs_failed(syncing->error, result, "make durable a staged part under",
                               syncing->root, name.text);
    }
    return result;
}

/* Syncs the files beside the parts. Each may be missing. 0 or an error code. */
static int sync_notes(struct syncing *syncing)
{
    static const char *const names[] = {XID_FILE, RECORD_FILE, JOURNAL_FILE, FORMAT_FILE};
    int number = 0;
    for (size_t i = 0; number == 0 && i < sizeof names / sizeof names[0]; i++) {
        int fd = openat(syncing->staged, names[i], O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        if (fd >= 0)
            number = sync_file(syncing, fd);
        else if (errno != ENOENT)
            number = -errno;
        dirs_close(&fd);
    }
    return dirs_failed(syncing->error, number, "make durable a note under", syncing->root,
                       STAGING_AREA);
}

static int sync_one_by_one(struct syncing *syncing)
{
    int result = sync_parts(syncing, SYNC_FSYNC);
    if (result == 0)
        result = sync_notes(syncing);
    if (result != 0)
        return result;
    int root = dirs_open(syncing->root);
    int area = root < 0 ? root : dirs_open_at(root, STAGING_AREA);
    const int folders[] = {syncing->staged, area, root};
    int number = area < 0 ? area : 0;
    for (size_t i = 0; number == 0 && i < sizeof folders / sizeof folders[0]; i++)
        number = sync_file(syncing, folders[i]);
    dirs_close(&area);
    dirs_close(&root);
    return dirs_failed(syncing->error, number, "make durable", syncing->root, STAGING_AREA);
}

/* Returns the dirty bytes of all filesystems, or UINT64_MAX if unknown. */
static uint64_t dirty_bytes(void)
{
    FILE *file = fopen("/proc/meminfo", "re");
    char line[128];
    uint64_t sum = 0, kilobytes;
    unsigned found = 0;
    while (file && fgets(line, sizeof line, file)) {
        if (sscanf(line, "Dirty: %" SCNu64, &kilobytes) != 1 &&
            sscanf(line, "Writeback: %" SCNu64, &kilobytes) != 1)
            continue;
        sum += kilobytes << 10;
        found++;
    }
    if (file)
        fclose(file);
    return found == 2 ? sum : UINT64_MAX;
}

/* Runs one syncfs. Returns 0 if the parts are durable, 1 if syncfs failed, or an error code. After
 * 1, the files still hold their own errors, so an fsync of each shows whether it was affected. The
 * fsync here has nothing to write: it detects a failure of the filesystem's journal. */
static int sync_at_once(struct syncing *syncing)
{
    if (syncfs(syncing->staged) != 0)
        return 1;
    syncing->refused = fsync(syncing->staged) != 0;
    if (syncing->refused)
        return dirs_failed(syncing->error, errno, "make durable", syncing->root, STAGING_AREA);
    int result = sync_parts(syncing, SYNC_ASK);
    return result ? result : sync_notes(syncing);
}

static bool pays(const struct statfs *on, size_t n_parts)
{
    bool reaches_disk = on->f_type == EXT4_SUPER_MAGIC || on->f_type == XFS_SUPER_MAGIC ||
                        on->f_type == BTRFS_SUPER_MAGIC;
    return reaches_disk && dirty_bytes() / DIRTY_BYTES_PER_PART <= n_parts;
}

/* These filesystems run in another process or machine; their syncfs only forwards the data. */
static bool only_forwards(const struct statfs *on)
{
    return on->f_type == FUSE_SUPER_MAGIC || on->f_type == V9FS_MAGIC;
}

bool dirs_syncfs_pays(int dir, size_t n_parts, bool too_many)
{
    struct statfs on;
    return fstatfs(dir, &on) == 0 && !only_forwards(&on) && (too_many || pays(&on, n_parts));
}

static int sync_staged(struct syncing *syncing)
{
    struct statfs on = {0};
    fstatfs(syncing->staged, &on);
    if (only_forwards(&on))
        return sync_one_by_one(syncing);
    int result = pays(&on, syncing->n_parts) ? 1 : sync_parts(syncing, SYNC_COUNT);
    if (result < 0)
        return result;
    result = result ? sync_at_once(syncing) : 1;
    return result <= 0 ? result : sync_one_by_one(syncing);
}

static int sync_disk(struct syncing *syncing, const char *xid)
{
    int *staged = &syncing->staged;
    int result = dirs_need_staged(syncing->root, xid, staged, syncing->error);
    if (result != 0)
        return result;
    int note = openat(*staged, SYNCING_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int number = note < 0 ? errno : 0;
    syncing->refused = number == EEXIST;
    if (syncing->refused)
        result =
            error_set(syncing->error, CHXA_E_IO_FAILED,
                      "chxad ended while it made the staged parts under %s durable", syncing->root);
    else if (number != 0)
        result = dirs_failed(syncing->error, number, "begin to make durable", syncing->root,
                             STAGING_AREA);
    else
        result = sync_staged(syncing);
    if (note >= 0 && !syncing->refused && unlinkat(*staged, SYNCING_FILE, 0) != 0 && result == 0)
        result =
            dirs_failed(syncing->error, errno, "remove a note under", syncing->root, SYNCING_FILE);
    dirs_close(&note);
    dirs_close(staged);
    return result;
}

static bool disk_in_use(const struct chxa_part *parts, size_t n_parts, size_t disk)
{
    for (size_t i = 0; i < n_parts; i++)
        if (parts[i].disk == disk)
            return true;
    return false;
}

int staged_sync(const char *xid, char *const *roots, size_t n_roots, const struct chxa_part *parts,
                size_t n_parts, size_t files_max, struct error *error)
{
    struct syncing syncing = {
        .parts = parts, .n_parts = n_parts, .files_left = files_max, .error = error};
    int result = 0;
    for (size_t i = 0; i < n_parts; i++)
        assert(parts[i].disk < n_roots);
    for (size_t disk = 0; result == 0 && disk < n_roots; disk++) {
        syncing.root = roots[disk];
        syncing.disk = (uint32_t)disk;
        if (disk_in_use(parts, n_parts, disk))
            result = sync_disk(&syncing, xid);
    }
    if (!syncing.refused)
        return result;
    return error_set(error, CHXA_E_PARTS_LOST,
                     "%s: the staged rows may not be on disk; roll back and write the rows again",
                     error_message(error));
}

static int start_file(void *arg, int dir, const struct dirent64 *entry)
{
    (void)arg;
    int fd = openat(dir, entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) /* a flag that waits would also take the file's error */
        sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
    dirs_close(&fd);
    return 0;
}

struct starting {
    int64_t seen_ns, newest_ns; /* a part's last rename sets its ctime */
};

static int start_part(void *arg, int dir, const struct dirent64 *entry)
{
    struct starting *starting = arg;
    struct stat status;
    if (fstatat(dir, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return 0;
    int64_t changed_ns = status.st_ctim.tv_sec * NS_PER_SECOND + status.st_ctim.tv_nsec;
    if (changed_ns > starting->newest_ns)
        starting->newest_ns = changed_ns;
    bool is_new = changed_ns > starting->seen_ns || chxa_has_prefix(entry->d_name, "tmp_insert_");
    int part = is_new ? dirs_open_at(dir, entry->d_name) : -1;
    if (part >= 0)
        dirs_each(part, start_file, NULL);
    return 0;
}

void parts_start_writing(const char *path, int64_t *seen_ns)
{
    struct starting starting = {*seen_ns, *seen_ns};
    int table = dirs_open(path);
    if (table >= 0)
        dirs_each(table, start_part, &starting);
    *seen_ns = starting.newest_ns;
}

int dir_sync(const char *path, struct error *error)
{
    int fd = dirs_open(path);
    if (fd < 0)
        return dirs_failed(error, fd, "open", path, NULL);
    int result = dirs_failed(error, fsync(fd) == 0 ? 0 : errno, "fsync", path, NULL);
    dirs_close(&fd);
    return result;
}
