/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_dirs.h.
 */
#include "staging/part_dirs.h"

#include "base/hash.h"
#include "base/mem.h"
#include "staging/part_files.h"
#include "staging/staging_format.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CHUNK_BYTES   16384u /* fits most checksums.txt files */
#define ENTRIES_BYTES 16384u /* lists a part's folder in one call */
#define SECTOR_BYTES  512
#define NEW_FILE      "new~"
#define DEPTH_MAX     16u /* a part has projections and their files: two levels */

struct staged_entry_name staged_part_name(uint64_t number)
{
    struct staged_entry_name name;
    snprintf(name.text, sizeof name.text, "%" PRIu64, number);
    return name;
}

struct staged_entry_name staged_out_name(uint64_t number)
{
    struct staged_entry_name name;
    snprintf(name.text, sizeof name.text, "%" PRIu64 OUT_SUFFIX, number);
    return name;
}

uint64_t staged_entry_number(const char *name)
{
    size_t digits = strspn(name, "0123456789");
    return digits <= 19 && name[digits] == '\0' ? strtoull(name, NULL, 10) : 0;
}

int dirs_failed(struct error *error, int number, const char *what, const char *path,
                const char *name)
{
    int code = number < 0 ? -number : number;
    if (code == 0)
        return 0;
    const char *slash = name ? "/" : "";
    name = name ? name : "";
    if (code == EPROTONOSUPPORT)
        return error_set(error, CHXA_E_INVALID_RECORD, "cannot %s %s%s%s: a newer chxad wrote it",
                         what, path, slash, name);
    if (code == EXDEV)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "cannot %s %s%s%s: the table and the root of its disk are on different "
                         "filesystems, so its rows cannot be staged. Give ClickHouse a disk whose "
                         "path is the mount point or a folder below it",
                         what, path, slash, name);
    return error_set(error, CHXA_E_IO_FAILED, "cannot %s %s%s%s: %s", what, path, slash, name,
                     strerror(code));
}

/* Names come from a directory listing, or were validated on input. */
static void check_component(const char *name)
{
    assert(strchr(name, '/') == NULL && strcmp(name, "..") != 0);
}

