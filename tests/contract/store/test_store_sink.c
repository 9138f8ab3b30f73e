/* SPDX-License-Identifier: Apache-2.0
 *
 * Sinks, the same tests for SQLite and for ZooKeeper: who is fenced on which change, what the last
 * committed checkpoint is, two nodes that write to one entry, many changes at once, what it costs.
 */
#include "contract/store/proxy_lab.h"

#define SINK "job:7"

struct sink_answer {
    bool done;
    int code;
    struct store_sink sink;
};

static void sink_answered(void *arg, const struct store_result *result)
{
    struct sink_answer *answer = arg;
    ck_assert(!answer->done);
    answer->done = true;
    answer->code = result->code;
    ck_assert((result->code == 0) == (result->sink != NULL));
    if (result->sink) {
        answer->sink = *result->sink;
        *result->sink = (struct store_sink){0};
    }
}

static struct sink_answer sink_get(struct lab *lab, struct lab_node *node, const char *name)
{
    struct sink_answer answer = {0};
    store_sink_get(node->store, name, sink_answered, &answer);
    ck_assert(!answer.done);
    lab_wait(lab, &answer.done);
    return answer;
}

static int sink_raise_as(struct lab *lab, struct lab_node *node, const char *name, const char *user,
                         uint64_t epoch)
{
    struct sink_answer answer = {0};
    store_sink_raise(node->store, name, user, epoch, sink_answered, &answer);
    lab_wait(lab, &answer.done);
    if (answer.code == 0)
        ck_assert_uint_eq(answer.sink.epoch, epoch);
    store_sink_clear(&answer.sink);
    return answer.code;
}

static int sink_raise(struct lab *lab, struct lab_node *node, const char *name, uint64_t epoch)
{
    return sink_raise_as(lab, node, name, NULL, epoch);
}

static void is_at(struct lab *lab, struct lab_node *node, uint64_t epoch, const char *xid)
{
    struct sink_answer answer = sink_get(lab, node, SINK);
    ck_assert_int_eq(answer.code, 0);
    ck_assert_uint_eq(answer.sink.epoch, epoch);
    if (xid)
        ck_assert_str_eq(answer.sink.checkpoint.xid, xid);
    else
        ck_assert_ptr_null(answer.sink.checkpoint.xid);
    store_sink_clear(&answer.sink);
}

static struct chxa_record sink_record(const char *xid, const char *owner, uint64_t epoch)
{
    struct chxa_record record = lab_record(xid, owner);
    record.sink = mem_strdup(SINK);
    record.sink_epoch = epoch;
    return record;
}

static int cas_fenced(struct lab *lab, struct lab_node *node, struct chxa_record *record,
                      enum chxa_state state)
{
    static unsigned count;
    char *op_id = mem_printf("fenced-%u", count++);
    lab_record_set(record, state, op_id);
    free(op_id);
    return lab_cas_with(lab, node, record, NULL, 0, true);
}

static int cas(struct lab *lab, struct lab_node *node, struct chxa_record *record,
               enum chxa_state state)
{
    static unsigned count;
    char *op_id = mem_printf("plain-%u", count++);
    lab_record_set(record, state, op_id);
    free(op_id);
    return lab_cas(lab, node, record);
}

/* Begins, and takes it to Committed. */
static void commit_one(struct lab *lab, struct lab_node *node, const char *xid, uint64_t epoch,
                       int64_t created_ms)
{
    OWN_RECORD record = sink_record(xid, node == &lab->nodes[0] ? "n1" : "n2", epoch);
    record.created_ms = created_ms;
    record.changed_ms = created_ms + 5;
    record.meta = mem_printf("{\"offset\":\"%s\"}", xid);
    ck_assert_int_eq(lab_create(lab, node, &record), 0);
    ck_assert_int_eq(cas(lab, node, &record, CHXA_PREPARED), 0);
    ck_assert_int_eq(cas(lab, node, &record, CHXA_COMMITTING), 0);
    ck_assert_int_eq(cas(lab, node, &record, CHXA_COMMITTED), 0);
}

/* ---- fencing ---- */

