/* SPDX-License-Identifier: Apache-2.0
 *
 * See policy_files.h. ClickHouse writes its merged configuration to preprocessed_configs/, always as
 * XML, and has a file for each thing that SQL has made. The configuration names their folders.
 */
#include "views/readers/policy_files.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/text.h"
#include "views/readers/view_rules.h"

#include <dirent.h>
#include <errno.h>
#include <expat.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

/* Returns the contents of a file (malloc'd), or NULL. */
static char *read_text(const char *folder, const char *name)
{
    char *path = mem_printf("%s/%s", folder, name), *text = NULL;
    FILE *file = fopen(path, "re");
    if (file && (getdelim(&text, &(size_t){0}, '\0', file) < 0 || ferror(file)))
        mem_replace(&text, NULL);
    if (file)
        fclose(file);
    free(path);
    return text;
}

/* ---- the XML files ---- */

struct xml_facts {
    bool are_strict;
    json_t *sql_folders; /* the paths under which SQL keeps users; or NULL */
    bool has_others;     /* it keeps some in Keeper or memory, where we cannot read them */
    struct buf grants, secretive;
};

struct xml_walk {
    XML_Parser parser;
    const char *xml;
    struct buf path; /* of the open element, as in "/clickhouse/users/ann" */
    struct buf text; /* since the last tag, on one line */
    struct xml_facts facts;
};

static void xml_facts_clear(struct xml_facts *facts)
{
    buf_clear(&facts->grants);
    buf_clear(&facts->secretive);
    json_decref(facts->sql_folders);
    *facts = (struct xml_facts){};
}

/* A new Expat deprecates this call for one that Debian 12 lacks. Only files of over 2 GB need that. */
static size_t offset_of(XML_Parser parser)
{
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
    return (size_t)XML_GetCurrentByteIndex(parser);
#pragma GCC diagnostic pop
}

static void element_began(void *arg, const char *name, const char **)
{
    struct xml_walk *walk = arg;
    const char *as_written = walk->xml + offset_of(walk->parser) + strlen("<");
    buf_printf(&walk->path, "/%.*s", (int)strlen(name), as_written);
    buf_clear(&walk->text);
}

static void text_found(void *arg, const char *text, int len)
{
    struct xml_walk *walk = arg;
    for (int i = 0; i < len; i++)
        buf_append(&walk->text, text[i] == '\n' ? " " : text + i, 1);
}

static bool is_at(const struct xml_walk *walk, const char *pattern)
{
    return fnmatch(pattern, walk->path.data, FNM_PATHNAME) == 0;
}

/* The user, role or cluster that the open element belongs to, which is the path's third name. The
 * caller frees it. */
static char *owner_of(const struct xml_walk *walk)
{
    const char *name = strchr(strchr(walk->path.data + 1, '/') + 1, '/') + 1;
    return mem_strndup(name, strcspn(name, "/"));
}

static void add_sql_folder(struct xml_facts *facts, const char *text)
{
    size_t len = strlen(text);
    while (len > 1 && strchr("/ \t", text[len - 1]))
        len--;
    if (facts->sql_folders == nullptr)
        facts->sql_folders = mem_made(json_array());
    json_array_append_new(facts->sql_folders, json_stringn_nocheck(text, len));
}

static void element_ended(void *arg, const char *)
{
    struct xml_walk *walk = arg;
    struct xml_facts *facts = &walk->facts;
    const char *text = buf_str(&walk->text);
    text += strspn(text, " \t");
    char *word = mem_strndup(text, strcspn(text, " \t")), *owner = nullptr;
    if (*text && is_at(walk, "/*/*/*/grants/query"))
        buf_printf(&facts->grants, "%s TO `%s`\n", text, owner = owner_of(walk));
    else if (*text && (is_at(walk, "/*/remote_servers/*/secret") ||
                       is_at(walk, "/*/remote_servers/*/discovery/secret")))
        buf_printf(&facts->secretive, "\n%s\n", owner = owner_of(walk));
    else if (is_at(walk, "/*/access_control_improvements/users_without_row_policies_can_read_rows"))
        facts->are_strict |= chxa_has_word("0 false no off", word, strncasecmp);
    else if (*text && (is_at(walk, "/*/user_directories/local*/path") ||
                       is_at(walk, "/*/access_control_path")))
        add_sql_folder(facts, text);
    facts->has_others |=
        is_at(walk, "/*/user_directories/replicated") || is_at(walk, "/*/user_directories/memory");
    free(word);
    free(owner);
    buf_clear(&walk->text);
    char *slash = strrchr(walk->path.data, '/');
    *slash = '\0';
    walk->path.len = (size_t)(slash - walk->path.data);
}

/* A key of a YAML file becomes an element even if XML forbids its name, as with "1shard" or
 * "ann@corp". So expat gets a copy, in which each such character is replaced once it has
 * stopped there. The names come from the original. Returns false if that does not help. */
