/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_replaced.h.
 */
#include "staging/part_replaced.h"

#include "base/mem.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#define DEPTH_MAX 2U /* a part, and its projections */

/* ---- the journal ---- */

int staged_overwrite_begin(const char *root, const char *xid, uint64_t number, bool durable,
                           struct error *error)
{
    int staged = -1;
    int code = dirs_open_staged(root, xid, true, &staged, error);
    if (code)
        return code;
    struct buf line = {0};
    buf_printf(&line, "link %" PRIu64 " ;\n", number);
    int result = staging_journal_add(staged, &line, durable);
    if (result == 0 && durable && fsync(staged) != 0)
        result = -errno;
    buf_clear(&line);
    dirs_close(&staged);
    code = dirs_failed(error, result, "write the journal under", root, STAGING_AREA);
    if (code || !durable)
        return code;
    char *area = mem_printf("%s/" STAGING_AREA, root);
    code = dir_sync(area, error);
    free(area);
    return code ? code : dir_sync(root, error);
}

int staged_overwrite_read(const char *root, const char *xid, uint64_t number,
                          struct staged_note *ret_note, struct error *error)
{
    struct staging_journal journal = {0};
    int staged = -1;
    int code = dirs_open_staged(root, xid, false, &staged, error);
    if (code == 0 && staged >= 0)
        code = dirs_failed(error, staging_journal_read(staged, &journal), "read the journal under",
                           root, STAGING_AREA);
    if (code == 0) {
        *ret_note = staging_journal_note(&journal, number);
        ret_note->seen = NULL;
    }
    staging_journal_clear(&journal);
    dirs_close(&staged);
    return code;
}

/* ---- old parts ---- */

int replaced_shed(const char *table_path, json_t *names, struct error *error)
{
    int table = dirs_open(table_path);
    int code = dirs_failed(error, table < 0 ? table : 0, "open", table_path, NULL);
    for (void *at = json_object_iter(names); code == 0 && at;
         at = json_object_iter_next(names, at)) {
        const char *name = json_object_iter_key(at);
        char *doomed = mem_printf("delete_tmp_%s", name);
        int result = dirs_rename(table, name, table, doomed);
        code = dirs_failed(error, result == -ENOENT ? 0 : result, "rename", table_path, name);
        free(doomed);
    }
    dirs_close(&table);
    return code;
}

/* ---- durability ---- */

struct syncing {
    const json_t *ids;
    unsigned depth; /* 0: in the table's folder */
};

/* Syncs a part of the given partitions with all its files. Missing is fine, because a merge may
 * remove a part meanwhile. */
static int sync_entry(void *arg, int dir, const struct dirent64 *entry)
{
    const struct syncing *syncing = arg;
    struct part_name name;
    if (syncing->depth == 0 && !(part_name_parse(entry->d_name, false, &name) &&
                                 json_object_getn(syncing->ids, entry->d_name, name.partition_len)))
        return 0;
    int fd = openat(dir, entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    struct stat status;
    int result = fstat(fd, &status) == 0 && fsync(fd) == 0 ? 0 : -errno;
    if (result == 0 && S_ISDIR(status.st_mode) && syncing->depth < DEPTH_MAX)
        result = dirs_each(fd, sync_entry, &(struct syncing){.depth = syncing->depth + 1});
    else
        close(fd);
    return result == -ENOENT ? 0 : result;
}

int replaced_sync(const char *table_path, const json_t *ids, struct error *error)
{
    int table = dirs_open(table_path);
    int result = table < 0 ? table : dirs_each(table, sync_entry, &(struct syncing){.ids = ids});
    int code = dirs_failed(error, result, "make durable", table_path, NULL);
    return code ? code : dir_sync(table_path, error);
}