START_TEST(an_unused_sink_is_empty)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    is_at(&lab, node, 0, NULL);
    static const char *const names[] = {"", ".", "..", "a/b", "a b"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct sink_answer answer = sink_get(&lab, node, names[i]);
        ck_assert_int_eq(answer.code, CHXA_E_INVALID_REQUEST);
        ck_assert_int_eq(sink_raise(&lab, node, names[i], 1), CHXA_E_INVALID_REQUEST);
    }
    ck_assert_int_eq(sink_raise(&lab, node, SINK, (uint64_t)INT64_MAX + 1), CHXA_E_INVALID_REQUEST);
    ck_assert_int_eq(sink_raise(&lab, node, SINK, INT64_MAX), 0);
    is_at(&lab, node, INT64_MAX, NULL);
}

START_TEST(a_newer_epoch_fences_the_older)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    OWN_RECORD open = sink_record("open", "n1", 5), prepared = sink_record("prep", "n1", 5);
    OWN_RECORD late = sink_record("late", "n1", 5), next = sink_record("next", "n1", 6);
    ck_assert_int_eq(lab_create(&lab, node, &open), 0);
    ck_assert_int_eq(cas_fenced(&lab, node, &open, CHXA_INITIALIZED), 0);
    ck_assert_int_eq(lab_create(&lab, node, &prepared), 0);
    ck_assert_int_eq(cas_fenced(&lab, node, &prepared, CHXA_PREPARED), 0);
    is_at(&lab, node, 5, NULL);

    ck_assert_int_eq(lab_create(&lab, node, &next), 0); /* raises it */
    is_at(&lab, node, 6, NULL);
    ck_assert_int_eq(lab_create(&lab, node, &late), CHXA_E_FENCED);
    ck_assert_int_eq(cas_fenced(&lab, node, &open, CHXA_INITIALIZED), CHXA_E_FENCED);
    ck_assert_int_eq(cas_fenced(&lab, node, &open, CHXA_PREPARED), CHXA_E_FENCED);
    struct chxa_write large = lab_write(1, 9000);
    ck_assert_int_eq(lab_cas_with(&lab, node, &open, &large, 1, true), CHXA_E_FENCED);
    chxa_write_clear(&large);
    open.has_writes = false;
    ck_assert_int_eq(cas_fenced(&lab, node, &open, CHXA_COMMITTING), CHXA_E_FENCED);
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 5), CHXA_E_FENCED);
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 6), 0);
    /* Nothing of it is there. */
    struct lab_answer answer = lab_get(&lab, node, "late");
    ck_assert_int_eq(answer.code, CHXA_E_TXN_NOT_FOUND);
    answer = lab_get(&lab, node, "open");
    ck_assert_int_eq(answer.record.state, CHXA_INITIALIZED);
    ck_assert_int_eq(answer.version, open.version);
    lab_answer_clear(&answer);
    /* What needs no fence goes on: roll back the one, commit the other. Its writes are over the pieces
     * that the refused ones left. */
    struct chxa_write shorter = lab_write(2, 3000);
    lab_record_set(&open, CHXA_ABORTING, "op-shorter");
    ck_assert_int_eq(lab_cas_with(&lab, node, &open, &shorter, 1, false), 0);
    answer = lab_get(&lab, node, "open");
    lab_same_write(&answer.record.writes[0], &shorter);
    lab_answer_clear(&answer);
    chxa_write_clear(&shorter);
    ck_assert_int_eq(lab_remove(&lab, node, "open", open.version), 0);
    ck_assert_int_eq(cas(&lab, node, &prepared, CHXA_COMMITTING), 0);
    ck_assert_int_eq(cas(&lab, node, &prepared, CHXA_COMMITTED), 0);
    is_at(&lab, node, 6, "prep");
    ck_assert_int_eq(cas_fenced(&lab, node, &next, CHXA_INITIALIZED), 0);
    /* Another sink is another sink. */
    mem_replace(&late.sink, "job:8");
    ck_assert_int_eq(lab_create(&lab, node, &late), 0);
}

