/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/sessions: operators list and free the node's sessions that are bound to a transaction in SQL.
 * Other nodes tell it what the clients of those sessions do there.
 */
#include "api/api_private.h"
#include "op/session/session.h"

#define LIMIT_DEFAULT 1000U
#define LIMIT_MAX     10000U

/* Returns which sessions the request selects, by its parameters `login` and `key`. */
static struct sql_choice choice_of(const struct api_call *call)
{
    return (struct sql_choice){http_request_param(call->request, "login"),
                               http_request_param(call->request, "key")};
}

void api_sessions(struct api_call *call)
{
    const struct sql_choice choice = choice_of(call);
    uint64_t limit = LIMIT_DEFAULT;
    if (api_param_number(call, "limit", 1, LIMIT_MAX, &limit))
        api_answer_json(call, 200, sql_sessions_list(call->api->coord, &choice, limit));
}

static void freed(void *arg, size_t n_freed, size_t n_kept)
{
    api_answer_json(
        arg, 200,
        json_pack("{s:I, s:I}", "freed", (json_int_t)n_freed, "kept", (json_int_t)n_kept));
}

void api_free_sessions(struct api_call *call)
{
    const struct sql_choice choice = choice_of(call);
    if (choice.key ? *choice.key == '\0' : choice.user == NULL)
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "name the sessions by their login, or by a key");
    else
        sql_sessions_free(call->api->coord, &choice, freed, call);
}

/* Takes another node's report of what a session's client has done there. */
void api_session_news(struct api_call *call)
{
    const struct sql_news news = {.event = http_request_param(call->request, "event"),
                                  .key = http_request_param(call->request, "key"),
                                  .node = http_request_param(call->request, "node"),
                                  .token = http_request_param(call->request, "token"),
                                  .login = http_request_param(call->request, "login"),
                                  .address = http_request_param(call->request, "address")};
    struct error error = {0};
    if (sql_news_take(call->api->coord, &news, &error))
        api_answer_error(call, error.code, "%s", error_message(&error));
    else
        api_answer_json(call, 200, json_object());
    error_clear(&error);
}
