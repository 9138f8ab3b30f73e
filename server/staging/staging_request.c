/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_request.h.
 */
#include "staging/staging_request.h"

#include "staging/part_dirs.h"

#include <errno.h>
#include <unistd.h>

#define REQUEST_FILE "request"

/* Writes the file in place, because a prepare may be using the temporary name of dirs_put_file. */
int staged_request_put(const char *root, const char *xid, const char *text, bool durable,
                       struct error *error)
{
    int staged;
    int code = dirs_open_staged(root, xid, true, &staged, error);
    if (code)
        return code;
    int number = dirs_write_file(root, staged, REQUEST_FILE, text, durable);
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
