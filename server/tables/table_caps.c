/* SPDX-License-Identifier: Apache-2.0
 *
 * Probes the server's features and disks: ch_caps of table.h. Threads: the loop's.
 */
#include "tables/table.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_overrides.h"
#include "ch/ch_profile.h"
#include "ch/ch_version.h"
#include "sql/sql.h"
#include "tables/hidden/account_grants.h"

#include <stdlib.h>
#include <string.h>

/* A scratch table keeps every part as the INSERT left it, accepts any number of parts, and deletes
 * outdated ones at once. On 26.7, a TTL drop of a whole part ignores the merge size limits; only
 * max_number_of_merges_with_ttl_in_pool stops it. */
static const struct ch_param scratch_settings[] = {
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
    {"allow_coalescing_columns_in_partition_or_order_key", "1"},
    {"allow_dimensions_outside_sorting_key", "1"},
    {"allow_floating_point_partition_key", "1"},
    {"allow_minmax_index_for_json", "1"},
    {"allow_summing_columns_in_partition_or_order_key", "1"},
    {"allow_suspicious_indices", "1"},
    {"allow_vector_similarity_index_in_specialized_merge_tree", "1"},
    /* A repeated INSERT into the same scratch table must not be dropped, but see SCRATCH_IDS. */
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
static const struct ch_param merge_settings[] = {
    {"enable_block_number_column", "0"},
    {"enable_block_offset_column", "0"},
    {"allow_experimental_block_number_column", "0"},
    {"clean_deleted_rows", "'Never'"},
};

/* For a table whose rows are read again. A sparse column would turn -0 into 0. */
static const struct ch_param dense_settings[] = {
    {"ratio_of_defaults_for_sparse_serialization", "1"},
};

/* A scratch table's CREATE may need any feature that its target uses. We enable all settings that
 * match this pattern, which also covers future servers. */
#define CREATE_PATTERN                                                                             \
    "^allow_(suspicious|experimental)_.*(types?|index|indices|codecs|statistics?|functions?|"      \
    "expressions|key|by)$|^enable_.*_(type|codecs?|codec_.*)$"
/* Further settings for that CREATE. */
static const struct ch_param create_settings[] = {
    {"allow_deprecated_syntax_for_merge_tree", "1"},
    {"allow_minmax_index_for_json", "1"},
    {"allow_nonconst_timezone_arguments", "1"},
    {"allow_not_comparable_types_in_order_by", "1"},
    {"allow_introspection_functions", "1"},
    {"allow_reserved_column_names", "1"},
    {"allow_statistics", "1"},
    /* Copy the target's columns unchanged, whatever the current defaults are. */
    {"flatten_nested", "0"},
    {"data_type_default_nullable", "0"},
    {"use_json_alias_for_old_object_type", "0"},
    /* For a materialized view's SELECT, the INSERT's own setting decides. */
    {"joined_subquery_requires_alias", "0"},
    /* An INSERT ignores the columns of a SELECT that the view's target lacks. */
    {"allow_materialized_view_with_bad_select", "1"},
    /* The original may have been created with a higher limit. */
    {"max_query_size", "4194304"},
};

/* These override the server's profiles, so that all rows are stored when a staged INSERT returns.
 * On newer servers, insert_deduplicate alone does not disable deduplication. */
static const struct ch_param insert_settings[] = {
    {"async_insert", "0"},
    /* Settings at the start of the data would override these. */
    {"allow_settings_after_format_in_insert", "0"},
    {"insert_deduplicate", "0"},
    {"deduplicate_insert", "disable"},
    {"deduplicate_insert_select", "disable"},
    /* A view's rows must not be missing either. */
    {"materialized_views_ignore_errors", "0"},
    {"run_query_in_background", "0"},
};

/* Together, these save a fifth of a small query of system tables. The old analyzer is on its way out, so
 * it is last, and only servers before 26 get it. */
static const struct ch_param sign_settings[] = {
    {"max_threads", "1"},
    {"enable_analyzer", "0"},
};

/* Starting threads costs a small INSERT more time than they save. */
static const struct ch_param one_thread_settings[] = {
    {"input_format_parallel_parsing", "0"},
    {"max_insert_threads", "1"}, /* also for a large INSERT that must keep its order */
    {"max_threads", "1"},
};

/* Restrict rows to plain values: see insert_setting_reads. */
static const struct ch_param guest_settings[] = {
    {"input_format_values_interpret_expressions", "0"},
    {"input_format_values_deduce_templates_of_expressions", "0"},
    {"format_schema_source", "file"},
};

/* How a member reads a share. A Distributed table does not turn a NULL into the default of its
 * shard's column. */
static const struct ch_param share_settings[] = {
    {"input_format_null_as_default", "0"},
    {"input_format_native_allow_types_conversion", "1"},
    {"input_format_native_decode_types_in_binary_format", "0"},
    {"aggregate_function_input_format", "state"},
    /* These would override the statement's FORMAT. */
    {"format", ""},
    {"input_format", ""},
};

/* A funnel's view (scratch/funnel.h) is ours, so it is exempt from the limits of a SELECT. */
static const struct ch_param funnel_settings[] = {
    {"max_rows_to_read", "0"},       {"max_bytes_to_read", "0"},   {"max_rows_to_read_leaf", "0"},
    {"max_bytes_to_read_leaf", "0"}, {"max_columns_to_read", "0"},
};

/* How the node reads the rows of an inbox, besides share_settings. */
static const struct ch_param inbox_read_settings[] = {
    {"input_format_binary_read_json_as_string", "0"},
    {"format_binary_max_string_size", "0"},
    {"format_binary_max_array_size", "0"},
};

/* What a user's own INSERT gets besides insert_settings, and `throw` for each overflow mode. */
static const struct ch_param fill_settings[] = {
    {"parts_to_delay_insert", "0"},
    {"parts_to_throw_insert", "0"},
    {"implicit_transaction", "0"},
    {"input_format_connection_handling", "0"},
    {"input_format_max_block_wait_ms", "0"},
    {CAPS_FILL_SETTING, CAPS_FILL_VALUE},
    {"compression", ""},
    {"framing_output_format", "None"},
};

static const struct ch_param unlimited_settings[] = {{"max_partitions_per_insert_block", "0"}};

/* Scratch tables never hold data worth protecting. */
static const struct ch_param drop_settings[] = {
    {"database_atomic_wait_for_drop_and_detach_synchronously", "1"},
    {"max_table_size_to_drop", "0"},
    {"max_partition_size_to_drop", "0"},
};

/* These make a DELETE a mutation that nobody waits for, with a constant in the place of its fence. */
static const struct ch_param delete_settings[] = {
    {"enable_lightweight_delete", "1"},
    {"lightweight_delete_mode", "alter_update"},
    {"lightweight_deletes_sync", "0"},
    {"mutations_sync", "0"},
    {"allow_nondeterministic_mutations", "1"},
    {"mutations_execute_nondeterministic_on_initiator", "1"},
    {"mutations_execute_subqueries_on_initiator", "0"},
    {"validate_mutation_query", "1"},
    {"max_query_size", "4194304"},
};

/* Each of these wraps a SELECT in another one, or changes the bytes of its answer. */
static const struct ch_param answer_settings[] = {
    {"format", ""}, {"output_format", ""}, {"select", ""},      {"order", ""},
    {"sort", ""},   {"page", "0"},         {"compression", ""}, {"framing_output_format", "None"},
};

/* Other settings that we probe for. */
static const char *const query_settings[] = {"insert_keeper_max_retries", "insert_quorum_parallel",
                                             "input_format_with_names_use_header", "filter"};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

void ch_caps_clear(struct ch_caps *caps)
{
    free(caps->version);
    free(caps->default_database);
    mem_free_texts(caps->roots, caps->n_roots);
    free(caps->scratch_settings);
    free(caps->dense_settings);
    free(caps->merge_settings);
    ch_params_clear(&caps->create_params);
    ch_params_clear(&caps->drop_params);
    ch_params_clear(&caps->delete_params);
    ch_params_clear(&caps->insert_params);
    ch_params_clear(&caps->one_thread_params);
    ch_params_clear(&caps->sign_params);
    ch_params_clear(&caps->guest_params);
    ch_params_clear(&caps->share_params);
    ch_params_clear(&caps->funnel_params);
    ch_params_clear(&caps->inbox_read_params);
    ch_params_clear(&caps->fill_params);
    ch_params_clear(&caps->answer_params);
    ch_params_clear(&caps->unlimited_params);
    free(caps->views_trouble);
    *caps = (struct ch_caps){0};
}

void ch_caps_put_cheaper(const struct ch_caps *caps, struct buf *sql)
{
    for (size_t i = 0; i < caps->sign_params.n; i++)
        buf_printf(sql, "%s%s = %s", i ? ", " : " SETTINGS ", caps->sign_params.items[i].name,
                   caps->sign_params.items[i].value);
}

/* ---- the query ---- */

static void put_names(struct buf *sql, const struct ch_param *settings, size_t n)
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
             " 'databases', 'functions')"
             " UNION ALL SELECT 'table', name FROM system.tables"
             " WHERE database = 'system' AND name IN ('disks', 'mutations', "
             "'replicated_merge_tree_settings', 'asynchronous_loader')"
             " UNION ALL SELECT 'merge_tree', name FROM system.merge_tree_settings"
             " WHERE name IN (");
    put_names(&sql, scratch_settings, COUNT(scratch_settings));
    put_names(&sql, merge_settings, COUNT(merge_settings));
    put_names(&sql, dense_settings, COUNT(dense_settings));
    buf_puts(&sql, "'disk') UNION ALL SELECT 'on', name FROM system.settings"
                   " WHERE name IN ('check_referential_table_dependencies', 'insert_deduplicate')"
                   " AND value = '1'"
                   " UNION ALL SELECT 'on', 'size' FROM system.merge_tree_settings"
                   " WHERE match(name, '^max_table_size_') AND value != '0'"
                   " UNION ALL SELECT 'on', name FROM system.merge_tree_settings"
                   " WHERE name = '" TABLE_PLAIN_WINDOW "' AND value != '0'"
                   " UNION ALL SELECT 'create', name FROM system.settings"
                   " WHERE match(name, '" CREATE_PATTERN "')"
                   " UNION ALL SELECT 'overflow', name FROM system.settings"
                   " WHERE position(name, '_overflow_mode') > 0"
                   " UNION ALL SELECT 'setting', name FROM system.settings WHERE name IN (");
    put_names(&sql, create_settings, COUNT(create_settings));
    put_names(&sql, drop_settings, COUNT(drop_settings));
    put_names(&sql, delete_settings, COUNT(delete_settings));
    put_names(&sql, insert_settings, COUNT(insert_settings));
    put_names(&sql, one_thread_settings, COUNT(one_thread_settings));
    put_names(&sql, sign_settings, COUNT(sign_settings));
    put_names(&sql, guest_settings, COUNT(guest_settings));
    put_names(&sql, share_settings, COUNT(share_settings));
    put_names(&sql, funnel_settings, COUNT(funnel_settings));
    put_names(&sql, inbox_read_settings, COUNT(inbox_read_settings));
    put_names(&sql, fill_settings, COUNT(fill_settings));
    put_names(&sql, answer_settings, COUNT(answer_settings));
    put_names(&sql, unlimited_settings, COUNT(unlimited_settings));
    for (size_t i = 0; i < COUNT(query_settings); i++)
        sql_put(&sql, "%q, ", query_settings[i]);
    buf_puts(&sql, "'')");
    return buf_take(&sql);
}

