/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load --overwrite: the write that names the partitions, and the report on what they lose and get.
 *
 * That write has no rows, and comes first. So a refusal comes before any file is read, and a load that
 * is resumed is compared with it.
 */
#include "client/tool/ask.h"
#include "client/tool/table.h"
#include "client/tool/text.h"
#include "load.h"
#include "proto/text.h"

#include <stdlib.h>

/* ---- the write ---- */

static bool names_two_databases(const struct tool_list *settings)
{
    const char *earlier = NULL;
    for (size_t i = 0; i < settings->n; i++) {
        if (!chxa_has_prefix(settings->items[i], "database="))
            continue;
        if (earlier && strcmp(earlier, settings->items[i]) != 0)
            return true;
        earlier = settings->items[i];
    }
    return false;
}

const char *load_overwrite_check(const struct tool_options *options, const struct load_plan *plan)
{
    if (options->views_skip + options->views_apply + options->views_overwrite > 1)
        return "load: give one of --views-skip, --views-apply and --views-overwrite";
    if (options->views_overwrite && options->overwrite == NULL)
        return "load: --views-overwrite needs --overwrite";
    if (options->overwrite && load_query_target(plan->files[0].query) == NULL)
        return "load: --overwrite needs --table, or a query that begins with INSERT INTO and a "
               "table's name";
    if ((options->overwrite || options->delete_where) && names_two_databases(&options->setting))
        return "load: --setting database is given twice, with different values";
    return NULL;
}

static const char *views_of(const struct tool_options *options)
{
    if (options->views_overwrite)
        return "overwrite";
    if (options->views_skip)
        return "skip";
    return options->views_apply ? "apply" : NULL;
}

/* Gives the write only the settings that it needs to find the table that gets the rows, with the
 * same rights, and to pass its views. Other settings may change when a load is resumed. */
static int choose_settings(struct load *load, struct chxa_error *error)
{
    const struct tool_list *given = &load->tool->options->setting;
    struct tool_list chosen = {0};
    for (size_t i = 0; i < given->n; i++) {
        const char *setting = given->items[i];
        if (chxa_has_prefix(setting, "database=") || chxa_has_prefix(setting, "role=") ||
            chxa_has_prefix(setting, "committed_reads="))
            tool_list_add(&chosen, setting);
    }
    tool_list_add(&chosen, load_count_setting(load));
    return chxa_txn_set_settings(load->txn, chosen.items, chosen.n, error);
}

int load_overwrite_write(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    struct chxa_error error;
    if (options->overwrite == NULL)
        return TOOL_OK;
    const char *target = load_query_target(load->plan.files[0].query);
    int code = choose_settings(load, &error);
    if (code == CHXA_OK)
        code = chxa_overwrite(load->txn, target, options->overwrite, views_of(options),
                              LOAD_OVERWRITE_ID, &error);
    if (code == CHXA_ERR_WRITE_ID_REUSED)
        return load_resume_refuse(
            load, tool_printf("%s was begun with another table, --overwrite or --views-overwrite",
                              load->xid));
    int rc = code == CHXA_OK ? TOOL_OK : ask_failed(load->tool, target, &error);
    if (code == CHXA_ERR_TARGET_HAS_VIEWS && views_of(options) == NULL)
        tool_complain("give --views-overwrite, --views-apply or --views-skip");
    return rc;
}

/* ---- what the transaction replaces ---- */

struct survey {
    struct load *load;
    json_t *records; /* the transaction's, then its branches' */
    json_t *tables;  /* {table: {partition id: [old rows, new rows]}}; the source comes first */
    json_t *ids;     /* those that are replaced, as keys; NULL: all */
    bool has_shares; /* the load's table is a Distributed one, whose entry stands for theirs */
    bool lacks_old;  /* old rows could not be counted */
};

/* Fetches a transaction's record from its owner, and adds it to the survey. Only the owner knows
 * the writes of an open transaction. Without owner_url, any node is asked for that first. */
static int add_record(struct survey *survey, const char *xid, const char *owner_url)
{
    struct tool *tool = survey->load->tool;
    struct chxa_error error;
    json_t *record = NULL;
    int rc = ask(tool, owner_url, "GET", ask_txn_path(xid, ""), NULL, &record, &error);
    if (rc == TOOL_OK && owner_url == NULL)
        rc = ask(tool, member_text(record, "owner_url"), "GET", ask_txn_path(xid, ""), NULL,
                 &record, &error);
    if (rc != TOOL_OK)
        return ask_failed(tool, xid, &error);
    json_array_append(survey->records, record);
    return TOOL_OK;
}

static const char *table_of(const json_t *write)
{
    return tool_printf("%s.%s", member_text(write, "database"), member_text(write, "table"));
}

