/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_watch.h. The kernel queues a rename's events before the rename returns. So once
 * ClickHouse has answered, one read finds them all, and nobody needs to poll.
 */
#include "staging/part_watch.h"

#include "base/log.h"
#include "base/mem.h"

#include <errno.h>
#include <jansson.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/queue.h>
#include <unistd.h>
#include <uv.h>

#define INSERT_PREFIX "tmp_insert_"

struct folder {
    int descriptor;  /* of its watch; -1: it has none */
    uint32_t cookie; /* of the last rename from an INSERT's name; 0: none yet */
};

struct part_watch {
    LIST_ENTRY(part_watch) link;
    struct part_watcher *watcher;
    struct folder *folders;
    size_t n_folders;
    json_t *arrived; /* {name: an INSERT has made it} */
    bool is_whole;   /* each folder has a watch */
    bool works;      /* the kernel has reported an INSERT's part, and has lost nothing since */
};

struct part_watcher {
    int fd;          /* or a negative errno */
    uv_mutex_t lock; /* for reading fd, and for the watches */
    LIST_HEAD(, part_watch) watches;
    atomic_bool has_warned;
};

struct part_watcher *part_watcher_new(void)
{
    struct part_watcher *watcher = mem_alloc(sizeof *watcher);
    int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    watcher->fd = fd < 0 ? -errno : fd;
    if (uv_mutex_init(&watcher->lock) != 0)
        abort();
    return watcher;
}

void part_watcher_free(struct part_watcher *watcher)
{
    if (watcher->fd >= 0)
        close(watcher->fd);
    uv_mutex_destroy(&watcher->lock);
    free(watcher);
}

static int watch_folder(struct part_watcher *watcher, const char *path)
{
    int descriptor = watcher->fd < 0 ? -1 : inotify_add_watch(watcher->fd, path, IN_MOVE);
    int number = watcher->fd < 0 ? -watcher->fd : errno;
    if (descriptor < 0 && number != ENOENT && !atomic_exchange(&watcher->has_warned, true))
        log_warn("cannot watch scratch tables, so a RESTORE during a write may go unnoticed: raise "
                 "the limits in fs.inotify",
                 "error=\"%s\"", strerror(number));
    return descriptor;
}

struct part_watch *part_watch_add(struct part_watcher *watcher, char *const *paths, size_t n_paths)
{
    struct part_watch *watch = mem_alloc(sizeof *watch);
    watch->watcher = watcher;
    watch->folders = mem_array(n_paths, sizeof *watch->folders);
    watch->n_folders = n_paths;
    watch->arrived = mem_made(json_object());
    watch->is_whole = true;
    for (size_t i = 0; i < n_paths; i++) {
        watch->folders[i].descriptor = paths[i] ? watch_folder(watcher, paths[i]) : -1;
        watch->is_whole = watch->is_whole && (!paths[i] || watch->folders[i].descriptor >= 0);
    }
    uv_mutex_lock(&watcher->lock);
    LIST_INSERT_HEAD(&watcher->watches, watch, link);
    uv_mutex_unlock(&watcher->lock);
    return watch;
}

void part_watch_remove(struct part_watch *watch)
{
    if (watch == NULL)
        return;
    struct part_watcher *watcher = watch->watcher;
    uv_mutex_lock(&watcher->lock);
    LIST_REMOVE(watch, link);
    uv_mutex_unlock(&watcher->lock);
    for (size_t i = 0; i < watch->n_folders; i++)
        if (watch->folders[i].descriptor >= 0)
            inotify_rm_watch(watcher->fd, watch->folders[i].descriptor);
    json_decref(watch->arrived);
    free(watch->folders);
    free(watch);
}

/* Records whether a part that arrives in the folder was made by an INSERT. A part stays an INSERT's
 * when it moves to another disk. */
static void note(struct part_watch *watch, struct folder *folder, const struct inotify_event *event)
{
    if (event->len == 0) { /* the folder is gone */
        watch->works = false;
        return;
    }
    if ((event->mask & IN_MOVED_FROM) &&
        strncmp(event->name, INSERT_PREFIX, strlen(INSERT_PREFIX)) == 0)
        folder->cookie = event->cookie;
    if ((event->mask & IN_MOVED_TO) && !json_is_true(json_object_get(watch->arrived, event->name)))
        json_object_set_new(watch->arrived, event->name,
                            json_boolean(event->cookie == folder->cookie));
}

static void take_event(struct part_watcher *watcher, const struct inotify_event *event)
{
    struct part_watch *watch;
    LIST_FOREACH (watch, &watcher->watches, link)
        for (size_t i = 0; i < watch->n_folders; i++)
            if (watch->folders[i].descriptor == event->wd || (event->mask & IN_Q_OVERFLOW))
                note(watch, &watch->folders[i], event);
}

static void take_events(struct part_watcher *watcher)
{
    _Alignas(struct inotify_event) char events[16384];
    ssize_t n;
    while (watcher->fd >= 0 && (n = read(watcher->fd, events, sizeof events)) > 0)
        for (size_t at = 0; at < (size_t)n;) {
            const struct inotify_event *event = (const void *)(events + at);
            take_event(watcher, event);
            at += sizeof *event + event->len;
        }
}

bool part_watch_is_foreign(struct part_watch *watch, const struct part_list *parts)
{
    bool is_foreign = false;
    if (watch == NULL)
        return false;
    uv_mutex_lock(&watch->watcher->lock);
    take_events(watch->watcher);
    for (size_t i = 0; i < parts->n_entries && !is_foreign; i++) {
        const json_t *by_insert = json_object_get(watch->arrived, parts->entries[i].name);
        is_foreign = json_is_false(by_insert);
        watch->works = by_insert && watch->is_whole;
    }
    json_object_clear(watch->arrived);
    uv_mutex_unlock(&watch->watcher->lock);
    return is_foreign;
}

bool part_watch_is_quiet(struct part_watch *watch)
{
    uv_mutex_lock(&watch->watcher->lock);
    take_events(watch->watcher);
    bool is_quiet = watch->works && json_object_size(watch->arrived) == 0;
    uv_mutex_unlock(&watch->watcher->lock);
    return is_quiet;
}