/* ---- the answer ---- */

/* Each row is a kind and a name. */
static bool has_row(const json_t *rows, const char *kind, const char *name)
{
    for (size_t i = 0; i < ch_row_count(rows); i++)
        if (strcmp(ch_text(rows, i, 0), kind) == 0 && strcmp(ch_text(rows, i, 1), name) == 0)
            return true;
    return false;
}

/* Returns a copy of the first name of that kind, or NULL. */
static char *name_of(const json_t *rows, const char *kind)
{
    for (size_t i = 0; i < ch_row_count(rows); i++)
        if (strcmp(ch_text(rows, i, 0), kind) == 0)
            return mem_strdup(ch_text(rows, i, 1));
    return NULL;
}

static char *settings_known(const json_t *rows, const struct ch_param *settings, size_t n)
{
    struct buf text = {0};
    for (size_t i = 0; i < n; i++)
        if (has_row(rows, "merge_tree", settings[i].name))
            buf_printf(&text, "%s%s = %s", text.len ? ", " : "", settings[i].name,
                       settings[i].value);
    return buf_take(&text);
}

static void add_kind(const json_t *rows, const char *kind, const char *value,
                     struct ch_params *params)
{
    for (size_t i = 0; i < ch_row_count(rows); i++)
        if (strcmp(ch_text(rows, i, 0), kind) == 0)
            ch_params_add(params, ch_text(rows, i, 1), value);
}

