/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a body goes through its scratch table's funnel (scratch/funnel.h), and makes that
 * for the first large one. Any doubt means "no", which only costs time.
 *
 * The funnel's view obeys the settings for SELECTs. It lifts their limits (caps->funnel_params), and
 * a write with one of the settings below goes without it. The tests' sweep finds both kinds. In case
 * it has missed one, the rows that were parsed are compared with those that have arrived.
 */
#include "op/write/write_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/write/write_state.h"
#include "proto/text.h"
#include "scratch/funnel.h"
#include "sql/batch/view_rows.h"
#include "sql/setting.h"

#include <stdlib.h>
#include <string.h>

/* None of these has types in its header, which ClickHouse would compare with the funnel's. */
static const char row_formats[] =
    "RowBinary RowBinaryWithNames RowBinaryWithDefaults TSV TabSeparated TSVWithNames "
    "TabSeparatedWithNames TSVRaw TabSeparatedRaw CSV CSVWithNames JSONEachRow JSONLines NDJSON "
    "JSONCompactEachRow JSONCompactEachRowWithNames";
/* These are converted by columns anyway. */
static const char column_formats[] = "Native Parquet Arrow ArrowStream ORC";

/* Each setting with its only harmless value. */
static const struct ch_param settings[] = {
    /* The view would leave out rows, change their order, or fail. */
    {"limit", "0"},
    {"offset", "0"},
    {"additional_result_filter", ""},
    {"inject_random_order_for_select_without_order_by", "0"},
    {"query_plan_max_optimizations_to_apply", "10000"},
    {"max_temporary_columns", "0"},
    {"max_temporary_non_const_columns", "0"},
    /* The body would be parsed differently. The first two override the statement's FORMAT. */
    {"format", ""},
    {"input_format", ""},
    {"insert_allow_materialized_columns", "0"},
    {"input_format_csv_trim_whitespaces", "1"},
};
/* These limit what all SELECTs of an INSERT read together. */
static const char *const read_limits[] = {"max_rows_to_read", "max_bytes_to_read",
                                          "max_rows_to_read_leaf", "max_bytes_to_read_leaf"};
/* A block takes more memory while its strings are plain. One of RowBinary has a million rows,
 * however long they are. */
constexpr double MEMORY_BYTES_ENOUGH = 2e9;
constexpr double MEMORY_BYTES_FOR_BINARY = 4e9;
/* Such a body is far from min_insert_block_size_bytes, even as plain strings. */
constexpr uint64_t UNCUT_BODY_BYTES = 16 << 20;

/* ---- where blocks end ---- */

static bool may_be_cut(const struct coord_write *write)
{
    return write->body_bytes_told == 0 || write->body_bytes_told > UNCUT_BODY_BYTES;
}

/* 25.8 collects blocks before the Null table, and again behind the view, so they may get twice as
 * large as directly. Newer servers only collect before it. */
static bool collects_twice(const struct coord_write *write)
{
    return ch_version_compare(write->op.coord->caps.version, "25.9") < 0;
}

/* Lets only the view collect blocks. It then measures the real types, as a direct INSERT does. */
static void collect_once(struct coord_write *write, const struct caller_profile *profile)
{
    static const struct ch_param defaults[] = {{"min_insert_block_size_rows", "1048449"},
                                               {"min_insert_block_size_bytes", "268402944"}};
    for (size_t i = 0; collects_twice(write) && i < sizeof defaults / sizeof *defaults; i++) {
        const char *name = defaults[i].name;
        const char *own = ch_params_find(profile->of_account.items, profile->of_account.n, name);
        char *of_views = mem_printf("%s_for_materialized_views", name);
        ch_params_add(&write->funnel.params, name, "0");
        ch_params_add(&write->funnel.params, of_views, own ? own : defaults[i].value);
        free(of_views);
    }
}

/* True if a retry is known by its parts, and they might end at other rows than without the funnel.
 * The first try may have gone the other way. The view's blocks also have the omitted columns. */
static bool may_hide_retry(const struct coord_write *write, size_t n_listed)
{
    bool omits = n_listed && n_listed < write->graph->tables[0].n_columns;
    return write->repeat.scope != DEDUP_NOWHERE && write->repeat.token == nullptr &&
           may_be_cut(write) && (omits || !collects_twice(write));
}

/* ---- obstacles: each function returns one for the caller to free, or NULL ---- */

/* False if the INSERT surely reads nothing but its body. */
static bool may_select(const struct view_graph *graph)
{
    const struct ch_table *table = &graph->tables[0];
    const char *texts[] = {table->schema, table->column_list, table->outbox_list};
    bool may = graph->n_views > 0;
    for (const char **text = texts; text < texts + sizeof texts / sizeof *texts; text++)
        may |= *text && (strstr(*text, "SELECT") || strstr(*text, " IN ") || strstr(*text, "dict"));
    return may;
}

