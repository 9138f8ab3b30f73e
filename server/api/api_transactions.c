/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/transactions/{xid}: begin, move, get, prepare, commit, rollback, forget.
 */
#include "api/api_private.h"
#include "api/checked.h"
#include "api/seen.h"

#include "base/mem.h"

#include <string.h>

/* ---- begin ---- */

static void begun(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    call->status = reply->replay ? 200 : 201;
    api_answer_reply(call, reply, false);
}

bool api_read_options(struct api_call *call, struct txn_options *options)
{
    struct error error = {0};
    if (txn_options_from_json(call->body, options, &error) == 0)
        return true;
    api_answer_error(call, error.code, "%s", error_message(&error));
    error_clear(&error);
    return false;
}

/* Why a client that has another node to try should do so; or NULL. */
static const char *why_elsewhere(struct coord *coord, const char *fail_over)
{
    if (fail_over == NULL || strcmp(fail_over, "next") != 0)
        return NULL;
    return coord_trouble(coord) ? coord_trouble(coord) : coord_unfit(coord);
}

void api_begin(struct api_call *call)
{
    const json_t *timeout_ms = json_object_get(call->body, "timeout_ms");
    const json_t *sink = json_object_get(call->body, "sink");
    const json_t *epoch = json_object_get(call->body, "epoch");
    const json_t *quorum = json_object_get(call->body, "quorum");
    const char *retention = http_request_header(call->request, "X-Chxa-Retention");
    const char *fail_over = http_request_header(call->request, "X-Chxa-Fail-Over");
    const char *elsewhere = why_elsewhere(call->api->coord, fail_over);
    struct coord_begin begin = {
        .timeout_ms = json_integer_value(timeout_ms),
        .sink = json_string_value(sink),
        .epoch = (uint64_t)json_integer_value(epoch),
        .quorum = (uint64_t)json_integer_value(quorum),
        .checkpointed = retention != NULL,
        .fails_over = fail_over != NULL,
        .meta = call->meta,
        .caller = call->caller,
    };
    const char *wrong = NULL;
    if (!api_read_options(call, &begin.options))
        return;
    if (timeout_ms && begin.timeout_ms < 1)
        wrong = "timeout_ms must be a whole number above 0";
    else if (sink && !json_is_null(sink) && !chxa_xid_valid(begin.sink))
        wrong = "sink must be 1-280 characters of A-Z a-z 0-9 . _ : -";
    else if (epoch && (!json_is_integer(epoch) || json_integer_value(epoch) < 0))
        wrong = "epoch must be a whole number";
    else if (quorum && (!json_is_integer(quorum) || begin.quorum > COORD_QUORUM_MAX))
        wrong = "quorum must be a whole number from 0 to 1000";
    else if (retention && (strcmp(retention, "checkpoint") != 0 || begin.sink == NULL))
        wrong = "X-Chxa-Retention must be checkpoint, and needs a sink";
    else if (fail_over && strcmp(fail_over, "next") != 0 && strcmp(fail_over, "last") != 0)
        wrong = "X-Chxa-Fail-Over must be next or last";
    if (wrong)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "%s", wrong);
    else if (elsewhere)
        api_answer_error(call, CHXA_E_NOT_READY, "%s", elsewhere);
    else
        coord_begin(call->api->coord, call->xid, &begin, begun, call);
}

void api_move(struct api_call *call)
{
    uint64_t gives_up = 0;
    if (strcmp(store_kind(coord_store(call->api->coord)), "sqlite") == 0)
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "a transaction can move only between nodes that share a ZooKeeper");
    else if (api_param_number(call, "give_up", 0, 1, &gives_up))
        coord_move(call->api->coord, call->caller, call->xid, gives_up, begun, call);
}

/* ---- prepare, commit, rollback ---- */

#define WRITES_HEADER "X-Chxa-Writes"

