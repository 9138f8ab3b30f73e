/* SPDX-License-Identifier: Apache-2.0
 *
 * The web page: GET /ui/…, which is also what a browser gets at "/". This file collects the data;
 * page.c writes the HTML, and api_page_form.c serves the buttons.
 *
 *   nodes ──┬──> transactions ──> branches ──> owners ──> their sinks' last commits ──┬──> disks ──> the page
 *           └──> whether they are ready ──────────────────────────────────────────────┘
 *
 * The store lists transactions by their ids, and a page takes PAGE_RECORDS of them. The first page then
 * reads on, up to PAGE_RECORDS_MAX. It adds blocked commits, so that they are not overlooked, and the rest
 * of its sinks' transactions, so that one button ends a whole backlog.
 */
#include "api/pages/api_page.h"

#include "api/checked.h"
#include "api/list/owners.h"
#include "api/list/table_search.h"
#include "api/relay/relay.h"
#include "api/seen.h"
#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_offers.h"
#include "proto/advice_shards.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define PAGE_RECORDS    512u
#define PAGE_COMMITS    50u
#define PAGE_SINKS      200u
#define PEERS_MAX       16u
#define PEER_TIMEOUT_MS 2000u

struct visit {
    struct api_call *call;
    struct page page;
    void (*read)(struct visit *visit); /* reads the transactions */
    void (*put)(struct buf *, const struct page *);
    size_t peers;         /* pending readiness checks */
    bool is_read;         /* everything but the peers has been read */
    struct error failure; /* sent instead of the page */
    size_t asked;         /* pending store or coordinator requests */

    /* for a list */
    json_t *sinks_seen; /* the names of its records' sinks, as keys */
    bool has_skipped;   /* it has left out a record after its page was full */

    /* for a search */
    char *text;
    json_t *by_table; /* the transactions that may match by a table, and not by a name */
};

/* A pending request about one node, sink or transaction. */
struct question {
    struct visit *visit;
    json_t *about;
};

static struct question *question_new(struct visit *visit, json_t *about)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){visit, about};
    return question;
}

/* ---- answering ---- */

static void visit_free(struct visit *visit)
{
    page_clear(&visit->page);
    json_decref(visit->sinks_seen);
    json_decref(visit->by_table);
    free(visit->text);
    error_clear(&visit->failure);
    free(visit);
}

static void put_page(void *arg, const struct coord_disk *disks, size_t n_disks)
{
    struct visit *visit = arg;
    struct buf text = {0};
    visit->page.disks = disks;
    visit->page.n_disks = visit->page.sees_all ? n_disks : 0;
    coord_stats(visit->call->api->coord, &visit->page.stats);
    visit->put(&text, &visit->page);
    api_answer_page(visit->call, 200, NULL, 0, &text);
    buf_clear(&text);
    visit_free(visit);
}

/* ---- sinks ---- */

void api_page_advise(struct page *page)
{
    json_t *record, *by_xid = json_object();
    size_t i;
    json_array_foreach (page->records, i, record)
        json_object_set(by_xid, member_text(record, "xid"), record);
    json_array_foreach (page->records, i, record) {
        advice_copies_add_lines(record, by_xid, page->is_whole);
        advice_set_reader(record, page->reader);
        advice_add(record, page->live, json_object_get(page->sinks, member_text(record, "sink")));
    }
    json_decref(by_xid);
}

/* True if a search has found only the transaction whose id is its text. */
static bool found_only_id(const struct page *page)
{
    size_t n = json_array_size(page->records);
    return page->has_id && page->next == NULL &&
           (n == 0 || (n == 1 && strcmp(member_text(json_array_get(page->records, 0), "xid"),
                                        page->xid) == 0));
}

