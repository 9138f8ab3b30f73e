/* SPDX-License-Identifier: Apache-2.0
 *
 * Probes the server's features and disks: ch_caps of table.h. Threads: the loop's.
 */
#include "tables/table.h"

#include "base/mem.h"
#include "ch/ch_overrides.h"
#include "ch/ch_profile.h"
#include "ch/ch_version.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

struct setting {
    const char *name, *value;
};

/* A scratch table keeps every part as the INSERT left it, accepts any number of parts, and deletes
 * outdated ones at once. On 26.7, a TTL drop of a whole part ignores the merge size limits; only
 * max_number_of_merges_with_ttl_in_pool stops it. */
static const struct setting scratch_settings[] = {
    {"max_bytes_to_merge_at_max_space_in_pool", "1"},
    {"max_bytes_to_merge_at_min_space_in_pool", "1"},
    {"max_number_of_merges_with_ttl_in_pool", "0"},
    {"min_age_to_force_merge_seconds", "0"},
    {"min_partition_age_to_force_merge_seconds", "0"},
    {"parts_to_delay_insert", "1000000000"},
    {"parts_to_throw_insert", "1000000000"},
    {"max_parts_in_total", "1000000000"},
    {"inactive_parts_to_delay_insert", "0"},
    {"inactive_parts_to_throw_insert", "0"},
    {"max_avg_part_size_for_too_many_parts", "0"},
    {"dead_blobs_to_delay_insert", "0"},
    {"dead_blobs_to_throw_insert", "0"},
    /* The target's limits apply to the target (table_room.h), not to all that a copy has seen. */
    {"max_table_size_rows", "0"},
    {"max_table_size_bytes_compressed", "0"},
    {"max_table_size_bytes_uncompressed", "0"},
    {"max_partitions_to_read", "-1"},
    {"table_readonly", "0"},
    /* We read and add single files of a part, so they must not be packed into one. */
    {"min_bytes_for_full_part_storage", "0"},
    {"min_rows_for_full_part_storage", "0"},
    {"min_level_for_full_part_storage", "0"},
    /* Checks that came after people had created such tables. They do not change a part. */
    {"allow_dimensions_outside_sorting_key", "1"},
    {"allow_suspicious_indices", "1"},
    /* A repeated INSERT into the same scratch table must not be deduplicated. */
    {"non_replicated_deduplication_window", "0"},
    {"async_insert", "0"},
    /* A power cut may break all of its parts. ClickHouse must still load it. */
    {"max_suspicious_broken_parts", "1000000000"},
    {"max_suspicious_broken_parts_bytes", "1000000000000000"},
    {"prewarm_mark_cache", "0"},
    {"prewarm_primary_key_cache", "0"},
    {"old_parts_lifetime", "1"},
};

/* A copy that merges parts for its target must not store its own block numbers in them: rows of the
 * target would share those. Nor may it drop the rows that delete others. */
static const struct setting merge_settings[] = {
    {"enable_block_number_column", "0"},
    {"enable_block_offset_column", "0"},
    {"allow_experimental_block_number_column", "0"},
    {"clean_deleted_rows", "'Never'"},
};

/* A scratch table's CREATE may need any feature that its target uses. We enable all settings that
 * match this pattern, which also covers future servers. */
#define CREATE_PATTERN                                                                             \
    "^allow_(suspicious|experimental)_.*(types?|index|indices|codecs|statistics?|functions?|"      \
    "expressions|key|by)$|^enable_.*_type$"
/* Further settings for that CREATE. */
static const struct setting create_settings[] = {
    {"allow_deprecated_syntax_for_merge_tree", "1"},
    {"allow_minmax_index_for_json", "1"},
    {"allow_nonconst_timezone_arguments", "1"},
    {"allow_not_comparable_types_in_order_by", "1"},
    {"allow_introspection_functions", "1"},
    {"allow_statistics", "1"},
    /* Copy the target's columns unchanged, whatever the current defaults are. */
    {"flatten_nested", "0"},
    {"data_type_default_nullable", "0"},
    {"use_json_alias_for_old_object_type", "0"},
    /* For a materialized view's SELECT, the INSERT's own setting decides. */
    {"joined_subquery_requires_alias", "0"},
    /* An INSERT ignores the columns of a SELECT that the view's target lacks. */
    {"allow_materialized_view_with_bad_select", "1"},
};

