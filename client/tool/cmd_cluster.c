/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa nodes and chxa sinks, which list them with their in-doubt transactions; and chxa retire,
 * which forgets them.
 */
#include "ask.h"
#include "cmd_list.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_offers.h"
#include "table.h"
#include "text.h"
#include "view.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

static const struct table_column node_columns[] = {
    {"NODE", false, 0, 0},    {"LIVE", false, 0, 0},   {"READY", false, 1, 0},
    {"IN DOUBT", true, 0, 0}, {"BLOCKED", true, 2, 0}, {"URL", false, 3, 0},
    {"EPOCH", true, 4, 0},
};
static const struct table_column sink_columns[] = {
    {"SINK", false, 0, 0},    {"EPOCH", true, 2, 0},   {"OPEN", true, 0, 0},
    {"IN DOUBT", true, 0, 0}, {"OLDEST", false, 1, 0}, {"LAST COMMITTED", false, 3, 48},
};

/* Counts transactions by name: {"n1": {"open", "in_doubt", "blocked", "oldest_ms"}}. A node that is
 * down also gets "spared", "rows", "more_rows" and "longest_ms", for advice_node_down. */
struct tally {
    const char *member; /* the field to group by: "owner" or "sink" */
    json_t *by_name;
    struct view *view;
    const json_t *down; /* down nodes, whose transactions are looked up singly; or NULL */
};

static void add_to(json_t *entry, const char *name, int64_t more)
{
    if (more)
        json_object_set_new(entry, name, json_integer(member_number(entry, name) + more));
}

static void tally_waiting(struct tally *tally, json_t *entry, json_t *record)
{
    view_complete(tally->view, record);
    if (advice_copies_spare_owner(record)) {
        add_to(entry, "spared", 1);
        return;
    }
    int64_t in_state = member_number(record, "in_state_ms");
    json_object_set_new(entry, "rows",
                        json_integer(member_number(entry, "rows") + member_number(record, "rows")));
    if (!json_object_get(record, "rows"))
        json_object_set_new(entry, "more_rows", json_true());
    if (in_state > member_number(entry, "longest_ms"))
        json_object_set_new(entry, "longest_ms", json_integer(in_state));
}

static bool tally_page(void *context, json_t *records)
{
    struct tally *tally = context;
    size_t i;
    json_t *record;
    json_array_foreach (records, i, record) {
        const char *name = member_text(record, tally->member);
        if (*name == '\0')
            continue;
        if (json_object_get(tally->by_name, name) == NULL)
            json_object_set_new(tally->by_name, name, json_object());
        json_t *entry = json_object_get(tally->by_name, name);
        bool open = !advice_finished(record);
        int64_t created = member_number(record, "created_ms"),
                oldest = member_number(entry, "oldest_ms");
        add_to(entry, "open", open);
        add_to(entry, "in_doubt", advice_in_doubt(record));
        add_to(entry, "blocked", member_true(record, "blocked"));
        if (open && (oldest == 0 || created < oldest))
            json_object_set_new(entry, "oldest_ms", json_integer(created));
        if (advice_in_doubt(record) && json_object_get(tally->down, name))
            tally_waiting(tally, entry, record);
    }
    return true;
}

static const char *count_cell(const json_t *entry, const char *name)
{
    return text_count(member_number(entry, name));
}

/* ---- nodes ---- */

static const char *node_count_cell(const json_t *counts, const char *name)
{
    return tool_printf("%s%s", count_cell(counts, name),
                       member_true(counts, "only_own") ? " of yours" : "");
}

/* Asks the node itself why it is not ready. Returns NULL if it is ready. */
static const char *why_not_ready(struct tool *tool, const json_t *node)
{
    struct chxa_error error;
    char *body = NULL;
    const char *path = "/readyz";
    const char *url = ask_route(tool, node, &path);
    int code = chxa_request(ask_quick(tool), url, "GET", path, NULL, &body, NULL, &error);
    chxa_free(body);
    return code == CHXA_OK ? NULL
                           : tool_printf("%s: %s", chxa_error_name(code), text_safe(error.message));
}

