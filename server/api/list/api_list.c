/* SPDX-License-Identifier: Apache-2.0
 *
 * GET /v1/transactions: the list, its filters, its pages.
 */
#include "api/api_private.h"
#include "api/checked.h"
#include "api/list/owners.h"
#include "api/list/table_search.h"
#include "api/seen.h"
#include "base/clock.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define PAGE_DEFAULT   100u
#define PAGE_MAX       1000u
#define TABLE_NAME_MAX (2 * 1024u + 1)
#define IN_DOUBT       (1u << CHXA_PREPARED | 1u << CHXA_COMMITTING | 1u << CHXA_ABORTING)
#define UNFINISHED     (IN_DOUBT | 1u << CHXA_INITIALIZED)

/* ---- one record ---- */

static json_int_t age(int64_t now_ms, int64_t since_ms)
{
    return now_ms > since_ms ? now_ms - since_ms : 0;
}

/* Finds ClickHouse's message in the reason, because it may quote rejected rows. Watchers do see
 * the reason for a blocked commit. */
static const char *find_rows(const struct chxa_record *record)
{
    bool commits = record->state == CHXA_PREPARED || record->state == CHXA_COMMITTING ||
                   record->state == CHXA_COMMITTED;
    return record->reason && !commits ? strstr(record->reason, "Code: ") : NULL;
}

json_t *api_record_json(const struct api_call *call, const struct chxa_record *record,
                        enum chxa_shown shown)
{
    json_t *json = chxa_record_to_json(record, shown);
    int64_t now_ms = clock_wall_ms();
    const char *rows = find_rows(record);
    if (json && rows && !access_is_owner(call->caller, record->user)) {
        char *reason = mem_printf("%.*s(only user %s sees ClickHouse's message)",
                                  (int)(rows - record->reason), record->reason, record->user);
        json_object_set_new(json, "reason", json_string(reason));
        free(reason);
    }
    json_object_set_new(json, "age_ms", json_integer(age(now_ms, record->created_ms)));
    json_object_set_new(json, "in_state_ms", json_integer(age(now_ms, record->changed_ms)));
    return json;
}

/* ---- the answer ---- */

static void copies_known(void *arg)
{
    struct api_call *call = arg;
    api_answer_json(call, 200, call->answer);
}

static void tables_known(void *arg)
{
    struct api_call *call = arg;
    if (coord_not_ready(call->api->coord)) /* the store may be gone */
        api_answer_code(call, CHXA_E_NOT_READY);
    else
        checked_add_copies(call, json_object_get(call->answer, "transactions"), copies_known, call);
}

static void owners_told(void *arg)
{
    struct api_call *call = arg;
    table_search(call, json_object_get(call->answer, "transactions"),
                 http_request_param(call->request, "table"), tables_known, call);
}

static void answer_page(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    const char *table = http_request_param(call->request, "table");
    json_t *list = json_array();
    int code = result->code;
    for (size_t i = 0; i < result->n_records && code == 0; i++) {
        json_t *record = checked_json(call, &result->records[i], CHXA_SHOWN_LISTED);
        if (record == NULL)
            code = CHXA_E_INVALID_RECORD;
        else if (table == NULL || table_search_may_find(record, table))
            json_array_append(list, record);
        json_decref(record);
    }
    call->answer = json_pack("{s:o, s:s?}", "transactions", list, "next", result->next);
    if (code)
        api_answer_code(call, code);
    else if (table)
        owners_ask(call, list, owners_told, call);
    else
        checked_add_copies(call, list, copies_known, call);
}

/* ---- the request ---- */

/* "Prepared,Committing" → bits. Returns false for an unknown state. */
static bool read_states(const char *text, unsigned *ret_states)
{
    while (text && *text) {
        size_t len = strcspn(text, ",");
        char *name = mem_strndup(text, len);
        enum chxa_state state = chxa_state_from_name(name);
        free(name);
        if (state == CHXA_STATE_COUNT)
            return false;
        *ret_states |= 1u << state;
        text += len + (text[len] == ',');
    }
    return true;
}

/* Returns false if the filters contradict each other. */
static bool narrow(struct store_filter *filter, bool in_doubt, bool blocked)
{
    unsigned all = filter->states ? filter->states : ~0u;
    if (in_doubt)
        all &= IN_DOUBT;
    if (blocked)
        all &= 1u << CHXA_COMMITTING | 1u << CHXA_PREPARED;
    if (in_doubt || blocked || filter->states)
        filter->states = all;
    filter->blocked = blocked;
    /* The index of unfinished records is faster. */
    if (filter->states && (filter->states & ~UNFINISHED) == 0)
        filter->unfinished = true;
    return all != 0;
}

/* Rejects text that no id can contain: it would match nothing, so it must be a mistake. `star`
 * allows a trailing wildcard. */
static bool check_name(struct api_call *call, const char *param, bool star)
{
    const char *text = http_request_param(call->request, param);
    size_t len = text ? strlen(text) : 0;
    if (chxa_xid_begins(text, star && len && text[len - 1] == '*' ? len - 1 : len))
        return true;
    api_answer_error(call, CHXA_E_INVALID_REQUEST,
                     "%s must be %s, which has up to %u characters of A-Z a-z 0-9 . _ : -", param,
                     star ? "a sink's name, or the beginning of one followed by *"
                          : "the beginning of a name",
                     CHXA_XID_BYTES_MAX);
    return false;
}

bool api_param_prefix(struct api_call *call)
{
    return check_name(call, "prefix", false);
}

void api_list(struct api_call *call)
{
    struct http_request *request = call->request;
    uint64_t limit = PAGE_DEFAULT, older_than_ms = 0, unfinished = 0, in_doubt = 0, blocked = 0,
             branches = 0;
    if (!api_param_number(call, "limit", 1, PAGE_MAX, &limit) ||
        !api_param_number(call, "older_than_ms", 0, INT64_MAX / 2, &older_than_ms) ||
        !api_param_number(call, "unfinished", 0, 1, &unfinished) ||
        !api_param_number(call, "in_doubt", 0, 1, &in_doubt) ||
        !api_param_number(call, "blocked", 0, 1, &blocked) ||
        !api_param_number(call, "branches", 0, 1, &branches) || !api_param_prefix(call) ||
        !check_name(call, "sink", true))
        return;
    struct store_filter filter = {
        .prefix = http_request_param(request, "prefix"),
        .owner = http_request_param(request, "owner"),
        .sink = http_request_param(request, "sink"),
        .after = http_request_param(request, "page"),
        .unfinished = unfinished != 0,
        .skip_unreadable = true, /* fsck reports them */
        .skip_branches = !branches,
        .limit = limit,
        .created_before_ms = older_than_ms ? clock_wall_ms() - (int64_t)older_than_ms : 0,
    };
    if (older_than_ms && filter.created_before_ms < 1)
        filter.created_before_ms = 1;
    const char *table = http_request_param(request, "table");
    if (!read_states(http_request_param(call->request, "state"), &filter.states))
        api_answer_error(
            call, CHXA_E_INVALID_REQUEST,
            "state must be a comma-separated list of states, such as Prepared,Committing");
    else if (table && (*table == '\0' || strlen(table) > TABLE_NAME_MAX))
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "table must be the name of a table");
    else if (!narrow(&filter, in_doubt != 0, blocked != 0))
        answer_page(call, &(struct store_result){0});
    else
        seen_list(call, &filter, answer_page, call);
}
