/* SPDX-License-Identifier: Apache-2.0
 *
 * See page.h. The common frame comes first, then the building blocks, then the pages with lists.
 */
#include "page/page.h"

#include "base/mem.h"
#include "page/html.h"
#include "page/page_pieces.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_shards.h"
#include "proto/json_exact.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define OPEN_SHOWN  4u /* transactions beside a sink's last commit */
#define ALIKE_SHOWN 3u /* more entries with the same advice are folded */

void page_clear(struct page *page)
{
    free(page->trouble);
    free(page->warning);
    free(page->next);
    json_decref(page->reader);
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
    "<form action=\"/ui/\"><input name=\"xid\" required placeholder=\"id, sink "                   \
    "or table\" aria-label=\"id, sink or table\"> <button>Show</button></form>\n"

/* The header bar: node, time, and a search field for transactions. */
void page_put_top(struct buf *out, const struct page *page, const char *title)
{
    const char *user = member_text(page->reader, "user");
    put_head(out, page->node, title);
    html_put(out,
             "<header>\n<a class=\"home\" href=\"/ui/\">chxa</a>\n"
             "<span>node <b>%s</b> of %s%s%s</span>\n<time>%s</time>\n" SEARCH
             "</header>\n<main>\n",
             page->node, page->cluster, *user ? ", signed in as " : "", user, TIME(page->now_ms));
    if (!page->sees_all)
        html_put(out,
                 page->is_anonymous ? "<p>%s <a href=\"/ui/?sign_in=1\">Sign in</a></p>\n"
                                    : "<p>%s</p>\n",
                 ADVICE_ONLY_OWN);
    if (page->trouble)
        html_put(out, "<p class=\"alarm\">%s</p>\n", page->trouble);
    if (page->warning)
        html_put(out, "<p class=\"alarm\">Warning: %s</p>\n", page->warning);
}

void page_put_foot(struct buf *out)
{
    html_put(out, "</main>\n<footer>chxad %s</footer>\n</body>\n</html>\n", CHXA_VERSION);
}

/* ---- pieces ---- */

void page_put_advice_text(struct buf *out, const char *text)
{
    bool in_list = false;
    while (*text) {
        size_t number = advice_choice_bytes(text), len = strcspn(text, "\n");
        char *line = mem_strndup(text + number, len - number);
        if (number)
            html_put(out, in_list ? "</li>\n<li>" : "<ol>\n<li>");
        in_list = in_list || number;
        char *command = chxa_has_prefix(line, "Ask ") ? strstr(line, " chxa ") : nullptr;
        if (command) {
            *command++ = '\0';
            html_put(out, "<p>%s <code>%s</code></p>\n", line, command);
        } else {
            html_put(out, chxa_has_prefix(text, "chxa ") ? "<pre>%s</pre>\n" : "<p>%s</p>\n", line);
        }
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
    page_put_advice_text(out, text);
    html_put(out, "</div>\n");
}

static void put_tables(struct buf *out, const json_t *record)
{
    const json_t *tables = json_object_get(record, "tables"), *name;
    size_t i;
    json_array_foreach (tables, i, name)
        html_put(out, i ? ", <b>%s</b>" : "<b>%s</b>", json_string_value(name));
}

void page_put_size(struct buf *out, const json_t *record)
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

const char *page_kind_of(const json_t *record)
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

static bool has_offer(const json_t *record)
{
    bool is_offered = false;
    for (enum advice_action action = ADVICE_COMMIT; action < ADVICE_ACTIONS; action++) {
        char *refusal = advice_refusal(record, action);
        is_offered |= refusal == nullptr;
        free(refusal);
    }
    return is_offered;
}

void page_put_why(struct buf *out, const struct page *page, const json_t *record)
{
    const char *why = member_text(record, "why"), *next = member_text(record, "next");
    if (*member_text(record, "progress") && !advice_is_converting(record))
        html_put(out, "<p><b>Running:</b> %s</p>\n", member_text(record, "progress"));
    if (*why)
        html_put(out, "<p class=\"why\"><b>Why:</b> %s</p>\n", why);
    /* Only the owner knows what is written so far, and what a commit is waiting for. */
    if (!advice_finished(record) && !is_here(page, record) && !owner_is_down(record) &&
        !page->relays) {
        html_put(out, "<p>Its owner knows more%s: ", has_offer(record) ? ", and can end it" : "");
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
        page_put_size(out, record);
        html_put(out, "</li>\n");
    }
    html_put(out, "</ul>\n</details>\n");
}

void page_put_facts(struct buf *out, const json_t *record)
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
    page_put_size(out, record);
    if (*member_text(record, "heuristic"))
        html_put(out, " · <b>%s</b>", advice_shortfall(record));
    if (json_object_get(record, "removes"))
        html_put(out, " · <b>%s %s</b>", advice_removal_verb(record),
                 member_text(record, "removes"));
}

/* " · sinks a, b", for a group. */
static void put_sinks(struct buf *out, const json_t *sinks)
{
    size_t n = json_array_size(sinks);
    for (size_t i = 0; i < n && i < ADVICE_SINKS_MAX; i++)
        html_put(out, "%s<a href=\"/ui/sinks/%s\">%s</a>",
                 i        ? ", "
                 : n == 1 ? " · sink "
                          : " · sinks ",
                 member_at(sinks, i), member_at(sinks, i));
    if (n > ADVICE_SINKS_MAX)
        html_put(out, " and %s more", COUNT(n - ADVICE_SINKS_MAX));
}

/* One transaction, or a group of similar ones. */
static void put_entry(struct buf *out, const struct page *page, json_t *record)
{
    json_t *members = json_object_get(record, "members");
    const char *xid = member_text(record, "xid"), *sink = member_text(record, "sink");
    html_put(out, "<article class=\"%s\">\n<h3>", page_kind_of(record));
    if (members)
        html_put(out, "%s transactions of %s", COUNT(json_array_size(members)), sink);
    else
        html_put(out, "<a href=\"/ui/transactions/%s\">%s</a>", xid, xid);
    html_put(out, "</h3>\n<p class=\"facts\">");
    page_put_facts(out, record);
    if (!members)
        page_put_spread(out, record);
    else if (*advice_copies_node(record))
        html_put(out, " · copies on node %s", advice_copies_node(record));
    if (!members && advice_load_of(sink))
        html_put(out, " · <a href=\"/ui/sinks/%s\">a named load</a>", sink);
    else if (*sink && !members)
        html_put(out, " · sink <a href=\"/ui/sinks/%s\">%s</a>", sink, sink);
    put_sinks(out, json_object_get(record, "sinks"));
    if (*member_text(record, "user"))
        html_put(out, " · user %s", member_text(record, "user"));
    if (json_array_size(page->nodes) > 1)
        html_put(out, " · node %s", member_text(record, "owner"));
    html_put(out, "</p>\n");
    page_put_why(out, page, record);
    json_t *records = members ? json_incref(members) : json_pack("[O]", record);
    if (members && page->cuts_sinks)
        html_put(out,
                 strchr(sink, '*') ? "<p>%s <a href=\"/ui/?xid=%s\">Show all of them</a></p>\n"
                                   : "<p>%s <a href=\"/ui/sinks/%s\">Show all of them</a></p>\n",
                 "This page may have only a part of them.", sink);
    else
        page_put_buttons(out, page, records);
    json_decref(records);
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
             page_kind_of(section), COUNT(member_number(section, "transactions")));
    page_put_facts(out, section);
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

/* A root stands for its branches. A branch is listed only if it waits alone for an operator, or if a
 * search has found it and not its root. */
static json_t *listed_records(const struct page *page)
{
    json_t *listed = json_array(), *record;
    size_t i;
    json_array_foreach (page->records, i, record)
        if (*member_text(record, "parent") == '\0' ||
            ((advice_branch_awaits_person(record) ||
              (page->is_search && *member_text(record, "copy_of") == '\0')) &&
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
    int64_t n = 0, branches = 0, spared = 0, rows = 0, longest_ms = 0;
    const json_t *record;
    size_t i;
    json_array_foreach (page->records, i, record) {
        if (strcmp(member_text(record, "owner"), node) != 0 || !member_true(record, "in_doubt"))
            continue;
        int64_t in_state_ms = member_number(record, "in_state_ms");
        n++;
        branches += *member_text(record, "parent") != '\0';
        if (advice_copies_spare_owner(record)) {
            spared++;
            continue;
        }
        rows += member_number(record, "rows");
        longest_ms = in_state_ms > longest_ms ? in_state_ms : longest_ms;
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:b, s:b}", "in_doubt", (json_int_t)n, "branches",
                     (json_int_t)branches, "spared", (json_int_t)spared, "rows", (json_int_t)rows,
                     "longest_ms", (json_int_t)longest_ms, "more_rows", !page->is_whole, "only_own",
                     !page->sees_all);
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
    if (is_web(url) && !is_this && !page->relays) /* else only a load balancer may reach it */
        html_put(out, "<a href=\"%s/ui/\">%s</a>", url, name);
    else
        html_put(out, "%s", name);
    html_put(out, "</h3>\n<p class=\"facts\"><span class=\"state\">%s</span>",
             !is_live   ? "down"
             : why      ? "not ready"
             : is_asked ? "ready"
                        : "runs");
    if (page->is_whole || member_number(waiting, "in_doubt"))
        html_put(out, " · %s%s%s in doubt", COUNT(member_number(waiting, "in_doubt")),
                 page->is_whole ? "" : " or more", page->sees_all ? "" : " of yours");
    if (member_number(waiting, "branches"))
        html_put(out, ", counting branches and copies");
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
    const char *show, *title, *none, *none_of_yours;
    void (*put)(struct buf *out, const struct page *page);
} lists[LISTS] = {
    {"doubt", "In doubt", "Nothing is in doubt.", "None of your transactions is in doubt.",
     put_list},
    {"blocked", "Blocked", "No commit is blocked.", "None of your commits is blocked.", put_list},
    {"open", "Being written", "No transaction is being written.",
     "None of your transactions is being written.", put_list},
    {"commits", "Recent commits", "Nothing was committed lately.",
     "None of the latest commits is yours.", page_put_commits},
    {"sinks", "Sinks", "No sink is in use.", "You have no sink.", page_put_sinks},
    {"loads", "Loads",
     "No load of Python or Spark has a name. Those of chxa load are under Recent commits.",
     "None of your loads of Python or Spark has a name. Those of chxa load are under Recent "
     "commits.",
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
    html_put(out, "<p class=\"summary %s\"><b>%s%s</b> transaction%s%s %s",
             blocked || down ? "alarm" : "doubt", COUNT(n), more, PLURAL(n),
             page->sees_all ? "" : " of yours", is_blocked_list ? "blocked" : "in doubt");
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
    page_put_top(out, page, page->trouble ? "Not ready" : title);
    free(title);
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
        html_put(out, page->sees_all ? "<p class=\"summary calm\">%s</p>\n" : "<p>%s</p>\n",
                 page->next || page->is_later ? "None on this page."
                 : page->sees_all             ? lists[at].none
                                              : lists[at].none_of_yours);
    if (n)
        lists[at].put(out, page);
    if (page->records && page->next)
        html_put(out, "<p><a href=\"/ui/?show=%s&#38;page=%s\">More %s</a></p>\n", page->show,
                 page->next, at >= LIST_SINKS ? lists[at].show : "transactions");
    html_put(out, "</section>\n");
    put_nodes(out, page);
    if (page->sees_all)
        put_disks(out, page);
    page_put_foot(out);
}

/* ---- a sink's progress ---- */

void page_put_meta(struct buf *out, const json_t *holder)
{
    const json_t *meta = json_object_get(holder, "meta");
    char *text = meta && !json_is_null(meta) ? chxa_json_dump(meta, JSON_ENCODE_ANY) : NULL;
    if (text)
        html_put(out, "<pre>%s</pre>\n", text);
    else
        html_put(out, "<p>Its client has sent no <code>meta</code>.</p>\n");
    free(text);
}

void page_put_progress(struct buf *out, const struct page *page, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    if (json_is_object(checkpoint)) {
        html_put(out, "<h3>Committed up to <small>%s, %s ago</small></h3>\n",
                 member_text(checkpoint, "xid"),
                 DURATION(page->now_ms - member_number(checkpoint, "committed_ms")));
        page_put_meta(out, checkpoint);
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
        page_put_meta(out, record);
    }
    json_decref(ordered);
}

static void put_sink_state(struct buf *out, const struct page *page)
{
    const json_t *sink = json_object_get(page->sinks, page->xid);
    size_t n = json_array_size(page->records);
    html_put(out, "<h2>Sink %s</h2>\n<p class=\"facts\">epoch %s · %s open</p>\n", page->xid,
             json_is_object(sink) ? COUNT(member_number(sink, "epoch")) : "unknown",
             COUNT(n + page->n_left_out));
    page_put_progress(out, page, sink);
    if (n > OPEN_SHOWN)
        html_put(out, "<p>These are the first %s.</p>\n", COUNT(OPEN_SHOWN));
}

/* Buttons for all prepared transactions of the sink, unless the list has them as one entry. */
static void put_backlog(struct buf *out, const struct page *page)
{
    json_t *prepared = json_array(), *record;
    size_t i;
    json_array_foreach (page->records, i, record)
        if (advice_is(record, "Prepared") && *member_text(record, "parent") == '\0' &&
            (json_array_size(prepared) == 0 ||
             strcmp(member_text(record, "user"),
                    member_text(json_array_get(prepared, 0), "user")) == 0))
            json_array_append(prepared, record);
    json_t *entries = advice_group(prepared);
    struct buf buttons = {};
    if (json_array_size(entries) > 1)
        page_put_buttons(&buttons, page, prepared);
    if (buttons.len) {
        html_put(out,
                 "<article class=\"doubt\">\n<h3>%s prepared transactions together</h3>\n"
                 "<p>They are committed oldest first. Their advice is below.</p>\n",
                 COUNT(json_array_size(prepared)));
        buf_append(out, buttons.data, buttons.len);
        html_put(out, "</article>\n");
    }
    buf_clear(&buttons);
    json_decref(entries);
    json_decref(prepared);
}

void page_put_sink(struct buf *out, const struct page *page)
{
    size_t n = json_array_size(page->records);
    page_put_top(out, page, page->xid);
    html_put(out, "<section>\n");
    if (advice_load_of(page->xid))
        page_put_load(out, page);
    else
        put_sink_state(out, page);
    html_put(out, "</section>\n<section>\n<h2>Open transactions</h2>\n");
    if (page->n_left_out)
        html_put(out, "<p>These are the oldest %s. The others follow when these have ended.</p>\n",
                 COUNT(n));
    put_backlog(out, page);
    put_list(out, page);
    if (n == 0)
        html_put(out, "<p class=\"summary calm\">None.</p>\n");
    html_put(out, "</section>\n");
    page_put_foot(out);
}

void page_put_found(struct buf *out, const struct page *page)
{
    page_put_top(out, page, page->xid);
    if (page->has_id)
        html_put(out,
                 "<p>There is also <a href=\"/ui/transactions/%s\">a transaction with the id "
                 "%s</a>.</p>\n",
                 page->xid, page->xid);
    html_put(out, "<section>\n<h2>Open transactions for %s</h2>\n", page->xid);
    if (page->next)
        html_put(out,
                 "<p class=\"alarm\">This list is not complete. Search for more of the name, or "
                 "run <code>chxa list</code>.</p>\n");
    else if (json_array_size(page->records) == 0)
        html_put(out,
                 "<p>None%s has such an id, sink or table. A finished transaction is found only "
                 "by its whole id.</p>\n",
                 page->sees_all ? "" : " of yours");
    put_list(out, page);
    html_put(out, "</section>\n");
    page_put_foot(out);
}

/* ---- errors ---- */

void page_put_error(struct buf *out, const char *node, const char *code, const char *message)
{
    put_head(out, node, code);
    html_put(out,
             "<header><a class=\"home\" href=\"/ui/\">chxa</a> <span>node <b>%s</b></span>\n" SEARCH
             "</header>\n"
             "<main>\n<article class=\"alarm\"><h2>%s</h2>\n<p>%s</p></article>\n",
             node, code, message);
    page_put_foot(out);
}
