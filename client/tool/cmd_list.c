/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa list: the cluster's transactions. A table of unfinished ones is printed when all pages have
 * come, so that it can begin with those that need an operator. Any other list is printed page by page,
 * so that it starts at once and needs memory for only one page, however long it is.
 */
#include "cmd_list.h"

#include "ask.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_offers.h"
#include "text.h"
#include "view.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define PAGE_ROWS "1000" /* the largest page that a node returns */

struct totals {
    uint64_t n, in_doubt, blocked;
    uint64_t single_rows; /* prepared, with only one copy */
    bool has_copies;      /* some transaction asks for them */
};

struct listing {
    struct tool *tool;
    struct view view;
    struct table table;
    struct totals totals;
    uint64_t limit; /* UINT64_MAX: none */
    json_t *held;   /* the records that the table will show next */
};

/* ---- the filter ---- */

/* For --sink 'job.*.7', the node matches up to the first wildcard; the tool matches the rest. */
bool list_is_pattern(const char *sink)
{
    return sink && strpbrk(sink, "*?") != NULL;
}

const char *list_query_sink(const char *query, const char *sink)
{
    if (!list_is_pattern(sink))
        return ask_query_add(query, "sink", sink);
    int len = (int)strcspn(sink, "*?[\\");
    return len ? ask_query_add(query, "sink", tool_printf("%.*s*", len, sink)) : query;
}

static bool is_wanted(const struct tool *tool, const json_t *record)
{
    const char *sink = tool->options->sink;
    if (advice_repeats_original(record) && !tool->options->branches)
        return false;
    return !list_is_pattern(sink) || fnmatch(sink, member_text(record, "sink"), 0) == 0;
}

static bool is_state(const char *text, size_t bytes)
{
    for (int state = CHXA_STATE_INITIALIZED; state <= CHXA_STATE_ABORTED; state++) {
        const char *name = chxa_state_name((enum chxa_txn_state)state);
        if (strlen(name) == bytes && memcmp(name, text, bytes) == 0)
            return true;
    }
    return false;
}

/* --state: names of states, separated by commas. */
static int check_states(const struct tool_options *options)
{
    for (size_t i = 0; i < options->state.n; i++) {
        const char *word = options->state.items[i];
        while (true) {
            size_t bytes = strcspn(word, ",");
            if (!is_state(word, bytes))
                return tool_usage_error("--state: '%.*s' is not a state; use Initialized, "
                                        "Prepared, Committing, Committed, Aborting or Aborted",
                                        (int)bytes, word);
            if (word[bytes] == '\0')
                break;
            word += bytes + 1;
        }
    }
    return TOOL_OK;
}

/* Returns [database.]table without backticks, as a record lists it. */
static const char *plain_table(const char *text)
{
    const char *rest = text, *name = text_read_name(&rest, ".");
    if (name && *rest == '.') {
        rest++;
        const char *table = text_read_name(&rest, "");
        name = table ? tool_printf("%s.%s", name, table) : NULL;
    }
    return name && *rest == '\0' ? name : text;
}

/* The query of GET /v1/transactions: "?…", or "". */
static const char *make_query(const struct tool_options *options)
{
    const char *query = "", *states = "";
    for (size_t i = 0; i < options->state.n; i++)
        states = tool_printf("%s%s%s", states, i ? "," : "", options->state.items[i]);
    if (*states)
        query = ask_query_add(query, "state", states);
    else if (options->in_doubt)
        query = ask_query_add(query, "state", "Prepared,Committing,Aborting");
    else if (!options->all)
        query = ask_query_add(query, "unfinished", "1");
    if (options->owner)
        query = ask_query_add(query, "owner", options->owner);
    if (options->sink)
        query = list_query_sink(query, options->sink);
    if (options->table)
        query = ask_query_add(query, "table", plain_table(options->table));
    if (options->older_than.given)
        query = ask_query_add(query, "older_than_ms",
                              tool_printf("%" PRIu64, options->older_than.value));
    if (options->in_doubt && options->state.n)
        query = ask_query_add(query, "in_doubt", "1");
    if (options->blocked)
        query = ask_query_add(query, "blocked", "1");
    if (options->branches)
        query = ask_query_add(query, "branches", "1");
    return query;
}

