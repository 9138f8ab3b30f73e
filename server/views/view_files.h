/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the materialized views that were created or altered lately, without a query.
 *
 * ClickHouse keeps a view's definition in metadata/<database>/<view>.sql, and renames a new file into
 * that place before the CREATE or ALTER takes effect. That gives the file and its folder a new change
 * time. So it usually takes one stat for each database to prove that there is no such view.
 *
 * Threads: any worker; it blocks.
 */
#ifndef CHXA_VIEWS_VIEW_FILES_H
#define CHXA_VIEWS_VIEW_FILES_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct view_files_search {
    const char *server_path;
    int64_t since_ms; /* by the wall clock */
    /* True for a database whose views do not count. The name is that of its folder. */
    bool (*skips)(const void *arg, const char *name);
    const void *arg;
};

/* Adds the paths of those views' files to the keys of `paths`, as table_definition_path spells them.
 * Returns false if there may be more: a file cannot be read, or a database keeps none here. */
bool view_files_find_new(const struct view_files_search *search, json_t *paths);

#endif