static void add_known(const json_t *rows, const struct ch_param *settings, size_t n_settings,
                      struct ch_params *params)
{
    for (size_t i = 0; i < n_settings; i++)
        if (has_row(rows, "setting", settings[i].name))
            ch_params_add(params, settings[i].name, settings[i].value);
}

static void read_inbox_params(const json_t *rows, struct ch_caps *caps)
{
    add_known(rows, share_settings, COUNT(share_settings), &caps->inbox_read_params);
    add_known(rows, inbox_read_settings, COUNT(inbox_read_settings), &caps->inbox_read_params);
    add_known(rows, insert_settings, COUNT(insert_settings), &caps->fill_params);
    add_known(rows, fill_settings, COUNT(fill_settings), &caps->fill_params);
    add_kind(rows, "overflow", "throw", &caps->fill_params);
}

/* A version that begins with no number is unknown, and not old. */
static bool is_known_before(const struct ch_caps *caps, const char *version)
{
    return caps->version && ch_version_compare(caps->version, "1.0") >= 0 &&
           ch_version_compare(caps->version, version) < 0;
}

static void read_old_habits(struct ch_caps *caps)
{
    caps->lacks_tokens = is_known_before(caps, "26.8");
    caps->hides_policies = !is_known_before(caps, "26.12");
    caps->lacks_check_grant = is_known_before(caps, "24.11");
    /* 20.10 brought getSetting and insert_quorum_parallel. */
    if (caps->has_parallel_quorum || !is_known_before(caps, "20.10"))
        return;
    caps->lacks_access_control = caps->sees_all_tables = true;
    caps->lacks_get_setting = true;
    caps->lacks_query_parameters = true;
    caps->lacks_sql_functions = true;
    caps->lacks_insert_settings = true;
    caps->ignores_database_header = true;
    caps->drops_any_as_temporary = true;
    caps->keeps_empty_parts = caps->leaves_dropped_folders = !caps->has_drop_sync;
}