/* A record of a time without entries, or whose entry was lost: the first fenced change makes it. */
static int create_as(struct lab *lab, struct lab_node *node, const char *xid, const char *user,
                     uint64_t epoch)
{
    struct chxa_record record = sink_record(xid, "n1", epoch);
    record.user = mem_strdup(user);
    int code = lab_create(lab, node, &record);
    chxa_record_clear(&record);
    return code;
}

START_TEST(a_sink_is_its_users)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    ck_assert_int_eq(create_as(&lab, node, "a1", "alice", 1), 0);
    ck_assert_int_eq(create_as(&lab, node, "b1", "bob", 9), CHXA_E_ACCESS_DENIED);
    ck_assert_int_eq(sink_raise_as(&lab, node, SINK, "bob", 9), CHXA_E_ACCESS_DENIED);
    is_at(&lab, node, 1, NULL);
    ck_assert_int_eq(sink_raise_as(&lab, node, SINK, "alice", 2), 0);

    /* Without a user: an operator. Only a new epoch leaves the sink to whoever comes next. */
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 2), 0);
    ck_assert_int_eq(create_as(&lab, node, "b2", "bob", 3), CHXA_E_ACCESS_DENIED);
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 3), 0);
    ck_assert_int_eq(create_as(&lab, node, "b3", "bob", 4), 0);
    ck_assert_int_eq(create_as(&lab, node, "a3", "alice", 5), CHXA_E_ACCESS_DENIED);

    /* Released through another node, as soon as that has answered. */
    ck_assert_int_eq(sink_raise(&lab, lab_node(&lab, "n2"), SINK, 5), 0);
    ck_assert_int_eq(create_as(&lab, node, "a4", "alice", 5), 0);
}

START_TEST(a_missing_entry_is_made)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    OWN_RECORD record = lab_record("x", "n1");
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    record.sink = mem_strdup(SINK);
    record.sink_epoch = 4;
    ck_assert_int_eq(cas_fenced(&lab, node, &record, CHXA_PREPARED), 0);
    is_at(&lab, node, 4, NULL);
}

/* A change that fails for another reason leaves the sink as it was. */
START_TEST(a_failed_change_raises_nothing)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    OWN_RECORD record = sink_record("x", "n1", 1), again = sink_record("x", "n1", 9);
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    ck_assert_int_eq(lab_create(&lab, node, &again), CHXA_E_STORE_CONFLICT);
    is_at(&lab, node, 1, NULL);
    again.version = 77;
    ck_assert_int_eq(cas_fenced(&lab, node, &again, CHXA_PREPARED), CHXA_E_STORE_CONFLICT);
    again.state = CHXA_COMMITTED;
    ck_assert_int_eq(lab_cas(&lab, node, &again), CHXA_E_STORE_CONFLICT);
    is_at(&lab, node, 1, NULL);
    ck_assert_int_eq(cas_fenced(&lab, node, &record, CHXA_INITIALIZED), 0);
}

/* ---- the last committed checkpoint ---- */

START_TEST(the_checkpoint_never_goes_back)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    commit_one(&lab, node, "a", 1, 1000);
    struct sink_answer answer = sink_get(&lab, node, SINK);
    ck_assert_str_eq(answer.sink.checkpoint.xid, "a");
    ck_assert_str_eq(answer.sink.checkpoint.meta, "{\"offset\":\"a\"}");
    ck_assert_uint_eq(answer.sink.checkpoint.epoch, 1);
    ck_assert_int_eq(answer.sink.checkpoint.created_ms, 1000);
    ck_assert_int_eq(answer.sink.checkpoint.committed_ms, 1005);
    store_sink_clear(&answer.sink);

    /* Whatever the clock said: it is set back, by a little and by years. */
    commit_one(&lab, node, "set-back", 1, 700);
    is_at(&lab, node, 1, "set-back");
    commit_one(&lab, node, "the-same", 1, 700);
    is_at(&lab, node, 1, "the-same");
    OWN_RECORD older = sink_record("older", "n1", 1), newer = sink_record("newer", "n1", 1);
    older.created_ms = 3000;
    newer.created_ms = 2;
    ck_assert_int_eq(lab_create(&lab, node, &older), 0);
    ck_assert_int_eq(lab_create(&lab, node, &newer), 0);
    ck_assert_int_eq(cas(&lab, node, &older, CHXA_PREPARED), 0);
    ck_assert_int_eq(cas(&lab, node, &newer, CHXA_COMMITTED), 0);
    is_at(&lab, node, 1, "newer");
    ck_assert_int_eq(cas(&lab, node, &older, CHXA_COMMITTED), 0);
    is_at(&lab, node, 1, "newer");
    commit_one(&lab, lab_node(&lab, "n2"), "moved", 1, 1); /* to another node */
    is_at(&lab, node, 1, "moved");
    commit_one(&lab, node, "new-epoch", 2, 500);
    is_at(&lab, node, 2, "new-epoch");
    /* It stays when the record goes, and aborted ones do not count. */
    ck_assert_int_eq(lab_remove(&lab, node, "new-epoch", 3), 0);
    OWN_RECORD aborted = sink_record("aborted", "n1", 2);
    aborted.created_ms = 9000;
    ck_assert_int_eq(lab_create(&lab, node, &aborted), 0);
    ck_assert_int_eq(cas(&lab, node, &aborted, CHXA_ABORTED), 0);
    is_at(&lab, node, 2, "new-epoch");
}

