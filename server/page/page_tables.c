/* SPDX-License-Identifier: Apache-2.0
 *
 * See page_tables.h.
 */
#include "page/page_tables.h"

#include "base/mem.h"
#include "page/html.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_shards.h"
#include "proto/member.h"

#include <stdlib.h>

#define TABLE_BEGIN "<div class=\"wide\"><table>\n"
#define TABLE_END   "</table></div>\n"

static void put_link(struct buf *out, const char *xid)
{
    html_put(out, "<a href=\"/ui/transactions/%s\">%s</a>", xid, xid);
}

/* ---- shards ---- */

void page_put_spread(struct buf *out, const json_t *record)
{
    size_t n = json_array_size(json_object_get(record, "branches"));
    if (*member_text(record, "parent")) {
        html_put(out, " · a %s of ", *member_text(record, "copy_of") ? "copy" : "branch");
        put_link(out, member_text(record, "parent"));
    } else if (n > 1) {
        html_put(out, " · on %s nodes", COUNT(n));
    }
    char *place = advice_copies_place(record);
    if (*place)
        html_put(out, " · copy: %s", place);
    free(place);
}

static void put_shard(struct buf *out, const json_t *root, const json_t *line)
{
    char shards[ADVICE_SHARDS_BYTES];
    char *state = advice_line_state(line);
    const char *copy = advice_copies_node(line);
    html_put(out, "<tr class=\"%s\"><td>%s</td><td>%s%s%s</td><td>",
             advice_line_alarms(line) ? "alarm" : "calm", advice_shards(shards, line),
             member_text(line, "node"), *copy ? ", copy " : "", copy);
    if (advice_line_is_root(root, line))
        html_put(out, "%s", state);
    else
        html_put(out, "<a href=\"/ui/transactions/%s\">%s</a>", member_text(line, "xid"), state);
    if (*member_text(line, "reason"))
        html_put(out, "<br><small>%s</small>", member_text(line, "reason"));
    html_put(out, "</td><td>%s</td><td>%s</td></tr>\n", COUNT(member_number(line, "rows")),
             SIZE(member_number(line, "bytes")));
    free(state);
}

void page_put_shards(struct buf *out, const json_t *root)
{
    const json_t *lines = json_object_get(root, "branches");
    if (json_array_size(lines) == 0)
        return;
    html_put(out, "<section>\n<h2>Shards</h2>\n" TABLE_BEGIN "<tr><th>Shard</th><th>Node</th>"
                  "<th>State</th><th>Rows</th><th>Bytes</th></tr>\n");
    for (size_t i = 0; i < json_array_size(lines); i++)
        put_shard(out, root, json_array_get(lines, i));
    html_put(out, TABLE_END "</section>\n");
}

/* ---- recent commits ---- */

static int later_first(const void *left, const void *right)
{
    int64_t a = member_number(*(json_t *const *)left, "changed_ms");
    int64_t b = member_number(*(json_t *const *)right, "changed_ms");
    return (a < b) - (a > b);
}

static void put_commit(struct buf *out, const json_t *record)
{
    const json_t *tables = json_object_get(record, "tables");
    const char *heuristic = member_text(record, "heuristic"), *sink = member_text(record, "sink");
    html_put(out, "<tr class=\"%s\"><td>", *heuristic ? "alarm" : "calm");
    put_link(out, member_text(record, "xid"));
    if (*heuristic)
        html_put(out, "<br><small>%s</small>", advice_shortfall(record));
    html_put(out, "</td><td>%s ago</td><td>%s", DURATION(member_number(record, "in_state_ms")),
             member_at(tables, 0));
    if (json_array_size(tables) > 1)
        html_put(out, " <small>and %s more</small>", COUNT(json_array_size(tables) - 1));
    if (json_object_get(record, "removes"))
        html_put(out, "<br><small>%s %s</small>", advice_removal_verb(record),
                 member_text(record, "removes"));
    html_put(out, "</td><td class=\"number\">%s</td><td>%s</td><td>",
             COUNT(member_number(record, "rows")), member_text(record, "owner"));
    if (*sink && !advice_load_of(sink))
        html_put(out, "<a href=\"/ui/sinks/%s\">%s</a>", sink, sink);
    html_put(out, "</td></tr>\n");
}

