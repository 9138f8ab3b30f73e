/* SPDX-License-Identifier: Apache-2.0
 *
 * Prepare: Initialized → Prepared. A one-phase commit runs the same checks.
 *
 * The store receives the list of writes in the same change as Prepared (or as the one-phase
 * decision). Until then only this node has it. Once the prepare is acknowledged, the rows survive
 * any process crash and a power cut.
 *
 * After a crash      recovery finds
 *   before "record"  Initialized, unchanged. Syncing twice is harmless. A transaction with `batch`
 *                    is now rollback-only (batch.h).
 *   during "sync"    Initialized, but the fsync result is unknown (staged_sync). As after a failed
 *                    fsync, the parts are deleted (throw_away). The client rolls back and replays.
 *                    After a store was restored from a backup, see leave_to_operator.
 *   after "record"   Prepared.
 *
 * branch_prepare.h describes the steps of a root or a branch, and copy_make.h the copy. If parts must be merged
 * (compact.h), a first pass over the tables does that, because "sync" saves the final list of writes.
 *
 * It deletes staged parts only while the transaction is Initialized, so none that were promised.
 */
#include "op/commit/changed/changed_columns.h"
#include "op/commit/commit.h"
#include "op/commit/commit_state.h"
#include "op/commit/compact.h"
#include "op/commit/unbind.h"
#include "op/copies/copy_make.h"
#include "op/copies/unfit.h"
#include "op/shards/branch_prepare.h"
#include "op/shards/share_replicas.h"
#include "op/shards/views/cluster_other_sources.h"
#include "op/txn/answered_writes.h"
#include "op/txn/expected_writes.h"
#include "op/txn/saved.h"
#include "op/txn/txn.h"
#include "op/txn/txn_claims.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "op/write/batch.h"
#include "op/write/delete/reload_check.h"
#include "op/write/write.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/commit/delete/dry_run.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "staging/part_verify.h"
#include "tables/hidden/account_grants.h"
#include "tables/table_room.h"
#include "tables/table_size.h"
#include "tables/table_types.h"
#include "views/other_sources.h"

#include <stdlib.h>
#include <string.h>

struct prepare {
    struct op op;
    bool one_phase;
    bool again; /* the store may have lost an earlier prepare, which promised the rows */
    uint64_t drain_until_ms;
    const struct chxa_target **targets;
    size_t n_targets, at;
    struct table_freshness fresh; /* the moment at which its writes had ended */
    unsigned failed_merges, failed_syncs;
    bool needs_sight;         /* "check" has yet to ask for the account's grant: account_grants.h */
    bool needs_other_sources; /* "check" has yet to look for other sources: views/other_sources.h */
    bool needs_reload_check;  /* "check" has yet to ask op/write/delete/reload_check.h */
    bool merges;              /* it is in the first pass */
    struct ch_table table;    /* the current target */
    struct chxa_part *parts;  /* the current target's parts; shallow copies */
    size_t n_parts;
    char **table_paths; /* by root */
    size_t n_paths;
    struct branch_round *round; /* a root's requests to its branches; or NULL */
    bool ask_again;             /* their answers are judged, and some were not yes */
    json_t *copied; /* with `copies`: the tables that have parts, until they are copied */
    enum { COUNT_LATER, COUNT_RUNS, COUNT_FIRST } counting; /* the target's views: see "recount" */
    bool awaits_count;                                      /* "sync" has ended before that */
    bool starts_over; /* it has dropped a repeat, so its checks and its copy are outdated */
    bool noted;       /* the record and its writes are saved beside the staged rows */
};

static op_step_run prepare_drain, prepare_repeats, prepare_keep, prepare_branches, prepare_columns,
    prepare_check, prepare_compact, prepare_try, prepare_limits, prepare_recount, prepare_sync,
    prepare_copy, prepare_record;

