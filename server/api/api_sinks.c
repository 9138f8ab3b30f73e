/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/sinks: list, get (last commit and open transactions), forget, and recover in one request.
 */
#include "api/relay/relay.h"
#include "api/seen.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <stdlib.h>
#include <string.h>

#define OPEN_MAX         1000u /* open transactions in one answer */
#define CONFLICTS_MAX    5u    /* a sink in constant use cannot be forgotten */
#define PAGE_DEFAULT     100u
#define PAGE_MAX         1000u
#define RECOVER_LIST_MAX 10000u

/* ---- list ---- */

bool api_sink_is_unused(const struct store_sink *sink)
{
    return sink->forgotten_age_ms ||
           (sink->epoch == 0 && sink->begun == 0 && sink->checkpoint.xid == NULL);
}

static void sinks_listed(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    if (result->code) {
        api_answer_code(call, result->code);
        return;
    }
    json_t *sinks = json_array();
    for (size_t i = 0; i < result->n_sinks; i++)
        if (!api_sink_is_unused(&result->sinks[i].sink))
            json_array_append_new(sinks,
                                  api_sink_json(result->sinks[i].name, &result->sinks[i].sink));
    api_answer_json(call, 200, json_pack("{s:o, s:s?}", "sinks", sinks, "next", result->next));
}

void api_sinks(struct api_call *call)
{
    uint64_t limit = PAGE_DEFAULT;
    if (api_param_number(call, "limit", 1, PAGE_MAX, &limit) && api_param_prefix(call))
        seen_sinks(call, http_request_param(call->request, "prefix"),
                   http_request_param(call->request, "page"), limit, sinks_listed, call);
}

/* ---- get, forget ---- */

/* We read the sink, then list its open transactions. If there are none, it can be forgotten, but
 * only if it is unchanged: a transaction that begins meanwhile changes the sink. */
struct sink_look {
    struct api_call *call;
    struct store_sink seen; /* only the numeric fields */
    bool forgets;
    unsigned conflicts;
};

static void open_listed(void *arg, const struct store_result *result);

static void list_open(struct sink_look *look, const char *after)
{
    const struct store_filter filter = {
        .sink = look->call->xid, .unfinished = true, .after = after, .limit = OPEN_MAX};
    if (look->forgets) /* another user's transaction counts too */
        store_list(coord_store(look->call->api->coord), &filter, open_listed, look);
    else
        seen_list(look->call, &filter, open_listed, look);
}

static void answer_forgotten(struct api_call *call, const struct store_sink *sink)
{
    api_answer_json(call, 200, api_sink_json(call->xid, sink));
}

static void read_sink(struct sink_look *look);

static void forgotten(void *arg, const struct store_result *result)
{
    struct sink_look *look = arg;
    struct api_call *call = look->call;
    if (result->code == CHXA_E_STORE_CONFLICT && ++look->conflicts < CONFLICTS_MAX) {
        read_sink(look); /* it was used meanwhile, or a duplicate request forgot it */
        return;
    }
    if (result->code == CHXA_E_STORE_CONFLICT) {
        api_answer_error(call, result->code, "sink %s is in use: it was not forgotten", call->xid);
    } else if (result->code) {
        api_answer_code(call, result->code);
    } else {
        log_info("sink forgotten", "sink=%s epoch=%llu", call->xid,
                 (unsigned long long)result->sink->epoch);
        answer_forgotten(call, result->sink);
    }
    free(look);
}

/* Refuses to forget a sink with open transactions. Takes ownership of `sink`, which lists them. */
static void refuse(struct api_call *call, json_t *sink)
{
    json_t *open = json_object_get(sink, "open");
    const json_t *first = json_array_get(open, 0);
    struct error error = {0};
    error_set(&error, CHXA_E_WRONG_STATE,
              "sink %s has open transactions, such as %s, which is %s: commit them or roll them "
              "back, then forget the sink",
              call->xid, json_string_value(json_object_get(first, "xid")),
              json_string_value(json_object_get(first, "state")));
    metrics_error(error.code);
    json_t *answer = api_error_json(&error, NULL);
    json_object_set(answer, "open", open);
    json_object_set(answer, "more", json_object_get(sink, "more"));
    json_object_del(sink, "open");
    json_object_del(sink, "more");
    json_object_set_new(answer, "sink", sink);
    api_answer_json(call, chxa_error_http(error.code), answer);
    error_clear(&error);
}

