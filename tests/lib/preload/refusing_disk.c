/* SPDX-License-Identifier: Apache-2.0
 *
 * For LD_PRELOAD: a disk that refuses to keep a file of the staging area, once, when the file that REFUSING_DISK names
 * says how:
 *
 *   refuse  fsync fails with EIO, and says yes the next time, as Linux does
 *   kill    … and the process is killed before it learns of it
 *
 * The size of the file that REFUSING_DISK_COUNTDOWN names is a countdown. Each call that opens,
 * lists or changes a directory entry takes one byte off, and the call that takes the last one fails
 * with EIO. A read counts, too, and ends after one sector, as if the next one were bad.
 *
 * tests/fault/test_disk_errors.py
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_staged_file(int fd, const char *in_path)
{
    char link[64], path[4096];
    struct stat status;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path - 1);
    if (len < 0 || fstat(fd, &status) != 0)
        return false;
    path[len] = '\0';
    return S_ISREG(status.st_mode) && strstr(path, "/chxa/") != NULL && strstr(path, in_path);
}

/* Reads the order, and takes it away. */
static bool ordered(char order[16])
{
    const char *path = getenv("REFUSING_DISK");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0)
        return false;
    ssize_t len = read(file, order, 15);
    close(file);
    order[len > 0 ? len : 0] = '\0';
    return unlink(path) == 0;
}

int fsync(int fd)
{
    char order[16];
    if (is_staged_file(fd, ".bin") && ordered(order)) {
        if (strcmp(order, "kill") == 0)
            raise(SIGKILL);
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fsync, fd);
}

/* While there is an order, the files are asked one by one. */
int syncfs(int fd)
{
    const char *path = getenv("REFUSING_DISK");
    if (path && access(path, F_OK) == 0) {
        errno = EIO;
        return -1;
    }
    fputs("the disk gets syncfs\n", stderr);
    return (int)syscall(SYS_syncfs, fd);
}

static bool counted_down(const char *call, const char *name)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    const char *path = getenv("REFUSING_DISK_COUNTDOWN");
    struct stat status;
    pthread_mutex_lock(&lock);
    bool fails = path && stat(path, &status) == 0 && status.st_size > 0 &&
                 truncate(path, status.st_size - 1) == 0 && status.st_size == 1;
    pthread_mutex_unlock(&lock);
    if (fails) {
        fprintf(stderr, "the disk refuses %s(%s)\n", call, name);
        errno = EIO;
    }
    return fails;
}

#define COUNTED(call, name, ...)                                                                   \
    (counted_down(#call, name) ? -1 : (int)syscall(SYS_##call, __VA_ARGS__))

int openat(int dir, const char *name, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    return COUNTED(openat, name, dir, name, flags, mode);
}

ssize_t read(int fd, void *to, size_t bytes)
{
    if (!getenv("REFUSING_DISK_COUNTDOWN") || !is_staged_file(fd, ""))
        return syscall(SYS_read, fd, to, bytes);
    return COUNTED(read, "", fd, to, bytes < 512 ? bytes : 512);
}

int statx(int dir, const char *name, int flags, unsigned mask, struct statx *status)
{
    return COUNTED(statx, name, dir, name, flags, mask, status);
}

int fstatat(int dir, const char *name, struct stat *status, int flags)
{
    return COUNTED(newfstatat, name, dir, name, status, flags);
}

int faccessat(int dir, const char *name, int mode, int flags)
{
    return COUNTED(faccessat2, name, dir, name, mode, flags);
}

ssize_t getdents64(int dir, void *entries, size_t bytes)
{
    return COUNTED(getdents64, "", dir, entries, bytes);
}

int mkdirat(int dir, const char *name, mode_t mode)
{
    return COUNTED(mkdirat, name, dir, name, mode);
}

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags)
{
    return COUNTED(linkat, to, from_dir, from, to_dir, to, flags);
}

int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags)
{
    return COUNTED(renameat2, to, from_dir, from, to_dir, to, flags);
}

int unlinkat(int dir, const char *name, int flags)
{
    return COUNTED(unlinkat, name, dir, name, flags);
}
