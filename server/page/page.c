/* SPDX-License-Identifier: Apache-2.0
 *
 * See page.h. The common frame comes first, then the building blocks, then the pages.
 */
#include "page/page.h"

#include "base/mem.h"
#include "page/html.h"
#include "page/page_tables.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_shards.h"
#include "proto/json_exact.h"
#include "proto/member.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define WRITES_SHOWN 100u /* per transaction */
#define PARTS_SHOWN  200u
#define OPEN_SHOWN   4u /* transactions beside a sink's last commit */
#define ALIKE_SHOWN  3u /* more entries with the same advice are folded */

void page_clear(struct page *page)
{
    free(page->trouble);
    free(page->warning);
    free(page->next);
    json_decref(page->nodes);
    json_decref(page->live);
    json_decref(page->records);
    json_decref(page->sinks);
}

/* ---- the frame ---- */

static void put_head(struct buf *out, const char *node, const char *title)
{
    html_put(out,
             "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
             "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
             "<meta name=\"color-scheme\" content=\"light dark\">\n<title>%s – chxa %s</title>\n"
             "<link rel=\"stylesheet\" href=\"/ui/style.css\">\n</head>\n<body>\n",
             title, node);
}

#define SEARCH                                                                                     \
    "<form action=\"/ui/\"><input name=\"xid\" required maxlength=\"280\" placeholder=\"id, sink " \
    "or table\" aria-label=\"id, sink or table\"> <button>Show</button></form>\n"

/* The header bar: node, time, and a search field for transactions. */
static void put_top(struct buf *out, const struct page *page)
{
    html_put(out,
             "<header>\n<a class=\"home\" href=\"/ui/\">chxa</a>\n"
             "<span>node <b>%s</b> of %s%s%s</span>\n<time>%s</time>\n" SEARCH
             "</header>\n<main>\n",
             page->node, page->cluster, page->user ? ", signed in as " : "",
             page->user ? page->user : "", TIME(page->now_ms));
    if (!page->sees_all)
        html_put(out,
                 page->is_anonymous ? "<p>%s <a href=\"/ui/?sign_in=1\">Sign in</a></p>\n"
                                    : "<p>%s</p>\n",
                 "You see only your own transactions and sinks.");
    if (page->trouble)
        html_put(out, "<p class=\"alarm\">%s</p>\n", page->trouble);
    if (page->warning)
        html_put(out, "<p class=\"alarm\">Warning: %s</p>\n", page->warning);
}

static void put_foot(struct buf *out)
{
    html_put(out, "</main>\n<footer>chxad %s</footer>\n</body>\n</html>\n", CHXA_VERSION);
}

/* ---- pieces ---- */

/* Renders a text from advice.h, with its commands and its numbered choices. */
static void put_advice_text(struct buf *out, const char *text)
{
    bool in_list = false;
    while (*text) {
        size_t number = advice_choice_bytes(text), len = strcspn(text, "\n");
        char *line = mem_strndup(text + number, len - number);
        if (number)
            html_put(out, in_list ? "</li>\n<li>" : "<ol>\n<li>");
        in_list = in_list || number;
        html_put(out, chxa_has_prefix(text, "chxa ") ? "<pre>%s</pre>\n" : "<p>%s</p>\n", line);
        free(line);
        text += len + (text[len] == '\n');
    }
    if (in_list)
        html_put(out, "</li>\n</ol>\n");
}

static void put_advice(struct buf *out, const char *text, bool is_for_several)
{
    html_put(out, "<div class=\"next\"><h4>What is safe to do%s</h4>\n",
             is_for_several ? " for each of them" : "");
    put_advice_text(out, text);
    html_put(out, "</div>\n");
}

static void put_tables(struct buf *out, const json_t *record)
{
    const json_t *tables = json_object_get(record, "tables"), *name;
    size_t i;
    json_array_foreach (tables, i, name)
        html_put(out, i ? ", <b>%s</b>" : "<b>%s</b>", json_string_value(name));
}

/* "12 000 rows, 1.2 MB" */
static void put_size(struct buf *out, const json_t *record)
{
    int64_t rows = member_number(record, "rows"), bytes = member_number(record, "bytes");
    if (rows == 0 && bytes > 0) /* the tables store no rows; only their views do */
        html_put(out, "%s of views' rows", SIZE(bytes));
    else if (json_object_get(record, "rows"))
        html_put(out, "%s%s row%s, %s", member_true(record, "more_rows") ? "at least " : "",
                 COUNT(rows), PLURAL(rows), SIZE(bytes));
    else
        html_put(out, "only its node knows its tables and rows so far");
}

static bool is_here(const struct page *page, const json_t *record)
{
    return strcmp(member_text(record, "owner"), page->node) == 0;
}

static bool owner_is_down(const json_t *record)
{
    return json_is_false(json_object_get(record, "owner_live"));
}

/* Returns the CSS class for the record's severity. */
static const char *kind_of(const json_t *record)
{
    if (member_true(record, "blocked") || owner_is_down(record) || advice_line_missing(record) ||
        *member_text(record, "heuristic"))
        return "alarm";
    return member_true(record, "in_doubt") ? "doubt" : "calm";
}

