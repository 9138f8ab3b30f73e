/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/branches/{xid}: what a root's node asks of the nodes that hold its branches (op/shards/branch.h),
 * and a holder's node of the one that has its copy (op/copies/copies.h).
 */
#include "api/api_private.h"
#include "api/clickhouse/implicit_reused_id.h"
#include "op/dedup/kept_rows.h"
#include "op/shards/views/cluster_other_sources.h"
#include "op/shards/views/cluster_tell.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>
#include <string.h>

#define USER_BYTES_MAX 1024u

static void answered(void *arg, const struct coord_reply *reply)
{
    api_answer_reply(arg, reply, false);
}

static void begun(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    call->status = reply->replay ? 200 : 201;
    answered(call, reply);
}

static bool is_number(const json_t *body, const char *name, json_int_t max)
{
    const json_t *value = json_object_get(body, name);
    return value == NULL || (json_is_integer(value) && json_integer_value(value) >= 0 &&
                             json_integer_value(value) <= max);
}

/* Returns what is wrong with the request, or NULL. */
static const char *check_begin(const struct api_call *call, const struct coord_begin *begin)
{
    const json_t *checkpointed = json_object_get(call->body, "checkpointed");
    if (json_object_get(call->body, "copy_of") &&
        (!chxa_xid_valid(begin->copy_of) || !begin->token))
        return "a copy needs its holder's id in copy_of, and an id that begins with copy.<token>.";
    if (begin->token == NULL)
        return "the id of a branch is branch.<token>.<this node>, with a token of 32 hex digits";
    if (!chxa_xid_valid(begin->parent) || strcmp(begin->parent, call->xid) == 0)
        return "parent must be the id of the root";
    if (!chxa_name_valid(begin->parent_owner))
        return "parent_owner must be the name of the root's node";
    if (json_object_get(call->body, "user") &&
        (begin->user == NULL || *begin->user == '\0' || strlen(begin->user) > USER_BYTES_MAX))
        return "user must be the name of the root's user";
    if (!is_number(call->body, "timeout_ms", INT64_MAX))
        return "timeout_ms must be a whole number";
    if (!is_number(call->body, "quorum", COORD_QUORUM_MAX))
        return "quorum must be a whole number from 0 to 1000";
    return checkpointed && !json_is_boolean(checkpointed) ? "checkpointed must be true or false"
                                                          : NULL;
}

void api_branch_begin(struct api_call *call)
{
    const char *copy_of = json_string_value(json_object_get(call->body, "copy_of"));
    char *token = copy_of ? chxa_copy_token(call->xid)
                          : chxa_branch_token(call->xid, call->api->config->node);
    struct coord_begin begin = {
        .token = token,
        .copy_of = copy_of,
        .parent = member_text(call->body, "parent"),
        .parent_owner = member_text(call->body, "parent_owner"),
        .user = json_string_value(json_object_get(call->body, "user")),
        .timeout_ms = member_number(call->body, "timeout_ms"),
        .quorum = (uint64_t)member_number(call->body, "quorum"),
        .checkpointed = member_true(call->body, "checkpointed"),
    };
    begin.meta = copy_of ? NULL : implicit_reused_id_branch_meta(begin.parent);
    const char *wrong = check_begin(call, &begin);
    if (wrong)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "%s", wrong);
    else if (api_read_options(call, &begin.options))
        coord_begin(call->api->coord, call->xid, &begin, begun, call);
    free(token);
}

void api_branch_prepare(struct api_call *call)
{
    const char *keep = json_string_value(json_object_get(call->body, "keep"));
    if (keep == NULL)
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "keep must be a text: the ids of the shares that count, with spaces "
                         "between them");
    else
        coord_prepare_branch(call->api->coord, call->xid, keep, call->wait_ms, answered, call);
}

