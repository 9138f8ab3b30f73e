/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_unseen.h. The file metadata/<database>/<table>.sql has an ATTACH, with "_" and a UUID in
 * the place of the name. The folder counts as ClickHouse's only if it has a table that we do see.
 */
#include "tables/hidden/table_unseen.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "proto/grants.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX (64U << 20)
#define SUFFIX         ".sql"

struct listing {
    struct ch_client *client;
    char *path;           /* of the folder `metadata` */
    json_t *seen;         /* as keys: "<database>/<table>.sql" */
    const char *database; /* the name of the folder that is being read */
    json_t *rows;
    bool has_met_seen, has_failed;
    uv_work_t work;
    ch_answer_cb *done;
    void *arg;
};

bool table_unseen_may_exist(const struct ch_caps *caps)
{
    return !caps->sees_all_tables && !caps->lacks_access_control;
}

/* ---- the files, on a worker ---- */

/* Undoes sql_file_name. */
static char *name_of_file(const char *file, size_t len)
{
    struct buf name = {0};
    for (size_t i = 0; i < len; i++) {
        char byte = file[i];
        if (byte == '%' && i + 2 < len) {
            byte = (char)strtoul((char[]){file[i + 1], file[i + 2], '\0'}, NULL, 16);
            i += 2;
        }
        buf_append(&name, &byte, 1);
    }
    return buf_take(&name);
}

/* Takes these words and the string behind them, if they are next. Returns that token's text. */
static char *take_uuid(struct insert_lexer *lexer, const char *const *words)
{
    struct insert_lexer ahead = *lexer;
    struct token token = insert_lexer_next(&ahead);
    for (; *words; words++, token = insert_lexer_next(&ahead))
        if (!token_is_word(&ahead, &token, *words))
            return NULL;
    if (token.kind != TOKEN_STRING)
        return NULL;
    *lexer = ahead;
    return mem_strndup(ahead.text + token.begin + 1, token.end - token.begin - 2);
}

/* Returns the row for a file's text. Strings have their line breaks escaped, so all others are blanks. */
static json_t *row_of(const char *database, const char *name, const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    struct buf create = {0};
    buf_puts(&create, "CREATE");
    insert_lexer_next(&lexer);
    for (bool has_more = true; has_more;) {
        struct token kind = insert_lexer_next(&lexer);
        buf_printf(&create, " %.*s", (int)(kind.end - kind.begin), text + kind.begin);
        has_more = token_is_word(&lexer, &kind, "MATERIALIZED");
    }
    insert_lexer_next(&lexer);
    sql_put(&create, " %t", database, name);
    char *uuid = take_uuid(&lexer, (const char *[]){"UUID", NULL});
    free(take_uuid(&lexer, (const char *[]){"TO", "INNER", "UUID", NULL}));
    for (const char *at = text + lexer.pos; *at; at++)
        buf_append(&create, *at == '\n' ? " " : at, 1);
    json_t *row =
        json_pack("[o, o, o, o]", json_string_nocheck(database), json_string_nocheck(name),
                  json_string_nocheck(uuid ? uuid : ""), json_string_nocheck(buf_str(&create)));
    free(uuid);
    buf_clear(&create);
    return row;
}

static int visit_file(void *arg, int dir, const struct dirent64 *entry)
{
    struct listing *listing = arg;
    const char *suffix = strchr(entry->d_name, '.');
    if (suffix == NULL || strcmp(suffix, SUFFIX) != 0)
        return 0;
    char *key = mem_printf("%s/%s", listing->database, entry->d_name);
    bool is_seen = json_object_get(listing->seen, key) != NULL;
    struct buf text = {0};
    int result = is_seen ? 0 : dirs_read_file(dir, entry->d_name, FILE_BYTES_MAX, &text);
    listing->has_met_seen |= is_seen;
    listing->has_failed |= result != 0 && result != -ENOENT;
    if (!is_seen && result == 0) {
        char *database = name_of_file(listing->database, strlen(listing->database));
        char *name = name_of_file(entry->d_name, (size_t)(suffix - entry->d_name));
        json_array_append_new(listing->rows, row_of(database, name, buf_str(&text)));
        free(database);
        free(name);
    }
    buf_clear(&text);
    free(key);
    return 0;
}

