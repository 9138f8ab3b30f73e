/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices when ClickHouse's users, grants or row policies change, by watching the files that have them.
 * Each change outdates what the node knows of its account's sight (account_grants.h) and of the readers
 * of its scratch tables (scratch/readers.h). Rules that are kept elsewhere are only read again by the clock.
 */
#include "op/node/node.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/node/node_state.h"

#include <fnmatch.h>
#include <stdlib.h>

static const char *const folders[RULE_FOLDERS] = {"access", "preprocessed_configs"};

/* ClickHouse writes a file before it obeys it, so each change counts again after this time. */
constexpr uint64_t OBEYED_MS = 500;

static void count_change(struct coord *coord)
{
    coord->caps.rule_changes++;
    coord->caps.sees_all_tables = false;
}

static void file_changed(uv_fs_event_t *watch, const char *name, int, int)
{
    struct coord *coord = watch->data;
    if (name && fnmatch("*.sql", name, 0) != 0 && fnmatch("*.xml", name, 0) != 0)
        return;
    count_change(coord);
    coord->node->rules_obeyed_ms = clock_monotonic_ms() + OBEYED_MS;
}

void rule_changes_watch(struct coord *coord)
{
    for (size_t i = 0; i < RULE_FOLDERS && !coord->caps.lacks_access_control; i++) {
        uv_fs_event_t *watch = &coord->node->rule_watches[i];
        if (watch->data == nullptr)
            uv_fs_event_init(coord->loop, watch);
        watch->data = coord;
        uv_fs_event_stop(watch); /* the folder may have been replaced */
        char *path = mem_printf("%s/%s", coord->caps.roots[0], folders[i]);
        int code = uv_fs_event_start(watch, file_changed, path, 0);
        if (code && code != UV_ENOENT)
            log_warn("cannot watch ClickHouse's users, so a new grant is noticed late",
                     "path=\"%s\" error=\"%s\"", path, uv_strerror(code));
        free(path);
    }
}

void rule_changes_sweep(struct coord *coord, uint64_t now_ms)
{
    if (coord->node->rules_obeyed_ms == 0 || now_ms < coord->node->rules_obeyed_ms)
        return;
    coord->node->rules_obeyed_ms = 0;
    count_change(coord);
}