void api_branch_check(struct api_call *call)
{
    uint64_t quorum = 0;
    if (api_param_number(call, "quorum", 0, COORD_QUORUM_MAX, &quorum))
        coord_check_branch(call->api->coord, call->xid, quorum, call->wait_ms, answered, call);
}

void api_branch_try(struct api_call *call)
{
    coord_try_branch(call->api->coord, call->xid,
                     json_is_true(json_object_get(call->body, "change_values")), call->wait_ms,
                     answered, call);
}

void api_branch_look(struct api_call *call)
{
    char *token = chxa_copy_token(call->xid);
    (token ? coord_look_copy : coord_look)(call->api->coord, call->xid, call->wait_ms, answered,
                                           call);
    free(token);
}

static void rows_judged(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    if (code)
        api_answer_error(arg, code, "%s", error_message(error));
    else
        api_answer_json(arg, 200, json_pack("{s:s}", "verdict", kept_rows_verdict_name(verdict)));
}

static void judged_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    const struct kept_rows_question question = {
        .record = reply->record,
        .note = json_object_get(call->body, "note"),
        .only = json_object_get(call->body, "only"),
        .repeat = json_string_value(json_object_get(call->body, "repeat"))};
    if (reply->code)
        answered(call, reply);
    else if (reply->record->state != CHXA_COMMITTED ||
             reply->record->created_ms != member_number(call->body, "created_ms"))
        api_answer_error(call, CHXA_E_WRONG_STATE,
                         "%s is not a committed transaction with this created_ms", call->xid);
    else
        kept_rows_check_run(call->api->coord, kept_rows_check_new(call->api->coord, &question),
                            rows_judged, call);
}

void api_branch_judge(struct api_call *call)
{
    coord_get(call->api->coord, call->xid, judged_read, call);
}

static void added_checked(void *arg, int code, struct error *error)
{
    if (code)
        api_answer_failure(arg, error);
    else
        api_answer_json(arg, 200, json_object());
}

/* A branch that is past Prepared has had its root's decision. */
static void prepared_branch_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    if (reply->code || reply->record->state != CHXA_PREPARED)
        answered(call, reply);
    else
        coord_check_added(call->api->coord, reply->record, json_object_get(call->body, "tables"),
                          added_checked, call);
}

void api_branch_added(struct api_call *call)
{
    if (json_is_object(json_object_get(call->body, "tables")))
        coord_get(call->api->coord, call->xid, prepared_branch_read, call);
    else
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "tables must be an object");
}

static void marks_loaded(void *arg, int code, struct error *error, json_t *marks)
{
    if (code)
        api_answer_error(arg, code, "%s", error_message(error));
    else
        api_answer_json(arg, 200, json_pack("{s:O}", "tables", marks));
}

void api_marks(struct api_call *call)
{
    json_t *tables = json_object_get(call->body, "tables");
    if (json_object_size(tables))
        table_marks_load(call->api->clickhouse, coord_caps(call->api->coord), tables, marks_loaded,
                         call);
    else
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "tables must name at least one table");
}

static void replicas_known(void *arg, const struct coord_reply *reply)
{
    if (reply->code)
        api_answer_error(arg, reply->code, "%s", error_message(reply->error));
    else
        api_answer_json(arg, 200, json_object());
}

void api_replicas(struct api_call *call)
{
    const json_t *tables = json_object_get(call->body, "tables");
    if (json_array_size(tables) == 0)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "tables must list at least one table");
    else
        coord_has_replicas(call->api->coord, tables, replicas_known, call);
}

static void told(void *arg, int code, struct error *error, json_t *answer)
{
    if (code)
        api_answer_error(arg, code, "%s", error_message(error));
    else
        api_answer_json(arg, 200, answer);
}

void api_policies(struct api_call *call)
{
    cluster_tell(call->api->coord, member_text(call->body, "reads"), told, call);
}

void api_other_sources(struct api_call *call)
{
    cluster_other_sources_answer(call->api->coord, call->body, told, call);
}
