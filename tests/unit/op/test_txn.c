/* SPDX-License-Identifier: Apache-2.0
 *
 * The waiters of a transaction, over a scripted store that answers when the test says so: each
 * request is answered once, whatever order the answers come in.
 */
#include "base/clock.h"
#include "base/mem.h"
#include "lib/loop.h"
#include "lib/suite.h"
#include "op/commit/commit_private.h"
#include "op/node/node_state.h"
#include "op/txn/txn_writes.h"
#include "op/txn/waiters.h"
#include "store/store_impl.h"
#include "unit/ch/fake_clickhouse.h"

#include <stdlib.h>

#define HELD_MAX 8
#define IDLE_MS  600000
#define TOTAL_MS 3600000
#define YEAR_MS  (365LL * 24 * 3600 * 1000)

struct script {
    struct store base;
    struct store_op *held[HELD_MAX]; /* requests that wait for the test's answer, oldest first */
    size_t n_held;
};

static uv_loop_t loop;
static struct script script;
static struct ch_client *client;
static struct config config;
static struct coord *coord;
static bool closed;

static void script_start(struct store *base, struct store_op *op)
{
    (void)base;
    ck_assert(script.n_held < HELD_MAX);
    script.held[script.n_held++] = op;
}

static void script_close(struct store *base)
{
    store_impl_closed(base);
}

static void script_destroy(struct store *base)
{
    store_base_clear(base);
}

static const struct store_impl script_impl = {script_start, script_close, script_destroy};

static void set_closed(void *arg)
{
    (void)arg;
    closed = true;
}

static void run_until_closed(void)
{
    closed = false;
    while (!closed)
        loop_turn(&loop);
}

/* Lets the loop turn until the store holds n requests. What goes through a worker thread may take its time. */
static void run_until_held(size_t n)
{
    uint64_t until_ns = uv_hrtime() + 3000000000u;
    for (int turns = 0; script.n_held < n; turns++) {
        ck_assert_msg(uv_hrtime() < until_ns, "%zu requests reached the store, not %zu",
                      script.n_held, n);
        uv_run(&loop, UV_RUN_NOWAIT);
        if (turns > 100)
            uv_sleep(1);
    }
    ck_assert_uint_eq(script.n_held, n);
}

static void turn(void)
{
    for (int turns = 0; turns < 20; turns++)
        uv_run(&loop, UV_RUN_NOWAIT);
}

/* Answers the oldest request that waits, which must be of that kind. */
static void answer_only(enum store_op_kind kind, int code)
{
    ck_assert(script.n_held > 0);
    struct store_op *op = script.held[0];
    ck_assert_int_eq(op->kind, kind);
    for (size_t i = 1; i < script.n_held; i++)
        script.held[i - 1] = script.held[i];
    script.n_held--;
    if (kind == STORE_OP_GET && code == 0 && !op->ret.record) {
        op->ret.record = &op->ret_record;
        op->ret_record.xid = mem_strdup(op->xid);
        op->ret_record.owner = mem_strdup("n1");
        op->ret_record.owner_url = mem_strdup("http://n1");
        op->ret_record.state = CHXA_COMMITTED;
        op->ret.version = 3;
    }
    store_op_finish(op, code);
}

/* … when it has come, and lets the loop turn. */
static void answer(enum store_op_kind kind, int code)
{
    if (script.n_held == 0)
        run_until_held(1);
    answer_only(kind, code);
    turn();
}

static void no_event(void *arg, enum store_event event, const char *detail)
{
    (void)arg, (void)event, (void)detail;
}

static void setup(void)
{
    uv_loop_init(&loop);
    struct ch_client_config ch = {
        .url = "http://127.0.0.1:9", /* never asked */
        .connections_max = 1,
        .queue_max = 1,
        .answer_bytes_max = 65536,
    };
    struct error error = {0};
    ck_assert_int_eq(ch_client_new(&loop, &ch, &client, &error), 0);
    config = (struct config){
        .cluster = "main",
        .node = "n1",
        .database = "chxa",
        .store_timeout_ms = 10000,
        .store_queue_max = 100,
        .transactions_max = 10,
        .idle_timeout_ms = IDLE_MS,
        .transaction_timeout_ms = TOTAL_MS,
        .store = "sqlite:script",
        .scratch_tables_max = 1,
        .clickhouse_timeout_ms = 1000,
    };
    coord = coord_new(&loop, &config, "http://n1", NULL, client);
    coord->node->retention_due_ms = UINT64_MAX;
    script = (struct script){0};
    store_base_init(&script.base, &script_impl, &loop, &config, "http://n1", no_event, NULL);
    script.base.ready = script.base.upgraded = true;
    coord_set_store(coord, &script.base);
}

