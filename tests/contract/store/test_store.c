/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's contract (server/store/store.h), the same tests for SQLite and for ZooKeeper:
 * requests, error codes, versions, pages and filters, sizes, hostile text, closing.
 * Locks and fencing are in test_store_lock.c, lost answers in test_store_unknown.c.
 */
#include "contract/store/store_lab.h"

#define NODE "n1"

/* ---- one record ---- */

START_TEST(record_lives)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD record = lab_record("job:1-2_3.x", NODE);
    record.sink = mem_strdup("job");
    record.sink_epoch = 7;
    record.timeout_ms = 60000;
    OWN_ANSWER answer = {0};
    store_create(node->store, &record, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    ck_assert(!answer.has_record);
    record.version = answer.version;

    struct chxa_write writes[] = {lab_write(1, 1), lab_write(2, 3)};
    lab_record_set(&record, CHXA_PREPARED, "op-prepare");
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, writes, 2, false), 0);

    answer = lab_get(&lab, node, record.xid);
    ck_assert_int_eq(answer.code, 0);
    ck_assert_int_eq(answer.version, record.version);
    ck_assert_int_eq(answer.record.version, record.version);
    ck_assert_str_eq(answer.record.xid, record.xid);
    ck_assert_int_eq(answer.record.state, CHXA_PREPARED);
    ck_assert_str_eq(answer.record.owner, NODE);
    ck_assert_str_eq(answer.record.op_id, "op-prepare");
    ck_assert_str_eq(answer.record.sink, "job");
    ck_assert_uint_eq(answer.record.sink_epoch, 7);
    ck_assert_int_eq(answer.record.timeout_ms, 60000);
    ck_assert_uint_eq(answer.record.n_writes, 2);
    lab_same_write(&answer.record.writes[0], &writes[0]);
    lab_same_write(&answer.record.writes[1], &writes[1]);
    lab_answer_clear(&answer);

    lab_record_set(&record, CHXA_COMMITTING, "op-commit");
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    lab_record_set(&record, CHXA_COMMITTED, "op-done");
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    /* A finished one can still be changed (a reason added). */
    record.reason = mem_strdup("by hand");
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    ck_assert_int_eq(lab_remove(&lab, node, record.xid, record.version), 0);
    answer = lab_get(&lab, node, record.xid);
    ck_assert_int_eq(answer.code, CHXA_E_TXN_NOT_FOUND);
    ck_assert(!answer.has_record);
    /* The id is free again, and nothing of the old one shines through. */
    record.has_writes = false;
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    answer = lab_get(&lab, node, record.xid);
    ck_assert_uint_eq(answer.record.n_writes, 0);
    chxa_write_clear(&writes[0]);
    chxa_write_clear(&writes[1]);
}

START_TEST(create_tells_what_exists)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD record = lab_record("x", NODE), other = lab_record("x", NODE);
    OWN_WRITE write = lab_write(1, 2);
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    record.state = CHXA_PREPARED;
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, &write, 1, false), 0);
    other.meta = mem_strdup("{\"a\": 1}");
    OWN_ANSWER answer = {0};
    store_create(node->store, &other, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), CHXA_E_STORE_CONFLICT);
    ck_assert(answer.has_record);
    ck_assert_str_eq(answer.record.op_id, record.op_id);
    ck_assert_ptr_null(answer.record.meta);
    ck_assert_uint_eq(answer.record.n_writes, 1);
    ck_assert_int_eq(answer.version, answer.record.version);
}

static int prepare_claiming(struct lab *lab, struct lab_node *node, struct chxa_record *record,
                            const char *claims)
{
    record->state = CHXA_PREPARED;
    mem_replace(&record->claims, claims);
    return lab_cas(lab, node, record);
}