/* A node's URL comes from its configuration, via the store. Never link to "javascript:…". */
static bool is_web(const char *url)
{
    return strncmp(url, "http://", 7) == 0 || strncmp(url, "https://", 8) == 0;
}

/* Links to the transaction's page on its owner, or to the owner's list for a group. */
static void put_owner_link(struct buf *out, const json_t *record)
{
    const char *url = member_text(record, "owner_url");
    bool is_one = json_object_get(record, "members") == NULL;
    if (is_web(url))
        html_put(out, "<a href=\"%s/ui/%s%s\">node %s</a>", url, is_one ? "transactions/" : "",
                 is_one ? member_text(record, "xid") : "", member_text(record, "owner"));
    else
        html_put(out, "node %s", member_text(record, "owner"));
}

/* ---- actions ---- */

/* The texts for each action's button and confirmation form. */
static const struct {
    const char *name, *button, *question;
    bool loses; /* the action loses rows */
    const char *effect;
} actions[] = {
    [PAGE_COMMIT] =
        {"commit", "Commit", "Commit", false,
         "These rows become visible. That is right only if their client will not write them again; "
         "otherwise they double. It cannot be undone."},
    [PAGE_ROLLBACK] = {"rollback", "Roll back", "Roll back", true,
                       "These rows are deleted. Nobody has seen them yet. That is right if their "
                       "client writes them again; if it does not, they are lost. "
                       "It cannot be undone."},
    [PAGE_RETRY] = {"retry", "Try again now", "Try again to commit", false,
                    "The commit is tried at once, not only after its pause."},
    [PAGE_CONVERT] = {"convert", "Convert rows", "Convert the rows of", false,
                      "The staged rows are rewritten to the table as it is now, and committed. "
                      "Dropped columns are left out, new ones get their defaults. If a value does "
                      "not fit its new type, nothing is done."},
    [PAGE_DISCARD] = {"discard", "Give up rows", "Give up rows of", true,
                      "What can be committed is committed. All other rows are given up, at most "
                      "these. Afterwards, the transaction's page says which rows to load again."},
    [PAGE_ABANDON] =
        {"abandon", "Give up for lost node", "Give up", true,
         "Do this only if the disk of that node is lost for good. Its rows are given up: "
         "load them again from their source. If the transaction was Committing, look "
         "in its tables first which rows are there."},
};

const char *page_action_name(enum page_action action)
{
    return actions[action].name;
}

char *page_mark(const json_t *record)
{
    return mem_printf("%" PRId64 " %" PRId64, member_number(record, "created_ms"),
                      member_number(record, "prepared_ms"));
}

static bool is_relayed(const struct page *page, const json_t *record)
{
    return page->relays && member_true(record, "owner_live");
}

static bool is_users(const struct page *page, const json_t *record)
{
    const char *user = member_text(record, "user");
    return *user == '\0' || strcmp(user, page->user) == 0;
}

bool page_allows(const struct page *page, const json_t *record, enum page_action action)
{
    bool is_blocked = member_true(record, "blocked") && !member_true(record, "discarding");
    bool is_prepared = advice_is(record, "Prepared");
    bool ends = action == PAGE_COMMIT || action == PAGE_ROLLBACK;
    if (advice_is_converting(record) || !(page->is_operator || (ends && is_users(page, record))))
        return false;
    if (action == PAGE_ABANDON)
        return owner_is_down(record) && !is_here(page, record) && !advice_finished(record) &&
               !advice_copies_at_hand(record);
    bool stands_in = ends && owner_is_down(record) && advice_copies_spare_owner(record);
    if (!(is_here(page, record) || is_relayed(page, record) || stands_in) ||
        (ends && *member_text(record, "parent")))
        return false;
    switch (action) {
    case PAGE_COMMIT:
        return is_prepared && !is_blocked && !advice_copy_of(record, CHXA_TAIL_CONVERTED);
    case PAGE_ROLLBACK:
        return (is_prepared || advice_is(record, "Initialized")) &&
               !advice_may_be_committed(record);
    case PAGE_RETRY: /* only a commit gets past a later one */
        return is_blocked && !chxa_has_cause(record, CAUSE_SUPERSEDED);
    case PAGE_DISCARD:
        return is_blocked && advice_discards(record);
    case PAGE_CONVERT:
        return is_blocked && advice_converts(record);
    default:
        return false;
    }
}

static char *title_of(const json_t *records, enum page_action action)
{
    size_t n = json_array_size(records);
    if (n == 1)
        return mem_printf("%s %s", actions[action].question,
                          member_text(json_array_get(records, 0), "xid"));
    return mem_printf("%s %zu transactions", actions[action].question, n);
}

