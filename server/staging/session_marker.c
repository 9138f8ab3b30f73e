/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_marker.h.
 */
#include "staging/session_marker.h"

#include "base/mem.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FORMAT_WORD "format "
#define FOLDER      STAGING_AREA "/" STAGING_SESSIONS

static int marker_write(int folder, const struct session_marker *marker, bool durable)
{
    struct buf text = {0};
    buf_printf(&text, FORMAT_WORD "%d\n", SESSION_MARKER_FORMAT);
    if (*marker->xid)
        buf_printf(&text, "%s %lld", marker->xid, (long long)marker->created_ms);
    buf_printf(&text, "\n%s\n%s\n", marker->user ? marker->user : "",
               marker->address ? marker->address : "");
    int number = dirs_write_file(marker->root, folder, marker->key, buf_str(&text), durable);
    buf_clear(&text);
    return number;
}

int session_marker_put(const struct session_marker *marker, bool durable, struct error *error)
{
    int area = dirs_open_below(marker->root, STAGING_AREA);
    if (area == -ENOENT) { /* somebody has removed it */
        int root = dirs_open(marker->root);
        area = root < 0 ? root : dirs_make_at(root, STAGING_AREA);
        dirs_close(&root);
    }
    int folder = area < 0 ? area : dirs_make_at(area, STAGING_SESSIONS);
    int number = folder < 0 ? folder : marker_write(folder, marker, durable);
    dirs_close(&folder);
    dirs_close(&area);
    return dirs_failed(error, number, "note the session in", marker->root, FOLDER);
}

int session_marker_remove(const struct session_marker *marker, bool durable, struct error *error)
{
    int folder = -1;
    int number = dirs_open_folder(marker->root, false, STAGING_SESSIONS, &folder);
    if (number == 0 && folder >= 0) {
        bool is_gone = unlinkat(folder, marker->key, 0) == 0 || errno == ENOENT;
        number = is_gone && (!durable || fsync(folder) == 0) ? 0 : -errno;
    }
    dirs_close(&folder);
    return dirs_failed(error, number, "remove a session from", marker->root, FOLDER);
}

/* ---- reading ---- */

/* Returns the next line; or NULL if that is missing, cut short, empty or no text. */
static char *next_line(char **text)
{
    char *line = strsep(text, "\n");
    return *text && chxa_reason_valid(line) ? line : NULL;
}

static void marker_parse(char *text, struct session_marker *marker)
{
    uint64_t format = 0, created_ms = 0;
    const char *head = strsep(&text, "\n");
    if (!chxa_has_prefix(head, FORMAT_WORD) ||
        !chxa_number(head + strlen(FORMAT_WORD), 1, UINT64_MAX, &format))
        return;
    marker->is_newer = format > SESSION_MARKER_FORMAT;
    if (marker->is_newer)
        return;
    char *time = next_line(&text);
    const char *xid = strsep(&time, " ");
    marker->user = mem_strdup(next_line(&text));
    marker->address = mem_strdup(next_line(&text));
    if (xid == NULL || time == NULL || !chxa_xid_valid(xid) ||
        !chxa_number(time, 0, INT64_MAX, &created_ms))
        return;
    memcpy(marker->xid, xid, strlen(xid) + 1);
    marker->created_ms = (int64_t)created_ms;
}

struct reading {
    const char *root;
    struct session_markers *markers;
};

static int marker_visit(void *arg, int dir, const struct dirent64 *entry)
{
    const struct reading *reading = arg;
    struct session_markers *markers = reading->markers;
    const char *name = entry->d_name;
    struct buf content = {0};
    if (strlen(name) != HASH_HEX_BYTES || strspn(name, "0123456789abcdef") != HASH_HEX_BYTES)
        return 0;
    int number = dirs_read_file(dir, name, 0, &content);
    if (number)
        return number == -ENOENT ? 0 : number;
    struct session_marker marker = {.root = reading->root};
    char *text = buf_take(&content);
    memcpy(marker.key, name, sizeof marker.key);
    marker_parse(text, &marker);
    free(text);
    markers->items = mem_grow(markers->items, markers->n_items, sizeof marker);
    markers->items[markers->n_items++] = marker;
    return 0;
}

int session_markers_read(char *const *roots, size_t n_roots, struct session_markers *markers,
                         struct error *error)
{
    session_markers_clear(markers);
    for (size_t i = 0; i < n_roots; i++) {
        struct reading reading = {roots[i], markers};
        int folder = -1;
        int number = dirs_open_folder(roots[i], false, STAGING_SESSIONS, &folder);
        if (number == 0 && folder >= 0)
            number = dirs_each(folder, marker_visit, &reading);
        if (number)
            return dirs_failed(error, number, "read the sessions in", roots[i], FOLDER);
    }
    return 0;
}

void session_markers_clear(struct session_markers *markers)
{
    for (size_t i = 0; i < markers->n_items; i++) {
        free(markers->items[i].user);
        free(markers->items[i].address);
    }
    free(markers->items);
    *markers = (struct session_markers){0};
}