static void caps_read(const json_t *rows, struct ch_caps *caps)
{
    caps->version = name_of(rows, "version");
    caps->default_database = name_of(rows, "database");
    caps->has_data_paths = has_row(rows, "column tables", "data_paths");
    caps->has_uuid = has_row(rows, "column tables", "uuid");
    caps->has_unique_key = has_row(rows, "column tables", "unique_key");
    caps->has_metadata_version = has_row(rows, "column tables", "metadata_version");
    caps->may_drop_repeats = has_row(rows, "setting", "insert_keeper_max_retries");
    caps->deduplicates = caps->version && ch_version_compare(caps->version, "24.8") >= 0 &&
                         has_row(rows, "on", "insert_deduplicate");
    caps->has_plain_window = has_row(rows, "on", TABLE_PLAIN_WINDOW);
    caps->attach_adds_id = caps->deduplicates || has_row(rows, "setting", "deduplicate_insert");
    caps->has_disks = has_row(rows, "table", "disks") && has_row(rows, "column disks", "type");
    caps->has_disk_encrypted = has_row(rows, "column disks", "is_encrypted");
    caps->has_disk_cache = has_row(rows, "column disks", "cache_path");
    caps->has_loader = has_row(rows, "table", "asynchronous_loader");
    caps->has_deterministic = has_row(rows, "column functions", "deterministic");
    caps->has_mutations = has_row(rows, "table", "mutations");
    caps->has_zookeeper_names = has_row(rows, "column replicas", "zookeeper_name") &&
                                has_row(rows, "column zookeeper", "zookeeperName");
    caps->hides_zookeepers =
        has_row(rows, "column replicas", "zookeeper_name") && !caps->has_zookeeper_names;
    caps->has_replicated_settings = has_row(rows, "table", "replicated_merge_tree_settings");
    caps->has_drop_sync =
        has_row(rows, "setting", "database_atomic_wait_for_drop_and_detach_synchronously");
    caps->has_parallel_quorum = has_row(rows, "setting", "insert_quorum_parallel");
    caps->has_filter = has_row(rows, "setting", "filter");
    read_old_habits(caps);
    caps->has_lazy_tables =
        has_row(rows, "column databases", "engine_full") && caps->version &&
        ch_version_compare(caps->version, "25.9") >= 0; /* 25.8 has no such setting */
    caps->converts_native = has_row(rows, "setting", "input_format_native_allow_types_conversion");
    caps->logs_ids = has_row(rows, "merge_tree", TABLE_PLAIN_WINDOW);
    caps->hashes_rows = has_row(rows, "setting", "deduplicate_insert");
    caps->hashes_parts = true;
    caps->reads_names = has_row(rows, "setting", "input_format_with_names_use_header");
    caps->has_disk_setting = has_row(rows, "merge_tree", "disk");
    caps->checks_references = has_row(rows, "on", "check_referential_table_dependencies");
    caps->limits_size = has_row(rows, "on", "size");
    caps->has_dependencies = has_row(rows, "column tables", "loading_dependencies_database");
    caps->scratch_settings = settings_known(rows, scratch_settings, COUNT(scratch_settings));
    caps->merge_settings = settings_known(rows, merge_settings, COUNT(merge_settings));
    caps->dense_settings = settings_known(rows, dense_settings, COUNT(dense_settings));
    add_kind(rows, "create", "1", &caps->create_params);
    add_known(rows, create_settings, COUNT(create_settings), &caps->create_params);
    add_known(rows, drop_settings, COUNT(drop_settings), &caps->drop_params);
    add_known(rows, delete_settings, COUNT(delete_settings), &caps->delete_params);
    add_known(rows, insert_settings, COUNT(insert_settings), &caps->insert_params);
    add_known(rows, one_thread_settings, COUNT(one_thread_settings), &caps->one_thread_params);
    bool has_old_analyzer = caps->version && ch_version_compare(caps->version, "26.1") < 0;
    add_known(rows, sign_settings, COUNT(sign_settings) - !has_old_analyzer, &caps->sign_params);
    add_known(rows, guest_settings, COUNT(guest_settings), &caps->guest_params);
    add_known(rows, share_settings, COUNT(share_settings), &caps->share_params);
    add_known(rows, funnel_settings, COUNT(funnel_settings), &caps->funnel_params);
    add_known(rows, answer_settings, COUNT(answer_settings), &caps->answer_params);
    add_known(rows, unlimited_settings, COUNT(unlimited_settings), &caps->unlimited_params);
    read_inbox_params(rows, caps);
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
    struct ch_params *lists[] = {&caps->insert_params,    &caps->one_thread_params,
                                 &caps->create_params,    &caps->drop_params,
                                 &caps->unlimited_params, &caps->sign_params};
    size_t i = probe->n_tried++;
    if (code || i == COUNT(lists))
        probe_end(probe, code, error);
    else
        ch_profile_try(probe->client, lists[i], lists[i] == &caps->insert_params ? lists[i]->n : 0,
                       try_settings, probe);
}