/* The same for a node without its lock: one that has stepped aside still answers. Else NULL. */
static const char *why_aside(struct tool *tool, const json_t *node)
{
    const char *why = *member_text(node, "url") ? why_not_ready(tool, node) : NULL;
    const char *code = chxa_error_name(CHXA_ERR_NOT_READY);
    return why && strncmp(why, code, strlen(code)) == 0 ? why : NULL;
}

static void put_node_json(struct tool *tool, json_t *node, const json_t *counts, const char *why,
                          const char *next)
{
    static const char *const names[] = {"open", "in_doubt", "blocked"};
    bool listed = !json_is_null(json_object_get(node, "live"));
    json_object_set_new(node, "ready", json_boolean(why == NULL));
    json_object_set_new(node, "why", why ? json_string(why) : json_null());
    json_object_set_new(node, "next", next ? json_string(next) : json_null());
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        json_object_set_new(node, names[i],
                            listed ? json_integer(member_number(counts, names[i])) : json_null());
    json_array_append(json_object_get(tool->document, "nodes"), node);
}

/* The node's "live" is true, false, or null if only its URL is known. */
static void add_node(struct tool *tool, struct table *table, json_t *node, const json_t *counts)
{
    bool live = member_true(node, "live"), listed = !json_is_null(json_object_get(node, "live"));
    bool down = listed && !live;
    const char *told = down ? why_aside(tool, node) : why_not_ready(tool, node);
    char *reason = advice_node_why(node, told);
    const char *why = reason ? tool_keep(reason) : NULL;
    const char *next = down ? tool_keep(advice_node_down(counts, told != NULL)) : NULL;
    if (tool->document) {
        put_node_json(tool, node, counts, why, next);
        return;
    }
    struct table_row *row = table_add(table);
    row->cells[0] = text_safe(member_text(node, "node"));
    row->cells[1] = live ? "yes" : listed ? "DOWN" : "?";
    row->cells[2] = why ? "no" : "yes";
    row->cells[3] = listed ? node_count_cell(counts, "in_doubt") : "?";
    row->cells[4] = listed ? node_count_cell(counts, "blocked") : "?";
    row->cells[5] = text_safe(member_text(node, "url"));
    row->cells[6] = listed ? tool_printf("%" PRId64, member_number(node, "epoch")) : "?";
    if (why)
        row->colour = down && !told && advice_node_idle(counts) ? "33" : "31";
    row->notes[0] = why ? tool_printf("why:  %s", why) : NULL;
    row->notes[1] = next ? tool_printf("next: %s", next) : NULL;
}

/* Fallback when no node can list the cluster: checks each URL that the user gave. */
static void put_named_nodes(struct tool *tool, struct table *table)
{
    struct tool_list urls = ask_urls(tool);
    for (size_t i = 0; i < urls.n; i++)
        add_node(tool, table,
                 tool_keep_json(json_pack("{s:s, s:s, s:i, s:n}", "node", "?", "url", urls.items[i],
                                          "epoch", 0, "live")),
                 NULL);
    table_flush(table, stdout, tool->width, tool->colour);
}

