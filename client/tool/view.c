/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction as the tool shows it.
 */
#include "view.h"

#include "ask.h"
#include "cmd_list.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_offers.h"
#include "proto/advice_shards.h"
#include "text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* The most transactions to fetch one by one, for details that the list omits. A list of ten
 * thousand must not cause ten thousand requests. */
#define LOOKED_MAX 100u
/* After this many jobs, fetch all sinks at once. */
#define JOBS_MAX 100u

static const struct table_column columns[] = {
    {"XID", false, 0, 0},    {"STATE", false, 0, 0},  {"SINCE", false, 0, 0}, {"ROWS", true, 1, 0},
    {"TABLE", false, 2, 32}, {"OWNER", false, 3, 24}, {"SINK", false, 4, 32}, {"AGE", false, 5, 0},
};

void view_init(struct view *view, struct tool *tool)
{
    *view = (struct view){.tool = tool, .sinks = json_object(), .silent = json_object()};
}

void view_clear(struct view *view)
{
    json_decref(view->live);
    json_decref(view->sinks);
    json_decref(view->silent);
    json_decref(view->branches);
}

static bool keep_sinks(void *context, json_t *sinks)
{
    struct view *view = context;
    size_t i;
    json_t *sink;
    json_array_foreach (sinks, i, sink)
        json_object_set(view->sinks, member_text(sink, "sink"), sink);
    return true;
}

/* Fetches the sinks of a job's subtasks together: their names differ only in the final number. */
json_t *view_sink(struct view *view, const char *name)
{
    size_t bytes = strlen(name);
    if (bytes == 0)
        return NULL;
    while (bytes > 0 && isdigit((unsigned char)name[bytes - 1]))
        bytes--;
    const char *job = view->jobs < JOBS_MAX ? tool_printf("%.*s", (int)bytes, name) : "";
    if (!json_object_get(view->sinks, name) && !json_object_get(view->sinks, job)) {
        view->jobs++;
        json_object_set_new(view->sinks, job, json_null());
        int rc = list_sinks(view->tool, ask_query_add("", "prefix", job), keep_sinks, view);
        if (rc != TOOL_OK)
            view->sinks_rc = rc;
    }
    json_t *known = json_object_get(view->sinks, name);
    return json_is_object(known) ? known : NULL;
}

/* Gets the full record from its owner, which knows most, or else from any node. NULL on failure. */
static json_t *ask_owner(struct view *view, json_t *record, bool is_live)
{
    struct chxa_error error;
    const char *url = member_text(record, "owner_url");
    const char *path = ask_txn_path(member_text(record, "xid"), "");
    json_t *whole;
    if (is_live && *url && json_object_get(view->silent, url) == NULL) {
        struct tool quick = *view->tool;
        quick.client = ask_quick(view->tool);
        if (ask(&quick, url, "GET", path, NULL, &whole, &error) == TOOL_OK)
            return whole;
        json_object_set_new(view->silent, url, json_true());
    }
    if (json_object_get(view->silent, url))
        json_object_set_new(record, "owner_silent", json_true());
    return ask(view->tool, NULL, "GET", path, NULL, &whole, &error) == TOOL_OK ? whole : NULL;
}

/* Returns the whole record, if it is still the same. */
static const json_t *look_up(struct view *view, json_t *record, bool is_live)
{
    static const char *const names[] = {"reason",   "causes",     "blocked",
                                        "progress", "overwrites", "deletes"};
    if (view->looked >= LOOKED_MAX)
        return NULL;
    view->looked++;
    const json_t *whole = ask_owner(view, record, is_live);
    /* If the state has changed since the listing, the new fields would not match it. */
    bool is_same = whole && advice_is(whole, advice_state(record));
    for (size_t i = 0; is_same && i < sizeof names / sizeof names[0]; i++)
        if (json_object_get(whole, names[i]))
            json_object_set(record, names[i], json_object_get(whole, names[i]));
    return is_same ? whole : NULL;
}

static bool keep_branches(void *context, json_t *records)
{
    size_t i;
    json_t *record;
    json_array_foreach (records, i, record)
        if (*member_text(record, "parent"))
            json_object_set(context, member_text(record, "xid"), record);
    return true;
}

static void add_branches(struct view *view, json_t *record)
{
    if (view->branches == NULL && advice_in_doubt(record) &&
        json_array_size(json_object_get(record, "branches")) > 0) {
        view->branches = json_object();
        view->has_branches = list_pages(view->tool, "?in_doubt=1&branches=1", keep_branches,
                                        view->branches) == TOOL_OK;
    }
    advice_copies_add_lines(record, view->branches, view->has_branches);
}

void view_complete(struct view *view, json_t *record)
{
    size_t mark = tool_mark();
    bool in_doubt = advice_in_doubt(record), finished = advice_finished(record);
    if (!finished && !view->asked_nodes) {
        view->live = ask_live_nodes(view->tool);
        view->asked_nodes = true;
    }
    bool is_live = json_object_get(view->live, member_text(record, "owner")) != NULL;
    bool is_asked = in_doubt || (!finished && json_object_get(record, "writes"));
    char *removal = advice_removal(is_asked ? look_up(view, record, is_live) : NULL);
    add_branches(view, record);
    advice_set_reader(record, ask_reader(view->tool));
    advice_add(record, view->live, in_doubt ? view_sink(view, member_text(record, "sink")) : NULL);
    if (removal) /* a listed record lacks the writes */
        json_object_set_new(record, "removes", json_string(removal));
    free(removal);
    tool_release(mark);
}

