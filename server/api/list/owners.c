/* SPDX-License-Identifier: Apache-2.0
 *
 * See owners.h.
 */
#include "api/list/owners.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/advice.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

constexpr uint64_t OWNER_TIMEOUT_MS = 2000;

struct round {
    const struct api_call *call;
    json_t *by_owner; /* the transactions of each, by their ids */
    size_t n_running;
    void (*done)(void *arg);
    void *arg;
};

struct question {
    struct round *round;
    const char *owner;
    json_t *wanted;
};

static void one_ended(struct round *round)
{
    if (--round->n_running)
        return;
    round->done(round->arg);
    json_decref(round->by_owner);
    free(round);
}

static void take(json_t *record, const json_t *told)
{
    static const char *const names[] = {"tables",  "rows",     "bytes",      "parts",
                                        "deletes", "progress", "overwrites", "tries",
                                        "causes",  "reason",   "next_try_ms"};
    if (!advice_is(record, advice_state(told)) ||
        member_number(record, "created_ms") != member_number(told, "created_ms"))
        return;
    /* Other reasons may quote rows, which the node's account sees, and the caller may not. */
    bool commits = advice_is(record, "Prepared") || advice_is(record, "Committing");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (json_object_get(told, names[i]) && (commits || strcmp(names[i], "reason") != 0))
            json_object_set(record, names[i], json_object_get(told, names[i]));
}

static void ask_page(struct question *question, const char *after);

static void page_came(void *arg, const struct peer_answer *answer)
{
    struct question *question = arg;
    const char *next = member_text(answer->body, "next"), *xid;
    json_t *record;
    size_t i;
    json_array_foreach (json_object_get(answer->body, "transactions"), i, record)
        take(json_object_get(question->wanted, member_text(record, "xid")), record);
    if (answer->code == 0 && *next) {
        ask_page(question, next);
        return;
    }
    json_object_foreach (question->wanted, xid, record)
        if (answer->code)
            json_object_set_new(record, "owner_silent", json_true());
    one_ended(question->round);
    free(question);
}

static void ask_page(struct question *question, const char *after)
{
    struct ch_param params[6] = {
        {"owner", question->owner}, {"unfinished", "1"}, {"branches", "1"}, {"limit", "500"}};
    size_t n = 4;
    if (json_object_size(question->wanted) == 1)
        params[n++] =
            (struct ch_param){"prefix", json_object_iter_key(json_object_iter(question->wanted))};
    if (after)
        params[n++] = (struct ch_param){"page", after};
    const struct peer_request request = {.node = question->owner,
                                         .method = "GET",
                                         .path = "/v1/transactions",
                                         .params = params,
                                         .n_params = n,
                                         .timeout_ms = OWNER_TIMEOUT_MS};
    peers_ask(coord_peers(question->round->call->api->coord), &request, page_came, question);
}

void owners_ask(const struct api_call *call, const json_t *transactions, void (*done)(void *arg),
                void *arg)
{
    struct round *round = mem_alloc(sizeof *round);
    *round = (struct round){call, json_object(), 1, done, arg};
    json_t *record, *wanted;
    const char *owner;
    size_t i;
    json_array_foreach (transactions, i, record) {
        owner = member_text(record, "owner");
        if (!advice_finished(record) && strcmp(owner, call->api->config->node) != 0)
            json_object_set(member_object(round->by_owner, owner), member_text(record, "xid"),
                            record);
    }
    json_object_foreach (round->by_owner, owner, wanted) {
        struct question *question = mem_alloc(sizeof *question);
        *question = (struct question){round, owner, wanted};
        round->n_running++;
        ask_page(question, nullptr);
    }
    one_ended(round);
}