int tool_cmd_nodes(struct tool *tool)
{
    struct chxa_error error;
    json_t *answer, *node;
    int rc = ask(tool, NULL, "GET", "/v1/nodes?caller=1", NULL, &answer, &error);
    struct table table;
    table_init(&table, node_columns, sizeof node_columns / sizeof node_columns[0]);
    if (tool->document)
        json_object_set_new(tool->document, "nodes", json_array());
    if (rc != TOOL_OK) {
        put_named_nodes(tool, &table);
        /* The table already shows why. */
        snprintf(error.message, sizeof error.message, "no node can list the others now");
        return ask_failed(tool, "nodes", &error);
    }
    const json_t *nodes = json_object_get(answer, "nodes");
    tool->relays = member_true(answer, "relays");
    tool->reader = json_incref(json_object_get(answer, "caller"));
    json_t *down = tool_keep_json(json_object());
    size_t i;
    json_array_foreach (nodes, i, node)
        if (!member_true(node, "live"))
            json_object_set_new(down, member_text(node, "node"), json_true());
    struct view view;
    view_init(&view, tool);
    struct tally tally = {"owner", tool_keep_json(json_object()), &view, down};
    /* A release that shows no addresses knows no branches. */
    bool has_branches = json_object_get(json_array_get(nodes, 0), "addresses") != NULL;
    rc = list_pages(tool, has_branches ? "?unfinished=1&branches=1" : "?unfinished=1", tally_page,
                    &tally);
    view_clear(&view);
    const json_t *read_only = list_node_counts(tool, "read_only_tables");
    json_array_foreach (nodes, i, node) {
        json_t *count = json_object_get(read_only, member_text(node, "node"));
        json_object_set(node, "read_only_tables", count ? count : json_null());
        json_t *counts = member_object(tally.by_name, member_text(node, "node"));
        if (rc != TOOL_OK) /* the list is incomplete */
            json_object_set_new(counts, "more_rows", json_true());
        json_object_set_new(counts, "only_own", json_boolean(!advice_sees_all(ask_reader(tool))));
        add_node(tool, &table, node, counts);
    }
    table_flush(&table, stdout, tool->width, tool->colour);
    view_put_scope(tool);
    return rc;
}

/* ---- sinks ---- */

static const char *last_committed(const struct tool *tool, const json_t *state)
{
    const json_t *checkpoint = json_object_get(state, "checkpoint");
    if (!json_is_object(checkpoint))
        return "nothing";
    return text_safe(
        tool_printf("%s, %s ago", member_text(checkpoint, "xid"),
                    text_duration(tool->now_ms - member_number(checkpoint, "committed_ms"))));
}

/* state: an entry of GET /v1/sinks. */
static void add_sink(struct tool *tool, struct table *table, const json_t *state,
                     const json_t *counts)
{
    const char *name = member_text(state, "sink");
    if (tool->document) {
        json_array_append_new(json_object_get(tool->document, "sinks"),
                              json_pack("{s:s, s:I, s:I, s:I, s:I, s:O?}", "sink", name, "epoch",
                                        (json_int_t)member_number(state, "epoch"), "open",
                                        (json_int_t)member_number(counts, "open"), "in_doubt",
                                        (json_int_t)member_number(counts, "in_doubt"), "blocked",
                                        (json_int_t)member_number(counts, "blocked"), "checkpoint",
                                        json_object_get(state, "checkpoint")));
        return;
    }
    struct table_row *row = table_add(table);
    int64_t oldest = member_number(counts, "oldest_ms");
    row->cells[0] = text_safe(name);
    row->cells[1] = tool_printf("%" PRId64, member_number(state, "epoch"));
    row->cells[2] = count_cell(counts, "open");
    row->cells[3] = count_cell(counts, "in_doubt");
    row->cells[4] = oldest > 0 ? text_duration(tool->now_ms - oldest) : "";
    row->cells[5] = last_committed(tool, state);
    row->colour = member_number(counts, "blocked") > 0    ? "31"
                  : member_number(counts, "in_doubt") > 0 ? "33"
                                                          : NULL;
}

/* The sinks that match a pattern. */
struct chosen {
    const char *pattern; /* or NULL: all */
    json_t *sinks;
};

static bool choose_page(void *context, json_t *sinks)
{
    struct chosen *chosen = context;
    size_t i;
    json_t *sink;
    json_array_foreach (sinks, i, sink)
        if (chosen->pattern == NULL || fnmatch(chosen->pattern, member_text(sink, "sink"), 0) == 0)
            json_array_append(chosen->sinks, sink);
    return true;
}

static int choose(struct tool *tool, const char *pattern, json_t **ret_sinks)
{
    struct chosen chosen = {pattern, tool_keep_json(json_array())};
    int len = pattern ? (int)strcspn(pattern, "*?[\\") : 0;
    *ret_sinks = chosen.sinks;
    return list_sinks(tool,
                      ask_query_add("", "prefix", tool_printf("%.*s", len, pattern ? pattern : "")),
                      choose_page, &chosen);
}

