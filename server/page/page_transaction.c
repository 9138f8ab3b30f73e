/* SPDX-License-Identifier: Apache-2.0
 *
 * The page of one transaction: its timeline, its writes and their parts. See page.h.
 */
#include "page/html.h"
#include "page/page_pieces.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_shards.h"
#include "proto/member.h"

#include <stdlib.h>

constexpr size_t WRITES_SHOWN = 100;
constexpr size_t PARTS_SHOWN = 200;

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
    put_event(out, n || member_number(record, "rows") ? "done" : "later", first_ms, "Written");
    page_put_size(out, record);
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
        html_put(out, "neither a commit nor a rollback is decided</li>\n");
        return;
    }
    /* A later run blocks it, although nobody may have asked for its commit. */
    if (advice_is(record, "Prepared") && chxa_has_cause(record, CAUSE_OVERTAKEN)) {
        put_event(out, "now", 0, "Overtaken");
        html_put(out, "by a later run, so it does not commit by itself</li>\n");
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
        html_put(out, "%s a crash and a power cut%s</li>\n",
                 advice_only_removes(record) ? "it survives" : "the rows survive",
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
    page_put_top(out, page, page->xid);
    html_put(out, "<article class=\"%s\">\n<h2>%s</h2>\n<p class=\"facts\">", page_kind_of(record),
             page->xid);
    page_put_facts(out, record);
    page_put_spread(out, record);
    html_put(out, "</p>\n");
    page_put_why(out, page, record);
    page_put_buttons(out, page, page->records);
    html_put(out, "</article>\n");
    page_put_shards(out, record);
    html_put(out, "<section>\n<h2>What has happened</h2>\n");
    put_timeline(out, page, record);
    html_put(out, "</section>\n");
    if (sink && !advice_load_of(member_text(record, "sink"))) {
        html_put(out, "<section>\n<h2>Its sink</h2>\n");
        page_put_progress(out, page, sink);
        html_put(out, "</section>\n");
    } else if (!json_is_null(json_object_get(record, "meta"))) {
        html_put(out, "<section>\n<h2>Meta</h2>\n");
        page_put_meta(out, record);
        html_put(out, "</section>\n");
    }
    if (json_array_size(json_object_get(record, "writes")) > 0) {
        html_put(out, "<section>\n");
        put_writes(out, record);
        html_put(out, "</section>\n");
    }
    page_put_foot(out);
}