static const struct op_step prepare_steps[] = {
    /* refuse new writes, end batches, wait (bounded) for the rest */
    {"drain", prepare_drain, STEP_LEADS, FOR_ALL},
    /* with claims: drop the repeats now, if shards or a merge would keep "record" from doing so */
    {"repeats", prepare_repeats, STEP_LEADS, FOR_DEDUP},
    /* drop writes that do not count; a root asks its branches */
    {"keep", prepare_keep, STEP_SENDS, FOR_SHARDS},
    /* look for columns that only seem to be the staged ones */
    {"columns", prepare_columns, STEP_READS | STEP_CACHED, FOR_ALL},
    /* per target: check that schema and views fit the staged rows */
    {"check", prepare_check, STEP_READS | STEP_CACHED, FOR_ALL},
    /* per target: merge the parts of each partition; back to check */
    {"compact", prepare_compact, STEP_LEADS, FOR_COMPACT},
    /* per target with a DELETE: make a dry run, unless a commit without branches follows at once */
    {"try", prepare_try, STEP_LEADS, FOR_DELETE},
    /* per target: wait or refuse if it is full, or ATTACH would fail */
    {"limits", prepare_limits, STEP_LEADS | STEP_CACHED, FOR_ALL},
    /* per target without views: ask if it has got one; no wait */
    {"recount", prepare_recount, STEP_READS | STEP_CACHED, FOR_SOME},
    /* per target: find its staged parts; back to check. After the last one, fsync all */
    {"sync", prepare_sync, STEP_SENDS, FOR_ALL},
    /* with copies: prepare the same parts at another node */
    {"copy", prepare_copy, STEP_LEADS, FOR_COPIES},
    /* a root: wait until its branches are prepared */
    {"branches", prepare_branches, STEP_LEADS, FOR_SHARDS},
    /* record Prepared (a one-phase commit decides next instead) */
    {"record", prepare_record, STEP_SENDS, FOR_ALL},
};

OP_KIND(prepare);

/* A fallback: the last write to end wakes the operation. */
#define DRAIN_POLL_MS 50u
/* A replica is read-only for a moment when ClickHouse starts, or renews its session. */
#define STOPPED_POLL_MS 200u
#define STOPPED_TRIES   25u
#define RETRY_MAX_MS    10000u

/* Fails with op->error, or retries from that step if a client already got 202. */
static void fail_or_retry(struct op *op, int code, op_step_run *step, unsigned tries)
{
    if (!txn_insists(op, code)) {
        op_end(op, code);
    } else if (op->txn->give_way) {
        txn_give_way(op);
    } else {
        txn_note(op->txn, "%s", error_message(&op->error));
        txn_pump(op->txn); /* a rollback need not wait for this */
        op_retry(op, step, op_backoff_ms(tries, op->coord->config->commit_retry_ms, RETRY_MAX_MS));
    }
}

static void prepare_failed(struct op *op, int code)
{
    fail_or_retry(op, code, NULL, op->tries);
}

void prepare_start(struct txn *txn, bool one_phase)
{
    struct prepare *prepare = mem_alloc(sizeof *prepare);
    prepare->one_phase = one_phase;
    prepare->drain_until_ms = clock_monotonic_ms() + txn->coord->config->drain_timeout_ms;
    prepare->again = txn->noted != NULL;
    json_object_clear(txn->commit->tried); /* more conditions may have come since */
    if (prepare->again && txn->new_meta == NULL)
        txn->new_meta = saved_meta(txn->noted); /* from the prepare that the store lost */
    if (txn->record.parent) /* the shares that count were answered before the root asked */
        write_cancel_all(txn);
    else if (txn->named)
        write_cancel_unlisted(txn);
    txn->op = &prepare->op;
    txn->drain = prepare_drain;
    op_start(&prepare->op, &prepare_kind, txn->coord, txn, NULL);
}

/* Skips the targets that have nothing to merge. After the last one, it begins the second pass. */
static void find_merge(struct prepare *prepare)
{
    while (prepare->at < prepare->n_targets &&
           !compact_is_due(prepare->op.txn, prepare->targets[prepare->at]))
        prepare->at++;
    prepare->merges = prepare->at < prepare->n_targets;
    if (!prepare->merges)
        prepare->at = 0;
}

/* Refuses a client's prepare that would promise a second disk for rows that get no copy. */
static int check_copies(const struct prepare *prepare, struct error *error)
{
    const struct chxa_record *record = &prepare->op.txn->record;
    if (prepare->one_phase || record->parent || record->copies_min < 2 || !removal_in(record))
        return 0;
    return error_set(
        error, CHXA_E_TARGET_UNSUPPORTED,
        "a transaction that removes rows makes no copy, so it cannot be prepared with "
        "copies_min = 2: commit it without a prepare, or begin it with copies_min = 1");
}