START_TEST(claims_come_with_their_change)
{
    static const char both[] = "{\"a\": {\"meta\": [2]}, \"b\": {\"meta\": [2]}}",
                      again[] = "{\"b\": {\"meta\": [3], \"replaces\": 0}}";
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD x = lab_record("x", NODE), y = lab_record("y", NODE);
    ck_assert_int_eq(lab_create(&lab, node, &x), 0);
    ck_assert_int_eq(lab_create(&lab, node, &y), 0);
    ck_assert_int_eq(prepare_claiming(&lab, node, &x, again), CHXA_E_WRITE_ID_REUSED);
    ck_assert_int_eq(prepare_claiming(&lab, node, &x, "{\"b\": {\"meta\": [1]}}"), 0);
    ck_assert_int_eq(prepare_claiming(&lab, node, &y, both), CHXA_E_WRITE_ID_REUSED);
    ck_assert_int_eq(lab_get(&lab, node, "a").code, CHXA_E_TXN_NOT_FOUND);
    /* The refusal has left y's version as it was. */
    ck_assert_int_eq(prepare_claiming(&lab, node, &y, again), 0);
    ck_assert_int_eq(prepare_claiming(&lab, node, &x, again), CHXA_E_WRITE_ID_REUSED);
    /* A second try of a change that was made meets its own record first. */
    y.version--;
    ck_assert_int_eq(prepare_claiming(&lab, node, &y, again), CHXA_E_STORE_CONFLICT);

    const struct store_filter expired = {.finished_before_age_ms = INT64_MAX, .limit = 10};
    OWN_ANSWER list = lab_list(&lab, node, &expired);
    ck_assert_uint_ge(list.n_records, 1);
    ck_assert_str_eq(list.records[0].meta, "[3]");
    ck_assert_int_eq(lab_remove(&lab, node, "b", list.records[0].version), 0);
}

START_TEST(many_claims_are_all_made)
{
    enum { N = 5000 }; /* more than one request of ZooKeeper takes */
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD x = lab_record("x", NODE), y = lab_record("y", NODE);
    ck_assert_int_eq(lab_create(&lab, node, &x), 0);
    ck_assert_int_eq(lab_create(&lab, node, &y), 0);
    struct buf claims = {0};
    for (int i = 0; i < N; i++)
        buf_printf(&claims, "%c\"c%d\": {\"meta\": [%d]}", i ? ',' : '{', i, i);
    buf_puts(&claims, "}");
    ck_assert_int_eq(prepare_claiming(&lab, node, &x, buf_str(&claims)), 0);
    ck_assert_int_eq(prepare_claiming(&lab, node, &y, buf_str(&claims)), CHXA_E_WRITE_ID_REUSED);
    OWN_ANSWER refused = lab_get(&lab, node, "y");
    ck_assert_int_eq(refused.record.state, CHXA_INITIALIZED);
    for (int i = N - 1; i >= 0; i -= 99) {
        char xid[16];
        snprintf(xid, sizeof xid, "c%d", i);
        OWN_ANSWER made = lab_get(&lab, node, xid);
        ck_assert_int_eq(made.code, 0);
    }
    buf_clear(&claims);
}

START_TEST(versions_guard_every_change)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD record = lab_record("x", NODE);
    OWN_WRITE write = lab_write(1, 1);
    /* Nothing is there yet. */
    ck_assert_int_eq(lab_cas(&lab, node, &record), CHXA_E_TXN_NOT_FOUND);
    ck_assert_int_eq(lab_remove(&lab, node, "x", 0), CHXA_E_TXN_NOT_FOUND);
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    int64_t first = record.version;
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    static const int64_t strange[] = {
        -1, -2, 99, INT32_MAX, (int64_t)INT32_MAX + 1, INT64_MAX, INT64_MIN, 1ll << 32};
    for (size_t i = 0; i < sizeof strange / sizeof strange[0] + 1; i++) {
        int64_t version = i == 0 ? first : strange[i - 1];
        int64_t current = record.version;
        record.version = version;
        record.state = CHXA_PREPARED;
        ck_assert_int_eq(lab_cas_with(&lab, node, &record, &write, 1, false),
                         CHXA_E_STORE_CONFLICT);
        record.has_writes = false;
        ck_assert_int_eq(lab_cas(&lab, node, &record), CHXA_E_STORE_CONFLICT);
        ck_assert_int_eq(lab_remove(&lab, node, "x", version), CHXA_E_STORE_CONFLICT);
        record.version = current;
    }
    OWN_ANSWER answer = lab_get(&lab, node, "x");
    ck_assert_int_eq(answer.version, record.version);
    ck_assert_int_eq(answer.record.state, CHXA_INITIALIZED);
}

