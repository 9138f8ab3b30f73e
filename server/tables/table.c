/* SPDX-License-Identifier: Apache-2.0
 *
 * See table.h. A load first stats the definition files on a worker, takes what it can from the
 * cache, and fetches the rest with one query. The answer is a list of [kind, [text, …]] rows, so
 * names may contain any character and we parse only JSON. A worker then checks the tables'
 * directories and stats the files again. The answer is reused only if the files are unchanged.
 *
 * Threads: the loop's. Only look and check_disks run on a worker; nothing else touches their struct
 * loading meanwhile.
 */
#include "tables/table.h"

#include "base/clock.h"
#include "base/fault.h"
#include "base/hash.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_bytes.h"
#include "ch/ch_shared.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/view_reads.h"
#include "sql/view_text.h"
#include "staging/staging_lock.h"
#include "tables/hidden/table_hidden.h"
#include "tables/schema/table_schema.h"
#include "tables/table_disks.h"
#include "tables/table_file.h"
#include "tables/table_mutations.h"
#include "tables/table_signs.h"

#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>

#define FAMILY         "MergeTree"
#define NOT_LOADED     "TableProxy" /* the engine of a lazy database's table, until its first use */
#define VERSION_UNREAD "unread"

/* Settings that are useless or harmful in a copy of the table. */
#define SETTINGS_DROPPED "table_disk = 0"

#define ENTRIES_MAX 4096u /* cache size; the oldest entry is evicted */
#define NEXT_MAX    64u   /* tables in a query of signs; more would be too old by their turn */
/* A plain table's RENAME COLUMN replaces the file first, and lists its mutation within this time. */
#define RENAME_MS 2000

struct known {
    TAILQ_ENTRY(known) link;
    struct ch_table table;
    uint64_t loaded_ms;
    bool expires;          /* after TABLE_CACHE_MS, whatever its signs say */
    bool may_have_renames; /* see table_mutations.h */
    bool sure;             /* the definition matches the file that table.stamp describes */
    struct table_signs signs;
    json_t *related; /* see table_cache_relate */
};

struct table_cache {
    struct ch_client *client;
    TAILQ_HEAD(known_list, known) known; /* newest first */
    size_t n_known, n_loading;
    uint64_t moment; /* counts up: it orders requests and queries, whatever the clock does */
};

struct loading {
    struct table_cache *cache;
    const struct ch_caps *caps;
    ch_table_cb *done;
    void *arg;
    bool views_only; /* everything else is cached */
    bool is_counted; /* a plain table: its signs give the number of its views */
    struct table_freshness fresh;
    uint64_t moment; /* before its first query */
    struct table_signs signs;
    /* Only a replica needs the metadata version, which adds half to the query's time. */
    bool asks_version;
    /* Only a table that may have renames needs system.mutations (table_mutations.h). */
    bool asks_renames, may_have_renames;
    bool in_hex;     /* the first answer has lost bytes, see ch_bytes.h */
    bool woken;      /* we have made ClickHouse load the table */
    bool has_secret; /* ClickHouse has hidden a piece of the definition */
    /* UUID of the table that rows were staged for, or else of the cached table. "": the table had
     * no UUID. NULL: there is no such table. */
    char *staged_uuid;
    char *definition, *table_path; /* the paths to stat */
    struct table_stamp before;     /* before the query; zero: not read, or files missing */
    int64_t began_ms;              /* by the wall clock */
    uv_work_t work;
    struct ch_table table;
    int code;
    struct error error;
};

/* Tables that are checked and queried together. */
struct together {
    uv_work_t work;
    enum table_ask ask;
    json_t *next;     /* as in table_request */
    bool has_next;    /* the request itself has named them */
    char *fault_step; /* the calling step, for fault injection */
    struct loading **loadings;
    size_t n;
};

void ch_table_clear(struct ch_table *table)
{
    free(table->database);
    free(table->table);
    free(table->engine);
    free(table->engine_plain);
    free(table->engine_full);
    free(table->column_list);
    mem_free_texts(table->cold_paths, table->n_cold);
    free(table->zookeeper_name);
    free(table->zookeeper_path);
    free(table->replica_path);
    free(table->replica_id);
    free(table->hot_disk);
    free(table->server_path);
    free(table->schema);
    free(table->shape);
    for (size_t i = 0; i < table->n_disks; i++) {
        free(table->disks[i].table_path);
        free(table->disks[i].root);
        free(table->disks[i].name);
    }
    free(table->disks);
    mem_free_texts(table->columns, table->n_columns);
    cluster_route_free(table->route);
    free(table->outbox_list);
    free(table->definition);
    free(table->moved_to);
    json_decref(table->views);
    table_structure_release(table->structure);
    *table = (struct ch_table){0};
}

void ch_table_copy(const struct ch_table *from, struct ch_table *ret)
{
    struct ch_table copy = *from;
    copy.database = mem_strdup(from->database);
    copy.table = mem_strdup(from->table);
    copy.engine = mem_strdup(from->engine);
    copy.engine_plain = mem_strdup(from->engine_plain);
    copy.engine_full = mem_strdup(from->engine_full);
    copy.column_list = mem_strdup(from->column_list);
    copy.zookeeper_name = mem_strdup(from->zookeeper_name);
    copy.zookeeper_path = mem_strdup(from->zookeeper_path);
    copy.replica_path = mem_strdup(from->replica_path);
    copy.replica_id = mem_strdup(from->replica_id);
    copy.hot_disk = mem_strdup(from->hot_disk);
    copy.server_path = mem_strdup(from->server_path);
    copy.schema = mem_strdup(from->schema);
    copy.shape = mem_strdup(from->shape);
    copy.route = cluster_route_copy(from->route);
    copy.outbox_list = mem_strdup(from->outbox_list);
    copy.definition = mem_strdup(from->definition);
    copy.moved_to = mem_strdup(from->moved_to);
    json_incref(copy.views);
    table_structure_hold(copy.structure);
    copy.disks = mem_array(from->n_disks, sizeof *copy.disks);
    for (size_t i = 0; i < from->n_disks; i++)
        copy.disks[i] =
            (struct ch_disk){mem_strdup(from->disks[i].table_path), mem_strdup(from->disks[i].root),
                             mem_strdup(from->disks[i].name)};
    copy.cold_paths = mem_array(from->n_cold, sizeof *copy.cold_paths);
    for (size_t i = 0; i < from->n_cold; i++)
        copy.cold_paths[i] = mem_strdup(from->cold_paths[i]);
    copy.columns = mem_array(from->n_columns, sizeof *copy.columns);
    for (size_t i = 0; i < from->n_columns; i++)
        copy.columns[i] = mem_strdup(from->columns[i]);
    *ret = copy;
}

const char *ch_table_type(const struct ch_table *table, const char *column, size_t *ret_len)
{
    const struct table_column *found = structure_find(table->structure, column);
    bool is_plain = found && !strpbrk(found->name, "\"\\") && !strpbrk(found->type, "\"\\");
    *ret_len = is_plain ? strlen(found->type) : 0;
    return is_plain ? found->type : nullptr;
}

void ch_table_set_views(struct ch_table *table, const json_t *names)
{
    json_decref(table->views);
    table->views = json_deep_copy(names);
    table->n_views = json_array_size(names);
}

