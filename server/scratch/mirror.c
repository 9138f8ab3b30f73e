/* SPDX-License-Identifier: Apache-2.0
 *
 * See mirror.h. All statements are built first, then run in sequence, and the copies are compared
 * with their originals (mirror_compare.h). Next the graph is reloaded, because a copy is useless if its original was altered meanwhile. That check is reliable:
 * ClickHouse changes a table's structure and its ALTER count together, and the count only grows.
 * Finally a query fetches the directories of the copies, and a worker thread syncs them.
 *
 * A CREATE checks more than an INSERT needs, and each version of ClickHouse adds checks that older
 * tables do not pass. So after a refused CREATE we ATTACH the same definition, which loads it as a
 * restart would.
 */
#include "scratch/mirror.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/grants.h"
#include "proto/member.h"
#include "scratch/mirror_compare.h"
#include "scratch/outbox.h"
#include "scratch/seal.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/view_text.h"
#include "staging/part_dirs.h"
#include "views/view_swaps.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define ADDS_NO_DEFINER "ignore_empty_sql_security_in_create_view_query"

struct statement {
    char *sql;
    char *fallback;                 /* the same as an ATTACH, or NULL */
    const char *database;           /* where short names are looked up: the original's; or NULL */
    const struct view *view;        /* the view that it copies, or NULL */
    const struct ch_table *granted; /* the table that it checks our grant for, or NULL */
    bool is_optional;               /* ClickHouse may refuse any ALTER of an old definition */
};

struct making {
    struct mirror_params params;
    struct scratch *copies;
    mirror_cb *done;
    void *arg;
    struct statement *statements;
    size_t n_statements, at, n_sent;
    bool skips_database;  /* it began behind the first statement, which creates one */
    struct error refusal; /* why ClickHouse refused a copy; the cause may be an ALTER */
    int refusal_number;
    char *difference;      /* between a copy and its original; the cause may be an ALTER, too */
    char **view_databases; /* of the views' copies */
    uv_work_t work;
    struct error sync_error;
};

/* ---- names ---- */

/* Returns the database's index in the graph, in order of first use. For NULL, returns the count. */
static size_t number_of(const struct view_graph *graph, const char *database)
{
    const char **seen = mem_array(graph->n_tables + graph->n_views + 1, sizeof *seen);
    size_t n = 0, found = SIZE_MAX;
    for (size_t i = 0; i < graph->n_tables + graph->n_views && found == SIZE_MAX; i++) {
        const char *name = i < graph->n_tables ? graph->tables[i].database
                                               : graph->views[i - graph->n_tables].database;
        size_t j = 0;
        while (j < n && strcmp(seen[j], name) != 0)
            j++;
        if (j == n)
            seen[n++] = name;
        if (database && strcmp(name, database) == 0)
            found = j;
    }
    free(seen);
    return database ? found : n;
}

/* The same for the database of a swap. These follow the others. */
static size_t number_of_swaps(const struct view_graph *graph, const char *database)
{
    size_t n = number_of(graph, NULL);
    for (size_t i = 0; i < graph->n_swaps; i++) {
        size_t first = 0;
        while (strcmp(graph->swaps[first].database, graph->swaps[i].database) != 0)
            first++;
        if (database && strcmp(graph->swaps[i].database, database) == 0)
            break;
        n += first == i;
    }
    return n;
}

size_t mirror_databases(const struct view_graph *graph)
{
    return number_of_swaps(graph, NULL);
}

/* Returns the original of the i-th scratch table, or NULL for a swapped view. */
static const struct ch_table *original_of(const struct view_graph *graph, size_t i)
{
    if (i < graph->n_tables)
        return &graph->tables[i];
    const struct view_swap *swap = &graph->swaps[i - graph->n_tables];
    return swap->view ? NULL : &swap->table;
}

/* Without views the names need not be kept, so the copy goes into the scratch database. */
char *mirror_database(const struct view_graph *graph, const char *database, const char *name,
                      size_t i)
{
    return graph->n_views == 0 ? mem_strdup(database)
           : i                 ? mem_printf("%s_%s_%zu", database, name, i)
                               : mem_printf("%s_%s", database, name);
}

/* <database>_<name of a scratch table>[_<number>] */
bool mirror_owns(const char *database, const char *name)
{
    size_t len = strlen(database);
    return strncmp(name, database, len) == 0 && name[len] == '_' && scratch_owns(name + len + 1);
}

/* ---- leftovers of dropped mirrors ---- */

