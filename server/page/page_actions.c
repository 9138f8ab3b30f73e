/* SPDX-License-Identifier: Apache-2.0
 *
 * The buttons of the web pages, and the page with their results. proto/advice_offers.h decides who is
 * offered what.
 */
#include "base/mem.h"
#include "page/html.h"
#include "page/page_pieces.h"
#include "proto/advice.h"
#include "proto/member.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t REMOVALS_SHOWN = 5;
/* A browser counts UTF-16 units, and each may take three bytes. */
constexpr size_t REASON_LETTERS_MAX = CHXA_REASON_BYTES_MAX / 3;

static const struct {
    const char *name, *button, *question;
    bool loses; /* the action loses rows */
} actions[] = {
    [ADVICE_COMMIT] = {"commit", "Commit", "Commit", false},
    [ADVICE_ROLLBACK] = {"rollback", "Roll back", "Roll back", true},
    [ADVICE_RETRY] = {"retry", "Try again now", "Try again to commit", false},
    [ADVICE_CONVERT] = {"convert", "Convert rows", "Convert the rows of", false},
    [ADVICE_DISCARD] = {"discard", "Give up rows", "Give up rows of", true},
    [ADVICE_ABANDON] = {"abandon", "Give up for lost node", "Give up", true},
};

const char *page_action_name(enum advice_action action)
{
    return actions[action].name;
}

char *page_mark(const json_t *record)
{
    return mem_printf("%" PRId64 " %" PRId64, member_number(record, "created_ms"),
                      member_number(record, "prepared_ms"));
}

static bool is_at_other_node(const struct page *page, const json_t *record)
{
    return member_true(record, "owner_live") &&
           strcmp(member_text(record, "owner"), page->node) != 0;
}

bool page_reaches_owner(const struct page *page, const json_t *record)
{
    return page->relays && is_at_other_node(page, record);
}

char *page_refusal(const struct page *page, const json_t *record, enum advice_action action)
{
    char *refusal = advice_refusal(record, action);
    if (refusal == nullptr && !page->relays && is_at_other_node(page, record))
        return mem_printf("only node %s can do this", member_text(record, "owner"));
    return refusal;
}

static char *title_of(const json_t *records, enum advice_action action)
{
    size_t n = json_array_size(records);
    if (n == 1)
        return mem_printf("%s %s", actions[action].question,
                          member_text(json_array_get(records, 0), "xid"));
    return mem_printf("%s %zu transactions", actions[action].question, n);
}

/* ---- buttons ---- */

/* Returns the first record that has rows of its own, or else the first. */
static const json_t *sample_of(const json_t *records)
{
    for (size_t i = 0; i < json_array_size(records); i++)
        if (!advice_only_removes(json_array_get(records, i)))
            return json_array_get(records, i);
    return json_array_get(records, 0);
}

static void put_removals(struct buf *out, const json_t *records)
{
    json_t *seen = json_object();
    for (size_t i = 0; i < json_array_size(records); i++) {
        const char *removal = member_text(json_array_get(records, i), "removes");
        if (*removal == '\0' || json_object_get(seen, removal))
            continue;
        json_object_set_new(seen, removal, json_true());
        if (json_object_size(seen) <= REMOVALS_SHOWN)
            html_put(out, "<p class=\"alarm\"><b>The commit removes %s.</b></p>\n", removal);
    }
    if (json_object_size(seen) > REMOVALS_SHOWN)
        html_put(out, "<p class=\"alarm\"><b>The others remove more: see each of them.</b></p>\n");
    json_decref(seen);
}

/* A button that expands to explain the action and ask for a reason. */
static void put_action(struct buf *out, const json_t *records, enum advice_action action)
{
    html_put(out,
             "<details class=\"end %s\"><summary>%s…</summary>\n"
             "<form method=\"post\" action=\"/ui/end\">\n<p>%s</p>\n",
             actions[action].loses ? "loses" : "keeps", actions[action].button,
             advice_effect(sample_of(records), action));
    if (action == ADVICE_COMMIT && json_array_size(records) == 1 &&
        *member_text(sample_of(records), "sink"))
        html_put(out,
                 "<p>If its sink has an earlier prepared transaction, that must end first.</p>\n");
    if (action != ADVICE_ROLLBACK && action != ADVICE_ABANDON)
        put_removals(out, records);
    html_put(out, "<input type=\"hidden\" name=\"xid\" value=\"");
    for (size_t i = 0; i < json_array_size(records); i++) {
        char *mark = page_mark(json_array_get(records, i));
        html_put(out, "%s%s %s", i ? "," : "", member_text(json_array_get(records, i), "xid"),
                 mark);
        free(mark);
    }
    html_put(out, "\">\n");
    if (action == ADVICE_CONVERT)
        html_put(out,
                 "<p><label><input type=\"checkbox\" name=\"change_values\"> Also change values "
                 "that do not fit: a number that is too large wraps around</label></p>\n");
    /* A decided commit keeps the reason of its decision. */
    bool is_kept = action != ADVICE_RETRY || advice_is(sample_of(records), "Prepared");
    char *title = title_of(records, action);
    html_put(out,
             "<label>Reason, %s <input name=\"reason\" required pattern=\".*\\S.*\" "
             "title=\"More than spaces\" maxlength=\"%s\"></label>\n"
             "<button name=\"action\" value=\"%s\">%s</button>\n</form>\n</details>\n",
             is_kept ? "kept with the transaction" : "for the log", COUNT(REASON_LETTERS_MAX),
             actions[action].name, title);
    free(title);
}