/* Lost answers are not followed up: the operation hears of them. */
static void setup_impatient(void)
{
    setup();
    config.store_timeout_ms = 0;
    config.drain_timeout_ms = 60000;
    config.commit_retry_ms = 1;
}

static void teardown(void)
{
    clock_shift(0, 0);
    ck_assert_uint_eq(script.n_held, 0);
    const struct txn *open = txn_find(coord, "x");
    bool has_writes = open && open->record.state == CHXA_INITIALIZED && open->record.n_writes;
    coord_stop(coord, 0, set_closed, NULL);
    run_until_held(1 + has_writes);
    if (has_writes)
        answer_only(STORE_OP_CAS, CHXA_E_STORE_UNAVAILABLE);    /* their number */
    answer_only(STORE_OP_SINK_RAISE, CHXA_E_STORE_UNAVAILABLE); /* the store's age */
    run_until_closed();
    coord_halt(coord);
    store_close(&script.base, set_closed, NULL);
    run_until_closed();
    ch_client_close(client, set_closed, NULL);
    run_until_closed();
}

struct asked {
    int answers, code;
    bool pending;
};

static void answered(void *arg, const struct coord_reply *reply)
{
    struct asked *asked = arg;
    asked->answers++;
    asked->code = reply->code;
    asked->pending = reply->pending;
}

static void ck_answered(const struct asked *asked, int code)
{
    ck_assert_int_eq(asked->answers, 1);
    ck_assert_int_eq(asked->code, code);
}

static void begin_x(void)
{
    struct asked begun = {0};
    coord_begin(coord, "x", &(struct coord_begin){0}, answered, &begun);
    answer(STORE_OP_CREATE, 0);
    ck_answered(&begun, 0);
}

static void finish(enum txn_event event, uint64_t wait_ms, struct asked *asked)
{
    *asked = (struct asked){0};
    coord_finish(coord, NULL, "x", event, NULL, NULL, wait_ms, answered, asked);
    turn();
}

static void ck_pending(const struct asked *asked)
{
    ck_answered(asked, 0);
    ck_assert(asked->pending);
}

static void ck_stores(enum chxa_state state, int code)
{
    run_until_held(1);
    ck_assert_int_eq(script.held[0]->state, state);
    answer(STORE_OP_CAS, code);
}

/* Two clients forget the same transaction; the second removal is answered after the record was read
 * again and not found, or could not be read. */
START_TEST(forgotten_twice)
{
    struct asked first = {0}, second = {0};
    coord_forget(coord, NULL, "x", answered, &first);
    coord_forget(coord, NULL, "x", answered, &second);
    ck_assert_int_eq(first.answers, 0);
    answer(STORE_OP_GET, 0);
    run_until_held(2);
    answer(STORE_OP_REMOVE, 0);
    run_until_held(2);
    ck_answered(&first, 0);
    struct store_op *removal = script.held[0];
    script.held[0] = script.held[1];
    script.held[1] = removal;
    answer(STORE_OP_GET, _i ? CHXA_E_STORE_UNAVAILABLE : CHXA_E_TXN_NOT_FOUND);
    answer(STORE_OP_REMOVE, CHXA_E_TXN_NOT_FOUND);
    ck_answered(&first, 0);
    ck_answered(&second, CHXA_E_TXN_NOT_FOUND);
}

/* Every waiting reader hears of a store that cannot be read, once, and on a later turn. */
START_TEST(unreadable)
{
    struct asked first = {0}, second = {0};
    coord_get(coord, "x", answered, &first);
    coord_get(coord, "x", answered, &second);
    run_until_held(1);
    answer_only(STORE_OP_GET, CHXA_E_STORE_UNKNOWN);
    ck_assert_int_eq(first.answers, 0);
    turn();
    ck_answered(&first, CHXA_E_STORE_UNAVAILABLE);
    ck_answered(&second, CHXA_E_STORE_UNAVAILABLE);
}

/* The store's oldest request is a change to a record with that meta. */
static void ck_stores_meta(const char *meta, int code)
{
    run_until_held(1);
    struct chxa_record record;
    const struct store_op *op = script.held[0];
    ck_assert_int_eq(op->kind, STORE_OP_CAS);
    ck_assert_int_eq(chxa_record_decode(op->text, op->text_bytes, &record), 0);
    ck_assert_int_eq(record.state, CHXA_PREPARED);
    ck_assert_str_eq(record.meta, meta);
    chxa_record_clear(&record);
    answer(STORE_OP_CAS, code);
}