struct sweeping {
    const char *database, *databases;
};

static int sweep_entry(void *arg, int dir, const struct dirent64 *entry)
{
    const struct sweeping *sweeping = arg;
    char *name = mem_strndup(entry->d_name, strcspn(entry->d_name, "."));
    char *line = mem_printf("\n%s\n", name), *lines = mem_printf("\n%s", sweeping->databases);
    bool leftover = mirror_owns(sweeping->database, name) && strstr(lines, line) == NULL;
    free(name);
    free(line);
    free(lines);
    return leftover ? dirs_remove_tree(dir, entry->d_name) : 0;
}

int mirror_sweep(const char *root, const char *database, const char *databases, struct error *error)
{
    static const char *const folders[] = {"data", "metadata"};
    struct sweeping sweeping = {database, databases};
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
        int dir = dirs_open_below(root, folders[i]);
        if (dir == -ENOENT || dir == -ENOTDIR)
            continue;
        int code = dir < 0 ? dir : dirs_each(dir, sweep_entry, &sweeping);
        if (code)
            return dirs_failed(error, code, "remove leftovers in", root, folders[i]);
    }
    return 0;
}

/* ---- the statements ---- */

static char *copy_of(const struct making *making, const char *database)
{
    const struct mirror_params *params = &making->params;
    return mirror_database(params->graph, params->database, params->name,
                           number_of(params->graph, database));
}

static char *swap_database(const struct making *making, const char *database)
{
    const struct mirror_params *params = &making->params;
    return mirror_database(params->graph, params->database, params->name,
                           number_of_swaps(params->graph, database));
}

/* Lets the SELECT read the graph's swaps. */
static void use_swaps(const struct making *making, struct buf *select)
{
    const struct view_graph *graph = making->params.graph;
    for (size_t i = 0; i < graph->n_swaps; i++) {
        char *text = buf_take(select);
        view_text_move(text, graph->swaps[i].database, graph->swaps[i].name,
                       making->copies[graph->n_tables + i].database, select, &(size_t){0});
        free(text);
    }
}

static struct statement *add_statement(struct making *making, struct buf *sql,
                                       const struct view *view)
{
    struct statement *statement = &making->statements[making->n_statements++];
    *statement = (struct statement){.sql = buf_take(sql), .view = view};
    return statement;
}

/* kind: TABLE or MATERIALIZED VIEW. An ATTACH with a definition needs a UUID. */
static void add_fallback(const struct making *making, struct statement *statement, const char *kind,
                         const char *database, const char *name, const char *definition)
{
    uint16_t id[8];
    if (!making->params.caps->has_uuid || getrandom(id, sizeof id, 0) != sizeof id)
        return;
    struct buf sql = {0};
    sql_put(&sql, "ATTACH %s %t", kind, database, name);
    buf_printf(&sql, " UUID '%04x%04x-%04x-%04x-%04x-%04x%04x%04x' ", id[0], id[1], id[2], id[3],
               id[4], id[5], id[6], id[7]);
    buf_puts(&sql, definition);
    statement->fallback = buf_take(&sql);
}

/* Adds the CREATE of a copy, at that place. */
static void add_create(struct making *making, const struct ch_table *table,
                       const struct scratch *copy)
{
    struct buf sql = {0};
    if (making->params.listed) {
        inbox_put_create(table, making->params.caps, making->params.listed, copy, &sql);
        add_statement(making, &sql, NULL)->database = table->database;
        return;
    }
    if (table->route)
        outbox_put_create(table, making->params.caps, copy, &sql);
    else
        ch_table_scratch_ddl(table, copy->database, copy->name, &sql);
    struct statement *create = add_statement(making, &sql, NULL);
    create->database = table->database;
    if (table->n_disks && ch_table_scratch_definition(table, &sql))
        add_fallback(making, create, "TABLE", copy->database, copy->name, buf_str(&sql));
    buf_clear(&sql);
}

static enum seal seal_of_copy(const struct mirror_params *params)
{
    if (params->home == NULL || params->caps->lacks_access_control)
        return SEAL_NONE;
    return params->listed ? SEAL_KEY : seal_of(&params->graph->tables[0], params->caps);
}

/* True for an inbox that is made in the node's database, and moved to its user when it is sealed. */
static bool is_moved(const struct mirror_params *params)
{
    return seal_of_copy(params) == SEAL_COLUMN;
}

