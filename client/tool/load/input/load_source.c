/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_source.h.
 */
#include "load_source.h"

#include "client/tool/tool.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COPY_BYTES_MAX ((uint64_t)256 << 20)

volatile sig_atomic_t load_interrupted;

int load_temporary_file(void)
{
    const char *const folders[] = {getenv("TMPDIR"), "/var/tmp", "/tmp"};
    int fd = -1;
    for (size_t i = folders[0] && *folders[0] ? 0 : 1; i < 3 && fd < 0; i++) {
        char *path = tool_printf("%s/chxa-XXXXXX", folders[i]);
        fd = mkostemp(path, O_CLOEXEC);
        if (fd >= 0)
            unlink(path);
    }
    return fd;
}

bool load_write_all(int fd, const void *data, size_t len)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = write(fd, (const char *)data + done, len - done);
        if (n < 0 && errno != EINTR)
            return false;
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool take_over(struct load_source *source, int fd, struct load_fault *fault)
{
    *source = (struct load_source){.fd = fd, .copy = -1};
    if (fd < 0 || fstat(fd, &source->opened) != 0)
        return load_fail(fault, CHXA_ERR_CANCELLED,
                         tool_printf("cannot read it: %s", strerror(errno)));
    off_t at = lseek(fd, 0, SEEK_CUR);
    source->from = at > 0 ? at : 0;
    /* A file in /proc has no size, and is read like a pipe. */
    source->is_file = S_ISREG(source->opened.st_mode) && source->opened.st_size > source->from;
    if (source->is_file)
        source->size = (uint64_t)(source->opened.st_size - source->from);
    else
        source->copy = load_temporary_file();
    return true;
}

bool load_source_open(struct load_source *source, const char *path, struct load_fault *fault)
{
    int fd = strcmp(path, "-") == 0 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                    : open(path, O_RDONLY | O_CLOEXEC);
    bool is_open = take_over(source, fd, fault);
    if (!is_open && fd >= 0)
        close(fd);
    return is_open;
}

bool load_source_replace(struct load_source *source, int fd, struct load_fault *fault)
{
    load_source_close(source);
    lseek(fd, 0, SEEK_SET);
    return take_over(source, fd, fault);
}

/* True if we have read all of the file, and nobody has truncated or changed it meanwhile. Only then
 * does its end mean that we have all rows. */
static bool is_whole(const struct load_source *source)
{
    const struct stat *opened = &source->opened;
    struct stat now;
    return fstat(source->fd, &now) == 0 && now.st_size == opened->st_size &&
           now.st_mtim.tv_sec == opened->st_mtim.tv_sec &&
           now.st_mtim.tv_nsec == opened->st_mtim.tv_nsec && source->at == source->size;
}

static ssize_t read_pipe(struct load_source *source, void *buffer, size_t room)
{
    if (source->at < source->taken)
        return pread(source->copy, buffer, room, (off_t)source->at);
    ssize_t n = source->has_ended ? 0 : read(source->fd, buffer, room);
    source->has_ended = n == 0;
    if (n <= 0)
        return n;
    source->taken += (uint64_t)n;
    if (source->copy >= 0 &&
        (source->taken > COPY_BYTES_MAX || !load_write_all(source->copy, buffer, (size_t)n))) {
        close(source->copy);
        source->copy = -1;
    }
    return n;
}

static bool is_silent(const struct load_source *source)
{
    return source->patience_ms && !source->is_file && source->at >= source->taken &&
           poll(&(struct pollfd){.fd = source->fd, .events = POLLIN}, 1, source->patience_ms) == 0;
}

ptrdiff_t load_source_read(struct load_source *source, void *buffer, size_t room,
                           struct load_fault *fault)
{
    if (!source->has_ended && is_silent(source)) {
        load_fail(fault, CHXA_ERR_PENDING, "the pipe is silent");
        return -1;
    }
    ssize_t n = -1;
    errno = EINTR;
    while (n < 0 && errno == EINTR && !load_interrupted)
        n = source->is_file ? read(source->fd, buffer, room) : read_pipe(source, buffer, room);
    if (n < 0) {
        load_fail(fault, CHXA_ERR_CANCELLED, tool_printf("cannot read it: %s", strerror(errno)));
        return -1;
    }
    source->at += (uint64_t)n;
    if (n == 0 && source->is_file && !is_whole(source)) {
        load_fail(fault, CHXA_ERR_CANCELLED,
                  "somebody wrote to it while it was being read; load a finished copy");
        return -1;
    }
    return n;
}

bool load_source_rewind(struct load_source *source)
{
    bool done = source->is_file ? lseek(source->fd, source->from, SEEK_SET) == source->from
                                : source->copy >= 0 || source->taken == 0;
    if (done)
        source->at = 0;
    return done;
}

void load_source_close(struct load_source *source)
{
    close(source->fd);
    if (source->copy >= 0)
        close(source->copy);
}
