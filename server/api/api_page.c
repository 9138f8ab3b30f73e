/* SPDX-License-Identifier: Apache-2.0
 *
 * The web page: GET /ui/…, which is also what a browser gets at "/". This file collects the data;
 * page.c writes the HTML.
 *
 *   nodes ──┬──> transactions ──> branches ──> their sinks' last commits ──┬──> disks ──> the page
 *           └──> whether they are ready ───────────────────────────────────┘
 *
 * An operator, or their user, ends transactions with a form (POST /ui/end):
 *
 *   nodes ──> the transactions named ──> their sinks' others ──> each is ended, in order ──> the results
 *
 * However many transactions there are, a page has at most PAGE_RECORDS of them. The first page of those
 * in doubt adds blocked commits from later pages, so that they are not overlooked.
 */
#include "api/api_private.h"
#include "api/checked.h"
#include "api/seen.h"
#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "page/page.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_shards.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAGE_RECORDS       512u
#define FIRST_PAGE_RECORDS 1000u /* a form has room for 1024 fields */
#define PAGE_COMMITS       50u
#define PAGE_SINKS         200u
#define PEERS_MAX          16u
#define PEER_TIMEOUT_MS    2000u
#define FORM_BYTES_MAX     ((size_t)1024 * 1024)

struct visit {
    struct api_call *call;
    struct page page;
    void (*read)(struct visit *visit);              /* reads the transactions */
    void (*put)(struct buf *, const struct page *); /* NULL for a form */
    size_t peers;                                   /* pending readiness checks */
    bool is_read;                                   /* everything but the peers has been read */
    struct error failure;                           /* sent instead of the page */
    bool seeks_blocked; /* the page is full; the list goes on for those */
    size_t asked;       /* pending store or coordinator requests */

    /* for a form */
    struct http_head form; /* its fields are the params */
    enum page_action action;
    const char *reason;
    json_t *marks;  /* by the ids that it names: their page_mark, or "" */
    json_t *others; /* by sink: its unfinished transactions that the form does not name */
    bool may_change_values;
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
    http_head_clear(&visit->form);
    json_decref(visit->marks);
    json_decref(visit->others);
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

static void give_advice(struct visit *visit)
{
    struct page *page = &visit->page;
    json_t *record, *by_xid = json_object();
    size_t i;
    json_array_foreach (page->records, i, record)
        json_object_set(by_xid, member_text(record, "xid"), record);
    json_array_foreach (page->records, i, record) {
        advice_copies_add_lines(record, by_xid, page->is_whole);
        advice_add(record, page->live, json_object_get(page->sinks, member_text(record, "sink")));
    }
    json_decref(by_xid);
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
    give_advice(visit);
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

static void ask_sinks(struct visit *visit)
{
    json_t *record;
    size_t i;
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

static void add_record(struct visit *visit, struct chxa_record *record, enum chxa_shown shown)
{
    json_t *json = checked_json(visit->call, record, shown);
    const char *text = visit->page.xid, *load = advice_load_of(member_text(json, "sink"));
    bool is_wanted = visit->put != page_put_found || chxa_has_prefix(record->xid, text) ||
                     chxa_has_prefix(member_text(json, "sink"), text) ||
                     (load && chxa_has_prefix(load, text)) || api_writes_to(json, text);
    if (is_wanted && !advice_repeats_original(json))
        json_array_append(visit->page.records, json);
    json_decref(json);
}

static size_t room_left(const struct visit *visit)
{
    size_t most = visit->seeks_blocked ? FIRST_PAGE_RECORDS : PAGE_RECORDS;
    return most - json_array_size(visit->page.records);
}

static void list_after(struct visit *visit, const char *token);

/* The store scans a bounded number of records for one page of its own, which may then be empty. */
static void listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_records; i++)
        add_record(visit, &result->records[i], CHXA_SHOWN_LISTED);
    bool can_go_on = result->next && !coord_not_ready(visit->call->api->coord);
    if (can_go_on && room_left(visit) > 0) {
        list_after(visit, result->next);
        return;
    }
    if (visit->seeks_blocked) {
        ask_sinks(visit);
        return;
    }
    bool is_first = visit->put == page_put_overview && strcmp(visit->page.show, "doubt") == 0 &&
                    http_request_param(visit->call->request, "page") == NULL;
    visit->page.next = mem_strdup(result->next);
    visit->page.is_whole = is_first && result->next == NULL;
    visit->seeks_blocked = is_first && can_go_on;
    if (visit->seeks_blocked)
        list_after(visit, result->next);
    else
        ask_sinks(visit);
}

static void list_after(struct visit *visit, const char *token)
{
    bool is_sink = visit->put == page_put_sink, is_open = strcmp(visit->page.show, "open") == 0;
    struct store_filter filter = {
        .states = is_sink || visit->put == page_put_found ? 0
                  : is_open                               ? 1u << CHXA_INITIALIZED
                            : 1u << CHXA_PREPARED | 1u << CHXA_COMMITTING | 1u << CHXA_ABORTING,
        .blocked = visit->seeks_blocked || strcmp(visit->page.show, "blocked") == 0,
        .sink = is_sink ? visit->page.xid : NULL,
        .unfinished = true,
        .skip_unreadable = true, /* fsck reports them */
        .after = token,
        .limit = room_left(visit),
    };
    seen_list(visit->call, &filter, listed, visit);
}

static void read_list(struct visit *visit)
{
    list_after(visit, http_request_param(visit->call->request, "page"));
}

static void commits_listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_records; i++)
        add_record(visit, &result->records[i], CHXA_SHOWN_LISTED);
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
        ask_sinks(visit);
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
        ask_sinks(visit);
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