bool ch_table_same_disks(const struct ch_table *a, const struct ch_table *b)
{
    if (a->n_disks != b->n_disks || a->tiered != b->tiered)
        return false;
    for (size_t i = 0; i < a->n_disks; i++)
        if (strcmp(a->disks[i].root, b->disks[i].root) != 0)
            return false;
    return true;
}

int ch_table_check_writable(const struct ch_table *table, struct error *error)
{
    uint64_t readonly = 0;
    table_engine_number(table->engine_plain, "table_readonly", &readonly);
    if (readonly)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s takes no rows: it has the setting table_readonly. Turn that off "
                         "with ALTER TABLE … RESET SETTING table_readonly",
                         table->database, table->table);
    if (table->unlisted)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "rows for %s.%s cannot be committed: " TABLE_UNLISTED_ADVICE,
                         table->database, table->table);
    if (table->is_hidden)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "rows for %s.%s cannot be committed safely: it uses an auxiliary "
                         "ZooKeeper, which this ClickHouse does not show in system.zookeeper. "
                         "Upgrade ClickHouse (25.8 does), or use the default ZooKeeper",
                         table->database, table->table);
    if (table->tiered && table->hot_disk == NULL)
        return table_disks_refuse(table, "its local disks come later in its storage policy",
                                  "its first volume is not local, or is encrypted or a cache",
                                  error);
    return 0;
}

/* ---- the query ---- */

/* A subquery is evaluated before the outer rows are read, so the version is never newer than the
 * columns. If it were, ClickHouse would not apply the ALTERs in between to a part. A table that was
 * not read from ZooKeeper since the server started reports version 0, whatever its ALTERs. Such a
 * table is read-only, so we check that first. */
#define VERSION                                                                                    \
    "(SELECT any(if(metadata_version = 0 AND %s.1 > 1, '" VERSION_UNREAD                           \
    "', toString(metadata_version))) FROM system.tables WHERE database = %q AND name = %q)"
/* The state (0: not listed, 1: writable, 2: read-only), the path, and replica_id. ClickHouse
 * evaluates equal subqueries once. */
#define REPLICA                                                                                    \
    "(SELECT sum(1 + is_readonly), any(zookeeper_path), any(concat(%s, ':', replica_path))"        \
    " FROM system.replicas WHERE database = %q AND table = %q)"

/* Appends the cells from TABLE_VERSION to TABLE_REPLICA_ID. */
static void put_replica(struct buf *sql, const struct ch_caps *caps, const char *database,
                        const char *name)
{
    struct buf replica = {0};
    sql_put(&replica, REPLICA, caps->has_zookeeper_names ? "zookeeper_name" : "'default'", database,
            name);
    const char *row = buf_str(&replica);
    sql_put(sql, VERSION ", toString(%s.1), %s.2, %s.3", row, database, name, row, row, row);
    buf_clear(&replica);
}

/* Appends a filter for these tables. `column` is the system table's column for the table name. */
static void put_which(struct buf *sql, struct loading *const *loadings, size_t n,
                      const char *column)
{
    if (n == 1) {
        sql_put(sql, "database = %q AND %s = %q", loadings[0]->table.database, column,
                loadings[0]->table.table);
        return;
    }
    for (size_t i = 0; i < n; i++)
        sql_put(sql, i ? ", %q" : "database IN (%q", loadings[i]->table.database);
    sql_put(sql, ") AND %s", column);
    for (size_t i = 0; i < n; i++)
        sql_put(sql, i ? ", %q" : " IN (%q", loadings[i]->table.table);
    buf_puts(sql, ")");
}

/* Each row has a kind, its texts, and the table that they belong to. The metadata version is
 * fetched only for a single table that asks for it. If the server had no metadata versions when
 * chxad started, that field holds the server's version instead. */
static char *load_sql(const struct ch_caps *caps, struct loading *const *loadings, size_t n)
{
    const char *database = loadings[0]->table.database, *name = loadings[0]->table.table;
    bool with_version = caps->has_metadata_version && n == 1 && loadings[0]->asks_version;
    struct buf sql = {0};
    if (loadings[0]->in_hex)
        buf_puts(&sql, "SELECT kind, arrayMap(x -> hex(x), texts), database, name FROM (");
    /* Read system.tables only once: it is the slow part. */
    sql_put(&sql,
            "SELECT row.1 AS kind, row.2 AS texts, database, name FROM (SELECT database, name,"
            " arrayJoin([('table', [engine,"
            " engine_full, %s, partition_key, sorting_key, primary_key, sampling_key,"
            " create_table_query, %s, %s, ",
            caps->has_uuid ? "toString(uuid)" : "''", caps->has_unique_key ? "unique_key" : "''",
            caps->has_disks ? "storage_policy" : "''");
    if (with_version)
        put_replica(&sql, caps, database, name);
    else
        buf_puts(&sql, caps->has_metadata_version ? "''" : "version()");
    if (with_version && caps->hides_zookeepers)
        sql_put(&sql,
                ", toString((SELECT count() FROM system.replicas WHERE database = %q AND table = %q"
                " AND zookeeper_name != 'default'))",
                database, name);
    sql_put(&sql,
            "]), ('paths', %s), ('views', dependencies_table)]) AS row FROM "
            "system.tables WHERE ",
            caps->has_data_paths ? "data_paths" : "[data_path]");
    put_which(&sql, loadings, n, "name");
    buf_puts(&sql, ") UNION ALL SELECT 'column', [name, type, default_kind, default_expression],"
                   " database, table FROM system.columns WHERE ");
    put_which(&sql, loadings, n, "table");
    table_disks_put_sql(caps, &sql);
    bool with_renames = false;
    for (size_t i = 0; i < n; i++)
        with_renames |= loadings[i]->asks_renames;
    if (caps->has_mutations && with_renames) {
        buf_puts(&sql, " UNION ALL SELECT 'alter', [" SIGNS_RENAME "],"
                       " database, table FROM system.mutations WHERE ");
        put_which(&sql, loadings, n, "table");
        buf_puts(&sql, " AND " SIGNS_IS_RENAME);
    }
    if (loadings[0]->in_hex)
        buf_puts(&sql, ")");
    return buf_take(&sql);
}

/* ---- reading the answer ---- */

/* Returns the texts of the next row of this kind, starting at *at, or NULL. */
static const json_t *next_of(const json_t *rows, const char *kind, size_t *at)
{
    while (*at < json_array_size(rows)) {
        const json_t *row = json_array_get(rows, (*at)++);
        if (strcmp(member_at(row, 0), kind) == 0)
            return json_array_get(row, 1);
    }
    return NULL;
}

static const json_t *row_of(const json_t *rows, const char *kind)
{
    size_t at = 0;
    return next_of(rows, kind, &at);
}

static json_t *all_of(const json_t *rows, const char *kind)
{
    json_t *all = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (strcmp(member_at(json_array_get(rows, i), 0), kind) == 0)
            json_array_append(all, json_array_get(json_array_get(rows, i), 1));
    return all;
}

enum table_text { /* of the row 'table', in the order of load_sql */
                  TABLE_ENGINE,
                  TABLE_ENGINE_FULL,
                  TABLE_UUID,
                  TABLE_PARTITION_KEY,
                  TABLE_SORTING_KEY,
                  TABLE_PRIMARY_KEY,
                  TABLE_SAMPLING_KEY,
                  TABLE_CREATE_QUERY,
                  TABLE_UNIQUE_KEY,
                  TABLE_POLICY,
                  TABLE_VERSION,
                  TABLE_REPLICA,
                  TABLE_REPLICA_PATH,
                  TABLE_REPLICA_ID,
                  TABLE_HIDDEN,
};