static void open_listed(void *arg, const struct store_result *result)
{
    struct sink_look *look = arg;
    struct api_call *call = look->call;
    json_t *open = json_object_get(call->answer, "open");
    bool more = false;
    int code = result->code;
    for (size_t i = 0; code == 0 && !more && i < result->n_records; i++) {
        if (!access_sees(call->caller, result->records[i].user)) {
            json_decref(call->answer);
            call->answer = NULL;
            free(look);
            seen_is_withheld(call, result->records[i].user, "a transaction of sink", call->xid,
                             api_sink_forget);
            return;
        }
        coord_tell_reason(call->api->coord, &result->records[i]);
        more = json_array_size(open) == OPEN_MAX;
        if (!more && json_array_append_new(
                         open, api_record_json(call, &result->records[i], CHXA_SHOWN_LISTED)))
            code = CHXA_E_INVALID_RECORD;
    }
    if (code == 0 && result->next && !more) {
        list_open(look, result->next);
        return;
    }
    json_object_set_new(call->answer, "more", json_boolean(more));
    if (code) {
        api_answer_code(call, code);
    } else if (!look->forgets) {
        api_answer_json(call, 200, call->answer);
    } else if (json_array_size(open)) {
        refuse(call, call->answer);
    } else {
        json_decref(call->answer);
        call->answer = NULL;
        store_sink_forget(coord_store(call->api->coord), call->xid, &look->seen, forgotten, look);
        return;
    }
    free(look);
}

static void sink_read(void *arg, const struct store_result *result)
{
    struct sink_look *look = arg;
    struct api_call *call = look->call;
    if (result->code) {
        api_answer_code(call, result->code);
        free(look);
        return;
    }
    if (look->forgets && !access_owns(call->caller, result->sink->user)) {
        struct error error = {0};
        error_set(&error, CHXA_E_ACCESS_DENIED,
                  "sink %s belongs to another user: only that user and operators may forget it",
                  call->xid);
        free(look);
        api_asks_operator(call, error.code, &error);
        error_clear(&error);
        return;
    }
    if (seen_is_withheld(call, result->sink->user, "sink", call->xid, call->route->handler)) {
        free(look);
        return;
    }
    if (look->forgets && api_sink_is_unused(result->sink)) {
        answer_forgotten(call, result->sink);
        free(look);
        return;
    }
    look->seen = *result->sink;
    look->seen.checkpoint = (struct store_checkpoint){0};
    look->seen.user = NULL;
    call->answer = api_sink_json(call->xid, result->sink);
    json_object_set_new(call->answer, "open", json_array());
    list_open(look, NULL);
}

static void read_sink(struct sink_look *look)
{
    store_sink_get(coord_store(look->call->api->coord), look->call->xid, sink_read, look);
}

static void look_at_sink(struct api_call *call, bool forgets)
{
    struct sink_look *look = mem_alloc(sizeof *look);
    look->call = call;
    look->forgets = forgets;
    read_sink(look);
}

void api_sink(struct api_call *call)
{
    look_at_sink(call, false);
}

void api_sink_forget(struct api_call *call)
{
    look_at_sink(call, true);
}

/* ---- recover ---- */

static json_t *txn_json(const struct coord_sink_txn *txn)
{
    json_t *value = json_object();
    if (txn->error.code) { /* {"error": {…}} */
        json_decref(value);
        value = api_error_json(&txn->error, NULL);
    }
    json_object_set_new(value, "xid", json_string(txn->xid));
    json_object_set_new(value, "action",
                        json_string(txn->event == TXN_COMMIT     ? "commit"
                                    : txn->event == TXN_ROLLBACK ? "rollback"
                                                                 : "none"));
    json_object_set_new(value, "pending", json_boolean(txn->pending));
    if (txn->owner) {
        json_object_set_new(value, "state", json_string(chxa_state_name(txn->state)));
        json_object_set_new(value, "owner", json_string(txn->owner));
        json_object_set_new(value, "owner_url", json_string(txn->owner_url));
    }
    return value;
}

