/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets ClickHouse parse a large body into plain strings, and convert whole blocks to LowCardinality:
 *
 *   INSERT INTO scratch SELECT * FROM input('the columns, without LowCardinality') FORMAT X
 *
 * That halves the cost of the INSERT, because a row format makes a temporary column for each
 * LowCardinality value. But input() knows no defaults, obeys the settings for SELECTs, and checks its
 * types as a CREATE does. So each list here names what is known to give the same rows, and any other
 * write keeps its statement.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "base/metrics.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

/* None of these has types in its header. */
static const char formats[] = "RowBinary TSV TabSeparated TSVWithNames TabSeparatedWithNames CSV "
                              "CSVWithNames JSONEachRow JSONLines NDJSON JSONCompactEachRow";
static const char types[] = "UInt8 UInt16 UInt32 UInt64 UInt128 UInt256 Int8 Int16 Int32 Int64 "
                            "Int128 Int256 Float32 Float64 Decimal Bool Date Date32 DateTime "
                            "DateTime64 String FixedString UUID IPv4 IPv6 Enum8 Enum16 Nullable "
                            "Array Map";
/* Patterns, besides the settings that no staged INSERT gets. */
/* clang-format off */
static const char *const settings[] = {
    "log_*", "http_*", "*_timeout", "*_timeout_ms", "priority", "workload", "load_balancing",
    "max_threads", "max_insert_threads", "max_execution_time", "max_partitions_per_insert_block",
    "max_*_size_to_drop", "insert_quorum*", "distributed_foreground_insert",
    "insert_distributed_sync", "mutations_sync", "materialize_statistics_on_insert",
    "allow_introspection_functions", "allow_parallel_distinct", "implicit_select",
    "storage_file_read_method", "database", "default_format", "output_format*",
    "date_time_input_format", "date_time_overflow_behavior", "format_csv_delimiter",
    "input_format_?sv_detect_header", "input_format_defaults_for_omitted_fields",
    "input_format_null_as_default", "input_format_skip_unknown_fields",
    "input_format_with_names_use_header"};
/* clang-format on */

/* Beyond this, input() needs allow_suspicious_fixed_string_types. */
#define FIXED_STRING_BYTES_MAX 256
/* Well below the default of max_query_size. */
#define COLUMNS_BYTES_MAX 65536u
/* A block takes more memory while its strings are plain. */
#define MEMORY_BYTES_ENOUGH 4e9

static bool is_harmless(const char *name, const char *value)
{
    if (strcmp(name, "max_memory_usage") == 0)
        return strcmp(value, "0") == 0 || strtod(value, NULL) >= MEMORY_BYTES_ENOUGH;
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (fnmatch(settings[i], name, 0) == 0)
            return true;
    return insert_setting_refused(name);
}

static bool are_harmless(const struct ch_params *params)
{
    for (size_t i = 0; i < params->n; i++)
        if (!is_harmless(params->items[i].name, params->items[i].value))
            return false;
    return true;
}

/* Appends the type without LowCardinality. False: it is not known to be parsed alike. */
static bool put_plain_type(struct buf *out, const char *type, bool *is_changed)
{
    struct insert_lexer lexer = {.text = type, .len = strlen(type)};
    size_t depth = 0, cut_depth = 0; /* of the brackets; cut_depth 0: outside a LowCardinality */
    bool is_known = true;
    while (is_known) {
        if (token_take_word(&lexer, "LOWCARDINALITY") && token_take_char(&lexer, '(')) {
            cut_depth = ++depth;
            *is_changed = true;
        }
        const struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_END;
        char *text = mem_strndup(type + token.begin, token.end - token.begin);
        if (token.kind == TOKEN_WORD)
            is_known =
                chxa_has_word(cut_depth ? "String FixedString Nullable" : types, text, strncmp);
        if (strcmp(text, "FixedString") == 0)
            is_known = strtol(type + token.end + 1, NULL, 10) <= FIXED_STRING_BYTES_MAX;
        depth += *text == '(';
        if (*text == ')' && depth-- == cut_depth)
            cut_depth = 0;
        else
            buf_puts(out, text);
        free(text);
    }
    return false;
}

/* True if a row that lacks this column gets the type's zero, as it does from input(). */
static bool defaults_to_zero(const char *type, const char *rule)
{
    if (strcmp(rule, "DEFAULT ''") == 0)
        return chxa_has_word("String LowCardinality(String)", type, strncmp);
    if (strcmp(rule, "DEFAULT 0") == 0)
        return chxa_has_prefix(type + (*type == 'U'), "Int") || chxa_has_prefix(type, "Float");
    return *rule == '\0' || chxa_has_prefix(rule, "TTL ");
}