static const char *value_of(const struct coord_write *write, const struct caller_profile *profile,
                            const char *name, const char *otherwise)
{
    const struct write_insert insert = insert_of(write);
    const char *value = write_setting(&insert, nullptr, name);
    if (value == nullptr)
        value = ch_params_find(profile->of_account.items, profile->of_account.n, name);
    return value ? setting_normal(value) : otherwise;
}

static char *check_settings(const struct coord_write *write, const struct caller_profile *profile)
{
    const char *found = nullptr;
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (strcmp(value_of(write, profile, settings[i].name, settings[i].value),
                   settings[i].value) != 0)
            found = settings[i].name;
    for (size_t i = 0; i < sizeof read_limits / sizeof *read_limits; i++)
        if (!setting_is_off(value_of(write, profile, read_limits[i], "0")) &&
            may_select(write->graph))
            found = read_limits[i];
    if (found)
        return mem_printf("the setting %s would act differently", found);
    const char *memory = value_of(write, profile, "max_memory_usage", "0");
    double enough = may_be_cut(write) && chxa_has_prefix(write->head.format, "RowBinary")
                        ? MEMORY_BYTES_FOR_BINARY
                        : MEMORY_BYTES_ENOUGH;
    if (!setting_is_off(memory) && strtod(memory, nullptr) < enough)
        return mem_printf("the setting max_memory_usage is below %.0f", enough);
    return nullptr;
}

/* True if the funnel has each column of the statement. */
static bool lists_ordinary_columns(const struct coord_write *write, size_t *ret_n)
{
    const struct ch_table *table = &write->graph->tables[0];
    const struct inbox_columns ordinary = {.names = table->columns, .n = table->n_columns};
    char **named;
    size_t n;
    bool does = insert_head_columns(write->query, strlen(write->query), &write->head, &named, &n);
    for (size_t i = 0; does && i < n; i++)
        does = inbox_columns_have(&ordinary, named[i]);
    mem_free_texts(named, n);
    *ret_n = n;
    return does;
}

/* A block may end at another row, once it has reached min_insert_block_size_bytes. The parser's
 * blocks stay the same, so the table may have a JSON column. */
static bool ignores_blocks(const struct view_graph *graph)
{
    structure_foreach (graph->tables[0].structure, column)
        if (view_rows_sees_block(column->rule))
            return false;
    return batch_rules_ignore_blocks(graph, 1);
}

static char *check_statement(const struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    if (ch_version_compare(coord->caps.version, "25.8") < 0)
        return mem_strdup("ClickHouse is older than 25.8");
    if (coord->writes->distrusts_funnels)
        return mem_strdup("the faster way has miscounted rows since chxad started: see its log");
    if (!chxa_has_word(row_formats, write->head.format, strncmp))
        return mem_printf("its format is %.100s", write->head.format);
    if (!coord_write_needs_body(write))
        return mem_strdup("its statement has rows");
    size_t n_listed;
    if (!lists_ordinary_columns(write, &n_listed))
        return mem_strdup("its list of columns has more than the names of ordinary columns");
    /* The id of a view's block is made from the view's name. */
    if (write->scratch->keeps_ids)
        return mem_strdup("chxad needs its deduplication ids to recognize a retry");
    if (may_hide_retry(write, n_listed))
        return mem_strdup("chxad needs the parts of a direct INSERT to recognize a retry");
    if (write->reads_id)
        return mem_strdup("a default or a view reads the query id");
    if (!ignores_blocks(write->graph))
        return mem_strdup("a view or a default depends on where the blocks of an INSERT end");
    return mem_strdup(write->scratch->funnel.is_refused
                          ? "ClickHouse has refused chxad's table for plain strings: see its log"
                          : funnel_obstacle(&write->graph->tables[0]));
}

/* TSV and CSV take their second row for a header if it names types, and compare them with ours.
 * A setting may skip lines before it. */
static char *check_body(const char *format, const struct buf *body)
{
    if (!chxa_has_word("TSV TabSeparated TSVRaw TabSeparatedRaw CSV", format, strncmp))
        return nullptr;
    size_t len = 0, n_rows = 0;
    for (bool is_quoted = false; len < body->len && n_rows < 2; len++) {
        is_quoted ^= *format == 'C' && body->data[len] == '"';
        n_rows += !is_quoted && body->data[len] == '\n';
    }
    if (n_rows < 2 || memmem(body->data, len, "String", strlen("String")) ||
        memmem(body->data, body->len, "LowCardinality(", strlen("LowCardinality(")))
        return mem_strdup("its first rows may be a header with types");
    return nullptr;
}

/* ---- the decision ---- */

bool write_funnel_may_gain(const struct coord_write *write, const struct view_graph *graph)
{
    return write->verb == HEAD_INSERT && write->head.source == INSERT_FORMAT &&
           !write->head.reads && !write->inbox && write->share.hop == 0 &&
           (write->body_bytes_told == 0 || write->body_bytes_told > SMALL_BODY_BYTES) &&
           !chxa_has_word(column_formats, write->head.format, strncmp) &&
           strstr(graph->tables[0].schema, "LowCardinality(");
}

