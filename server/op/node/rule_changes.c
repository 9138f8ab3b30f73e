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

/* ClickHouse writes a file before it obeys it, so each change counts again after this time. */
constexpr uint64_t OBEYED_MS = 500;
constexpr unsigned POLL_MS = 500;

static void count_change(struct coord *coord)
{
    coord->caps.rule_changes++;
    coord->caps.sees_all_tables = false;
}

/* Our own policies come and go with each mirror. Such a file is tiny and has just been written, so the
 * loop may read it. It must: the next write may not pass before the change has counted. */
static bool is_own_policy(struct rule_watch *rules, const char *name)
{
    switch (policy_files_judge(rules->users.path, name)) {
    case POLICY_FILE_OWN:
        json_object_set_new_nocheck(rules->own_files, name, json_true());
        return true;
    case POLICY_FILE_GONE:
        return json_object_del(rules->own_files, name) == 0;
    default:
        json_object_del(rules->own_files, name);
        return false;
    }
}

static void file_changed(uv_fs_event_t *events, const char *name, int, int)
{
    struct rule_folder *folder = events->data;
    struct rule_watch *rules = &folder->coord->node->rules;
    if (name == nullptr || strcmp(name, strrchr(folder->path, '/') + 1) == 0)
        folder->is_lost = true; /* a restore may have replaced it */
    else if (fnmatch("*.xml", name, 0) != 0 &&
             (fnmatch("*.sql", name, 0) != 0 || is_own_policy(rules, name)))
        return;
    rules->has_new_config |= folder == &rules->config;
    count_change(folder->coord);
    rules->obeyed_ms = clock_monotonic_ms() + OBEYED_MS;
}

/* No event tells that the folder has appeared, or that one above it was replaced. */
static void folder_polled(uv_fs_poll_t *poll, int code, const uv_stat_t *was, const uv_stat_t *is)
{
    struct rule_folder *folder = poll->data;
    struct rule_watch *rules = &folder->coord->node->rules;
    if (code == 0 && (was->st_dev != is->st_dev || was->st_ino != is->st_ino)) {
        folder->is_lost = true;
        rules->has_new_config |= folder == &rules->config;
    }
}

/* Returns libuv's code. A missing folder is not lost, because it has no rules that could change. */
static int watch_anew(struct rule_folder *folder)
{
    uv_fs_poll_stop(&folder->poll);
    uv_fs_event_stop(&folder->events);
    int polled = uv_fs_poll_start(&folder->poll, folder_polled, folder->path, POLL_MS);
    int code = polled ? polled : uv_fs_event_start(&folder->events, file_changed, folder->path, 0);
    folder->is_lost = code && code != UV_ENOENT;
    return code;
}

/* Takes the path. */
static void start_watch(struct coord *coord, struct rule_folder *folder, char *path)
{
    uv_fs_event_init(coord->loop, &folder->events);
    uv_fs_poll_init(coord->loop, &folder->poll);
    folder->events.data = folder->poll.data = folder;
    folder->coord = coord;
    folder->path = path;
    int code = watch_anew(folder);
    if (folder->is_lost)
        log_warn("cannot watch ClickHouse's users, so writes check them more often",
                 "folder=%s error=\"%s\"", path, uv_strerror(code));
}

/* Notes the policies that an earlier process has left, because this one drops them. */
static void find_own_policies(struct rule_watch *rules)
{
    struct dirent **entries = nullptr;
    for (int n = scandir(rules->users.path, &entries, nullptr, nullptr); n > 0; n--) {
        is_own_policy(rules, entries[n - 1]->d_name);
        free(entries[n - 1]);
    }
    free(entries);
}

/* The node serves nobody yet, so the loop may wait for the files. */
void rule_changes_watch(struct coord *coord)
{
    struct rule_watch *rules = &coord->node->rules;
    const char *root = coord->caps.roots[0];
    if (rules->own_files || coord->caps.lacks_access_control)
        return;
    rules->own_files = mem_made(json_object());
    start_watch(coord, &rules->config, mem_printf("%s/preprocessed_configs", root));
    start_watch(coord, &rules->users, policy_files_sql_folder(root));
    find_own_policies(rules);
}

/* The configuration has just been written, so the loop may read it. */
static void follow_users(struct coord *coord)
{
    struct rule_folder *users = &coord->node->rules.users;
    char *path = policy_files_sql_folder(coord->caps.roots[0]);
    users->is_lost |= strcmp(path, users->path) != 0;
    free(users->path);
    users->path = path;
}

void rule_changes_sweep(struct coord *coord, uint64_t now_ms)
{
    struct rule_watch *rules = &coord->node->rules;
    bool was_lost = rules->config.is_lost;
    if (was_lost)
        watch_anew(&rules->config);
    if (rules->has_new_config)
        follow_users(coord);
    rules->has_new_config = false;
    was_lost |= rules->users.is_lost;
    if (rules->users.is_lost)
        watch_anew(&rules->users);

    if (was_lost) {
        count_change(coord);
        rules->obeyed_ms = now_ms + OBEYED_MS;
    } else if (rules->obeyed_ms && now_ms >= rules->obeyed_ms) {
        count_change(coord);
        rules->obeyed_ms = 0;
    }
}