/* A database's folder is a link into `store`. An entry with a dot is one of its files. */
static int visit_database(void *arg, int dir, const struct dirent64 *entry)
{
    struct listing *listing = arg;
    (void)dir;
    if (strchr(entry->d_name, '.'))
        return 0;
    char *path = mem_printf("%s/%s", listing->path, entry->d_name);
    int folder = dirs_open(path);
    listing->database = entry->d_name;
    listing->has_failed |= folder < 0 ? folder != -ENOENT : dirs_each(folder, visit_file, arg) != 0;
    free(path);
    return 0;
}

static void read_files(uv_work_t *work)
{
    struct listing *listing = work->data;
    int dir = dirs_open(listing->path);
    if (dir < 0 || dirs_each(dir, visit_database, listing) != 0)
        listing->has_failed = true;
}

/* ---- the list ---- */

static void listing_end(struct listing *listing, struct error *error)
{
    listing->done(listing->arg, &(struct ch_answer){.code = error->code,
                                                    .error = error,
                                                    .rows = error->code ? NULL : listing->rows});
    json_decref(listing->seen);
    json_decref(listing->rows);
    free(listing->path);
    free(listing);
}

static void files_read(uv_work_t *work, int status)
{
    struct listing *listing = work->data;
    struct error error = {0};
    if (status != 0) {
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    } else if (listing->has_failed || !listing->has_met_seen) {
        const struct grant_names names = {.user = ch_client_user(listing->client)};
        char *grant = mem_made(grant_statement(GRANT_SEE, &names));
        error_set(&error, CHXA_E_ACCESS_DENIED,
                  "chxad must know all views of this server, but its account may not see them, and "
                  "it cannot read the folder %s. ",
                  listing->path);
        error_advise_grant(&error, grant);
        free(grant);
    }
    listing_end(listing, &error);
    error_clear(&error);
}

static void seen_listed(void *arg, const struct ch_answer *answer)
{
    struct listing *listing = arg;
    if (answer->code) {
        listing_end(listing, answer->error);
        return;
    }
    for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
        struct buf key = {0};
        for (size_t column = 0; column < 2; column++) {
            const char *name = ch_text(answer->rows, i, column);
            sql_file_name(&key, name, strlen(name));
            buf_puts(&key, column ? SUFFIX : "/");
        }
        json_object_set_new(listing->seen, buf_str(&key), json_true());
        buf_clear(&key);
    }
    listing->work.data = listing;
    uv_queue_work(ch_client_loop(listing->client), &listing->work, read_files, files_read);
}

void table_unseen_list(struct ch_client *client, const struct ch_caps *caps, ch_answer_cb *done,
                       void *arg)
{
    struct listing *listing = mem_alloc(sizeof *listing);
    *listing = (struct listing){.client = client,
                                .path = mem_printf("%s/metadata", caps->roots[0]),
                                .seen = mem_made(json_object()),
                                .rows = mem_made(json_array()),
                                .done = done,
                                .arg = arg};
    /* A detached table keeps its file. Where views can be hidden, so can a listed table's text.
     * system.detached_tables fails for a database that has no files, such as a Dictionary. */
    ch_select_tables(client, CH_ROWS("tt"), seen_listed, listing,
                     "SELECT database, name FROM system.tables WHERE " CH_LOCAL_DATABASES "%s%s",
                     caps->hides_views ? " AND create_table_query != ''" : "",
                     ch_version_compare(caps->version, "24.8") < 0
                         ? ""
                         : " UNION ALL SELECT database, table FROM system.detached_tables "
                           "WHERE database IN (SELECT name FROM system.databases "
                           "WHERE engine IN ('Atomic', 'Ordinary', 'Replicated', 'Lazy'))");
}