static void start_targets(struct prepare *prepare)
{
    struct op *op = &prepare->op;
    if (overwrite_check(&op->txn->record, &op->error) ||
        delete_check(&op->txn->record, &op->error) || check_copies(prepare, &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    /* Rows are never removed on the strength of a cached yes. */
    prepare->needs_sight = !prepare->again && txn_has_new_rows(op->txn) &&
                           !op->coord->caps.lacks_access_control &&
                           (!op->coord->caps.sees_all_tables || removal_in(&op->txn->record));
    prepare->needs_other_sources = !prepare->again && other_sources_matter(&op->txn->record);
    prepare->needs_reload_check =
        !prepare->again && !op->txn->record.parent && removal_in(&op->txn->record);
    prepare->fresh = table_cache_now(op->coord->tables);
    prepare->targets = txn_targets(op->txn, &prepare->n_targets);
    find_merge(prepare);
    op_goto(op, prepare->n_targets ? prepare_columns : prepare_record);
}

static void keep_or_check(struct prepare *prepare)
{
    struct op *op = &prepare->op;
    if (op->txn->named || shares_matter(op->txn))
        op_goto(op, prepare_keep);
    else
        start_targets(prepare);
}

/* True if the prepare will merge parts, or have them prepared at other nodes. */
static bool binds_writes(const struct txn *txn)
{
    size_t n_targets = 0;
    const struct chxa_target **targets = txn_targets(txn, &n_targets);
    bool binds = shares_matter(txn);
    for (size_t i = 0; !binds && i < n_targets; i++)
        binds = compact_is_due(txn, targets[i]);
    free(targets);
    return binds;
}

static void drained(struct prepare *prepare)
{
    struct op *op = &prepare->op;
    const struct chxa_record *record = &op->txn->record;
    if (unbind_ends_step(op))
        return;
    mem_replace(&op->txn->encoded, NULL); /* left by a failed prepare; may be outdated */
    if (!prepare->again && txn_claims_are_needed(record, false) &&
        (txn_claims_may_have_twins(record) || binds_writes(op->txn)))
        op_next(op);
    else
        keep_or_check(prepare);
}

static void prepare_drain(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    struct txn *txn = op->txn;
    int lost = batch_check(txn, &op->error);
    batch_end(txn);
    if (lost)
        op_end(op, lost);
    else if (txn->give_way)
        txn_give_way(op);
    else if (txn->writes_in_flight == 0)
        drained(prepare);
    else if (clock_monotonic_ms() >= prepare->drain_until_ms)
        op_fail(op, CHXA_E_BUSY, "%zu writes are still running: prepare when they have ended",
                txn->writes_in_flight);
    else
        op_retry(op, NULL, DRAIN_POLL_MS);
}

static void repeats_judged(void *arg, int code, struct error *error, bool)
{
    struct op *op = arg;
    if (code)
        prepare_failed(op, error_copy(&op->error, error));
    else
        keep_or_check(arg);
}

static void prepare_repeats(struct op *op)
{
    struct txn *txn = op->txn;
    if (txn->give_way) {
        txn_give_way(op);
        return;
    }
    if (txn->named)
        expected_writes_drop_others(txn, txn->named);
    taken_claims_judge(txn, binds_writes(txn) ? CLAIMS_AHEAD : CLAIMS_OWN, repeats_judged, op);
}

static void keep_work(struct op *op)
{
    op->work_code = shares_remove(op->txn, &op->work_error);
}

/* The branches prepare while the root checks and syncs its own parts. */
static void kept(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    if (op->work_code) {
        error_move(&op->error, &op->work_error);
        prepare_failed(op, op->work_code);
        return;
    }
    shares_drop(op->txn);
    prepare->round = branches_prepare(op->txn);
    start_targets(prepare);
}

static void token_stored(struct op *op, int code)
{
    if (code == 0)
        op_retry(op, NULL, 0);
    else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
        prepare_failed(op, error_set(&op->error, CHXA_E_STORE_UNAVAILABLE,
                                     "the store has not confirmed the transaction's branches: try "
                                     "again"));
    else
        prepare_failed(op, code);
}

static void prepare_keep(struct op *op)
{
    if (shares_know_token(op->txn)) { /* the store is from before its first write to shards */
        txn_store_amended(op, CHXA_INITIALIZED, chxa_record_reason(&op->txn->record), false,
                          shares_amend_token, token_stored);
        return;
    }
    if (shares_choose(op->txn, &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    op_blocking(op, keep_work, kept);
    op_sent(op);
}

static void columns_known(struct op *op, int code, struct error *error)
{
    if (code == 0) {
        op_next(op);
        return;
    }
    error_move(&op->error, error);
    prepare_failed(op, code);
}

static void prepare_columns(struct op *op)
{
    changed_columns_find(op, &(struct changed_views){0}, columns_known);
}

static void target_done(struct prepare *prepare)
{
    mem_free_texts(prepare->table_paths, prepare->n_paths);
    free(prepare->parts);
    ch_table_clear(&prepare->table);
    prepare->table_paths = NULL;
    prepare->parts = NULL;
}

static bool views_hold(const struct prepare *prepare, const char *stamp)
{
    return record_views_hold(&prepare->op.txn->record, prepare->targets[prepare->at], stamp);
}

static int views_changed(const struct prepare *prepare, const char *what, struct error *error)
{
    const struct chxa_target *target = prepare->targets[prepare->at];
    return error_set(error, CHXA_E_SCHEMA_CHANGED,
                     "%s after rows for %s.%s were staged: roll back and write again", what,
                     target->database, target->table);
}

static void table_good(struct prepare *prepare)
{
    txn_note(prepare->op.txn, NULL);
    bool tries = (!prepare->one_phase || prepare->round) && !prepare->again &&
                 prepare->table.n_disks &&
                 delete_find(&prepare->op.txn->record, prepare->targets[prepare->at]);
    op_goto(&prepare->op, prepare->merges ? prepare_compact : tries ? prepare_try : prepare_limits);
}

static void views_loaded(void *arg, int code, struct error *error, struct view_graph *now)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    const struct txn_target *seen = txn_find_target(op->txn, prepare->targets[prepare->at]);
    if (code == CHXA_E_TARGET_HAS_VIEWS) {
        char *what =
            mem_printf("a materialized view was created or altered (%s)", error_message(error));
        code = views_changed(prepare, what, &op->error);
        free(what);
    } else if (code) {
        error_move(&op->error, error);
    } else if (!views_hold(prepare, now->stamp)) {
        char *what = seen ? view_graph_changed(seen->graph ? seen->graph : seen->alone, now) : NULL;
        code = views_changed(prepare, what ? what : "a materialized view was created or altered",
                             &op->error);
        free(what);
    } else {
        code = expected_writes_check_seen(op->txn, now, &op->error);
    }
    if (code)
        prepare_failed(op, code);
    else
        table_good(prepare);
}

/* The table's disks must not have changed. All parts are located by the roots of the first write,
 * and we would have missed parts that ClickHouse put on a disk added during staging. */
static int check_disks(const struct prepare *prepare, const struct ch_table *table,
                       struct error *error)
{
    const struct chxa_record *record = &prepare->op.txn->record;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *staged = &record->writes[i].target;
        if (!target_equal(staged, prepare->targets[prepare->at]))
            continue;
        bool same =
            staged->n_roots == table->n_disks &&
            (staged->schema == NULL || !table->tiered || table_schema_is_tiered(staged->schema));
        for (size_t j = 0; same && j < staged->n_roots; j++)
            same = strcmp(staged->roots[j], table->disks[j].root) == 0;
        if (!same)
            return error_set(error, CHXA_E_SCHEMA_CHANGED,
                             "%s.%s got other disks after rows were staged: roll back and write "
                             "again",
                             table->database, table->table);
    }
    return 0;
}

/* A read-only replica may never take the rows, so promise nothing. A one-phase commit waits for the
 * replica by itself, before its decision. */
static void wait_for_replica(struct op *op, const struct ch_table *table)
{
    if (op->tries < STOPPED_TRIES && !op->coord->stopping)
        op_retry(op, NULL, STOPPED_POLL_MS);
    else
        prepare_failed(op, error_set(&op->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                                     "%s.%s is read-only, so it could not take the rows: try "
                                     "again. If that lasts, see system.replicas",
                                     table->database, table->table));
}

/* "keep" has compared the shares with each other. They do not show a root's own writes. */
static int check_replicas(struct prepare *prepare, const struct ch_table *table)
{
    const struct chxa_record *record = &prepare->op.txn->record;
    if (!table->replicated || !chxa_record_is_root(record))
        return 0;
    json_t *own = mem_made(json_object());
    replicas_add(own, table, prepare->n_parts > 0,
                 overwrite_find(record, prepare->targets[prepare->at]) ||
                     delete_find(record, prepare->targets[prepare->at]),
                 0);
    int code = replicas_check(record, own, &prepare->op.error);
    json_decref(own);
    return code;
}

static void prepare_checked(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    const struct chxa_target *target = prepare->targets[prepare->at];
    if (code == 0) {
        code = txn_check_schema(op->txn, target, table, &op->error);
        code = code ? code : check_disks(prepare, table, &op->error);
        code = code ? code : ch_table_check_writable(table, &op->error);
        code = code ? code : check_replicas(prepare, table);
    } else if (code == CHXA_E_TARGET_NOT_FOUND ||
               (code == CHXA_E_TARGET_UNSUPPORTED && target->n_roots == 0)) { /* another route */
        error_set(&op->error, code = CHXA_E_SCHEMA_CHANGED, "%s", error_message(error));
    } else if (error->causes & CAUSE_TABLE_READ_ONLY &&
               unfit_ends_step(op, target->database, target->table)) {
        return;
    } else {
        error_move(&op->error, error);
    }
    if (code) {
        prepare_failed(op, code);
        return;
    }
    if (table->is_recalled && table->n_views && !views_hold(prepare, NULL)) {
        prepare->counting = COUNT_FIRST;
        op_retry(op, NULL, 0);
        return;
    }
    if (table->is_stopped && unfit_ends_step(op, table->database, table->table))
        return;
    if (table->is_stopped && prepare->n_parts && !prepare->one_phase && !prepare->again) {
        wait_for_replica(op, table);
        return;
    }
    prepare->table_paths = table_paths_by_root(table, target);
    prepare->n_paths = target->n_roots;
    ch_table_copy(table, &prepare->table);
    /* The table fits the rows. Now check its views. */
    struct coord *coord = op->coord;
    if (views_hold(prepare, NULL) || (table->n_views == 0 && views_hold(prepare, VIEW_STAMP_NONE)))
        table_good(prepare);
    else
        view_graph_load(coord->client, coord->tables, &coord->caps, table, views_loaded, prepare);
}

static void other_sources_checked(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    if (code)
        error_move(&op->error, error);
    prepare->needs_other_sources = code != 0;
    if (code)
        prepare_failed(op, code);
    else
        op_goto(op, prepare_check);
}

static void sight_told(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    prepare->needs_sight = code != 0;
    if (code) {
        error_move(&op->error, error);
        prepare_failed(op, code);
    } else {
        op_goto(op, prepare_check);
    }
}

static void reload_checked(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    prepare->needs_reload_check = code != 0;
    if (code)
        prepare_failed(&prepare->op, error_copy(&prepare->op.error, error));
    else
        op_goto(&prepare->op, prepare_check);
}

static void prepare_check(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    const struct chxa_target *target = prepare->targets[prepare->at];
    if (prepare->needs_sight) {
        account_grants_ask(op->coord->client, &op->coord->caps, sight_told, op);
        return;
    }
    if (prepare->needs_other_sources) {
        cluster_other_sources_check(op->coord, &op->txn->record, other_sources_checked, op);
        return;
    }
    if (prepare->needs_reload_check) {
        reload_check(op->coord, op->xid, (struct reload_question){0}, reload_checked, op);
        return;
    }
    target_done(prepare); /* clean up after a failed attempt */
    prepare->parts = record_parts(&op->txn->record, target, &prepare->n_parts);
    /* With more targets, one query counts the views of many. */
    bool counts_later = prepare->n_targets <= 2 && prepare->counting == COUNT_LATER &&
                        views_hold(prepare, VIEW_STAMP_NONE);
    const struct table_request request = {
        .ask = counts_later || views_hold(prepare, NULL) ? TABLE_KNOWN : TABLE_VIEWS,
        .fresh = prepare->fresh,
        .next = mem_made(json_array()),
    };
    for (size_t i = prepare->at + 1; i < prepare->n_targets; i++)
        json_array_append_new(request.next, json_pack("[s, s]", prepare->targets[i]->database,
                                                      prepare->targets[i]->table));
    const struct ch_table_wanted wanted = {target->database, target->table, target->schema,
                                           prepare};
    table_cache_request(op->coord->tables, &op->coord->caps, &request, &wanted, 1, prepare_checked);
    json_decref(request.next);
}

static void compacted(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    if (op->txn->give_way) {
        txn_give_way(op);
    } else if (code) {
        error_move(&op->error, error);
        fail_or_retry(op, code, prepare_check, ++prepare->failed_merges);
    } else {
        find_merge(prepare);
        op_goto(op, prepare_check);
    }
}

static void prepare_compact(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    const struct chxa_target *target = prepare->targets[prepare->at];
    /* A try may have failed only after the merge. And a batch may have passed the limit of a table that
     * cannot be merged. */
    if (compact_is_due(op->txn, target) && !prepare->table.old_syntax) {
        compact_start(op->txn, target, &prepare->table, compacted, prepare);
    } else {
        prepare->at++;
        compacted(prepare, 0, NULL);
    }
}

static void tried(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    if (code == 0) {
        dry_run_note(op->txn, &prepare->table);
        op_next(op);
        return;
    }
    error_move(&op->error, error);
    prepare_failed(op, code);
}

static void prepare_try(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    dry_run_start(op, prepare->targets[prepare->at], &prepare->table, tried, op);
}

static void room_known(void *arg, int code, struct error *error, uint64_t delay_ms)
{
    struct op *op = arg;
    if (code) {
        error_move(&op->error, error);
        prepare_failed(op, code);
        return;
    }
    txn_note(op->txn, NULL);
    if (delay_ms == 0) {
        op_next(op);
        return;
    }
    txn_pump(op->txn); /* a rollback that came during the check need not wait for the delay */
    op_retry(op, prepare_recount, delay_ms);
}

static void check_room(struct prepare *prepare)
{
    struct op *op = &prepare->op;
    struct coord *coord = op->coord;
    if (coord->rooms == NULL)
        coord->rooms = table_rooms_new();
    if (table_room_check(coord->rooms, coord->client, &coord->caps, &prepare->table,
                         prepare->n_parts, room_known, op))
        op_next(op);
}

static void size_known(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    if (code == 0) {
        check_room(prepare);
        return;
    }
    error_move(&prepare->op.error, error);
    prepare_failed(&prepare->op, code);
}

/* Adds the target's parts that this node has promised, or may be about to. That includes ours. Of
 * two prepares that overlap, at least the later one sees the other. */
static void add_promised(const struct prepare *prepare, struct table_size *size)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &prepare->op.coord->txns, link) {
        const struct chxa_record *record = &txn->record;
        bool promised = record->state == CHXA_PREPARED || record->state == CHXA_COMMITTING ||
                        (record->state == CHXA_INITIALIZED && txn->op);
        for (size_t i = 0; promised && txn_is_ours(txn) && i < record->n_writes; i++)
            if (target_equal(&record->writes[i].target, prepare->targets[prepare->at]))
                table_size_add(size, record->xid, &record->writes[i], txn == prepare->op.txn);
    }
}