static void nodes_came(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    struct page *page = &visit->page;
    if (result->code) {
        fail(visit, result->code, chxa_error_text(result->code));
        return;
    }
    page->nodes = api_nodes_json(result);
    page->live = json_object();
    for (size_t i = 0; i < result->n_nodes; i++)
        if (result->nodes[i].live)
            json_object_set_new(page->live, result->nodes[i].name, json_true());
    page->records = json_array();
    if (visit->put == page_put_overview)
        ask_peers(visit);
    visit->read(visit);
}

static struct visit *visit_new(struct api_call *call)
{
    struct visit *visit = mem_alloc(sizeof *visit);
    const char *why = coord_trouble(call->api->coord);
    visit->call = call;
    visit->page = (struct page){
        .node = call->api->config->node,
        .cluster = call->api->config->cluster,
        .user = call->caller->user,
        .is_operator = call->caller->is_operator,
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
    return visit;
}

/* If ClickHouse cannot tell, the page shows the user's own, and says so. */
static void watcher_told(void *arg, int code, struct error *error)
{
    struct visit *visit = arg;
    struct coord *coord = visit->call->api->coord;
    (void)code, (void)error;
    visit->page.sees_all = access_sees_all(visit->call->caller);
    visit->page.is_operator = visit->call->caller->is_operator;
    if (!coord_not_ready(coord))
        store_nodes(coord_store(coord), nodes_came, visit);
    else if (visit->put == page_put_overview) /* show this node only */
        coord_disks(coord, put_page, visit);
    else
        fail(visit, CHXA_E_NOT_READY, coord_not_ready(coord));
}

static void visit_start(struct api_call *call, void (*read)(struct visit *),
                        void (*put)(struct buf *, const struct page *))
{
    struct visit *visit = visit_new(call);
    const char *show = http_request_param(call->request, "show");
    visit->read = read;
    visit->put = put;
    if (put == page_put_overview)
        visit->page.show = show ? show : "doubt";
    api_ask_watcher(call, watcher_told, visit);
}

/* ---- pages ---- */

static void sought(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    if (reply->code == CHXA_E_TXN_NOT_FOUND) {
        visit_start(call, read_list, page_put_found);
        return;
    }
    char *place = mem_printf("/ui/transactions/%s", call->xid);
    api_answer(call, 303, &(struct http_field){"Location", place}, 1, NULL, "", 0);
    free(place);
}

/* Leads to the transaction with this id. If there is none, lists the open ones that match. */
static void search(struct api_call *call, const char *text)
{
    text += strspn(text, " ");
    size_t len = strlen(text);
    while (len > 0 && text[len - 1] == ' ')
        len--;
    snprintf(call->xid, sizeof call->xid, "%.*s", (int)len, text);
    if (chxa_xid_valid(call->xid) && !coord_not_ready(call->api->coord))
        coord_get(call->api->coord, call->xid, sought, call);
    else
        visit_start(call, read_list, page_put_found);
}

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
        search(call, xid);
    }
}