START_TEST(bad_input_is_refused)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    static const char *const xids[] = {"", ".", "..", "a/b", "../x", "a b", "a'b", "\xc3\xa9"};
    for (size_t i = 0; i < sizeof xids / sizeof xids[0]; i++) {
        struct lab_answer answer = lab_get(&lab, node, xids[i]);
        ck_assert_int_eq(answer.code, CHXA_E_INVALID_XID);
        OWN_RECORD record = lab_record(xids[i], NODE);
        ck_assert_int_eq(lab_create(&lab, node, &record), CHXA_E_INVALID_XID);
        ck_assert_int_eq(lab_remove(&lab, node, xids[i], 0), CHXA_E_INVALID_XID);
    }
    OWN_RECORD record = lab_record("x", "a/b");
    ck_assert_int_eq(lab_create(&lab, node, &record), CHXA_E_INVALID_RECORD);
    mem_replace(&record.owner, "..");
    ck_assert_int_eq(lab_create(&lab, node, &record), CHXA_E_INVALID_RECORD);
    mem_replace(&record.owner, NODE);
    record.state = CHXA_UNKNOWN;
    ck_assert_int_eq(lab_create(&lab, node, &record), CHXA_E_INVALID_RECORD);
    record.state = CHXA_INITIALIZED;
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    /* While it is Initialized its writes are not the store's. */
    OWN_WRITE write = lab_write(1, 1);
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, &write, 1, false), CHXA_E_INVALID_RECORD);
    struct store_filter filter = {.owner = "a/b", .limit = 10};
    OWN_ANSWER answer = lab_list(&lab, node, &filter);
    ck_assert_int_eq(answer.code, CHXA_E_INVALID_REQUEST);
}

START_TEST(hostile_text_survives)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    char xid[CHXA_XID_BYTES_MAX + 1];
    memset(xid, 'Z', sizeof xid);
    xid[CHXA_XID_BYTES_MAX] = '\0';
    OWN_RECORD record = lab_record(xid, NODE);
    record.meta =
        mem_strdup("{\"a'\\\"; DROP TABLE txns; --\": \"\xe2\x82\xac \\u0000 \xf0\x9f\x92\xa9\"}");
    record.reason = mem_strdup("it's \"odd\" \\ `\xc3\xa9` % %s \t\n \x01 ?");
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    OWN_WRITE write = lab_write(INT64_MAX, 1);
    mem_replace(&write.target.schema, "'; \xe2\x82\xac\n\"");
    record.state = CHXA_PREPARED;
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, &write, 1, false), 0);
    struct lab_answer answer = lab_get(&lab, node, xid);
    ck_assert_int_eq(answer.code, 0);
    ck_assert_str_eq(answer.record.xid, xid);
    ck_assert_str_eq(answer.record.meta, record.meta);
    ck_assert_str_eq(answer.record.reason, record.reason);
    ck_assert_uint_eq(answer.record.n_writes, 1);
    lab_same_write(&answer.record.writes[0], &write);
    lab_answer_clear(&answer);
    ck_assert_int_eq(lab_remove(&lab, node, xid, record.version), 0);
}

/* ---- sizes ---- */

START_TEST(large_writes_are_whole)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE), *other = lab_node(&lab, "n2");
    OWN_RECORD record = lab_record("big", NODE);
    char *meta = mem_alloc(200001);
    memset(meta, '1', 200000);
    meta[0] = meta[199999] = '"';
    record.meta = meta;
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    struct chxa_write writes[3] = {lab_write(1, 9000), lab_write(2, 1), lab_write(3, 20000)};
    char *text;
    ck_assert_int_eq(chxa_writes_encode(writes, 1, &text), 0);
    ck_assert_uint_gt(strlen(text), 2000000); /* the size this test is about */
    free(text);
    record.state = CHXA_PREPARED;
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, writes, 3, false), 0);
    struct lab_answer answer = lab_get(&lab, other, "big");
    ck_assert_int_eq(answer.code, 0);
    ck_assert_str_eq(answer.record.meta, meta);
    ck_assert_uint_eq(answer.record.n_writes, 3);
    for (int i = 0; i < 3; i++)
        lab_same_write(&answer.record.writes[i], &writes[i]);
    lab_answer_clear(&answer);
    lab_record_set(&record, CHXA_ABORTED, "op");
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    ck_assert_int_eq(lab_remove(&lab, node, "big", record.version), 0);
    answer = lab_get(&lab, other, "big");
    ck_assert_int_eq(answer.code, CHXA_E_TXN_NOT_FOUND);
    for (int i = 0; i < 3; i++)
        chxa_write_clear(&writes[i]);
}

