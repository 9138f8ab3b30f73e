/* SPDX-License-Identifier: Apache-2.0
 *
 * The buttons of the web page: POST /ui/end.
 *
 *   nodes ──> the transactions named ──> their sinks' others ──> each is ended, in order
 *
 * The answer is a page that grows by a line for each transaction, because a backlog can take minutes.
 * The work goes on if the browser leaves. With `forward`, a transaction of another node is ended by a
 * request to that node, with the caller's login.
 */
#include "api/checked.h"
#include "api/pages/api_page.h"
#include "api/seen.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/advice.h"
#include "proto/advice_list.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

constexpr size_t FORM_BYTES_MAX = 4 << 20; /* PAGE_RECORDS_MAX of the longest ids, escaped */
constexpr size_t RUNNING_MAX = 64;         /* reads or actions at once */
constexpr size_t LISTED_MAX = 1000;
constexpr uint64_t OWNER_GRACE_MS = 5000; /* for another node's answer, after its own wait */

struct form {
    struct api_call *call;
    struct page page;
    struct http_head head; /* its fields are the params */
    enum advice_action action;
    const char *reason;
    bool may_change_values;
    json_t *marks;  /* by the ids that it names: their page_mark, or "" */
    json_t *others; /* by sink: its unfinished transactions that the form does not name */
    struct error failure;
    size_t n_running;
    void *unread;     /* the next of `marks` to read */
    size_t n_started; /* the records before this place have their turn, or wait in a line */
    size_t n_ended;
};

/* The work on one of the form's transactions. */
struct turn {
    struct form *form;
    size_t at;       /* in the page's records */
    const char *xid; /* while it is first read */
};

static void form_free(struct form *form)
{
    page_clear(&form->page);
    http_head_clear(&form->head);
    json_decref(form->marks);
    json_decref(form->others);
    error_clear(&form->failure);
    free(form);
}

/* Answers with the failure, if there is one or the node has begun to stop. Nothing was done then. */
static bool failure_ends_form(struct form *form)
{
    const char *why = coord_not_ready(form->call->api->coord);
    if (why && form->failure.code == 0)
        error_set(&form->failure, CHXA_E_NOT_READY, "%s", why);
    if (form->failure.code == 0)
        return false;
    if (form->failure.code == CHXA_E_ACCESS_DENIED)
        api_refuse(form->call, &form->failure);
    else
        api_answer_failure(form->call, &form->failure);
    form_free(form);
    return true;
}

/* Sends the next piece of the page, and clears it. The form's size limits what a slow reader leaves. */
static void send_piece(const struct form *form, struct buf *text)
{
    http_reply_data(form->call->request, text->data, text->len);
    buf_clear(text);
}

/* ---- ending them ---- */

/* True if the action can add rows to a table. A sink's transactions then take turns. */
static bool may_commit(const struct form *form)
{
    return form->action != ADVICE_ROLLBACK && form->action != ADVICE_ABANDON;
}

/* True if the record at this place waits for the one before it. */
static bool is_in_line(const struct form *form, size_t at)
{
    const char *sink = member_text(json_array_get(form->page.records, at), "sink");
    return at > 0 && may_commit(form) && *sink &&
           strcmp(sink, member_text(json_array_get(form->page.records, at - 1), "sink")) == 0;
}

static void take_turn(struct form *form, size_t at);

/* Starts the next lines, or ends the page after the last. */
static void end_more(struct form *form)
{
    for (; form->n_running < RUNNING_MAX && form->n_started < json_array_size(form->page.records);
         form->n_started++)
        if (!is_in_line(form, form->n_started))
            take_turn(form, form->n_started);
    if (form->n_running)
        return;
    struct buf text = {};
    page_put_results_end(&text, &form->page);
    send_piece(form, &text);
    api_end_page(form->call);
    form_free(form);
}

