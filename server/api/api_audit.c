/* SPDX-License-Identifier: Apache-2.0
 *
 * The endpoint that shows a prepared transaction's rows as tables (op/audit/audit.h).
 */
#include "api/api_private.h"

static void audited(void *arg, const struct coord_reply *reply)
{
    if (reply->code)
        api_answered(arg, reply);
    else
        api_answer_json(arg, 200, json_incref(reply->audit));
}

void api_audit(struct api_call *call)
{
    coord_audit(call->api->coord, call->caller, call->xid, audited, call);
}
