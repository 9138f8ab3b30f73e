/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_overrides.h. A fixed list comes first, because the profile also affects the query that
 * reads it. That query then finds the rest by their names, which covers future servers too.
 */
#include "ch/ch_overrides.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/no_effect.h"

#include <stdlib.h>
#include <string.h>

static const struct ch_param fixed[] = {
    /* These could drop rows without an error. */
    {"read_overflow_mode", "throw"},
    {"read_overflow_mode_leaf", "throw"},
    {"timeout_overflow_mode", "throw"},
    {"timeout_overflow_mode_leaf", "throw"},
    {"result_overflow_mode", "throw"},
    {"group_by_overflow_mode", "throw"},
    {"sort_overflow_mode", "throw"},
    {"distinct_overflow_mode", "throw"},
    {"set_overflow_mode", "throw"},
    {"join_overflow_mode", "throw"},
    {"transfer_overflow_mode", "throw"},
    {"limit", "0"},
    {"offset", "0"},
    {"additional_result_filter", ""},
    /* An answer must be fresh, and in the expected form. */
    {"use_query_cache", "0"},
    {"extremes", "0"},
    {"empty_result_for_aggregation_by_empty_set", "0"},
    {"aggregate_functions_null_for_empty", "0"},
    {"prefer_column_name_to_alias", "0"},
    {"output_format_tsv_crlf_end_of_line", "0"},
    /* The last N_OPTIONAL. If a constraint keeps one of these, a statement fails visibly, or
     * takes longer. */
    {"dialect", "clickhouse"},
    {"implicit_transaction", "0"},
    {"force_primary_key", "0"},
    {"force_index_by_date", "0"},
    {"max_rows_to_read", "0"},
    {"max_bytes_to_read", "0"},
    {"max_columns_to_read", "0"},
    {"max_result_rows", "0"},
    {"max_result_bytes", "0"},
    {"show_table_uuid_in_table_create_query_if_not_nil", "0"},
    {"output_format_parallel_formatting", "0"},
    {CH_READ_RETRIES, CH_READ_RETRIES_MAX}, /* only for reads */
    {CH_LOG_QUERIES, "0"},                  /* only for routine statements */
};

#define N_FIXED    (sizeof fixed / sizeof fixed[0])
#define N_OPTIONAL 13u

/* Overridden whatever their value, because the profile may change while the node runs. */
#define ALWAYS                                                                                     \
    "_overflow_mode|^max_(rows|bytes)_to_read_leaf$|^final$|^additional_table_filters$|"           \
    "^force_optimize_projection|^output_format_native_|"                                           \
    "^query_plan_(enable_optimizations|filter_push_down)$|"                                        \
    "^input_format_(connection_handling|max_block_wait_ms)$"
/* Overridden if the profile sets them: there are too many to send them all with each statement. */
#define IF_SET                                                                                     \
    "^output_format_|_output_format$|^query_plan_|parallel_re(plicas|ading)|^ignore_drop_|"        \
    "^(filter|order|sort|default_format)$|^inject_random_order_|^rewrite_in_to_join$|"             \
    "^max_((rows|bytes)_(to|in)_|result_|.*_columns$|partitions_to_read$)|"                        \
    "^parts_to_(delay|throw)_insert$|^force_(primary_key_reverse_order|aggregation_in_order)$|"    \
    "^reader_executor_"

/* A DateTime column without a zone keeps the one in which its table was created or loaded, and a
 * copy must have the same. A system table shows in which zone this server loads its tables, but
 * not on 24.8, whose system tables ignore the default profile. */
#define ZONE_SQL                                                                                   \
    "SELECT 'session_timezone', timezoneOf(any(time)) AS zone "                                    \
    "FROM (SELECT metadata_modification_time AS time FROM system.tables "                          \
    "WHERE database = 'system' LIMIT 0) "                                                          \
    "HAVING zone != timezone() AND "                                                               \
    "arrayMap(n -> toUInt32OrZero(n), splitByChar('.', version())) >= [25, 8]"
#define DEFAULTS_SQL                                                                               \
    "SELECT name, default FROM system.settings WHERE match(name, '" ALWAYS "') OR "                \
    "value != default AND match(name, '" IF_SET "') UNION ALL " ZONE_SQL

struct search {
    struct ch_client *client;
    struct ch_params params;
    ch_profile_cb *done;
    void *arg;
};

static void search_end(struct search *search, int code, struct error *error)
{
    search->done(search->arg, code, error);
    ch_params_clear(&search->params);
    free(search);
}

/* True if the override also applies to a client's INSERT. That INSERT gets its caller's value of
 * every other setting. */
static bool is_shared(const char *name)
{
    return no_effect(NO_EFFECT_SETTING, name) || no_effect(NO_EFFECT_PROFILE, name);
}

static void give_to_client(const struct search *search)
{
    struct ch_param *sorted = mem_array(search->params.n, sizeof *sorted);
    bool limits_retries = ch_params_find(search->params.items, search->params.n, CH_READ_RETRIES);
    bool hushes = ch_params_find(search->params.items, search->params.n, CH_LOG_QUERIES);
    size_t n = search->params.n - limits_retries - hushes, n_shared = 0, first_other = n;
    for (size_t i = 0; i < search->params.n; i++) {
        const struct ch_param *param = &search->params.items[i];
        if (strcmp(param->name, CH_READ_RETRIES) != 0 && strcmp(param->name, CH_LOG_QUERIES) != 0)
            sorted[is_shared(param->name) ? n_shared++ : --first_other] = *param;
    }
    ch_client_override(search->client, sorted, n, n_shared);
    ch_client_limit_retries(search->client, limits_retries);
    ch_client_hush(search->client, hushes);
    free(sorted);
}

static void all_tried(void *arg, int code, struct error *error)
{
    if (code == 0)
        give_to_client(arg);
    search_end(arg, code, error);
}

static void defaults_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    /* An old server does not list its defaults. */
    if (answer->ch_code == CH_UNKNOWN_IDENTIFIER || answer->ch_code == CH_UNKNOWN_FUNCTION) {
        error_clear(answer->error);
        search_end(search, 0, answer->error);
        return;
    }
    if (answer->code) {
        search_end(search, answer->code, answer->error);
        return;
    }
    for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
        const char *name = ch_text(answer->rows, i, 0);
        if (!ch_params_find(search->params.items, search->params.n, name))
            ch_params_add(&search->params, name, ch_text(answer->rows, i, 1));
    }
    ch_profile_try(search->client, &search->params, 0, all_tried, search);
}

static void fixed_tried(void *arg, int code, struct error *error)
{
    struct search *search = arg;
    if (code) {
        search_end(search, code, error);
        return;
    }
    give_to_client(search);
    ch_select(search->client, CH_ROWS("tt"), defaults_listed, search, DEFAULTS_SQL);
}

void ch_overrides_find(struct ch_client *client, ch_profile_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.client = client, .done = done, .arg = arg};
    ch_params_add_all(&search->params, fixed, N_FIXED);
    ch_client_override(client, NULL, 0, 0); /* from an earlier probe, maybe of another version */
    ch_client_limit_retries(client, false);
    ch_client_hush(client, false);
    ch_profile_try(client, &search->params, N_FIXED - N_OPTIONAL, fixed_tried, search);
}