static void types_known(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (code == 0) {
        op_retry(op, NULL, 0);
        return;
    }
    error_move(&op->error, error);
    prepare_failed(op, code);
}

/* The last chance to refuse or to slow down: once the rows are promised, they must be attached. */
static void prepare_limits(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    struct coord *coord = op->coord;
    if (prepare->n_parts == 0 || prepare->again) {
        op_next(op);
        return;
    }
    if (!table_types_check(coord->commits->types, coord->client, &coord->caps, &prepare->table,
                           types_known, op))
        return;
    struct table_size *size = table_size_new(&coord->caps, &prepare->table);
    if (size == NULL) {
        check_room(prepare);
        return;
    }
    add_promised(prepare, size);
    table_size_check(size, coord->client, size_known, op);
}

static void prepare_synced(struct op *op);

/* Whatever is amiss, "check" asks again and names it. */
static void recounted(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct prepare *prepare = arg;
    (void)error;
    bool is_as_checked =
        code == 0 && table->n_views == 0 && strcmp(table->schema, prepare->table.schema) == 0;
    prepare->counting = is_as_checked ? COUNT_LATER : COUNT_FIRST;
    prepare->table.is_recalled = !is_as_checked;
    if (prepare->awaits_count)
        prepare_synced(&prepare->op);
}