static void go_on(struct visit *visit)
{
    if (!visit->is_read || visit->peers)
        return;
    if (visit->failure.code) {
        if (visit->failure.code == CHXA_E_ACCESS_DENIED)
            api_refuse(visit->call, &visit->failure);
        else
            api_answer_failure(visit->call, &visit->failure);
        visit_free(visit);
    } else if (found_only_id(&visit->page)) {
        char *place = mem_printf("/ui/transactions/%s", visit->page.xid);
        api_answer(visit->call, 303, &(struct http_field){"Location", place}, 1, NULL, "", 0);
        free(place);
        visit_free(visit);
    } else if (visit->put == page_put_overview && !coord_not_ready(visit->call->api->coord)) {
        /* If the node began to stop meanwhile, its store may be gone. */
        coord_disks(visit->call->api->coord, put_page, visit);
    } else {
        put_page(visit, NULL, 0);
    }
}

/* Handles a failed read. The overview is still shown, without transactions; other pages fail. */
static void fail(struct visit *visit, int code, const char *message)
{
    struct page *page = &visit->page;
    if (visit->put != page_put_overview || code == CHXA_E_INVALID_REQUEST)
        error_set(&visit->failure, code, "%s", message);
    else if (page->trouble == NULL)
        page->trouble = mem_printf("The transactions cannot be read now: %s", message);
    json_decref(page->records);
    page->records = NULL;
    visit->is_read = true;
    go_on(visit);
}

static void copies_known(void *arg)
{
    struct visit *visit = arg;
    api_page_advise(&visit->page);
    visit->is_read = true;
    go_on(visit);
}

static void sinks_known(struct visit *visit)
{
    checked_add_copies(visit->call, visit->page.records, copies_known, visit);
}

/* A sink that cannot be read stays null. */
static void sink_came(void *arg, const struct store_result *result)
{
    struct question *question = arg;
    struct visit *visit = question->visit;
    const char *name = json_string_value(question->about);
    if (result->code == 0 && visit->put == page_put_sink && api_sink_is_unused(result->sink) &&
        json_array_size(visit->page.records) == 0)
        error_set(&visit->failure, CHXA_E_ROUTE_NOT_FOUND,
                  "there is no sink named %s, or it was retired", name);
    else if (result->code == 0 && access_sees(visit->call->caller, result->sink->user))
        json_object_set_new(visit->page.sinks, name, api_sink_json(name, result->sink));
    else if (result->code == 0 && visit->put == page_put_sink)
        error_set(&visit->failure, CHXA_E_ACCESS_DENIED, "sink %s belongs to another user", name);
    json_decref(question->about);
    free(question);
    if (--visit->asked == 0)
        sinks_known(visit);
}

static void ask_sink(struct visit *visit, const char *name)
{
    if (*name == '\0' || json_object_get(visit->page.sinks, name))
        return;
    json_object_set_new(visit->page.sinks, name, json_null());
    visit->asked++;
    store_sink_get(coord_store(visit->call->api->coord), name, sink_came,
                   question_new(visit, json_string(name)));
}

/* Adds what a listed record lacks. If it cannot be read, the page says less. */
static void complete(struct question *question, const struct chxa_record *record)
{
    struct visit *visit = question->visit;
    json_t *whole = record ? chxa_record_to_json(record, CHXA_SHOWN_WHOLE) : NULL;
    if (member_number(whole, "created_ms") == member_number(question->about, "created_ms"))
        json_object_update_missing(question->about, whole);
    json_decref(whole);
    free(question);
    if (--visit->asked == 0)
        sinks_known(visit);
}

static void stored_came(void *arg, const struct store_result *result)
{
    complete(arg, result->record);
}

static void own_came(void *arg, const struct coord_reply *reply)
{
    complete(arg, reply->code ? NULL : reply->record);
}

/* A listed record lacks its writes, which say what it removes. Until the prepare, it also lacks its
 * tables and rows, and only its owner has them. */
static void ask_writes(struct visit *visit, json_t *record)
{
    struct coord *coord = visit->call->api->coord;
    const char *xid = member_text(record, "xid");
    if (json_object_get(record, "writes"))
        return;
    if (advice_is(record, "Initialized") &&
        strcmp(member_text(record, "owner"), visit->page.node) == 0) {
        visit->asked++;
        coord_get(coord, xid, own_came, question_new(visit, record));
    } else if (advice_in_doubt(record) &&
               (member_true(record, "overwrites") || member_true(record, "deletes"))) {
        visit->asked++;
        store_get(coord_store(coord), xid, stored_came, question_new(visit, record));
    }
}