struct many {
    unsigned n_done, n_calls;
    unsigned n_code[2]; /* 0, anything else */
};

static void many_done(void *arg, const struct store_result *result)
{
    struct many *many = arg;
    many->n_done++;
    many->n_code[result->code != 0]++;
}

START_TEST(many_writes_come_back)
{
    enum { N = 1500 };
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD record = lab_record("many", NODE);
    ck_assert_int_eq(lab_create(&lab, node, &record), 0);
    struct chxa_write *writes = mem_array(N, sizeof *writes);
    for (unsigned i = 0; i < N; i++)
        writes[i] = lab_write(i + 1, 1);
    record.state = CHXA_PREPARED;
    ck_assert_int_eq(lab_cas_with(&lab, node, &record, writes, N, false), 0);
    chxa_writes_free(writes, N);
    struct lab_answer answer = lab_get(&lab, node, "many");
    ck_assert_int_eq(answer.code, 0);
    ck_assert_uint_eq(answer.record.n_writes, N);
    for (unsigned i = 0; i < N; i++)
        ck_assert_uint_eq(answer.record.writes[i].seq, i + 1);
    lab_answer_clear(&answer);
    lab_record_set(&record, CHXA_COMMITTED, "op");
    ck_assert_int_eq(lab_cas(&lab, node, &record), 0);
    ck_assert_int_eq(lab_remove(&lab, node, "many", record.version), 0);
    answer = lab_get(&lab, node, "many");
    ck_assert_int_eq(answer.code, CHXA_E_TXN_NOT_FOUND);
}

/* ---- two nodes ---- */

START_TEST(two_nodes_create_one_record)
{
    LAB(_i);
    struct lab_node *nodes[2] = {lab_node(&lab, NODE), lab_node(&lab, "n2")};
    for (int round = 0; round < 20; round++) {
        char xid[16];
        snprintf(xid, sizeof xid, "r%d", round);
        struct lab_answer answers[2] = {0};
        char *op_ids[2];
        for (int k = 0; k < 2; k++) {
            int n = (k + round) % 2;
            OWN_RECORD record = lab_record(xid, n ? "n2" : NODE);
            op_ids[n] = mem_strdup(record.op_id);
            store_create(nodes[n]->store, &record, lab_answered, &answers[n]);
        }
        lab_finish(&lab, &answers[0]);
        lab_wait(&lab, &answers[1].done);
        ck_assert_int_eq((answers[0].code == 0) + (answers[1].code == 0), 1);
        int winner = answers[0].code == 0 ? 0 : 1;
        ck_assert_int_eq(answers[!winner].code, CHXA_E_STORE_CONFLICT);
        ck_assert_str_eq(answers[!winner].record.op_id, op_ids[winner]);
        for (int k = 0; k < 2; k++) {
            lab_answer_clear(&answers[k]);
            free(op_ids[k]);
        }
    }
}

/* Each round both nodes replace the same version: one wins, and the record is the winner's. */
START_TEST(two_nodes_replace_one_version)
{
    LAB(_i);
    struct lab_node *nodes[2] = {lab_node(&lab, NODE), lab_node(&lab, "n2")};
    OWN_RECORD record = lab_record("x", NODE);
    ck_assert_int_eq(lab_create(&lab, nodes[0], &record), 0);
    unsigned wins[2] = {0};
    for (int round = 0; round < 30; round++) {
        struct lab_answer answers[2] = {0};
        for (int k = 0; k < 2; k++) {
            int n = (k + round) % 2;
            lab_record_set(&record, CHXA_INITIALIZED, n ? "op-two" : "op-one");
            store_cas(nodes[n]->store, &record, NULL, false, lab_answered, &answers[n]);
        }
        lab_finish(&lab, &answers[0]);
        lab_wait(&lab, &answers[1].done);
        ck_assert_int_eq((answers[0].code == 0) + (answers[1].code == 0), 1);
        int winner = answers[0].code == 0 ? 0 : 1;
        ck_assert_int_eq(answers[!winner].code, CHXA_E_STORE_CONFLICT);
        wins[winner]++;
        record.version = answers[winner].version;
        OWN_ANSWER now = lab_get(&lab, nodes[!winner], "x");
        ck_assert_int_eq(now.version, record.version);
        ck_assert_str_eq(now.record.op_id, winner ? "op-two" : "op-one");
    }
    ck_assert_uint_eq(wins[0] + wins[1], 30);
}