static void put_result(struct form *form, size_t at, enum page_outcome outcome, const char *result)
{
    json_t *record = json_array_get(form->page.records, at);
    struct buf text = {};
    json_object_set_new(record, "outcome", json_integer(outcome));
    page_put_result(&text, &form->page, record, result, ++form->n_ended);
    send_piece(form, &text);
}

/* Gives the turn to the sink's next transaction. If this one may still commit, the rest stay. */
static void turn_end(struct turn *turn, enum page_outcome outcome, const char *result)
{
    struct form *form = turn->form;
    const json_t *record = json_array_get(form->page.records, turn->at);
    size_t at = turn->at + 1;
    put_result(form, turn->at, outcome, result);
    char *held =
        mem_printf("nothing was done: %s must be committed first", member_text(record, "xid"));
    while (is_in_line(form, at) && !advice_finished(record) && !advice_is(record, "Aborting"))
        put_result(form, at++, PAGE_FAILED, held);
    if (is_in_line(form, at))
        take_turn(form, at);
    free(held);
    free(turn);
    form->n_running--;
    end_more(form);
}

/* now: the transaction after the action, unless that has failed. */
static void acted(struct turn *turn, const struct error *failure, json_t *now, bool is_pending)
{
    json_t *shown = json_array_get(turn->form->page.records, turn->at);
    const char *state = advice_state(now), *reason = advice_obstacle(now);
    /* A transaction that was already rolling back gives up no rows (advice_given_up). */
    if (!failure && !advice_is(shown, "Aborting"))
        json_object_update(shown, now);
    char *text =
        failure ? mem_printf("%s: %s", chxa_error_name(failure->code), error_message(failure))
        : is_pending
            ? mem_printf("%s%s%s; it continues by itself", state, *reason ? "; " : "", reason)
            : mem_strdup(state);
    turn_end(turn, failure ? PAGE_FAILED : is_pending ? PAGE_PENDING : PAGE_DONE, text);
    free(text);
}

static void acted_here(void *arg, const struct coord_reply *reply)
{
    struct turn *turn = arg;
    json_t *now =
        reply->code ? nullptr : api_record_json(turn->form->call, reply->record, CHXA_SHOWN_TOTALS);
    acted(turn, reply->code ? reply->error : nullptr, now, reply->pending);
    json_decref(now);
}

static void act_here(struct turn *turn, const char *xid)
{
    const struct form *form = turn->form;
    struct coord *coord = form->call->api->coord;
    struct access_caller *caller = form->call->caller;
    uint64_t wait_ms = form->call->api->config->wait_ms_default;
    enum advice_action action = form->action;
    if (action == ADVICE_ABANDON)
        coord_abandon(coord, caller, xid, form->reason, acted_here, turn);
    else if (action == ADVICE_CONVERT)
        coord_convert(coord, caller, xid, false, form->may_change_values, form->reason, wait_ms,
                      acted_here, turn);
    else if (action == ADVICE_RETRY || action == ADVICE_DISCARD)
        coord_resolve(coord, caller, xid,
                      action == ADVICE_RETRY ? COORD_RESOLVE_RETRY : COORD_RESOLVE_DISCARD,
                      form->reason, wait_ms, acted_here, turn);
    else
        coord_finish(coord, caller, xid, action == ADVICE_COMMIT ? TXN_COMMIT : TXN_ROLLBACK,
                     form->reason, nullptr, wait_ms, acted_here, turn);
}

static void acted_there(void *arg, const struct peer_answer *answer)
{
    if (answer->code && answer->http_status == 0 && !answer->is_away)
        turn_end(arg, PAGE_FAILED, "its node has not answered, so the outcome is not known");
    else
        acted(arg, answer->code ? answer->error : nullptr, answer->body,
              answer->http_status == 202);
}

