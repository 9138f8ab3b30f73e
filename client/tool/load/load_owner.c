/* SPDX-License-Identifier: Apache-2.0
 *
 * A load whose owner does not answer, or cannot write. It need not wait for that node.
 */
#include "client/tool/ask.h"
#include "load.h"
#include "proto/advice.h"

#include <poll.h>

#define PAUSE_MS 500

/* Waits until the owner answers, or has lost its lock. True only if it has lost the lock. */
static bool is_lost(struct load *load, const json_t *record)
{
    struct tool quick = *load->tool;
    int64_t until = tool_clock_ms(CLOCK_MONOTONIC) + load->tool->deadline_ms;
    quick.client = ask_quick(load->tool);
    while (!load_interrupted && tool_clock_ms(CLOCK_MONOTONIC) < until) {
        struct chxa_error error;
        json_t *answer, *live = tool_keep_json(ask_live_nodes(load->tool));
        if (live && json_object_get(live, member_text(record, "owner")) == NULL)
            return true;
        if (ask(&quick, member_text(record, "owner_url"), "GET", ask_txn_path(load->xid, ""), NULL,
                &answer, &error) == TOOL_OK ||
            !error.retryable)
            return false;
        poll(NULL, 0, PAUSE_MS);
    }
    return false;
}

enum load_owner load_owner_settle(struct load *load, const json_t *record)
{
    struct chxa_error error;
    if (member_number(record, "copies") < 2 || advice_finished(record) || !is_lost(load, record))
        return LOAD_OWNER_KEPT;
    if (!advice_is(record, "Initialized"))
        return LOAD_OWNER_LOST;
    int code = chxa_rollback(load->tool->client, load->xid, NULL,
                             LOAD_REASON "found that its node is down", 0, &error);
    return code == CHXA_OK ? LOAD_OWNER_ROLLED_BACK : LOAD_OWNER_KEPT;
}

bool load_owner_has_left(struct load *load)
{
    struct chxa_error error;
    json_t *record;
    /* The owner may still have rows under the old id, and a pipe cannot be read again. */
    bool may_repeat = load->tool->options->txn == NULL && ask_urls(load->tool).n > 1;
    for (size_t i = 0; i < load->plan.n_files && !load->plan.is_select; i++)
        may_repeat = may_repeat && load->plan.files[i].is_regular;
    if (!may_repeat ||
        ask(load->tool, NULL, "GET", ask_txn_path(load->xid, ""), NULL, &record, &error) != TOOL_OK)
        return false;
    return strncmp(advice_state(record), "Abort", 5) == 0 &&
           *member_text(record, "given_reason") == '\0' &&
           *member_text(record, "heuristic") == '\0' &&
           chxa_has_cause(record, CAUSE_LEFT_WITH_ROWS);
}
