/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells which parts of a table were made by an INSERT. Nothing in a part says so, but its last
 * rename does: an INSERT builds it as tmp_insert_…, and RESTORE, ATTACH and MOVE use other names.
 * inotify reports those renames.
 *
 * Where the kernel reports nothing, as beyond its limits, no part counts as foreign. So this adds
 * to the other checks of a write, and replaces none.
 *
 * Threads: any. Only part_watch_add waits for a disk.
 */
#ifndef CHXA_STAGING_PART_WATCH_H
#define CHXA_STAGING_PART_WATCH_H

#include "staging/part_files.h"

/* One inotify instance, for all tables. */
struct part_watcher;
/* The folders of one table. */
struct part_watch;

struct part_watcher *part_watcher_new(void);
/* Frees the watcher. Remove its watches first. */
void part_watcher_free(struct part_watcher *watcher);

/* Starts to watch a table's folders. paths: one per disk, each may be NULL. Logs a warning, once,
 * if the kernel refuses. */
struct part_watch *part_watch_add(struct part_watcher *watcher, char *const *paths, size_t n_paths);
void part_watch_remove(struct part_watch *watch); /* NULL is fine, here and below */

/* True if one of these parts has arrived since the last call, and no INSERT has made it. */
bool part_watch_is_foreign(struct part_watch *watch, const struct part_list *parts);
/* True if it is certain that nothing has arrived since that call. watch is not NULL. */
bool part_watch_is_quiet(struct part_watch *watch);

#endif