static void act_at_owner(struct turn *turn, const json_t *record)
{
    const struct form *form = turn->form;
    const struct api_call *call = form->call;
    /* Only operators may resolve. A commit tries again, too. */
    enum advice_action action =
        form->action == ADVICE_RETRY && !call->caller->is_operator ? ADVICE_COMMIT : form->action;
    bool resolves = action != ADVICE_COMMIT && action != ADVICE_ROLLBACK;
    const char *name = page_action_name(action);
    char *path = mem_printf("/v1/transactions/%s/%s", member_text(record, "xid"),
                            resolves ? "resolve" : name);
    json_t *body =
        json_pack("{s:s,s:s*,s:o*}", "reason", form->reason, "action", resolves ? name : nullptr,
                  "change_values", form->may_change_values ? json_true() : nullptr);
    const struct peer_request request = {.node = member_text(record, "owner"),
                                         .method = "POST",
                                         .path = path,
                                         .body = body,
                                         .caller = call->caller,
                                         .timeout_ms =
                                             call->api->config->wait_ms_default + OWNER_GRACE_MS};
    peers_ask(coord_peers(call->api->coord), &request, acted_there, turn);
    json_decref(body);
    free(path);
}

/* True if the commit is already running, so the action only waits for it. When a commit ends, the
 * sink's next one can start before the form reaches it. */
static bool is_under_way(const struct form *form, const json_t *record)
{
    return (form->action == ADVICE_COMMIT || form->action == ADVICE_RETRY) &&
           advice_is(record, "Committing") && !member_true(record, "blocked") &&
           !json_is_false(json_object_get(record, "owner_live"));
}

/* Says why the action is not taken, for the caller to free; or NULL. */
static char *refusal_of(const struct form *form, const json_t *record)
{
    if (is_under_way(form, record))
        return nullptr;
    char *refusal = page_refusal(&form->page, record, form->action);
    const char *first =
        advice_comes_first(record, json_object_get(form->others, member_text(record, "sink")));
    char *text = refusal ? mem_printf("nothing was done: %s", refusal)
                 : first ? mem_printf(ADVICE_NOT_FIRST, first)
                         : nullptr;
    free(refusal);
    return text;
}

/* The form may be stale. So we act only on the transaction that it showed, and only if the page would
 * still offer the action. */
static void turn_read(void *arg, const struct coord_reply *reply)
{
    struct turn *turn = arg;
    const struct form *form = turn->form;
    if (reply->code) {
        turn_end(turn, PAGE_FAILED, error_message(reply->error));
        return;
    }
    json_t *record = json_array_get(form->page.records, turn->at);
    if (!access_owns(form->call->caller, reply->record->user)) {
        turn_end(turn, PAGE_FAILED, "nothing was done: its id belongs to another user now");
        return;
    }
    json_t *now = api_record_json(form->call, reply->record, CHXA_SHOWN_TOTALS);
    json_object_del(now, "copy"); /* ours says whether its files were found */
    json_object_del(now, "branches");
    json_object_update(record, now);
    json_decref(now);
    const char *mark = member_text(form->marks, reply->record->xid);
    char *mark_now = page_mark(record), *refusal = refusal_of(form, record);
    if (*mark && strcmp(mark, mark_now) != 0)
        turn_end(turn, PAGE_FAILED,
                 "nothing was done: it was prepared, or begun again, after the page was shown");
    else if (form->action != ADVICE_ABANDON &&
             advice_is(record, may_commit(form) ? "Committed" : "Aborted"))
        turn_end(turn, PAGE_DONE, may_commit(form) ? "Committed already" : "Aborted already");
    else if (refusal)
        turn_end(turn, PAGE_FAILED, refusal);
    else if (page_reaches_owner(&form->page, record))
        act_at_owner(turn, record);
    else
        act_here(turn, reply->record->xid);
    free(mark_now);
    free(refusal);
}

static void take_turn(struct form *form, size_t at)
{
    struct turn *turn = mem_alloc(sizeof *turn);
    *turn = (struct turn){.form = form, .at = at};
    form->n_running++;
    coord_get(form->call->api->coord, member_text(json_array_get(form->page.records, at), "xid"),
              turn_read, turn);
}