/* True if "check" took it from the cache that the target has no view. */
static bool lacks_count(const struct prepare *prepare)
{
    return prepare->table.is_recalled && !views_hold(prepare, NULL);
}

/* The query takes as long as the sync of a small transaction, so they run side by side. */
static void prepare_recount(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    const struct chxa_target *target = prepare->targets[prepare->at];
    if (lacks_count(prepare)) {
        prepare->counting = COUNT_RUNS;
        table_cache_load(op->coord->tables, &op->coord->caps, TABLE_VIEWS, target->database,
                         target->table, target->schema, recounted, prepare);
    }
    op_next(op);
}

/* Deletes the parts after a failed fsync. The next prepare, even after a restart, must find them
 * missing rather than trust a second fsync. The transaction is Initialized: nothing was
 * promised. Its folder stays, or a restart would suspect a commit (store_restored.h). */
static void throw_away(struct prepare *prepare, char *const *roots, size_t n_roots,
                       const struct chxa_part *parts, size_t n_parts)
{
    struct error error = {0};
    if (staged_remove_rows(prepare->op.xid, roots, n_roots, parts, n_parts, &error) != 0)
        log_error("cannot remove staged parts that may not be on disk", "xid=%s error=\"%s\"",
                  prepare->op.xid, error_message(&error));
    error_clear(&error);
}

