/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a client's commit. Without a quorum of its own (quorum.h), it goes straight to the
 * transaction's queue.
 *
 * Normally the quorum is stored with the decision, and the commit waits for it. But the request may
 * come too late: another one has decided the commit with a smaller quorum. Its answer must not
 * promise more than is true, so it then waits by itself. A finished record has no part names, so it
 * waits for all parts that this replica has of the transaction's tables.
 *
 *   read → check → commit → the answer
 *                     └→ (too late) check → wait → commit → the answer
 *
 * A late request at a root is sent on to its branches. The check of a branch (branch.h) comes here
 * too, to see that its tables have enough replicas.
 *
 * The operation changes nothing by itself. After a crash, the client repeats the request.
 */
#include "op/commit/quorum.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/commit/delete/commit_delete.h"
#include "op/shards/branch_round.h"
#include "op/txn/txn_writes.h"
#include "tables/insert_quorum.h"

#include <stdlib.h>
#include <string.h>

/* The check gets this long after wait_ms, so that it also runs for a request that does not wait. */
#define GRACE_MS        2000u
#define OVERDUE_POLL_MS 100u

struct quorum_request {
    struct op op;
    uv_timer_t timer; /* answers if ClickHouse does not */
    coord_cb *done;   /* NULL: answered */
    void *arg;
    struct access_caller *caller; /* a counted reference */
    char *reason, *meta;
    uint64_t quorum, n_writes, deadline_ms;
    struct chxa_record seen;     /* without writes; the state is UNKNOWN until it is read */
    struct chxa_target *targets; /* names only */
    size_t n_targets, at;
    struct ch_table table;    /* targets[at] */
    struct quorum_wait *wait; /* not NULL: the request came too late */
    char *why;                /* what the wait still lacks, or NULL */
    bool replay;
    bool checks;                /* it ends with a branch's check, not with a commit */
    struct branch_round *round; /* too late at a root: the same request to its branches */
};

static op_step_run quorum_request_read, quorum_request_check, quorum_request_wait,
    quorum_request_branches, quorum_request_commit;

static const struct op_step quorum_request_steps[] = {
    /* read the record */
    {"read", quorum_request_read, STEP_LEADS, FOR_ALL},
    /* per table: check that it has enough replicas */
    {"check", quorum_request_check, STEP_READS, FOR_ALL},
    /* too late: wait for the replicas */
    {"wait", quorum_request_wait, STEP_READS, FOR_SOME},
    /* and for those of a root's branches */
    {"branches", quorum_request_branches, STEP_READS, FOR_SHARDS},
    /* send the ordinary commit request */
    {"commit", quorum_request_commit, STEP_LEADS, FOR_ALL},
};

OP_KIND(quorum_request);

static void overdue(uv_timer_t *timer);

static struct quorum_request *start(struct coord *coord, const char *xid, uint64_t quorum,
                                    uint64_t wait_ms, coord_cb *done, void *arg)
{
    struct quorum_request *request = mem_alloc(sizeof *request);
    request->done = done;
    request->arg = arg;
    request->quorum = quorum;
    request->deadline_ms = clock_monotonic_ms() + wait_ms;
    request->op.xid = mem_strdup(xid);
    uv_timer_init(coord->loop, &request->timer);
    request->timer.data = request;
    uv_timer_start(&request->timer, overdue, wait_ms + GRACE_MS, OVERDUE_POLL_MS);
    op_start(&request->op, &quorum_request_kind, coord, NULL, NULL);
    return request;
}

void coord_commit(struct coord *coord, struct access_caller *caller, const char *xid,
                  uint64_t quorum, uint64_t n_writes, const char *reason, const char *meta,
                  uint64_t wait_ms, coord_cb *done, void *arg)
{
    if (quorum <= 1) {
        txn_request(coord, caller, xid, TXN_COMMIT, reason, meta, wait_ms, done, arg)
            ->stated.count = n_writes;
        return;
    }
    struct quorum_request *request = start(coord, xid, quorum, wait_ms, done, arg);
    request->n_writes = n_writes;
    request->caller = access_hold(caller);
    request->reason = mem_strdup(reason);
    request->meta = mem_strdup(meta);
}

void coord_check_branch(struct coord *coord, const char *xid, uint64_t quorum, uint64_t wait_ms,
                        coord_cb *done, void *arg)
{
    if (quorum > 1)
        start(coord, xid, quorum, wait_ms, done, arg)->checks = true;
    else
        txn_request(coord, NULL, xid, TXN_PREPARE, NULL, NULL, wait_ms, done, arg)->role =
            WAITER_CHECKS;
}

static uint64_t time_left_ms(const struct quorum_request *request)
{
    uint64_t now_ms = clock_monotonic_ms();
    return request->deadline_ms > now_ms ? request->deadline_ms - now_ms : 0;
}

/* ---- read ---- */