/* pattern may be NULL. */
static int many_sinks(struct tool *tool, const char *pattern)
{
    struct tally tally = {.member = "sink", .by_name = tool_keep_json(json_object())};
    struct table table;
    json_t *sinks = tool_keep_json(json_array()), *state;
    size_t i;
    table_init(&table, sink_columns, sizeof sink_columns / sizeof sink_columns[0]);
    if (tool->document)
        json_object_set_new(tool->document, "sinks", json_array());
    const char *query = pattern ? list_query_sink("?unfinished=1", pattern) : "?unfinished=1";
    int rc = list_pages(tool, query, tally_page, &tally);
    if (rc == TOOL_OK && (pattern || tool->options->all)) {
        rc = choose(tool, pattern, &sinks);
    } else {
        const char *name;
        json_t *counts;
        struct view view;
        view_init(&view, tool);
        json_object_foreach (tally.by_name, name, counts)
            if ((state = view_sink(&view, name)) != NULL)
                json_array_append(sinks, state);
        rc = rc == TOOL_OK ? view.sinks_rc : rc;
        view_clear(&view);
    }
    json_array_foreach (sinks, i, state)
        add_sink(tool, &table, state, json_object_get(tally.by_name, member_text(state, "sink")));
    if (table.n_rows == 0 && rc == TOOL_OK && !tool->document)
        puts(pattern ? "there is no such sink"
             : tool->options->all
                 ? "there is no sink"
                 : "no sink has an unfinished transaction (chxa sinks --all lists every sink)");
    table_flush(&table, stdout, tool->width, tool->colour);
    if (rc == TOOL_OK)
        view_put_scope(tool);
    return rc;
}

static void put_sink(struct tool *tool, const json_t *state)
{
    const json_t *checkpoint = json_object_get(state, "checkpoint");
    printf("sink      %s\nepoch     %" PRId64 "\ncommitted %s\n",
           text_safe(member_text(state, "sink")), member_number(state, "epoch"),
           last_committed(tool, state));
    if (json_is_object(checkpoint))
        text_wrap(stdout, "meta      ", tool_json_text(json_object_get(checkpoint, "meta"), 0),
                  tool->width);
}

static int one_sink(struct tool *tool, const char *name)
{
    json_t *state, *record;
    int rc = ask_get(tool, name, ask_sink_path(name), &state);
    if (rc != TOOL_OK)
        return rc;
    struct view view;
    struct table table;
    view_init(&view, tool);
    view_columns(&table);
    size_t i;
    const json_t *open = json_object_get(state, "open");
    json_array_foreach (open, i, record)
        view_complete(&view, record);
    view_add_rows(&table, open);
    view_clear(&view);
    bool unknown = member_number(state, "epoch") == 0 && json_array_size(open) == 0 &&
                   !json_is_object(json_object_get(state, "checkpoint"));
    if (tool->document) {
        json_object_set(tool->document, "sink", state);
    } else {
        put_sink(tool, state);
        if (table.n_rows > 0)
            putchar('\n');
        table_flush(&table, stdout, tool->width, tool->colour);
        if (unknown)
            tool_complain("there is no sink of this name");
    }
    return unknown ? TOOL_NOT_FOUND : TOOL_OK;
}

int tool_cmd_sinks(struct tool *tool)
{
    const char *sink = tool->n_operands ? tool->operands[0] : NULL;
    if (sink == NULL || list_is_pattern(sink))
        return many_sinks(tool, sink);
    int rc = ask_check_id(sink);
    return rc == TOOL_OK ? one_sink(tool, sink) : rc;
}

/* ---- retire ---- */