void page_put_commits(struct buf *out, const struct page *page)
{
    size_t n = json_array_size(page->records);
    json_t **sorted = mem_array(n, sizeof(json_t *));
    for (size_t i = 0; i < n; i++)
        sorted[i] = json_array_get(page->records, i);
    qsort(sorted, n, sizeof(json_t *), later_first);
    html_put(out, TABLE_BEGIN "<tr><th>Transaction</th><th>When</th><th>Table</th>"
                              "<th>Rows</th><th>Node</th><th>Sink</th></tr>\n");
    for (size_t i = 0; i < n; i++)
        put_commit(out, sorted[i]);
    html_put(out, TABLE_END "<p>To see older ones, run <code>chxa list --all</code>.</p>\n");
    free(sorted);
}

/* ---- sinks ---- */

static void put_sink(struct buf *out, const struct page *page, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    const char *name = member_text(sink, "sink");
    html_put(out, "<tr><td><a href=\"/ui/sinks/%s\">%s</a></td><td class=\"number\">%s</td>", name,
             name, COUNT(member_number(sink, "epoch")));
    if (json_is_object(checkpoint))
        html_put(out, "<td>%s ago</td><td>%s</td></tr>\n",
                 DURATION(page->now_ms - member_number(checkpoint, "committed_ms")),
                 member_text(checkpoint, "xid"));
    else
        html_put(out, "<td>never</td><td></td></tr>\n");
}

void page_put_sinks(struct buf *out, const struct page *page)
{
    html_put(out, TABLE_BEGIN "<tr><th>Sink</th><th>Epoch</th><th>Last commit</th>"
                              "<th>Its transaction</th></tr>\n");
    for (void *at = json_object_iter(page->sinks); at; at = json_object_iter_next(page->sinks, at))
        put_sink(out, page, json_object_iter_value(at));
    html_put(out, TABLE_END);
}

/* ---- named loads ---- */

/* Returns a load's name: from its meta if it is there, as for a name that is no id, and else from
 * its sink's name. */
static const char *load_name(const char *sink_name, const json_t *checkpoint)
{
    const char *name = member_text(json_object_get(checkpoint, "meta"), "name");
    return *name ? name : advice_load_of(sink_name);
}

static void put_load(struct buf *out, const struct page *page, const json_t *sink)
{
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    const char *sink_name = member_text(sink, "sink");
    html_put(out, "<tr><td><a href=\"/ui/sinks/%s\">%s</a></td>", sink_name,
             load_name(sink_name, checkpoint));
    if (json_is_object(checkpoint))
        html_put(out, "<td class=\"number\">%s ago</td></tr>\n",
                 DURATION(page->now_ms - member_number(checkpoint, "committed_ms")));
    else
        html_put(out, "<td class=\"number\">not yet</td></tr>\n");
}

void page_put_loads(struct buf *out, const struct page *page)
{
    html_put(out, "<p>Python scripts and Spark jobs load once under each of these names. The loads "
                  "of chxa load are under Recent commits.</p>\n" TABLE_BEGIN
                  "<tr><th>Load</th><th>Committed</th></tr>\n");
    for (void *at = json_object_iter(page->sinks); at; at = json_object_iter_next(page->sinks, at))
        put_load(out, page, json_object_iter_value(at));
    html_put(out, TABLE_END);
}

void page_put_load(struct buf *out, const struct page *page)
{
    const json_t *sink = json_object_get(page->sinks, page->xid);
    const json_t *checkpoint = json_object_get(sink, "checkpoint");
    html_put(out, "<h2>Load %s</h2>\n", load_name(page->xid, checkpoint));
    if (!json_is_object(checkpoint)) {
        html_put(out, "<p>%s</p>\n",
                 json_is_object(sink) ? "No run has committed it yet."
                                      : "Cannot read whether it is committed: reload the page.");
        return;
    }
    html_put(out, "<p>Committed %s ago, as ",
             DURATION(page->now_ms - member_number(checkpoint, "committed_ms")));
    put_link(out, member_text(checkpoint, "xid"));
    html_put(out,
             ". Later runs load nothing. After <code>chxa retire %s</code>, the next run would add "
             "its rows again.</p>\n",
             page->xid);
}