static void add_target(struct quorum_request *request, const struct chxa_target *target)
{
    for (size_t i = 0; i < request->n_targets; i++)
        if (target_equal(&request->targets[i], target))
            return;
    request->targets = mem_grow(request->targets, request->n_targets, sizeof *request->targets);
    request->targets[request->n_targets++] = (struct chxa_target){
        .database = mem_strdup(target->database), .table = mem_strdup(target->table)};
}

static void add_graph(struct quorum_request *request, const struct view_graph *graph)
{
    for (size_t i = 0; graph && i < graph->n_tables; i++)
        if (graph->tables[i].route == NULL)
            add_target(request, &(struct chxa_target){.database = graph->tables[i].database,
                                                      .table = graph->tables[i].table});
}

/* Notes the record and its tables, including those of batches that are still open. */
static void take_record(struct quorum_request *request, const struct chxa_record *record)
{
    const struct txn *txn = txn_find(request->op.coord, record->xid);
    const struct txn_target *target;
    chxa_record_clear(&request->seen);
    chxa_record_copy(record, &request->seen);
    request->at = 0;
    /* A finished record does not say which of its tables have lost rows. */
    bool takes_all = chxa_record_removes(record) && record->state == CHXA_COMMITTED;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_write_part_count(write) || /* a Distributed table has none */
            ((write->overwrite || write->condition) && !write->dropped) || takes_all)
            add_target(request, &write->target);
    }
    if (txn && txn->writes_in_flight)
        TAILQ_FOREACH (target, &txn->targets, link)
            add_graph(request, target->graph ? target->graph : target->alone);
}

static bool is_ours(const struct quorum_request *request, const struct chxa_record *record)
{
    return strcmp(record->owner, request->op.coord->config->node) == 0;
}

/* Notes the record's tables if the request raises the quorum of an undecided transaction of ours.
 * Fails only if the record cannot be read: the ordinary commit reports whatever else is wrong. */
static void record_read(void *arg, const struct coord_reply *reply)
{
    struct quorum_request *request = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        op_fail(&request->op, reply->code, "%s", error_message(reply->error));
        return;
    }
    if (reply->code == 0 && is_ours(request, record) && record->quorum < request->quorum &&
        (record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED))
        take_record(request, record);
    op_next(&request->op);
}

static void quorum_request_read(struct op *op)
{
    coord_get(op->coord, op->xid, record_read, op);
}

/* ---- check ---- */

static void table_counted(void *arg, int code, struct error *error, struct replica_count count)
{
    struct quorum_request *request = arg;
    if (code == 0 && request->table.n_disks)
        code = insert_quorum_check(&request->table, request->quorum, count.total, error);
    if (code) {
        op_next_or_end(&request->op, code, error);
        return;
    }
    if (request->wait && request->table.replicated && request->seen.overwrites)
        quorum_wait_add_log(request->wait, &request->table, request->quorum);
    if (request->wait && request->table.replicated) {
        struct replica_watch *watch =
            quorum_wait_add(request->wait, &request->table, request->quorum);
        if (request->seen.deletes)
            replica_watch_add_mutation(watch, commit_delete_tag_of(request->op.xid));
    }
    request->at++;
    op_goto(&request->op, quorum_request_check);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct quorum_request *request = arg;
    struct coord *coord = request->op.coord;
    bool may_be_retired = request->seen.state == CHXA_PREPARED ||
                          chxa_record_has_cause(&request->seen, CAUSE_VIEW_DROPPED);
    if (code == CHXA_E_TARGET_NOT_FOUND && may_be_retired) { /* the commit judges that */
        request->at++;
        op_goto(&request->op, quorum_request_check);
        return;
    }
    if (code) {
        op_next_or_end(&request->op, code, error);
        return;
    }
    ch_table_clear(&request->table);
    ch_table_copy(table, &request->table);
    if (table->replicated)
        replica_count_load(coord->client, table, table_counted, request);
    else
        table_counted(request, 0, error, (struct replica_count){0});
}

static void quorum_request_check(struct op *op)
{
    struct quorum_request *request = (struct quorum_request *)op;
    if (request->done == NULL) { /* overdue */
        op_end(op, 0);
        return;
    }
    if (request->at == request->n_targets) {
        op_goto(op, request->wait ? quorum_request_wait : quorum_request_commit);
        return;
    }
    const struct chxa_target *target = &request->targets[request->at];
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, target->database,
                     target->table, NULL, table_loaded, request);
}

/* ---- wait ---- */

static void looked(void *arg, const char *why)
{
    struct quorum_request *request = arg;
    struct op *op = &request->op;
    uint64_t left_ms = time_left_ms(request), pause_ms = quorum_pause_ms(op->tries);
    mem_replace(&request->why, why);
    if (why && left_ms && !op->coord->stopping)
        op_retry(op, NULL, pause_ms < left_ms ? pause_ms : left_ms);
    else
        op_goto(op,
                why || !request->seen.branches ? quorum_request_commit : quorum_request_branches);
}