static bool is_share(const json_t *write)
{
    return chxa_has_prefix(member_text(write, "write_id"), "share.");
}

/* Calls visit for each entry of each record. */
static void each_write(struct survey *survey,
                       void (*visit)(struct survey *, const json_t *record, const json_t *write))
{
    for (size_t i = 0; i < json_array_size(survey->records); i++) {
        const json_t *record = json_array_get(survey->records, i);
        const json_t *writes = json_object_get(record, "writes");
        for (size_t j = 0; j < json_array_size(writes); j++)
            visit(survey, record, json_array_get(writes, j));
    }
}

static void note_share(struct survey *survey, const json_t *record, const json_t *write)
{
    (void)record;
    survey->has_shares |= is_share(write) && json_object_get(write, "overwrite");
}

static bool loses_rows(const struct survey *survey, const json_t *write)
{
    return json_object_get(write, "overwrite") && is_share(write) == survey->has_shares;
}

static void note_table(struct survey *survey, const json_t *record, const json_t *write)
{
    (void)record;
    if (loses_rows(survey, write) && json_object_get(survey->tables, table_of(write)) == NULL)
        json_object_set_new(survey->tables, table_of(write), json_object());
}

enum { OLD_ROWS, NEW_ROWS };

static void add_rows(json_t *partitions, const char *id, size_t which, json_int_t rows)
{
    if (json_object_get(partitions, id) == NULL)
        json_object_set_new(partitions, id, json_pack("[i,i]", 0, 0));
    json_t *count = json_array_get(json_object_get(partitions, id), which);
    json_integer_set(count, json_integer_value(count) + rows);
}

static void count_new(struct survey *survey, const json_t *record, const json_t *write)
{
    json_t *partitions = json_object_get(survey->tables, table_of(write));
    const json_t *parts = json_object_get(write, "parts");
    (void)record;
    for (size_t i = 0; partitions && i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        add_rows(partitions, member_text(part, "partition_id"), NEW_ROWS,
                 member_number(part, "rows"));
    }
}

static void choose_ids(struct survey *survey)
{
    const char *value = survey->load->tool->options->overwrite;
    json_t *source = json_object_iter_value(json_object_iter(survey->tables));
    if (strcmp(value, "all") == 0)
        return;
    survey->ids = tool_keep_json(json_object());
    if (strcmp(value, "written") == 0) {
        json_object_update(survey->ids, source);
        return;
    }
    char *rest = tool_strdup(value);
    while (rest) {
        const char *id = strsep(&rest, ",");
        json_object_set_new(survey->ids, id, json_true());
        add_rows(source, id, NEW_ROWS, 0);
    }
}

static bool is_replaced(const struct survey *survey, const char *id)
{
    return survey->ids == NULL || json_object_get(survey->ids, id);
}

/* Returns [[partition id, rows], …], or NULL. The format is not one of JSON, because ClickHouse
 * would put a refusal into it, which libchxa then takes for a passing fault. */
static const json_t *ask_counts(struct load *load, const json_t *record, const char *select)
{
    struct chxa_error error;
    json_t *answer = NULL;
    const char *sql =
        tool_printf("SELECT toJSONString(map('rows', groupArray([chxa_id, toString(chxa_rows)]))) "
                    "FROM (%s GROUP BY chxa_id) FORMAT TSVRaw",
                    select);
    const char *url = member_text(record, "owner_url"), *path = ask_query_add("/", "query", sql);
    if (*url == '\0') /* with `forward`, the transaction's id leads to its owner */
        path = ask_query_add(path, "chxa_txn", member_text(record, "xid"));
    (void)ask(load->tool, url, "GET", path, NULL, &answer, &error);
    const char *role = load_table_given(&load->reading.table, "role");
    if (error.code != CHXA_OK && role) /* it may have a grant that the default roles lack */
        (void)ask(load->tool, url, "GET", ask_query_add(path, "role", role), NULL, &answer, &error);
    return error.code == CHXA_OK ? json_object_get(answer, "rows") : NULL;
}

/* Returns the table's present rows by partition, as ask_counts does. It tries system.parts first,
 * which also counts rows that a policy hides, but which an ordinary user may not read. */
static const json_t *ask_old(struct load *load, const json_t *record, const json_t *write)
{
    const char *database = member_text(write, "database");
    const char *table = member_text(write, "table");
    const json_t *rows =
        ask_counts(load, record,
                   tool_printf("SELECT partition_id AS chxa_id, sum(rows) AS chxa_rows "
                               "FROM system.parts WHERE active AND database = %s AND table = %s "
                               "AND NOT startsWith(partition_id, 'patch-')",
                               load_quote(database, strlen(database), '\''),
                               load_quote(table, strlen(table), '\'')));
    if (rows)
        return rows;
    return ask_counts(
        load, record,
        tool_printf("SELECT _partition_id AS chxa_id, count() AS chxa_rows FROM %s.%s",
                    load_quote(database, strlen(database), '`'),
                    load_quote(table, strlen(table), '`')));
}