static bool parse_xml(const char *xml, struct xml_facts *ret_facts)
{
    constexpr int tries_max = 256;
    char *copy = mem_strdup(xml);
    bool is_parsed = false, is_mended = true;
    for (int i = 0; is_mended && i < tries_max; i++) {
        struct xml_walk walk = {.parser = mem_made(XML_ParserCreate("UTF-8")), .xml = xml};
        XML_SetUserData(walk.parser, &walk);
        XML_SetElementHandler(walk.parser, element_began, element_ended);
        XML_SetCharacterDataHandler(walk.parser, text_found);
        is_parsed = XML_Parse(walk.parser, copy, (int)strlen(copy), true) == XML_STATUS_OK;
        size_t at = offset_of(walk.parser);
        is_mended =
            XML_GetErrorCode(walk.parser) == XML_ERROR_INVALID_TOKEN && !strchr("<>_", copy[at]);
        if (is_mended)
            copy[at] = '_';
        if (is_parsed)
            *ret_facts = walk.facts;
        else
            xml_facts_clear(&walk.facts);
        buf_clear(&walk.path);
        buf_clear(&walk.text);
        XML_ParserFree(walk.parser);
    }
    free(copy);
    return is_parsed;
}

/* Reads one of ClickHouse's merged files. Returns false if it is missing or cannot be parsed. */
static bool read_xml(const char *server_path, const char *name, struct xml_facts *facts)
{
    char *folder = mem_printf("%s/preprocessed_configs", server_path);
    char *xml = read_text(folder, name);
    free(folder);
    /* The first comment lists the merged files, whose names may hold a "--". XML forbids that. */
    const char *end = xml && strncmp(xml, "<!--", 4) == 0 ? strstr(xml, "-->") : nullptr;
    bool is_parsed = xml && parse_xml(end ? end + strlen("-->") : xml, facts);
    if (xml && !is_parsed)
        facts->are_strict = true;
    free(xml);
    return is_parsed;
}

/* ---- all files ---- */

static json_t *usual_sql_folder(const char *server_path)
{
    char *path = mem_printf("%s/access", server_path);
    json_t *folder = mem_made(json_string_nocheck(path));
    free(path);
    return folder;
}

json_t *policy_files_sql_folders(const char *server_path)
{
    struct xml_facts config = {};
    json_t *folders = mem_made(json_array()), *named = nullptr;
    size_t i = 0;
    read_xml(server_path, "config.xml", &config);
    json_array_append_new(folders, usual_sql_folder(server_path));
    json_array_foreach (config.sql_folders, i, named)
        if (*json_string_value(named) == '/')
            json_array_append(folders, named);
    xml_facts_clear(&config);
    return folders;
}

/* Appends the GRANTs that were given in SQL. Returns false if any of their files cannot be read. */
static bool add_from_folder(const char *path, struct buf *grants)
{
    struct dirent **entries = NULL;
    int n = scandir(path, &entries, NULL, NULL);
    bool is_whole = n >= 0;
    for (int i = 0; i < n; i++) {
        const char *suffix = strrchr(entries[i]->d_name, '.');
        if (suffix && strcmp(suffix, ".sql") == 0) {
            char *definition = read_text(path, entries[i]->d_name);
            is_whole = is_whole && definition;
            if (definition && strstr(definition, "\nATTACH GRANT "))
                buf_printf(grants, "%s\n", strstr(definition, "\nATTACH GRANT "));
            free(definition);
        }
        free(entries[i]);
    }
    free(entries);
    return is_whole;
}

/* A relative path, or a link that only ClickHouse's container has, stands for the usual folder. */
static bool add_from_sql(const char *server_path, const json_t *folders, struct buf *grants)
{
    json_t *usual = usual_sql_folder(server_path);
    bool is_whole = true;
    for (size_t i = 0; i < json_array_size(folders); i++) {
        const char *path = json_string_value(json_array_get(folders, i));
        bool is_here = *path == '/' && (access(path, F_OK) == 0 || errno != ENOENT);
        is_whole = is_whole && add_from_folder(is_here ? path : json_string_value(usual), grants);
    }
    json_decref(usual);
    return is_whole;
}

struct policy_files policy_files_read(const char *server_path, bool wants_grants)
{
    struct xml_facts config = {}, users = {};
    bool has_config = server_path && read_xml(server_path, "config.xml", &config);
    struct policy_files files = {.are_strict = config.are_strict};
    if (has_config && wants_grants && !config.has_others &&
        read_xml(server_path, "users.xml", &users) &&
        add_from_sql(server_path, config.sql_folders, &users.grants))
        files.grants = mem_strdup(buf_str(&users.grants));
    files.secretive = config.secretive.len ? buf_take(&config.secretive) : NULL;
    xml_facts_clear(&config);
    xml_facts_clear(&users);
    return files;
}

void policy_files_clear(struct policy_files *files)
{
    free(files->grants);
    free(files->secretive);
    *files = (struct policy_files){0};
}

enum policy_file policy_files_judge(const char *folder, const char *name)
{
    char *definition = read_text(folder, name);
    if (definition == nullptr)
        return POLICY_FILE_GONE;
    bool is_own = chxa_has_prefix(definition, "ATTACH ROW POLICY `" OWN_POLICY_PREFIX);
    free(definition);
    return is_own ? POLICY_FILE_OWN : POLICY_FILE_OTHER;
}

bool policy_files_has_secret(const struct policy_files *files, const char *cluster)
{
    char *line = mem_printf("\n%s\n", cluster);
    bool has = files->secretive && strstr(files->secretive, line);
    free(line);
    return has;
}