static void quorum_request_wait(struct op *op)
{
    quorum_wait_look(((struct quorum_request *)op)->wait, op->coord, looked, op);
}

/* ---- branches ---- */

static void quorum_request_branches(struct op *op)
{
    struct quorum_request *request = (struct quorum_request *)op;
    if (op->tries == 1) {
        request->round = branch_round_new(op->coord, chxa_branches_elsewhere(&request->seen));
        if (request->round)
            branch_round_send(request->round,
                              &(struct branch_request){.action = "commit",
                                                       .ordinary = true,
                                                       .wait_ms = time_left_ms(request),
                                                       .quorum = request->quorum});
    }
    struct branch_round *round = request->round;
    if (round && branch_round_ends_step(round, op))
        return;
    int code = 0;
    bool reached = true;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        reply->settled = reply->error.code == 0 && !reply->pending;
        reached = reached && reply->settled;
        code = code ? code : reply->error.code;
    }
    request->why = reached ? NULL : branch_round_explain(round);
    if (code == CHXA_E_TXN_NOT_FOUND) /* a branch's record has expired; the root's has not */
        code = CHXA_E_WRONG_STATE;
    if (code)
        op_fail(op, code, "the transaction is committed, but its quorum is not known at %s",
                request->why);
    else
        op_next(op);
}

/* ---- commit ---- */

static void answer(struct quorum_request *request, const struct coord_reply *reply)
{
    request->done(request->arg, reply);
    request->done = NULL;
    uv_timer_stop(&request->timer);
}

/* Answers a request that still waits for ClickHouse after its deadline. A branch's check gets 202.
 * A client gets an error, because a 202 would promise a commit whose quorum may be impossible. */
static void overdue(uv_timer_t *timer)
{
    struct quorum_request *request = timer->data;
    op_step_run *step = quorum_request_steps[request->op.at].run;
    struct error error = {0};
    if (step != quorum_request_check && step != quorum_request_wait)
        return;
    if (request->checks && request->seen.xid) {
        answer(request, &(struct coord_reply){.record = &request->seen, .pending = true});
        return;
    }
    int code = error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                         "cannot check the quorum: ClickHouse did not answer within wait_ms. Send "
                         "the request again");
    const struct chxa_record *seen = request->seen.xid ? &request->seen : NULL;
    answer(request, &(struct coord_reply){.code = code, .error = &error, .record = seen});
    error_clear(&error);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct quorum_request *request = arg;
    struct op *op = &request->op;
    if (reply->code || reply->pending || request->checks ||
        reply->record->quorum >= request->quorum) {
        answer(request, reply);
        op_next(op);
    } else if (request->wait) {
        struct chxa_record shown = *reply->record; /* shallow */
        shown.reason = request->why ? request->why : shown.reason;
        shown.causes |= request->why ? CAUSE_QUORUM_AWAITED : 0;
        answer(request, &(struct coord_reply){.record = &shown,
                                              .replay = request->replay && request->why == NULL,
                                              .pending = request->why != NULL});
        op_next(op);
    } else {
        take_record(request, reply->record);
        request->replay = reply->replay;
        request->wait = quorum_wait_new();
        if (is_ours(request, reply->record))
            op_goto(op, quorum_request_check);
        else /* our ClickHouse may not even have the tables */
            op_fail(op, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s", op->xid,
                    reply->record->owner, reply->record->owner_url);
    }
}

static void quorum_request_commit(struct op *op)
{
    struct quorum_request *request = (struct quorum_request *)op;
    if (request->done == NULL) { /* overdue */
        op_next(op);
        return;
    }
    struct waiter *waiter =
        txn_request(op->coord, request->caller, op->xid, request->checks ? TXN_PREPARE : TXN_COMMIT,
                    request->reason, request->meta, time_left_ms(request), committed, request);
    waiter->role = request->checks ? WAITER_CHECKS : WAITER_ORDINARY;
    waiter->quorum = request->checks ? 0 : request->quorum;
    waiter->stated.count = request->n_writes;
}

/* ---- the end ---- */

static void quorum_request_finished(struct op *op, int code)
{
    struct quorum_request *request = (struct quorum_request *)op;
    const struct chxa_record *seen = request->seen.xid ? &request->seen : NULL;
    branch_round_free(request->round);
    if (request->done)
        answer(request, &(struct coord_reply){.code = code, .error = &op->error, .record = seen});
}

static void timer_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void quorum_request_release(struct op *op)
{
    struct quorum_request *request = (struct quorum_request *)op;
    for (size_t i = 0; i < request->n_targets; i++)
        chxa_target_clear(&request->targets[i]);
    free(request->targets);
    ch_table_clear(&request->table);
    chxa_record_clear(&request->seen);
    quorum_wait_free(request->wait);
    access_release(request->caller);
    free(request->reason);
    free(request->meta);
    free(request->why);
    uv_close((uv_handle_t *)&request->timer, timer_closed);
}