/* These override the server's profiles, so that all rows are stored when a staged INSERT returns.
 * On newer servers, insert_deduplicate alone does not disable deduplication. */
static const struct setting insert_settings[] = {
    {"async_insert", "0"},
    /* Settings at the start of the data would override these. */
    {"allow_settings_after_format_in_insert", "0"},
    {"insert_deduplicate", "0"},
    {"deduplicate_insert", "disable"},
    {"deduplicate_insert_select", "disable"},
    /* A view's rows must not be missing either. */
    {"materialized_views_ignore_errors", "0"},
};

/* Starting threads costs a small INSERT more time than they save. */
static const struct setting one_thread_settings[] = {
    {"input_format_parallel_parsing", "0"},
    {"max_threads", "1"},
};

/* Restrict rows to plain values: see insert_setting_reads. */
static const struct setting guest_settings[] = {
    {"input_format_values_interpret_expressions", "0"},
    {"input_format_values_deduce_templates_of_expressions", "0"},
    {"format_schema_source", "file"},
};

/* How a member reads a share. A Distributed table does not turn a NULL into the default of its
 * shard's column. */
static const struct setting share_settings[] = {
    {"input_format_null_as_default", "0"},
    {"input_format_native_allow_types_conversion", "1"},
    {"input_format_native_decode_types_in_binary_format", "0"},
};

/* How the node reads the rows of an inbox, besides share_settings. */
static const struct setting inbox_read_settings[] = {
    {"input_format_binary_read_json_as_string", "0"},
    {"format_binary_max_string_size", "0"},
    {"format_binary_max_array_size", "0"},
};

/* What a user's own INSERT gets besides insert_settings, and `throw` for each overflow mode. */
static const struct setting fill_settings[] = {
    {"parts_to_delay_insert", "0"},          {"parts_to_throw_insert", "0"},
    {"implicit_transaction", "0"},           {"input_format_connection_handling", "0"},
    {"input_format_max_block_wait_ms", "0"},
};

static const struct setting unlimited_settings[] = {{"max_partitions_per_insert_block", "0"}};

/* Scratch tables never hold data worth protecting. */
static const struct setting drop_settings[] = {
    {"database_atomic_wait_for_drop_and_detach_synchronously", "1"},
    {"max_table_size_to_drop", "0"},
    {"max_partition_size_to_drop", "0"},
};

/* Other settings that we probe for. */
static const char *const query_settings[] = {"insert_keeper_max_retries", "insert_quorum_parallel",
                                             "input_format_with_names_use_header"};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

void ch_caps_clear(struct ch_caps *caps)
{
    free(caps->version);
    free(caps->default_database);
    mem_free_texts(caps->roots, caps->n_roots);
    free(caps->scratch_settings);
    free(caps->merge_settings);
    ch_params_free(caps->create_params, caps->n_create_params);
    ch_params_free(caps->drop_params, caps->n_drop_params);
    ch_params_free(caps->insert_params, caps->n_insert_params);
    ch_params_free(caps->one_thread_params, caps->n_one_thread_params);
    ch_params_free(caps->guest_params, caps->n_guest_params);
    ch_params_free(caps->share_params, caps->n_share_params);
    ch_params_free(caps->inbox_read_params, caps->n_inbox_read_params);
    ch_params_free(caps->fill_params, caps->n_fill_params);
    ch_params_free(caps->unlimited_params, caps->n_unlimited_params);
    free(caps->views_trouble);
    *caps = (struct ch_caps){0};
}

/* ---- the query ---- */

static void put_names(struct buf *sql, const struct setting *settings, size_t n)
{
    for (size_t i = 0; i < n; i++)
        sql_put(sql, "%q, ", settings[i].name);
}