static void ask_sinks(void *arg)
{
    struct visit *visit = arg;
    json_t *record;
    size_t i;
    if (coord_not_ready(visit->call->api->coord)) { /* the store may be gone */
        fail(visit, CHXA_E_NOT_READY, coord_not_ready(visit->call->api->coord));
        return;
    }
    json_array_foreach (visit->page.records, i, record)
        ask_writes(visit, record);
    visit->page.sinks = json_object();
    if (visit->put == page_put_sink)
        ask_sink(visit, visit->page.xid);
    json_array_foreach (visit->page.records, i, record)
        if (advice_in_doubt(record) || visit->put == page_put_transaction)
            ask_sink(visit, member_text(record, "sink"));
    if (visit->asked == 0)
        sinks_known(visit);
}

/* ---- transactions ---- */

static void tables_searched(void *arg)
{
    struct visit *visit = arg;
    json_array_extend(visit->page.records, visit->by_table);
    ask_sinks(visit);
}

static void owners_told(void *arg)
{
    struct visit *visit = arg;
    table_search(visit->call, visit->by_table, visit->text, tables_searched, visit);
}

static void ask_owners(struct visit *visit)
{
    json_t *all = json_copy(visit->page.records);
    json_array_extend(all, visit->by_table);
    owners_ask(visit->call, all, owners_told, visit);
    json_decref(all);
}

/* True if the search's text begins the id, or the name of the sink or load. It may end with a star. */
static bool is_named(const json_t *record, const char *text)
{
    const char *sink = member_text(record, "sink"), *load = advice_load_of(sink);
    size_t len = strlen(text);
    len -= len && text[len - 1] == '*';
    return strncmp(member_text(record, "xid"), text, len) == 0 || strncmp(sink, text, len) == 0 ||
           (load && strncmp(load, text, len) == 0);
}

static size_t n_taken(const struct visit *visit)
{
    return json_array_size(visit->page.records) + json_array_size(visit->by_table);
}

/* A sink's own page keeps the oldest, which must end first. */
static void keep_oldest(struct page *page)
{
    json_t *ordered = advice_commit_order(page->records);
    for (; json_array_size(ordered) > PAGE_RECORDS_MAX; page->n_left_out++)
        json_array_remove(ordered, json_array_size(ordered) - 1);
    json_decref(page->records);
    page->records = ordered;
}

static void add_record(struct visit *visit, struct chxa_record *record)
{
    struct page *page = &visit->page;
    json_t *json = checked_json(visit->call, record, CHXA_SHOWN_LISTED);
    const char *sink = member_text(json, "sink");
    json_t *list = visit->text == NULL || is_named(json, visit->text) ? page->records
                   : table_search_may_find(json, visit->text)         ? visit->by_table
                                                                      : NULL;
    if (list && !advice_repeats_original(json)) {
        bool belongs = !page->next || record->blocked || json_object_get(visit->sinks_seen, sink);
        bool fits = n_taken(visit) < PAGE_RECORDS_MAX || visit->put == page_put_sink;
        if (belongs && fits)
            json_array_append(list, json);
        if (*sink && !page->next)
            json_object_set_new(visit->sinks_seen, sink, json_true());
        visit->has_skipped |= !belongs || !fits;
        page->cuts_sinks |= belongs && !fits;
    }
    json_decref(json);
}

static void list_after(struct visit *visit, const char *token);

