/* SPDX-License-Identifier: Apache-2.0
 *
 * See arrivals.h. The kernel queues an event before the rename returns, so each question first reads
 * the queue, and nobody polls. It also gives a folder the same descriptor each time. So we find a folder
 * by that, and notice another one under the same path.
 */
#include "staging/arrivals/arrivals.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/text.h"
#include "staging/part_attached.h"
#include "staging/part_dirs.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

#define SMALL_FOLDERS 200U /* subfolders; listing so few costs next to nothing */
#define LATEST_MAX    128U
#define WATCHES_MAX   1024U
#define UNUSED_MS     600000U

/* The part with the highest block number. */
struct highest {
    char *name; /* NULL: none */
    uint64_t block;
};

struct folder {
    int descriptor;
    uint64_t asked_ms;
    struct arrivals arrivals;
    char *latest[LATEST_MAX]; /* a ring, by the count */
    struct highest highest;
    bool is_listed; /* `highest` includes the parts from before the watch */
};

static struct {
    pthread_mutex_t lock; /* for all of this. Nobody waits for a disk under it */
    pthread_once_t once;
    int fd;
    uint64_t series;
    bool has_reported; /* an arrival in any folder; those of a cold disk may get none for days */
    struct folder *folders[WATCHES_MAX];
    size_t n_folders;
} all = {.lock = PTHREAD_MUTEX_INITIALIZER, .once = PTHREAD_ONCE_INIT};

/* ---- the watches ---- */

static void open_inotify(void)
{
    all.fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
}

static void unwatch(size_t at)
{
    struct folder *folder = all.folders[at];
    inotify_rm_watch(all.fd, folder->descriptor);
    for (size_t i = 0; i < LATEST_MAX; i++)
        free(folder->latest[i]);
    free(folder->highest.name);
    free(folder);
    all.folders[at] = all.folders[--all.n_folders];
}

/* Of two parts with the same block it keeps the later one, since a merged part outlives its sources. */
static void raise_highest(struct highest *highest, const char *name)
{
    struct part_name parsed;
    if (part_name_parse(name, false, &parsed) && parsed.max_block >= highest->block) {
        mem_replace(&highest->name, name);
        highest->block = parsed.max_block;
    }
}

static void take_event(const struct inotify_event *event)
{
    for (size_t i = all.n_folders; i > 0; i--) {
        struct folder *folder = all.folders[i - 1];
        if (folder->descriptor != event->wd && !(event->mask & IN_Q_OVERFLOW))
            continue;
        if (event->len == 0) { /* the folder is gone, or events are lost */
            unwatch(i - 1);
        } else if ((event->mask & IN_ISDIR) && !chxa_has_prefix(event->name, "tmp") &&
                   !chxa_has_prefix(event->name, "delete_tmp")) {
            mem_replace(&folder->latest[folder->arrivals.count++ % LATEST_MAX], event->name);
            raise_highest(&folder->highest, event->name);
            all.has_reported = true;
        }
    }
}

static void take_events(void)
{
    _Alignas(struct inotify_event) char events[16384];
    ssize_t n;
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): it is IN_NONBLOCK */
    while ((n = read(all.fd, events, sizeof events)) > 0)
        for (size_t at = 0; at < (size_t)n;) {
            const struct inotify_event *event = (const void *)(events + at);
            take_event(event);
            at += sizeof *event + event->len;
        }
}

/* Finds or adds the folder of a watch, and ends the watches that nobody asks about. */
static struct folder *folder_of(int descriptor)
{
    struct folder *folder = NULL;
    uint64_t now_ms = clock_monotonic_ms();
    for (size_t i = all.n_folders; i > 0; i--)
        if (all.folders[i - 1]->descriptor == descriptor)
            folder = all.folders[i - 1];
        else if (now_ms - all.folders[i - 1]->asked_ms > UNUSED_MS)
            unwatch(i - 1);
    if (folder == NULL && all.n_folders == WATCHES_MAX) {
        inotify_rm_watch(all.fd, descriptor);
        return NULL;
    }
    if (folder == NULL) {
        folder = all.folders[all.n_folders++] = mem_alloc(sizeof *folder);
        folder->descriptor = descriptor;
        folder->arrivals.series = ++all.series;
    }
    folder->asked_ms = now_ms;
    return folder;
}

/* Returns the folder, up to date and with the lock held. NULL, without the lock: it has no watch. If its
 * watch has ended just now, the folder stays empty, and the next call gets another series. */