/* A button that expands to explain the action and ask for a reason. */
static void put_action(struct buf *out, const struct page *page, const json_t *records,
                       enum page_action action)
{
    char *title = title_of(records, action);
    const json_t *first = json_array_get(records, 0), *record;
    /* A load balancer may send the form to any node. */
    const char *node = is_relayed(page, first) ? member_text(first, "owner") : "";
    size_t i;
    html_put(out,
             "<details class=\"end %s\"><summary>%s…</summary>\n"
             "<form method=\"post\" action=\"/ui/end%s%s\">\n<p>%s</p>\n",
             actions[action].loses ? "loses" : "keeps", actions[action].button,
             *node ? "?relay_to=" : "", node, actions[action].effect);
    const char *removal = member_text(first, "removes"); /* a group has one */
    if (*removal && action != PAGE_ROLLBACK && action != PAGE_ABANDON)
        html_put(out, "<p class=\"alarm\"><b>The commit removes %s.</b></p>\n", removal);
    json_array_foreach (records, i, record) {
        char *mark = page_mark(record);
        html_put(out, "<input type=\"hidden\" name=\"xid\" value=\"%s %s\">\n",
                 member_text(record, "xid"), mark);
        free(mark);
    }
    if (action == PAGE_CONVERT)
        html_put(out,
                 "<p><label><input type=\"checkbox\" name=\"change_values\"> Also change values "
                 "that do not fit: a number that is too large wraps around</label></p>\n");
    html_put(out,
             "<label>Reason, kept with the transaction "
             "<input name=\"reason\" required maxlength=\"1024\"></label>\n"
             "<button name=\"action\" value=\"%s\">%s</button>\n</form>\n</details>\n",
             actions[action].name, title);
    free(title);
}

static bool allows_all(const struct page *page, const json_t *records, enum page_action action)
{
    for (size_t i = 0; i < json_array_size(records); i++)
        if (!page_allows(page, json_array_get(records, i), action))
            return false;
    return true;
}

/* Buttons for a record or a group. Actions that lose rows are kept apart from the safe ones. */
static void put_buttons(struct buf *out, const struct page *page, json_t *record)
{
    json_t *members = json_object_get(record, "members");
    json_t *records = members ? json_incref(members) : json_pack("[O]", record);
    struct buf losing = {0};
    for (enum page_action action = 0; action < PAGE_ACTIONS; action++)
        if (allows_all(page, records, action))
            put_action(actions[action].loses ? &losing : out, page, records, action);
    if (losing.len) {
        html_put(out, "<details><summary>End without its rows</summary>\n");
        buf_append(out, losing.data, losing.len);
        html_put(out, "</details>\n");
    }
    buf_clear(&losing);
    json_decref(records);
}

static void put_why(struct buf *out, const struct page *page, const json_t *record)
{
    const char *why = member_text(record, "why"), *next = member_text(record, "next");
    if (*member_text(record, "progress") && !advice_is_converting(record))
        html_put(out, "<p><b>Running:</b> %s</p>\n", member_text(record, "progress"));
    if (*why)
        html_put(out, "<p class=\"why\"><b>Why:</b> %s</p>\n", why);
    /* Only the owner knows what is written so far, and what a commit is waiting for. */
    if (!advice_finished(record) && !is_here(page, record) && !owner_is_down(record) &&
        !page->relays) {
        html_put(out, "<p>Its owner knows more, and can end it: ");
        put_owner_link(out, record);
        html_put(out, "</p>\n");
    }
    if (*next)
        put_advice(out, next, json_object_get(record, "members") != NULL);
}

/* ---- the list ---- */

static void put_members(struct buf *out, const json_t *members)
{
    const json_t *record;
    size_t i;
    html_put(out, "<details><summary>Each of them</summary>\n<ul>\n");
    json_array_foreach (members, i, record) {
        html_put(out, "<li><a href=\"/ui/transactions/%s\">%s</a>: %s, ",
                 member_text(record, "xid"), member_text(record, "xid"),
                 DURATION(member_number(record, "in_state_ms")));
        put_size(out, record);
        html_put(out, "</li>\n");
    }
    html_put(out, "</ul>\n</details>\n");
}

/* "Prepared for 5m, blocked · db.t · 12 000 rows, 1.2 MB". The time is only that of the state. */
static void put_facts(struct buf *out, const json_t *record)
{
    bool is_several =
        json_object_get(record, "members") || member_number(record, "transactions") > 1;
    html_put(out,
             "<span class=\"state\">%s</span> for %s<b>%s</b><span class=\"state\">%s%s</span> · ",
             advice_state(record), is_several ? "up to " : "",
             DURATION(member_number(record, "in_state_ms")), advice_state_tail(record),
             owner_is_down(record) ? ", node down" : "");
    put_tables(out, record);
    if (json_array_size(json_object_get(record, "tables")))
        html_put(out, " · ");
    put_size(out, record);
    if (*member_text(record, "heuristic"))
        html_put(out, " · <b>%s</b>", advice_shortfall(record));
    if (json_object_get(record, "removes"))
        html_put(out, " · <b>removes %s</b>", member_text(record, "removes"));
}

/* One transaction, or a group of similar ones. */
static void put_entry(struct buf *out, const struct page *page, json_t *record)
{
    json_t *members = json_object_get(record, "members");
    const char *xid = member_text(record, "xid"), *sink = member_text(record, "sink");
    html_put(out, "<article class=\"%s\">\n<h3>", kind_of(record));
    if (members)
        html_put(out, "%s transactions of %s", COUNT(json_array_size(members)), sink);
    else
        html_put(out, "<a href=\"/ui/transactions/%s\">%s</a>", xid, xid);
    html_put(out, "</h3>\n<p class=\"facts\">");
    put_facts(out, record);
    if (!members)
        page_put_spread(out, record);
    else if (*advice_copies_node(record))
        html_put(out, " · copies on node %s", advice_copies_node(record));
    if (!members && advice_load_of(sink))
        html_put(out, " · <a href=\"/ui/sinks/%s\">a named load</a>", sink);
    else if (*sink && !members)
        html_put(out, " · sink <a href=\"/ui/sinks/%s\">%s</a>", sink, sink);
    if (!members && *member_text(record, "user"))
        html_put(out, " · user %s", member_text(record, "user"));
    html_put(out, "</p>\n");
    put_why(out, page, record);
    put_buttons(out, page, record);
    if (members)
        put_members(out, members);
    html_put(out, "</article>\n");
}