/* The store scans a bounded number of records for one page of its own, which may then be empty. */
static void listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    struct page *page = &visit->page;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_records; i++)
        add_record(visit, &result->records[i]);
    if (visit->put == page_put_sink)
        keep_oldest(page);
    else if (page->next == NULL && n_taken(visit) >= PAGE_RECORDS)
        page->next = mem_strdup(result->next);
    if (result->next && !(page->next && page->is_later)) {
        list_after(visit, result->next);
        return;
    }
    if (!page->is_later && !visit->has_skipped)
        mem_replace(&page->next, NULL);
    page->cuts_sinks |= page->is_later;
    page->is_whole = strcmp(page->show, "doubt") == 0 && !page->is_later && page->next == NULL;
    ask_owners(visit);
}

static void list_after(struct visit *visit, const char *token)
{
    bool is_sink = visit->put == page_put_sink, is_open = strcmp(visit->page.show, "open") == 0;
    struct store_filter filter = {
        .states = is_sink || visit->put == page_put_found ? 0
                  : is_open ? 1u << CHXA_INITIALIZED
                            : 1u << CHXA_PREPARED | 1u << CHXA_COMMITTING | 1u << CHXA_ABORTING,
        .blocked = strcmp(visit->page.show, "blocked") == 0,
        .sink = is_sink ? visit->page.xid : NULL,
        .unfinished = true,
        .skip_unreadable = true, /* fsck reports them */
        .after = token,
        .limit = PAGE_RECORDS - (n_taken(visit) < PAGE_RECORDS ? n_taken(visit) : 0),
    };
    seen_list(visit->call, &filter, listed, visit);
}

static void read_list(struct visit *visit)
{
    list_after(visit, http_request_param(visit->call->request, "page"));
}

static void sought(void *arg, const struct coord_reply *reply)
{
    struct visit *visit = arg;
    visit->page.has_id = reply->code != CHXA_E_TXN_NOT_FOUND;
    read_list(visit);
}

static void read_found(struct visit *visit)
{
    if (chxa_xid_valid(visit->text))
        coord_get(visit->call->api->coord, visit->text, sought, visit);
    else
        read_list(visit);
}

static void commits_listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_records; i++)
        add_record(visit, &result->records[i]);
    ask_sinks(visit);
}

static void read_commits(struct visit *visit)
{
    static const struct store_filter filter = {
        .states = 1u << CHXA_COMMITTED,
        .finished_before_age_ms = INT64_MAX,
        .latest_first = true,
        .skip_unreadable = true,
        .skip_branches = true,
        .limit = PAGE_COMMITS,
    };
    seen_list(visit->call, &filter, commits_listed, visit);
}

static store_result_cb sinks_listed;

static bool shows_loads(const struct visit *visit)
{
    return strcmp(visit->page.show, "loads") == 0;
}

static void list_sinks(struct visit *visit, const char *after)
{
    seen_sinks(visit->call, shows_loads(visit) ? ADVICE_LOAD_PREFIX : NULL, after, PAGE_SINKS,
               sinks_listed, visit);
}

/* There may be thousands of named loads. Continues behind the last name that one can have. */
static void skip_loads(struct visit *visit)
{
    char last[CHXA_XID_BYTES_MAX + 1] = ADVICE_LOAD_PREFIX;
    for (size_t i = strlen(last); i < CHXA_XID_BYTES_MAX; i++)
        last[i] = 'z';
    list_sinks(visit, last);
}

static void sinks_listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_sinks; i++) {
        const struct store_sink_entry *entry = &result->sinks[i];
        bool is_load = advice_load_of(entry->name) != NULL;
        if (!api_sink_is_unused(&entry->sink) && is_load == shows_loads(visit))
            json_object_set_new(visit->page.sinks, entry->name,
                                api_sink_json(entry->name, &entry->sink));
    }
    if (result->next && advice_load_of(result->next) && !shows_loads(visit)) {
        skip_loads(visit);
        return;
    }
    visit->page.next = mem_strdup(result->next);
    sinks_known(visit);
}

static void read_sinks(struct visit *visit)
{
    visit->page.sinks = json_object();
    list_sinks(visit, http_request_param(visit->call->request, "page"));
}

/* ---- one transaction, and its branches ---- */