static void add_inbox(struct making *making, const struct ch_table *table,
                      const struct scratch *copy)
{
    const struct mirror_params *params = &making->params;
    enum seal seal = seal_of_copy(params);
    bool moves = is_moved(params);
    struct scratch first = {.database = moves ? (char *)params->database : copy->database,
                            .keeps_ids = copy->keeps_ids,
                            .name = copy->name};
    struct ch_table like = *table;
    char *engine = nullptr;
    if (seal != SEAL_NONE && params->is_trial)
        engine = seal_dry_engine(seal, table->engine_full);
    else if (seal == SEAL_KEY && !params->listed)
        engine = seal_engine(table->engine_full);
    like.engine_full = engine ? engine : table->engine_full;
    add_create(making, &like, &first);
    free(engine);
    struct buf sql = {0};
    if (!params->listed && !params->is_trial && params->use != SCRATCH_PREVIEW &&
        inbox_put_guard(params->graph, params->caps, &first, &sql)) {
        struct statement *guard = add_statement(making, &sql, NULL);
        guard->database = table->database;
        guard->is_optional = params->graph->n_views == 0; /* else a plain inbox will do */
    }
    if (!moves)
        return;
    seal_put_column(first.database, first.name, params->is_trial, &sql);
    add_statement(making, &sql, NULL)->database = table->database;
    sql_put(&sql, "RENAME TABLE %t TO %t", first.database, first.name, copy->database, copy->name);
    add_statement(making, &sql, NULL);
}

/* Changes the engine for the copy of the INSERT's own table. Returns the new clause, malloc'd; or NULL. */
static char *adapt_to_use(const struct mirror_params *params, struct ch_table *table,
                          struct scratch *copy)
{
    if (params->use == SCRATCH_PLAIN || params->use == SCRATCH_PREVIEW)
        return nullptr;
    struct buf engine = {};
    copy->keeps_ids = params->use == SCRATCH_IDS;
    copy->is_substitute = table->n_disks == 0 && params->listed == nullptr;
    buf_puts(&engine, copy->is_substitute ? "MergeTree ORDER BY tuple()" : table->engine_full);
    if (copy->is_substitute)
        outbox_put_settings(params->caps, &engine);
    table->engine_full =
        table_engine_with_settings(buf_str(&engine), copy->keeps_ids ? SCRATCH_WINDOW : "", "");
    buf_clear(&engine);
    return table->engine_full;
}

static void add_table(struct making *making, size_t i)
{
    const struct ch_table *table = original_of(making->params.graph, i);
    struct scratch *copy = &making->copies[i];
    struct ch_table like = *table;
    char *engine = i ? nullptr : adapt_to_use(&making->params, &like, copy);
    if (!making->params.listed) {
        copy->old_syntax = table->old_syntax;
        copy->metadata_version = table->metadata_version;
    }
    if (making->params.home && i == 0)
        add_inbox(making, &like, copy);
    else
        add_create(making, &like, copy);
    free(engine);
    /* An old-syntax table cannot have the settings that disable merges. STOP MERGES lasts until
     * ClickHouse restarts; a merge after that costs a retry of the write (scratch_list). */
    if (copy->old_syntax && !making->params.is_trial) {
        struct buf sql = {0};
        sql_put(&sql, "SYSTEM STOP MERGES %t", copy->database, copy->name);
        add_statement(making, &sql, NULL);
    }
}

/* A Merge table passes FINAL on, and has the view's own columns. */
static void put_view_over_preview(const struct making *making, size_t i, struct buf *sql)
{
    const struct view_graph *graph = making->params.graph;
    const struct view_swap *swap = &graph->swaps[i];
    const struct scratch *copies = making->copies + graph->n_tables;
    size_t target = 0;
    while (!view_swap_is_in(&graph->swaps[target], swap->view->behind))
        target++;
    sql_put(sql, "CREATE TABLE %t AS %t ENGINE = Merge(%q, concat('^', regexpQuoteMeta(%q), '$'))",
            copies[i].database, copies[i].name, swap->database, swap->name, copies[target].database,
            copies[target].name);
}

static void add_swapped_view(struct making *making, size_t i)
{
    const struct view_graph *graph = making->params.graph;
    const struct view_read *view = graph->swaps[i].view;
    const struct scratch *copy = &making->copies[graph->n_tables + i];
    struct buf sql = {0};
    if (view->is_plain_view) {
        struct buf select = {0};
        buf_puts(&select, view->behind);
        use_swaps(making, &select);
        sql_put(&sql, "CREATE VIEW %t ", copy->database, copy->name);
        if (view->columns)
            sql_put(&sql, "(%s) ", view->columns);
        sql_put(&sql, "AS %b", &select);
    } else {
        put_view_over_preview(making, i, &sql);
    }
    add_statement(making, &sql, NULL)->database = view->database;
}