/* A prepare's meta is in the change to Prepared; one that failed leaves nothing to the next. */
START_TEST(meta_at_prepare)
{
    struct asked begun = {0}, failed = {0}, prepared = {0}, again = {0};
    coord_begin(coord, "x", &(struct coord_begin){.meta = "1"}, answered, &begun);
    answer(STORE_OP_CREATE, 0);
    coord_finish(coord, NULL, "x", TXN_PREPARE, NULL, "2", 60000, answered, &failed);
    ck_stores_meta("2", CHXA_E_ACCESS_DENIED);
    ck_answered(&failed, CHXA_E_ACCESS_DENIED);
    finish(TXN_PREPARE, 60000, &prepared);
    coord_finish(coord, NULL, "x", TXN_PREPARE, NULL, "3", 60000, answered, &again);
    ck_stores_meta("1", 0);
    ck_answered(&prepared, 0);
    ck_answered(&again, 0);
}

/* A commit that does not wait, while a prepare runs: 202 at once, and it is carried out in its turn. */
START_TEST(not_waited_for_but_done)
{
    struct asked prepared, committed;
    begin_x();
    finish(TXN_PREPARE, 60000, &prepared);
    finish(TXN_COMMIT, 0, &committed);
    ck_pending(&committed);
    ck_stores(CHXA_PREPARED, 0);
    ck_answered(&prepared, 0);
    ck_stores(CHXA_COMMITTING, 0);
    ck_stores(CHXA_COMMITTED, 0);
    ck_answered(&committed, 0);
}

static void refreshed(void *arg, struct txn *txn, int code)
{
    struct asked *asked = arg;
    ck_assert_str_eq(txn_xid(txn), "x");
    asked->answers++;
    asked->code = code;
}

/* The store has a record of this node's, in that state, for its oldest request. */
static struct chxa_record *found(enum chxa_state state)
{
    run_until_held(1);
    struct store_op *op = script.held[0];
    op->ret.record = &op->ret_record;
    op->ret_record = (struct chxa_record){
        .xid = mem_strdup("x"),
        .owner = mem_strdup("n1"),
        .owner_url = mem_strdup("http://n1"),
        .op_id = mem_strdup("n1-1-0-1"),
        .state = state,
        .created_ms = clock_wall_ms(),
    };
    op->ret.version = 3;
    return &op->ret_record;
}

/* What another process began can only be rolled back here, and whoever does not wait hears of it too; what this one
 * begins under the same id afterwards is another matter. */
START_TEST(batched_elsewhere)
{
    struct asked begun = {0}, prepared = {0}, committed = {0}, rolled_back = {0}, again = {0};
    coord_begin(coord, "x", &(struct coord_begin){.options.batch = true}, answered, &begun);
    found(CHXA_INITIALIZED)->batch = true; /* another process knows what was batched */
    answer(STORE_OP_CREATE, CHXA_E_STORE_CONFLICT);
    ck_answered(&begun, 0);
    finish(TXN_PREPARE, 60000, &prepared);
    finish(TXN_COMMIT, 0, &committed);
    ck_answered(&prepared, CHXA_E_ROLLBACK_ONLY);
    ck_answered(&committed, CHXA_E_ROLLBACK_ONLY);
    finish(TXN_ROLLBACK, 60000, &rolled_back);
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
    ck_answered(&rolled_back, 0);
    ck_assert_ptr_null(txn_find(coord, "x"));
    coord_begin(coord, "x", &(struct coord_begin){.options.batch = true}, answered, &again);
    answer(STORE_OP_CREATE, 0);
    ck_answered(&again, 0);
    struct asked promised = {0};
    finish(TXN_PREPARE, 60000, &promised);
    ck_stores(CHXA_PREPARED, 0);
    ck_answered(&promised, 0);
}

/* A request comes in the turn of the loop in which a try of the commit fails: that answers only those who were there. */
START_TEST(not_answered_before_it_is_heard)
{
    begin_x();
    struct asked committed = {0}, resolved = {0};
    struct error blocked = {0};
    finish(TXN_COMMIT, 60000, &committed);
    run_until_held(1);
    coord_resolve(coord, NULL, "x", COORD_RESOLVE_RETRY, NULL, 60000, answered, &resolved);
    error_set(&blocked, CHXA_E_BLOCKED, "blocked");
    txn_answer_error(txn_find(coord, "x"), TXN_COMMIT, &blocked);
    error_clear(&blocked);
    ck_answered(&committed, CHXA_E_BLOCKED);
    ck_assert_int_eq(resolved.answers, 0);
    ck_stores(CHXA_COMMITTING, 0);
    ck_stores(CHXA_COMMITTED, 0);
    ck_answered(&resolved, 0);
}

/* Recovery reads a record beside what runs: an operation that ends meanwhile must not be undone in memory. */
START_TEST(not_refreshed_beside_an_operation)
{
    begin_x();
    struct asked committed = {0}, read = {0};
    finish(TXN_COMMIT, 60000, &committed);
    run_until_held(1);
    ck_assert(!txn_refresh(txn_find(coord, "x"), refreshed, &read));
    ck_stores(CHXA_COMMITTING, 0);
    run_until_held(1);
    ck_assert(!txn_refresh(txn_find(coord, "x"), refreshed, &read));
    ck_stores(CHXA_COMMITTED, 0);
    ck_answered(&committed, 0);
    ck_assert_int_eq(read.answers, 0);
    ck_assert_ptr_null(txn_find(coord, "x"));
}