static void branch_came(void *arg, const struct store_result *result)
{
    struct question *question = arg;
    struct visit *visit = question->visit;
    json_t *branch =
        result->record ? checked_json(visit->call, result->record, CHXA_SHOWN_TOTALS) : NULL;
    advice_line_add(json_array_get(visit->page.records, 0), question->about, branch);
    json_decref(branch);
    free(question);
    if (--visit->asked == 0)
        ask_owners(visit);
}

static void ask_branches(struct visit *visit)
{
    const json_t *root = json_array_get(visit->page.records, 0);
    json_t *line;
    size_t i;
    json_array_foreach (json_object_get(root, "branches"), i, line) {
        if (advice_line_is_root(root, line)) {
            advice_line_add(root, line, NULL);
            continue;
        }
        visit->asked++;
        store_get(coord_store(visit->call->api->coord), member_text(line, "xid"), branch_came,
                  question_new(visit, line));
    }
    if (visit->asked == 0)
        ask_owners(visit);
}

static void got(void *arg, json_t *json, const struct coord_reply *reply)
{
    struct visit *visit = arg;
    if (reply->code) {
        fail(visit, reply->code, error_message(reply->error));
        return;
    }
    json_array_append_new(visit->page.records, json);
    if (access_sees(visit->call->caller, json_string_value(json_object_get(json, "user"))))
        ask_branches(visit);
    else
        fail(visit, CHXA_E_ACCESS_DENIED, "this transaction belongs to another user");
}

static void read_one(struct visit *visit)
{
    checked_get(visit->call, visit->page.xid, got, visit);
}

/* ---- nodes: every page reads them first ---- */

static void peer_ended(void *arg)
{
    struct visit *visit = arg;
    visit->peers--;
    go_on(visit);
}

/* Where TLS may be in the way, silence does not prove that the node is not ready. A node without its
 * lock is not ready in any case, but one that has stepped aside says why. */
static void peer_told(void *arg, const struct peer_answer *answer)
{
    struct question *question = arg;
    struct visit *visit = question->visit;
    json_t *node = question->about;
    const struct config *config = visit->call->api->config;
    const json_t *error = json_object_get(answer->body, "error");
    const char *why = member_text(error, "message");
    bool is_tls = strncmp(member_text(node, "url"), "https://", 8) == 0;
    bool is_live = member_true(node, "live");
    if (answer->code == 0)
        json_object_set_new(node, "why", json_null());
    else if (is_live ? answer->http_status != 0
                     : chxa_error_from_name(member_text(error, "code")) == CHXA_E_NOT_READY)
        json_object_set_new(node, "why", json_string(*why ? why : "it does not say why"));
    else if (is_live && (is_tls ? *config->peer_ca : !*config->tls_certificate))
        json_object_set_new(node, "why", json_string("it does not answer"));
    free(question);
    peer_ended(visit);
}

static void ask_peers(struct visit *visit)
{
    struct coord *coord = visit->call->api->coord;
    json_t *node;
    size_t i;
    json_array_foreach (visit->page.nodes, i, node) {
        if (visit->peers == PEERS_MAX || strcmp(member_text(node, "node"), visit->page.node) == 0)
            continue;
        const struct peer_request request = {.node = member_text(node, "node"),
                                             .method = "GET",
                                             .path = "/readyz",
                                             .anonymous = true,
                                             .needs_no_lock = true,
                                             .timeout_ms = PEER_TIMEOUT_MS};
        visit->peers++;
        peers_ask(coord_peers(coord), &request, peer_told, question_new(visit, node));
    }
    visit->peers++;
    coord_check_up(coord, visit->page.nodes, true, peer_ended, visit);
}

void api_page_take_nodes(struct page *page, const struct store_result *result)
{
    page->nodes = api_nodes_json(result);
    page->live = json_object();
    for (size_t i = 0; i < result->n_nodes; i++)
        if (result->nodes[i].live)
            json_object_set_new(page->live, result->nodes[i].name, json_true());
    page->records = json_array();
}