static void name_copies(struct making *making)
{
    const struct view_graph *graph = making->params.graph;
    struct scratch *copy = making->copies;
    for (size_t i = 0; i < graph->n_tables; i++, copy++) {
        const char *home = i ? NULL : making->params.home;
        copy->database = home ? mem_strdup(home) : copy_of(making, graph->tables[i].database);
        copy->name =
            mem_strdup(graph->n_views && !home ? graph->tables[i].table : making->params.name);
    }
    for (size_t i = 0; i < graph->n_swaps; i++, copy++) {
        copy->database = swap_database(making, graph->swaps[i].database);
        copy->name = mem_strdup(graph->swaps[i].name);
    }
}

static void add_view(struct making *making, const struct view *view, const struct scratch *target)
{
    struct buf sql = {0}, select = {0};
    char *database = copy_of(making, view->database);
    char *from_database = copy_of(making, view->from_database);
    char *head = mem_strndup(view->definition, view->select);
    char *columns = table_engine_columns_of(head);
    size_t reads;
    if (making->params.home)
        inbox_put_fed(view, view->definition + view->select, making->copies, &select);
    else
        view_text_move(view->definition + view->select, view->from_database, view->from_table,
                       from_database, &select, &reads);
    use_swaps(making, &select);
    sql_put(&sql, "CREATE MATERIALIZED VIEW %t TO %t AS %s", database, view->name, target->database,
            target->name, buf_str(&select));
    struct statement *create = add_statement(making, &sql, view);
    create->database = view->database;
    if (columns) { /* with them, the SELECT is first analyzed by the INSERT, with its settings */
        sql_put(&sql, "TO %t (%s) AS %s", target->database, target->name, columns,
                buf_str(&select));
        add_fallback(making, create, "MATERIALIZED VIEW", database, view->name, buf_str(&sql));
    }
    buf_clear(&sql);
    buf_clear(&select);
    free(columns);
    free(head);
    free(database);
    free(from_database);
}

/* The servers that chain views by name also compute no columns for a view's rows, so an outbox
 * would not learn their shards. There the view writes to a Null table, and a second view takes its
 * rows, and adds the shard. */
static void add_sharding_view(struct making *making, size_t i)
{
    const struct view *view = &making->params.graph->views[i];
    const struct ch_table *table = &making->params.graph->tables[view->target];
    const struct scratch *outbox = &making->copies[view->target];
    struct scratch nowhere = {.database = copy_of(making, view->database),
                              .name = mem_printf("_chxa_null_%zu", i)};
    struct buf sql = {0};
    sql_put(&sql, "CREATE TABLE %t (%s) ENGINE = Null", nowhere.database, nowhere.name,
            table->outbox_list);
    add_statement(making, &sql, view);
    add_view(making, view, &nowhere);
    sql_put(&sql, "CREATE MATERIALIZED VIEW %i.%s_view TO %t AS SELECT *, ", nowhere.database,
            nowhere.name, outbox->database, outbox->name);
    outbox_put_shard_column(table, &sql);
    sql_put(&sql, " FROM %t", nowhere.database, view->name);
    add_statement(making, &sql, view);
    free(nowhere.database);
    free(nowhere.name);
}

static void add_views(struct making *making)
{
    const struct view_graph *graph = making->params.graph;
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        const struct cluster_route *route = graph->tables[view->target].route;
        if (route && route->n_shards > 1 && making->params.caps->views_fire_by_name)
            add_sharding_view(making, i);
        else
            add_view(making, view, &making->copies[view->target]);
    }
}

/* The copies need no grant to insert into the originals, but the commit does. */
static void add_grant_checks(struct making *making)
{
    const struct view_graph *graph = making->params.graph;
    for (size_t i = 0; making->params.caps->asks_grants && i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        struct buf sql = {0};
        if (table->n_disks == 0)
            continue;
        sql_put(&sql, "CHECK GRANT INSERT ON %t", table->database, table->table);
        add_statement(making, &sql, NULL)->granted = table;
    }
}

/* ---- the end ---- */

static void making_end(struct making *making, int code, struct error *error, struct view_graph *now)
{
    mem_free_texts(making->view_databases, making->params.graph->n_views);
    making->done(making->arg, code, error, now);
    free(making->difference);
    for (size_t i = 0; i < making->n_statements; i++) {
        free(making->statements[i].sql);
        free(making->statements[i].fallback);
    }
    free(making->statements);
    error_clear(&making->refusal);
    error_clear(&making->sync_error);
    free(making);
}