START_TEST(a_large_meta_is_whole)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1"), *other = lab_node(&lab, "n2");
    OWN_RECORD record = sink_record("x", "n1", 1);
    size_t bytes = (256u << 10) - 2; /* all of them need escaping inside JSON */
    record.meta = mem_alloc(bytes + 3);
    memset(record.meta, '\\', bytes + 2);
    record.meta[0] = record.meta[bytes + 1] = '"';
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    ck_assert_int_eq(cas(&lab, node, &record, CHXA_COMMITTED), 0);
    struct sink_answer answer = sink_get(&lab, other, SINK);
    ck_assert_int_eq(answer.code, 0);
    ck_assert_str_eq(answer.sink.checkpoint.meta, record.meta);
    store_sink_clear(&answer.sink);
}

/* ---- two nodes, many at once ---- */

START_TEST(another_node_moves_the_entry)
{
    LAB(_i);
    struct lab_node *one = lab_node(&lab, "n1"), *two = lab_node(&lab, "n2");
    OWN_RECORD record = sink_record("x", "n1", 1);
    ck_assert_int_eq(lab_create(&lab, one, &record), 0);
    /* What node 1 remembers is stale each time, and only the last is a fence. */
    commit_one(&lab, two, "a", 1, 1000);
    ck_assert_int_eq(cas_fenced(&lab, one, &record, CHXA_INITIALIZED), 0);
    commit_one(&lab, two, "b", 1, 2000);
    struct chxa_write large = lab_write(1, 9000);
    lab_record_set(&record, CHXA_PREPARED, "op-large");
    ck_assert_int_eq(lab_cas_with(&lab, one, &record, &large, 1, true), 0);
    chxa_write_clear(&large);
    commit_one(&lab, two, "c", 1, 3000);
    commit_one(&lab, one, "d", 1, 4000);
    is_at(&lab, two, 1, "d");
    ck_assert_int_eq(sink_raise(&lab, two, SINK, 2), 0);
    ck_assert_int_eq(cas_fenced(&lab, one, &record, CHXA_PREPARED), CHXA_E_FENCED);
    ck_assert_int_eq(sink_raise(&lab, one, SINK, 1), CHXA_E_FENCED);
    is_at(&lab, one, 2, "d");
}

struct crowd {
    unsigned n_done, n_ok, n_fenced, n_other;
};

static void crowd_done(void *arg, const struct store_result *result)
{
    struct crowd *crowd = arg;
    crowd->n_done++;
    crowd->n_ok += result->code == 0;
    crowd->n_fenced += result->code == CHXA_E_FENCED;
    crowd->n_other += result->code != 0 && result->code != CHXA_E_FENCED;
}