/* … and nothing begins while recovery reads: the request waits for the record, then goes by it. */
START_TEST(nothing_begins_while_refreshed)
{
    begin_x();
    struct asked committed = {0}, read = {0};
    ck_assert(txn_refresh(txn_find(coord, "x"), refreshed, &read));
    finish(TXN_COMMIT, 60000, &committed);
    run_until_held(1);
    ck_assert(!txn_refresh(txn_find(coord, "x"), refreshed, &read));
    ck_assert_int_eq(committed.answers, 0);
    answer(STORE_OP_GET, 0); /* Committed, by somebody else */
    ck_answered(&read, 0);
    ck_answered(&committed, 0);
}

START_TEST(refreshed_without_an_answer_or_a_record)
{
    struct asked read = {0}, again = {0};
    ck_assert(txn_refresh(txn_ensure(coord, "x"), refreshed, &read));
    answer(STORE_OP_GET, CHXA_E_STORE_UNKNOWN);
    ck_answered(&read, CHXA_E_STORE_UNAVAILABLE);
    ck_assert_ptr_null(txn_find(coord, "x"));
    ck_assert(txn_refresh(txn_ensure(coord, "x"), refreshed, &again));
    answer(STORE_OP_GET, CHXA_E_TXN_NOT_FOUND);
    ck_answered(&again, 0);
    ck_assert_ptr_null(txn_find(coord, "x"));
}

/* A begin whose record could not be made says nothing of the transaction: who waits behind it asks
 * the store. */
START_TEST(behind_a_begin_that_failed)
{
    struct asked begun = {0}, committed = {0};
    coord_begin(coord, "x", &(struct coord_begin){0}, answered, &begun);
    finish(TXN_COMMIT, 60000, &committed);
    answer(STORE_OP_CREATE, CHXA_E_FENCED);
    run_until_held(1);
    ck_answered(&begun, CHXA_E_FENCED);
    ck_assert_int_eq(committed.answers, 0);
    answer(STORE_OP_GET, 0); /* Committed */
    ck_answered(&committed, 0);
}

START_TEST(behind_a_begin_that_was_too_many)
{
    struct asked begun = {0}, committed = {0};
    config.transactions_max = 0;
    coord_begin(coord, "x", &(struct coord_begin){0}, answered, &begun);
    finish(TXN_COMMIT, 60000, &committed);
    run_until_held(1);
    ck_answered(&begun, CHXA_E_BUSY);
    ck_assert_int_eq(committed.answers, 0);
    answer(STORE_OP_GET, 0);
    ck_answered(&committed, 0);
}

/* … or may be there, though nobody knows: then it has its time-out, and if not, nothing is left of it. */
START_TEST(begun_for_nobody)
{
    struct asked begun = {0};
    script.base.epoch = 1;
    coord->recovered = coord->store_ready = true;
    coord_begin(coord, "x", &(struct coord_begin){0}, answered, &begun);
    answer(STORE_OP_CREATE, CHXA_E_STORE_UNKNOWN);
    run_until_held(1);
    ck_answered(&begun, CHXA_E_STORE_UNKNOWN);
    answer(STORE_OP_GET, CHXA_E_STORE_UNAVAILABLE);
    run_until_held(1);
    if (_i)
        found(CHXA_INITIALIZED);
    answer(STORE_OP_GET, _i ? 0 : CHXA_E_TXN_NOT_FOUND);
    ck_assert_int_eq(txn_find(coord, "x") != NULL, _i);
    ck_assert_ptr_null(coord->recovery);
}

/* ---- in line ---- */

/* Who may end a transaction is asked before anybody waits, and before anything is promised. */
START_TEST(not_in_line_for_others)
{
    struct access_caller alice = {.references = 100, .user = "alice", .signature = "alice"};
    struct access_caller bob = {.references = 100, .user = "bob", .signature = "bob"};
    alice.address = bob.address = "";
    struct asked begun = {0}, prepared = {0}, refused = {0};
    coord_begin(coord, "x", &(struct coord_begin){.caller = &alice}, answered, &begun);
    answer(STORE_OP_CREATE, 0);
    coord_finish(coord, &alice, "x", TXN_PREPARE, NULL, NULL, 60000, answered, &prepared);
    run_until_held(1);
    coord_finish(coord, &bob, "x", TXN_ROLLBACK, NULL, NULL, 0, answered, &refused);
    turn();
    ck_answered(&refused, CHXA_E_ACCESS_DENIED);
    ck_stores(CHXA_PREPARED, CHXA_E_STORE_UNKNOWN);
    ck_answered(&prepared, CHXA_E_STORE_UNKNOWN);
    found(CHXA_PREPARED);
    answer(STORE_OP_GET, 0);
}