void api_page_transaction(struct api_call *call)
{
    visit_start(call, read_one, page_put_transaction);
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

/* ---- the form ---- */

static void put_form(struct visit *visit)
{
    struct buf text = {0};
    page_put_results(&text, &visit->page, visit->action);
    api_answer_page(visit->call, 200, NULL, 0, &text);
    buf_clear(&text);
    visit_free(visit);
}

static void set_result(json_t *record, bool done, const char *result)
{
    json_object_set_new(record, "done", json_boolean(done));
    json_object_set_new(record, "result", json_string(result));
}

/* True if the action can add rows to a table. A sink's transactions then take turns. */
static bool may_commit(const struct visit *visit)
{
    return visit->action != PAGE_ROLLBACK && visit->action != PAGE_ABANDON;
}

/* True if the record at this place waits for the one before it. */
static bool is_in_line(const struct visit *visit, size_t at)
{
    const char *sink = member_text(json_array_get(visit->page.records, at), "sink");
    return at > 0 && may_commit(visit) && *sink &&
           strcmp(sink, member_text(json_array_get(visit->page.records, at - 1), "sink")) == 0;
}

/* The action on one of the form's transactions. */
struct turn {
    struct visit *visit;
    size_t at; /* in the page's records */
};

static void take_turn(struct visit *visit, size_t at);

static void one_ended(struct visit *visit)
{
    if (--visit->asked == 0)
        put_form(visit);
}

/* Gives the turn to the sink's next transaction. If this one may still commit, the rest stay. */
static void turn_end(struct turn *turn, bool is_done, const char *result)
{
    struct visit *visit = turn->visit;
    json_t *record = json_array_get(visit->page.records, turn->at);
    size_t at = turn->at + 1;
    set_result(record, is_done, result);
    char *held =
        mem_printf("nothing was done: %s must be committed first", member_text(record, "xid"));
    while (is_in_line(visit, at) && !advice_finished(record) && !advice_is(record, "Aborting"))
        set_result(json_array_get(visit->page.records, at++), false, held);
    if (is_in_line(visit, at))
        take_turn(visit, at);
    free(held);
    free(turn);
    one_ended(visit);
}

static void ended(void *arg, const struct coord_reply *reply)
{
    struct turn *turn = arg;
    json_t *shown = json_array_get(turn->visit->page.records, turn->at);
    const struct chxa_record *record = reply->record;
    /* A transaction that was already rolling back gives up no rows (advice_given_up). */
    bool is_new = reply->code == 0 && !advice_is(shown, "Aborting");
    json_t *now = is_new ? chxa_record_to_json(record, CHXA_SHOWN_TOTALS) : NULL;
    json_object_update(shown, now);
    json_decref(now);
    const char *state = record ? chxa_state_name(record->state) : "",
               *reason = record && record->reason ? record->reason : "";
    char *text =
        reply->code
            ? mem_printf("%s: %s", chxa_error_name(reply->code), error_message(reply->error))
        : reply->pending
            ? mem_printf("%s%s%s; it continues by itself", state, *reason ? "; " : "", reason)
            : mem_strdup(state);
    turn_end(turn, reply->code == 0, text);
    free(text);
}

static void act(struct turn *turn, const char *xid)
{
    const struct visit *visit = turn->visit;
    struct coord *coord = visit->call->api->coord;
    struct access_caller *caller = visit->call->caller;
    uint64_t wait_ms = visit->call->api->config->wait_ms_default;
    const char *reason = visit->reason;
    enum page_action action = visit->action;
    if (action == PAGE_ABANDON)
        coord_abandon(coord, caller, xid, reason, ended, turn);
    else if (action == PAGE_CONVERT)
        coord_convert(coord, caller, xid, false, visit->may_change_values, reason, wait_ms, ended,
                      turn);
    else if (action == PAGE_RETRY || action == PAGE_DISCARD)
        coord_resolve(coord, caller, xid,
                      action == PAGE_RETRY ? COORD_RESOLVE_RETRY : COORD_RESOLVE_DISCARD, reason,
                      wait_ms, ended, turn);
    else
        coord_finish(coord, caller, xid, action == PAGE_COMMIT ? TXN_COMMIT : TXN_ROLLBACK, reason,
                     NULL, wait_ms, ended, turn);
}

/* The form may be stale. So we act only on the transaction that it showed, and only if the page would
 * still offer the action. */
static void turn_read(void *arg, const struct coord_reply *reply)
{
    struct turn *turn = arg;
    const struct visit *visit = turn->visit;
    json_t *shown = json_array_get(visit->page.records, turn->at);
    const char *mark = member_text(visit->marks, member_text(shown, "xid"));
    json_t *now = reply->code ? NULL : chxa_record_to_json(reply->record, CHXA_SHOWN_TOTALS);
    char *mark_now = page_mark(now);
    const char *first =
        advice_comes_first(now, json_object_get(visit->others, member_text(now, "sink")));
    char *held = first ? mem_printf(ADVICE_NOT_FIRST, first) : NULL;
    if (reply->code)
        turn_end(turn, false, error_message(reply->error));
    else if (*mark && strcmp(mark, mark_now) != 0)
        turn_end(turn, false,
                 "nothing was done: it was prepared, or begun again, after the page was shown");
    else if (advice_is(shown, visit->action == PAGE_ROLLBACK ? "Aborted" : "Committed") &&
             visit->action != PAGE_ABANDON)
        turn_end(turn, true,
                 visit->action == PAGE_ROLLBACK ? "Aborted already" : "Committed already");
    else if (!page_allows(&visit->page, shown, visit->action))
        turn_end(turn, false,
                 "nothing was done: the transaction's state, or its node, does not allow this");
    else if (held)
        turn_end(turn, false, held);
    else
        act(turn, reply->record->xid);
    free(held);
    free(mark_now);
    json_decref(now);
}

static void take_turn(struct visit *visit, size_t at)
{
    struct turn *turn = mem_alloc(sizeof *turn);
    *turn = (struct turn){visit, at};
    visit->asked++;
    coord_get(visit->call->api->coord, member_text(json_array_get(visit->page.records, at), "xid"),
              turn_read, turn);
}

/* Runs after all the form's transactions are read. */
static void form_read(void *arg)
{
    struct visit *visit = arg;
    give_advice(visit);
    json_t *ordered = advice_commit_order(visit->page.records);
    json_decref(visit->page.records);
    visit->page.records = ordered;
    visit->asked++; /* until all have started */
    for (size_t i = 0; i < json_array_size(ordered); i++)
        if (!is_in_line(visit, i))
            take_turn(visit, i);
    one_ended(visit);
}

/* Counts one read of a form as ended. Returns true after the last, if none has failed. */
static bool form_has_all(struct visit *visit)
{
    if (--visit->asked)
        return false;
    if (visit->failure.code == 0)
        return true;
    visit->is_read = true;
    go_on(visit);
    return false;
}

static store_result_cb others_listed;

static void list_others(struct question *question, const char *after)
{
    const struct store_filter filter = {.sink = json_string_value(question->about),
                                        .unfinished = true,
                                        .skip_unreadable = true,
                                        .after = after,
                                        .limit = PAGE_RECORDS};
    seen_list(question->visit->call, &filter, others_listed, question);
}

static void others_listed(void *arg, const struct store_result *result)
{
    struct question *question = arg;
    struct visit *visit = question->visit;
    json_t *others = json_object_get(visit->others, json_string_value(question->about));
    for (size_t i = 0; i < result->n_records; i++)
        if (json_object_get(visit->marks, result->records[i].xid) == NULL)
            json_array_append_new(others,
                                  chxa_record_to_json(&result->records[i], CHXA_SHOWN_LISTED));
    if (result->code == 0 && result->next) {
        list_others(question, result->next);
        return;
    }
    if (result->code)
        error_set(&visit->failure, result->code, "%s", chxa_error_text(result->code));
    free(question);
    if (form_has_all(visit))
        checked_add_copies(visit->call, visit->page.records, form_read, visit);
}

/* The page may have shown an earlier transaction of a sink apart, or not at all. */
static void read_others(struct visit *visit)
{
    json_t *record;
    size_t i;
    visit->others = json_object();
    visit->asked++; /* until all have started */
    json_array_foreach (visit->page.records, i, record) {
        const char *sink = member_text(record, "sink");
        if (*sink == '\0' || !may_commit(visit) || json_object_get(visit->others, sink))
            continue;
        json_object_set_new(visit->others, sink, json_array());
        visit->asked++;
        list_others(question_new(visit, json_object_get(record, "sink")), NULL);
    }
    if (form_has_all(visit))
        checked_add_copies(visit->call, visit->page.records, form_read, visit);
}

/* A transaction that cannot be read may be the first of its sink, so none is ended then. */
static void form_got(void *arg, const struct coord_reply *reply)
{
    struct question *question = arg;
    struct visit *visit = question->visit;
    json_array_append_new(visit->page.records,
                          reply->code
                              ? json_pack("{s:O}", "xid", question->about)
                              : api_record_json(visit->call, reply->record, CHXA_SHOWN_TOTALS));
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND)
        error_copy(&visit->failure, reply->error);
    else if (reply->code == 0 && !access_owns(visit->call->caller, reply->record->user))
        error_set(&visit->failure, CHXA_E_ACCESS_DENIED,
                  "nothing was done: transaction %s belongs to another user", reply->record->xid);
    json_decref(question->about);
    free(question);
    if (form_has_all(visit))
        read_others(visit);
}