static char *caps_sql(void)
{
    struct buf sql = {0};
    buf_puts(&sql,
             "SELECT 'version' AS kind, version() AS name"
             " UNION ALL SELECT 'database', currentDatabase()"
             " UNION ALL SELECT concat('column ', table), name FROM system.columns"
             " WHERE database = 'system' AND table IN ('tables', 'disks', 'replicas', 'zookeeper',"
             " 'databases')"
             " UNION ALL SELECT 'table', name FROM system.tables"
             " WHERE database = 'system' AND name IN ('disks', 'mutations', "
             "'replicated_merge_tree_settings')"
             " UNION ALL SELECT 'merge_tree', name FROM system.merge_tree_settings"
             " WHERE name IN (");
    put_names(&sql, scratch_settings, COUNT(scratch_settings));
    put_names(&sql, merge_settings, COUNT(merge_settings));
    buf_puts(&sql, "'disk') UNION ALL SELECT 'on', name FROM system.settings"
                   " WHERE name IN ('check_referential_table_dependencies', 'insert_deduplicate')"
                   " AND value = '1'"
                   " UNION ALL SELECT 'on', 'size' FROM system.merge_tree_settings"
                   " WHERE match(name, '^max_table_size_') AND value != '0'"
                   " UNION ALL SELECT 'create', name FROM system.settings"
                   " WHERE match(name, '" CREATE_PATTERN "')"
                   " UNION ALL SELECT 'overflow', name FROM system.settings"
                   " WHERE position(name, '_overflow_mode') > 0"
                   " UNION ALL SELECT 'setting', name FROM system.settings WHERE name IN (");
    put_names(&sql, create_settings, COUNT(create_settings));
    put_names(&sql, drop_settings, COUNT(drop_settings));
    put_names(&sql, insert_settings, COUNT(insert_settings));
    put_names(&sql, one_thread_settings, COUNT(one_thread_settings));
    put_names(&sql, guest_settings, COUNT(guest_settings));
    put_names(&sql, share_settings, COUNT(share_settings));
    put_names(&sql, inbox_read_settings, COUNT(inbox_read_settings));
    put_names(&sql, fill_settings, COUNT(fill_settings));
    put_names(&sql, unlimited_settings, COUNT(unlimited_settings));
    for (size_t i = 0; i < COUNT(query_settings); i++)
        sql_put(&sql, "%q, ", query_settings[i]);
    buf_puts(&sql, "'') FORMAT TSV");
    return buf_take(&sql);
}

/* ---- the answer ---- */

/* True if the answer has the line "kind\tname". `body` must start with a newline. */
static bool has_line(const char *body, const char *kind, const char *name)
{
    char *line = mem_printf("\n%s\t%s\n", kind, name);
    bool found = strstr(body, line);
    free(line);
    return found;
}

/* Returns the name in the first line that starts with `kind`, or NULL. */
static char *name_of(const char *body, const char *kind)
{
    const char *line = strstr(body, kind);
    if (line == NULL)
        return NULL;
    char *name = mem_strndup(line + strlen(kind), strcspn(line + strlen(kind), "\n"));
    sql_tsv_unescape(name);
    return name;
}

static char *settings_known(const char *body, const struct setting *settings, size_t n)
{
    struct buf text = {0};
    for (size_t i = 0; i < n; i++)
        if (has_line(body, "merge_tree", settings[i].name))
            buf_printf(&text, "%s%s = %s", text.len ? ", " : "", settings[i].name,
                       settings[i].value);
    return buf_take(&text);
}

static void add_param(struct ch_param **params, size_t *n, char *name, const char *value)
{
    *params = mem_grow(*params, *n, sizeof **params);
    (*params)[(*n)++] = (struct ch_param){name, mem_strdup(value)};
}

static void add_known(const char *body, const struct setting *settings, size_t n_settings,
                      struct ch_param **params, size_t *n)
{
    for (size_t i = 0; i < n_settings; i++)
        if (has_line(body, "setting", settings[i].name))
            add_param(params, n, mem_strdup(settings[i].name), settings[i].value);
}