static const struct {
    const char *engine, *advice;
} engine_advices[] = {
    {"View", "insert into the table that the view reads from"},
    {"LiveView", "insert into the table that the view reads from"},
    {"WindowView", "insert into the table that the view reads from"},
    {"Buffer", "insert into the MergeTree table behind the buffer"},
    {"Merge", "insert into one of the tables that it merges"},
    {"Kafka", "insert into the MergeTree table that its rows go to"},
    {"Memory", "use a MergeTree table"},
    {"Log", "use a MergeTree table"},
    {"TinyLog", "use a MergeTree table"},
    {"StripeLog", "use a MergeTree table"},
    {"SharedMergeTree", "its parts are in object storage; use a MergeTree table on a local disk"},
};

static int refuse_engine(const struct loading *loading, const char *engine, struct error *error)
{
    const char *advice = "only tables of the MergeTree family can be staged: use one of them";
    for (size_t i = 0; i < sizeof engine_advices / sizeof engine_advices[0]; i++)
        if (strcmp(engine, engine_advices[i].engine) == 0)
            advice = engine_advices[i].advice;
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "rows for %s.%s cannot be staged, because its engine is %s: %s",
                     loading->table.database, loading->table.table, engine, advice);
}

/* Refuses a materialized view, and names the table that has its rows. */
static int refuse_view(struct loading *loading, const json_t *texts)
{
    const struct ch_table *view = &loading->table;
    char *database = NULL, *name = NULL;
    struct buf target = {0};
    if (view_text_read(member_at(texts, TABLE_CREATE_QUERY), &database, &name, &(size_t){0})) {
        name = name ? name : view_reads_inner(view->table, member_at(texts, TABLE_UUID));
        sql_put(&target, " %t", database ? database : view->database, name);
    }
    error_set(
        &loading->error, CHXA_E_TARGET_UNSUPPORTED,
        "rows for %s.%s cannot be staged, because its engine is MaterializedView: insert into "
        "the view's source, or name its target table%s, also for a DELETE or TRUNCATE, which need "
        "ON CLUSTER for shards",
        view->database, view->table, buf_str(&target));
    buf_clear(&target);
    free(database);
    free(name);
    return loading->error.code;
}

static bool is_family(const char *engine)
{
    size_t len = strlen(engine), family = strlen(FAMILY);
    return len >= family && strcmp(engine + len - family, FAMILY) == 0 &&
           strncmp(engine, "Shared", strlen("Shared")) != 0;
}

static int64_t read_version(const struct loading *loading, const char *text)
{
    if (!loading->table.replicated || !loading->caps->has_metadata_version || *text == '\0')
        return TABLE_VERSION_NONE;
    return strcmp(text, VERSION_UNREAD) == 0 ? TABLE_VERSION_UNREAD : strtoll(text, NULL, 10);
}

/* Returns engine_full, except for Null: newer servers quote that name because it is a keyword. */
static const char *engine_full(const json_t *texts)
{
    const char *engine = member_at(texts, TABLE_ENGINE);
    return strcmp(engine, TABLE_NULL) == 0 ? engine : member_at(texts, TABLE_ENGINE_FULL);
}

static bool is_distributed(const struct ch_table *table)
{
    return strcmp(table->engine, TABLE_DISTRIBUTED) == 0;
}

static void read_path(struct ch_table *table, const char *path)
{
    char hex[HASH_HEX_BYTES + 1];
    if (*path == '\0')
        return;
    struct hash *hash = hash_new();
    hash_text(hash, path);
    hash_final(hash, hex);
    memcpy(table->path_hash, hex, sizeof table->path_hash - 1);
}

static int read_engine(struct loading *loading, const json_t *texts)
{
    struct ch_table *table = &loading->table;
    const char *full = engine_full(texts);
    const char *engine = member_at(texts, TABLE_ENGINE);
    bool is_alias = strcmp(engine, TABLE_ALIAS) == 0 && *full;
    if (strcmp(engine, TABLE_NULL) == 0 || is_alias ||
        (strcmp(engine, TABLE_DISTRIBUTED) == 0 && *full)) {
        table->engine = mem_strdup(engine);
        table->engine_plain = mem_strdup(full);
        table->engine_full = mem_strdup(is_alias ? TABLE_NULL : full);
        table->metadata_version = TABLE_VERSION_NONE;
        return 0;
    }
    if (strcmp(engine, "MaterializedView") == 0)
        return refuse_view(loading, texts);
    if (!is_family(engine))
        return refuse_engine(loading, engine, &loading->error);
    if (*member_at(texts, TABLE_UNIQUE_KEY))
        return error_set(&loading->error, CHXA_E_TARGET_UNSUPPORTED,
                         "rows for %s.%s cannot be staged, because it has a UNIQUE KEY, which "
                         "ATTACH would not enforce: use a table without one",
                         table->database, table->table);
    if (*full == '\0')
        return error_set_caused(&loading->error, CHXA_E_TARGET_UNSUPPORTED, CAUSE_TABLE_UNSHOWN,
                                "rows for %s.%s cannot be staged: ClickHouse hides its definition "
                                "from chxad's account, which needs SELECT on it",
                                table->database, table->table);
    char *plain = table_engine_plain(full);
    char *arguments = NULL;
    if (plain == NULL || !table_engine_split(plain, &table->engine, &arguments)) {
        free(plain);
        return error_set(&loading->error, CHXA_E_TARGET_UNSUPPORTED,
                         "the engine clause of %s.%s cannot be understood: %s", table->database,
                         table->table, full);
    }
    free(arguments);
    table->replicated = strncmp(engine, "Replicated", strlen("Replicated")) == 0;
    const char *version = member_at(texts, TABLE_VERSION);
    table->metadata_version = read_version(loading, version);
    table->is_stopped = strcmp(member_at(texts, TABLE_REPLICA), "2") == 0;
    table->is_hidden = strcmp(member_at(texts, TABLE_HIDDEN), "1") == 0;
    read_path(table, member_at(texts, TABLE_REPLICA_PATH));
    table->old_syntax = table_engine_is_old_syntax(plain);
    table->engine_full =
        table_engine_with_settings(plain, loading->caps->scratch_settings, SETTINGS_DROPPED);
    table->engine_plain = plain;
    /* An upgraded server may need metadata that the old version's parts lack, and silently lose
     * values or parts. */
    if (table->replicated && !loading->caps->has_metadata_version &&
        strcmp(version, loading->caps->version) != 0)
        return error_set(&loading->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                         "ClickHouse has version %s now, and had %s: chxad is about to start again",
                         version, loading->caps->version);
    return 0;
}

static const char *zero_uuid_is_none(const char *uuid)
{
    return strspn(uuid, "0-") == strlen(uuid) ? "" : uuid;
}