/* Rows that may have been promised are not deleted. The file "syncing" fails every prepare. */
static void leave_to_operator(struct op *op)
{
    log_error("hazard: cannot prepare again: see lost-store.md before you roll back",
              "xid=%s cause=\"%s\"", op->xid, error_message(&op->work_error));
    error_set(&op->work_error, CHXA_E_PARTS_LOST,
              "cannot prepare again: an fsync failed or was interrupted. The rows stay staged: see "
              "lost-store.md before you roll back");
}

/* Returns the root's index in the list, which borrows it if it is new. */
static uint32_t root_index(char ***roots, size_t *n_roots, char *root)
{
    for (uint32_t i = 0; i < *n_roots; i++)
        if (strcmp((*roots)[i], root) == 0)
            return i;
    *roots = mem_grow(*roots, *n_roots, sizeof **roots);
    (*roots)[*n_roots] = root;
    return (uint32_t)(*n_roots)++;
}

/* Makes the parts of all targets durable together, so that each disk is synced once. */
static void sync_parts(struct prepare *prepare)
{
    struct op *op = &prepare->op;
    const struct chxa_record *record = &op->txn->record;
    struct chxa_part *parts = mem_array(chxa_record_totals(record).parts, sizeof *parts);
    char **roots = NULL;
    size_t n_parts = 0, n_roots = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        for (size_t j = 0; j < write->target.n_roots; j++)
            root_index(&roots, &n_roots, write->target.roots[j]);
        for (size_t j = 0; j < write->n_parts; j++) {
            parts[n_parts] = write->parts[j];
            parts[n_parts++].disk =
                root_index(&roots, &n_roots, write->target.roots[write->parts[j].disk]);
        }
    }
    op->work_code = staged_sync(op->xid, roots, n_roots, parts, n_parts,
                                op->coord->config->sync_files_max, &op->work_error);
    if (op->work_code == CHXA_E_PARTS_LOST && prepare->again)
        leave_to_operator(op);
    else if (op->work_code == CHXA_E_PARTS_LOST)
        throw_away(prepare, roots, n_roots, parts, n_parts);
    free(roots);
    free(parts);
}

