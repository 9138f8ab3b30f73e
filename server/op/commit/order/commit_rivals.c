/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an overwrite from being decided while it has a *rival*: an unfinished overwrite of the same
 * partition that another node has decided. Otherwise each shard could keep another one's rows, and a
 * node that returns from a crash would put an older run in the place of a newer one.
 *
 * The step lists the unfinished commits, together with the store's next serial. The decision takes
 * that serial, so it fails if another overwrite was decided since the list began. The step then
 * runs again. Nothing is held meanwhile, so a crash leaves nothing behind. Only undecided commits
 * wait, and only for decided ones, so there is no deadlock.
 *
 * A record does not say which tables are replicas of each other, so equal names count as one table.
 * A DELETE counts as an overwrite of all partitions. A commit is no rival once its record says `placed`.
 *
 * The branches of an abandoned root go on. So it stays a rival until each of them is placed or has
 * ended. The store does not list it as unfinished, but it does list those branches.
 */
#include "op/commit/commit_overwrite.h"

#include "base/mem.h"
#include "op/commit/order/commit_runs.h"
#include "op/commit/order/footprint.h"
#include "op/commit/order/overtaken.h"
#include "op/commit/order/removals.h"
#include "op/txn/promise.h"
#include "op/txn/waiters.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"

#include <stdlib.h>
#include <string.h>

#define PAGE          1000U
#define POLL_FIRST_MS 20U
#define POLL_MAX_MS   1000U

struct search {
    struct commit *commit;
    size_t n_running; /* requests to the store */
    int code;         /* of one that has failed */
    bool has_found;
    /* Of the unfinished transactions, by xid */
    json_t *roots;    /* all but branches: true if it may be a rival */
    json_t *branches; /* those that are not placed: its root's xid */
};

bool commit_may_have_rivals(const struct commit *commit)
{
    const struct chxa_record *record = &commit->op.txn->record;
    if (record->parent || !removal_in(record) || commit_completes_removal(commit->op.txn))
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
    json_decref(search->roots);
    json_decref(search->branches);
    free(search);
}

/* True if the record is decided, and may still remove rows. */
static bool may_be_rival(const struct coord *coord, const struct chxa_record *other)
{
    return other->state == CHXA_COMMITTING && chxa_record_removes(other) && !other->placed &&
           strcmp(other->owner, coord->config->node) != 0; /* commit_hold.c orders our own */
}

static const char *verb_of(const struct chxa_record *rival)
{
    return rival->overwrites ? "overwrites" : "deletes from";
}

/* Notes a rival if a branch of the abandoned root may still change its tables. */
static void find_branch(struct search *search, const struct chxa_record *root, const char *table)
{
    json_t *branches = chxa_branches_elsewhere(root);
    for (size_t i = 0; !search->has_found && i < json_array_size(branches); i++) {
        const json_t *branch = json_array_get(branches, i);
        search->has_found = json_object_get(search->branches, member_text(branch, "xid")) != NULL;
        if (search->has_found)
            txn_note(search->commit->op.txn,
                     "waiting for the commit of transaction %s, a branch of the abandoned "
                     "transaction %s, "
                     "which %s %s. If node %s is down, start it, or abandon that branch too",
                     member_text(branch, "xid"), root->xid, verb_of(root), table,
                     member_text(branch, "node"));
    }
    json_decref(branches);
}

/* Notes a rival if the other transaction replaces one of our partitions, and it or a branch is
 * still committing. */
static void record_read(void *arg, const struct store_result *result)
{
    struct search *search = arg;
    struct txn *txn = search->commit->op.txn;
    const struct chxa_record *other = result->record;
    bool is_unfinished = result->code == 0 && may_be_rival(txn->coord, other);
    bool is_abandoned = result->code == 0 && other->state == CHXA_COMMITTED && other->abandoned_by;
    char *table = is_unfinished || is_abandoned ? footprint_contested(&txn->record, other) : NULL;
    if (table && is_abandoned) {
        find_branch(search, other, table);
    } else if (table && !search->has_found) {
        search->has_found = true;
        txn_note(txn, "waiting for the commit of transaction %s, which %s %s through node %s",
                 other->xid, verb_of(other), table, other->owner);
    }
    free(table);
    request_ended(search, result->code);
}

/* Reads the full record of each possible rival, and of each root that has ended before a branch. */
static void read_records(struct search *search)
{
    const char *xid = NULL;
    const json_t *value = NULL;
    json_object_foreach (search->branches, xid, value)
        if (json_object_get(search->roots, json_string_value(value)) == NULL)
            json_object_set_new(search->roots, json_string_value(value), json_true());
    json_object_foreach (search->roots, xid, value) {
        if (!json_is_true(value))
            continue;
        search->n_running++;
        store_get(search->commit->op.coord->store, xid, record_read, search);
    }
}

static store_result_cb listed;

/* Asks the store for one page of unfinished transactions. The first page also brings the next
 * serial. */
static void list_unfinished(struct search *search, const char *after)
{
    const struct store_filter filter = {.unfinished = true,
                                        .skip_unreadable = true,
                                        .with_serial = after == NULL,
                                        .after = after,
                                        .limit = PAGE};
    search->n_running++;
    store_list(search->commit->op.coord->store, &filter, listed, search);
}

/* Has "added" run again if a rival may have come and gone since the last list. Other removals must not
 * cause that, or a long check would lose each serial to them. */
static void outdate_check(struct commit *commit, const char *removals)
{
    json_t *replaced = footprint_replaced(&commit->op.txn->record);
    commit->checked_added &= !removals_any_since(removals, replaced, commit->serial);
    json_decref(replaced);
}

/* Notes the page's transactions. Then asks for the next page or, after the last, for the records. */
static void listed(void *arg, const struct store_result *result)
{
    struct search *search = arg;
    const struct coord *coord = search->commit->op.coord;
    if (result->version) {
        outdate_check(search->commit, result->removals);
        search->commit->serial = result->version;
        runs_take_removals(search->commit, result->removals);
        overtaken_take_removals(search->commit->op.txn, result->removals);
    }
    for (size_t i = 0; i < result->n_records; i++) {
        const struct chxa_record *other = &result->records[i];
        bool is_prepared = other->state == CHXA_PREPARED || other->state == CHXA_COMMITTING;
        if (other->parent == NULL)
            json_object_set_new(search->roots, other->xid,
                                json_boolean(may_be_rival(coord, other)));
        else if (is_prepared && !other->placed && other->copy_of == NULL)
            json_object_set_new(search->branches, other->xid, json_string(other->parent));
    }
    if (result->next)
        list_unfinished(search, result->next);
    else if (result->code == 0)
        read_records(search);
    request_ended(search, result->code);
}

/* Starts the search for rivals, unless the commit must first wait or give way to another
 * request. */
void commit_rivals(struct op *op)
{
    if (promise_ends_step(op))
        return;
    if (op->txn->give_way) {
        txn_give_way(op);
        return;
    }
    if (overtaken_ends_step((struct commit *)op))
        return;
    struct search *search = mem_alloc(sizeof *search);
    search->commit = (struct commit *)op;
    search->roots = mem_made(json_object());
    search->branches = mem_made(json_object());
    list_unfinished(search, NULL);
}