/* Goes on to `state`, unless there is an obstacle, which it takes. */
static void advance(struct write_funnel *funnel, char *obstacle, enum funnel_state state)
{
    funnel->state = obstacle ? FUNNEL_BYPASSED : state;
    funnel->obstacle = write_printable(obstacle);
}

static void take_profile(struct coord_write *write, const struct caller_profile *profile)
{
    advance(&write->funnel, check_settings(write, profile), FUNNEL_AWAITED);
    collect_once(write, profile);
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct coord_write *write = arg;
    error_clear(error);
    if (code)
        advance(&write->funnel, mem_strdup("chxad could not read the settings"), FUNNEL_BYPASSED);
    else
        take_profile(write, profile);
    op_retry(&write->op, nullptr, 0);
}

/* A transient error fails the write, because its retry should get the same parts as its first try. */
static void statement_answered(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct funnel *funnel = &write->scratch->funnel;
    if (answer->code == 0) {
        funnel->n_statements++;
    } else if (answer->code == CHXA_E_CLICKHOUSE_REJECTED && !ch_refusal_passes(answer->ch_code)) {
        log_warn("cannot parse LowCardinality columns as plain strings, so writes are slower",
                 "table=\"%s.%s\" error=\"%s\"", write->graph->tables[0].database,
                 write->graph->tables[0].table, error_message(answer->error));
        funnel->is_refused = true;
        advance(&write->funnel, check_statement(write), FUNNEL_BYPASSED);
    } else {
        write->retire = true;
        op_fail(&write->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
        return;
    }
    op_retry(&write->op, nullptr, 0);
}

static void send_statement(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    const struct ch_table *table = &write->graph->tables[0];
    struct funnel *funnel = &write->scratch->funnel;
    struct buf sql = {};
    struct ch_params params = {};
    if (funnel->table == nullptr) {
        char *name = scratch_pool_name(coord->pool);
        funnel_name(funnel, name);
        free(name);
    }
    funnel_put_statement(table, &coord->caps, write->scratch, funnel->n_statements, &sql);
    ch_params_append(&params, &coord->caps.create_params);
    ch_params_append(&params, &coord->caps.funnel_params);
    ch_params_append(&params, &write->funnel.params); /* the account may not be free to set them */
    ch_params_add(&params, "database", table->database);
    free(write->query_id);
    write->query_id = coord_query_id(coord, write->op.xid, "funnel");
    const struct ch_statement statement = {.sql = buf_str(&sql),
                                           .query_id = write->query_id,
                                           .params = params.items,
                                           .n_params = params.n};
    ch_query(coord->client, &statement, statement_answered, write);
    ch_params_clear(&params);
    buf_clear(&sql);
}

bool write_funnel_decide(struct coord_write *write)
{
    struct write_funnel *funnel = &write->funnel;
    if (funnel->state == FUNNEL_UNSEEN && write_funnel_may_gain(write, write->graph))
        advance(funnel, check_statement(write), FUNNEL_COLLECTS);
    if (funnel->state == FUNNEL_COLLECTS) {
        if (!write_collect(write))
            return false;
        bool is_large = write->kept_is_full || write->kept.len > SMALL_BODY_BYTES;
        advance(funnel, is_large ? check_body(write->head.format, &write->kept) : nullptr,
                is_large ? FUNNEL_COLLECTS : FUNNEL_BYPASSED);
    }
    if (funnel->state == FUNNEL_COLLECTS) {
        /* Any caller's profile has the account's, and this one is likely to be cached. */
        const struct caller_profile_key key = {.caller = write->caller};
        const struct caller_profile *profile =
            caller_profile_get(write->op.coord->profiles, &key, profile_told, write);
        if (profile == nullptr)
            return false;
        take_profile(write, profile);
    }
    if (funnel->state != FUNNEL_AWAITED)
        return true;
    if (write->scratch->funnel.n_statements < FUNNEL_STATEMENTS) {
        send_statement(write);
        return false;
    }
    funnel->state = FUNNEL_TAKEN;
    metrics_count(METRIC_plain_string_writes_total, 1, nullptr, nullptr);
    return true;
}

/* ---- the count ---- */

int write_funnel_count(struct coord_write *write, const uint64_t *rows, struct error *error)
{
    struct write_funnel *funnel = &write->funnel;
    if (funnel->state != FUNNEL_TAKEN || write->rows_written == WRITE_COUNT_UNKNOWN)
        return 0;
    /* Parts do not show what an engine has combined. But each row is read twice and written twice. */
    if ((may_select(write->graph) || funnel->rows_read == write->rows_written) &&
        write_count_leave_out_funnel(write->graph, rows, &write->rows_written))
        return 0;
    funnel->state = FUNNEL_MISCOUNTED;
    return error_set(error, CHXA_E_IO_FAILED,
                     "the scratch table has not got as many rows as ClickHouse has parsed; none of "
                     "the rows were kept: try again. Until it restarts, chxad parses "
                     "LowCardinality columns the slower way");
}