/* what: the list's name, in the path and in the answer. */
static int pages_of(struct tool *tool, const char *what, const char *query, list_function *each,
                    void *context)
{
    json_t *next = NULL, *answer;
    int rc;
    do {
        size_t mark = tool_mark();
        const char *path = tool_printf("/v1/%s%s", what, query);
        path = ask_query_add(path, "limit", PAGE_ROWS);
        if (next)
            path = ask_query_add(path, "page", json_string_value(next));
        json_decref(next);
        next = NULL;
        rc = ask_get(tool, "list", path, &answer);
        if (rc == TOOL_OK && each(context, json_object_get(answer, what)) &&
            json_is_string(json_object_get(answer, "next")))
            next = json_incref(json_object_get(answer, "next"));
        tool_release(mark);
    } while (next);
    return rc;
}

int list_pages(struct tool *tool, const char *query, list_function *each, void *context)
{
    return pages_of(tool, "transactions", query, each, context);
}

int list_sinks(struct tool *tool, const char *query, list_function *each, void *context)
{
    return pages_of(tool, "sinks", query, each, context);
}

/* ---- printing ---- */

static int older_first(const void *left, const void *right)
{
    int64_t a = member_number(*(json_t *const *)left, "created_ms");
    int64_t b = member_number(*(json_t *const *)right, "created_ms");
    return (a > b) - (a < b);
}

/* The store sorts by id, but users want the oldest first. */
static void sort(json_t *records)
{
    size_t n = json_array_size(records);
    json_t **sorted = tool_alloc(n * sizeof(json_t *));
    for (size_t i = 0; i < n; i++)
        sorted[i] = json_incref(json_array_get(records, i));
    qsort(sorted, n, sizeof(json_t *), older_first);
    for (size_t i = 0; i < n; i++)
        json_array_set_new(records, i, sorted[i]);
}

static void complete(struct listing *listing, json_t *record)
{
    view_complete(&listing->view, record);
    listing->totals.single_rows += (uint64_t)advice_copies_single_rows(record);
    listing->totals.has_copies |= member_number(record, "copies") > 1;
}

/* Returns 0 for a blocked commit, 1 for another that is under way or has a reason, and else 2. */
static int turn_of(const json_t *record)
{
    if (member_true(record, "blocked"))
        return 0;
    return advice_is(record, "Committing") || *advice_obstacle(record) ? 1 : 2;
}

/* Prints the held records. Groups similar transactions, unless --sink is given. */
static void put_held(struct listing *listing)
{
    struct tool *tool = listing->tool;
    json_t *held = listing->held, *record;
    size_t i;
    sort(held);
    /* Only the first ones are looked up at their owners, so those with trouble go first. */
    for (int turn = 0; turn <= 2; turn++)
        json_array_foreach (held, i, record)
            if (json_object_get(record, "next") == NULL && turn_of(record) == turn)
                complete(listing, record);
    view_add_rows(&listing->table, tool->options->sink ? held : tool_keep_json(advice_group(held)));
    table_flush(&listing->table, stdout, tool->width, tool->colour);
    json_array_clear(held);
}

static bool may_list_finished(const struct tool_options *options)
{
    bool is_named = false;
    for (size_t i = 0; i < options->state.n; i++)
        is_named |= strstr(options->state.items[i], "Committed") != NULL ||
                    strstr(options->state.items[i], "Aborted") != NULL;
    return !options->in_doubt && (options->state.n ? is_named : options->all);
}