static void read_named(struct visit *visit)
{
    const char *xid;
    const json_t *mark;
    json_object_foreach (visit->marks, xid, mark) {
        visit->asked++;
        coord_get(visit->call->api->coord, xid, form_got, question_new(visit, json_string(xid)));
    }
}

/* Reads a field `xid`: an id, and after a space its page_mark. */
static int add_named(struct visit *visit, const char *value, struct error *error)
{
    size_t len = strcspn(value, " ");
    char *xid = mem_strndup(value, len);
    bool is_valid = chxa_xid_valid(xid) && value[len + strspn(value + len, " 0123456789")] == '\0';
    if (is_valid)
        json_object_set_new(visit->marks, xid, json_string(value + len + (value[len] == ' ')));
    free(xid);
    return is_valid
               ? 0
               : error_set(error, CHXA_E_INVALID_XID, "%s", chxa_error_text(CHXA_E_INVALID_XID));
}

/* Returns false and sets *error if the form is invalid. */
static bool read_form(struct visit *visit, const char *body, struct error *error)
{
    char *target = mem_printf("/?%s", body);
    const char *action = "";
    visit->marks = json_object();
    visit->form.target = target;
    int code = http_target_decode(&visit->form, error);
    visit->form.target = NULL;
    free(target);
    for (size_t i = 0; code == 0 && i < visit->form.n_params; i++) {
        const struct http_field *field = &visit->form.params[i];
        if (strcmp(field->name, "action") == 0)
            action = field->value;
        else if (strcmp(field->name, "reason") == 0)
            visit->reason = field->value;
        else if (strcmp(field->name, "change_values") == 0)
            visit->may_change_values = true;
        else if (strcmp(field->name, "xid") != 0)
            code = error_set(error, CHXA_E_INVALID_REQUEST, "unknown field %.100s", field->name);
        else
            code = add_named(visit, field->value, error);
    }
    while (visit->action < PAGE_ACTIONS && strcmp(page_action_name(visit->action), action) != 0)
        visit->action++;
    if (code == 0 && (visit->action == PAGE_ACTIONS || json_object_size(visit->marks) == 0))
        code = error_set(error, CHXA_E_INVALID_REQUEST,
                         "the form has no transaction, or an unknown action");
    if (code == 0 && (visit->reason == NULL || !chxa_reason_valid(visit->reason)))
        code = error_set(error, CHXA_E_INVALID_REQUEST,
                         "give a reason in one line, of at most %u bytes", CHXA_REASON_BYTES_MAX);
    return code == 0;
}

