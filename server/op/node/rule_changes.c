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
#include <sys/stat.h>

/* ClickHouse writes a file before it obeys it, so each change counts again after this time. */
constexpr uint64_t OBEYED_MS = 500;

/* It stays watched when the configuration names another, which ClickHouse takes at its next start. */
struct rule_folder {
    struct rule_folder *next;
    struct coord *coord;
    char *path;
    uv_fs_event_t events;
    struct stat found; /* when the watch began; zeros if the folder was missing */
    bool is_lost;      /* each sweep tries again, and counts as a change */
    json_t *own_files; /* a set: those with chxad's policies */
};

static void count_change(struct coord *coord)
{
    coord->caps.rule_changes++;
    coord->caps.sees_all_tables = false;
}

static void count_twice(struct coord *coord)
{
    count_change(coord);
    coord->node->rules.obeyed_ms = clock_monotonic_ms() + OBEYED_MS;
}

/* Our own policies come and go with each mirror. Such a file is tiny and has just been written, so the
 * loop may read it. It must: the next write may not pass before the change has counted. */
static bool is_own_policy(struct rule_folder *folder, const char *name)
{
    switch (policy_files_judge(folder->path, name)) {
    case POLICY_FILE_OWN:
        json_object_set_new_nocheck(folder->own_files, name, json_true());
        return true;
    case POLICY_FILE_GONE:
        return json_object_del(folder->own_files, name) == 0;
    default:
        json_object_del(folder->own_files, name);
        return false;
    }
}

static void file_changed(uv_fs_event_t *events, const char *name, int, int)
{
    struct rule_folder *folder = events->data;
    if (name == nullptr || strcmp(name, strrchr(folder->path, '/') + 1) == 0)
        folder->is_lost = true; /* a restore may have replaced it, under the same inode */
    else if (fnmatch("*.xml", name, 0) == 0)
        folder->coord->node->rules.has_new_config = true;
    else if (fnmatch("*.sql", name, 0) != 0 || is_own_policy(folder, name))
        return;
    count_twice(folder->coord);
}

/* The watch keeps the folder in the kernel's cache, so this waits for no disk. */
static struct stat look_at(const struct rule_folder *folder)
{
    struct stat now;
    return stat(folder->path, &now) == 0 ? now : (struct stat){};
}

/* No event tells that the folder has appeared, or that one above it was replaced. */
static bool is_another(const struct rule_folder *folder)
{
    struct stat now = look_at(folder);
    return now.st_dev != folder->found.st_dev || now.st_ino != folder->found.st_ino;
}

/* Returns libuv's code. */
static int watch_anew(struct rule_folder *folder)
{
    uv_fs_event_stop(&folder->events);
    folder->found = look_at(folder);
    int code = uv_fs_event_start(&folder->events, file_changed, folder->path, 0);
    folder->is_lost = code && (code != UV_ENOENT || folder->found.st_ino);
    return code;
}

/* Notes the policies that an earlier process has left, because this one drops them. */
static void find_own_policies(struct rule_folder *folder)
{
    struct dirent **entries = nullptr;
    for (int n = scandir(folder->path, &entries, nullptr, nullptr); n > 0; n--) {
        if (fnmatch("*.sql", entries[n - 1]->d_name, 0) == 0)
            is_own_policy(folder, entries[n - 1]->d_name);
        free(entries[n - 1]);
    }
    free(entries);
}

static void watch(struct coord *coord, const char *path)
{
    struct rule_folder **place = &coord->node->rules.folders;
    for (; *place; place = &(*place)->next)
        if (strcmp((*place)->path, path) == 0)
            return;
    struct rule_folder *folder = *place = mem_alloc(sizeof *folder);
    *folder = (struct rule_folder){
        .coord = coord, .path = mem_strdup(path), .own_files = mem_made(json_object())};
    uv_fs_event_init(coord->loop, &folder->events);
    folder->events.data = folder;
    int code = watch_anew(folder);
    if (folder->is_lost)
        log_warn("cannot watch ClickHouse's users, so writes check them more often",
                 "folder=%s error=\"%s\"", path, uv_strerror(code));
    count_change(coord);
}

/* The node serves nobody yet, or the configuration has just been written. So the loop may read it. */
static void watch_sql_folders(struct coord *coord)
{
    json_t *paths = policy_files_sql_folders(coord->caps.roots[0]);
    for (size_t i = 0; i < json_array_size(paths); i++)
        watch(coord, json_string_value(json_array_get(paths, i)));
    json_decref(paths);
}

void rule_changes_watch(struct coord *coord)
{
    if (coord->node->rules.folders || coord->caps.lacks_access_control)
        return;
    char *path = mem_printf("%s/preprocessed_configs", coord->caps.roots[0]);
    watch(coord, path);
    free(path);
    watch_sql_folders(coord);
    for (struct rule_folder *folder = coord->node->rules.folders; folder; folder = folder->next)
        find_own_policies(folder);
}

void rule_changes_sweep(struct coord *coord, uint64_t now_ms)
{
    struct rule_watch *rules = &coord->node->rules;
    for (struct rule_folder *folder = rules->folders; folder; folder = folder->next) {
        if (!folder->is_lost && !is_another(folder))
            continue;
        rules->has_new_config |= watch_anew(folder) == 0;
        count_twice(coord);
    }
    if (rules->has_new_config) {
        rules->has_new_config = false;
        watch_sql_folders(coord);
    }
    if (rules->obeyed_ms && now_ms >= rules->obeyed_ms) {
        rules->obeyed_ms = 0;
        count_change(coord);
    }
}
