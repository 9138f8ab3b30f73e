/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa doctor says whether chxa fits a server: the node's checks, a line for each table, the
 * self-test, and at the end all missing grants. The node does the checking; this file prints.
 */
#include "ask.h"
#include "text.h"
#include "tool.h"

#include <stdlib.h>
#include <string.h>

#define NAME_COLUMNS_MIN 10u
#define NAME_COLUMNS_MAX 32u

/* The checks of one node. */
struct visit {
    struct tool *tool;
    const char *url;
    const char *database, *table; /* the operand, or NULL */
    json_t *report;               /* the node's entry in the document */
    json_t *grants;               /* all missing ones, as the keys of an object */
    size_t name_columns;
    size_t n_failed;
};

/* ---- the operand ---- */

static bool read_operand(const char *text, struct visit *visit)
{
    visit->database = text_read_name(&text, ".");
    if (visit->database && *text == '.') {
        text++;
        visit->table = text_read_name(&text, "");
        return visit->table && *text == '\0';
    }
    return visit->database && *text == '\0';
}

/* ---- findings ---- */

static bool has_status(const json_t *finding, const char *status)
{
    return strcmp(member_text(finding, "status"), status) == 0;
}

static void put_line(const struct visit *visit, const json_t *finding, const char *indent)
{
    const struct tool *tool = visit->tool;
    const char *colour = has_status(finding, "ok")       ? "32"
                         : has_status(finding, "failed") ? "31"
                                                         : "33";
    const char *status = tool_printf("%-8s ", text_safe(member_text(finding, "status")));
    const char *name = text_safe(tool_printf("%s%s", indent, member_text(finding, "name")));
    size_t width = text_width(name), columns = visit->name_columns;
    if (tool->colour)
        printf("\033[%sm%s\033[0m", colour, status);
    else
        fputs(status, stdout);
    printf(width > columns ? "%s\n%*s" : "%s%*s", name,
           (int)(width > columns ? strlen(status) + columns : columns - width), "");

    /* The message wraps under itself, so its first line goes without the label's blanks. */
    const char *label = tool_printf("%*s", (int)(strlen(status) + columns + 2), "");
    char *text = NULL;
    size_t bytes = 0;
    FILE *lines = open_memstream(&text, &bytes);
    if (lines == NULL)
        return;
    text_wrap(lines, label, member_text(finding, "message"), tool->width);
    fclose(lines);
    tool_keep(text);
    fputs(bytes > strlen(label) ? text + strlen(label) - 2 : "\n", stdout);
    fflush(stdout);
}

static void note_grants(struct visit *visit, const json_t *finding, const char *where)
{
    const json_t *grants = json_object_get(finding, "grants");
    for (size_t i = 0; i < json_array_size(grants); i++)
        json_object_set_new(visit->grants, tool_printf("%s;%s", member_at(grants, i), where),
                            json_true());
}

/* Adds the finding to the report's `list`, and prints it. */
static void report(struct visit *visit, const char *list, json_t *finding)
{
    const json_t *shards = json_object_get(finding, "shards"), *shard;
    bool prints = visit->tool->document == NULL;
    size_t i;
    json_array_append(json_object_get(visit->report, list), finding);
    visit->n_failed += has_status(finding, "failed");
    note_grants(visit, finding, "");
    if (prints)
        put_line(visit, finding, "");
    json_array_foreach (shards, i, shard) {
        note_grants(visit, shard, tool_printf(" -- on %s", member_text(shard, "name")));
        if (prints)
            put_line(visit, shard, "  ");
    }
}

static void put_heading(struct visit *visit, size_t name_columns, const char *heading)
{
    visit->name_columns = name_columns < NAME_COLUMNS_MIN   ? NAME_COLUMNS_MIN
                          : name_columns > NAME_COLUMNS_MAX ? NAME_COLUMNS_MAX
                                                            : name_columns;
    if (visit->tool->document == NULL)
        printf("%s%s\n", json_array_size(json_object_get(visit->report, "checks")) ? "\n" : "",
               text_safe(heading));
}

/* Runs a check on the node. */
static int examine(const struct visit *visit, const char *path, json_t **ret_finding)
{
    struct chxa_error error;
    int rc = ask(visit->tool, visit->url, "POST", path, NULL, ret_finding, &error);
    return rc == TOOL_OK ? rc : ask_failed(visit->tool, visit->url, &error);
}

/* The same, and reports its finding. */
static int check(struct visit *visit, const char *list, const char *path, json_t **ret_finding)
{
    int rc = examine(visit, path, ret_finding);
    if (rc == TOOL_OK)
        report(visit, list, *ret_finding);
    return rc;
}

/* ---- the node ---- */

static const char *path_of(const char *path, const char *database, const char *table)
{
    path = database ? ask_query_add(path, "database", database) : path;
    return table ? ask_query_add(path, "table", table) : path;
}