static void all_read(void *arg)
{
    struct form *form = arg;
    const struct access_caller *caller = form->call->caller;
    api_page_advise(&form->page);
    json_t *ordered = advice_commit_order(form->page.records);
    json_decref(form->page.records);
    form->page.records = ordered;
    log_info("a button of the page was pressed",
             "user=\"%s\" action=%s xid=%s transactions=%zu reason=\"%s\"",
             caller->user ? caller->user : "", page_action_name(form->action),
             member_text(json_array_get(ordered, 0), "xid"), json_array_size(ordered),
             form->reason);
    struct buf text = {};
    api_start_page(form->call);
    page_put_results_begin(&text, &form->page, form->action);
    send_piece(form, &text);
    end_more(form);
}

/* ---- reading them ---- */

static store_result_cb others_listed;

/* The page may have shown an earlier transaction of a sink apart, or not at all. */
static void list_others(struct form *form, const char *after)
{
    bool has_one = json_object_size(form->others) == 1;
    const struct store_filter filter = {
        .sink = has_one ? json_object_iter_key(json_object_iter(form->others)) : nullptr,
        .unfinished = true,
        .skip_unreadable = true,
        .after = after,
        .limit = LISTED_MAX};
    if (json_object_size(form->others))
        seen_list(form->call, &filter, others_listed, form);
    else
        checked_add_copies(form->call, form->page.records, all_read, form);
}

static void others_listed(void *arg, const struct store_result *result)
{
    struct form *form = arg;
    for (size_t i = 0; i < result->n_records; i++) {
        const struct chxa_record *record = &result->records[i];
        json_t *others = record->sink ? json_object_get(form->others, record->sink) : nullptr;
        if (others && json_object_get(form->marks, record->xid) == nullptr)
            json_array_append_new(others, chxa_record_to_json(record, CHXA_SHOWN_LISTED));
    }
    if (result->code)
        error_set(&form->failure, result->code, "%s", chxa_error_text(result->code));
    if (failure_ends_form(form))
        return;
    if (result->next)
        list_others(form, result->next);
    else
        checked_add_copies(form->call, form->page.records, all_read, form);
}

static coord_cb named_read;

static void read_more(struct form *form)
{
    for (; form->unread && form->n_running < RUNNING_MAX && form->failure.code == 0;
         form->unread = json_object_iter_next(form->marks, form->unread)) {
        struct turn *turn = mem_alloc(sizeof *turn);
        *turn = (struct turn){.form = form, .xid = json_object_iter_key(form->unread)};
        form->n_running++;
        coord_get(form->call->api->coord, turn->xid, named_read, turn);
    }
    if (form->n_running == 0 && !failure_ends_form(form))
        list_others(form, nullptr);
}

/* A transaction that cannot be read may be the first of its sink, so none is ended then. */
static void named_read(void *arg, const struct coord_reply *reply)
{
    struct turn *turn = arg;
    struct form *form = turn->form;
    const struct chxa_record *record = reply->code ? nullptr : reply->record;
    json_array_append_new(form->page.records,
                          record ? api_record_json(form->call, record, CHXA_SHOWN_TOTALS)
                                 : json_pack("{s:s}", "xid", turn->xid));
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND)
        error_copy(&form->failure, reply->error);
    else if (record && !access_owns(form->call->caller, record->user))
        error_set(&form->failure, CHXA_E_ACCESS_DENIED,
                  "nothing was done: transaction %s belongs to another user", record->xid);
    if (record && record->sink && may_commit(form))
        json_object_set_new(form->others, record->sink, json_array());
    free(turn);
    form->n_running--;
    read_more(form);
}

static void nodes_came(void *arg, const struct store_result *result)
{
    struct form *form = arg;
    if (result->code)
        error_set(&form->failure, result->code, "%s", chxa_error_text(result->code));
    api_page_take_nodes(&form->page, result);
    form->unread = json_object_iter(form->marks);
    read_more(form);
}