static void nodes_came(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    api_page_take_nodes(&visit->page, result);
    if (visit->put == page_put_overview)
        ask_peers(visit);
    visit->read(visit);
}

void api_page_init(const struct api_call *call, struct page *page)
{
    const char *why = coord_trouble(call->api->coord);
    *page = (struct page){
        .node = call->api->config->node,
        .cluster = call->api->config->cluster,
        .reader = api_caller_json(call),
        .relays = call->api->config->forward,
        .is_later = http_request_param(call->request, "page") != NULL,
        .is_anonymous = call->caller->anonymous,
        .sees_all = access_sees_all(call->caller),
        .now_ms = clock_wall_ms(),
        .trouble = why ? mem_printf("This node is not ready: %s", why) : NULL,
        .warning = coord_store_warning(call->api->coord),
        .show = "",
        .xid = call->xid,
    };
}

/* If ClickHouse cannot tell, the page shows the user's own, and says so. */
static void watcher_told(void *arg, int, struct error *)
{
    struct visit *visit = arg;
    struct coord *coord = visit->call->api->coord;
    const char *show = http_request_param(visit->call->request, "show");
    api_page_init(visit->call, &visit->page);
    if (visit->put == page_put_overview)
        visit->page.show = show ? show : "doubt";
    visit->page.is_search = visit->text != NULL;
    if (visit->text)
        visit->page.xid = visit->text;
    if (!coord_not_ready(coord))
        store_nodes(coord_store(coord), nodes_came, visit);
    else if (visit->put == page_put_overview) /* show this node only */
        coord_disks(coord, put_page, visit);
    else
        fail(visit, CHXA_E_NOT_READY, coord_not_ready(coord));
}

/* Returns the text of a search without the spaces around it, and without a name's backticks. */
static char *search_text(const char *typed)
{
    char *text = mem_alloc(strlen(typed) + 1);
    size_t len = 0;
    for (typed += strspn(typed, " "); *typed; typed++)
        if (*typed != '`')
            text[len++] = *typed;
    while (len > 0 && text[len - 1] == ' ')
        text[--len] = '\0';
    return text;
}

static void visit_start(struct api_call *call, void (*read)(struct visit *),
                        void (*put)(struct buf *, const struct page *))
{
    struct visit *visit = mem_alloc(sizeof *visit);
    *visit = (struct visit){
        .call = call,
        .read = read,
        .put = put,
        .sinks_seen = json_object(),
        .text = read == read_found ? search_text(http_request_param(call->request, "xid")) : NULL,
        .by_table = json_array(),
    };
    api_ask_watcher(call, watcher_told, visit);
}

/* ---- pages ---- */

void api_page(struct api_call *call)
{
    const char *xid = http_request_param(call->request, "xid");
    if (http_request_param(call->request, "sign_in") && call->caller->anonymous) {
        api_answer_error(call, CHXA_E_UNAUTHENTICATED, "sign in as a user of ClickHouse");
    } else if (xid == NULL) {
        const char *show = http_request_param(call->request, "show");
        visit_start(call,
                    show && strcmp(show, "commits") == 0 ? read_commits
                    : show && strcmp(show, "sinks") == 0 ? read_sinks
                    : show && strcmp(show, "loads") == 0 ? read_sinks
                                                         : read_list,
                    page_put_overview);
    } else {
        visit_start(call, read_found, page_put_found);
    }
}

static void show_transaction(struct api_call *call)
{
    visit_start(call, read_one, page_put_transaction);
}

void api_page_transaction(struct api_call *call)
{
    relay_or(call, call->xid, show_transaction, NULL);
}

void api_page_sink(struct api_call *call)
{
    visit_start(call, read_list, page_put_sink);
}

void api_page_style(struct api_call *call)
{
    static const struct http_field headers[] = {{"Cache-Control", "max-age=3600"},
                                                {"X-Content-Type-Options", "nosniff"}};
    api_answer(call, 200, headers, 2, "text/css; charset=utf-8", page_style, strlen(page_style));
}