/* Runs the node's checks, and reports them. A node that is not ready may be unable to check a
 * login; its reason for not being ready is then reported as a failed check. */
static int check_node(struct visit *visit, json_t **ret_answer)
{
    struct tool *tool = visit->tool, hasty = *tool;
    struct chxa_error unready, error;
    hasty.client = ask_quick(tool);
    char *text;
    int code =
        chxa_request(hasty.client, visit->url, "GET", "/readyz", NULL, &text, NULL, &unready);
    chxa_free(text);
    if (code == CHXA_ERR_UNREACHABLE) {
        int rc = ask_failed(tool, visit->url, &unready);
        tool_complain("if chxad does not start, its log says why: journalctl -u chxad");
        return rc;
    }
    int rc = ask(code == CHXA_ERR_NOT_READY ? &hasty : tool, visit->url, "GET",
                 path_of("/v1/doctor", visit->database, visit->table), NULL, ret_answer, &error);
    if (rc != TOOL_OK && code != CHXA_ERR_NOT_READY)
        return ask_failed(tool, visit->url, &error);
    if (rc != TOOL_OK)
        *ret_answer = tool_keep_json(json_pack(
            "{s:[{s:s, s:s, s:s, s:[]}]}", "checks", "name", "node", "status", "failed", "message",
            tool_printf("not ready: %s\nFurther checks failed: %s", text_safe(unready.message),
                        text_safe(error.message)),
            "grants"));

    json_object_set(visit->report, "node", json_object_get(*ret_answer, "node"));
    json_object_set(visit->report, "user", json_object_get(*ret_answer, "user"));
    put_heading(visit, 0, tool_printf("chxad at %s", visit->url));
    json_t *checks = json_object_get(*ret_answer, "checks"), *finding;
    size_t i;
    json_array_foreach (checks, i, finding)
        report(visit, "checks", finding);
    return TOOL_OK;
}

/* ---- tables, self-test ---- */

static const char *path_of_table(const json_t *table)
{
    return path_of("/v1/doctor/table", member_text(table, "database"), member_text(table, "table"));
}

/* A table with views. */
struct source {
    const char *path;
    json_t *brief; /* its finding without a trial of the views */
};

static int by_most_filled(const void *a, const void *b)
{
    const struct source *left = a, *right = b;
    size_t n_left = json_array_size(json_object_get(left->brief, "fills"));
    size_t n_right = json_array_size(json_object_get(right->brief, "fills"));
    return n_left == n_right ? strcmp(left->path, right->path) : n_left > n_right ? -1 : 1;
}

/* Checks the source in full, unless that was done with one that feeds it. If that one has failed,
 * only a full check shows whether this one works. `feeders` has those findings by path. */
static int check_source(const struct visit *visit, const struct source *source, json_t *feeders,
                        json_t **ret_finding)
{
    const json_t *feeder = json_object_get(feeders, source->path), *pair;
    size_t i;
    *ret_finding = source->brief;
    if (feeder && has_status(source->brief, "failed"))
        return TOOL_OK;
    if (feeder && !has_status(feeder, "failed")) {
        json_object_set_new(source->brief, "message",
                            json_sprintf("%s; for its views, see %s",
                                         member_text(source->brief, "message"),
                                         member_text(feeder, "name")));
        return TOOL_OK;
    }
    int rc = examine(visit, source->path, ret_finding);
    json_array_foreach (json_object_get(source->brief, "fills"), i, pair)
        json_object_set(feeders,
                        path_of("/v1/doctor/table", member_at(pair, 0), member_at(pair, 1)),
                        *ret_finding);
    return rc;
}

/* Checks the tables with views, and puts their findings into `findings` by path. The head of a chain
 * goes first, so that the views behind it are tried only once. */
static int check_sources(const struct visit *visit, const json_t *tables, json_t *findings)
{
    struct source *sources = tool_alloc((json_array_size(tables) + 1) * sizeof *sources);
    json_t *feeders = tool_keep_json(json_object()), *table, *finding;
    size_t i, n = 0;
    int rc = TOOL_OK;
    json_array_foreach (tables, i, table)
        if (member_true(table, "has_views"))
            sources[n++].path = path_of_table(table);
    if (n < 2)
        return rc;
    for (i = 0; i < n && rc == TOOL_OK; i++)
        rc = examine(visit, ask_query_add(sources[i].path, "brief", "1"), &sources[i].brief);
    qsort(sources, n, sizeof *sources, by_most_filled);
    for (i = 0; i < n && rc == TOOL_OK; i++)
        if ((rc = check_source(visit, &sources[i], feeders, &finding)) == TOOL_OK)
            json_object_set(findings, sources[i].path, finding);
    return rc;
}