/* Several entries with the same advice. Each keeps its own buttons, and a reason of its own. */
static void put_section(struct buf *out, const struct page *page, const json_t *section)
{
    const json_t *entries = json_object_get(section, "entries");
    const char *why = member_text(section, "why");
    bool has_own_reasons = false;
    json_t *entry;
    size_t i;
    json_array_foreach (entries, i, entry)
        has_own_reasons |= *member_text(entry, "why") != '\0';
    html_put(out, "<article class=\"%s\">\n<h3>%s transactions</h3>\n<p class=\"facts\">",
             kind_of(section), COUNT(member_number(section, "transactions")));
    put_facts(out, section);
    html_put(out, "</p>\n");
    if (*why)
        html_put(out, "<p class=\"why\"><b>Why:</b> %s</p>\n", why);
    put_advice(out, member_text(section, "next"), true);
    html_put(out, "<details%s><summary>Each of them</summary>\n",
             has_own_reasons || json_array_size(entries) <= ALIKE_SHOWN ? " open" : "");
    json_array_foreach (entries, i, entry)
        put_entry(out, page, entry);
    html_put(out, "</details>\n</article>\n");
}

static void put_entries(struct buf *out, const struct page *page, const json_t *entries)
{
    json_t *sections = advice_sections(entries), *section;
    size_t i;
    json_array_foreach (sections, i, section) {
        if (json_array_size(json_object_get(section, "entries")) > 1)
            put_section(out, page, section);
        else
            put_entry(out, page, section);
    }
    json_decref(sections);
}

static int older_first(const void *left, const void *right)
{
    int64_t a = member_number(*(json_t *const *)left, "in_state_ms");
    int64_t b = member_number(*(json_t *const *)right, "in_state_ms");
    return (a < b) - (a > b);
}

static bool has_record(const struct page *page, const char *xid)
{
    for (size_t i = 0; i < json_array_size(page->records); i++)
        if (strcmp(member_text(json_array_get(page->records, i), "xid"), xid) == 0)
            return true;
    return false;
}

/* A root stands for its branches. A branch is listed only if it waits alone for an operator. */
static json_t *listed_records(const struct page *page)
{
    json_t *listed = json_array(), *record;
    size_t i;
    json_array_foreach (page->records, i, record)
        if (*member_text(record, "parent") == '\0' ||
            (advice_branch_awaits_person(record) &&
             !has_record(page, member_text(record, "parent"))))
            json_array_append(listed, record);
    return listed;
}

static void put_list(struct buf *out, const struct page *page)
{
    json_t *listed = listed_records(page), *groups = advice_group(listed);
    size_t n = json_array_size(groups);
    json_t **sorted = mem_array(n, sizeof *sorted);
    for (size_t i = 0; i < n; i++)
        sorted[i] = json_incref(json_array_get(groups, i));
    qsort(sorted, n, sizeof *sorted, older_first);
    for (size_t i = 0; i < n; i++)
        json_array_set_new(groups, i, sorted[i]);
    put_entries(out, page, groups);
    free(sorted);
    json_decref(groups);
    json_decref(listed);
}

/* ---- nodes, disks ---- */

/* Sums up this page's records that wait for the node. See advice_node_down. */
static json_t *waiting_for(const struct page *page, const char *node)
{
    int64_t n = 0, spared = 0, rows = 0, longest_ms = 0;
    const json_t *record;
    size_t i;
    json_array_foreach (page->records, i, record) {
        if (strcmp(member_text(record, "owner"), node) != 0 || !member_true(record, "in_doubt"))
            continue;
        int64_t in_state_ms = member_number(record, "in_state_ms");
        n++;
        if (advice_copies_spare_owner(record)) {
            spared++;
            continue;
        }
        rows += member_number(record, "rows");
        longest_ms = in_state_ms > longest_ms ? in_state_ms : longest_ms;
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:b}", "in_doubt", (json_int_t)n, "spared",
                     (json_int_t)spared, "rows", (json_int_t)rows, "longest_ms",
                     (json_int_t)longest_ms, "more_rows", !page->is_whole);
}