/* Reads that header. Returns false if it has answered with an error. */
static bool read_count(struct api_call *call, uint64_t *ret_count)
{
    const char *text = http_request_header(call->request, WRITES_HEADER);
    if (text == NULL || chxa_number(text, 0, INT64_MAX, ret_count))
        return true;
    api_answer_error(call, CHXA_E_INVALID_REQUEST, WRITES_HEADER " must be a whole number");
    return false;
}

/* Returns the ids as the keys of an object. NULL if it is not a list of ids. */
static json_t *read_names(const json_t *list)
{
    json_t *names = json_is_array(list) ? mem_made(json_object()) : NULL;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *id = json_string_value(json_array_get(list, i));
        if (!chxa_xid_valid(id)) {
            json_decref(names);
            return NULL;
        }
        json_object_set_new(names, id, json_true());
    }
    return names;
}

void api_prepare(struct api_call *call)
{
    const json_t *writes = json_object_get(call->body, "writes");
    struct coord_stated stated = {0};
    if (!read_count(call, &stated.count))
        return;
    if (json_is_integer(writes) && json_integer_value(writes) >= 0) {
        if ((uint64_t)json_integer_value(writes) > stated.count)
            stated.count = (uint64_t)json_integer_value(writes);
    } else if (writes && (stated.names = read_names(writes)) == NULL) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "writes must be a list of write ids, or a whole number");
        return;
    }
    coord_prepare(call->api->coord, call->caller, call->xid, stated, call->meta, call->wait_ms,
                  api_answered, call);
    json_decref(stated.names);
}

static bool client_waits(const void *request)
{
    return http_request_is_awaited(request);
}

void api_commit(struct api_call *call)
{
    uint64_t quorum = 0, n_writes = 0;
    call->caller->line = (struct access_line){.waits = client_waits, .arg = call->request};
    if (api_param_number(call, "quorum", 0, COORD_QUORUM_MAX, &quorum) &&
        read_count(call, &n_writes))
        coord_commit(call->api->coord, call->caller, call->xid, quorum, n_writes, call->reason,
                     call->meta, call->wait_ms, api_answered, call);
}

void api_rollback(struct api_call *call)
{
    const json_t *checked = json_object_get(call->body, "checked");
    if (checked && !json_is_boolean(checked))
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "checked must be true or false");
    else
        coord_rollback(call->api->coord, call->caller, call->xid, call->reason,
                       json_is_true(checked), call->wait_ms, api_answered, call);
}

/* ---- get, forget ---- */

/* Until the prepare, only the owner knows the writes. */
enum chxa_shown api_shown(const struct api *api, const struct chxa_record *record)
{
    bool knows = record->state != CHXA_INITIALIZED || !record->has_writes ||
                 strcmp(record->owner, api->config->node) == 0;
    return knows ? CHXA_SHOWN_WHOLE : CHXA_SHOWN_LISTED;
}

static void copy_known(void *arg)
{
    struct api_call *call = arg;
    json_t *json = json_incref(json_array_get(call->answer, 0));
    json_decref(call->answer);
    api_answer_json(call, 200, json);
}

static void got(void *arg, json_t *json, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    if (reply->code) {
        api_answer_reply(call, reply, false);
        return;
    }
    const char *user = json_string_value(json_object_get(json, "user"));
    if (seen_is_withheld(call, user, "transaction", call->xid, api_get)) {
        json_decref(json);
        return;
    }
    call->answer = json_pack("[o]", json);
    checked_add_copies(call, call->answer, copy_known, call);
}

void api_get(struct api_call *call)
{
    /* Our own clients repeat their commit, so a look of theirs is one like `chxa show`. */
    const char *agent = http_request_header(call->request, "User-Agent");
    if (agent == NULL || strstr(agent, "chxa") == NULL)
        coord_note_poll(call->api->coord, call->caller, call->xid);
    checked_get(call, call->xid, got, call);
}

void api_forget(struct api_call *call)
{
    uint64_t created_ms = 0;
    if (api_param_number(call, "created_ms", 1, INT64_MAX, &created_ms))
        coord_forget_seen(call->api->coord, call->caller, call->xid, (int64_t)created_ms,
                          api_answered, call);
}