/* ---- lists ---- */

struct page_count {
    size_t n_records, n_pages;
    char xids[200][32];
};

static struct page_count list_all(struct lab *lab, struct lab_node *node,
                                  struct store_filter filter)
{
    struct page_count count = {0};
    char *after = mem_strdup(filter.after);
    do {
        filter.after = after;
        struct lab_answer answer = lab_list(lab, node, &filter);
        ck_assert_int_eq(answer.code, 0);
        ck_assert_uint_le(answer.n_records, filter.limit);
        for (size_t i = 0; i < answer.n_records; i++) {
            ck_assert_uint_lt(count.n_records, 200);
            ck_assert_uint_eq(answer.records[i].n_writes, 0);
            for (size_t k = 0; k < count.n_records; k++) /* never twice */
                ck_assert_str_ne(count.xids[k], answer.records[i].xid);
            snprintf(count.xids[count.n_records++], 32, "%s", answer.records[i].xid);
        }
        free(after);
        after = mem_strdup(answer.next);
        lab_answer_clear(&answer);
        ck_assert_uint_lt(count.n_pages++, 500);
    } while (after);
    return count;
}

START_TEST(queue_is_bounded)
{
    LAB(_i);
    lab.config.store_queue_max = 10;
    struct lab_node *node = lab_node(&lab, NODE);
    struct many many = {0};
    for (int i = 0; i < 25; i++) {
        char xid[16];
        snprintf(xid, sizeof xid, "x%d", i);
        OWN_RECORD record = lab_record(xid, NODE);
        store_create(node->store, &record, many_done, &many);
    }
    ck_assert_uint_eq(many.n_done, 0);
    lab_wait_count(&lab, &many.n_done, 25);
    ck_assert_uint_eq(many.n_code[0], 10);
    struct store_filter filter = {.limit = 100};
    ck_assert_uint_eq(list_all(&lab, node, filter).n_records,
                      10); /* UNAVAILABLE: nothing was changed */
}

#define LIST_N 60

/* One begins like another, and goes on. */
static const char *list_xid(int i)
{
    static char xid[16];
    snprintf(xid, sizeof xid, "txn.%d:a", i);
    return xid;
}

static const char *list_owner(int i)
{
    return i % 3 ? NODE : "n2";
}

static enum chxa_state list_state(int i)
{
    return (enum chxa_state)(CHXA_INITIALIZED + i % (CHXA_STATE_COUNT - 1));
}

static const char *list_sink(int i)
{
    return i % 4 ? NULL : i % 8 ? "job.1" : "job.10";
}

/* Several in one millisecond. */
static uint64_t list_finished_age_ms(int i)
{
    return 1000 + i % 7;
}

static void list_fill(struct lab *lab, struct lab_node *node)
{
    for (int i = 0; i < LIST_N; i++) {
        OWN_RECORD record = lab_record(list_xid(i), list_owner(i));
        record.created_ms = 1000 + i;
        record.sink = mem_strdup(list_sink(i));
        ck_assert_int_eq(lab_create(lab, node, &record), 0);
        /* Every state by way of cas, so that the index is kept by both ways. */
        if (list_state(i) != CHXA_INITIALIZED) {
            lab_record_set(&record, list_state(i), "op");
            if (chxa_state_kind(record.state) == CHXA_KIND_FINAL)
                record.finished_age_ms = list_finished_age_ms(i);
            ck_assert_int_eq(lab_cas(lab, node, &record), 0);
        }
    }
}