static bool page_came(void *context, json_t *records)
{
    struct listing *listing = context;
    struct tool *tool = listing->tool;
    json_t *record;
    size_t i;
    sort(records);
    json_array_foreach (records, i, record) {
        if (listing->totals.n >= listing->limit)
            break;
        if (!is_wanted(tool, record))
            continue;
        listing->totals.n++;
        listing->totals.in_doubt += advice_in_doubt(record);
        listing->totals.blocked += member_true(record, "blocked");
        if (tool->document) { /* the JSON is streamed */
            complete(listing, record);
            printf("%s\n    %s", listing->totals.n > 1 ? "," : "",
                   tool_json_text(record, JSON_COMPACT | JSON_ENSURE_ASCII));
        } else if (tool->options->quiet) {
            puts(text_safe(member_text(record, "xid")));
        } else {
            json_array_append(listing->held, record);
        }
    }
    if (may_list_finished(tool->options))
        put_held(listing);
    fflush(stdout);
    return listing->totals.n < listing->limit;
}

/* ---- branches and copies that wait for an operator ---- */

struct waiting {
    json_t *live;    /* the running nodes */
    json_t *roots;   /* the unfinished ones, as keys */
    json_t *records; /* the branches and copies */
    bool has_table;  /* the list is about a table, which a branch may have, and its root not */
};

static bool keep_waiting(void *context, json_t *records)
{
    struct waiting *waiting = context;
    json_t *record;
    size_t i;
    json_array_foreach (records, i, record) {
        const json_t *node = json_object_get(waiting->live, member_text(record, "owner"));
        json_object_set_new(record, "owner_live", json_boolean(node != NULL));
        if (*member_text(record, "parent") == '\0')
            json_object_set_new(waiting->roots, member_text(record, "xid"), json_true());
        else if (advice_branch_awaits_person(record) ||
                 (waiting->has_table && *member_text(record, "copy_of") == '\0'))
            json_array_append(waiting->records, record);
    }
    return true;
}

/* An unfinished root speaks for its branches. A finished one is in no plain list. */
static int list_waiting(struct listing *listing, const char *query)
{
    struct tool *tool = listing->tool;
    struct waiting waiting = {tool_keep_json(json_object()), tool_keep_json(json_object()),
                              tool_keep_json(json_array()), tool->options->table != NULL};
    json_t *answer, *node;
    size_t i;
    int rc = ask_get(tool, "list", "/v1/nodes", &answer);
    const json_t *nodes = rc == TOOL_OK ? json_object_get(answer, "nodes") : NULL;
    /* A release that shows no addresses knows no branches. */
    if (json_object_get(json_array_get(nodes, 0), "addresses") == NULL)
        return rc;
    json_array_foreach (nodes, i, node)
        if (member_true(node, "live"))
            json_object_set_new(waiting.live, member_text(node, "node"), json_true());
    rc = list_pages(tool, ask_query_add(query, "branches", "1"), keep_waiting, &waiting);
    for (i = json_array_size(waiting.records); i > 0; i--)
        if (json_object_get(waiting.roots,
                            member_text(json_array_get(waiting.records, i - 1), "parent")))
            json_array_remove(waiting.records, i - 1);
    if (json_array_size(waiting.records))
        page_came(listing, waiting.records);
    return rc;
}

/* ---- rows in lost/ ---- */

/* A request of its own: it waits for a frozen node, and no list may fail for that. */
json_t *list_node_counts(struct tool *tool, const char *name)
{
    struct chxa_error ignored;
    json_t *counts = tool_keep_json(json_object()), *answer, *node;
    size_t i;
    if (ask(tool, NULL, "GET", "/v1/nodes?check=all", NULL, &answer, &ignored) != TOOL_OK)
        return counts;
    const json_t *nodes = json_object_get(answer, "nodes");
    json_array_foreach (nodes, i, node)
        if (member_true(node, "live") && json_object_get(node, name))
            json_object_set(counts, member_text(node, "node"), json_object_get(node, name));
    return counts;
}

