/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an overwrite from being decided while it has a *rival*: an unfinished overwrite of the same
 * partition that another node has decided. Otherwise each shard could keep another one's rows, and a
 * node that returns from a crash would put an older run in the place of a newer one.
 *
 * The step lists the decided commits, together with the store's next serial. The decision takes
 * that serial, so it fails if another overwrite was decided since the list began. The step then
 * runs again. Nothing is held meanwhile, so a crash leaves nothing behind. Only undecided commits
 * wait, and only for decided ones, so there is no deadlock.
 *
 * A record does not say which tables are replicas of each other, so equal names count as one table.
 * A DELETE counts as an overwrite of all partitions, until its record says `placed`.
 */
#include "op/commit/commit_overwrite.h"

#include "base/mem.h"
#include "op/commit/order/commit_runs.h"
#include "op/commit/order/footprint.h"
#include "op/txn/promise.h"
#include "op/txn/waiters.h"
#include "record/record_branch.h"
#include "record/record_delete.h"

#include <stdlib.h>
#include <string.h>

#define PAGE          100U
#define POLL_FIRST_MS 20U
#define POLL_MAX_MS   1000U

struct search {
    struct commit *commit;
    size_t n_running; /* requests to the store */
    int code;         /* of one that has failed */
    bool has_found;
};

bool commit_may_have_rivals(const struct commit *commit)
{
    const struct chxa_record *record = &commit->op.txn->record;
    if (record->parent || !removal_in(record))
        return false;
    for (size_t i = 0; i < commit->n_tables; i++)
        if ((commit->tables[i].overwrite || commit->tables[i].deletion) &&
            commit->tables[i].now.replicated)
            return true;
    return chxa_record_is_root(record);
}

/* Goes on to the decision if there is no rival, and else repeats the step after a pause. An error
 * of the store ends the commit, unless that must keep trying. */
static void conclude(const struct search *search)
{
    struct commit *commit = search->commit;
    struct op *op = &commit->op;
    if (search->code == 0 && !search->has_found) {
        op_next(op);
        return;
    }
    if (!search->has_found) {
        error_set(&op->error, search->code, "cannot read the other nodes' commits in the store: %s",
                  coord_error_text(op->coord, search->code));
        if (!txn_insists(op, search->code)) {
            op_end(op, search->code);
            return;
        }
        txn_note(op->txn, "%s", error_message(&op->error));
    }
    commit->was_held = commit->has_waited = true;
    txn_pump(op->txn); /* a rollback need not wait */
    op_retry(op, NULL, op_backoff_ms(op->tries, POLL_FIRST_MS, POLL_MAX_MS));
}

/* Counts one request to the store as ended. After the last, concludes the search and frees it. */
static void request_ended(struct search *search, int code)
{
    if (code && code != CHXA_E_TXN_NOT_FOUND)
        search->code = code;
    if (--search->n_running)
        return;
    conclude(search);
    free(search);
}

/* Notes a rival if the other transaction is still committing, and replaces one of our
 * partitions. */
static void record_read(void *arg, const struct store_result *result)
{
    struct search *search = arg;
    struct txn *txn = search->commit->op.txn;
    const struct chxa_record *other = result->record;
    bool is_unfinished = result->code == 0 && other->state == CHXA_COMMITTING;
    char *table = is_unfinished ? footprint_contested(&txn->record, other) : NULL;
    if (table) {
        search->has_found = true;
        txn_note(txn, "waiting for the commit of transaction %s, which %s %s through node %s",
                 other->xid, other->overwrites ? "overwrites" : "deletes from", table,
                 other->owner);
    }
    free(table);
    request_ended(search, result->code);
}

static store_result_cb listed;

/* Asks the store for one page of unfinished, decided commits. The first page also brings the next
 * serial. */
static void list_decided(struct search *search, const char *after)
{
    const struct store_filter filter = {.states = 1U << CHXA_COMMITTING,
                                        .unfinished = true,
                                        .skip_unreadable = true,
                                        .skip_branches = true,
                                        .with_serial = after == NULL,
                                        .after = after,
                                        .limit = PAGE};
    search->n_running++;
    store_list(search->commit->op.coord->store, &filter, listed, search);
}

/* Reads the full record of each listed commit of another node that removes rows, and asks for the
 * next page. */
static void listed(void *arg, const struct store_result *result)
{
    struct search *search = arg;
    const struct coord *coord = search->commit->op.coord;
    if (result->version) {
        search->commit->serial = result->version;
        runs_take_removals(search->commit, result->removals);
    }
    for (size_t i = 0; i < result->n_records; i++) {
        const struct chxa_record *other = &result->records[i];
        if (!chxa_record_removes(other) || other->placed ||
            strcmp(other->owner, coord->config->node) == 0)
            continue; /* commit_hold.c orders this node's own */
        search->n_running++;
        store_get(coord->store, other->xid, record_read, search);
    }
    if (result->next)
        list_decided(search, result->next);
    request_ended(search, result->code);
}

/* Starts the search for rivals, unless the commit must first wait or give way to another
 * request. */
void commit_rivals(struct op *op)
{
    if (promise_delays(op))
        return;
    if (op->txn->give_way) {
        txn_give_way(op);
        return;
    }
    struct search *search = mem_alloc(sizeof *search);
    search->commit = (struct commit *)op;
    list_decided(search, NULL);
}
