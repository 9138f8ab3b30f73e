/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks the node for the table's columns, ClickHouse's settings and the node's limits.
 */
#include "client/tool/ask.h"
#include "load.h"

#include <inttypes.h>
#include <stdlib.h>

#define STAMP_TRIES 3U
#define TARGET      "/v1/target"

static bool needs_table(const struct load *load)
{
    for (size_t i = 0; i < load->plan.n_files; i++)
        if (load->plan.files[i].format.family != LOAD_AS_IS)
            return true;
    return false;
}

static void take_answer(struct load *load, json_t *answer)
{
    struct load_table *table = &load->reading.table;
    const json_t *limits = json_object_get(answer, "limits"), *column;
    size_t i;
    table->is_old = strtoul(member_text(answer, "clickhouse"), NULL, 10) < 19;
    table->has_all_years = strverscmp(member_text(answer, "clickhouse"), "26.7") >= 0;
    table->mirrors_fractions = strverscmp(member_text(answer, "clickhouse"), "26.3") < 0;
    const char *zone = load_table_given(table, "session_timezone");
    table->zone = zone && *zone ? zone : json_string_value(json_object_get(answer, "timezone"));
    table->settings = json_object_get(answer, "settings");
    json_array_foreach (json_object_get(answer, "columns"), i, column)
        load_table_add(table, member_text(column, "name"), member_text(column, "type"),
                       member_text(column, "default_kind"),
                       member_text(column, "default_expression"));
    int64_t writes = member_number(limits, "writes_per_transaction_max");
    int64_t parts = member_number(limits, "parts_per_partition_max");
    load->writes_max = (uint64_t)(writes < parts ? writes : parts);
    load->body_bytes_max = (uint64_t)member_number(limits, "body_bytes_max");
}

/* Sends a GET to the transaction's owner, or to any node if the owner cannot answer. The first
 * write will then leave that owner. */
static int ask_node(struct load *load, const char *path, json_t **ret_answer,
                    struct chxa_error *error)
{
    /* Any node can answer for a finished transaction, even if its owner is gone. */
    const char *owner = strcmp(load->state, "Committed") == 0 ? NULL : load->owner_url;
    if (owner == NULL || ask_urls(load->tool).n == 1)
        return ask(load->tool, owner, "GET", path, NULL, ret_answer, error);
    struct tool quick = *load->tool;
    quick.client = ask_quick(load->tool);
    if (ask(&quick, owner, "GET", path, NULL, ret_answer, error) == TOOL_OK)
        return TOOL_OK;
    return ask(load->tool, NULL, "GET", path, NULL, ret_answer, error);
}

/* Asks about the table, in the database and with the role that the writes will use. */
static int ask_target(struct load *load, const char *route, json_t **ret_answer,
                      struct chxa_error *error)
{
    const struct load_query *query = &load->reading.query;
    const char *database = load_table_given(&load->reading.table, "database");
    const char *role = load_table_given(&load->reading.table, "role");
    const char *bare =
        ask_query_add(route, "query", load_query_make(query, &query->columns, "CSV"));
    const char *path = database ? ask_query_add(bare, "database", database) : bare;
    int rc = ask_node(load, role ? ask_query_add(path, "role", role) : path, ret_answer, error);
    /* The role may cover only the columns that the files have. Each write checks it anyway. */
    if (rc != TOOL_OK && role && error->code == CHXA_ERR_ACCESS_DENIED)
        return ask_node(load, path, ret_answer, error);
    return rc;
}

void load_target_stamp(struct load *load)
{
    if (load->plan.is_select || !needs_table(load))
        return;
    struct tool quick = *load->tool;
    struct load asking = *load;
    struct chxa_error error;
    json_t *answer = NULL;
    quick.client = ask_quick(load->tool);
    asking.tool = &quick;
    for (unsigned tries = 1; ask_target(&asking, TARGET, &answer, &error) != TOOL_OK; tries++)
        if (!error.retryable || tries == STAMP_TRIES)
            return;
    const json_t *column = NULL;
    uint64_t hash = LOAD_HASH_START;
    size_t i = 0;
    json_array_foreach (json_object_get(answer, "columns"), i, column) {
        hash = load_hash(hash, member_text(column, "name"));
        hash = load_hash(hash, member_text(column, "type"));
        hash = load_hash(hash, member_text(column, "default_expression"));
    }
    const char *database = load_table_given(&load->reading.table, "database");
    load->stamp = tool_keep_json(json_pack("{s:s, s:s*, s:s}", "table", load->reading.query.target,
                                           "database", database, "columns",
                                           tool_printf("%016" PRIx64, hash)));
}

/* A table would not recognize a stored file in a write that it shares with others. A load with a name
 * stores each file anyway. */
static int ask_whether_to_share(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    struct chxa_error error;
    json_t *answer;
    if (options->txn || options->sink || !load_resume_has_many_files(load))
        return TOOL_OK;
    if (ask_target(load, ask_query_add(TARGET, "deduplication", "1"), &answer, &error) != TOOL_OK)
        return ask_failed(load->tool, load->reading.query.target, &error);
    load->keeps_files_apart = json_is_true(json_object_get(answer, "may_deduplicate"));
    return TOOL_OK;
}

int load_target_ask(struct load *load)
{
    struct load_reading *reading = &load->reading;
    const struct load_query *query = &reading->query;
    if (!needs_table(load))
        return TOOL_OK;
    struct chxa_error error;
    json_t *answer;
    if (ask_target(load, TARGET, &answer, &error) != TOOL_OK) {
        if (error.code == CHXA_ERR_TARGET_NOT_FOUND && *load->past)
            return TOOL_OK; /* nothing is written, and the comparison says what differs */
        if (error.code != CHXA_ERR_TARGET_NOT_FOUND || !load->tool->options->dry_run)
            return ask_failed(load->tool, query->target, &error);
        tool_complain("the files are not checked: %s", error.message);
        return TOOL_OK;
    }
    reading->table.name = query->table;
    take_answer(load, answer);
    const char *unknown =
        query->columns.n
            ? load_table_restrict(&reading->table, query->columns.items, query->columns.n)
            : NULL;
    if (unknown) /* ClickHouse decides what the list means */
        reading->table.n_expected = 0;
    json_object_update(reading->table.given, query->format_settings);
    load_reading_settle(reading);
    return ask_whether_to_share(load);
}