/* ---- the copies' directories ---- */

enum copy_cell { COPY_DATABASE, COPY_NAME, COPY_PATHS, COPY_BINDS };

/* Returns the index of the table's disk that the path is on, or n_disks. Disks may be nested. */
static size_t disk_of(const struct ch_table *table, const char *path)
{
    size_t found = table->n_disks, found_len = 0;
    for (size_t i = 0; i < table->n_disks; i++) {
        size_t len = strlen(table->disks[i].root);
        if (len > found_len && strncmp(path, table->disks[i].root, len) == 0 &&
            (path[len] == '/' || len == 1)) {
            found = i;
            found_len = len;
        }
    }
    return found;
}

/* Reads the copy's directories from the row. They must be on the original's disks: on all of them,
 * or on one if it is tiered. is_read: its parts are never staged, so any disks will do. */
static int read_paths(const json_t *row, const struct ch_table *table, bool is_read,
                      struct scratch *copy, struct error *error)
{
    const json_t *paths = json_array_get(row, COPY_PATHS);
    size_t n = is_read || table->n_disks ? json_array_size(paths) : 0;
    bool good = is_read || n == (table->tiered ? 1 : table->n_disks);
    copy->n_paths = is_read ? n : table->n_disks;
    copy->paths = mem_array(copy->n_paths, sizeof *copy->paths);
    for (size_t i = 0; good && i < n; i++) {
        size_t disk = is_read ? i : disk_of(table, member_at(paths, i));
        good = disk < copy->n_paths && copy->paths[disk] == NULL;
        if (good)
            copy->paths[disk] = ch_path_clean(member_at(paths, i));
    }
    return good ? 0
                : error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                            "rows for %s.%s cannot be staged: ClickHouse has put its scratch table "
                            "on other disks. If a disk was just added, try again in %u s. "
                            "Otherwise name a storage_policy in the table's SETTINGS",
                            table->database, table->table, TABLE_CACHE_MS / 1000);
}

static const json_t *row_of(const json_t *rows, const struct scratch *copy)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (strcmp(member_at(row, COPY_DATABASE), copy->database) == 0 &&
            strcmp(member_at(row, COPY_NAME), copy->name) == 0)
            return row;
    }
    return NULL;
}

static int read_copies(struct making *making, const json_t *rows, struct error *error)
{
    const struct view_graph *graph = making->params.graph;
    for (size_t i = 0; i < graph->n_tables + view_swaps_previews(graph); i++) {
        const struct ch_table *table = original_of(graph, i);
        const json_t *row = row_of(rows, &making->copies[i]);
        if (row == NULL)
            return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                             "the scratch table for %s.%s was dropped by somebody: try again",
                             table->database, table->table);
        bool is_read = table->route || making->params.listed || making->copies[i].is_substitute;
        if (read_paths(row, table, is_read, &making->copies[i], error))
            return error->code;
    }
    /* The first copy speaks for the whole mirror, with its views. */
    making->copies[0].binds = graph->n_views && making->params.caps->checks_references;
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (strcmp(member_at(json_array_get(rows, i), COPY_BINDS), "1") == 0)
            making->copies[0].binds = true;
    return 0;
}

/* ClickHouse syncs a new table's definition, but not this file. 18.16 does not start if a power cut
 * leaves it empty. */
