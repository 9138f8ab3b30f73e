/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_request.h.
 */
#include "staging/staging_request.h"

#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define REQUEST_FILE "request"

/* Syncs the file, its folder and, because that may be new, the staging area. 0 or negative errno. */
static int request_sync(const char *root, int staged, int fd)
{
    int area = dirs_open_below(root, STAGING_AREA);
    if (area < 0)
        return area;
    int number = fsync(fd) == 0 && fsync(staged) == 0 && fsync(area) == 0 ? 0 : -errno;
    close(area);
    return number;
}

/* Not dirs_put_file: a prepare may be using its temporary name. */
int staged_request_put(const char *root, const char *xid, const char *text, bool durable,
                       struct error *error)
{
    int staged;
    int code = dirs_open_staged(root, xid, true, &staged, error);
    if (code)
        return code;
    int fd =
        openat(staged, REQUEST_FILE, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    int number = fd < 0 ? -errno : dirs_write(fd, text, strlen(text));
    if (number == 0 && durable)
        number = request_sync(root, staged, fd);
    dirs_close(&fd);
    dirs_close(&staged);
    return dirs_failed(error, number, "note the request under", root, STAGING_AREA);
}

int staged_request_remove(const char *root, const char *xid, bool durable, struct error *error)
{
    int staged = -1;
    int code = dirs_open_staged(root, xid, false, &staged, error);
    if (staged < 0)
        return code;
    bool gone = unlinkat(staged, REQUEST_FILE, 0) == 0 || errno == ENOENT;
    int number = gone && (!durable || fsync(staged) == 0) ? 0 : -errno;
    dirs_close(&staged);
    return dirs_failed(error, number, "take back the request under", root, STAGING_AREA);
}

int staged_request_read(const char *root, const char *xid, char **ret_text, struct error *error)
{
    int staged = -1;
    struct buf text = {0};
    int code = dirs_open_staged(root, xid, false, &staged, error);
    int number = staged < 0 ? -ENOENT : dirs_read_file(staged, REQUEST_FILE, 0, &text);
    dirs_close(&staged);
    *ret_text = number == 0 ? buf_take(&text) : NULL;
    if (code || number == -ENOENT)
        return code;
    return dirs_failed(error, number, "read the request under", root, STAGING_AREA);
}