static void put_lost(struct tool *tool, json_t *lost)
{
    const char *way = advice_sees_all(ask_reader(tool)) ? "see chxa fsck" : "tell an operator";
    const char *node;
    json_t *count;
    json_object_foreach (lost, node, count) {
        json_int_t n = json_integer_value(count);
        if (json_is_null(count))
            printf("node %s did not say whether it has rows in lost/: %s\n", text_safe(node), way);
        else if (n)
            printf("node %s has %s folder%s in lost/: %s\n", text_safe(node), text_count(n),
                   n == 1 ? "" : "s", way);
    }
}

/* Scripts pass the ids of --quiet on to commit and rollback, which no branch takes. */
static bool shows_waiting(const struct tool_options *options)
{
    return !options->branches && !options->all && !options->quiet && !options->sink &&
           !options->owner && options->state.n == 0;
}

int tool_cmd_list(struct tool *tool)
{
    struct listing listing = {
        .tool = tool, .limit = UINT64_MAX, .held = tool_keep_json(json_array())};
    int rc = check_states(tool->options);
    if (rc != TOOL_OK)
        return rc;
    if (tool->options->limit.given)
        listing.limit = tool->options->limit.value;
    view_init(&listing.view, tool);
    view_columns(&listing.table);
    if (tool->document) {
        printf("{\n  \"chxa\": 1,\n  \"command\": \"%s\",\n  \"transactions\": [",
               tool_command_name(tool->command));
        tool->is_streaming = true;
    }
    const char *query = make_query(tool->options);
    rc = list_pages(tool, query, page_came, &listing);
    if (rc == TOOL_OK && shows_waiting(tool->options))
        rc = list_waiting(&listing, query);
    put_held(&listing);
    fflush(stdout);
    bool is_plain = strcmp(query, "?unfinished=1") == 0;
    json_t *lost = rc == TOOL_OK && is_plain && shows_waiting(tool->options)
                       ? list_node_counts(tool, "lost_folders")
                       : NULL;
    if (tool->document) {
        const json_t *failure = json_object_get(tool->document, "error");
        const char *error = failure ? tool_json_text(failure, JSON_ENSURE_ASCII) : NULL;
        printf("\n  ],\n");
        if (rc == TOOL_OK && !advice_sees_all(ask_reader(tool)))
            printf("  \"only_own\": true,\n");
        if (lost)
            printf("  \"lost_folders\": %s,\n", tool_json_text(lost, JSON_ENSURE_ASCII));
        printf("  \"in_doubt\": %" PRIu64 ",\n  \"blocked\": %" PRIu64
               ",\n  \"prepared_rows_one_copy\": %" PRIu64 ",\n%s%s%s  \"exit\": %d\n}\n",
               listing.totals.in_doubt, listing.totals.blocked, listing.totals.single_rows,
               error ? "  \"error\": " : "", error ? error : "", error ? ",\n" : "", rc);
    } else if (rc == TOOL_OK && !tool->options->quiet) {
        const struct totals *totals = &listing.totals;
        bool is_red = tool->colour && totals->blocked;
        if (totals->n == 0)
            puts(is_plain ? "no unfinished transaction; --all shows the finished ones"
                          : "no transaction");
        else
            printf("\n%" PRIu64 " transaction%s, %" PRIu64 " in doubt, %s%" PRIu64 " blocked%s\n",
                   totals->n, totals->n == 1 ? "" : "s", totals->in_doubt, is_red ? "\033[31m" : "",
                   totals->blocked, is_red ? "\033[0m" : "");
        if (totals->has_copies && totals->in_doubt)
            printf("prepared rows with only one copy: %s\n", text_count(totals->single_rows));
        put_lost(tool, lost);
        view_put_scope(tool);
    }
    view_clear(&listing.view);
    return rc;
}