static void read_schema(struct loading *loading, const json_t *rows, const json_t *texts)
{
    char *plain = table_engine_plain(engine_full(texts));
    struct table_schema schema = {
        .uuid = zero_uuid_is_none(member_at(texts, TABLE_UUID)),
        .engine = plain,
        .create = member_at(texts, TABLE_CREATE_QUERY),
        .partition_key = member_at(texts, TABLE_PARTITION_KEY),
        .sorting_key = member_at(texts, TABLE_SORTING_KEY),
        .primary_key = member_at(texts, TABLE_PRIMARY_KEY),
        .sampling_key = member_at(texts, TABLE_SAMPLING_KEY),
        .tiered = loading->table.tiered,
    };
    const json_t *cells;
    schema.columns = mem_array(json_array_size(rows), sizeof *schema.columns);
    schema.alters = mem_array(json_array_size(rows), sizeof *schema.alters);
    for (size_t at = 0; (cells = next_of(rows, "column", &at)) != NULL;)
        schema.columns[schema.n_columns++] = (struct table_schema_column){
            member_at(cells, 0), member_at(cells, 1), member_at(cells, 2), member_at(cells, 3)};
    loading->table.columns = mem_array(schema.n_columns, sizeof(char *));
    for (size_t i = 0; i < schema.n_columns; i++)
        if (*schema.columns[i].default_kind == '\0' ||
            strcmp(schema.columns[i].default_kind, "DEFAULT") == 0)
            loading->table.columns[loading->table.n_columns++] = mem_strdup(schema.columns[i].name);
    for (size_t at = 0; (cells = next_of(rows, "alter", &at)) != NULL;)
        schema.alters[schema.n_alters++] = member_at(cells, 0);
    loading->table.schema = table_schema_encode(&schema);
    assert(loading->table.schema); /* read_engine has parsed the same text */
    loading->table.structure = table_schema_parse(loading->table.schema);
    loading->table.chains_defaults = table_schema_chains_defaults(&schema);
    loading->table.has_time_of_day = table_schema_has_time_of_day(&schema);
    if (is_distributed(&loading->table))
        loading->table.outbox_list = table_schema_outbox_list(&schema);
    free(schema.columns);
    free(schema.alters);
    free(plain);
}

/* The shape includes the disks: if a storage policy gains one, an older copy could put parts where
 * we do not look. */
static void read_shape(struct ch_table *table, const json_t *texts)
{
    struct hash *hash = hash_new();
    hash_text(hash, member_at(texts, TABLE_CREATE_QUERY));
    hash_text(hash, table->engine_full);
    hash_text(hash, table->schema);
    hash_update(hash, &table->metadata_version, sizeof table->metadata_version);
    for (size_t i = 0; i < table->n_disks; i++)
        hash_text(hash, table->disks[i].root);
    table->shape = mem_alloc(HASH_HEX_BYTES + 1);
    hash_final(hash, table->shape);
}

static void extend_shape(struct ch_table *table, const char *text)
{
    struct hash *hash = hash_new();
    hash_text(hash, table->shape);
    hash_text(hash, text);
    hash_final(hash, table->shape);
}

static int read_disks(struct loading *loading, const json_t *rows, bool keeps_rows)
{
    struct ch_table *table = &loading->table;
    json_t *disks = all_of(rows, "disk"), *volumes = all_of(rows, "volume");
    const struct table_disks_told told = {
        row_of(rows, "paths"), member_at(row_of(rows, "table"), TABLE_POLICY), disks, volumes};
    table->server_path = table_disks_server_path(loading->caps, &told);
    int code = keeps_rows ? table_disks_read(loading->caps, &told, table, &loading->error) : 0;
    json_decref(disks);
    json_decref(volumes);
    if (table->old_syntax || !loading->caps->has_disk_setting)
        mem_replace(&table->hot_disk, NULL); /* its copy could not be kept on that disk */
    return code;
}

static int refuse_missing(struct loading *loading)
{
    /* Without UUIDs (as on 18.16), ClickHouse cannot tell us what happened to the table. */
    bool is_lost = loading->staged_uuid && *loading->staged_uuid == '\0';
    return error_set(&loading->error, CHXA_E_TARGET_NOT_FOUND, "the table %s.%s does not exist%s",
                     loading->table.database, loading->table.table,
                     is_lost ? ". If it was renamed, rename it back; if it was dropped, create it "
                               "again as it was; if neither happened, restart ClickHouse"
                             : "");
}

static bool has_ephemeral(const json_t *rows)
{
    const json_t *cells;
    for (size_t at = 0; (cells = next_of(rows, "column", &at)) != NULL;)
        if (strcmp(member_at(cells, 2), "EPHEMERAL") == 0)
            return true;
    return false;
}

/* Notes the signs of a plain table or a writable replica. Any other replica has none, and is described
 * anew each time. */
static void read_signs(struct loading *loading, const json_t *rows, const json_t *texts)
{
    const struct ch_table *table = &loading->table;
    bool has_signs =
        table->replicated
            ? strcmp(member_at(texts, TABLE_REPLICA), "1") == 0 && table->metadata_version >= 0
            : loading->caps->has_metadata_version && !is_distributed(table);
    if (!has_signs || table->is_hidden || loading->in_hex || !loading->caps->has_mutations) {
        table_signs_clear(&loading->signs);
        return;
    }
    json_t *renames = all_of(rows, "alter");
    const struct table_signs_told told = {
        .metadata_version = loading->table.metadata_version,
        .engine = member_at(texts, TABLE_ENGINE),
        .engine_full = member_at(texts, TABLE_ENGINE_FULL),
        .zookeeper_path = member_at(texts, TABLE_REPLICA_PATH),
        .data_paths = row_of(rows, "paths"),
        .renames = renames,
    };
    table_signs_set(&loading->signs, &told, loading->moment);
    json_decref(renames);
}

static int read_rows(struct loading *loading, const json_t *rows)
{
    struct ch_table *table = &loading->table;
    const json_t *texts = row_of(rows, "table");
    if (!chxa_utf8_valid(table->database) || !chxa_utf8_valid(table->table))
        return error_set(
            &loading->error, CHXA_E_TARGET_UNSUPPORTED,
            "rows for %s.%s cannot be staged, because that name is not UTF-8: rename it",
            table->database, table->table);
    if (texts == NULL)
        return refuse_missing(loading);
    ch_table_set_views(table, row_of(rows, "views"));
    int code = read_engine(loading, texts);
    if (code != 0)
        return code;
    /* The answer is not a snapshot: a table that vanishes during the query has no columns or no
     * paths. (Other engines never have paths.) */
    bool keeps_rows = is_family(table->engine), is_alias = strcmp(table->engine, TABLE_ALIAS) == 0;
    if ((row_of(rows, "column") == NULL && !is_alias) ||
        (keeps_rows && json_array_size(row_of(rows, "paths")) == 0))
        return refuse_missing(loading);
    code = read_disks(loading, rows, keeps_rows);
    if (code != 0)
        return code;
    read_schema(loading, rows, texts);
    read_shape(table, texts);
    read_signs(loading, rows, texts);
    if (*member_at(texts, TABLE_REPLICA_ID))
        mem_replace(&table->replica_id, member_at(texts, TABLE_REPLICA_ID));
    /* An Alias does not hand on such columns. Its view (view_graph.h) does likewise, so count it. */
    table->n_views += is_alias && has_ephemeral(rows);
    const char *create = member_at(texts, TABLE_CREATE_QUERY);
    loading->has_secret = table_file_is_needed(create) && !is_alias;
    table->column_list = keeps_rows ? table_engine_columns_of(create) : NULL;
    if (table->server_path)
        table->definition =
            table_definition_path(table->server_path, table->database, table->table);
    return 0;
}