static void put_node(struct buf *out, const struct page *page, const json_t *node)
{
    const char *name = member_text(node, "node"), *url = member_text(node, "url");
    bool is_live = member_true(node, "live"), is_this = strcmp(name, page->node) == 0;
    bool is_asked = is_this || json_object_get(node, "why");
    const char *told = is_this ? page->trouble : json_string_value(json_object_get(node, "why"));
    char *why = advice_node_why(node, told);
    json_t *waiting = waiting_for(page, name);
    bool is_spare = !is_live && !told && advice_node_idle(waiting);
    html_put(out, "<article class=\"%s\">\n<h3>", !why ? "calm" : is_spare ? "doubt" : "alarm");
    if (is_web(url) && !is_this)
        html_put(out, "<a href=\"%s/ui/\">%s</a>", url, name);
    else
        html_put(out, "%s", name);
    html_put(out, "</h3>\n<p class=\"facts\"><span class=\"state\">%s</span>",
             !is_live   ? "down"
             : why      ? "not ready"
             : is_asked ? "ready"
                        : "runs");
    if (page->is_whole || member_number(waiting, "in_doubt"))
        html_put(out, " · %s%s in doubt", COUNT(member_number(waiting, "in_doubt")),
                 page->is_whole ? "" : " or more");
    html_put(out, "</p>\n");
    if (why && !(is_this && told)) /* this node's trouble is at the top of the page */
        html_put(out, "<p><b>Why:</b> %s</p>\n", why);
    if (!is_live) {
        char *next = advice_node_down(waiting, told != NULL);
        put_advice(out, next, false);
        free(next);
    }
    free(why);
    json_decref(waiting);
    html_put(out, "</article>\n");
}

static void put_nodes(struct buf *out, const struct page *page)
{
    const json_t *node;
    size_t i;
    if (json_array_size(page->nodes) == 0)
        return;
    html_put(out, "<section>\n<h2>Nodes</h2>\n");
    json_array_foreach (page->nodes, i, node)
        put_node(out, page, node);
    html_put(out, "</section>\n");
}

static void put_disks(struct buf *out, const struct page *page)
{
    html_put(out, "<section>\n<h2>Disks of this node</h2>\n<ul class=\"disks\">\n");
    for (size_t i = 0; i < page->n_disks; i++) {
        const struct coord_disk *disk = &page->disks[i];
        bool is_short = disk->trouble || disk->free_bytes < disk->bytes / 20;
        html_put(out, "<li class=\"%s\"><b>", is_short ? "alarm" : "calm");
        if (disk->trouble)
            html_put(out, "%s</b>", disk->trouble);
        else
            html_put(out, "%s free</b> of %s", SIZE(disk->free_bytes), SIZE(disk->bytes));
        html_put(out, " for %s: <code>%s</code></li>\n",
                 disk->has_store ? "the store" : "staged rows", disk->path);
    }
    html_put(out, "</ul>\n<p>Staged: %s in %s part%s.</p>\n</section>\n",
             SIZE(page->stats.staged_bytes), COUNT(page->stats.staged_parts),
             PLURAL(page->stats.staged_parts));
}

/* ---- the overview ---- */

enum list { LIST_DOUBT, LIST_BLOCKED, LIST_OPEN, LIST_COMMITS, LIST_SINKS, LIST_LOADS, LISTS };
static const struct {
    const char *show, *title, *none;
    void (*put)(struct buf *out, const struct page *page);
} lists[LISTS] = {
    {"doubt", "In doubt", "Nothing is in doubt.", put_list},
    {"blocked", "Blocked", "No commit is blocked.", put_list},
    {"open", "Being written", "No transaction is being written.", put_list},
    {"commits", "Recent commits", "Nothing was committed lately.", page_put_commits},
    {"sinks", "Sinks", "No sink is in use.", page_put_sinks},
    {"loads", "Loads",
     "No load of Python or Spark has a name. Those of chxa load are under Recent commits.",
     page_put_loads},
};

static void put_summary(struct buf *out, const struct page *page)
{
    json_t *listed = listed_records(page);
    size_t n = json_array_size(listed), blocked = 0, down = 0, i;
    int64_t single_rows = 0;
    bool has_copies = false;
    const json_t *record;
    json_array_foreach (listed, i, record) {
        single_rows += advice_copies_single_rows(record);
        has_copies |= member_number(record, "copies") > 1;
        blocked += member_true(record, "blocked");
        down += owner_is_down(record);
    }
    json_decref(listed);
    const char *more = page->next && !page->is_later ? " or more" : "";
    bool is_blocked_list = strcmp(page->show, "blocked") == 0;
    html_put(out, "<p class=\"summary %s\"><b>%s%s</b> transaction%s %s",
             blocked || down ? "alarm" : "doubt", COUNT(n), more, PLURAL(n),
             is_blocked_list ? "blocked" : "in doubt");
    if (page->is_later)
        html_put(out, " on this page");
    if (blocked && !is_blocked_list)
        html_put(out, ", <b>%s</b> blocked", COUNT(blocked));
    if (down)
        html_put(out, ", <b>%s</b> on a node that is down", COUNT(down));
    if (has_copies)
        html_put(out, "; <b>%s</b> prepared row%s with only one copy", COUNT(single_rows),
                 PLURAL(single_rows));
    html_put(out, "</p>\n");
}