/* The whole text, or its beginning: "job*". */
static bool list_matches(const char *pattern, const char *text)
{
    size_t len = strcspn(pattern, "*");
    return text && strncmp(text, pattern, len) == 0 && (pattern[len] || !text[len]);
}

static bool list_expects(const struct store_filter *filter, int i)
{
    bool final = chxa_state_kind(list_state(i)) == CHXA_KIND_FINAL;
    if (filter->states && !(filter->states & (1u << list_state(i))))
        return false;
    if (filter->owner && strcmp(filter->owner, list_owner(i)) != 0)
        return false;
    if (filter->sink && !list_matches(filter->sink, list_sink(i)))
        return false;
    if (filter->prefix && strncmp(list_xid(i), filter->prefix, strlen(filter->prefix)) != 0)
        return false;
    if (filter->created_before_ms && 1000 + i >= filter->created_before_ms)
        return false;
    if (filter->finished_before_age_ms &&
        (!final || list_finished_age_ms(i) >= filter->finished_before_age_ms))
        return false;
    return !(filter->unfinished && final);
}

START_TEST(lists_filter_and_page)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    struct page_count none = list_all(&lab, node, (struct store_filter){.limit = 10});
    ck_assert_uint_eq(none.n_records, 0);
    list_fill(&lab, node);
    const struct store_filter filters[] = {
        {.limit = 1000},
        {.limit = 7},
        {.limit = 1, .states = 1u << CHXA_PREPARED},
        {.limit = 5, .states = 1u << CHXA_COMMITTED | 1u << CHXA_ABORTED},
        {.limit = 4, .owner = "n2"},
        {.limit = 4, .owner = "nobody"},
        {.limit = 3, .sink = "job.1"},
        {.limit = 3, .sink = "job.10", .owner = NODE},
        {.limit = 2, .sink = "job.1*", .unfinished = true},
        {.limit = 3, .sink = "*"},
        {.limit = 7, .prefix = "txn."},
        {.limit = 2, .prefix = "txn.1", .unfinished = true, .owner = NODE},
        {.limit = 1, .prefix = "txn.1:"},
        {.limit = 2, .prefix = "txn.3:a", .owner = "n2"},
        {.limit = 2, .prefix = "txn/", .unfinished = true},
        {.limit = 6, .created_before_ms = 1030},
        {.limit = 1, .finished_before_age_ms = 1004},
        {.limit = 3, .finished_before_age_ms = 1006, .owner = NODE},
        {.limit = 1000, .finished_before_age_ms = 5000},
        {.limit = 10, .finished_before_age_ms = 1000},
        {.limit = 7, .unfinished = true, .owner = NODE},
        {.limit = 1000, .unfinished = true, .owner = "n2"},
        {.limit = 7, .unfinished = true},
        {.limit = 2, .unfinished = true, .owner = NODE, .states = 1u << CHXA_COMMITTING},
        {.limit = 2, .unfinished = true, .owner = "nobody"},
        {.limit = LIST_N},
    };
    for (size_t f = 0; f < sizeof filters / sizeof filters[0]; f++) {
        struct page_count count = list_all(&lab, node, filters[f]);
        size_t expected = 0;
        for (int i = 0; i < LIST_N; i++) {
            if (!list_expects(&filters[f], i))
                continue;
            expected++;
            bool found = false;
            for (size_t k = 0; k < count.n_records; k++)
                found |= strcmp(count.xids[k], list_xid(i)) == 0;
            ck_assert_msg(found, "filter %zu lacks %s", f, list_xid(i));
        }
        ck_assert_msg(count.n_records == expected, "filter %zu: %zu, expected %zu", f,
                      count.n_records, expected);
        /* The same again, in the same order. */
        struct page_count again = list_all(&lab, node, filters[f]);
        ck_assert_mem_eq(&again, &count, sizeof count);
    }
}

/* ZooKeeper must look at every name: a page that finds none ends in time, and the next goes on. */
START_TEST(a_page_in_vain_ends)
{
    LAB(LAB_ZOOKEEPER);
    struct lab_node *node = lab_node(&lab, NODE);
    list_fill(&lab, node);
    struct store_filter filter = {.prefix = "none", .limit = 1};
    OWN_ANSWER answer = {0};
    store_list(node->store, &filter, lab_listed, &answer);
    clock_shift(0, 20000); /* of 30000 */
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    clock_shift(0, 0);
    ck_assert_ptr_nonnull(answer.next);
    filter.after = answer.next;
    ck_assert_uint_eq(list_all(&lab, node, filter).n_records, 0);
}