static void read_inbox_params(const char *body, struct ch_caps *caps)
{
    static const char overflow[] = "\noverflow\t";
    struct ch_param **copy = &caps->inbox_read_params, **fill = &caps->fill_params;
    add_known(body, share_settings, COUNT(share_settings), copy, &caps->n_inbox_read_params);
    add_known(body, inbox_read_settings, COUNT(inbox_read_settings), copy,
              &caps->n_inbox_read_params);
    add_known(body, insert_settings, COUNT(insert_settings), fill, &caps->n_fill_params);
    add_known(body, fill_settings, COUNT(fill_settings), fill, &caps->n_fill_params);
    for (const char *at = body; (at = strstr(at, overflow)) != NULL; at++)
        add_param(fill, &caps->n_fill_params, name_of(at, overflow), "throw");
}

static void caps_read(const char *body, struct ch_caps *caps)
{
    caps->version = name_of(body, "\nversion\t");
    caps->default_database = name_of(body, "\ndatabase\t");
    caps->has_data_paths = has_line(body, "column tables", "data_paths");
    caps->has_uuid = has_line(body, "column tables", "uuid");
    caps->has_unique_key = has_line(body, "column tables", "unique_key");
    caps->has_metadata_version = has_line(body, "column tables", "metadata_version");
    caps->may_drop_repeats = has_line(body, "setting", "insert_keeper_max_retries");
    caps->deduplicates = caps->version && ch_version_compare(caps->version, "24.8") >= 0 &&
                         has_line(body, "on", "insert_deduplicate");
    caps->attach_adds_id = caps->deduplicates || has_line(body, "setting", "deduplicate_insert");
    caps->has_disks = has_line(body, "table", "disks") && has_line(body, "column disks", "type");
    caps->has_disk_encrypted = has_line(body, "column disks", "is_encrypted");
    caps->has_disk_cache = has_line(body, "column disks", "cache_path");
    caps->has_mutations = has_line(body, "table", "mutations");
    caps->has_zookeeper_names = has_line(body, "column replicas", "zookeeper_name") &&
                                has_line(body, "column zookeeper", "zookeeperName");
    caps->hides_zookeepers =
        has_line(body, "column replicas", "zookeeper_name") && !caps->has_zookeeper_names;
    caps->has_replicated_settings = has_line(body, "table", "replicated_merge_tree_settings");
    caps->has_drop_sync =
        has_line(body, "setting", "database_atomic_wait_for_drop_and_detach_synchronously");
    caps->has_parallel_quorum = has_line(body, "setting", "insert_quorum_parallel");
    caps->has_lazy_tables = has_line(body, "column databases", "engine_full");
    caps->converts_native = has_line(body, "setting", "input_format_native_allow_types_conversion");
    caps->reads_names = has_line(body, "setting", "input_format_with_names_use_header");
    caps->has_disk_setting = has_line(body, "merge_tree", "disk");
    caps->checks_references = has_line(body, "on", "check_referential_table_dependencies");
    caps->limits_size = has_line(body, "on", "size");
    caps->has_dependencies = has_line(body, "column tables", "loading_dependencies_database");
    caps->scratch_settings = settings_known(body, scratch_settings, COUNT(scratch_settings));
    caps->merge_settings = settings_known(body, merge_settings, COUNT(merge_settings));
    static const char create[] = "\ncreate\t";
    for (const char *at = body; (at = strstr(at, create)) != NULL; at++)
        add_param(&caps->create_params, &caps->n_create_params, name_of(at, create), "1");
    add_known(body, create_settings, COUNT(create_settings), &caps->create_params,
              &caps->n_create_params);
    add_known(body, drop_settings, COUNT(drop_settings), &caps->drop_params, &caps->n_drop_params);
    add_known(body, insert_settings, COUNT(insert_settings), &caps->insert_params,
              &caps->n_insert_params);
    add_known(body, one_thread_settings, COUNT(one_thread_settings), &caps->one_thread_params,
              &caps->n_one_thread_params);
    add_known(body, guest_settings, COUNT(guest_settings), &caps->guest_params,
              &caps->n_guest_params);
    add_known(body, share_settings, COUNT(share_settings), &caps->share_params,
              &caps->n_share_params);
    add_known(body, unlimited_settings, COUNT(unlimited_settings), &caps->unlimited_params,
              &caps->n_unlimited_params);
    read_inbox_params(body, caps);
}

struct caps_probe {
    struct ch_client *client;
    ch_caps_cb *done;
    void *arg;
    struct ch_caps caps;
    size_t n_tried; /* lists of settings */
};

