/* SPDX-License-Identifier: Apache-2.0
 *
 * Retention, on a real SQLite store: only finished and old records go, of this node and of those
 * that do not run, over several pages; the store says where the history begins; the wall clock may be set; the store may be
 * closed in the middle.
 */
#include "contract/store/store_lab.h"

#include "lib/loop.h"
#include "lib/suite.h"
#include "op/node/node.h"
#include "op/node/node_state.h"
#include "op/txn/txn.h"

#define RETENTION_MS 20000u
#define AGE_MS       (10 * RETENTION_MS)

static struct lab lab;
static struct lab_node *node;
static const struct config config = {
    .node = "n1", .retention_ms = RETENTION_MS, .store_bytes_budget = UINT64_MAX};
static struct coord_node state;
static struct coord coord = {.config = &config, .node = &state};

static void setup(void)
{
    lab_open(&lab, LAB_SQLITE, NULL);
    lab.config.fsync = false;
    node = lab_node(&lab, "n1");
    coord.loop = &lab.loop;
    coord.store = node->store;
    clock_shift(0, AGE_MS); /* nodes have run on it for so long */
}

static void teardown(void)
{
    clock_shift(0, 0);
    char file[300];
    static const char *const endings[] = {"", "-wal", "-shm", ".n1.lock", ".n2.lock"};
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        snprintf(file, sizeof file, "%s%s", lab.uri + strlen("sqlite:"), endings[i]);
        unlink(file);
    }
    if (!coord.halted) /* it has left a timer */
        lab_close(&lab);
}

static void run_to_the_end(void)
{
    while (state.retention)
        loop_turn(&lab.loop);
}

static void retention(void)
{
    state.retention_due_ms = 0;
    retention_start(&coord);
    run_to_the_end();
}

static void put(const char *xid, const char *owner, enum chxa_state state, int64_t age_ms)
{
    OWN_RECORD record = lab_record(xid, owner);
    record.state = state;
    record.created_ms = 1000;
    record.changed_ms = clock_wall_ms() - age_ms;
    record.finished_age_ms = store_age_ms(node->store) - (uint64_t)age_ms;
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
}

static bool is_there(const char *xid)
{
    struct lab_answer answer = lab_get(&lab, node, xid);
    bool there = answer.code == 0;
    ck_assert(there || answer.code == CHXA_E_TXN_NOT_FOUND);
    lab_answer_clear(&answer);
    return there;
}