void page_put_overview(struct buf *out, const struct page *page)
{
    size_t at = LIST_DOUBT;
    for (size_t i = 0; i < LISTS; i++)
        at = strcmp(lists[i].show, page->show) == 0 ? i : at;
    json_t *listed = listed_records(page);
    size_t n = at >= LIST_SINKS ? json_object_size(page->sinks) : json_array_size(listed);
    json_decref(listed);
    char *title = n && at != LIST_COMMITS
                      ? mem_printf("%s: %zu%s", lists[at].title, n, page->next ? "+" : "")
                      : mem_strdup(lists[at].title);
    put_head(out, page->node, page->trouble ? "Not ready" : title);
    free(title);
    put_top(out, page);
    html_put(out, "<nav>");
    for (size_t i = 0; i < LISTS; i++)
        html_put(out,
                 i == at ? "<a href=\"/ui/?show=%s\" aria-current=\"page\">%s</a>\n"
                         : "<a href=\"/ui/?show=%s\">%s</a>\n",
                 lists[i].show, lists[i].title);
    html_put(out, "</nav>\n<section>\n<h2>%s</h2>\n", lists[at].title);
    if (n && at <= LIST_BLOCKED)
        put_summary(out, page);
    if (page->records && n == 0)
        html_put(out, "<p class=\"summary calm\">%s</p>\n",
                 page->next ? "None on this page." : lists[at].none);
    if (n)
        lists[at].put(out, page);
    if (page->records && page->next)
        html_put(out, "<p><a href=\"/ui/?show=%s&#38;page=%s\">More %s</a></p>\n", page->show,
                 page->next, at >= LIST_SINKS ? lists[at].show : "transactions");
    html_put(out, "</section>\n");
    put_nodes(out, page);
    if (page->sees_all)
        put_disks(out, page);
    put_foot(out);
}

/* ---- a sink's progress ---- */

static void put_meta(struct buf *out, const json_t *holder)
{
    const json_t *meta = json_object_get(holder, "meta");
    char *text = meta && !json_is_null(meta) ? chxa_json_dump(meta, JSON_ENCODE_ANY) : NULL;
    if (text)
        html_put(out, "<pre>%s</pre>\n", text);
    else
        html_put(out, "<p>Its client has sent no <code>meta</code>.</p>\n");
    free(text);
}

/* Shows the sink's last commit above the page's records, which belong to that sink. */
static void put_progress(struct buf *out, const struct page *page, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    if (json_is_object(checkpoint)) {
        html_put(out, "<h3>Committed up to <small>%s, %s ago</small></h3>\n",
                 member_text(checkpoint, "xid"),
                 DURATION(page->now_ms - member_number(checkpoint, "committed_ms")));
        put_meta(out, checkpoint);
    } else {
        html_put(out, "<p>%s</p>\n",
                 json_is_object(sink) ? "Nothing is committed yet."
                                      : "Cannot read the last commit: reload the page.");
    }
    json_t *ordered = advice_commit_order(page->records);
    for (size_t i = 0; i < json_array_size(ordered) && i < OPEN_SHOWN; i++) {
        const json_t *record = json_array_get(ordered, i);
        html_put(out,
                 "<h3>This one goes up to <small><a href=\"/ui/transactions/%s\">%s</a>, "
                 "%s</small></h3>\n",
                 member_text(record, "xid"), member_text(record, "xid"), advice_state(record));
        put_meta(out, record);
    }
    json_decref(ordered);
}

static void put_sink_state(struct buf *out, const struct page *page)
{
    const json_t *sink = json_object_get(page->sinks, page->xid);
    size_t n = json_array_size(page->records);
    html_put(out, "<h2>Sink %s</h2>\n<p class=\"facts\">epoch %s · %s%s open</p>\n", page->xid,
             json_is_object(sink) ? COUNT(member_number(sink, "epoch")) : "unknown", COUNT(n),
             page->next ? " or more" : "");
    put_progress(out, page, sink);
    if (n > OPEN_SHOWN)
        html_put(out, "<p>These are the first %s.</p>\n", COUNT(OPEN_SHOWN));
}

void page_put_sink(struct buf *out, const struct page *page)
{
    size_t n = json_array_size(page->records);
    put_head(out, page->node, page->xid);
    put_top(out, page);
    html_put(out, "<section>\n");
    if (advice_load_of(page->xid))
        page_put_load(out, page);
    else
        put_sink_state(out, page);
    html_put(out, "</section>\n<section>\n<h2>Open transactions</h2>\n");
    put_entries(out, page, page->records);
    if (n == 0)
        html_put(out, "<p class=\"summary calm\">None.</p>\n");
    html_put(out, "</section>\n");
    put_foot(out);
}

void page_put_found(struct buf *out, const struct page *page)
{
    put_head(out, page->node, page->xid);
    put_top(out, page);
    html_put(out, "<section>\n<h2>Open transactions for %s</h2>\n", page->xid);
    put_list(out, page);
    if (json_array_size(page->records) == 0)
        html_put(out, "<p>None has such an id, sink or table. A finished transaction is found only "
                      "by its whole id.</p>\n");
    if (page->next)
        html_put(out, "<p>There may be more: see <code>chxa list</code>.</p>\n");
    html_put(out, "</section>\n");
    put_foot(out);
}

/* ---- one transaction ---- */

/* A line of the timeline. time_ms is 0 if the event has not happened or its time is unknown. */
static void put_event(struct buf *out, const char *kind, int64_t time_ms, const char *title)
{
    html_put(out, "<li class=\"%s\"><time>%s</time> <b>%s</b> ", kind, time_ms ? TIME(time_ms) : "",
             title);
}

static void put_who(struct buf *out, const char *user, const char *address)
{
    if (*user)
        html_put(out, *address ? "by user %s from %s " : "by user %s%s ", user, address);
}