/* Commits, begins and writes of one sink, from two nodes, all in flight together. */
START_TEST(a_crowd_gets_through)
{
    enum { N = 100 };
    LAB(_i);
    struct lab_node *nodes[2] = {lab_node(&lab, "n1"), lab_node(&lab, "n2")};
    struct crowd crowd = {0};
    struct chxa_record records[N];
    for (unsigned i = 0; i < N; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "x%02u", i);
        records[i] = sink_record(xid, i % 2 ? "n2" : "n1", 1);
        records[i].created_ms = 1000 + i;
        store_create(nodes[i % 2]->store, &records[i], crowd_done, &crowd);
    }
    lab_wait_count(&lab, &crowd.n_done, N);
    ck_assert_uint_eq(crowd.n_ok, N);
    crowd = (struct crowd){0};
    uint64_t sum = 0;
    unsigned last = 0; /* of those that will be committed */
    for (unsigned i = 0; i < N; i++) {
        struct lab_answer answer = lab_get(&lab, nodes[0], records[i].xid);
        records[i].sink_number = answer.record.sink_number;
        lab_answer_clear(&answer);
        sum += records[i].sink_number;
        if (i % 4 < 2 && records[i].sink_number > records[last].sink_number)
            last = i;
    }
    ck_assert_uint_eq(sum, N * (N + 1) / 2); /* 1, 2, … in some order */
    for (unsigned i = 0; i < N; i++) {
        bool commits = i % 4 < 2;
        lab_record_set(&records[i], commits ? CHXA_COMMITTED : CHXA_PREPARED, "op");
        store_cas(nodes[i % 2]->store, &records[i], NULL, !commits, crowd_done, &crowd);
    }
    lab_wait_count(&lab, &crowd.n_done, N);
    ck_assert_uint_eq(crowd.n_ok, N);
    is_at(&lab, nodes[0], 1, records[last].xid);
    for (unsigned i = 0; i < N; i++)
        chxa_record_clear(&records[i]);
}

/* However begins of two epochs interleave: once the newer is in, the older is out. */
START_TEST(a_race_of_epochs_has_one_winner)
{
    LAB(_i);
    struct lab_node *nodes[2] = {lab_node(&lab, "n1"), lab_node(&lab, "n2")};
    for (unsigned round = 1; round <= 20; round++) {
        OWN_RECORD old = lab_record("old", "n1");
        mem_replace(&old.sink, SINK);
        old.sink_epoch = 2 * round;
        char *xid = mem_printf("old-%u", round);
        mem_replace(&old.xid, xid);
        ck_assert_int_eq(lab_create(&lab, nodes[0], &old), 0);
        struct crowd crowd = {0};
        lab_record_set(&old, CHXA_PREPARED, "op");
        store_cas(nodes[0]->store, &old, NULL, true, crowd_done, &crowd);
        struct sink_answer raised = {0};
        store_sink_raise(nodes[1]->store, SINK, NULL, 2 * round + 1, sink_answered, &raised);
        lab_wait(&lab, &raised.done);
        lab_wait_count(&lab, &crowd.n_done, 1);
        ck_assert_int_eq(raised.code, 0);
        ck_assert_uint_eq(crowd.n_ok + crowd.n_fenced, 1);
        store_sink_clear(&raised.sink);
        if (crowd.n_ok)
            old.version++;
        ck_assert_int_eq(cas_fenced(&lab, nodes[0], &old, CHXA_INITIALIZED), CHXA_E_FENCED);
        free(xid);
    }
}

/* ---- history ---- */

static int64_t history(struct lab *lab, struct lab_node *node)
{
    struct lab_answer answer = {0};
    store_history_get(node->store, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(lab, &answer), 0);
    return answer.version;
}

static int history_raise(struct lab *lab, struct lab_node *node, int64_t starts_ms)
{
    struct lab_answer answer = {0};
    store_history_raise(node->store, starts_ms, lab_answered, &answer);
    return lab_finish(lab, &answer);
}

/* ---- forgetting ---- */

/* As the caller has seen it; *sink is then as it is. */
static int sink_forget(struct lab *lab, struct lab_node *node, struct store_sink *sink)
{
    struct sink_answer answer = {0};
    store_sink_forget(node->store, SINK, sink, sink_answered, &answer);
    lab_wait(lab, &answer.done);
    if (answer.code == 0) {
        store_sink_clear(sink);
        *sink = answer.sink;
    }
    return answer.code;
}

