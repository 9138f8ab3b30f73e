/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_files.h.
 */
#include "views/view_files.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "staging/part_dirs.h"
#include "tables/table_stamp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define SUFFIX     ".sql"
#define HEAD_BYTES 4096U /* enough for the definition of a database */

struct finding {
    const struct view_files_search *search;
    const char *folder; /* the database's that is being listed */
    json_t *paths;
};

static bool is_definition(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot && strcmp(dot, SUFFIX) == 0;
}

/* Reads the beginning of a file. One that was removed meanwhile is empty. 0 or negative errno. */
static int read_head(int dir, const char *name, char head[HEAD_BYTES])
{
    int file = openat(dir, name, O_RDONLY | O_CLOEXEC);
    ssize_t len = file < 0 ? -1 : read(file, head, HEAD_BYTES - 1);
    int failure = len < 0 && errno != ENOENT ? -errno : 0;
    head[len < 0 ? 0 : len] = '\0';
    if (file >= 0)
        close(file);
    return failure;
}

static int visit_table(void *arg, int dir, const struct dirent64 *entry)
{
    const struct finding *finding = arg;
    char head[HEAD_BYTES];
    if (!is_definition(entry->d_name) ||
        table_stamp_precedes(dir, entry->d_name, finding->search->since_ms))
        return 0;
    int failure = read_head(dir, entry->d_name, head);
    if (chxa_has_prefix(head, "ATTACH MATERIALIZED VIEW ")) {
        char *path = mem_printf("%s/%s", finding->folder, entry->d_name);
        json_object_set_new_nocheck(finding->paths, path, json_true());
        free(path);
    }
    return failure;
}

/* Lists a database's folder, unless that has not changed. False if it cannot. */
static bool search_folder(const struct view_files_search *search, const char *folder, json_t *paths)
{
    if (table_stamp_precedes(AT_FDCWD, folder, search->since_ms))
        return true;
    int dir = dirs_open(folder);
    if (dir < 0)
        return dir == -ENOENT || dir == -ENOTDIR;
    return dirs_each(dir, visit_table, &(struct finding){search, folder, paths}) == 0;
}

/* True if the file defines a database whose views have no files here, or cannot be read. Any other database
 * without a folder is empty, or only shows the tables of another system. */
static bool hides_views(const char *path)
{
    char head[HEAD_BYTES];
    bool hides = read_head(AT_FDCWD, path, head) != 0;
    struct insert_lexer lexer = {.text = head, .len = strlen(head)};
    for (struct token token = insert_lexer_next(&lexer);
         !hides && token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&lexer)) {
        if (token_is_word(&lexer, &token, "ENGINE"))
            hides = token_take_char(&lexer, '=') && token_take_word(&lexer, "Memory");
        else if (token_is_word(&lexer, &token, "disk"))
            hides = token_take_char(&lexer, '=');
    }
    return hides;
}

static int add_name(void *names, int dir, const struct dirent64 *entry)
{
    (void)dir;
    json_object_set_new_nocheck(names, entry->d_name, json_true());
    return 0;
}

bool view_files_find_new(const struct view_files_search *search, json_t *paths)
{
    char *metadata = mem_printf("%s/metadata", search->server_path);
    json_t *names = mem_made(json_object());
    int dir = dirs_open(metadata);
    bool is_complete = dir >= 0 && dirs_each(dir, add_name, names) == 0;
    for (void *at = json_object_iter(names); at; at = json_object_iter_next(names, at)) {
        const char *name = json_object_iter_key(at);
        char *database = mem_strndup(name, strcspn(name, "."));
        char *path = mem_printf("%s/%s", metadata, name);
        bool counts = !search->skips(search->arg, database) &&
                      strcasecmp(database, "information_schema") != 0;
        if (counts && strcmp(name, database) == 0)
            is_complete &= search_folder(search, path, paths);
        else if (counts && is_definition(name) && json_object_get(names, database) == NULL)
            is_complete &= !hides_views(path);
        free(path);
        free(database);
    }
    json_decref(names);
    free(metadata);
    return is_complete;
}