/* ---- secrets ---- */

/* On a worker. Takes from ClickHouse's file what its answer has hidden. CREATE … AS copies the
 * columns with their secrets, so most copies can do without the file. */
static int read_secrets(struct loading *loading)
{
    struct ch_table *table = &loading->table;
    char *file = table_file_read(table->server_path, table->database, table->table);
    char *engine = file ? table_engine_of(file) : NULL;
    char *plain = engine ? table_engine_plain(engine) : NULL;
    free(table->column_list);
    table->column_list = file ? table_engine_columns_of(file) : NULL;
    if (file)
        extend_shape(table, file);
    if (plain && table->n_disks) {
        free(table->engine_full);
        table->engine_full =
            table_engine_with_settings(plain, loading->caps->scratch_settings, SETTINGS_DROPPED);
    }
    if (table->column_list && table->outbox_list)
        mem_replace(&table->outbox_list, table->column_list);
    bool is_missing =
        plain == NULL && (table->outbox_list || table_file_is_needed(table->engine_full));
    free(file);
    free(engine);
    free(plain);
    if (is_distributed(table) && table_file_is_needed(table->engine_full))
        return error_set(&loading->error, CHXA_E_TARGET_UNSUPPORTED,
                         "rows for %s.%s cannot be staged, because its sharding key contains a "
                         "secret: compute the key in a MATERIALIZED column",
                         table->database, table->table);
    return is_missing ? error_set(&loading->error, CHXA_E_TARGET_UNSUPPORTED,
                                  "rows for %s.%s cannot be staged: " TABLE_FILE_NEEDED,
                                  table->database, table->table)
                      : 0;
}

/* ---- checking the directories ---- */

/* The folder that belongs to the table's stamp. A table without disks has none that matters. */
static const char *stamp_folder(const struct ch_table *table)
{
    return table->n_disks ? table->disks[0].table_path : "/";
}

/* On a worker: keeps the cold paths that are folders. */
static void check_cold_paths(struct ch_table *table)
{
    size_t n = 0;
    for (size_t i = 0; i < table->n_cold; i++) {
        struct stat status;
        char *path = table->cold_paths[i];
        if (*path == '/' && stat(path, &status) == 0)
            table->cold_paths[n++] = path;
        else
            free(path);
    }
    table->hides_parts = n < table->n_cold;
    table->n_cold = n;
}

/* On a worker: rename() between a table's directory and its disk's root must be possible. */
static void check_disks(uv_work_t *work)
{
    struct loading *loading = work->data;
    struct ch_table *table = &loading->table;
    check_cold_paths(table);
    loading->may_have_renames = loading->caps->has_loader && table_may_have_renames(table);
    for (size_t i = 0; i < table->n_disks; i++) {
        const char *paths[] = {table->disks[i].table_path, table->disks[i].root};
        struct stat status[2];
        for (size_t k = 0; k < 2; k++) {
            if (stat(paths[k], &status[k]) == 0)
                continue;
            loading->code = error_set(&loading->error, CHXA_E_IO_FAILED,
                                      "cannot look at %s: %s (" STAGING_DISK_ADVICE ")", paths[k],
                                      strerror(errno));
            return;
        }
        if (status[0].st_dev != status[1].st_dev) {
            loading->code = table_disks_refuse(
                table, table->disks[i].table_path,
                "its data and the root of its disk are on different filesystems", &loading->error);
            return;
        }
        if (i == 0) {
            char *schema = table_schema_add_folder(table->schema, status[0].st_ino);
            free(table->schema);
            table->schema = schema;
        }
    }
    /* Without a stamp, a commit cannot notice a last ALTER. Accept that only if there is no file
     * that we may read. */
    errno = ENOENT;
    if (!table_stamp_read(table->definition, stamp_folder(table), &table->stamp) &&
        errno != ENOENT && errno != ENOTDIR && errno != EACCES && errno != ENAMETOOLONG)
        loading->code = error_set(&loading->error, CHXA_E_IO_FAILED, "cannot look at %s: %s",
                                  table->definition, strerror(errno));
    else if (loading->has_secret)
        loading->code = read_secrets(loading);
}

static void loading_end(struct loading *loading)
{
    loading->cache->n_loading--;
    loading->table.fresh = loading->fresh;
    loading->done(loading->arg, loading->code, &loading->error, &loading->table);
    ch_table_clear(&loading->table);
    error_clear(&loading->error);
    table_signs_clear(&loading->signs);
    free(loading->staged_uuid);
    free(loading->definition);
    free(loading->table_path);
    free(loading);
}

/* ---- the cache ---- */

struct table_cache *table_cache_new(struct ch_client *client)
{
    struct table_cache *cache = mem_alloc(sizeof *cache);
    cache->client = client;
    TAILQ_INIT(&cache->known);
    return cache;
}

static void forget(struct table_cache *cache, struct known *known)
{
    if (known == NULL)
        return;
    TAILQ_REMOVE(&cache->known, known, link);
    cache->n_known--;
    ch_table_clear(&known->table);
    table_signs_clear(&known->signs);
    json_decref(known->related);
    free(known);
}

void table_cache_free(struct table_cache *cache)
{
    if (cache == NULL)
        return;
    assert(cache->n_loading == 0);
    while (!TAILQ_EMPTY(&cache->known))
        forget(cache, TAILQ_FIRST(&cache->known));
    free(cache);
}

static struct known *find(const struct table_cache *cache, const char *database, const char *table)
{
    struct known *known;
    TAILQ_FOREACH (known, &cache->known, link)
        if (strcmp(known->table.table, table) == 0 && strcmp(known->table.database, database) == 0)
            return known;
    return NULL;
}

struct table_freshness table_cache_now(struct table_cache *cache)
{
    struct table_freshness now;
    cache->moment++;
    for (size_t sign = 0; sign < TABLE_SIGNS; sign++)
        now.since[sign] = cache->moment;
    return now;
}

void table_cache_relate(struct table_cache *cache, const struct ch_table *table, json_t *names)
{
    struct known *known = find(cache, table->database, table->table);
    if (known == NULL)
        return;
    json_decref(known->related);
    known->related = json_incref(names);
}

const json_t *table_cache_related(const struct table_cache *cache, const struct ch_table *table)
{
    const struct known *known = find(cache, table->database, table->table);
    return known ? known->related : NULL;
}

/* True if the signs prove all of a new description. They show a new configuration, but not which of a
 * tiered table's disks has the most room, nor a plain table's renames. */
static bool signs_suffice(const struct loading *loading)
{
    const struct ch_table *table = &loading->table;
    return loading->signs.expected && !(table->tiered && table->n_disks > 1) &&
           (table->replicated || table_stamp_settled(&table->stamp, loading->began_ms - RENAME_MS));
}

static bool has_expired(const struct known *known)
{
    return known->expires && clock_monotonic_ms() - known->loaded_ms >= TABLE_CACHE_MS;
}

/* Returns the cache entry if it is valid and its files are unchanged. Returns NULL if it is not the
 * table that rows were staged for, because we must ask where that one went. Also NULL if the entry
 * was added after this load began, because we did not stat its files. */