static struct store_sink sink_read(struct lab *lab, struct lab_node *node)
{
    struct sink_answer answer = sink_get(lab, node, SINK);
    ck_assert_int_eq(answer.code, 0);
    return answer.sink;
}

START_TEST(a_forgotten_sink_keeps_its_epoch)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1"), *other = lab_node(&lab, "n2");
    commit_one(&lab, node, "a", 5, 1000);
    struct store_sink sink = sink_read(&lab, other);
    ck_assert_str_eq(sink.checkpoint.xid, "a");
    ck_assert_int_eq(sink_forget(&lab, other, &sink), 0);
    ck_assert_ptr_null(sink.checkpoint.xid);
    ck_assert_uint_gt(sink.forgotten_age_ms, 0);
    store_sink_clear(&sink);
    is_at(&lab, node, 5, NULL);

    OWN_RECORD old = sink_record("old", "n1", 4), next = sink_record("next", "n1", 5);
    ck_assert_int_eq(lab_create(&lab, node, &old), CHXA_E_FENCED);
    sink = sink_read(&lab, node);
    ck_assert_uint_gt(sink.forgotten_age_ms, 0);
    ck_assert_int_eq(lab_create(&lab, node, &next), 0);
    ck_assert_int_eq(sink_forget(&lab, other, &sink), CHXA_E_STORE_CONFLICT);
    store_sink_clear(&sink);
    sink = sink_read(&lab, other); /* it is used again */
    ck_assert_uint_eq(sink.forgotten_age_ms, 0);
    ck_assert_uint_eq(sink.begun, 2);

    ck_assert_int_eq(sink_forget(&lab, node, &sink), 0);
    ck_assert_int_eq(sink_forget(&lab, node, &sink), 0); /* and its entry */
    ck_assert_uint_eq(sink.epoch, 0);
    is_at(&lab, node, 0, NULL);
    /* Whoever remembers the old entry has forgotten it by now. */
    clock_shift(0, STORE_SINK_KEPT_MS);
    ck_assert_int_eq(sink_raise(&lab, other, SINK, 1), 0);
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 2), 0);
    is_at(&lab, other, 2, NULL);
    clock_shift(0, 0);
}

/* Also one that comes back with the number that it had (a restored one). */
START_TEST(a_begin_is_noticed)
{
    LAB(_i);
    struct lab_node *nodes[2] = {lab_node(&lab, "n1"), lab_node(&lab, "n2")};
    commit_one(&lab, nodes[0], "a", 1, 1000);
    commit_one(&lab, nodes[0], "b", 1, 1000);
    struct store_sink sink = sink_read(&lab, nodes[1]);
    OWN_RECORD record = sink_record("restored", "n1", 1);
    record.sink_number = 1;
    ck_assert_int_eq(lab_create(&lab, nodes[0], &record), 0);
    ck_assert_int_eq(sink_forget(&lab, nodes[1], &sink), CHXA_E_STORE_CONFLICT);
    store_sink_clear(&sink);
    for (unsigned round = 0; round < 40; round++) {
        char xid[16];
        snprintf(xid, sizeof xid, "r%u", round);
        mem_replace(&record.xid, xid);
        record.sink_number = 0;
        sink = sink_read(&lab, nodes[1]);
        struct sink_answer forgotten = {0};
        struct crowd crowd = {0};
        if (round % 2)
            store_create(nodes[0]->store, &record, crowd_done, &crowd);
        store_sink_forget(nodes[1]->store, SINK, &sink, sink_answered, &forgotten);
        if (round % 2 == 0)
            store_create(nodes[0]->store, &record, crowd_done, &crowd);
        lab_wait(&lab, &forgotten.done);
        lab_wait_count(&lab, &crowd.n_done, 1);
        ck_assert_uint_eq(crowd.n_ok, 1);
        ck_assert(forgotten.code == 0 || forgotten.code == CHXA_E_STORE_CONFLICT);
        store_sink_clear(&forgotten.sink);
        store_sink_clear(&sink);
        sink = sink_read(&lab, nodes[1]);
        ck_assert_uint_eq(sink.forgotten_age_ms, 0); /* something is open, so it is there */
        store_sink_clear(&sink);
    }
}

/* ---- lists ---- */