/* A server that no longer has this choice compares only the rows. One that will not say may compare both. */
static void hashes_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    const char *version =
        ch_row_count(answer->rows) ? ch_text(answer->rows, 0, 0) : "new_unified_hash";
    probe->caps.hashes_rows = strcmp(version, "old_separate_hashes") != 0;
    probe->caps.hashes_parts = answer->code || strcmp(version, "new_unified_hash") != 0;
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        error_clear(answer->error);
    try_settings(probe, answer->error->code, answer->error);
}

/* The node starts without the grant too, because it must end its transactions. */
static void sight_known(void *arg, int code, struct error *error)
{
    struct caps_probe *probe = arg;
    if (code != CHXA_E_CANCELLED)
        error_clear(error);
    if (error->code == 0 && probe->caps.hashes_rows)
        ch_select(
            probe->client, CH_ROWS("t"), hashes_answered, probe,
            "SELECT value FROM system.server_settings WHERE name = 'insert_deduplication_version'");
    else
        try_settings(probe, error->code, error);
}

/* An older server does not know the statement. */
static void grant_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    probe->caps.asks_grants = ch_denies(answer);
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED)
        error_clear(answer->error);
    if (answer->error->code == 0 && !probe->caps.lacks_access_control)
        account_grants_ask(probe->client, &probe->caps, sight_known, probe);
    else
        try_settings(probe, answer->error->code, answer->error);
}