/* ---- the fields ---- */

/* Reads a field `xid`. It has ids with commas between them, and after each a space and its page_mark. */
static int add_named(struct form *form, const char *value)
{
    do {
        size_t len = strcspn(value, " ,"), end = len + strspn(value + len, " 0123456789");
        size_t mark = len + (value[len] == ' ');
        char *xid = mem_strndup(value, len);
        bool is_valid = chxa_xid_valid(xid) && (value[end] == '\0' || value[end] == ',');
        if (is_valid)
            json_object_set_new(form->marks, xid, json_stringn(value + mark, end - mark));
        free(xid);
        if (!is_valid)
            return error_set(&form->failure, CHXA_E_INVALID_XID, "%s",
                             chxa_error_text(CHXA_E_INVALID_XID));
        value += end;
    } while (*value++ == ',');
    return 0;
}

/* Sets the form's failure if it is invalid. */
static void read_fields(struct form *form, const char *body)
{
    struct error *error = &form->failure;
    char *target = mem_printf("/?%s", body);
    const char *action = "";
    form->head.target = target;
    int code = http_target_decode(&form->head, error);
    form->head.target = nullptr;
    free(target);
    for (size_t i = 0; code == 0 && i < form->head.n_params; i++) {
        const struct http_field *field = &form->head.params[i];
        if (strcmp(field->name, "action") == 0)
            action = field->value;
        else if (strcmp(field->name, "reason") == 0)
            form->reason = field->value + strspn(field->value, " ");
        else if (strcmp(field->name, "change_values") == 0)
            form->may_change_values = true;
        else if (strcmp(field->name, "xid") != 0)
            code = error_set(error, CHXA_E_INVALID_REQUEST, "unknown field %.100s", field->name);
        else
            code = add_named(form, field->value);
    }
    while (form->action < ADVICE_ACTIONS && strcmp(page_action_name(form->action), action) != 0)
        form->action++;
    size_t n = json_object_size(form->marks);
    if (code == 0 && (form->action == ADVICE_ACTIONS || n == 0 || n > PAGE_RECORDS_MAX))
        error_set(error, CHXA_E_INVALID_REQUEST,
                  "the form must have a known action, and 1 to %zu transactions", PAGE_RECORDS_MAX);
    else if (code == 0 && (form->reason == nullptr || !chxa_reason_valid(form->reason)))
        error_set(error, CHXA_E_INVALID_REQUEST, "give a reason in one line, of at most %u bytes",
                  CHXA_REASON_BYTES_MAX);
}

static void body_came(struct http_request *, void *arg, int code, const char *body, size_t len)
{
    struct api_call *call = arg;
    struct form *form = mem_alloc(sizeof *form);
    *form = (struct form){.call = call, .marks = json_object(), .others = json_object()};
    api_page_init(call, &form->page);
    if (code == 0 && strlen(body) != len)
        code = CHXA_E_INVALID_REQUEST;
    if (code == CHXA_E_BODY_TOO_LARGE)
        error_set(&form->failure, code, "the form is larger than %zu bytes", FORM_BYTES_MAX);
    else if (code)
        error_set(&form->failure, code, "%s", chxa_error_text(code));
    else
        read_fields(form, body);
    if (!failure_ends_form(form))
        store_nodes(coord_store(call->api->coord), nodes_came, form);
}

static void collect_body(struct api_call *call)
{
    http_request_collect(call->request, FORM_BYTES_MAX, body_came, call);
}

/* Who is not known to be an operator may still end their own transactions. */
static void operator_told(void *arg, int, struct error *)
{
    struct api_call *call = arg;
    if (coord_not_ready(call->api->coord))
        api_answer_code(call, CHXA_E_NOT_READY);
    else if (call->caller->is_operator)
        api_check_access(call, OPERATOR, collect_body); /* logs it */
    else
        collect_body(call);
}

void api_page_end(struct api_call *call)
{
    api_ask_watcher(call, operator_told, call);
}