void view_put_scope(struct tool *tool)
{
    if (advice_sees_all(ask_reader(tool)))
        return;
    if (tool->document)
        json_object_set_new(tool->document, "only_own", json_true());
    else
        text_wrap(stdout, "", ADVICE_ONLY_OWN, tool->width);
}

/* ---- the row ---- */

void view_columns(struct table *table)
{
    table_init(table, columns, sizeof columns / sizeof columns[0]);
}

static const char *colour_of(const json_t *record)
{
    if (member_true(record, "blocked") || json_is_false(json_object_get(record, "owner_live")) ||
        advice_line_missing(record) || advice_branch_awaits_person(record))
        return "31";
    return member_true(record, "in_doubt") ? "33" : NULL;
}

static const char *table_cell(const json_t *record)
{
    const json_t *tables = json_object_get(record, "tables");
    size_t n = json_array_size(tables);
    const char *first = n ? json_string_value(json_array_get(tables, 0)) : "";
    return text_safe(n > 1 ? tool_printf("%s +%zu", first, n - 1) : first);
}

/* "n1 +2": the owner, and the number of other nodes that have rows. Or "n1, copy n2". */
static const char *owner_cell(const json_t *record)
{
    const json_t *line;
    size_t i, n = 0;
    json_array_foreach (json_object_get(record, "branches"), i, line)
        n += !advice_line_is_root(record, line);
    const char *owner = member_text(record, "owner"), *copy = advice_copies_node(record);
    if (n == 0 && advice_copies_files_gone(json_object_get(record, "copy")))
        return text_safe(tool_printf("%s, copy GONE", owner));
    if (n == 0 && *copy)
        return text_safe(tool_printf("%s, copy %s", owner, copy));
    return text_safe(n && !json_object_get(record, "members") ? tool_printf("%s +%zu", owner, n)
                                                              : owner);
}

enum note { NOTE_WHOSE, NOTE_MEMBERS, NOTE_REMOVES, NOTE_WHY, NOTE_NEXT };

static const char *note(const char *label, const char *text)
{
    return *text ? tool_printf("%-6s%s", label, text) : NULL;
}

/* "user ann; sinks job.1, job.2", for a group. */
static const char *whose(const json_t *group)
{
    const json_t *sinks = json_object_get(group, "sinks");
    const char *user = member_text(group, "user");
    size_t n = json_array_size(sinks);
    const char *text = tool_printf("%s%s%ssink%s", *user ? "user " : "", user, *user ? "; " : "",
                                   n > 1 ? "s" : "");
    for (size_t i = 0; i < n && i < ADVICE_SINKS_MAX; i++)
        text = tool_printf("%s%s %s", text, i ? "," : "", member_at(sinks, i));
    return n > ADVICE_SINKS_MAX ? tool_printf("%s and %zu more", text, n - ADVICE_SINKS_MAX) : text;
}

static struct table_row *add_row(struct table *table, const json_t *record)
{
    struct table_row *row = table_add(table);
    const char *rows = json_is_integer(json_object_get(record, "rows"))
                           ? text_count(member_number(record, "rows"))
                           : "";
    row->cells[0] = text_safe(member_text(record, "xid"));
    row->cells[1] = tool_printf("%s%s", text_safe(advice_state(record)), advice_state_tail(record));
    row->cells[2] = text_duration(member_number(record, "in_state_ms"));
    row->cells[3] = tool_printf("%s%s", rows, member_true(record, "more_rows") ? "+" : "");
    row->cells[4] = table_cell(record);
    row->cells[5] = owner_cell(record);
    row->cells[6] = text_safe(member_text(record, "sink"));
    row->cells[7] = text_duration(member_number(record, "age_ms"));
    row->colour = colour_of(record);
    if (json_object_get(record, "members")) {
        row->notes[NOTE_WHOSE] = note("of:", whose(record));
        row->notes[NOTE_MEMBERS] =
            tool_printf("each: chxa list %s--sink '%s'", advice_finished(record) ? "--all " : "",
                        member_text(record, "sink"));
    }
    if (json_object_get(record, "removes"))
        row->notes[NOTE_REMOVES] = tool_printf("removes: %s", member_text(record, "removes"));
    row->notes[NOTE_WHY] = note("why:", member_text(record, "why"));
    return row;
}

static void add_section(struct table *table, const json_t *section)
{
    const json_t *entries = json_object_get(section, "entries");
    const char *why = member_text(section, "why"), *next = member_text(section, "next");
    size_t n = json_array_size(entries);
    for (size_t i = 0; i + 1 < n; i++)
        add_row(table, json_array_get(entries, i));
    struct table_row *last = add_row(table, json_array_get(entries, n - 1));
    const char *count = text_count(member_number(section, "transactions"));
    if (*why)
        last->notes[NOTE_WHY] =
            note("why:", n > 1 ? tool_printf("for all %s: %s", count, why) : why);
    if (*next && member_number(section, "transactions") > 1)
        next = tool_printf("This applies to each of the %s transactions above.\n%s", count, next);
    last->notes[NOTE_NEXT] = note("next:", next);
}

void view_add_rows(struct table *table, const json_t *entries)
{
    const json_t *sections = tool_keep_json(advice_sections(entries));
    for (size_t i = 0; i < json_array_size(sections); i++)
        add_section(table, json_array_get(sections, i));
}