int dirs_open(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

int dirs_open_at(int dir, const char *name)
{
    check_component(name);
    int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

int dirs_open_below(const char *path, const char *name)
{
    check_component(name);
    char *whole = mem_printf("%s/%s", path, name);
    int fd = open(whole, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int number = fd < 0 ? -errno : fd;
    free(whole);
    return number;
}

int dirs_make_at(int dir, const char *name)
{
    int fd = dirs_open_at(dir, name);
    if (fd != -ENOENT)
        return fd;
    if (mkdirat(dir, name, 0700) != 0 && errno != EEXIST)
        return -errno;
    return dirs_open_at(dir, name);
}

/* Opens a transaction's folder, and creates it if it is missing. One thread at a time, so that a
 * concurrent write never finds it half made. Returns the descriptor or negative errno. */
static int staged_make(int area, const char *name, const char *xid)
{
    static pthread_mutex_t making = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&making);
    int fd = dirs_open_at(area, name), number = 0;
    if (fd == -ENOENT) {
        fd = mkdirat(area, name, 0700) == 0 ? dirs_open_at(area, name) : -errno;
        number = fd < 0 ? 0 : staging_format_begin(fd);
    }
    if (fd >= 0 && number == 0 && strchr(name, '~') && faccessat(fd, XID_FILE, F_OK, 0) != 0)
        number = dirs_put_file(fd, XID_FILE, xid, strlen(xid), 0600, false);
    pthread_mutex_unlock(&making);
    if (number)
        dirs_close(&fd);
    return number ? number : fd;
}

int dirs_open_staged(const char *root, const char *xid, bool create, int *ret_fd,
                     struct error *error)
{
    if (!chxa_xid_valid(xid))
        return error_set(error, CHXA_E_INVALID_XID, "%s", chxa_error_text(CHXA_E_INVALID_XID));
    char name[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(xid, name);
    int area = dirs_open_below(root, STAGING_AREA);
    if (area == -ENOENT) { /* the root itself may be missing */
        int root_fd = dirs_open(root);
        if (root_fd < 0)
            return dirs_failed(error, root_fd, "open", root, NULL);
        area = create ? dirs_make_at(root_fd, STAGING_AREA) : dirs_open_at(root_fd, STAGING_AREA);
        dirs_close(&root_fd);
    }
    int fd = area;
    if (area >= 0)
        fd = create ? staged_make(area, name, xid) : dirs_open_at(area, name);
    dirs_close(&area);
    int code = fd < 0 ? 0 : staging_format_check(fd, false, root, false, name, error);
    if (code) {
        dirs_close(&fd);
        return code;
    }
    if (fd == -ENOENT && !create)
        fd = -1;
    else if (fd < 0)
        return dirs_failed(error, fd, "open", root, STAGING_AREA);
    *ret_fd = fd;
    return 0;
}

int dirs_need_staged(const char *root, const char *xid, int *ret_fd, struct error *error)
{
    int result = dirs_open_staged(root, xid, false, ret_fd, error);
    if (result == 0 && *ret_fd < 0)
        return dirs_failed(error, ENOENT, "open the transaction's folder under", root,
                           STAGING_AREA);
    return result;
}

int dirs_open_area(const char *root, bool in_lost, int *ret_fd)
{
    int fd = dirs_open_below(root, STAGING_AREA);
    *ret_fd = -1;
    if (fd == -ENOENT) { /* a missing root is an error */
        int root_fd = dirs_open(root);
        if (root_fd < 0)
            return root_fd;
        fd = dirs_open_at(root_fd, STAGING_AREA);
        dirs_close(&root_fd);
    }
    if (fd >= 0 && in_lost) {
        int area = fd;
        fd = dirs_open_at(area, STAGING_LOST);
        dirs_close(&area);
    }
    *ret_fd = fd < 0 ? -1 : fd;
    return fd < 0 && fd != -ENOENT ? fd : 0;
}

int dirs_open_folder(const char *root, bool in_lost, const char *name, int *ret_folder)
{
    int area;
    int number = dirs_open_area(root, in_lost, &area);
    int folder = number == 0 && area >= 0 ? dirs_open_at(area, name) : -ENOENT;
    dirs_close(&area);
    *ret_folder = folder < 0 ? -1 : folder;
    if (number == 0 && folder < 0 && folder != -ENOENT)
        number = folder;
    return number;
}

int dirs_folder_failed(struct error *error, int number, const char *what, const char *root,
                       bool in_lost, const char *name)
{
    char *area = mem_printf("%s/" STAGING_AREA "%s", root, in_lost ? "/" STAGING_LOST : "");
    int code = dirs_failed(error, number, what, area, name);
    free(area);
    return code;
}

int dirs_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    check_component(from);
    check_component(to);
    if (renameat2(from_dir, from, to_dir, to, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno != EINVAL && errno != ENOSYS)
        return -errno;
    /* The filesystem lacks RENAME_NOREPLACE. Checking first is enough: nobody else creates our
     * names, and rename never replaces a non-empty directory. */
    struct stat there;
    if (fstatat(to_dir, to, &there, AT_SYMLINK_NOFOLLOW) == 0)
        return -EEXIST;
    return renameat(from_dir, from, to_dir, to) == 0 ? 0 : -errno;
}

int dirs_identity(int dir, const char *name, uint64_t *ret_inode, uint64_t *ret_birth_ns)
{
    struct statx status;
    *ret_inode = *ret_birth_ns = 0;
    if (statx(dir, name, AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS | STATX_BTIME, &status) != 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISDIR(status.stx_mode))
        return 0;
    *ret_inode = status.stx_ino;
    if (status.stx_mask & STATX_BTIME)
        *ret_birth_ns = (uint64_t)status.stx_btime.tv_sec * 1000000000u + status.stx_btime.tv_nsec;
    return 0;
}

uint64_t dirs_inode(int dir, const char *name, int *failure)
{
    uint64_t inode, birth_ns;
    int number = dirs_identity(dir, name, &inode, &birth_ns);
    if (number)
        *failure = number;
    return inode;
}

/* Avoids DIR, which costs three more system calls per folder. */
int dirs_each(int dir, dirs_visit *visit, void *arg)
{
    union {
        struct dirent64 first;
        char bytes[ENTRIES_BYTES];
    } entries;
    int result = 0;
    ssize_t got;
    do {
        /* glibc has no function for it before 2.30. */
        got = syscall(SYS_getdents64, dir, entries.bytes, sizeof entries.bytes);
        if (got < 0)
            result = -errno;
        for (ssize_t at = 0; at < got && result == 0;) {
            const struct dirent64 *entry = (const void *)(entries.bytes + at);
            at += entry->d_reclen;
            if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
                result = visit(arg, dir, entry);
        }
    } while (got > 0 && result == 0);
    close(dir);
    return result;
}

static int folder_remove(int dir, const char *name, unsigned depth);

static int entry_remove(void *arg, int dir, const struct dirent64 *entry)
{
    const char *name = entry->d_name;
    if (unlinkat(dir, name, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno != EISDIR && errno != EPERM)
        return -errno;
    return folder_remove(dir, name, *(unsigned *)arg + 1);
}

static int folder_remove(int dir, const char *name, unsigned depth)
{
    if (depth > DEPTH_MAX)
        return -ELOOP;
    int fd = dirs_open_at(dir, name);
    if (fd < 0)
        return fd == -ENOENT ? 0 : fd;
    int result = dirs_each(fd, entry_remove, &depth);
    if (result != 0)
        return result;
    return unlinkat(dir, name, AT_REMOVEDIR) == 0 || errno == ENOENT ? 0 : -errno;
}

int dirs_remove_tree(int dir, const char *name)
{
    int result = folder_remove(dir, name, 0);
    if (result != -ENOTDIR)
        return result;
    return unlinkat(dir, name, 0) == 0 || errno == ENOENT ? 0 : -errno;
}

int dirs_write(int fd, const char *data, size_t len)
{
    while (len > 0) {
        ssize_t written = write(fd, data, len);
        if (written < 0)
            return -errno;
        data += written;
        len -= (size_t)written;
    }
    return 0;
}

int dirs_read_file(int dir, const char *name, size_t bytes_max, struct buf *ret_content)
{
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    struct buf content = {.bytes_max = bytes_max};
    char chunk[CHUNK_BYTES];
    int result = 0;
    ssize_t got;
    /* Linux ends a read early before a bad sector, and reports the error at the next read. So only
     * a read that ends inside a sector proves the end of the file. */
    do {
        got = read(fd, chunk, sizeof chunk);
        if (got < 0)
            result = -errno;
        else if (!buf_append(&content, chunk, (size_t)got))
            result = -EFBIG;
    } while (got > 0 && got % SECTOR_BYTES == 0 && result == 0);
    close(fd);
    if (result == 0)
        *ret_content = content;
    else
        buf_clear(&content);
    return result;
}

int dirs_write_file(const char *root, int dir, const char *name, const char *text, bool durable)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    int number = fd < 0 ? -errno : dirs_write(fd, text, strlen(text));
    if (number == 0 && durable) {
        int area = dirs_open_below(root, STAGING_AREA);
        if (area < 0)
            number = area;
        else if (fsync(fd) != 0 || fsync(dir) != 0 || fsync(area) != 0)
            number = -errno;
        dirs_close(&area);
    }
    dirs_close(&fd);
    return number;
}

int dirs_put_file(int dir, const char *name, const char *data, size_t len, mode_t mode,
                  bool durable)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC;
    int fd = openat(dir, NEW_FILE, flags, 0600);
    if (fd < 0 && errno == EEXIST && unlinkat(dir, NEW_FILE, 0) == 0) /* a crash left it */
        fd = openat(dir, NEW_FILE, flags, 0600);
    if (fd < 0)
        return -errno;
    int result = dirs_write(fd, data, len);
    if (result == 0 && (fchmod(fd, mode) != 0 || (durable && fsync(fd) != 0) ||
                        renameat(dir, NEW_FILE, dir, name) != 0 || (durable && fsync(dir) != 0)))
        result = -errno;
    close(fd);
    return result;
}

int dirs_file_hash(int dir, const char *name, char ret_hex[HASH_HEX_BYTES + 1])
{
    struct buf content = {0};
    int result = dirs_read_file(dir, name, 0, &content);
    if (result == 0)
        hash_of(buf_str(&content), content.len, ret_hex);
    buf_clear(&content);
    return result;
}

void dirs_close(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}
