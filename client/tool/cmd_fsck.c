/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa fsck asks each node to compare its records with its disks, and prints each finding with its
 * meaning and remedy. It changes nothing. chxa restore turns set_aside rows back into transactions;
 * chxa clear deletes them once nobody needs them.
 */
#include "ask.h"
#include "proto/advice.h"
#include "proto/advice_list.h"
#include "proto/text.h"
#include "text.h"
#include "tool.h"

#include <inttypes.h>
#include <string.h>

static bool is_wanted(const struct tool_options *options, const char *node)
{
    for (size_t i = 0; i < options->node.n; i++)
        if (strcmp(options->node.items[i], node) == 0)
            return true;
    return options->node.n == 0;
}

static const char *folder_of(const json_t *finding)
{
    const char *path = member_text(finding, "path"), *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

/* "12 MB, 3d 2h old" */
static const char *size_of(const json_t *finding)
{
    return tool_printf("%s, %s old", text_bytes(member_number(finding, "bytes")),
                       text_duration(member_number(finding, "age_ms")));
}

static void put_finding(const struct tool *tool, const char *node, const json_t *finding)
{
    static const struct {
        const char *label, *name;
    } lines[] = {{"    what:    ", "message"},
                 {"    where:   ", "path"},
                 {"    part:    ", "part"},
                 {"    means:   ", "meaning"},
                 {"    fix it:  ", "mend"}};
    const char *xid = text_safe(member_text(finding, "xid"));
    printf("%s: %s%s%s%s%s\n", node, tool->colour ? "\033[31m" : "",
           text_safe(member_text(finding, "kind")), tool->colour ? "\033[0m" : "", *xid ? "  " : "",
           xid);
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        if (*member_text(finding, lines[i].name))
            text_wrap(stdout, lines[i].label, member_text(finding, lines[i].name), tool->width);
    if (json_object_get(finding, "bytes")) /* set-aside folders only */
        printf("    size:    %s\n", size_of(finding));
}

static int ask_fsck(struct tool *tool, const json_t *node, json_t **ret_answer)
{
    struct chxa_error error;
    const char *path = "/v1/fsck?limit=10000";
    const char *url = ask_route(tool, node, &path);
    int rc = ask(tool, url, "GET", path, NULL, ret_answer, &error);
    return rc == TOOL_OK ? rc : ask_failed(tool, member_text(node, "node"), &error);
}

static bool is_lost_branch(const json_t *finding)
{
    return strcmp(member_text(finding, "kind"), "set_aside") == 0 &&
           strncmp(folder_of(finding), "t-branch.", strlen("t-branch.")) == 0;
}

/* The key of findings that one piece of advice can cover. */
static json_t *likeness(json_t *finding)
{
    if (member_true(finding, "converted"))
        return json_string("");
    if (strcmp(member_text(finding, "kind"), "blocked") != 0)
        return NULL;
    return json_sprintf("%s %s", member_text(finding, "message"), member_text(finding, "meaning"));
}

static void put_converted(const struct tool *tool, const char *node, const json_t *alike)
{
    json_t *names = tool_keep_json(json_object()); /* several disks can have the same folder */
    const json_t *finding;
    const char *name;
    int64_t bytes = 0;
    size_t i;
    json_array_foreach (alike, i, finding) {
        json_object_set_new(names, folder_of(finding), json_true());
        bytes += member_number(finding, "bytes");
    }
    text_wrap(
        stdout, "    fix it:  ",
        tool_printf(
            "this removes them for good (%s). It asks for each folder, unless you add --force:",
            text_bytes(bytes)),
        tool->width);
    printf("             chxa clear --node %s", node);
    json_object_foreach (names, name, finding)
        if (chxa_set_aside_valid(name))
            printf(" %s", text_safe(name));
    putchar('\n');
}

static void put_group(const struct tool *tool, const char *node, const json_t *alike)
{
    const json_t *first = json_array_get(alike, 0);
    bool is_converted = member_true(first, "converted");
    put_finding(
        tool, node,
        tool_keep_json(json_pack(
            "{s:s, s:s, s:s, s:s, s:s}", "kind", member_text(first, "kind"), "xid",
            tool_printf("%zu %s", json_array_size(alike), is_converted ? "folders" : "commits"),
            "meaning", member_text(first, "meaning"), "message",
            is_converted ? "" : member_text(first, "message"), "mend",
            is_converted ? "" : "see your choices with: chxa list --blocked")));
    if (is_converted)
        put_converted(tool, node, alike);
}

/* Checks one node, and adds its number of findings to *ret_n. Branches in lost/ go to `last`, so
 * that they are printed behind their roots. */
static int check_node(struct tool *tool, const json_t *node, json_t *last, size_t *ret_n)
{
    const char *name = text_safe(member_text(node, "node"));
    json_t *answer;
    int rc = ask_fsck(tool, node, &answer);
    if (rc != TOOL_OK)
        return rc;
    const json_t *findings = json_object_get(answer, "findings"), *finding;
    size_t i;
    *ret_n += json_array_size(findings);
    if (tool->document) {
        json_array_append(json_object_get(tool->document, "nodes"), answer);
        return rc;
    }
    const json_t *groups = tool_keep_json(advice_partition(findings, likeness));
    for (size_t at = 0; at < json_array_size(groups); at++) {
        const json_t *alike = json_array_get(groups, at);
        if (json_array_size(alike) >= ADVICE_GROUP_MIN) {
            put_group(tool, name, alike);
            continue;
        }
        json_array_foreach (alike, i, finding)
            if (is_lost_branch(finding))
                json_array_append_new(last,
                                      json_pack("{s:s,s:O}", "node", name, "finding", finding));
            else
                put_finding(tool, name, finding);
    }
    int64_t n = member_number(answer, "transactions"), folders = member_number(answer, "folders");
    if (json_array_size(findings) == 0)
        printf("%s: nothing out of order: %" PRId64 " transaction%s, %" PRId64
               " staging folder%s\n",
               name, n, n == 1 ? "" : "s", folders, folders == 1 ? "" : "s");
    if (member_true(answer, "truncated"))
        printf("%s: there are more findings: fix these, then run fsck again\n", name);
    return rc;
}

int tool_cmd_fsck(struct tool *tool)
{
    json_t *answer;
    int rc = ask_nodes(tool, &answer);
    if (tool->document)
        json_object_set_new(tool->document, "nodes", json_array());
    size_t i, n_findings = 0, n_nodes = 0;
    const json_t *node, *branch;
    json_t *last = json_array();
    json_array_foreach (json_object_get(answer, "nodes"), i, node) {
        const char *name = member_text(node, "node");
        if (!is_wanted(tool->options, name))
            continue;
        n_nodes++;
        if (member_true(node, "live")) {
            rc = tool_exit_worse(rc, check_node(tool, node, last, &n_findings));
        } else {
            tool_complain("%s is down: its disk was not checked. If it is gone for good: chxa "
                          "retire --node %s",
                          name, name);
            rc = tool_exit_worse(rc, TOOL_UNREACHABLE);
        }
    }
    json_array_foreach (last, i, branch)
        put_finding(tool, member_text(branch, "node"), json_object_get(branch, "finding"));
    json_decref(last);
    if (rc == TOOL_OK && n_nodes == 0)
        return tool_usage_error("fsck: there is no node of that name; chxa nodes lists them");
    return tool_exit_worse(rc, n_findings ? TOOL_FINDINGS : TOOL_OK);
}

/* ---- restore, clear ---- */

/* Returns the node given by --node, or the only live one. Otherwise prints why; returns NULL. */
static const json_t *the_node(const struct tool *tool, const json_t *nodes)
{
    size_t i, n = 0;
    const json_t *node, *found = NULL;
    json_array_foreach (nodes, i, node) {
        if (member_true(node, "live") && is_wanted(tool->options, member_text(node, "node"))) {
            found = node;
            n++;
        }
    }
    if (n != 1)
        tool_complain("%s", n ? "there are several nodes: choose one with --node"
                              : "no such node is running; chxa nodes lists them");
    return n == 1 ? found : NULL;
}

/* Returns the finding for the set-aside folder `name`, or NULL. */
static const json_t *find_set_aside(const json_t *findings, const char *name)
{
    size_t i;
    const json_t *finding;
    json_array_foreach (findings, i, finding)
        if (strcmp(member_text(finding, "kind"), "set_aside") == 0 &&
            strcmp(folder_of(finding), name) == 0)
            return finding;
    return NULL;
}

#define MISSING "there is no set-aside folder of that name"

static bool is_missing(const json_t *found, const char *name)
{
    return !member_true(found, "truncated") &&
           find_set_aside(json_object_get(found, "findings"), name) == NULL;
}

/* DELETE clears the folder, POST restores it. */
static int change(struct tool *tool, const json_t *node, const char *method, const char *name,
                  json_t **ret_answer, struct chxa_error *ret_error)
{
    const char *path = ask_query_add("/v1/lost", "name", name);
    if (tool->options->force && strcmp(method, "POST") == 0)
        path = ask_query_add(path, "force", "1");
    const char *url = ask_route(tool, node, &path);
    int rc = ask(tool, url, method, path, NULL, ret_answer, ret_error);
    return ret_error->code == CHXA_ERR_ROUTE_NOT_FOUND ? TOOL_NOT_FOUND : rc;
}

static int clear_one(struct tool *tool, const json_t *node, const json_t *found, const char *name)
{
    const json_t *finding = find_set_aside(json_object_get(found, "findings"), name);
    if (is_missing(found, name))
        return ask_report(tool, name, "clear", TOOL_NOT_FOUND, MISSING, NULL, NULL);
    const char *size = finding ? size_of(finding) : "size not known";
    if (tool->options->dry_run)
        return ask_report(tool, name, "clear", TOOL_OK,
                          tool_printf("would be removed for good (%s)", size), NULL, NULL);
    int rc = ask_to_lose(
        tool, name, "name", "clear", tool_printf("%s: its rows would be gone for good", size),
        tool_printf("%s on %s (%s): this deletes its rows for good. Type the name to clear:", name,
                    member_text(node, "node"), size));
    if (rc != TOOL_OK)
        return rc;
    struct chxa_error error;
    json_t *answer;
    rc = change(tool, node, "DELETE", name, &answer, &error);
    return ask_report(tool, name, "clear", rc, rc == TOOL_OK ? "removed" : "not removed", NULL,
                      &error);
}

/* Describes a restored transaction's state, and who will end it. */
static const char *describe_restored(const json_t *record)
{
    const char *xid = member_text(record, "xid");
    if (advice_is(record, "Committing"))
        return tool_printf("is transaction %s, Committing. It finishes by itself", xid);
    if (!advice_is(record, "Prepared"))
        return tool_printf("is transaction %s, %s", xid, advice_state(record));
    if (*member_text(record, "parent"))
        return tool_printf("is a branch of transaction %s, Prepared, and is committed or rolled "
                           "back with that one%s",
                           member_text(record, "parent"),
                           chxa_has_cause(record, CAUSE_BEFORE_ROOT)
                               ? ". Restore that one too: chxa fsck lists it"
                               : "");
    if (advice_was_branch(record))
        return tool_printf("is transaction %s, Prepared. Its root has ended without it, and the "
                           "rows may have been written again: see chxa show %s",
                           xid, xid);
    return tool_printf("is transaction %s, Prepared. %s: chxa commit %s%s", xid,
                       advice_copy_of(record, CHXA_TAIL_RESTORED)
                           ? "No client knows this id. To publish the rows, if its tables lack them"
                           : "Its client ends it when it starts. If it has no client any more",
                       chxa_dashes(xid), xid);
}

static int restore_one(struct tool *tool, const json_t *node, const json_t *found, const char *name)
{
    if (tool->options->dry_run && is_missing(found, name))
        return ask_report(tool, name, "restore", TOOL_NOT_FOUND, MISSING, NULL, NULL);
    if (tool->options->dry_run)
        return ask_report(tool, name, "restore", TOOL_OK, "would be made a transaction again", NULL,
                          NULL);
    struct chxa_error error;
    json_t *answer;
    int rc = change(tool, node, "POST", name, &answer, &error);
    return ask_report(tool, name, "restore", rc,
                      rc == TOOL_OK ? describe_restored(answer) : "not restored",
                      member_text(answer, "state"), &error);
}

static int for_each_folder(struct tool *tool,
                           int (*one)(struct tool *, const json_t *, const json_t *, const char *))
{
    json_t *answer, *found;
    for (size_t i = 0; i < tool->n_operands; i++)
        if (!chxa_set_aside_valid(tool->operands[i]))
            return tool_usage_error(
                "'%s' is not the name of a set-aside folder; chxa fsck lists them",
                tool->operands[i]);
    if (tool->document)
        json_object_set_new(tool->document, "results", json_array());
    int rc = ask_nodes(tool, &answer);
    if (rc != TOOL_OK)
        return rc;
    const json_t *node = the_node(tool, json_object_get(answer, "nodes"));
    if (node == NULL)
        return TOOL_USAGE;
    rc = ask_fsck(tool, node, &found);
    if (rc != TOOL_OK)
        return rc;
    for (size_t i = 0; i < tool->n_operands; i++)
        rc = tool_exit_worse(rc, one(tool, node, found, tool->operands[i]));
    return rc;
}

int tool_cmd_restore(struct tool *tool)
{
    return for_each_folder(tool, restore_one);
}

int tool_cmd_clear(struct tool *tool)
{
    return for_each_folder(tool, clear_one);
}
