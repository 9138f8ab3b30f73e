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
#include "views/readers/policy_files.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

static const char *const folders[RULE_FOLDERS] = {"access", "preprocessed_configs"};

/* ClickHouse writes a file before it obeys it, so each change counts again after this time. */
constexpr uint64_t OBEYED_MS = 500;

static void count_change(struct coord *coord)
{
    coord->caps.rule_changes++;
    coord->caps.sees_all_tables = false;
}

/* Our own policies come and go with each mirror. Such a file is tiny and has just been written, so the
 * loop may read it. It must: the next write may not pass before the change has counted. */
static bool is_own_policy(struct coord *coord, const char *name)
{
    json_t *own = coord->node->rules.own_files;
    switch (policy_files_judge(coord->caps.roots[0], name)) {
    case POLICY_FILE_OWN:
        json_object_set_new_nocheck(own, name, json_true());
        return true;
    case POLICY_FILE_GONE:
        return json_object_del(own, name) == 0;
    default:
        json_object_del(own, name);
        return false;
    }
}

static void file_changed(uv_fs_event_t *watch, const char *name, int, int)
{
    struct coord *coord = watch->data;
    struct rule_watch *rules = &coord->node->rules;
    size_t i = (size_t)(watch - rules->folders);
    if (name == nullptr || strcmp(name, folders[i]) == 0) /* a restore may have replaced it */
        rules->is_lost[i] = true;
    else if (fnmatch("*.xml", name, 0) != 0 &&
             (fnmatch("*.sql", name, 0) != 0 || is_own_policy(coord, name)))
        return;
    count_change(coord);
    rules->obeyed_ms = clock_monotonic_ms() + OBEYED_MS;
}

/* Returns libuv's code. */
static int watch_anew(struct coord *coord, size_t i)
{
    uv_fs_event_t *watch = &coord->node->rules.folders[i];
    char *path = mem_printf("%s/%s", coord->caps.roots[0], folders[i]);
    uv_fs_event_stop(watch);
    int code = uv_fs_event_start(watch, file_changed, path, 0);
    free(path);
    return code;
}

/* Notes the policies that an earlier process has left, because this one drops them. The node serves
 * nobody yet, so the loop may wait. */
static void find_own_policies(struct coord *coord)
{
    char *path = mem_printf("%s/access", coord->caps.roots[0]);
    struct dirent **entries = nullptr;
    for (int n = scandir(path, &entries, nullptr, nullptr); n > 0; n--) {
        is_own_policy(coord, entries[n - 1]->d_name);
        free(entries[n - 1]);
    }
    free(entries);
    free(path);
}

void rule_changes_watch(struct coord *coord)
{
    struct rule_watch *rules = &coord->node->rules;
    if (rules->own_files || coord->caps.lacks_access_control)
        return;
    rules->own_files = mem_made(json_object());
    for (size_t i = 0; i < RULE_FOLDERS; i++) {
        uv_fs_event_init(coord->loop, &rules->folders[i]);
        rules->folders[i].data = coord;
        int code = watch_anew(coord, i);
        rules->is_lost[i] = code && code != UV_ENOENT;
        if (rules->is_lost[i])
            log_warn("cannot watch ClickHouse's users, so writes check them more often",
                     "folder=%s error=\"%s\"", folders[i], uv_strerror(code));
    }
    find_own_policies(coord);
}

void rule_changes_sweep(struct coord *coord, uint64_t now_ms)
{
    struct rule_watch *rules = &coord->node->rules;
    for (size_t i = 0; i < RULE_FOLDERS; i++) {
        if (!rules->is_lost[i])
            continue;
        rules->is_lost[i] = watch_anew(coord, i) != 0;
        count_change(coord);
        rules->obeyed_ms = now_ms + OBEYED_MS;
    }
    if (rules->obeyed_ms && now_ms >= rules->obeyed_ms) {
        rules->obeyed_ms = 0;
        count_change(coord);
    }
}