/* Finds the current target's parts, and saves the record beside them. */
static void find_parts(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    const struct chxa_target *target = prepare->targets[prepare->at];
    const struct chxa_record *record = &op->txn->record;
    char **encoded = &op->txn->encoded;
    if (*encoded == NULL)
        op->work_code = chxa_writes_encode(record->writes, record->n_writes, encoded);
    if (op->work_code)
        error_set(&op->work_error, op->work_code, "%s", chxa_error_text(op->work_code));
    /* A root may have all its rows at other nodes. Only its record then holds them together. */
    if (op->work_code == 0 && prepare->round && !prepare->noted &&
        chxa_record_totals(record).parts == 0) {
        op->work_code = saved_write(op->txn, NULL, &op->work_error);
        prepare->noted = op->work_code == 0;
    }
    if (op->work_code || prepare->n_parts == 0)
        return;
    struct part_place *places = mem_array(prepare->n_parts, sizeof *places);
    op->work_code =
        part_places_read(op->xid, prepare->parts, prepare->n_parts, prepare->table_paths,
                         target->roots, target->n_roots, places, &op->work_error);
    /* A copy of an open transaction may lack its later writes. */
    for (size_t i = 0; op->work_code == 0 && i < prepare->n_parts; i++)
        if (!places[i].staged || (places[i].copy && !prepare->again))
            op->work_code = error_set(
                &op->work_error, CHXA_E_PARTS_LOST,
                "the staged part %llu of %s.%s is %s: roll back and write the rows again",
                (unsigned long long)prepare->parts[i].number, target->database, target->table,
                places[i].copy ? "a copy from before the prepare" : "missing on disk");
    bool seals = (record->copies && !removal_in(record)) || record->copy_of;
    for (size_t i = 0; op->work_code == 0 && seals && i < prepare->n_parts; i++)
        op->work_code = staged_seal(target->roots[prepare->parts[i].disk], op->xid,
                                    &prepare->parts[i], &op->work_error);
    if (op->work_code == 0 && !prepare->noted) {
        op->work_code = saved_write(op->txn, *encoded, &op->work_error);
        prepare->noted = op->work_code == 0;
    }
    for (size_t i = 0; i < prepare->n_parts; i++)
        part_place_clear(&places[i]);
    free(places);
}

/* Worker thread. The record's writes do not change, because new writes are refused. */
static void sync_work(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    find_parts(op);
    if (op->work_code == 0 && op->coord->config->fsync && prepare->at + 1 == prepare->n_targets)
        sync_parts(prepare);
}