static void count_old(struct survey *survey, const json_t *record, const json_t *write)
{
    if (!loses_rows(survey, write))
        return;
    const json_t *rows = ask_old(survey->load, record, write);
    survey->lacks_old |= rows == NULL;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (is_replaced(survey, member_at(row, 0)))
            add_rows(json_object_get(survey->tables, table_of(write)), member_at(row, 0), OLD_ROWS,
                     strtoll(member_at(row, 1), NULL, 10));
    }
}

/* ---- the report ---- */

static int by_text(const void *left, const void *right)
{
    return strverscmp(*(const char *const *)left, *(const char *const *)right);
}

/* Adds the table's partitions to the list, in order. Returns one with rows outside, or NULL. */
static const char *list_partitions(const struct survey *survey, const char *table,
                                   json_t *partitions, json_t *list)
{
    const char **ids = tool_alloc((json_object_size(partitions) + 1) * sizeof *ids);
    const char *outside = NULL;
    size_t n = 0;
    for (void *at = json_object_iter(partitions); at; at = json_object_iter_next(partitions, at))
        ids[n++] = json_object_iter_key(at);
    qsort(ids, n, sizeof *ids, by_text);
    for (size_t i = 0; i < n; i++) {
        const json_t *counts = json_object_get(partitions, ids[i]);
        outside = is_replaced(survey, ids[i]) ? outside : ids[i];
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:O?, s:O}", "table", table, "partition_id", ids[i],
                            "old_rows", survey->lacks_old ? NULL : json_array_get(counts, OLD_ROWS),
                            "new_rows", json_array_get(counts, NEW_ROWS)));
    }
    return outside;
}

static void print_partitions(const struct tool *tool, const json_t *list)
{
    static const struct table_column columns[] = {{.title = "TABLE"},
                                                  {.title = "PARTITION"},
                                                  {.title = "OLD ROWS", .right = true},
                                                  {.title = "NEW ROWS", .right = true}};
    struct table table;
    table_init(&table, columns, sizeof columns / sizeof *columns);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *partition = json_array_get(list, i);
        const json_t *old = json_object_get(partition, "old_rows");
        *table_add(&table) = (struct table_row){
            .cells = {text_safe(member_text(partition, "table")),
                      text_safe(member_text(partition, "partition_id")),
                      json_is_null(old) ? "?" : text_count(json_integer_value(old)),
                      text_count(member_number(partition, "new_rows"))}};
    }
    table_flush(&table, stdout, tool->width, tool->colour);
    if (json_array_size(list) == 0)
        puts("no partition has old or new rows");
    fflush(stdout);
}

static int report(struct survey *survey)
{
    struct tool *tool = survey->load->tool;
    json_t *list = tool_keep_json(json_array());
    const char *table = NULL;
    json_t *partitions = NULL;
    json_object_foreach (survey->tables, table, partitions) {
        const char *outside = list_partitions(survey, table, partitions, list);
        if (outside == NULL)
            continue;
        struct chxa_error error = {.code = CHXA_ERR_OUTSIDE_OVERWRITE};
        snprintf(error.message, sizeof error.message,
                 "%s would get rows in partition %s, which --overwrite does not replace", table,
                 outside);
        return ask_failed(tool, survey->load->xid, &error);
    }
    if (tool->document)
        json_object_set(tool->document, "partitions", list);
    else
        print_partitions(tool, list);
    return TOOL_OK;
}

int load_overwrite_show(struct load *load)
{
    if (load->tool->options->overwrite == NULL)
        return TOOL_OK;
    struct survey survey = {.load = load,
                            .records = tool_keep_json(json_array()),
                            .tables = tool_keep_json(json_object())};
    int rc = add_record(&survey, load->xid, load->owner_url);
    const json_t *branches = json_object_get(json_array_get(survey.records, 0), "branches");
    for (size_t i = 0; rc == TOOL_OK && i < json_array_size(branches); i++) {
        const char *xid = member_text(json_array_get(branches, i), "xid");
        if (strcmp(xid, load->xid) != 0)
            rc = add_record(&survey, xid, NULL);
    }
    if (rc != TOOL_OK)
        return rc;
    each_write(&survey, note_share);
    each_write(&survey, note_table);
    each_write(&survey, count_new);
    choose_ids(&survey);
    each_write(&survey, count_old);
    return report(&survey);
}