struct names {
    bool done;
    int code;
    char text[400], next[64];
};

static void names_listed(void *arg, const struct store_result *result)
{
    struct names *names = arg;
    names->done = true;
    names->code = result->code;
    for (size_t i = 0; i < result->n_sinks; i++)
        snprintf(names->text + strlen(names->text), sizeof names->text - strlen(names->text),
                 "%s=%llu ", result->sinks[i].name,
                 (unsigned long long)result->sinks[i].sink.epoch);
    snprintf(names->next, sizeof names->next, "%s", result->next ? result->next : "");
}

static void lists(struct lab *lab, struct lab_node *node, const char *prefix, const char *after,
                  size_t limit, const char *text, const char *next)
{
    struct names names = {0};
    store_sinks(node->store, prefix, after, limit, names_listed, &names);
    lab_wait(lab, &names.done);
    ck_assert_int_eq(names.code, 0);
    ck_assert_str_eq(names.text, text);
    ck_assert_str_eq(names.next, next);
}

START_TEST(sinks_are_listed)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    lists(&lab, node, NULL, NULL, 10, "", "");
    static const char *const sinks[] = {"job.1", "job.10", "job.2", "job", "jobs", "a", "z"};
    for (size_t i = 0; i < sizeof sinks / sizeof sinks[0]; i++)
        ck_assert_int_eq(sink_raise(&lab, node, sinks[i], i + 1), 0);
    ck_assert_int_eq(history_raise(&lab, node, 7), 0); /* is no sink */
    lists(&lab, node, NULL, NULL, 1000, "a=6 job=4 job.1=1 job.10=2 job.2=3 jobs=5 z=7 ", "");
    lists(&lab, node, "job.", NULL, 1000, "job.1=1 job.10=2 job.2=3 ", "");
    lists(&lab, node, "job.", NULL, 3, "job.1=1 job.10=2 job.2=3 ", "");
    lists(&lab, node, "job.", NULL, 2, "job.1=1 job.10=2 ", "job.10");
    lists(&lab, node, "job.", "job.10", 2, "job.2=3 ", "");
    lists(&lab, node, "job.1", NULL, 9, "job.1=1 job.10=2 ", "");
    lists(&lab, node, "job.3", NULL, 9, "", "");
    lists(&lab, node, "job", "a", 1, "job=4 ", "job");
    lists(&lab, node, NULL, "jobs", 1, "z=7 ", "");
    struct names names = {0};
    store_sinks(node->store, NULL, "no/name", 1, names_listed, &names);
    lab_wait(&lab, &names.done);
    ck_assert_int_eq(names.code, CHXA_E_INVALID_REQUEST);
}

/* ---- settling, lost answers, cost: ZooKeeper ---- */

START_TEST(a_lost_raise_is_repeated)
{
    struct lab lab;
    struct proxy_lab proxy;
    proxy_open(&proxy, lab_zookeeper());
    lab_open(&lab, LAB_ZOOKEEPER, proxy.address);
    struct lab_node *node = lab_node(&lab, "n1");
    ck_assert_int_eq(sink_raise(&lab, node, SINK, 1), 0);
    struct sink_answer answer = {0};
    proxy_do(&proxy, "swallow-on epochs/n1");
    store_settle_sink_raise(node->store, SINK, NULL, 2, clock_monotonic_ms() + 20000, sink_answered,
                            &answer);
    while (!proxy_mode_is(&proxy, "swallow"))
        loop_run_ms(&lab.loop, 10);
    loop_run_ms(&lab.loop, 200);
    ck_assert(!answer.done);
    proxy_do(&proxy, "pass");
    proxy_do(&proxy, "cut");
    lab_wait(&lab, &answer.done);
    ck_assert_int_eq(answer.code, 0);
    ck_assert_uint_eq(answer.sink.epoch, 2);
    store_sink_clear(&answer.sink);
    is_at(&lab, node, 2, NULL);
    /* A begin that was lost with others of its sink waiting behind it. */
    struct crowd crowd = {0};
    struct chxa_record first = sink_record("first", "n1", 3), second = sink_record("2nd", "n1", 3);
    proxy_do(&proxy, "swallow-on epochs/n1");
    uint64_t deadline_ms = clock_monotonic_ms() + 20000;
    store_settle_create(node->store, &first, deadline_ms, crowd_done, &crowd);
    store_settle_create(node->store, &second, deadline_ms, crowd_done, &crowd);
    while (!proxy_mode_is(&proxy, "swallow"))
        loop_run_ms(&lab.loop, 10);
    loop_run_ms(&lab.loop, 200);
    proxy_do(&proxy, "pass");
    proxy_do(&proxy, "cut");
    lab_wait_count(&lab, &crowd.n_done, 2);
    ck_assert_uint_eq(crowd.n_ok, 2);
    is_at(&lab, node, 3, NULL);
    chxa_record_clear(&first);
    chxa_record_clear(&second);
    lab_close(&lab);
    proxy_close(&proxy);
}