/* Expands the operands to sink names. */
static int name_sinks(struct tool *tool, struct tool_list *ret_names)
{
    int rc = TOOL_OK;
    *ret_names = (struct tool_list){0};
    for (size_t i = 0; i < tool->n_operands && rc == TOOL_OK; i++) {
        struct tool one = *tool;
        struct tool_list ids = {0};
        json_t *sinks = NULL, *sink;
        size_t k;
        one.operands = &tool->operands[i];
        one.n_operands = 1;
        if (list_is_pattern(tool->operands[i]))
            rc = choose(tool, tool->operands[i], &sinks);
        else
            rc = ask_ids(&one, &ids);
        json_array_foreach (sinks, k, sink)
            tool_list_add(ret_names, member_text(sink, "sink"));
        for (k = 0; k < ids.n; k++)
            tool_list_add(ret_names, ids.items[k]);
        if (rc == TOOL_OK && json_array_size(sinks) + ids.n == 0)
            rc = ask_report(tool, tool->operands[i], "retire", TOOL_NOT_FOUND,
                            "there is no such sink", NULL, NULL);
    }
    return rc;
}

static int retire_one(struct tool *tool, const char *name)
{
    struct chxa_error error;
    json_t *answer;
    bool dry = tool->options->dry_run;
    /* Look first: once it is forgotten, a sink of epoch 0 looks like one that was never used. */
    int rc = ask(tool, NULL, "GET", ask_sink_path(name), NULL, &answer, &error);
    bool has_committed = json_is_object(json_object_get(answer, "checkpoint"));
    if (!dry)
        rc = ask(tool, NULL, "DELETE", ask_sink_path(name), NULL, &answer, &error);
    size_t n_open = dry ? json_array_size(json_object_get(answer, "open")) : 0;
    if (rc == TOOL_OK && member_number(answer, "epoch") == 0 && n_open == 0 && !has_committed)
        return ask_report(tool, name, "retire", TOOL_NOT_FOUND, "there is no such sink", NULL,
                          NULL);
    if (n_open)
        return ask_report(tool, name, "retire", TOOL_REFUSED,
                          tool_printf("cannot forget it: it has %zu open transaction%s", n_open,
                                      n_open == 1 ? "" : "s"),
                          NULL, NULL);
    return ask_report(tool, name, "retire", rc,
                      rc != TOOL_OK ? "not forgotten"
                      : dry         ? "would forget it"
                                    : "forgotten",
                      NULL, &error);
}

/* Asks for no confirmation: nothing is lost, and the node's next start undoes it. */
static int retire_nodes(struct tool *tool)
{
    if (tool->n_operands)
        return tool_usage_error("retire: give sinks or --node, not both");
    int worst = TOOL_OK;
    bool dry = tool->options->dry_run;
    for (size_t i = 0; i < tool->options->node.n; i++) {
        const char *name = tool->options->node.items[i];
        const char *path = ask_query_add(dry ? "/v1/nodes?dry_run=1" : "/v1/nodes", "name", name);
        struct chxa_error error;
        json_t *answer;
        int rc = ask(tool, NULL, "DELETE", path, NULL, &answer, &error);
        if (error.code == CHXA_ERR_ROUTE_NOT_FOUND)
            rc = TOOL_NOT_FOUND;
        const char *result = rc != TOOL_OK ? "not retired" : dry ? "would retire it" : "retired";
        worst = tool_exit_worse(worst, ask_report(tool, name, "retire", rc, result, NULL, &error));
    }
    return worst;
}

int tool_cmd_retire(struct tool *tool)
{
    if (tool->options->node.n)
        return retire_nodes(tool);
    struct tool_list names;
    int rc = name_sinks(tool, &names);
    if (rc == TOOL_OK && !tool->options->dry_run) {
        const char
            *what =
                "the store forgets its last commit, and the source offsets that were kept with it",
            *id = names.n == 1 ? names.items[0] : tool_printf("%zu sinks", names.n);
        rc = ask_to_lose(tool, id, "name", "retire", what,
                         tool_printf("%s: %s. Type \"%s\" to go on:", id, what, id));
    }
    if (rc != TOOL_OK)
        return rc;
    for (size_t i = 0; i < names.n; i++)
        rc = tool_exit_worse(rc, retire_one(tool, names.items[i]));
    return rc;
}