/* Checks and reports each table. Sets *ret_database, if it is NULL, to the database of the first
 * writable one. */
static int check_tables(struct visit *visit, const json_t *answer, const char **ret_database)
{
    const json_t *tables = json_object_get(answer, "tables"), *table;
    size_t i, columns = 0;
    if (visit->table) /* the node says why, if it has not listed it */
        tables = tool_keep_json(
            json_pack("[{s:s, s:s}]", "database", visit->database, "table", visit->table));
    json_array_foreach (tables, i, table) {
        size_t width = text_width(text_safe(member_text(table, "database"))) + 1 +
                       text_width(text_safe(member_text(table, "table")));
        columns = width > columns ? width : columns;
    }
    if (json_array_size(tables))
        put_heading(visit, columns,
                    tool_printf("Tables, for user %s", member_text(answer, "user")));
    json_t *findings = tool_keep_json(json_object());
    int rc = check_sources(visit, tables, findings);
    json_array_foreach (tables, i, table) {
        const char *path = path_of_table(table);
        json_t *finding = json_object_get(findings, path);
        if (rc == TOOL_OK && finding == NULL)
            rc = examine(visit, path, &finding);
        if (rc != TOOL_OK)
            return rc;
        report(visit, "tables", finding);
        if (*ret_database == NULL && !has_status(finding, "failed"))
            *ret_database = member_text(table, "database");
    }
    return TOOL_OK;
}

static int self_test(struct visit *visit, const char *database)
{
    const char *path = path_of("/v1/doctor/self-test", database, NULL);
    json_t *finding;
    put_heading(visit, strlen("ReplicatedMergeTree"), "Self-test");
    int rc = check(visit, "self_test", path, &finding);
    if (rc == TOOL_OK && !has_status(finding, "failed"))
        rc = check(visit, "self_test", ask_query_add(path, "replicated", "1"), &finding);
    return rc;
}

/* ---- the end ---- */

static void put_summary(const struct visit *visit, bool is_ready)
{
    const json_t *tables = json_object_get(visit->report, "tables"), *value;
    const char *grant;
    size_t i, n_writable = 0;
    if (json_object_size(visit->grants))
        puts("\nGrants to change. Run these in ClickHouse, then chxa doctor again:");
    json_object_foreach (visit->grants, grant, value)
        printf("    %s\n", text_safe(grant));
    if (json_object_size(visit->grants))
        puts("If users.xml defines a user, put each one into its <grants> there, without TO or "
             "FROM.");
    json_array_foreach (tables, i, value)
        n_writable += !has_status(value, "failed");
    size_t n_other = visit->n_failed - (json_array_size(tables) - n_writable);
    if (!is_ready)
        puts("\nNo table was checked, because the node is not ready.");
    else
        printf("\nWritable tables: %zu of %zu.%s\n", n_writable, json_array_size(tables),
               n_other ? tool_printf(" Other checks that failed: %zu.", n_other) : "");
}

static int visit_node(struct visit *visit)
{
    const char *database = visit->database, *grant;
    json_t *answer = NULL, *value;
    int rc = check_node(visit, &answer);
    bool is_ready = rc == TOOL_OK && member_true(answer, "ready");
    if (is_ready)
        rc = check_tables(visit, answer, &database);
    if (is_ready && rc == TOOL_OK && visit->tool->options->self_test)
        rc = self_test(visit, database);
    json_object_foreach (visit->grants, grant, value)
        json_array_append_new(json_object_get(visit->report, "grants"), json_string(grant));
    if (rc == TOOL_OK && visit->tool->document == NULL)
        put_summary(visit, is_ready);
    return tool_exit_worse(rc, visit->n_failed ? TOOL_FINDINGS : TOOL_OK);
}

int tool_cmd_doctor(struct tool *tool)
{
    struct visit wanted = {.tool = tool};
    if (tool->n_operands && !read_operand(tool->operands[0], &wanted))
        return tool_usage_error("doctor takes one DATABASE or DATABASE.TABLE; put a database with "
                                "a dot in its name in `backticks`");
    json_t *nodes = tool_keep_json(json_array());
    if (tool->document)
        json_object_set(tool->document, "nodes", nodes);
    struct tool_list urls = ask_urls(tool);
    int rc = TOOL_OK;
    for (size_t i = 0; i < urls.n; i++) {
        struct visit visit = wanted;
        visit.url = urls.items[i];
        visit.grants = tool_keep_json(json_object());
        visit.report = json_pack("{s:s, s:[], s:[], s:[], s:[]}", "url", text_safe(visit.url),
                                 "checks", "tables", "self_test", "grants");
        json_array_append_new(nodes, visit.report);
        if (i && tool->document == NULL)
            putchar('\n');
        rc = tool_exit_worse(rc, visit_node(&visit));
    }
    return rc;
}