static int64_t history(void)
{
    struct lab_answer answer = {0};
    store_history_get(node->store, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    return answer.version;
}

START_TEST(only_old_finished_records)
{
    struct lab_node *other = lab_node(&lab, "n2");
    put("old-committed", "n1", CHXA_COMMITTED, RETENTION_MS + 1000);
    put("old-aborted", "n1", CHXA_ABORTED, RETENTION_MS + 1000);
    put("new-committed", "n1", CHXA_COMMITTED, 0);
    put("old-prepared", "n1", CHXA_PREPARED, RETENTION_MS + 1000);
    put("old-initialized", "n1", CHXA_INITIALIZED, RETENTION_MS + 1000);
    put("old-committing", "n1", CHXA_COMMITTING, RETENTION_MS + 1000);
    put("old-of-another", "n2", CHXA_COMMITTED, RETENTION_MS + 1000);
    retention();
    ck_assert(!is_there("old-committed"));
    ck_assert(!is_there("old-aborted"));
    ck_assert(is_there("new-committed"));
    ck_assert(is_there("old-prepared"));
    ck_assert(is_there("old-initialized"));
    ck_assert(is_there("old-committing"));
    ck_assert(is_there("old-of-another"));
    lab_stop(&lab, other);
    int64_t starts_ms = history(), now_ms = clock_wall_ms();
    ck_assert_int_lt(starts_ms, now_ms - RETENTION_MS - 999);
    ck_assert_int_gt(starts_ms, now_ms - RETENTION_MS - 20000);
}

/* Of a node that does not run, except where it has something to set aside when it comes back. */
START_TEST(old_records_of_a_lost_node)
{
    put("lost-committed", "n2", CHXA_COMMITTED, RETENTION_MS + 1000);
    put("lost-aborted", "n2", CHXA_ABORTED, RETENTION_MS + 1000);
    put("lost-new", "n2", CHXA_COMMITTED, 0);
    put("lost-prepared", "n2", CHXA_PREPARED, RETENTION_MS + 1000);
    struct chxa_record record = lab_record("lost-abandoned", "n2");
    record.state = CHXA_ABORTED;
    record.abandoned_by = mem_strdup("n1");
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    mem_replace(&record.xid, "lost-discarded");
    mem_replace(&record.abandoned_by, NULL);
    record.state = CHXA_COMMITTED;
    record.heuristic = CHXA_HEURISTIC_MIXED;
    record.discarded = mem_array(1, sizeof *record.discarded);
    record.discarded[0] = (struct chxa_range){1000000000000000, 1000000000000000};
    record.n_discarded = 1;
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    chxa_record_clear(&record);
    retention();
    ck_assert(!is_there("lost-committed"));
    ck_assert(!is_there("lost-aborted"));
    ck_assert(is_there("lost-new"));
    ck_assert(is_there("lost-prepared"));
    ck_assert(is_there("lost-abandoned"));
    ck_assert(is_there("lost-discarded"));
}

/* Where the history begins is the youngest record that went, and stays when nothing goes. */
START_TEST(history_is_of_the_records)
{
    put("a", "n1", CHXA_COMMITTED, 3 * RETENTION_MS);
    int64_t middle_ms = clock_wall_ms() - 2 * RETENTION_MS;
    put("b", "n1", CHXA_COMMITTED, 2 * RETENTION_MS);
    put("c", "n1", CHXA_COMMITTED, 0);
    retention();
    ck_assert(!is_there("a"));
    int64_t starts_ms = history();
    ck_assert_int_gt(starts_ms, middle_ms);
    ck_assert_int_lt(starts_ms, middle_ms + 20000);
    retention();
    ck_assert_int_eq(history(), starts_ms);
}

/* The wall clock is set by a year, either way: what is young stays. Time passes: it goes. */
START_TEST(the_wall_clock_is_set)
{
    retention();
    put("young", "n1", CHXA_COMMITTED, 1000);
    static const int64_t years[] = {365LL * 24 * 3600 * 1000, -365LL * 24 * 3600 * 1000};
    for (size_t i = 0; i < 2; i++) {
        clock_shift(years[i], AGE_MS);
        retention();
        ck_assert(is_there("young"));
    }
    clock_shift(years[1], AGE_MS + RETENTION_MS + 1000);
    retention();
    ck_assert(!is_there("young"));
}

/* Finished ones of all ages between others, 250 in all: three pages. */
START_TEST(several_pages)
{
    char xid[32];
    for (int i = 0; i < 250; i++) {
        snprintf(xid, sizeof xid, "x%03d", i);
        put(xid, "n1", i % 5 ? CHXA_COMMITTED : CHXA_PREPARED, i % 2 ? RETENTION_MS + 1000 : 0);
    }
    retention();
    for (int i = 0; i < 250; i++) {
        snprintf(xid, sizeof xid, "x%03d", i);
        ck_assert_msg(is_there(xid) == !(i % 5 && i % 2), "%s", xid);
    }
}

static void sink_done(void *arg, const struct store_result *result)
{
    struct store_sink *sink = arg;
    ck_assert_int_eq(result->code, 0);
    *sink = *result->sink;
    *result->sink = (struct store_sink){0};
}

static struct store_sink sink_read(const char *name)
{
    struct store_sink sink = {.epoch = UINT64_MAX};
    store_sink_get(node->store, name, sink_done, &sink);
    while (sink.epoch == UINT64_MAX)
        loop_turn(&lab.loop);
    return sink;
}

static void sink_forget(const char *name)
{
    struct store_sink sink = sink_read(name);
    store_sink_forget(node->store, name, &sink, sink_done, &sink);
    while (sink.forgotten_age_ms == 0)
        loop_turn(&lab.loop);
}

/* A forgotten sink keeps its epoch for the retention, or an hour if that is longer; one that is used, for ever. */
START_TEST(forgotten_sinks_go_at_last)
{
    static const char *const names[] = {"used", "again", "gone"};
    struct store_sink sink = {0};
    for (size_t i = 0; i < 3; i++) {
        store_sink_raise(node->store, names[i], NULL, 5, sink_done, &sink);
        ck_assert_uint_eq(sink_read(names[i]).epoch, 5);
        if (i)
            sink_forget(names[i]);
    }
    store_sink_raise(node->store, "again", NULL, 6, sink_done, &sink);
    retention();
    ck_assert_uint_eq(sink_read("gone").epoch, 5);
    clock_shift(0, AGE_MS + STORE_SINK_KEPT_MS - 60000);
    retention();
    ck_assert_uint_eq(sink_read("gone").epoch, 5);
    clock_shift(0, AGE_MS + STORE_SINK_KEPT_MS + 1000);
    retention();
    ck_assert_uint_eq(sink_read("gone").epoch, 0);
    ck_assert_uint_eq(sink_read("used").epoch, 5);
    ck_assert_uint_eq(sink_read("again").epoch, 6);
}

/* Every twentieth of the retention. */
START_TEST(comes_back)
{
    retention();
    put("later", "n1", CHXA_ABORTED, RETENTION_MS + 1000);
    clock_shift(0, AGE_MS + RETENTION_MS / 20 - 500);
    retention_start(&coord);
    ck_assert_ptr_null(state.retention);
    clock_shift(0, AGE_MS + RETENTION_MS / 20);
    retention_start(&coord);
    run_to_the_end();
    ck_assert(!is_there("later"));
}

/* After so many turns the process ends: the store is closed, and not asked afterwards (ASan). */
START_TEST(halted_in_the_middle)
{
    char xid[32];
    for (int i = 0; i < 50; i++) {
        snprintf(xid, sizeof xid, "x%03d", i);
        put(xid, "n1", CHXA_COMMITTED, RETENTION_MS + 1000);
    }
    retention_start(&coord);
    for (int i = 0; i < _i && state.retention; i++)
        loop_turn(&lab.loop);
    coord.halted = true;
    lab_stop(&lab, node);
    loop_run_ms(&lab.loop, 50);
}

int main(void)
{
    return suite_main(60, setup, teardown, {only_old_finished_records, 1},
                      {old_records_of_a_lost_node, 1}, {history_is_of_the_records, 1},
                      {the_wall_clock_is_set, 1}, {several_pages, 1},
                      {forgotten_sinks_go_at_last, 1}, {comes_back, 1}, {halted_in_the_middle, 8});
}
