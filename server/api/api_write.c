/* SPDX-License-Identifier: Apache-2.0
 *
 * POST /v1/transactions/{xid}/writes: one INSERT, its statement in the URL and its rows in the
 * body.
 */
#include "api/request_options.h"
#include "api/write_request.h"
#include "base/mem.h"
#include "record/record_delete.h"

#include <stdlib.h>
#include <string.h>

static void written(void *arg, const struct coord_reply *reply)
{
    struct write_request *in = arg;
    struct api_call *call = in->call;
    write_request_close(in);
    free(in);
    if (reply->code) {
        api_answer_reply(call, reply, false);
        return;
    }
    if (reply->share) {
        api_answer_json(call, 200, json_incref(reply->share));
        return;
    }
    if (reply->batched) { /* only received so far: there are no row or part counts yet */
        api_answer_json(call, 200,
                        json_pack("{s:s, s:s, s:b, s:I, s:b}", "xid", call->xid, "write_id",
                                  reply->batched, "batched", true, "body_bytes",
                                  (json_int_t)reply->body_bytes, "replay", reply->replay));
        return;
    }
    json_t *json = chxa_write_to_json(reply->write);
    json_object_set_new(json, "xid", json_string(call->xid));
    json_object_set_new(json, "replay", json_boolean(reply->replay));
    if (reply->not_batched)
        json_object_set_new(json, "not_batched", json_string(reply->not_batched));
    if (reply->slow_parsing)
        json_object_set_new(json, "slow_parsing", json_string(reply->slow_parsing));
    api_answer_json(call, 200, json);
}

/* The parameters that only another node sends. */
static int read_share(const struct http_request *request, struct coord_write_params *params,
                      struct error *error)
{
    const char *statement = http_request_param(request, "share_statement");
    const char *hop = http_request_param(request, "share_hop");
    const char *view = http_request_param(request, "share_view");
    const char *types = http_request_param(request, "share_types");
    const char *copies = http_request_param(request, "share_copies");
    const char *condition = http_request_param(request, "share_condition");
    uint64_t number, fingerprint = 0, n_copies = 1, condition_bytes = 0;
    if (hop == NULL)
        return 0;
    if (!chxa_number(hop, 1, COORD_HOPS_MAX, &number) || (view && !chxa_reason_valid(view)))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "share_hop must be a number from 1 to %u, and share_view a name",
                         COORD_HOPS_MAX);
    if ((types && !chxa_number(types, 0, INT64_MAX, &fingerprint)) ||
        (copies && !chxa_number(copies, 1, INT32_MAX, &n_copies)) ||
        (condition && !chxa_number(condition, 1, DELETE_BYTES_MAX, &condition_bytes)))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "share_types, share_copies and share_condition must be numbers");
    if (statement && strcmp(statement, "drop") != 0 && strcmp(statement, "truncate") != 0)
        return error_set(error, CHXA_E_INVALID_REQUEST, "share_statement must be drop or truncate");
    if (statement)
        params->overwrite.by = strcmp(statement, "drop") == 0 ? COORD_BY_DROP : COORD_BY_TRUNCATE;
    params->share = (struct coord_share){
        .hop = (unsigned)number,
        .n_replicas = (size_t)n_copies,
        .types = fingerprint,
        .view = view,
        .condition_bytes = (size_t)condition_bytes,
        .zone = http_request_param(request, "share_zone"),
        .user = http_request_param(request, "share_user"),
        .batched = http_request_param(request, "share_batched") != NULL,
        .may_merge = http_request_param(request, "share_merges") != NULL,
        .wants_claims = http_request_param(request, "insert_deduplicate") != NULL,
        .is_foreign = !http_request_param(request, "share_secret"),
        .writer = http_request_param(request, "share_writer"),
        .definers = http_request_param(request, "share_definers")};
    return 0;
}

static void session_known(void *arg, int code, struct error *error)
{
    struct write_request *in = arg;
    struct api_call *call = in->call;
    if (code == 0 && write_request_take_session(in, error) == 0) {
        write_request_start(in, written, in);
        return;
    }
    write_request_close(in);
    free(in);
    api_answer_error(call, error->code, "%s", error_message(error));
}

void api_write(struct api_call *call)
{
    static const char own[] =
        "write_id views committed_reads overwrite delete allow_empty sink epoch share_hop "
        "share_copies share_types share_view share_user share_batched share_secret "
        "share_definers share_merges share_writer share_condition share_zone share_statement";
    struct http_request *request = call->request;
    const char *query = http_request_param(request, "query");
    const char *xid = http_request_header(request, "X-Chxa-Transaction");
    struct error error = {0};
    if (query == NULL) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "the parameter query is missing: it contains the INSERT");
        return;
    }
    if (xid && strcmp(xid, call->xid) != 0) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "the path and X-Chxa-Transaction name different transactions");
        return;
    }
    struct write_request *in = mem_alloc(sizeof *in);
    int code = write_request_open(in, call, &error);
    if (code == 0)
        code = request_options_read(request, own, &in->options, &error);
    if (code == 0)
        code = write_request_name(in, call->xid, query, own, &error);
    if (code == 0)
        code = read_share(request, &in->params, &error);
    in->params.writer.sink = http_request_param(request, "sink");
    if (code || write_request_read_session(in, session_known, in))
        session_known(in, code, &error);
    error_clear(&error);
}