static void probe_end(struct caps_probe *probe, int code, struct error *error)
{
    probe->done(probe->arg, code, error, &probe->caps);
    ch_caps_clear(&probe->caps);
    free(probe);
}

/* Tries each list of settings against the account's constraints. Only an INSERT needs all of its
 * own. Without one of the others, an INSERT is slower, or at worst a statement for an unusual
 * table fails. */
static void try_settings(void *arg, int code, struct error *error)
{
    struct caps_probe *probe = arg;
    struct ch_caps *caps = &probe->caps;
    const struct {
        struct ch_param *params;
        size_t *n, n_needed;
    } lists[] = {
        {caps->insert_params, &caps->n_insert_params, caps->n_insert_params},
        {caps->one_thread_params, &caps->n_one_thread_params, 0},
        {caps->create_params, &caps->n_create_params, 0},
        {caps->drop_params, &caps->n_drop_params, 0},
        {caps->unlimited_params, &caps->n_unlimited_params, 0},
    };
    size_t i = probe->n_tried++;
    if (code || i == COUNT(lists))
        probe_end(probe, code, error);
    else
        ch_profile_try(probe->client, lists[i].params, lists[i].n, lists[i].n_needed, try_settings,
                       probe);
}

/* An older server does not know the statement. */
static void grant_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    probe->caps.asks_grants = answer->code == 0 && strcmp(answer->body, "0\n") == 0;
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        error_clear(answer->error);
    try_settings(probe, answer->error->code, answer->error);
}

static void disks_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    struct ch_caps *caps = &probe->caps;
    char *text = mem_strdup(answer->code ? "" : answer->body), *at = text, *path;
    int code = answer->code;
    while ((path = strsep(&at, "\n")) != NULL)
        if (sql_tsv_unescape(path)) {
            caps->roots = mem_grow(caps->roots, caps->n_roots, sizeof *caps->roots);
            caps->roots[caps->n_roots++] = mem_strdup(path);
        }
    free(text);
    if (code == 0 && caps->n_roots == 0)
        code = error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED, "ClickHouse has no local disk");
    struct ch_statement statement = {.sql = "CHECK GRANT INSERT ON *.*"};
    if (code == 0 && caps->has_uuid)
        ch_query(probe->client, &statement, grant_answered, probe);
    else
        try_settings(probe, code, answer->error);
}

static void caps_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    struct ch_caps *caps = &probe->caps;
    int code = answer->code;
    if (code == 0) {
        char *body = mem_printf("\n%s", answer->body);
        caps_read(body, caps);
        free(body);
        if (caps->version == NULL || caps->default_database == NULL)
            code = error_set(answer->error, CHXA_E_CLICKHOUSE_UNKNOWN,
                             "ClickHouse did not report its version");
    }
    if (code) {
        probe_end(probe, code, answer->error);
        return;
    }
    /* Without system.disks (18.16), the only disk's root is the path before data/<database>/. */
    struct ch_statement statement = {
        .sql = caps->has_disks
                   ? "SELECT DISTINCT extract(path, '^(/|/.*[^/])/*$') AS root FROM system.disks "
                     "WHERE lower(toString(type)) = 'local' AND root != '' ORDER BY root "
                     "FORMAT TabSeparated"
                   : "SELECT DISTINCT extract(data_path, '^(/.*[^/])/+data/') AS root "
                     "FROM system.databases WHERE root != '' ORDER BY root FORMAT TabSeparated",
    };
    ch_query(probe->client, &statement, disks_answered, probe);
}

static void overridden(void *arg, int code, struct error *error)
{
    struct caps_probe *probe = arg;
    if (code) {
        probe_end(probe, code, error);
        return;
    }
    char *sql = caps_sql();
    struct ch_statement statement = {.sql = sql};
    ch_query(probe->client, &statement, caps_answered, probe);
    free(sql);
}

void ch_caps_probe(struct ch_client *client, ch_caps_cb *done, void *arg)
{
    struct caps_probe *probe = mem_alloc(sizeof *probe);
    *probe = (struct caps_probe){.client = client, .done = done, .arg = arg};
    ch_overrides_find(client, overridden, probe);
}