START_TEST(lists_forget_the_removed)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    OWN_RECORD open = lab_record("open", NODE), done = lab_record("done", NODE);
    ck_assert_int_eq(lab_create(&lab, node, &open), 0);
    ck_assert_int_eq(lab_create(&lab, node, &done), 0);
    lab_record_set(&done, CHXA_ABORTED, "op");
    ck_assert_int_eq(lab_cas(&lab, node, &done), 0);
    struct store_filter all = {.limit = 10};
    struct store_filter unfinished = {.limit = 10, .unfinished = true, .owner = NODE};
    ck_assert_uint_eq(list_all(&lab, node, all).n_records, 2);
    ck_assert_uint_eq(list_all(&lab, node, unfinished).n_records, 1);
    /* An unfinished one may be removed too; its index entry goes with it. */
    ck_assert_int_eq(lab_remove(&lab, node, "open", 0), 0);
    ck_assert_int_eq(lab_remove(&lab, node, "done", done.version), 0);
    ck_assert_uint_eq(list_all(&lab, node, all).n_records, 0);
    ck_assert_uint_eq(list_all(&lab, node, unfinished).n_records, 0);
}

/* ---- closing ---- */

struct closing {
    struct lab_node *node;
    struct many *many;
    struct lab_answer *answers;
};

/* Callbacks start requests of their own, also while the store is closing. */
static void closing_again(void *arg, const struct store_result *result)
{
    struct closing *closing = arg;
    closing->many->n_done++;
    if (closing->many->n_done == 100)
        store_close(closing->node->store, lab_node_closed, closing->node);
    if (closing->many->n_done >= 100)
        ck_assert(!store_is_ready(closing->node->store));
    if (closing->many->n_done < 200)
        store_get(closing->node->store, "x", closing_again, closing);
    else
        ck_assert(result->code != 0);
    closing->many->n_calls += result->code == CHXA_E_STORE_UNAVAILABLE;
}

START_TEST(callbacks_may_close_and_go_on)
{
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    struct many many = {0};
    struct closing closing = {.node = node, .many = &many};
    store_get(node->store, "x", closing_again, &closing);
    lab_wait(&lab, &node->closed);
    ck_assert_uint_eq(many.n_done, 200);
    ck_assert_uint_eq(many.n_calls, 100);
}

START_TEST(close_answers_what_is_in_flight)
{
    enum { N = 300 };
    LAB(_i);
    struct lab_node *node = lab_node(&lab, NODE);
    static struct lab_answer answers[N];
    memset(answers, 0, sizeof answers);
    char xid[16];
    for (int i = 0; i < N; i++) {
        snprintf(xid, sizeof xid, "x%d", i);
        OWN_RECORD record = lab_record(xid, NODE);
        store_create(node->store, &record, lab_answered, &answers[i]);
    }
    for (int turn = 0; turn < 3; turn++)
        uv_run(&lab.loop, UV_RUN_NOWAIT);
    lab_stop(&lab, node);
    node = lab_node(&lab, NODE);
    for (int i = 0; i < N; i++) {
        ck_assert(answers[i].done);
        snprintf(xid, sizeof xid, "x%d", i);
        OWN_ANSWER now = lab_get(&lab, node, xid);
        if (answers[i].code == 0)
            ck_assert_int_eq(now.code, 0);
        else if (chxa_error_outcome_known(answers[i].code))
            ck_assert_int_eq(now.code, CHXA_E_TXN_NOT_FOUND);
        else
            ck_assert_int_eq(answers[i].code, CHXA_E_STORE_UNKNOWN);
    }
}

START_TEST(close_before_ready)
{
    LAB(_i);
    struct lab_node *node = lab_start(&lab, NODE);
    ck_assert_uint_eq(store_epoch(node->store), 0);
    struct lab_answer answer = {0};
    store_get(node->store, "x", lab_answered, &answer);
    lab_stop(&lab, node);
    ck_assert(answer.done);
    ck_assert_int_eq(answer.code, CHXA_E_STORE_UNAVAILABLE);
    ck_assert_uint_eq(node->n_ready + node->n_lost + node->n_refused, 0);
}

