/* SPDX-License-Identifier: Apache-2.0
 *
 * GET /v1/target: what a client must know to check its rows before it writes them.
 *
 * The node asks ClickHouse with its own account. Then it puts in the settings of the caller's profile.
 * The caller needs the right to run the INSERT. Roles and the database are read as for a write.
 */
#include "api/api_private.h"

#include "api/target_route.h"
#include "api/write_params.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/write/write_settings.h"
#include "proto/member.h"
#include "sql/insert_head.h"
#include "tables/hidden/table_hidden.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

struct inquiry {
    struct api_call *call;
    const char *query;
    struct insert_head head;
    const char *current; /* the request's database, or NULL */
    char *database;      /* the head's, or the current one */
    json_t *answer;
    struct error missing; /* why the table was not found */
};

static void inquiry_end(struct inquiry *inquiry, int code, const char *message)
{
    if (code)
        api_answer_error(inquiry->call, code, "%s", message);
    else
        api_answer_json(inquiry->call, 200, json_incref(inquiry->answer));
    json_decref(inquiry->answer);
    insert_head_clear(&inquiry->head);
    error_clear(&inquiry->missing);
    free(inquiry->database);
    free(inquiry);
}

static void window_came(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct inquiry *inquiry = arg;
    if (code == 0)
        json_object_set_new(inquiry->answer, "may_deduplicate",
                            json_boolean(window->blocks || table_window_passes_on(window)));
    inquiry_end(inquiry, code, code ? error_message(error) : NULL);
}

static void route_added(void *arg, int code, struct error *error)
{
    struct inquiry *inquiry = arg;
    const struct api *api = inquiry->call->api;
    if (code == 0 && http_request_param(inquiry->call->request, "deduplication"))
        table_window_load(api->clickhouse, coord_caps(api->coord), inquiry->database,
                          inquiry->head.table, nullptr, 0, window_came, inquiry);
    else
        inquiry_end(inquiry, code, code ? error_message(error) : NULL);
}

static void missing_explained(void *arg)
{
    struct inquiry *inquiry = arg;
    inquiry_end(inquiry, inquiry->missing.code, error_message(&inquiry->missing));
}

static void columns_came(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    const json_t *rows = answer->rows, *row;
    if (answer->code) {
        inquiry_end(inquiry, answer->code, error_message(answer->error));
        return;
    }
    json_t *columns = json_array();
    size_t i;
    json_array_foreach (rows, i, row)
        json_array_append_new(columns,
                              json_pack("{s:s, s:s, s:s, s:s}", "name", member_at(row, 0), "type",
                                        member_at(row, 1), "default_kind", member_at(row, 2),
                                        "default_expression", member_at(row, 3)));
    json_object_set_new(inquiry->answer, "read_only",
                        json_boolean(strcmp(member_at(json_array_get(rows, 0), 4), "1") == 0));
    json_object_set_new(inquiry->answer, "columns", columns);
    const struct api *api = inquiry->call->api;
    if (json_array_size(columns)) {
        target_route_add(api->clickhouse, inquiry->database, inquiry->head.table, inquiry->answer,
                         route_added, inquiry);
        return;
    }
    error_set(&inquiry->missing, CHXA_E_TARGET_NOT_FOUND, "table %s.%s does not exist",
              inquiry->database, inquiry->head.table);
    table_explain_missing(api->clickhouse, inquiry->database, inquiry->head.table,
                          &inquiry->missing, missing_explained, inquiry);
}

/* Puts the caller's own settings into the answer, and asks for the table's columns. profile: NULL
 * if it is the node's own. */
static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct inquiry *inquiry = arg;
    if (code) {
        inquiry_end(inquiry, code, error_message(error));
        return;
    }
    json_t *settings = json_object_get(inquiry->answer, "settings");
    for (size_t i = 0; profile && i < profile->differences.n; i++) {
        const struct ch_param *setting = &profile->differences.items[i];
        if (json_object_get(settings, setting->name))
            json_object_set_new(settings, setting->name, json_string(setting->value));
    }
    ch_select_tables(
        inquiry->call->api->clickhouse, CH_JSON_ROWS("ttttt"), columns_came, inquiry,
        "SELECT name, type, default_kind, default_expression, toString((SELECT count() FROM"
        " system.replicas WHERE database = %q AND table = %q AND is_readonly))"
        " FROM system.columns WHERE database = %q AND table = %q",
        inquiry->database, inquiry->head.table, inquiry->database, inquiry->head.table);
}