/* Of all that were answered 202 behind another operation, one of a kind keeps its turn. */
START_TEST(in_line_once)
{
    struct asked prepared, committed;
    begin_x();
    finish(TXN_PREPARE, 60000, &prepared);
    for (int i = 0; i < 5; i++) {
        finish(TXN_COMMIT, 0, &committed);
        ck_pending(&committed);
    }
    const struct waiter *last = TAILQ_LAST(&txn_find(coord, "x")->waiters, waiters);
    ck_assert(last->told &&
              TAILQ_FIRST(&txn_find(coord, "x")->waiters) == TAILQ_PREV(last, waiters, link));
    ck_stores(CHXA_PREPARED, 0);
    ck_stores(CHXA_COMMITTING, 0);
    ck_stores(CHXA_COMMITTED, 0);
}

/* … also when the store cannot be read in between. */
START_TEST(in_line_without_the_store)
{
    struct asked prepared, committed;
    coord->recovered = coord->store_ready = true;
    begin_x();
    finish(TXN_PREPARE, 60000, &prepared);
    finish(TXN_COMMIT, 0, &committed);
    ck_pending(&committed);
    ck_stores(CHXA_PREPARED, CHXA_E_STORE_UNKNOWN);
    ck_answered(&prepared, CHXA_E_STORE_UNKNOWN);
    answer(STORE_OP_GET, CHXA_E_STORE_UNAVAILABLE);
    found(CHXA_PREPARED);
    answer(STORE_OP_GET, 0);
    ck_stores(CHXA_COMMITTING, 0);
    ck_stores(CHXA_COMMITTED, 0);
}

/* A prepare waits for a write: who wants to roll back need not. */
START_TEST(rolled_back_before_a_prepare)
{
    struct asked prepared, rolled_back;
    begin_x();
    struct txn *txn = txn_find(coord, "x");
    txn->writes_in_flight = 1;
    finish(TXN_PREPARE, 60000, &prepared);
    finish(TXN_ROLLBACK, 0, &rolled_back);
    ck_pending(&rolled_back);
    ck_answered(&prepared, CHXA_E_WRONG_STATE);
    txn->writes_in_flight = 0;
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
}

/* A rollback was answered 202: it is carried out, though a commit stood before it. */
START_TEST(rolled_back_as_promised)
{
    struct asked prepared, committed, rolled_back;
    begin_x();
    finish(TXN_PREPARE, 60000, &prepared);
    finish(TXN_COMMIT, 60000, &committed);
    finish(TXN_ROLLBACK, 0, &rolled_back);
    ck_pending(&rolled_back);
    ck_stores(CHXA_PREPARED, 0);
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
    ck_answered(&committed, CHXA_E_WRONG_STATE);
}

/* … but nothing is promised while the decision to commit is on its way, or its answer was lost. */
START_TEST(rolled_back_too_late)
{
    struct asked committed, rolled_back;
    begin_x();
    finish(TXN_COMMIT, 60000, &committed);
    run_until_held(1);
    finish(TXN_ROLLBACK, 0, &rolled_back);
    ck_assert_int_eq(rolled_back.answers, 0);
    ck_stores(CHXA_COMMITTING, _i ? CHXA_E_STORE_UNKNOWN : 0);
    if (_i) {
        ck_assert_int_eq(rolled_back.answers, 0);
        found(CHXA_COMMITTING);
        answer(STORE_OP_GET, 0);
    }
    ck_answered(&rolled_back, CHXA_E_WRONG_STATE);
    if (_i == 0)
        ck_stores(CHXA_COMMITTED, 0);
}

/* The same of a commit that waits for ClickHouse, and of another that stands before the rollback. */
START_TEST(rolled_back_before_a_commit)
{
    struct asked committed, again, rolled_back;
    coord->caps.roots = mem_array(1, sizeof *coord->caps.roots);
    coord->caps.roots[coord->caps.n_roots++] = mem_strdup("/nonexistent");
    finish(TXN_COMMIT, 0, &committed);
    struct chxa_record *record = found(CHXA_PREPARED);
    record->n_writes = 1;
    record->writes = mem_array(1, sizeof *record->writes);
    record->writes[0].target.database = mem_strdup("d");
    record->writes[0].target.table = mem_strdup("t");
    record->writes[0].parts = mem_array(1, sizeof *record->writes[0].parts);
    record->writes[0].n_parts = 1;
    answer(STORE_OP_GET, 0);
    struct txn *txn;
    while ((txn = txn_find(coord, "x")) == NULL || txn->note == NULL)
        loop_turn(&loop);
    finish(TXN_COMMIT, 0, &again);
    finish(TXN_ROLLBACK, 0, &rolled_back);
    ck_pending(&rolled_back);
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
}