START_TEST(a_sink_costs_no_request)
{
    enum { N = 100 };
    LAB(LAB_ZOOKEEPER);
    struct lab_node *node = lab_node(&lab, "n1");
    OWN_RECORD record = sink_record("x", "n1", 1);
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    long before = lab_packets();
    if (before >= 0) { /* else this server does not tell */
        for (unsigned i = 1; i <= N; i++)
            ck_assert_int_eq(cas_fenced(&lab, node, &record, CHXA_INITIALIZED), 0);
        char xid[16];
        for (unsigned i = 0; i < N; i++) {
            snprintf(xid, sizeof xid, "c%u", i);
            commit_one(&lab, node, xid, 1, 1000 + i); /* four changes */
        }
        long used = lab_packets() - before;
        ck_assert_int_ge(used, 5 * N);
        ck_assert_int_le(used, 5 * N + N / 2); /* pings, and who else talks to it */
    }
}

/* Raised by any node, never lowered, seen by all, and there after a restart. */
START_TEST(history_only_grows)
{
    LAB(_i);
    struct lab_node *a = lab_node(&lab, "n1"), *b = lab_node(&lab, "n2");
    ck_assert_int_eq(history(&lab, a), 0);
    ck_assert_int_eq(history_raise(&lab, a, 5000), 0);
    ck_assert_int_eq(history(&lab, b), 5000);
    ck_assert_int_eq(history_raise(&lab, b, 4000), 0);
    ck_assert_int_eq(history(&lab, a), 5000);
    ck_assert_int_eq(history_raise(&lab, b, 1700000000123), 0);
    ck_assert_int_eq(history_raise(&lab, a, 1700000000122), 0);
    ck_assert_int_eq(history(&lab, a), 1700000000123);
    lab_stop(&lab, a);
    lab_stop(&lab, b);
    ck_assert_int_eq(history(&lab, lab_node(&lab, "n1")), 1700000000123);
}

/* The name under which it is kept is no sink's. */
START_TEST(history_is_no_sink)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, "n1");
    ck_assert_int_eq(history_raise(&lab, node, 7), 0);
    ck_assert_int_eq(sink_get(&lab, node, "~history").code, CHXA_E_INVALID_REQUEST);
    ck_assert_int_eq(sink_raise(&lab, node, "~history", 8), CHXA_E_INVALID_REQUEST);
}

int main(void)
{
    signal(SIGPIPE, SIG_IGN);
    const int kinds = lab_kinds();
    return lab_main({an_unused_sink_is_empty, kinds}, {a_newer_epoch_fences_the_older, kinds},
                    {a_sink_is_its_users, kinds}, {a_missing_entry_is_made, kinds},
                    {a_failed_change_raises_nothing, kinds},
                    {the_checkpoint_never_goes_back, kinds}, {a_large_meta_is_whole, kinds},
                    {another_node_moves_the_entry, kinds}, {a_crowd_gets_through, kinds},
                    {a_race_of_epochs_has_one_winner, kinds}, {history_only_grows, kinds},
                    {history_is_no_sink, kinds}, {a_forgotten_sink_keeps_its_epoch, kinds},
                    {a_begin_is_noticed, kinds}, {sinks_are_listed, kinds},
                    {a_lost_raise_is_repeated, kinds == 2}, {a_sink_costs_no_request, kinds == 2});
}