static void disks_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    struct ch_caps *caps = &probe->caps;
    int code = answer->code;
    caps->n_roots = ch_row_count(answer->rows);
    caps->roots = mem_array(caps->n_roots, sizeof *caps->roots);
    for (size_t i = 0; i < caps->n_roots; i++) {
        caps->roots[i] = mem_strdup(ch_text(answer->rows, i, 0));
        caps->n_policy_roots += ch_number(answer->rows, i, 1) > 0;
    }
    if (code == 0 && caps->n_roots == 0)
        code = error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED, "ClickHouse has no local disk");
    if (code == 0 && caps->has_uuid)
        ch_run(probe->client, NULL, grant_answered, probe, "CHECK GRANT INSERT ON *.*");
    else
        try_settings(probe, code, answer->error);
}

static void caps_answered(void *arg, const struct ch_answer *answer)
{
    struct caps_probe *probe = arg;
    struct ch_caps *caps = &probe->caps;
    int code = answer->code;
    if (code == 0) {
        caps_read(answer->rows, caps);
        if (caps->version == NULL || caps->default_database == NULL)
            code = error_set(answer->error, CHXA_E_CLICKHOUSE_UNKNOWN,
                             "ClickHouse did not report its version");
    }
    if (code) {
        probe_end(probe, code, answer->error);
        return;
    }
    /* Without system.disks (18.16), the only disk's root is the path before data/<database>/. */
    ch_select(
        probe->client, CH_ROWS("tn"), disks_answered, probe,
        caps->has_disks
            ? "SELECT extract(path, '^(/|/.*[^/])/*$') AS root, max(if(name = 'default', 2, "
              "name IN (SELECT arrayJoin(disks) FROM system.storage_policies))) AS precedence "
              "FROM system.disks WHERE lower(toString(type)) = 'local' AND root != '' "
              "GROUP BY root ORDER BY precedence DESC, root"
            : "SELECT DISTINCT extract(data_path, '^(/.*[^/])/+data/') AS root, 1 "
              "FROM system.databases WHERE root != '' ORDER BY root");
}

static void overridden(void *arg, int code, struct error *error)
{
    struct caps_probe *probe = arg;
    if (code) {
        probe_end(probe, code, error);
        return;
    }
    char *sql = caps_sql();
    ch_select(probe->client, CH_ROWS("tt"), caps_answered, probe, "%s", sql);
    free(sql);
}

void ch_caps_probe(struct ch_client *client, ch_caps_cb *done, void *arg)
{
    struct caps_probe *probe = mem_alloc(sizeof *probe);
    *probe = (struct caps_probe){.client = client, .done = done, .arg = arg};
    ch_overrides_find(client, overridden, probe);
}