/* A commit was blocked, and then decided, though the answer was lost: a rollback does not wait for its end. */
START_TEST(decided_after_all)
{
    struct asked committed, rolled_back;
    coord->store_ready = true;
    finish(TXN_COMMIT, 60000, &committed);
    found(CHXA_PREPARED)->blocked = true;
    answer(STORE_OP_GET, 0);
    run_until_held(1);
    config.store_timeout_ms = 10000; /* of the second try */
    ck_stores(CHXA_COMMITTING, CHXA_E_STORE_UNKNOWN);
    ck_stores(CHXA_COMMITTING, CHXA_E_STORE_CONFLICT);
    found(CHXA_COMMITTING);
    script.held[0]->ret.version++;
    answer(STORE_OP_GET, 0);
    finish(TXN_ROLLBACK, 60000, &rolled_back);
    ck_answered(&rolled_back, CHXA_E_WRONG_STATE);
}

/* The answer to the decision was lost. A second try that never reached the store says nothing about the first. */
START_TEST(rolled_back_after_two_tries)
{
    struct asked committed, rolled_back;
    begin_x();
    finish(TXN_COMMIT, 0, &committed);
    ck_pending(&committed);
    ck_stores(CHXA_COMMITTING, CHXA_E_STORE_UNKNOWN);
    run_until_held(1);
    config.commit_retry_ms = 60000;
    uv_sleep(3); /* the first pause is over, so the next one is long */
    ck_stores(CHXA_COMMITTING, CHXA_E_STORE_UNAVAILABLE);
    finish(TXN_ROLLBACK, 0, &rolled_back);
    ck_assert_int_eq(rolled_back.answers, 0);
    if (_i == 0)
        found(CHXA_COMMITTING);
    answer(STORE_OP_GET, _i ? CHXA_E_STORE_UNAVAILABLE : 0);
    ck_answered(&rolled_back, _i ? CHXA_E_STORE_UNAVAILABLE : CHXA_E_WRONG_STATE);
}

/* What was answered 202 is tried until it is recorded, whatever answers are lost. */
START_TEST(insists)
{
    struct asked asked;
    begin_x();
    finish(TXN_PREPARE, 0, &asked);
    ck_pending(&asked);
    ck_stores(CHXA_PREPARED, CHXA_E_STORE_UNKNOWN);
    ck_stores(CHXA_PREPARED, CHXA_E_STORE_UNAVAILABLE);
    ck_stores(CHXA_PREPARED, 0);
    finish(TXN_ROLLBACK, 0, &asked);
    ck_pending(&asked);
    ck_stores(CHXA_ABORTING, CHXA_E_STORE_UNKNOWN);
    ck_stores(CHXA_ABORTING, CHXA_E_STORE_UNAVAILABLE);
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
}

/* A write that was answered is not refused for good while its transaction ends: it may be committed in a moment. */
START_TEST(written_before)
{
    struct asked rolled_back, written = {0};
    begin_x();
    struct chxa_write write = {.write_id = mem_strdup("w"), .seq = 1};
    txn_add_write(txn_find(coord, "x"), &write);
    finish(TXN_ROLLBACK, 60000, &rolled_back);
    run_until_held(1);
    coord_write_start(coord,
                      &(struct coord_write_params){
                          .xid = "x", .write_id = "w", .query = "INSERT INTO t FORMAT TSV"},
                      answered, &written);
    turn();
    ck_answered(&written, CHXA_E_BUSY);
    ck_stores(CHXA_ABORTING, 0);
    ck_stores(CHXA_ABORTED, 0);
}

/* Every second part of a very long list was given up. */
START_TEST(much_discarded)
{
    enum { N = 2 * CHXA_DISCARDED_MAX + 4 };
    begin_x();
    struct commit commit = {.op.txn = txn_find(coord, "x"), .n_lost = N / 2};
    struct chxa_write write = {.write_id = mem_strdup("w"), .seq = 1, .n_parts = N};
    struct chxa_record record;
    char *text;
    write.parts = mem_array(N, sizeof *write.parts);
    commit.lost = mem_array(N / 2, sizeof *commit.lost);
    for (size_t i = 0; i < N; i++)
        commit.lost[i / 2] = write.parts[i].number = i + 1;
    txn_add_write(commit.op.txn, &write);
    chxa_record_copy(&commit.op.txn->record, &record);
    commit_outcome(&commit.op, &record);
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    ck_assert(chxa_record_discards(&record, N) && !chxa_record_discards(&record, 1));
    ck_assert_ptr_nonnull(strstr(record.reason, "too long"));
    chxa_record_clear(&record);
    free(commit.lost);
    free(text);
}