static void form_came(struct http_request *request, void *arg, int code, const char *body,
                      size_t len)
{
    struct api_call *call = arg;
    struct error error = {0};
    struct visit *visit = visit_new(call);
    (void)request;
    if (code == 0 && strlen(body) != len)
        code = CHXA_E_INVALID_REQUEST;
    if (code == CHXA_E_BODY_TOO_LARGE)
        error_set(&error, code, "the form is larger than %zu bytes: select fewer transactions",
                  FORM_BYTES_MAX);
    else if (code)
        error_set(&error, code, "%s", chxa_error_text(code));
    if (code == 0 && read_form(visit, body, &error)) {
        visit->read = read_named;
        store_nodes(coord_store(call->api->coord), nodes_came, visit);
        return;
    }
    visit_free(visit);
    api_answer_error(call, error.code, "%s", error_message(&error));
    error_clear(&error);
}

static void collect_form(struct api_call *call)
{
    http_request_collect(call->request, FORM_BYTES_MAX, form_came, call);
}

/* Who is not known to be an operator may still end their own transactions. */
static void operator_told(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    (void)code, (void)error;
    if (coord_not_ready(call->api->coord))
        api_answer_code(call, CHXA_E_NOT_READY);
    else if (call->caller->is_operator)
        api_check_access(call, OPERATOR, collect_form); /* logs it */
    else
        collect_form(call);
}

void api_page_end(struct api_call *call)
{
    api_ask_watcher(call, operator_told, call);
}