static int sync_format_version(const char *folder, struct error *error)
{
    static const char name[] = "format_version.txt";
    char *path = mem_printf("%s/%s", folder, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int number = fd < 0 || fsync(fd) != 0 ? errno : 0;
    free(path);
    if (fd >= 0)
        close(fd);
    if (number == ENOENT) /* only one of a table's disks has it */
        return 0;
    return number ? dirs_failed(error, number, "fsync", folder, name) : dir_sync(folder, error);
}

static void sync_copies(uv_work_t *work)
{
    struct making *making = work->data;
    const struct view_graph *graph = making->params.graph;
    for (size_t i = 0; i < graph->n_tables + graph->n_swaps; i++)
        for (size_t j = 0; j < making->copies[i].n_paths; j++)
            if (making->copies[i].paths[j] &&
                sync_format_version(making->copies[i].paths[j], &making->sync_error))
                return;
}

static void copies_synced(uv_work_t *work, int status)
{
    struct making *making = work->data;
    if (status != 0)
        error_set(&making->sync_error, CHXA_E_CANCELLED, "the node is stopping");
    making_end(making, making->sync_error.code, &making->sync_error, NULL);
}

static void paths_answered(void *arg, const struct ch_answer *answer)
{
    struct making *making = arg;
    int code = answer->code ? answer->code : read_copies(making, answer->rows, answer->error);
    making->work.data = making;
    if (code == 0 && making->params.fsync)
        uv_queue_work(ch_client_loop(making->params.client), &making->work, sync_copies,
                      copies_synced);
    else
        making_end(making, code, answer->error, NULL);
}

static void ask_paths(struct making *making)
{
    const struct mirror_params *params = &making->params;
    const struct view_graph *graph = params->graph;
    struct buf sql = {0}, databases = {0};
    sql_put(&databases, "%q", making->copies[0].database);
    for (size_t i = params->home == NULL; graph->n_views && i < mirror_databases(graph); i++) {
        char *database = mirror_database(graph, params->database, params->name, i);
        sql_put(&databases, ", %q", database);
        free(database);
    }
    sql_put(&sql, "SELECT database, name, %s",
            params->caps->has_data_paths ? "data_paths" : "[data_path]");
    if (params->caps->has_dependencies)
        sql_put(&sql, ", toString(NOT hasAll([%s], loading_dependencies_database))",
                buf_str(&databases));
    sql_put(&sql, " FROM system.tables WHERE database IN (%s)", buf_str(&databases));
    if (graph->n_views == 0)
        sql_put(&sql, " AND name IN (%q)", params->name);
    else if (params->home)
        sql_put(&sql, " AND (database != %q OR name = %q)", params->home, params->name);
    buf_clear(&databases);
    ch_select_tables(making->params.client, CH_JSON_ROWS("tta"), paths_answered, making, "%b",
                     &sql);
}

/* ---- checking that the originals are unchanged ---- */

/* Checks that rows staged for `before` are compatible with `now`. 0 or SCHEMA_CHANGED. */
static int check_altered(const struct view_graph *before, const struct view_graph *now,
                         struct error *error)
{
    char *why = view_graph_changed(before, now);
    for (size_t i = 0; i < now->n_tables && why == NULL; i++) {
        const struct ch_table *was = &before->tables[i], *is = &now->tables[i];
        char *what = NULL;
        if (!table_schema_compatible(was->schema, is->schema, &what))
            why = mem_printf("the table %s.%s was altered: %s", is->database, is->table, what);
        else if (!ch_table_same_disks(was, is))
            why = mem_printf("the table %s.%s was moved to other disks", is->database, is->table);
        free(what);
    }
    if (why)
        error_set(error, CHXA_E_SCHEMA_CHANGED, "%s", why);
    free(why);
    return error->code;
}

static bool is_denied(int ch_code)
{
    return ch_code == CH_READONLY || ch_code == CH_ACCESS_DENIED;
}

/* Reports a refusal that was not caused by an ALTER. */
static void tell_refusal(struct making *making, struct error *error)
{
    const struct ch_table *root = &making->params.graph->tables[0];
    const struct view *view = making->statements[making->at].view;
    const char *why = error_message(&making->refusal);
    int number = making->refusal_number;
    if (view)
        view_refuse(error, root, view->database, view->name,
                    "and ClickHouse refuses to create that view over scratch tables: ", why);
    else if (number == CH_UNKNOWN_TABLE || number == CH_UNKNOWN_DATABASE)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "a table that rows for %s.%s go to did not exist for a moment; try again",
                  root->database, root->table);
    else if (making->params.graph->n_views)
        error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                  "rows for %s.%s cannot be staged together with those of its materialized views: "
                  "%s",
                  root->database, root->table, why);
    else if (is_denied(number))
        error_move(error, &making->refusal);
    else
        error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                  "rows for %s.%s cannot be staged, because ClickHouse refuses to create a scratch "
                  "table like it: %s",
                  root->database, root->table, why);
}