/* ---- the clock ---- */

/* The store's oldest request changes a record that was made a year ahead of the clock. */
static void ck_not_set_back(enum store_op_kind kind)
{
    struct chxa_record record;
    const struct store_op *op = script.held[0];
    ck_assert_int_eq(op->kind, kind);
    ck_assert_int_eq(chxa_record_decode(op->text, op->text_bytes, &record), 0);
    ck_assert_int_gt(record.created_ms, clock_wall_ms());
    ck_assert_int_ge(record.changed_ms, record.created_ms);
    chxa_record_clear(&record);
    answer(kind, 0);
}

/* Clients compare a record's times with history_starts_ms. */
START_TEST(times_do_not_go_back)
{
    struct asked prepared = {0}, abandoned = {0};
    int64_t now_ms = clock_wall_ms();
    begin_x();
    clock_shift(-YEAR_MS, 0);
    finish(TXN_PREPARE, 60000, &prepared);
    run_until_held(1);
    ck_not_set_back(STORE_OP_CAS);
    ck_answered(&prepared, 0);
    /* … nor where a node with another clock ends it. */
    coord_abandon(coord, NULL, "y", "n2 is lost", answered, &abandoned);
    run_until_held(1);
    struct store_op *op = script.held[0];
    op->ret.record = &op->ret_record;
    op->ret_record = (struct chxa_record){
        .xid = mem_strdup("y"),
        .owner = mem_strdup("n2"),
        .owner_url = mem_strdup("http://n2"),
        .op_id = mem_strdup("n2-1-0-1"),
        .state = CHXA_PREPARED,
        .created_ms = now_ms,
        .changed_ms = now_ms,
    };
    answer(STORE_OP_GET, 0);
    run_until_held(1);
    ck_not_set_back(STORE_OP_ABANDON);
    ck_answered(&abandoned, 0);
}

/* ---- time-outs ---- */

/* Long enough for the sweep to have come by. */
static void sweep(void)
{
    loop_run_ms(&loop, 600);
}

static void begin(int64_t timeout_ms)
{
    struct asked begun = {0};
    coord->recovered = coord->store_ready = true;
    coord_begin(coord, "x", &(struct coord_begin){.timeout_ms = timeout_ms}, answered, &begun);
    answer(STORE_OP_CREATE, 0);
    ck_answered(&begun, 0);
}

static void ck_aborts(void)
{
    run_until_held(1);
    ck_assert_int_eq(script.held[0]->state, CHXA_ABORTING);
    answer(STORE_OP_CAS, CHXA_E_STORE_UNAVAILABLE); /* enough seen */
    coord->recovered = false;
    turn();
}

/* The sweep comes by twice in each pause, which therefore is part of the time that passes. */
START_TEST(idle)
{
    begin(0);
    clock_shift(0, IDLE_MS - 5000);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    clock_shift(0, IDLE_MS);
    sweep();
    ck_aborts();
}

/* Nothing ends while the store is away; when it is back, it does. */
START_TEST(store_away)
{
    begin(0);
    coord->store_ready = false;
    clock_shift(0, IDLE_MS);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    coord->store_ready = true;
    sweep();
    ck_aborts();
}

/* Kept busy, until the total limit. */
START_TEST(total)
{
    begin(0);
    for (int64_t at = IDLE_MS / 2; at < TOTAL_MS - IDLE_MS; at += IDLE_MS / 2) {
        clock_shift(at, at);
        struct asked asked = {0};
        coord_begin(coord, "x", &(struct coord_begin){0}, answered, &asked);
        turn();
        ck_answered(&asked, 0);
    }
    txn_find(coord, "x")->touched_ms = clock_monotonic_ms() + IDLE_MS;
    clock_shift(TOTAL_MS - 5000, TOTAL_MS - 5000);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    clock_shift(TOTAL_MS, TOTAL_MS);
    sweep();
    ck_aborts();
}

/* A begin may ask for less, not for more. */
START_TEST(asked_for)
{
    begin(20000);
    ck_assert_int_eq(txn_find(coord, "x")->record.timeout_ms, 20000);
    clock_shift(0, 15000);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    clock_shift(0, 20000);
    sweep();
    ck_aborts();
}

static void begin_again(void *arg, const struct coord_reply *reply)
{
    (void)reply;
    coord_begin(coord, "x", &(struct coord_begin){0}, answered, arg);
}

/* Another transaction of the same id has a time of its own. */
START_TEST(begun_again)
{
    struct asked begun = {0};
    coord_forget(coord, NULL, "x", begin_again, &begun);
    found(CHXA_ABORTED)->created_ms -= TOTAL_MS;
    answer(STORE_OP_GET, 0);
    answer(STORE_OP_REMOVE, 0);
    answer(STORE_OP_GET, CHXA_E_TXN_NOT_FOUND);
    answer(STORE_OP_CREATE, 0);
    ck_answered(&begun, 0);
    ck_assert_uint_gt(txn_find(coord, "x")->expires_ms, clock_monotonic_ms() + TOTAL_MS / 2);
}