static void put_begun(struct buf *out, const json_t *record)
{
    put_event(out, "done", member_number(record, "created_ms"), "Begun");
    put_who(out, member_text(record, "user"), member_text(record, "address"));
    if (advice_load_of(member_text(record, "sink")))
        html_put(out, "as <a href=\"/ui/sinks/%s\">a named load</a>, ",
                 member_text(record, "sink"));
    else if (*member_text(record, "sink"))
        html_put(out, "by sink <a href=\"/ui/sinks/%s\">%s</a>, epoch %s, ",
                 member_text(record, "sink"), member_text(record, "sink"),
                 COUNT(member_number(record, "epoch")));
    html_put(out, "at node %s</li>\n", member_text(record, "owner"));
}

static void put_written(struct buf *out, const json_t *record)
{
    const json_t *writes = json_object_get(record, "writes"), *write;
    int64_t first_ms = 0, last_ms = 0, n = 0;
    size_t i;
    json_array_foreach (writes, i, write) {
        int64_t time_ms = member_number(write, "time_ms");
        n += *member_text(write, "view") == '\0';
        first_ms = first_ms == 0 || time_ms < first_ms ? time_ms : first_ms;
        last_ms = time_ms > last_ms ? time_ms : last_ms;
    }
    put_event(out, n ? "done" : "later", first_ms, "Written");
    put_size(out, record);
    if (writes)
        html_put(out, " in %s write%s", COUNT(n), PLURAL(n));
    if (last_ms > first_ms)
        html_put(out, ", the last at %s", TIME(last_ms));
    html_put(out, "</li>\n");
}

static void put_end(struct buf *out, const struct page *page, const json_t *record)
{
    int64_t changed_ms = member_number(record, "changed_ms");
    bool is_asked = member_true(record, "blocked") || member_number(record, "tries") > 0;
    const char *reason = member_text(record, "given_reason");
    if (advice_is(record, "Initialized") || (advice_is(record, "Prepared") && !is_asked)) {
        put_event(out, "now", 0, "Open");
        html_put(out, "nobody has asked for a commit or a rollback</li>\n");
        return;
    }
    if (advice_is(record, "Prepared"))
        put_event(out, "done", 0, "Commit asked for");
    else
        put_event(out, "done", changed_ms,
                  advice_is(record, "Committing") ? "Commit decided"
                  : advice_is(record, "Aborting") ? "Rollback decided"
                                                  : advice_state(record));
    put_who(out, member_text(record, "ended_by"), member_text(record, "ended_from"));
    if (*reason)
        html_put(out, "(%s)", reason);
    html_put(out, "</li>\n");
    int64_t tries = member_number(record, "tries"),
            next_ms = member_number(record, "next_try_ms") - page->now_ms;
    if (tries == 0)
        return;
    put_event(out, "now", 0, "Waiting");
    html_put(out, "after %s tr%s. Last error: %s. Next try in %s</li>\n", COUNT(tries),
             tries == 1 ? "y" : "ies", member_text(record, "reason"), DURATION(next_ms));
}

static void put_timeline(struct buf *out, const struct page *page, const json_t *record)
{
    int64_t prepared_ms = member_number(record, "prepared_ms");
    html_put(out, "<ol class=\"timeline\">\n");
    put_begun(out, record);
    put_written(out, record);
    if (prepared_ms || advice_is(record, "Prepared")) {
        put_event(out, "done", prepared_ms, "Prepared");
        html_put(out, "the rows survive a crash and a power cut%s</li>\n",
                 *advice_copies_node(record) && advice_copies_single_rows(record) == 0
                     ? ", and the loss of one machine"
                     : "");
    }
    const char *converted = member_text(record, "converted_to");
    if (*converted) {
        put_event(out, "done", 0, "Converted");
        html_put(out, "its rows were rewritten as <a href=\"/ui/transactions/%s\">%s</a></li>\n",
                 converted, converted);
    }
    put_end(out, page, record);
    char *takeover = advice_copies_takeover(record);
    if (*takeover) {
        put_event(out, "done", 0, "Taken over");
        html_put(out, "%s</li>\n", takeover);
    }
    free(takeover);
    html_put(out, "</ol>\n");
}

static void put_parts(struct buf *out, const json_t *record)
{
    const json_t *write, *part;
    bool is_converted = *member_text(record, "converted_to") && !*member_text(record, "heuristic");
    const char *fate = is_converted ? " (converted)" : " (given up)";
    size_t i, j, n = 0;
    json_array_foreach (json_object_get(record, "writes"), i, write) {
        /* A finished record keeps only the number of parts. */
        if (json_array_size(json_object_get(write, "parts")) == 0 &&
            member_number(write, "part_count") && n < PARTS_SHOWN) {
            html_put(out, "<tr><td>%s.%s</td><td>%s part%s</td><td>%s</td><td>%s</td></tr>\n",
                     member_text(write, "database"), member_text(write, "table"),
                     COUNT(member_number(write, "part_count")),
                     PLURAL(member_number(write, "part_count")),
                     COUNT(member_number(write, "rows")), SIZE(member_number(write, "bytes")));
            n++;
        }
        json_array_foreach (json_object_get(write, "parts"), j, part) {
            if (n++ == PARTS_SHOWN)
                html_put(
                    out,
                    "<tr><td colspan=\"4\">… and more: <code>chxa show --parts</code></td></tr>\n");
            if (n > PARTS_SHOWN)
                return;
            html_put(out, "<tr><td>%s.%s</td><td>%s%s</td><td>%s</td><td>%s</td></tr>\n",
                     member_text(write, "database"), member_text(write, "table"),
                     member_text(part, "name"), member_true(part, "discarded") ? fate : "",
                     COUNT(member_number(part, "rows")), SIZE(member_number(part, "bytes")));
        }
    }
}