static struct known *find_same(const struct loading *loading)
{
    struct known *known = find(loading->cache, loading->table.database, loading->table.table);
    if (known == NULL || loading->definition == NULL || !known->sure ||
        !table_stamp_equal(&loading->before, &known->table.stamp) || has_expired(known))
        return NULL;
    return strcmp(loading->staged_uuid, known->table.structure->uuid) == 0 ? known : NULL;
}

static void take_known(struct loading *loading, const struct known *known)
{
    ch_table_clear(&loading->table);
    ch_table_copy(&known->table, &loading->table);
    loading->table.stamp.subfolders = loading->before.subfolders;
    loading->table.is_settled = true;
    loading->table.is_recalled =
        !loading->views_only && !loading->is_counted && !known->table.replicated;
    loading_end(loading);
}

/* Updates the cache with the result of a full query, and ends the load. */
static void loaded(struct loading *loading)
{
    struct table_cache *cache = loading->cache;
    const struct ch_table *table = &loading->table;
    struct known *before = find(cache, table->database, table->table);
    loading->table.is_settled = table_stamp_settled(&table->stamp, loading->began_ms);
    json_t *related = before ? json_incref(before->related) : NULL;
    loading->signs.lags =
        before && before->signs.lags && before->table.metadata_version == table->metadata_version;
    if (before && loading->code == CHXA_E_TARGET_NOT_FOUND)
        before->sure = false; /* keep the UUID, so that later loads also report a rename */
    else
        forget(cache, before);
    if (loading->code == 0) {
        struct known *known = mem_alloc(sizeof *known);
        ch_table_copy(table, &known->table);
        mem_replace(&known->table.moved_to, NULL); /* applies to this caller only */
        known->loaded_ms = clock_monotonic_ms();
        known->expires = !signs_suffice(loading);
        known->may_have_renames = loading->may_have_renames;
        known->related = json_incref(related);
        known->signs = loading->signs;
        loading->signs = (struct table_signs){0};
        /* The columns of an Alias are in another table's file. */
        known->sure = (!table->replicated || known->signs.expected) &&
                      strcmp(table->engine, TABLE_ALIAS) != 0 &&
                      table_stamp_equal(&loading->before, &table->stamp) &&
                      table_stamp_settled(&table->stamp, clock_wall_ms());
        TAILQ_INSERT_HEAD(&cache->known, known, link);
        if (++cache->n_known > ENTRIES_MAX)
            forget(cache, TAILQ_LAST(&cache->known, known_list));
    }
    json_decref(related);
    loading_end(loading);
}

static void load_alone(struct loading *loading);

/* Forgets the answer, and asks again. */
static void load_with_renames(struct loading *loading)
{
    struct ch_table named = {.database = mem_strdup(loading->table.database),
                             .table = mem_strdup(loading->table.table)};
    ch_table_clear(&loading->table);
    loading->table = named;
    loading->asks_renames = true;
    load_alone(loading);
}

static void disks_checked(uv_work_t *work, int status)
{
    struct loading *loading = work->data;
    if (status != 0)
        loading->code = error_set(&loading->error, CHXA_E_CANCELLED, "stopping");
    if (loading->code == 0 && loading->may_have_renames && !loading->asks_renames)
        load_with_renames(loading);
    else
        loaded(loading);
}

static void table_read(struct loading *loading);

/* The route belongs to the table's schema and shape. */
static void route_loaded(void *arg, int code, struct error *error, struct cluster_route *route)
{
    struct loading *loading = arg;
    struct ch_table *table = &loading->table;
    loading->code = code;
    table->route = route;
    if (code) {
        error_move(&loading->error, error);
    } else {
        char *schema = table_schema_add_route(table->schema, route->fingerprint);
        free(table->schema);
        table->schema = schema;
        extend_shape(table, route->fingerprint);
    }
    table_read(loading);
}

/* After the answer is parsed, loads a Distributed table's route, and checks the directories. */
static void table_read(struct loading *loading)
{
    const struct ch_table *table = &loading->table;
    if (loading->code != 0) {
        loaded(loading);
        return;
    }
    if (is_distributed(table) && table->route == NULL) {
        cluster_route_load(loading->cache->client, table->database, table->table,
                           table->engine_full, route_loaded, loading);
        return;
    }
    loading->work.data = loading;
    uv_queue_work(ch_client_loop(loading->cache->client), &loading->work, check_disks,
                  disks_checked);
}

/* ---- hidden and renamed tables ---- */

static void explained(void *loading)
{
    table_read(loading);
}

/* Goes on with a table that was not found under another name. */
static void explain_if_missing(struct loading *loading)
{
    if (loading->code == CHXA_E_TARGET_NOT_FOUND && loading->caps->has_uuid)
        table_explain_missing(loading->cache->client, loading->table.database, loading->table.table,
                              &loading->error, explained, loading);
    else
        table_read(loading);
}

static void moved_answered(void *arg, const struct ch_answer *answer)
{
    struct loading *loading = arg;
    struct ch_table *table = &loading->table;
    if (ch_row_count(answer->rows)) {
        mem_replace(&table->moved_to, ch_text(answer->rows, 0, 0) + strlen("="));
        if (loading->code == CHXA_E_TARGET_NOT_FOUND)
            error_set(&loading->error, loading->code, "the table %s.%s was renamed: it is now %s",
                      table->database, table->table, table->moved_to);
        table_read(loading);
    } else {
        explain_if_missing(loading);
    }
}

/* Looks up the table by UUID. Returns false instead if it was not renamed, or we cannot tell. */
static bool ask_where_it_went(struct loading *loading, const json_t *rows)
{
    const char *uuid = loading->staged_uuid;
    if (uuid == NULL || *uuid == '\0' || !loading->caps->has_uuid ||
        strcmp(member_at(row_of(rows, "table"), TABLE_UUID), uuid) == 0)
        return false;
    ch_select_tables(
        loading->cache->client, CH_ROWS("t"), moved_answered, loading,
        "SELECT concat('=', database, '.', name) FROM system.tables WHERE " CH_LOCAL_DATABASES
        " AND toString(uuid) = %q",
        uuid);
    return true;
}

/* ---- tables that load lazily ---- */

static void lazy_answered(void *arg, const struct ch_answer *answer)
{
    struct loading *loading = arg;
    loading->code = answer->code;
    if (answer->code)
        error_move(&loading->error, answer->error);
    loading->table.unlisted = answer->code == 0 && ch_number(answer->rows, 0, 0) == 1;
    table_read(loading);
}

/* A replica is also missing from system.replicas for a moment while it starts, so ask for the
 * cause. Returns false instead if it is not missing. */
static bool ask_whether_lazy(struct loading *loading, const json_t *rows)
{
    if (loading->code || !loading->table.replicated || !loading->caps->has_lazy_tables ||
        strcmp(member_at(row_of(rows, "table"), TABLE_REPLICA), "0") != 0)
        return false;
    ch_select_tables(loading->cache->client, CH_ROW("n"), lazy_answered, loading,
                     "SELECT count() FROM system.databases WHERE name = %q"
                     " AND match(engine_full, 'lazy_load_tables = (1|true)')",
                     loading->table.database);
    return true;
}

static void woken(void *arg, const struct ch_answer *answer)
{
    struct loading *loading = arg;
    loading->code = answer->code;
    if (answer->code == 0) {
        load_alone(loading);
        return;
    }
    error_move(&loading->error, answer->error);
    loaded(loading);
}