static void graph_loaded(void *arg, int code, struct error *error, struct view_graph *now)
{
    struct making *making = arg;
    const struct view_graph *graph = making->params.graph;
    bool same = code == 0 && strcmp(now->shape, (graph->base ? graph->base : graph)->shape) == 0;
    if (same && making->refusal.code == 0 && making->difference == NULL) {
        ask_paths(making);
        return;
    }
    if (same && making->difference)
        error_set(error, graph->n_views ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_TARGET_UNSUPPORTED,
                  "rows for %s.%s cannot be staged: %s, so they could differ from an INSERT's. "
                  "Look for a name that is not UTF-8, and for settings of chxad's account that "
                  "change a CREATE",
                  graph->tables[0].database, graph->tables[0].table, making->difference);
    else if (same)
        tell_refusal(making, error);
    if (code || same || check_altered(graph, now, error)) {
        making_end(making, error->code, error, NULL);
        return;
    }
    now = graph->base ? view_swaps_again(graph, now) : view_graph_hold(now);
    making_end(making, 0, error, now);
    view_graph_release(now);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct making *making = arg;
    const struct mirror_params *params = &making->params;
    if (code) {
        making_end(making, code, error, NULL);
    } else if (params->graph->n_views == 0) {
        struct view_graph *now = view_graph_alone(table);
        graph_loaded(making, 0, error, now);
        view_graph_release(now);
    } else {
        view_graph_load(params->client, params->tables, params->caps, table, graph_loaded, making);
    }
}

static void load_again(struct making *making)
{
    const struct mirror_params *params = &making->params;
    const struct ch_table *root = &params->graph->tables[0];
    bool failed = making->refusal.code || making->difference;
    table_cache_load(params->tables, params->caps, failed ? TABLE_ANEW : TABLE_KNOWN,
                     root->database, root->table, root->schema, table_loaded, making);
}

/* ---- comparing the copies with their originals ---- */

static struct mirror_copies copies_of(const struct making *making)
{
    const struct view_graph *graph = making->params.graph;
    /* The first database's name begins all others. */
    return (struct mirror_copies){
        making->params.caps,
        graph,
        making->copies,
        making->view_databases,
        graph->n_views && !making->params.home ? making->copies[0].database : NULL,
        making->params.listed,
        seal_of_copy(&making->params) == SEAL_KEY,
        making->params.home != NULL};
}

static void compare_answered(void *arg, const struct ch_answer *answer)
{
    struct making *making = arg;
    if (answer->code) {
        making_end(making, answer->code, answer->error, NULL);
        return;
    }
    const struct mirror_copies copies = copies_of(making);
    making->difference = mirror_compare(&copies, answer->rows);
    load_again(making);
}

static void compare(struct making *making)
{
    const struct mirror_copies copies = copies_of(making);
    struct buf sql = {0};
    mirror_compare_put_sql(&copies, &sql);
    ch_select_tables(making->params.client, CH_JSON_ROWS("ttta"), compare_answered, making, "%b",
                     &sql);
}

/* ---- running ---- */

static void run_statement(struct making *making);

/* Runs the statement's ATTACH, unless the CREATE was refused for a limit that the operator set. */
static bool falls_back(struct making *making)
{
    struct statement *statement = &making->statements[making->at];
    int number = making->refusal_number;
    if (statement->fallback == NULL || is_denied(number) ||
        number == CH_SETTING_CONSTRAINT_VIOLATION || number == CH_TOO_MANY_TABLES ||
        number == CH_UNKNOWN_DATABASE || (number == CH_UNKNOWN_TABLE && statement->view == NULL))
        return false;
    free(statement->sql);
    statement->sql = statement->fallback;
    statement->fallback = NULL;
    run_statement(making);
    return true;
}

