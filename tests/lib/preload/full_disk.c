/* SPDX-License-Identifier: Apache-2.0
 *
 * For LD_PRELOAD: a disk without room. While the symbolic link that FULL_DISK names exists, no file
 * below its target takes another byte.
 *
 * tests/lib/full_disk.py
 */
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_full(int fd)
{
    const char *order = getenv("FULL_DISK");
    char folder[PATH_MAX], link[64], path[PATH_MAX];
    int before = errno;
    ssize_t len = order ? readlink(order, folder, sizeof folder) : -1;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    bool is_below = len > 0 && readlink(link, path, sizeof path) > len &&
                    memcmp(path, folder, (size_t)len) == 0;
    errno = is_below ? ENOSPC : before;
    return is_below;
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return is_full(fd) ? -1 : syscall(SYS_write, fd, buf, n);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    return is_full(fd) ? -1 : syscall(SYS_pwrite64, fd, buf, n, offset);
}