START_TEST(asked_for_more)
{
    begin(INT64_MAX);
    ck_assert_int_eq(txn_find(coord, "x")->record.timeout_ms, TOTAL_MS);
}

/* The wall clock is set forward, then back, by a year: young stays, old does not. */
START_TEST(wall_clock_is_set)
{
    begin(0);
    clock_shift(YEAR_MS, 0);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    clock_shift(-YEAR_MS, IDLE_MS / 2);
    sweep();
    ck_assert_uint_eq(script.n_held, 0);
    clock_shift(-YEAR_MS, IDLE_MS);
    sweep();
    ck_aborts();
}

START_TEST(prepared_has_no_timer)
{
    begin(1000);
    struct asked prepared = {0};
    finish(TXN_PREPARE, 60000, &prepared);
    answer(STORE_OP_CAS, 0);
    ck_answered(&prepared, 0);
    for (int64_t at = YEAR_MS; at <= 3 * YEAR_MS; at += YEAR_MS) {
        clock_shift(at, at);
        sweep();
        ck_assert_uint_eq(script.n_held, 0);
    }
}

/* What is not answered when the coordinator is halted is neither asked again nor answered. */
START_TEST(halted)
{
    struct asked asked = {0};
    coord_get(coord, "x", answered, &asked);
    run_until_held(1);
    script.base.ready = false;
    coord_stop(coord, 0, set_closed, NULL);
    run_until_closed();
    coord_halt(coord);
    answer(STORE_OP_GET, CHXA_E_STORE_UNAVAILABLE);
    ck_assert_int_eq(asked.answers, 0);
    ck_assert_uint_eq(script.n_held, 0);
}

static void count(void *arg)
{
    ++*(unsigned *)arg;
}

#define VERSION(text) "HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n" text "\n"
#define NO_ROW        "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"

/* Neither silence nor an empty answer is another version; that one ends the process. */
START_TEST(clickhouse_is_upgraded)
{
    static const struct fake_step steps[] = {{VERSION("26.1.9"), KEEP, 0, false},
                                             {"", RESET, 0, false},
                                             {NO_ROW, KEEP, 0, false},
                                             {VERSION("26.2.1"), KEEP, 0, false}};
    static struct fake fake = {.steps = steps, .n_steps = 4};
    fake_start(&fake, &loop);
    char *url = mem_printf("http://127.0.0.1:%d", fake.port);
    struct ch_client_config ch = {
        .url = url, .connections_max = 1, .queue_max = 1, .answer_bytes_max = 65536};
    struct error error = {0};
    ck_assert_int_eq(ch_client_new(&loop, &ch, &coord->client, &error), 0);
    unsigned outdated = 0;
    coord_on_ready(coord, NULL, count, &outdated);
    coord->caps.version = mem_strdup("26.1.9");
    coord->node->seen_ms = clock_monotonic_ms();
    config.clickhouse_down_ms = 1000;
    while (fake.n_requests < 4) {
        ck_assert_uint_eq(outdated, 0);
        loop_turn(&loop);
    }
    while (outdated == 0)
        loop_turn(&loop);
    free(url);
}

int main(void)
{
    suite_case(20, setup, teardown, {forgotten_twice, 2}, {unreadable, 1},
               {not_waited_for_but_done, 1}, {not_answered_before_it_is_heard, 1},
               {times_do_not_go_back, 1}, {batched_elsewhere, 1},
               {not_refreshed_beside_an_operation, 1}, {nothing_begins_while_refreshed, 1},
               {refreshed_without_an_answer_or_a_record, 1}, {meta_at_prepare, 1},
               {behind_a_begin_that_failed, 1}, {behind_a_begin_that_was_too_many, 1}, {idle, 1},
               {store_away, 1}, {total, 1}, {asked_for, 1}, {asked_for_more, 1}, {begun_again, 1},
               {wall_clock_is_set, 1}, {prepared_has_no_timer, 1});
    suite_case(20, setup_impatient, teardown, {begun_for_nobody, 2}, {not_in_line_for_others, 1},
               {in_line_once, 1}, {in_line_without_the_store, 1}, {rolled_back_before_a_prepare, 1},
               {rolled_back_as_promised, 1}, {rolled_back_too_late, 2},
               {rolled_back_before_a_commit, 1}, {decided_after_all, 1},
               {rolled_back_after_two_tries, 2}, {insists, 1}, {written_before, 1},
               {much_discarded, 1});
    suite_case(0, setup, NULL, {halted, 1}, {clickhouse_is_upgraded, 1});
    return suite_run();
}