/* Returns the argument of input(), for the caller to free. NULL: it would gain nothing, or differ. */
static char *plain_columns(const struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    char **named;
    size_t n_named;
    if (!insert_head_columns(write->query, strlen(write->query), &write->head, &named, &n_named))
        return NULL;
    bool *was_named = mem_array(table->structure->n_columns, sizeof *was_named);
    bool has_every_value = strcmp(write->head.format, "RowBinary") == 0;
    bool is_same = true, is_changed = false;
    struct buf list = {0};
    for (size_t i = 0; is_same && i < (named ? n_named : table->n_columns); i++) {
        const char *name = (named ? named : table->columns)[i];
        const struct table_column *column = structure_find(table->structure, name);
        sql_put(&list, "%s%i ", i ? ", " : "", name);
        /* A dot may mean Nested. A backslash may stand for bytes that are not UTF-8. */
        is_same = column && !was_named[column - table->structure->columns] && !strchr(name, '.') &&
                  !strstr(column->type, "\\x") &&
                  (defaults_to_zero(column->type, column->rule) ||
                   (has_every_value && chxa_has_prefix(column->rule, "DEFAULT "))) &&
                  put_plain_type(&list, column->type, &is_changed);
        if (is_same)
            was_named[column - table->structure->columns] = true;
    }
    free(was_named);
    mem_free_texts(named, n_named);
    if (!is_same || !is_changed || list.len > COLUMNS_BYTES_MAX)
        buf_clear(&list);
    return list.len ? buf_take(&list) : NULL;
}

/* True if all that is known before the body allows it. */
static bool may_gain(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    bool may = write->op.coord->caps.may_read_input && write->verb == HEAD_INSERT &&
               head->source == INSERT_FORMAT && !head->reads && !write->inbox && !write->batches &&
               (write->body_bytes_told == 0 || write->body_bytes_told > SMALL_BODY_BYTES) &&
               chxa_has_word(formats, head->format, strncmp) && coord_write_needs_body(write) &&
               strstr(write->graph->tables[0].schema, "LowCardinality(") &&
               are_harmless(&write->settings);
    /* needs_order in write_body.c must have the last word on the threads. */
    may = may && write_settings_may_order(&write->op.coord->caps) &&
          !insert_head_setting(head, INSERT_THREADS);
    for (size_t i = 0; may && i < head->n_settings; i++)
        may = is_harmless(head->settings[i].name, head->settings[i].value);
    /* A block may end at another row, once it has reached min_insert_block_size_bytes. */
    return may && batch_rules_ignore_blocks(write->graph);
}

/* TSV and CSV take their second row for a header if it names types, and compare them with ours. */
static bool may_name_types(const char *format, const struct buf *body)
{
    if (!chxa_has_word("TSV TabSeparated CSV", format, strncmp))
        return false;
    size_t len = 0, n_rows = 0;
    for (bool is_quoted = false; len < body->len && n_rows < 2; len++) {
        is_quoted ^= *format == 'C' && body->data[len] == '"';
        n_rows += !is_quoted && body->data[len] == '\n';
    }
    return n_rows < 2 || memmem(body->data, len, "String", strlen("String"));
}

static void decide(struct coord_write *write, bool is_taken)
{
    write->input.state = INPUT_DECIDED;
    if (is_taken) {
        metrics_count(METRIC_plain_string_writes_total, 1, NULL, NULL);
    } else {
        free(write->input.columns);
        write->input.columns = NULL;
    }
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct coord_write *write = arg;
    error_clear(error);
    decide(write, code == 0 && are_harmless(&profile->of_account));
    op_retry(&write->op, NULL, 0);
}

bool write_input_decide(struct coord_write *write)
{
    struct write_input *input = &write->input;
    if (input->state == INPUT_UNSEEN) {
        input->columns = may_gain(write) ? plain_columns(write) : NULL;
        input->state = input->columns ? INPUT_COLLECTS : INPUT_DECIDED;
    }
    if (input->state == INPUT_DECIDED)
        return true;
    if (!write_collect(write))
        return false;
    if ((!write->kept_is_full && write->kept.len <= SMALL_BODY_BYTES) ||
        may_name_types(write->head.format, &write->kept)) {
        decide(write, false);
        return true;
    }
    /* Any caller's profile has the account's, and this one is likely to be cached. */
    const struct caller_profile_key key = {.caller = write->caller};
    const struct caller_profile *profile =
        caller_profile_get(write->op.coord->profiles, &key, profile_told, write);
    if (profile)
        decide(write, are_harmless(&profile->of_account));
    return profile != NULL;
}

void write_input_rewrite(const struct coord_write *write, struct buf *sql)
{
    const struct insert_head *head = &write->head;
    insert_head_rewrite(write->query, head->source_begin, head, write->scratch->database,
                        write->scratch->name, sql);
    sql_put(sql, " SELECT * FROM input(%q) ", write->input.columns);
    buf_append(sql, write->query + head->source_begin, head->end - head->source_begin);
}