static void operator_told(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code)
        api_refuse(call, error);
    else if (coord_not_ready(call->api->coord)) /* the store may be gone */
        api_answer_code(call, CHXA_E_NOT_READY);
    else /* the entries of anybody else keep their errors */
        api_check_access(call, call->caller->is_operator ? OPERATOR : USER, api_sink_recover);
}

static void sink_recovered(void *arg, const struct coord_sink_reply *reply)
{
    struct api_call *call = arg;
    if (api_asks_operator(call, reply->code, reply->error))
        return;
    if (reply->code) {
        api_answer_error(call, reply->code, "%s", error_message(reply->error));
        return;
    }
    if (call->caller->wants_operator && !call->is_watcher_asked) { /* for one of the entries */
        call->caller->wants_operator = false;
        api_ask_watcher(call, operator_told, call);
        return;
    }
    json_t *answer = api_sink_json(call->xid, reply->sink), *txns = json_array();
    bool pending = false;
    for (size_t i = 0; i < reply->n_txns; i++) {
        json_array_append_new(txns, txn_json(&reply->txns[i]));
        pending |= reply->txns[i].pending;
    }
    json_object_set_new(answer, "complete", json_boolean(reply->complete));
    json_object_set_new(answer, "transactions", txns);
    if (relay_is_allowed(call))
        relay_recover(call, answer);
    else
        api_answer_with_history(call, pending ? 202 : 200, answer);
}

/* The ids point into the JSON value. `seen` maps each id of both lists to its list's name. */
static size_t read_list(const json_t *body, const char *name, json_t *seen, const char **ids,
                        struct error *error)
{
    const json_t *list = json_object_get(body, name);
    size_t n = 0;
    if (list && (!json_is_array(list) || json_array_size(list) > RECOVER_LIST_MAX))
        error_set(error, CHXA_E_INVALID_REQUEST, "%s must be a list of at most %u ids", name,
                  RECOVER_LIST_MAX);
    for (size_t i = 0; i < json_array_size(list) && error->code == 0; i++) {
        const char *xid = json_string_value(json_array_get(list, i));
        const char *before = xid ? json_string_value(json_object_get(seen, xid)) : NULL;
        if (xid == NULL || !chxa_xid_valid(xid)) {
            error_set(error, CHXA_E_INVALID_XID, "%s", chxa_error_text(CHXA_E_INVALID_XID));
        } else if (before == NULL) {
            json_object_set_new(seen, xid, json_string(name));
            ids[n++] = xid;
        } else if (strcmp(before, name) != 0) {
            error_set(error, CHXA_E_INVALID_REQUEST, "%s is listed under both commit and rollback",
                      xid);
        }
    }
    return n;
}

/* `ids` must have room for both lists. */
static void read_recover(const json_t *body, struct coord_sink_recover *params, const char **ids,
                         struct error *error)
{
    const json_t *epoch = json_object_get(body, "epoch");
    params->others_stay = json_object_get(body, "rollback") != NULL;
    if (!json_is_integer(epoch) || json_integer_value(epoch) < 0) {
        error_set(error, CHXA_E_INVALID_REQUEST, "epoch must be a whole number");
        return;
    }
    json_t *seen = json_object();
    params->epoch = (uint64_t)json_integer_value(epoch);
    params->commit = ids;
    params->n_commit = read_list(body, "commit", seen, ids, error);
    params->rollback = ids + params->n_commit;
    params->n_rollback = read_list(body, "rollback", seen, ids + params->n_commit, error);
    json_decref(seen);
}

void api_sink_recover(struct api_call *call)
{
    const char **ids = mem_array(2 * RECOVER_LIST_MAX, sizeof *ids);
    struct coord_sink_recover params = {
        .sink = call->xid, .wait_ms = call->wait_ms, .caller = call->caller};
    struct error error = {0};
    read_recover(call->body, &params, ids, &error);
    if (error.code)
        api_answer_error(call, error.code, "%s", error_message(&error));
    else
        coord_sink_recover(call->api->coord, &params, sink_recovered, call);
    free(ids);
    error_clear(&error);
}
