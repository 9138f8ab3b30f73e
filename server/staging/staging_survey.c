/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_survey.h.
 */
#include "staging/staging_survey.h"

#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"
#include "staging/session_marker.h"
#include "staging/staging_format.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define DEPTH_MAX 4u /* within a set-aside folder: part, projection */

void staging_survey_clear(struct staging_survey *survey)
{
    for (size_t i = 0; i < survey->n_folders; i++) {
        free(survey->folders[i].name);
        free(survey->folders[i].xid);
        free(survey->folders[i].newer);
        free(survey->folders[i].items);
    }
    free(survey->folders);
    *survey = (struct staging_survey){0};
}

/* ---- parts in a folder ---- */

/* Collects entries named like "123". Ignores others, such as the journal and clones. */
static int item_visit(void *arg, int dir, const struct dirent64 *entry)
{
    struct staging_folder *folder = arg;
    uint64_t number = staged_entry_number(entry->d_name);
    int failure = 0;
    uint64_t inode = number ? dirs_inode(dir, entry->d_name, &failure) : 0;
    if (inode) {
        folder->items = mem_grow(folder->items, folder->n_items, sizeof *folder->items);
        folder->items[folder->n_items++] = number;
    }
    return failure;
}

/* ---- sizes ---- */

struct sizing {
    uint64_t *bytes;
    unsigned depth;
};

static int size_visit(void *arg, int dir, const struct dirent64 *entry)
{
    const struct sizing *sizing = arg;
    struct stat status;
    if (fstatat(dir, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return 0;
    if (S_ISREG(status.st_mode))
        *sizing->bytes += (uint64_t)status.st_size;
    if (!S_ISDIR(status.st_mode) || sizing->depth == DEPTH_MAX)
        return 0;
    struct sizing below = {sizing->bytes, sizing->depth + 1};
    int fd = dirs_open_at(dir, entry->d_name);
    if (fd >= 0)
        dirs_each(fd, size_visit, &below);
    return 0;
}

/* ---- the area ---- */

struct surveying {
    struct staging_survey *survey;
    const char *root;
    bool in_lost;
    struct error *error;
    int code;
};

static int folder_look(struct staging_folder *folder, int dir, const char *name)
{
    int fd = dirs_open_at(dir, name);
    int number = fd < 0 ? fd : dirs_each(fd, item_visit, folder);
    fd = folder->kind == STAGING_SET_ASIDE ? dirs_open_at(dir, name) : -1;
    struct sizing sizing = {&folder->bytes, 0};
    if (fd >= 0)
        dirs_each(fd, size_visit, &sizing);
    return number == -ENOENT ? 0 : number;
}

/* A disk error is left to whoever uses the folder: each use checks the format again. */
static void format_look(struct staging_folder *folder, int dir)
{
    struct error error = {0};
    int fd = dirs_open_at(dir, folder->name);
    if (fd >= 0 && staging_format_check(fd, true, folder->root, folder->kind == STAGING_SET_ASIDE,
                                        folder->name, &error) == CHXA_E_INVALID_RECORD)
        folder->newer = mem_strdup(error_message(&error));
    error_clear(&error);
    dirs_close(&fd);
}

/* Ends the listing with an error that names the entry, unless number is 0. */
static int entry_failed(struct surveying *surveying, int number, const char *name)
{
    surveying->code = dirs_folder_failed(surveying->error, number, "look into", surveying->root,
                                         surveying->in_lost, name);
    return surveying->code != 0;
}

static int64_t modified_ms(const struct stat *status)
{
    return (int64_t)status->st_mtim.tv_sec * 1000 + status->st_mtim.tv_nsec / 1000000;
}

static int area_visit(void *arg, int dir, const struct dirent64 *entry)
{
    const char *name = entry->d_name;
    struct surveying *surveying = arg;
    struct staging_survey *survey = surveying->survey;
    struct stat status;
    if (!surveying->in_lost &&
        (strcmp(name, "owner") == 0 || strcmp(name, "lost") == 0 ||
         strcmp(name, STAGING_SESSIONS) == 0 || chxa_has_prefix(name, STAGING_SPENT)))
        return 0;
    if (fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? 0
                               : entry_failed(surveying, errno, name); /* ENOENT: just removed */
    if (survey->n_folders == survey->folders_max) {
        survey->truncated = true;
        return 1;
    }
    bool is_folder = S_ISDIR(status.st_mode) && strncmp(name, "t-", 2) == 0;
    struct staging_folder folder = {
        .kind = !is_folder           ? STAGING_STRANGE
                : surveying->in_lost ? STAGING_SET_ASIDE
                                     : STAGING_FOLDER,
        .root = surveying->root,
        .name = mem_strdup(name),
        .modified_ms = modified_ms(&status),
    };
    int number = 0;
    if (is_folder)
        folder.xid = staging_folder_xid(folder.root, surveying->in_lost, name, &number);
    if (is_folder)
        format_look(&folder, dir);
    if (is_folder && number == 0 && !survey->names_only && folder.newer == NULL)
        number = folder_look(&folder, dir, name);
    survey->folders = mem_grow(survey->folders, survey->n_folders, sizeof *survey->folders);
    survey->folders[survey->n_folders++] = folder;
    return entry_failed(surveying, number, name);
}

int staging_survey_read(struct staging_survey *survey, const char *root, struct error *error)
{
    struct surveying surveying = {.survey = survey, .root = root, .error = error};
    int number = 0;
    for (int in_lost = 0; number == 0 && in_lost < 2; in_lost++) {
        int area;
        surveying.in_lost = in_lost;
        number = dirs_open_area(root, in_lost, &area);
        struct stat status;
        if (number == 0 && area >= 0 && !in_lost) {
            int64_t ms = fstat(area, &status) != 0 ? INT64_MAX / 2 : modified_ms(&status);
            survey->touched_ms = ms > survey->touched_ms ? ms : survey->touched_ms;
        }
        if (number == 0 && area >= 0)
            number = dirs_each(area, area_visit, &surveying);
    }
    return number > 0
               ? surveying.code
               : dirs_failed(error, number, "look into the staging area of", root, STAGING_AREA);
}

/* ---- detached/ ---- */

struct detached {
    uint64_t number_min;
    staged_detached_found *found;
    void *arg;
};

/* Reports names that end in <partition>_<N>_<N>_0, like our parts before they are attached. */
static int detached_visit(void *arg, int dir, const struct dirent64 *entry)
{
    const char *name = entry->d_name;
    const struct detached *detached = arg;
    static const char *const prefixes[] = {"", "attaching_", "ignored_"};
    (void)dir;
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        size_t len = strlen(prefixes[i]);
        struct part_name part;
        if (strncmp(name, prefixes[i], len) != 0 ||
            /* try the old syntax first: its two dates would parse as a partition and a block */
            (!part_name_parse(name + len, true, &part) &&
             !part_name_parse(name + len, false, &part)) ||
            part.min_block != part.max_block || part.min_block < detached->number_min)
            continue;
        detached->found(detached->arg, name, part.min_block);
        break;
    }
    return 0;
}

int staging_survey_detached(const char *table_path, uint64_t number_min,
                            staged_detached_found *found, void *arg, struct error *error)
{
    struct detached detached = {number_min, found, arg};
    int table = dirs_open(table_path);
    int fd = table < 0 ? table : dirs_open_at(table, DETACHED);
    dirs_close(&table);
    if (fd == -ENOENT)
        return 0;
    int number = fd < 0 ? fd : dirs_each(fd, detached_visit, &detached);
    return dirs_failed(error, number, "list", table_path, DETACHED);
}