/* Makes ClickHouse load the table, as an INSERT would. Returns false instead if it is loaded. */
static bool wake(struct loading *loading, const json_t *rows)
{
    if (loading->woken || strcmp(member_at(row_of(rows, "table"), TABLE_ENGINE), NOT_LOADED) != 0)
        return false;
    loading->woken = true;
    ch_select_tables(loading->cache->client, CH_ROWS("n"), woken, loading,
                     "SELECT 1 FROM %t LIMIT 0", loading->table.database, loading->table.table);
    return true;
}

/* rows: this table's rows, and those of the disks and volumes. */
static void take_rows(struct loading *loading, const json_t *rows)
{
    if (wake(loading, rows))
        return;
    loading->code = read_rows(loading, rows);
    if (!ask_where_it_went(loading, rows) && !ask_whether_lazy(loading, rows))
        explain_if_missing(loading);
}

static bool needs_version(const struct loading *loading, const json_t *rows)
{
    const char *engine = member_at(row_of(rows, "table"), TABLE_ENGINE);
    return loading->caps->has_metadata_version &&
           strncmp(engine, "Replicated", strlen("Replicated")) == 0;
}

static void load_with_version(struct loading *loading)
{
    loading->asks_version = loading->asks_renames = true;
    load_alone(loading);
}

static void table_answered(void *arg, const struct ch_answer *answer)
{
    struct loading *loading = arg;
    loading->code = answer->code;
    if (answer->code != 0) {
        error_move(&loading->error, answer->error);
        loaded(loading);
        return;
    }
    if (!loading->in_hex && ch_bytes_are_lost(answer)) {
        loading->in_hex = true;
        load_alone(loading);
        return;
    }
    const json_t *rows = answer->rows;
    if (loading->in_hex)
        ch_bytes_decode(rows, 1, CH_BYTES_ESCAPED);
    if (!loading->asks_version && needs_version(loading, rows))
        load_with_version(loading);
    else
        take_rows(loading, rows);
}

static void load_alone(struct loading *loading)
{
    char *sql = load_sql(loading->caps, &loading, 1);
    ch_select_shared(loading->cache->client, CH_JSON_ROWS("ta"), table_answered, loading, "%s",
                     sql);
    free(sql);
}

/* ---- several at once ---- */

static json_t *rows_of_table(const json_t *rows, const struct ch_table *table)
{
    json_t *own = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const char *database = member_at(row, 2), *name = member_at(row, 3);
        if (*name == '\0' ||
            (strcmp(name, table->table) == 0 && strcmp(database, table->database) == 0))
            json_array_append(own, row);
    }
    return own;
}

static void several_answered(void *arg, const struct ch_answer *answer)
{
    struct together *together = arg;
    const json_t *rows = answer->rows;
    for (size_t i = 0; i < together->n; i++) {
        struct loading *loading = together->loadings[i];
        json_t *own = rows_of_table(rows, &loading->table);
        if (answer->code) {
            loading->code =
                error_set(&loading->error, answer->code, "%s", error_message(answer->error));
            loaded(loading);
        } else if (ch_bytes_are_lost(answer)) {
            load_alone(loading);
        } else if (needs_version(loading, own)) {
            load_with_version(loading);
        } else {
            take_rows(loading, own);
        }
        json_decref(own);
    }
    free(together->loadings);
    free(together);
}

/* ---- refreshing only the view count, and checking the shards ---- */

static void views_answered(void *arg, const struct ch_answer *answer)
{
    struct loading *loading = arg;
    struct known *known = find_same(loading);
    const json_t *row = json_array_get(answer->rows, 0);
    if (answer->code) {
        loading->code = answer->code;
        error_move(&loading->error, answer->error);
        loading_end(loading);
    } else if (row == NULL || known == NULL ||
               (known->table.route &&
                strcmp(known->table.route->shards_text, member_at(row, 1)) != 0)) {
        load_alone(loading); /* the full query shows what happened to the table */
    } else {
        if (known->signs.seen[SIGN_DEFINITION].moment < loading->moment) /* answers may overtake */
            ch_table_set_views(&known->table, json_array_get(row, 0));
        take_known(loading, known);
    }
}

static void load_views(struct loading *loading)
{
    const struct known *known = find(loading->cache, loading->table.database, loading->table.table);
    struct buf sql = {0};
    buf_puts(&sql, "SELECT dependencies_table"); /* each function would add to its time */
    if (known && known->table.route) {
        buf_puts(&sql, ", ");
        cluster_put_shards(known->table.route, &sql);
    }
    sql_put(&sql, " FROM system.tables WHERE database = %q AND name = %q", loading->table.database,
            loading->table.table);
    ch_select_shared(loading->cache->client, CH_JSON_ROWS("a"), views_answered, loading, "%b",
                     &sql);
}

/* ---- confirming tables by their signs ---- */

/* Loads that wait for one query of signs. */
struct confirming {
    struct table_cache *cache;
    struct loading **loadings;
    size_t n;
    json_t *names;   /* of their tables, and of those that are loaded next */
    bool of_kind[2]; /* it has loads of plain tables, and of replicated ones */
    unsigned asked;
    uint64_t moment;
};

/* True if the signs are as new as the load needs them. */
static bool is_confirmed(const struct known *known, const struct loading *loading)
{
    unsigned unseen = table_signs_unseen(&known->signs, &loading->fresh);
    return !(known->table.replicated ? unseen : unseen & 1U << SIGN_DEFINITION);
}

static void signs_answered(void *arg, const struct ch_answer *answer)
{
    struct confirming *confirming = arg;
    json_t *parsed = table_signs_parse(answer->rows), *name;
    size_t i;
    json_array_foreach (confirming->names, i, name) {
        struct known *known = find(confirming->cache, member_at(name, 0), member_at(name, 1));
        if (known &&
            (answer->code || !table_signs_confirm(&known->signs, confirming->asked,
                                                  confirming->moment, name, parsed, &known->table)))
            known->sure = false;
    }
    /* A description needs no ZooKeeper, and shows a replica that has lost it. */
    bool has_failed =
        answer->code &&
        !(answer->http_status && table_signs_need_zookeeper(confirming->asked, confirming->names));
    for (i = 0; i < confirming->n; i++) {
        struct loading *loading = confirming->loadings[i];
        const struct known *known = find_same(loading);
        if (has_failed) {
            loading->code =
                error_set(&loading->error, answer->code, "%s", error_message(answer->error));
            loading_end(loading);
        } else if (known && is_confirmed(known, loading)) {
            take_known(loading, known);
        } else {
            load_alone(loading);
        }
    }
    json_decref(parsed);
    json_decref(confirming->names);
    free(confirming->loadings);
    free(confirming);
}

/* Adds the table to the query, if its signs can confirm it. */
static void add_name(struct confirming *confirming, const char *database, const char *table)
{
    const struct known *known = find(confirming->cache, database, table);
    if (known && known->sure && known->signs.expected &&
        confirming->of_kind[known->table.replicated])
        json_array_append_new(confirming->names, table_signs_name(&known->signs, &known->table));
}

