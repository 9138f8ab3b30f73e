/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa sessions: lists or frees the bound sessions of each running node.
 */
#include "ask.h"
#include "table.h"
#include "text.h"

/* A node takes the beginning of a key. */
#define KEY_SHOWN 12

static const struct table_column columns[] = {
    {"KEY", false, 0, 0},     {"NODE", false, 3, 0},     {"USER", false, 0, 0},
    {"STATE", false, 0, 0},   {"SESSION", false, 1, 36}, {"TRANSACTION", false, 2, 0},
    {"EXPIRES", false, 4, 0},
};

static void add_row(struct table *table, const char *node, const json_t *session)
{
    const char *address = member_text(session, "address");
    int64_t expires_ms = member_number(session, "expires_in_ms");
    *table_add(table) = (struct table_row){
        .cells = {
            tool_printf("%.*s", KEY_SHOWN, text_safe(member_text(session, "key"))),
            text_safe(node),
            text_safe(member_text(session, "user")),
            text_safe(member_text(session, "state")),
            text_safe(*address ? tool_printf("native, from %s", address)
                               : member_text(session, "session_id")),
            text_safe(member_text(session, "xid")),
            expires_ms ? text_duration(expires_ms) : "-",
        }};
}

static void put_answer(struct tool *tool, struct table *table, const char *node, json_t *answer)
{
    const json_t *sessions = json_object_get(answer, "sessions");
    size_t n = json_array_size(sessions);
    if (tool->document) {
        json_object_set(json_object_get(tool->document, "by_node"), node, answer);
        return;
    }
    if (tool->options->frees)
        printf("%s: %s freed, %s still active\n", text_safe(node),
               text_count(member_number(answer, "freed")),
               text_count(member_number(answer, "kept")));
    for (size_t i = 0; i < n; i++)
        add_row(table, node, json_array_get(sessions, i));
    if (member_number(answer, "total") > (int64_t)n)
        tool_complain("%s has %s such sessions: the oldest %s are shown", node,
                      text_count(member_number(answer, "total")), text_count(n));
}

static int ask_node(struct tool *tool, struct table *table, const json_t *node)
{
    const char *name = member_text(node, "node"), *path = "/v1/sessions";
    struct chxa_error error;
    json_t *answer;
    if (!member_true(node, "live")) {
        tool_complain("%s is down: its sessions are left out", name);
        return TOOL_UNREACHABLE;
    }
    if (tool->n_operands)
        path = ask_query_add(path, "login", tool->operands[0]);
    if (tool->options->session)
        path = ask_query_add(path, "key", tool->options->session);
    const char *url = ask_route(tool, node, &path);
    if (ask(tool, url, tool->options->frees ? "DELETE" : "GET", path, NULL, &answer, &error))
        return ask_failed(tool, name, &error);
    put_answer(tool, table, name, answer);
    return TOOL_OK;
}

int tool_cmd_sessions(struct tool *tool)
{
    struct table table;
    json_t *answer;
    if (tool->n_operands > 1)
        return tool_usage_error("sessions: give at most one user");
    if (tool->options->frees && tool->n_operands == 0 && tool->options->session == NULL)
        return tool_usage_error("sessions: --free needs a user, or --session");
    if (tool->document)
        json_object_set_new(tool->document, "by_node", json_object());
    table_init(&table, columns, sizeof columns / sizeof *columns);
    int rc = ask_nodes(tool, &answer);
    const json_t *nodes = json_object_get(answer, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        rc = tool_exit_worse(rc, ask_node(tool, &table, json_array_get(nodes, i)));
    if (rc == TOOL_OK && table.n_rows == 0 && !tool->document && !tool->options->frees)
        puts("No such session is bound.");
    table_flush(&table, stdout, tool->width, tool->colour);
    return rc;
}