static void access_told(void *arg, int code, struct error *error)
{
    struct inquiry *inquiry = arg;
    const struct api_call *call = inquiry->call;
    const struct write_insert insert = {.head = &inquiry->head};
    const struct caller_profile *profile;
    struct caller_profile_key key;
    if (code || !write_settings_key(&insert, call->caller, &key))
        profile_told(inquiry, code, error, NULL);
    else if ((profile = caller_profile_get(coord_profiles(call->api->coord), &key, profile_told,
                                           inquiry)))
        profile_told(inquiry, 0, NULL, profile);
}

static void settings_came(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    const struct insert_head *head = &inquiry->head;
    const json_t *rows = answer->rows, *row;
    if (answer->code) {
        inquiry_end(inquiry, answer->code, error_message(answer->error));
        return;
    }
    json_t *settings = json_object();
    size_t i;
    json_array_foreach (rows, i, row)
        json_object_set_new(settings, member_at(row, 0), json_string(member_at(row, 1)));
    json_object_set_new(inquiry->answer, "settings", settings);
    row = json_array_get(rows, 0);
    json_object_set_new(inquiry->answer, "clickhouse", json_string(member_at(row, 2)));
    json_object_set_new(inquiry->answer, "timezone", json_string(member_at(row, 4)));
    const char *current = inquiry->current ? inquiry->current : inquiry->call->session.database;
    inquiry->database = mem_strdup(head->database ? head->database
                                   : current      ? current
                                                  : member_at(row, 3));

    char *clauses =
        mem_strndup(inquiry->query + head->target_end, head->source_begin - head->target_end);
    const struct access_insert insert = {
        .database = inquiry->database, .table = head->table, .clauses = clauses};
    struct access_caller *caller = inquiry->call->caller;
    if (http_request_param(inquiry->call->request, "right")
            ? access_delete(caller, insert.database, insert.table, access_told, inquiry)
            : access_insert(caller, &insert, access_told, inquiry))
        access_told(inquiry, 0, NULL);
    free(clauses);
}

static void session_known(void *arg, int code, struct error *error)
{
    if (code) {
        inquiry_end(arg, code, error_message(error));
        return;
    }
    struct inquiry *inquiry = arg;
    ch_select_tables(inquiry->call->api->clickhouse, CH_JSON_ROWS("ttttt"), settings_came, inquiry,
                     "SELECT name, value, version(), currentDatabase(), timezone()"
                     " FROM system.settings WHERE"
                     " match(name, '^(input_format_|format_csv_|format_tsv_|date_time_input_)')"
                     " OR name = 'max_partitions_per_insert_block'");
}

void api_target(struct api_call *call)
{
    const struct config *config = call->api->config;
    const char *query = http_request_param(call->request, "query");
    const char *right = http_request_param(call->request, "right");
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    struct error error = {0};
    *inquiry = (struct inquiry){.call = call, .query = query};
    if (query == NULL)
        error_set(&error, CHXA_E_INVALID_REQUEST, "the parameter query is missing");
    else if (right && strcmp(right, "delete") != 0)
        error_set(&error, CHXA_E_INVALID_REQUEST, "right may only be delete");
    else if (insert_head_parse(query, strlen(query), &inquiry->head, &error) == 0 &&
             (inquiry->head.reads || inquiry->head.source == INSERT_SELECT))
        error_set(&error, CHXA_E_INVALID_QUERY, "the INSERT must take its rows from a body");
    if (error.code) {
        inquiry_end(inquiry, error.code, error_message(&error));
        error_clear(&error);
        return;
    }
    inquiry->answer =
        json_pack("{s:{s:I, s:I, s:I}}", "limits", "writes_per_transaction_max",
                  (json_int_t)config->writes_per_transaction_max, "parts_per_partition_max",
                  (json_int_t)config->parts_per_partition_max, "body_bytes_max",
                  (json_int_t)config->body_bytes_max);
    inquiry->current = write_params_login(call);
    if (write_params_read_session(&inquiry->head, inquiry->current, call, session_known, inquiry))
        session_known(inquiry, 0, NULL);
}
