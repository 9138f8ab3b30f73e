/* SPDX-License-Identifier: Apache-2.0
 *
 * See policy_files.h. ClickHouse writes its merged configuration to preprocessed_configs/, always as
 * XML, and has a file in access/ for each thing that SQL has made.
 */
#include "views/readers/policy_files.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/text.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Returns the contents of a file under ClickHouse's data path (malloc'd), or NULL. */
static char *read_text(const char *server_path, const char *folder, const char *name)
{
    char *path = mem_printf("%s/%s/%s", server_path, folder, name), *text = NULL;
    FILE *file = fopen(path, "re");
    if (file && (getdelim(&text, &(size_t){0}, '\0', file) < 0 || ferror(file)))
        mem_replace(&text, NULL);
    if (file)
        fclose(file);
    free(path);
    return text;
}

/* Returns one of ClickHouse's merged XML files with its comments blanked out (malloc'd), or
 * NULL. */
static char *read_xml(const char *server_path, const char *name)
{
    char *text = read_text(server_path, "preprocessed_configs", name), *end;
    for (char *at = text; at && (at = strstr(at, "<!--")) && (end = strstr(at, "-->"));)
        memset(at, ' ', (size_t)(end - at) + strlen("-->"));
    return text;
}

/* True if the configuration has this element, and sets it to false. `tag` includes the "<". */
static bool is_off(const char *config, const char *tag)
{
    const char *at = strstr(config, tag);
    at = at ? strchr(at, '>') : NULL;
    if (at == NULL)
        return false;
    at += strspn(at, "> \t\r\n");
    char *value = mem_strndup(at, strcspn(at, "< \t\r\n"));
    bool is_false = chxa_has_word("0 false no off", value, strncasecmp);
    free(value);
    return is_false;
}

/* Appends one line for each <tag> inside a user, role or cluster, which are the elements two levels
 * below the root. The line is that element's name or, with wants_text, "TEXT TO `name`". So a
 * <query> with a GRANT becomes a complete statement. */
static void list_elements_with_tag(const char *xml, const char *tag, bool wants_text,
                                   struct buf *out)
{
    const char *name = "";
    int depth = 0;
    for (const char *at = xml, *end; (at = strchr(at, '<')) && (end = strchr(at, '>')); at = end) {
        if (at[1] == '/' || at[1] == '?' || at[1] == '!' || end[-1] == '/') {
            depth -= at[1] == '/';
            continue;
        }
        if (++depth == 3)
            name = at + 1;
        size_t len = strcspn(at + 1, " >");
        if (depth <= 3 || len != strlen(tag) || strncmp(at + 1, tag, len) != 0)
            continue;
        for (const char *c = end + 1; wants_text && *c && *c != '<'; c++)
            buf_append(out, *c == '\n' ? " " : c, 1);
        buf_printf(out, wants_text ? " TO `%.*s`\n" : "\n%.*s\n", (int)strcspn(name, " >"), name);
    }
}

/* Appends the GRANTs of users.xml. Returns false if the
 * file cannot be read. */
static bool add_from_xml(const char *server_path, struct buf *grants)
{
    char *users = read_xml(server_path, "users.xml");
    if (users == NULL)
        return false;
    list_elements_with_tag(users, "query", true, grants);
    free(users);
    return true;
}

/* Appends the GRANTs that were given in SQL. Returns
 * false if any file in access/ cannot be read. */
static bool add_from_sql(const char *server_path, struct buf *grants)
{
    char *path = mem_printf("%s/access", server_path);
    struct dirent **entries = NULL;
    int n = scandir(path, &entries, NULL, NULL);
    bool is_whole = n >= 0;
    for (int i = 0; i < n; i++) {
        const char *suffix = strrchr(entries[i]->d_name, '.');
        if (suffix && strcmp(suffix, ".sql") == 0) {
            char *definition = read_text(server_path, "access", entries[i]->d_name);
            is_whole = is_whole && definition;
            if (definition && strstr(definition, "\nATTACH GRANT "))
                buf_printf(grants, "%s\n", strstr(definition, "\nATTACH GRANT "));
            free(definition);
        }
        free(entries[i]);
    }
    free(entries);
    free(path);
    return is_whole;
}

struct policy_files policy_files_read(const char *server_path, bool wants_grants)
{
    struct policy_files files = {0};
    char *config = server_path ? read_xml(server_path, "config.xml") : NULL;
    if (config == NULL)
        return files;
    struct buf grants = {0}, secretive = {0};
    bool has_sql = strstr(config, "<local_directory") || strstr(config, "<access_control_path");
    bool has_others = strstr(config, "</replicated>") || strstr(config, "<memory/>");
    files.are_strict = is_off(config, "<users_without_row_policies_can_read_rows");
    if (wants_grants && !has_others && add_from_xml(server_path, &grants) &&
        (!has_sql || add_from_sql(server_path, &grants)))
        files.grants = mem_strdup(buf_str(&grants));
    list_elements_with_tag(config, "secret", false, &secretive);
    files.secretive = secretive.len ? buf_take(&secretive) : NULL;
    buf_clear(&grants);
    free(config);
    return files;
}

void policy_files_clear(struct policy_files *files)
{
    free(files->grants);
    free(files->secretive);
    *files = (struct policy_files){0};
}

bool policy_files_has_secret(const struct policy_files *files, const char *cluster)
{
    char *line = mem_printf("\n%s\n", cluster);
    bool has = files->secretive && strstr(files->secretive, line);
    free(line);
    return has;
}