static bool allows_all(const struct page *page, const json_t *records, enum advice_action action)
{
    for (size_t i = 0; i < json_array_size(records); i++) {
        char *refusal = page_refusal(page, json_array_get(records, i), action);
        bool is_refused = refusal != nullptr;
        free(refusal);
        if (is_refused)
            return false;
    }
    return true;
}

/* Actions that lose rows are kept apart from the safe ones. */
void page_put_buttons(struct buf *out, const struct page *page, const json_t *records)
{
    struct buf losing = {};
    for (enum advice_action action = ADVICE_COMMIT; action < ADVICE_ACTIONS; action++)
        if (allows_all(page, records, action))
            put_action(actions[action].loses ? &losing : out, records, action);
    if (losing.len) {
        html_put(out, "<details><summary>End without its %s</summary>\n",
                 advice_only_removes(sample_of(records)) ? "removal" : "rows");
        buf_append(out, losing.data, losing.len);
        html_put(out, "</details>\n");
    }
    buf_clear(&losing);
}

/* ---- results ---- */

void page_put_results_begin(struct buf *out, const struct page *page, enum advice_action action)
{
    char *title = title_of(page->records, action);
    page_put_top(out, page, title);
    html_put(
        out,
        "<section>\n<h2>%s</h2>\n<p class=\"working\">The work goes on if you close this page. "
        "If the page stops before its summary, see <a href=\"/ui/\">what is still in "
        "doubt</a>.</p>\n<div class=\"wide\"><table>\n"
        "<tr><th>Transaction</th><th>Result</th><th>Rows</th></tr>\n",
        title);
    free(title);
}

void page_put_result(struct buf *out, const struct page *page, const json_t *record,
                     const char *result, size_t n_ended)
{
    const char *xid = member_text(record, "xid"), *shortfall = advice_shortfall(record);
    bool has_failed = member_number(record, "outcome") == PAGE_FAILED || *shortfall;
    html_put(out,
             "<tr class=\"%s\"><td><a href=\"/ui/transactions/%s\">%s</a></td><td>%s%s%s</td>"
             "<td class=\"number\">%s<b class=\"so-far\">%s of %s so far</b></td></tr>\n",
             has_failed ? "alarm" : "calm", xid, xid, result, *shortfall ? "; " : "", shortfall,
             COUNT(member_number(record, "rows")), COUNT(n_ended),
             COUNT(json_array_size(page->records)));
}

void page_put_results_end(struct buf *out, const struct page *page)
{
    json_t *taken = json_array(), *record;
    size_t i, n = json_array_size(page->records), n_pending = 0;
    json_array_foreach (page->records, i, record) {
        n_pending += member_number(record, "outcome") == PAGE_PENDING;
        if (member_number(record, "outcome") != PAGE_FAILED)
            json_array_append(taken, record);
    }
    size_t n_done = json_array_size(taken) - n_pending;
    html_put(out, "</table></div>\n<p class=\"summary %s\"><b>%s of %s</b> done",
             n_done == n               ? "calm"
             : n_done + n_pending == n ? "doubt"
                                       : "alarm",
             COUNT(n_done), COUNT(n));
    html_put(out, n_pending ? ", <b>%s</b> still running.</p>\n" : ".</p>\n", COUNT(n_pending));
    char *given_up = advice_given_up(taken);
    if (given_up)
        page_put_advice_text(out, given_up);
    html_put(out, "<p><a href=\"/ui/\">Back to what is in doubt</a></p>\n</section>\n");
    page_put_foot(out);
    free(given_up);
    json_decref(taken);
}
