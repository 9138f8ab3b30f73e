/* SPDX-License-Identifier: Apache-2.0
 *
 * PUT /v1/branches/{xid}/parts: a write whose body is a stream of parts (staging/stream/part_stream.h).
 */
#include "api/write_request.h"
#include "base/mem.h"

#include <stdlib.h>

static void written(void *arg, const struct coord_reply *reply)
{
    struct write_request *in = arg;
    struct api_call *call = in->call;
    write_request_close(in);
    free(in);
    if (reply->code)
        api_answer_reply(call, reply, false);
    else
        api_answer_json(call, 200, json_incref(reply->share));
}

void api_branch_parts(struct api_call *call)
{
    const char *write_id = http_request_param(call->request, "write_id");
    if (!chxa_xid_valid(write_id)) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "the parameter write_id must be the id of a share");
        return;
    }
    struct write_request *in = mem_alloc(sizeof *in);
    struct error error = {0};
    if (write_request_open(in, call, &error)) {
        written(in, &(struct coord_reply){.code = error.code, .error = &error});
    } else {
        write_request_name_parts(in, call->xid, write_id);
        write_request_start(in, written, in);
    }
    error_clear(&error);
}