/* ---- settling (nothing is lost here; see test_store_unknown.c) ---- */

START_TEST(settle_recognises_its_own)
{
    LAB(_i);
    struct lab_node *node = lab_start(&lab, NODE);
    OWN_RECORD record = lab_record("x", NODE), other = lab_record("x", NODE);
    uint64_t deadline_ms = clock_monotonic_ms() + 20000;
    /* Not ready yet: waits for it. */
    OWN_ANSWER answer = {0};
    store_settle_create(node->store, &record, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    lab_answer_clear(&answer);
    store_settle_create(node->store, &record, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    lab_answer_clear(&answer);
    store_settle_create(node->store, &other, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), CHXA_E_STORE_CONFLICT);
    ck_assert_str_eq(answer.record.op_id, record.op_id);
    lab_record_set(&record, CHXA_PREPARED, "op-p");
    for (int i = 0; i < 2; i++) {
        lab_answer_clear(&answer);
        store_settle_cas(node->store, &record, NULL, false, deadline_ms, lab_answered, &answer);
        ck_assert_int_eq(lab_finish(&lab, &answer), 0);
        ck_assert_int_eq(answer.version, 1);
    }
    lab_answer_clear(&answer);
    mem_replace(&record.op_id, "op-q");
    store_settle_cas(node->store, &record, NULL, false, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), CHXA_E_STORE_CONFLICT);
    lab_answer_clear(&answer);
    store_settle_remove(node->store, "x", 0, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), CHXA_E_STORE_CONFLICT);
    lab_answer_clear(&answer);
    store_settle_remove(node->store, "x", 1, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), 0);
    lab_answer_clear(&answer);
    store_settle_remove(node->store, "x", 1, deadline_ms, lab_answered, &answer);
    ck_assert_int_eq(lab_finish(&lab, &answer), CHXA_E_TXN_NOT_FOUND);
}

START_TEST(settle_ends_with_the_store)
{
    LAB(_i);
    struct lab_node *first = lab_node(&lab, NODE);
    struct lab_node *node = lab_start(&lab, NODE); /* waits behind the first */
    OWN_RECORD record = lab_record("x", NODE);
    struct lab_answer late = {0}, closed = {0};
    uint64_t now_ms = clock_monotonic_ms();
    store_settle_create(node->store, &record, now_ms + 300, lab_answered, &late);
    store_settle_create(node->store, &record, now_ms + 60000, lab_answered, &closed);
    ck_assert_int_eq(lab_finish(&lab, &late), CHXA_E_STORE_UNAVAILABLE);
    ck_assert_uint_ge(clock_monotonic_ms(), now_ms + 300);
    ck_assert(!closed.done);
    lab_stop(&lab, node);
    ck_assert(closed.done);
    ck_assert_int_eq(closed.code, CHXA_E_STORE_UNAVAILABLE);
    struct lab_answer answer = lab_get(&lab, first, "x");
    ck_assert_int_eq(answer.code, CHXA_E_TXN_NOT_FOUND);
}

int main(void)
{
    const int kinds = lab_kinds();
    return lab_main({record_lives, kinds}, {create_tells_what_exists, kinds},
                    {claims_come_with_their_change, kinds}, {many_claims_are_all_made, kinds},
                    {versions_guard_every_change, kinds}, {bad_input_is_refused, kinds},
                    {hostile_text_survives, kinds}, {large_writes_are_whole, kinds},
                    {many_writes_come_back, kinds}, {queue_is_bounded, kinds},
                    {two_nodes_create_one_record, kinds}, {two_nodes_replace_one_version, kinds},
                    {lists_filter_and_page, kinds}, {lists_forget_the_removed, kinds},
                    {callbacks_may_close_and_go_on, kinds},
                    {close_answers_what_is_in_flight, kinds}, {close_before_ready, kinds},
                    {settle_recognises_its_own, kinds}, {settle_ends_with_the_store, kinds},
                    {a_page_in_vain_ends, kinds == 2});
}
