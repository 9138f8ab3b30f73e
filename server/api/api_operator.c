/* SPDX-License-Identifier: Apache-2.0
 *
 * Endpoints for operators: resolve a blocked commit, abandon a transaction whose owner is lost,
 * compare the store with the disks, restore or clear set-aside rows.
 */
#include "api/api_private.h"
#include "record/record.h"

#include <stdlib.h>
#include <string.h>

/* ---- resolve ---- */

void api_resolve(struct api_call *call)
{
    static const char *const names[] = {[COORD_RESOLVE_RETRY] = "retry",
                                        [COORD_RESOLVE_DISCARD] = "discard",
                                        [COORD_RESOLVE_WAIVE] = "waive_quorum",
                                        [COORD_RESOLVE_REPLACE] = "replace_later",
                                        [COORD_RESOLVE_CONVERT] = "convert"};
    const char *name = json_string_value(json_object_get(call->body, "action"));
    const json_t *dry_run = json_object_get(call->body, "dry_run");
    const json_t *changes = json_object_get(call->body, "change_values");
    int action = COORD_RESOLVE_CONVERT;
    while (action > COORD_RESOLVE_NONE && (name == NULL || strcmp(names[action], name) != 0))
        action--;
    if (action == COORD_RESOLVE_NONE)
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "action must be retry, discard, convert, replace_later or waive_quorum");
    else if (dry_run && (!json_is_boolean(dry_run) || action != COORD_RESOLVE_CONVERT))
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "dry_run must be true or false, and only convert has it");
    else if (changes && (!json_is_boolean(changes) || action != COORD_RESOLVE_CONVERT))
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "change_values must be true or false, and only convert has it");
    else if (action == COORD_RESOLVE_CONVERT)
        coord_convert(call->api->coord, call->caller, call->xid, json_is_true(dry_run),
                      json_is_true(changes), call->reason, call->wait_ms, api_answered, call);
    else if (action != COORD_RESOLVE_RETRY && !call->reason)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "%s needs a reason", name);
    else
        coord_resolve(call->api->coord, call->caller, call->xid, (enum coord_resolve)action,
                      call->reason, call->wait_ms, api_answered, call);
}

/* ---- abandon ---- */

void api_abandon(struct api_call *call)
{
    if (call->reason == NULL)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "abandon needs a reason");
    else
        coord_abandon(call->api->coord, call->caller, call->xid, call->reason, api_answered, call);
}

/* ---- fsck ---- */

#define FINDINGS_DEFAULT 1000u
#define FINDINGS_MAX     10000u

static void fsck_done(void *arg, const struct coord_fsck_reply *reply)
{
    struct api_call *call = arg;
    if (reply->code) {
        api_answer_error(call, reply->code, "%s", error_message(reply->error));
        return;
    }
    api_answer_json(call, 200,
                    json_pack("{s:s,s:I,s:I,s:I,s:b,s:O}", "node", call->api->config->node,
                              "transactions", (json_int_t)reply->n_transactions, "folders",
                              (json_int_t)reply->n_folders, "tables", (json_int_t)reply->n_tables,
                              "truncated", reply->truncated, "findings", reply->findings));
}

void api_fsck(struct api_call *call)
{
    uint64_t limit = FINDINGS_DEFAULT;
    if (api_param_number(call, "limit", 1, FINDINGS_MAX, &limit))
        coord_fsck(call->api->coord, limit, fsck_done, call);
}

/* ---- restore, clear lost ---- */

static void lost_cleared(void *arg, int code, const struct error *error, size_t n)
{
    struct api_call *call = arg;
    if (code)
        api_answer_error(call, code, "%s", error_message(error));
    else
        api_answer_json(call, 200,
                        json_pack("{s:s,s:I}", "name", http_request_param(call->request, "name"),
                                  "removed", (json_int_t)n));
}

/* Returns the parameter `name`, or answers with an error and returns NULL. */
static const char *lost_name(struct api_call *call)
{
    const char *name = http_request_param(call->request, "name");
    if (name && chxa_set_aside_valid(name))
        return name;
    api_answer_error(call, CHXA_E_INVALID_REQUEST,
                     "name must be the name of a set-aside folder, as listed by GET /v1/fsck");
    return NULL;
}

void api_clear_lost(struct api_call *call)
{
    const char *name = lost_name(call);
    if (name)
        coord_clear_lost(call->api->coord, name, lost_cleared, call);
}

void api_restore_lost(struct api_call *call)
{
    const char *name = lost_name(call);
    uint64_t force = 0;
    if (name && api_param_number(call, "force", 0, 1, &force))
        coord_restore(call->api->coord, name, force, api_answered, call);
}