/* Ends the making, and returns true, if the answer says that the account lacks the grant. */
static bool lacks_grant(struct making *making, const struct ch_answer *answer)
{
    const struct ch_table *table = making->statements[making->at].granted;
    if (table == NULL || !ch_denies(answer))
        return false;
    const struct grant_names names = {.user = ch_client_user(making->params.client),
                                      .database = table->database};
    char *grant = mem_made(grant_statement(GRANT_WRITE, &names));
    /* Not CLICKHOUSE_REJECTED, which connectors take for bad rows, and may skip. */
    error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED,
              "chxad's account %s may not insert into %s.%s, so it could not commit these rows. ",
              names.user, table->database, table->table);
    error_advise_grant(answer->error, grant);
    free(grant);
    making_end(making, answer->error->code, answer->error, NULL);
    return true;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct making *making = arg;
    const struct mirror_params *params = &making->params;
    bool rejected = answer->code == CHXA_E_CLICKHOUSE_REJECTED;
    bool no_database = answer->ch_code == CH_UNKNOWN_DATABASE;
    *params->running = NULL;
    if (lacks_grant(making, answer))
        return;
    /* Nothing was created, so skip the DROP. An account that may not CREATE may not DROP either,
     * and the entry would stay in the pool forever. */
    if (making->n_sent == 1 &&
        (answer->code == CHXA_E_CLICKHOUSE_UNAVAILABLE || is_denied(answer->ch_code)))
        mem_replace(params->query_id, NULL);
    if (no_database && making->skips_database) {
        making->skips_database = false;
        making->at = 0; /* the scratch database was dropped: create it again */
        run_statement(making);
        return;
    }
    if (rejected && ch_refusal_passes(answer->ch_code)) {
        rejected = false;
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    }
    if (answer->code && !rejected) {
        making_end(making, answer->error->code, answer->error, NULL);
        return;
    }
    if (rejected && making->statements[making->at].is_optional) {
        log_warn("cannot keep other INSERTs out of an inbox", "inbox=%s error=\"%s\"", params->name,
                 error_message(answer->error));
        rejected = false;
    }
    if (!rejected) {
        error_clear(&making->refusal);
    } else if (making->refusal.code == 0) { /* the CREATE says more than the ATTACH */
        error_move(&making->refusal, answer->error);
        making->refusal_number = answer->ch_code;
    }
    if (rejected && falls_back(making))
        return;
    if (rejected)
        load_again(making);
    else if (++making->at < making->n_statements)
        run_statement(making);
    else if (params->is_trial)
        making_end(making, 0, answer->error, NULL);
    else
        compare(making);
}

static void run_statement(struct making *making)
{
    const struct mirror_params *params = &making->params;
    free(*params->query_id);
    *params->query_id = mem_printf("%s:%zu", params->name, making->n_sent++);
    const struct statement *own = &making->statements[making->at];
    struct ch_params settings = {0};
    ch_params_append(&settings, &params->caps->create_params);
    ch_params_add(&settings, "database", own->database);
    struct ch_statement statement = {
        .sql = own->sql,
        .query_id = *params->query_id,
        .params = settings.items,
        .n_params = settings.n,
    };
    *params->running = ch_query(params->client, &statement, answered, making);
    ch_params_clear(&settings);
}

static void add_database(struct making *making, const char *database)
{
    struct buf sql = {0};
    sql_put(&sql, "CREATE DATABASE IF NOT EXISTS %i", database);
    add_statement(making, &sql, NULL);
}

static void add_closing(struct making *making, const struct privacy *privacy)
{
    struct buf sql = {0};
    for (size_t i = 0; privacy && privacy_put_close(privacy, i, &sql); i++)
        add_statement(making, &sql, NULL);
}

void mirror_make(const struct mirror_params *params, struct scratch *ret_copies, mirror_cb *done,
                 void *arg)
{
    const struct view_graph *graph = params->graph;
    size_t n_databases = mirror_databases(graph);
    struct making *making = mem_alloc(sizeof *making);
    *making = (struct making){.params = *params, .copies = ret_copies, .done = done, .arg = arg};
    making->statements = mem_array(n_databases + 2 * (size_t)PRIVACY_STATEMENTS_MAX + 6 +
                                       3 * (graph->n_tables + graph->n_views + graph->n_swaps),
                                   sizeof *making->statements);
    struct buf sql = {0};
    if (params->home && graph->n_views) {
        /* Other servers would make the account the views' definer, and so lend the user its rights. */
        buf_puts(&sql, "SELECT throwIf(NOT getServerSetting('" ADDS_NO_DEFINER "'))");
        add_statement(making, &sql, NULL);
    }
    for (size_t i = 0; i < n_databases && (!params->home || graph->n_views || is_moved(params));
         i++) {
        char *database = mirror_database(graph, params->database, params->name, i);
        add_database(making, database);
        free(database);
    }
    if (params->home)
        add_database(making, params->home);
    add_closing(making, params->privacy);
    add_closing(making, params->home_privacy);
    name_copies(making);
    for (size_t i = 0; i < graph->n_tables + graph->n_swaps; i++)
        if (original_of(graph, i))
            add_table(making, i);
        else
            add_swapped_view(making, i - graph->n_tables);
    making->view_databases = mem_array(graph->n_views, sizeof *making->view_databases);
    for (size_t i = 0; i < graph->n_views; i++)
        making->view_databases[i] = copy_of(making, graph->views[i].database);
    add_views(making);
    if (!params->is_trial)
        add_grant_checks(making);
    /* Skip CREATE DATABASE for a lasting database that has been used before. */
    making->skips_database =
        is_moved(params) || (graph->n_views == 0 && params->home_privacy == NULL);
    making->at = making->skips_database;
    run_statement(making);
}