/* Sends the query for the loads that `due` has collected, and takes them over. */
static void confirm(const struct confirming *due, const json_t *next)
{
    struct confirming *confirming = mem_alloc(sizeof *confirming);
    const json_t *name;
    size_t i;
    *confirming = *due;
    confirming->cache = due->loadings[0]->cache;
    confirming->moment = ++confirming->cache->moment;
    confirming->names = mem_made(json_array());
    for (i = 0; i < due->n; i++)
        add_name(confirming, due->loadings[i]->table.database, due->loadings[i]->table.table);
    json_array_foreach (next, i, name)
        if (json_array_size(confirming->names) < NEXT_MAX)
            add_name(confirming, member_at(name, 0), member_at(name, 1));
    table_signs_ask(confirming->cache->client, due->loadings[0]->caps, due->asked,
                    confirming->names, signs_answered, confirming);
}

/* ---- checking the definition files ---- */

static void look(uv_work_t *work)
{
    struct together *together = work->data;
    for (size_t i = 0; i < together->n; i++) {
        struct loading *loading = together->loadings[i];
        if (loading->definition)
            table_stamp_read(loading->definition, loading->table_path, &loading->before);
    }
}

/* Returns the signs that a plain table's load must ask for, and sets is_counted. They renew an old entry.
 * And they count the views of many tables at once, while load_views is cheaper for one or two. */
static unsigned plain_signs_due(const struct together *together, struct loading *loading,
                                const struct known *known)
{
    const struct table_freshness count = {.since[SIGN_DEFINITION] =
                                              loading->fresh.since[SIGN_DEFINITION]};
    if (known->signs.expected == NULL)
        return 0;
    if (clock_monotonic_ms() - known->signs.seen[SIGN_COLUMNS].answered_ms >= TABLE_CACHE_MS) {
        loading->is_counted = true;
        return SIGNS_OF_PLAIN;
    }
    unsigned due = table_signs_due(&known->signs, &count);
    loading->is_counted = together->ask == TABLE_VIEWS && together->has_next &&
                          (due == 0 || json_array_size(together->next) >= 2);
    return loading->is_counted ? due : 0;
}

static void looked(uv_work_t *work, int status)
{
    struct together *together = work->data;
    struct loading **loadings = together->loadings;
    struct confirming due = {0};
    size_t n = 0, n_whole = 0;
    for (size_t i = 0; i < together->n; i++) {
        struct loading *loading = loadings[i];
        const struct known *known =
            status == 0 && together->ask != TABLE_ANEW ? find_same(loading) : NULL;
        bool is_replica = known && known->table.replicated;
        unsigned signs = is_replica ? table_signs_due(&known->signs, &loading->fresh)
                         : known    ? plain_signs_due(together, loading, known)
                                    : 0;
        if (signs) {
            due.asked |= signs;
            due.of_kind[is_replica] = true;
            due.loadings = mem_grow(due.loadings, due.n, sizeof(struct loading *));
            due.loadings[due.n++] = loading;
        } else if (is_replica || loading->is_counted ||
                   (known && together->ask == TABLE_KNOWN && known->table.route == NULL)) {
            take_known(loading, known);
        } else {
            loading->views_only = known != NULL;
            loadings[n++] = loading;
        }
    }
    fault_step_resume(together->fault_step);
    if (due.n)
        confirm(&due, together->next);
    json_decref(together->next);
    for (size_t i = 0; i < n; i++) {
        if (loadings[i]->views_only)
            load_views(loadings[i]);
        else if (loadings[i]->asks_version && loadings[i]->caps->has_metadata_version)
            load_alone(loadings[i]);
        else
            loadings[n_whole++] = loadings[i];
    }
    together->n = n_whole;
    if (together->n > 1) {
        struct loading *first = loadings[0];
        char *sql = load_sql(first->caps, loadings, together->n);
        ch_select_shared(first->cache->client, CH_JSON_ROWS("ta"), several_answered, together, "%s",
                         sql);
        free(sql);
    } else {
        if (together->n)
            load_alone(loadings[0]);
        free(loadings);
        free(together);
    }
    fault_step(NULL, NULL);
}

static struct loading *loading_new(struct table_cache *cache, const struct ch_caps *caps,
                                   const struct ch_table_wanted *wanted, ch_table_cb *done)
{
    struct loading *loading = mem_alloc(sizeof *loading);
    loading->cache = cache;
    loading->caps = caps;
    loading->began_ms = clock_wall_ms();
    loading->moment = ++cache->moment;
    loading->done = done;
    loading->arg = wanted->arg;
    loading->table.database = mem_strdup(wanted->database);
    loading->table.table = mem_strdup(wanted->table);
    cache->n_loading++;
    const struct known *known = find(cache, wanted->database, wanted->table);
    if (wanted->staged || known)
        loading->staged_uuid =
            table_schema_uuid(wanted->staged ? wanted->staged : known->table.schema);
    loading->asks_version = known && known->table.replicated;
    loading->asks_renames = !caps->has_loader || (known && known->may_have_renames);
    if (known && known->table.definition) {
        loading->definition = mem_strdup(known->table.definition);
        loading->table_path = mem_strdup(stamp_folder(&known->table));
    }
    return loading;
}

void table_cache_request(struct table_cache *cache, const struct ch_caps *caps,
                         const struct table_request *request, const struct ch_table_wanted *wanted,
                         size_t n, ch_table_cb *done)
{
    struct together *together = mem_alloc(sizeof *together);
    const struct known *first =
        request->ask == TABLE_VIEWS ? find(cache, wanted->database, wanted->table) : NULL;
    together->ask = request->ask;
    together->has_next = request->next != NULL;
    together->next = json_incref(request->next || first == NULL ? request->next : first->related);
    together->n = n;
    together->loadings = mem_array(n, sizeof(struct loading *));
    for (size_t i = 0; i < n; i++) {
        together->loadings[i] = loading_new(cache, caps, &wanted[i], done);
        together->loadings[i]->fresh = request->fresh;
    }
    together->fault_step = fault_step_take();
    together->work.data = together;
    uv_queue_work(ch_client_loop(cache->client), &together->work, look, looked);
}

void table_cache_load_several(struct table_cache *cache, const struct ch_caps *caps,
                              enum table_ask ask, const struct ch_table_wanted *wanted, size_t n,
                              ch_table_cb *done)
{
    const struct table_request request = {.ask = ask, .fresh = table_cache_now(cache)};
    table_cache_request(cache, caps, &request, wanted, n, done);
}

void table_cache_load(struct table_cache *cache, const struct ch_caps *caps, enum table_ask ask,
                      const char *database, const char *table, const char *staged,
                      ch_table_cb *done, void *arg)
{
    const struct ch_table_wanted wanted = {database, table, staged, arg};
    table_cache_load_several(cache, caps, ask, &wanted, 1, done);
}

/* ---- the DDL of a copy ---- */

static void put_scratch_engine(const struct ch_table *table, struct buf *out)
{
    bool pins = table->tiered && table->hot_disk;
    char *pinned = pins ? table_engine_on_disk(table->engine_full, table->hot_disk) : NULL;
    sql_put(out, " ENGINE = %s", pinned ? pinned : table->engine_full);
    free(pinned);
}

void ch_table_scratch_ddl(const struct ch_table *table, const char *database, const char *name,
                          struct buf *out)
{
    sql_put(out, "CREATE TABLE %t AS %t", database, name, table->database, table->table);
    put_scratch_engine(table, out);
}

bool ch_table_scratch_definition(const struct ch_table *table, struct buf *out)
{
    if (table->column_list == NULL)
        return false;
    sql_put(out, "(%s)", table->column_list);
    put_scratch_engine(table, out);
    return true;
}
