/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_kept.h.
 */
#include "staging/delete/staging_kept.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#define KEPT_PREFIX "kept-"
#define KEPT_NAME   KEPT_PREFIX "%" PRIu64

/* ClickHouse renames a part before it removes its files. So the links are complete if it is still there. */
static bool keep_part(const char *table_path, const char *name, int folder, bool durable)
{
    int from = dirs_open_below(table_path, name);
    int to = from < 0 ? from : dirs_link_part(from, folder, name, nullptr);
    int still = to < 0 ? to : dirs_open_below(table_path, name);
    bool is_kept = still >= 0 && (!durable || fsync(to) == 0);
    dirs_close(&still);
    dirs_close(&to);
    return is_kept;
}

bool staged_keep(const struct kept_parts *kept, const char *table_path, const json_t *parts,
                 bool durable)
{
    struct error ignored = {};
    int staged = -1;
    if (dirs_open_staged(kept->root, kept->xid, true, &staged, &ignored)) {
        error_clear(&ignored);
        return false;
    }
    char *name = mem_printf(KEPT_NAME, kept->number);
    int folder = dirs_make_at(staged, name);
    bool is_kept = folder >= 0;
    for (size_t i = 0; is_kept && i < json_array_size(parts); i++)
        is_kept = keep_part(table_path, member_at(json_array_get(parts, i), 0), folder, durable);
    is_kept = is_kept && (!durable || fsync(folder) == 0);
    if (!is_kept)
        dirs_remove_tree(staged, name);
    dirs_close(&folder);
    dirs_close(&staged);
    free(name);
    return is_kept;
}

static int drop_if_kept(void *, int folder, const struct dirent64 *entry)
{
    return chxa_has_prefix(entry->d_name, KEPT_PREFIX) ? dirs_remove_tree(folder, entry->d_name)
                                                       : 0;
}

void staged_kept_drop(int area, const char *name)
{
    int folder = dirs_open_at(area, name);
    if (folder >= 0)
        dirs_each(folder, drop_if_kept, nullptr);
}

char *staged_kept_path(const struct kept_parts *kept)
{
    char folder[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(kept->xid, folder);
    return mem_printf("%s/" STAGING_AREA "/%s/" KEPT_NAME, kept->root, folder, kept->number);
}