static void prepare_synced(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    prepare->awaits_count = prepare->counting == COUNT_RUNS;
    if (prepare->awaits_count)
        return;
    if (op->work_code) {
        error_move(&op->error, &op->work_error);
        prepare->at = 0; /* the cause may be a part of any target */
        json_array_clear(prepare->copied);
        fail_or_retry(op, op->work_code, prepare_check, ++prepare->failed_syncs);
        return;
    }
    if (lacks_count(prepare)) {
        op_goto(op, prepare_check);
        return;
    }
    prepare->counting = COUNT_LATER;
    if (op->txn->record.copies && prepare->n_parts && !removal_in(&op->txn->record)) {
        prepare->copied = prepare->copied ? prepare->copied : mem_made(json_array());
        copy_make_add(prepare->copied, &prepare->table);
    }
    target_done(prepare);
    if (++prepare->at < prepare->n_targets)
        op_goto(op, prepare_check);
    else if (prepare->copied &&
             !branch_round_has_failed(prepare->round)) /* else it may be in vain */
        op_next(op);
    else
        op_goto(op, prepare->round ? prepare_branches : prepare_record);
}

static void prepare_sync(struct op *op)
{
    op_blocking(op, sync_work, prepare_synced);
    op_sent(op);
}

static void copied(void *arg, int code, struct error *error)
{
    struct prepare *prepare = arg;
    struct op *op = &prepare->op;
    if (op->txn->give_way) {
        txn_give_way(op);
    } else if (code) {
        error_move(&op->error, error);
        prepare_failed(op, code);
    } else {
        json_decref(prepare->copied);
        prepare->copied = NULL;
        txn_note(op->txn, NULL);
        op_goto(op, prepare->round ? prepare_branches : prepare_record);
    }
}

static void prepare_copy(struct op *op)
{
    copy_make(op->txn, ((struct prepare *)op)->copied, copied, op);
}

static void prepare_branches(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    if (op->txn->give_way) {
        txn_give_way(op);
        return;
    }
    if (prepare->ask_again)
        branches_prepare_again(prepare->round);
    prepare->ask_again = false;
    op_sent(op);
    if (branch_round_ends_step(prepare->round, op))
        return;
    int code =
        branches_prepared(op->txn, prepare->round, prepare->again, &prepare->ask_again, &op->error);
    if (code) {
        prepare_failed(op, code);
    } else if (prepare->ask_again) {
        op_retry(op, NULL, DRAIN_POLL_MS);
    } else {
        txn_note(op->txn, NULL);
        op_goto(op, prepare->copied ? prepare_copy : prepare_record);
    }
}

static void claims_judged(void *arg, int code, struct error *error, bool has_dropped)
{
    struct op *op = arg;
    if (has_dropped) {
        ((struct prepare *)op)->starts_over = true;
        op_end(op, 0);
    } else if (op->txn->give_way) {
        txn_give_way(op);
    } else if (code) {
        error_move(&op->error, error);
        prepare_failed(op, code);
    } else {
        op_retry(op, NULL, 0);
    }
}

/* Once the state is no longer Initialized, for any reason, the state table answers the waiters. */
static void prepare_recorded(struct op *op, int code)
{
    if (op->txn->record.state != CHXA_INITIALIZED)
        op_next(op);
    else if (code == CHXA_E_STORE_CONFLICT) /* an earlier change, whose answer was lost */
        op_retry(op, NULL, 0);
    else if (code == CHXA_E_WRITE_ID_REUSED)
        taken_claims_judge(op->txn, CLAIMS_REFUSED, claims_judged, op);
    else
        prepare_failed(op, code);
}

static void prepare_record(struct op *op)
{
    if (((struct prepare *)op)->one_phase)
        op_next(op);
    else
        txn_store_state(op, CHXA_PREPARED, NO_REASON, false, prepare_recorded);
}

static void prepare_finished(struct op *op, int code)
{
    struct prepare *prepare = (struct prepare *)op;
    branch_round_free(prepare->round);
    op->txn->drain = NULL;
    code = account_grants_explain(op->coord->client, code, &op->error);
    if (prepare->starts_over)
        prepare_start(op->txn, prepare->one_phase);
    else if (code == 0 && prepare->one_phase)
        commit_start_checked(op->txn, &prepare->fresh);
    else
        txn_op_finished(op->txn, op, prepare->one_phase ? TXN_COMMIT : TXN_PREPARE, code);
}

static void prepare_release(struct op *op)
{
    struct prepare *prepare = (struct prepare *)op;
    target_done(prepare);
    json_decref(prepare->copied);
    free(prepare->targets);
    free(prepare);
}
