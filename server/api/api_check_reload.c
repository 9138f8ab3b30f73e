/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/transactions/{xid}/check-reload: makes the prepare's check of a reload early, or more strictly
 * (op/write/delete/reload_check.h). /v1/branches/{xid}/reload is a member's part of it.
 */
#include "api/api_private.h"

#include "op/write/delete/reload_check.h"
#include "proto/member.h"

#include <string.h>

static void checked(void *arg, int code, struct error *error)
{
    if (code)
        api_answer_error(arg, code, "%s", error_message(error));
    else
        api_answer_json(arg, 200, json_object());
}

static void record_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    const struct chxa_record *record = reply->record;
    const struct reload_question question = {
        .inserts = member_true(call->body, "inserts"),
        .every_partition = member_true(call->body, "every_partition"),
        .every_table = member_true(call->body, "every_table"),
    };
    if (reply->code)
        api_answered(call, reply);
    else if (!access_owns(call->caller, record->user))
        api_answer_error(call, CHXA_E_ACCESS_DENIED, "another user has begun %s", call->xid);
    else if (record->state != CHXA_INITIALIZED)
        api_answer_error(call, CHXA_E_WRONG_STATE, "%s is not open", call->xid);
    else if (strcmp(record->owner, call->api->config->node) != 0)
        api_answered(call, &(struct coord_reply){.code = CHXA_E_NOT_OWNER, .record = record});
    else
        reload_check(call->api->coord, call->xid, question, checked, call);
}

void api_check_reload(struct api_call *call)
{
    coord_get(call->api->coord, call->xid, record_read, call);
}

/* A branch that is past Prepared has had its root's decision, or can no longer commit. */
static void branch_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code)
        api_answered(call, reply);
    else if (strcmp(record->owner, call->api->config->node) != 0)
        api_answered(call, &(struct coord_reply){.code = CHXA_E_NOT_OWNER, .record = record});
    else if (record->state != CHXA_INITIALIZED && record->state != CHXA_PREPARED)
        checked(call, 0, nullptr);
    else
        reload_check_shares(call->api->coord, record, json_object_get(call->body, "writes"),
                            checked, call);
}

void api_branch_reload(struct api_call *call)
{
    if (json_is_object(json_object_get(call->body, "writes")))
        coord_get(call->api->coord, call->xid, branch_read, call);
    else
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "writes must be an object");
}
