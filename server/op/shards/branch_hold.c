/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether an unfinished root or branch still needs a finished record. See branch.h.
 *
 * A finished transaction never opens again, so a "no" stays true until the record is removed.
 */
#include "op/shards/branch.h"

#include "base/mem.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

struct hold {
    char *token;
    size_t n_running;
    struct error error;
    branch_hold_cb *done;
    void *arg;
};

static void other_read(void *arg, const struct store_result *result)
{
    struct hold *hold = arg;
    const struct chxa_record *other = result->record;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND)
        error_set(&hold->error, result->code, "%s", chxa_error_text(result->code));
    else if (other && other->token && strcmp(other->token, hold->token) == 0 &&
             chxa_state_kind(other->state) != CHXA_KIND_FINAL)
        error_set(&hold->error, CHXA_E_WRONG_STATE,
                  "its %s %s at node %s is %s, and needs this record until it has finished",
                  other->copy_of  ? "copy"
                  : other->parent ? "branch"
                                  : "root",
                  other->xid, other->owner, chxa_state_name(other->state));
    if (--hold->n_running > 0)
        return;
    hold->done(hold->arg, hold->error.code, &hold->error);
    error_clear(&hold->error);
    free(hold->token);
    free(hold);
}

/* Returns a new array of the transactions that may still need the record. */
static json_t *others_of(const struct chxa_record *record)
{
    /* The owner of a committed root has waited for the branches. */
    bool has_gathered = record->state == CHXA_COMMITTED && record->abandoned_by == NULL;
    json_t *others = record->parent ? json_pack("[{s:s}]", "xid", record->parent)
                     : has_gathered ? json_array()
                                    : chxa_branches_elsewhere(record);
    chxa_copy_append(record, others);
    return others;
}

bool branch_may_hold(struct coord *coord, const struct chxa_record *record, branch_hold_cb *done,
                     void *arg)
{
    json_t *others = record->token ? others_of(record) : NULL;
    size_t n = json_array_size(others);
    if (n) {
        struct hold *hold = mem_alloc(sizeof *hold);
        *hold = (struct hold){
            .token = mem_strdup(record->token), .n_running = n, .done = done, .arg = arg};
        for (size_t i = 0; i < n; i++)
            store_get(coord->store, member_text(json_array_get(others, i), "xid"), other_read,
                      hold);
    }
    json_decref(others);
    return n > 0;
}