static struct folder *lock_folder(const char *path)
{
    pthread_once(&all.once, open_inotify);
    /* Without IN_MASK_ADD, the kernel would drop events while it replaces the mask. */
    int descriptor = inotify_add_watch(all.fd, path, IN_MOVED_TO | IN_CREATE | IN_MASK_ADD);
    if (descriptor < 0)
        return NULL;
    pthread_mutex_lock(&all.lock);
    take_events();
    struct folder *folder = folder_of(descriptor);
    if (folder == NULL)
        pthread_mutex_unlock(&all.lock);
    return folder;
}

/* A folder has a link for each subfolder, or only one if its filesystem does not count them. */
static bool may_be_large(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && (status.st_nlink < 2 || status.st_nlink > SMALL_FOLDERS);
}

/* ---- the questions ---- */

struct arrivals arrivals_count(char *const *paths, size_t n_paths)
{
    struct arrivals sum = {0};
    for (size_t i = 0; i < n_paths; i++) {
        const struct folder *folder = lock_folder(paths[i]);
        if (folder == NULL)
            return (struct arrivals){0};
        sum.series += folder->arrivals.series; /* a new series is higher, so it changes the sum */
        sum.count += folder->arrivals.count;
        pthread_mutex_unlock(&all.lock);
    }
    return sum;
}

uint64_t arrivals_between(struct arrivals earlier, struct arrivals later)
{
    /* Only a first arrival shows that the kernel reports them. */
    if (later.count == 0 || earlier.series != later.series)
        return UINT64_MAX;
    return later.count > earlier.count ? later.count - earlier.count : 0;
}

char **arrivals_latest(const char *path, size_t *ret_n)
{
    const struct folder *folder = may_be_large(path) ? lock_folder(path) : NULL;
    *ret_n = 0;
    if (folder == NULL)
        return NULL;
    char **names = mem_array(LATEST_MAX, sizeof *names);
    for (uint64_t count = folder->arrivals.count; count > 0 && *ret_n < LATEST_MAX; count--)
        names[(*ret_n)++] = mem_strdup(folder->latest[(count - 1) % LATEST_MAX]);
    pthread_mutex_unlock(&all.lock);
    return names;
}

/* Returns the highest block that the watch knows, if its part is still there; else 0. */
static uint64_t recall_highest(const char *path)
{
    const struct folder *folder = lock_folder(path);
    if (folder == NULL)
        return 0;
    bool is_known = folder->is_listed && folder->highest.name && all.has_reported;
    char *part = is_known ? mem_printf("%s/%s", path, folder->highest.name) : NULL;
    uint64_t block = folder->highest.block;
    pthread_mutex_unlock(&all.lock);
    bool is_there = part && access(part, F_OK) == 0;
    free(part);
    return is_there ? block : 0;
}

static int visit_part(void *highest, int dir, const struct dirent64 *entry)
{
    (void)dir;
    raise_highest(highest, entry->d_name);
    return 0;
}

/* Lists the folder, and lets its watch continue from the result. */
static int list_highest(const char *path, uint64_t *ret_block, struct error *error)
{
    struct highest listed = {0};
    uint64_t series = 0;
    struct folder *folder = lock_folder(path);
    if (folder) {
        series = folder->arrivals.series;
        free(folder->highest.name);
        folder->highest = listed;
        folder->is_listed = false;
        pthread_mutex_unlock(&all.lock);
    }
    int dir = dirs_open(path);
    int number = dir < 0 ? dir : dirs_each(dir, visit_part, &listed);
    folder = number == 0 && listed.name ? lock_folder(path) : NULL;
    if (folder) {
        raise_highest(&folder->highest, listed.name);
        folder->is_listed = folder->arrivals.series == series;
        pthread_mutex_unlock(&all.lock);
    }
    free(listed.name);
    *ret_block = listed.block;
    return dirs_failed(error, number, "list", path, NULL);
}

int arrivals_highest_block(char *const *paths, size_t n_paths, bool old_syntax, uint64_t *ret_block,
                           struct error *error)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < n_paths; i++) {
        bool watches = paths[i] && !old_syntax && may_be_large(paths[i]);
        uint64_t block = watches ? recall_highest(paths[i]) : 0;
        int code = 0;
        if (!watches)
            code = table_highest_block(&paths[i], 1, old_syntax, &block, error);
        else if (block == 0)
            code = list_highest(paths[i], &block, error);
        if (code)
            return code;
        highest = block > highest ? block : highest;
    }
    *ret_block = highest;
    return 0;
}