static void put_writes(struct buf *out, const json_t *record)
{
    const json_t *write, *writes = json_object_get(record, "writes");
    size_t i;
    html_put(out, "<h2>Writes</h2>\n<div class=\"wide\"><table>\n<tr><th>Write</th><th>Table</th>"
                  "<th>Rows</th><th>Bytes</th><th>At</th></tr>\n");
    json_array_foreach (writes, i, write) {
        const char *view = member_text(write, "view");
        if (i == WRITES_SHOWN) {
            html_put(out, "<tr><td colspan=\"5\">… and %s more: <code>chxa show</code></td></tr>\n",
                     COUNT(json_array_size(writes) - i));
            break;
        }
        if (advice_is_share(record, write))
            continue;
        html_put(out, *view ? "<tr><td>by view %s</td>" : "<tr><td>%s</td>",
                 *view ? view : member_text(write, "write_id"));
        html_put(out, "<td>%s.%s</td><td>%s</td><td>%s</td><td>%s</td></tr>\n",
                 member_text(write, "database"), member_text(write, "table"),
                 COUNT(member_number(write, "rows")),
                 advice_is_spread(record, write) ? "–" : SIZE(member_number(write, "bytes")),
                 TIME(member_number(write, "time_ms")));
    }
    html_put(out, "</table></div>\n<details><summary>Parts</summary>\n<div class=\"wide\"><table>\n"
                  "<tr><th>Table</th><th>Part</th><th>Rows</th><th>Bytes</th></tr>\n");
    put_parts(out, record);
    html_put(out, "</table></div></details>\n");
}

void page_put_transaction(struct buf *out, const struct page *page)
{
    json_t *record = json_array_get(page->records, 0);
    const json_t *sink = json_object_get(page->sinks, member_text(record, "sink"));
    put_head(out, page->node, page->xid);
    put_top(out, page);
    html_put(out, "<article class=\"%s\">\n<h2>%s</h2>\n<p class=\"facts\">", kind_of(record),
             page->xid);
    put_facts(out, record);
    page_put_spread(out, record);
    html_put(out, "</p>\n");
    put_why(out, page, record);
    put_buttons(out, page, record);
    html_put(out, "</article>\n");
    page_put_shards(out, record);
    html_put(out, "<section>\n<h2>What has happened</h2>\n");
    put_timeline(out, page, record);
    html_put(out, "</section>\n");
    if (sink && !advice_load_of(member_text(record, "sink"))) {
        html_put(out, "<section>\n<h2>Its sink</h2>\n");
        put_progress(out, page, sink);
        html_put(out, "</section>\n");
    } else if (!json_is_null(json_object_get(record, "meta"))) {
        html_put(out, "<section>\n<h2>Meta</h2>\n");
        put_meta(out, record);
        html_put(out, "</section>\n");
    }
    if (json_array_size(json_object_get(record, "writes")) > 0) {
        html_put(out, "<section>\n");
        put_writes(out, record);
        html_put(out, "</section>\n");
    }
    put_foot(out);
}

/* ---- results and errors ---- */

void page_put_results(struct buf *out, const struct page *page, enum page_action action)
{
    char *title = title_of(page->records, action), *given_up = advice_given_up(page->records);
    const json_t *record;
    size_t i;
    put_head(out, page->node, title);
    put_top(out, page);
    html_put(out,
             "<section>\n<h2>%s</h2>\n<div class=\"wide\"><table>\n"
             "<tr><th>Transaction</th><th>Result</th><th>Rows</th></tr>\n",
             title);
    json_array_foreach (page->records, i, record) {
        const char *xid = member_text(record, "xid"), *shortfall = advice_shortfall(record);
        html_put(out,
                 "<tr class=\"%s\"><td><a href=\"/ui/transactions/%s\">%s</a></td><td>%s%s%s</td>"
                 "<td>%s</td></tr>\n",
                 member_true(record, "done") && !*shortfall ? "calm" : "alarm", xid, xid,
                 member_text(record, "result"), *shortfall ? "; " : "", shortfall,
                 COUNT(member_number(record, "rows")));
    }
    html_put(out, "</table></div>\n");
    if (given_up)
        put_advice_text(out, given_up);
    html_put(out, "<p><a href=\"/ui/\">Back to what is in doubt</a></p>\n</section>\n");
    put_foot(out);
    free(given_up);
    free(title);
}

void page_put_error(struct buf *out, const char *node, const char *code, const char *message)
{
    put_head(out, node, code);
    html_put(out,
             "<header><a class=\"home\" href=\"/ui/\">chxa</a> <span>node <b>%s</b></span>\n" SEARCH
             "</header>\n"
             "<main>\n<article class=\"alarm\"><h2>%s</h2>\n<p>%s</p></article>\n",
             node, code, message);
    put_foot(out);
}
