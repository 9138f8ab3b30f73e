/* SPDX-License-Identifier: Apache-2.0
 *
 * The endpoints of `chxa doctor`. The checks are in op/doctor/doctor.h.
 */
#include "api/api_private.h"
#include "op/doctor/doctor.h"

static void checked(void *arg, json_t *answer)
{
    api_answer_json(arg, 200, answer);
}

static const char *name_param(const struct api_call *call, const char *name)
{
    const char *value = http_request_param(call->request, name);
    return value && *value ? value : NULL;
}

static struct doctor_request request_of(struct api_call *call)
{
    return (struct doctor_request){
        .coord = call->api->coord,
        .caller = call->caller,
        .database = name_param(call, "database"),
        .table = name_param(call, "table"),
        .done = checked,
        .arg = call,
    };
}

void api_doctor(struct api_call *call)
{
    const struct doctor_request request = request_of(call);
    if (request.table && request.database == NULL)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "the parameter table needs database");
    else
        doctor_node(&request);
}

void api_doctor_table(struct api_call *call)
{
    struct doctor_request request = request_of(call);
    uint64_t hop = 0, n_replicas = 0, brief = 0;
    if (request.database == NULL || request.table == NULL) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "give the parameters database and table");
    } else if (api_param_number(call, "hop", 0, COORD_HOPS_MAX, &hop) &&
               api_param_number(call, "brief", 0, 1, &brief) &&
               api_param_number(call, "share_copies", 1, INT32_MAX, &n_replicas)) {
        request.hop = (unsigned)hop;
        request.is_brief = brief;
        request.share.n_replicas = (size_t)n_replicas;
        request.share.user = name_param(call, "share_user");
        request.share.is_foreign = hop > 0 && !name_param(call, "share_secret");
        request.share.tried_as = name_param(call, "share_writer");
        request.share.definers = name_param(call, "share_definers");
        doctor_table(&request);
    }
}

void api_doctor_self_test(struct api_call *call)
{
    const struct doctor_request request = request_of(call);
    uint64_t replicated = 0;
    if (api_param_number(call, "replicated", 0, 1, &replicated) &&
        !doctor_self_test(&request, replicated))
        api_answer_error(call, CHXA_E_BUSY, "another self-test is running on this node: try again");
}
