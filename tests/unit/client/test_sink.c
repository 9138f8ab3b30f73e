/* SPDX-License-Identifier: Apache-2.0
 *
 * The sink against a scripted server: out of memory at every allocation in turn, and what is repeated after a lost answer.
 * What the calls do to a real node is in tests/e2e/client/test_sink_calls.py.
 */
#include "lib/suite.h"
#include "unit/client/fake.h"
#include "unit/client/scarce.h"

static struct chxa_error error;
static struct fake *fake;
static struct chxa_client *client;
static char epoch[32]; /* of the sink that was opened last */

/* Fits every request that a sink makes but commit. */
static const struct fake_step yes =
    ANSWERS(200, "{\"state\":\"Initialized\",\"sink\":\"s\",\"epoch\":4,"
                 "\"checkpoint\":null,\"open\":[],\"more\":false,"
                 "\"complete\":true,\"transactions\":[],\"seq\":1,\"rows\":1}");
static const struct fake_step lost = {.does = FAKE_CLOSES};

static void connect_to(const struct fake_step *steps, size_t n)
{
    scarce_setup();
    fake = fake_start_n(steps, n);
    client = fake_client(fake->url, NULL, 2000);
}

static void disconnect(void)
{
    chxa_client_close(client);
    fake_stop(fake);
}

static int open_sink(const void *state, size_t state_bytes, struct chxa_sink **ret_sink)
{
    struct chxa_sink_options options;
    chxa_sink_options_init(&options);
    options.name = "s";
    options.stream.query = "INSERT INTO t FORMAT TSV";
    options.commit_deadline_ms = 2000;
    int code = chxa_sink_open(client, &options, state, state_bytes, ret_sink, &error);
    if (code == 0)
        snprintf(epoch, sizeof epoch, "%llu", (unsigned long long)chxa_sink_epoch(*ret_sink));
    return code;
}

/* Fails cleanly, or not at all: then gives the state. */
static int write_and_snapshot(struct chxa_sink *sink, void **ret_state, size_t *ret_bytes)
{
    int code = chxa_sink_write(sink, "1\n", 2, 1, &error);
    if (code == 0)
        code = chxa_sink_snapshot(sink, 1, "[1]", ret_state, ret_bytes, &error);
    if (code == 0)
        return 0;
    /* Memory is there again: the snapshot goes on, or the sink has said that it cannot. */
    atomic_store(&scarce_left, -1);
    void *again;
    size_t again_bytes;
    int second = chxa_sink_snapshot(sink, 1, "[1]", &again, &again_bytes, NULL);
    ck_assert_msg(second == 0 || second == CHXA_ERR_FAILED_BEFORE, "%s", chxa_error_name(second));
    if (second == 0)
        chxa_free(again);
    return code;
}

static int whole_life(void)
{
    struct chxa_sink *sink = NULL;
    void *state = NULL;
    size_t state_bytes = 0;
    int code = open_sink(NULL, 0, &sink);
    ck_assert((code == 0) == (sink != NULL));
    if (code)
        return code;
    ck_assert_uint_gt(chxa_sink_epoch(sink), 4);
    code = write_and_snapshot(sink, &state, &state_bytes);
    ck_assert((code == 0) == (state != NULL));
    if (code == 0)
        ck_assert_uint_eq(chxa_sink_pending(sink), 1);
    int closed = chxa_sink_close(sink, NULL);
    sink = NULL;
    if (code == 0)
        code = closed;
    if (code == 0)
        code = open_sink(state, state_bytes, &sink);
    chxa_free(state);
    if (code == 0) {
        ck_assert_uint_eq(chxa_sink_pending(sink), 0);
        code = chxa_sink_close(sink, &error);
    }
    return code;
}

/* Each write names the sink and its epoch, so that a newer instance ends it. */
START_TEST(writes_name_their_epoch)
{
    struct chxa_sink *sink;
    void *state;
    size_t state_bytes, n = 0;
    char want[64];
    connect_to(&yes, 1);
    ck_assert_int_eq(open_sink(NULL, 0, &sink), 0);
    ck_assert_int_eq(write_and_snapshot(sink, &state, &state_bytes), 0);
    chxa_free(state);
    snprintf(want, sizeof want, "&sink=s&epoch=%s&query=", epoch);
    for (size_t i = 0; i < fake_count(fake); i++)
        if (strstr(fake_request(fake, i).head, "/writes?") != NULL) {
            ck_assert(strstr(fake_request(fake, i).head, want) != NULL);
            n++;
        }
    ck_assert_uint_gt(n, 0);
    ck_assert_int_eq(chxa_sink_close(sink, &error), 0);
    disconnect();
}

/* Both have read the same epoch: only one of them may go on. */
START_TEST(no_two_starts_share_an_epoch)
{
    struct chxa_sink *first, *second;
    connect_to(&yes, 1);
    ck_assert_int_eq(open_sink(NULL, 0, &first), 0);
    ck_assert_int_eq(open_sink(NULL, 0, &second), 0);
    ck_assert_uint_ne(chxa_sink_epoch(first), chxa_sink_epoch(second));
    ck_assert_int_eq(chxa_sink_close(first, &error), 0);
    ck_assert_int_eq(chxa_sink_close(second, &error), 0);
    disconnect();
}

/* The request that ends transactions may arrive after a newer start with a smaller epoch has made promises: it is fenced then,
 * for the one before it has raised the epoch and ended nothing. */
START_TEST(the_epoch_is_raised_first)
{
    struct chxa_sink *sink;
    char fences[100], recovers[100];
    connect_to(&yes, 1);
    ck_assert_int_eq(open_sink(NULL, 0, &sink), 0);
    snprintf(fences, sizeof fences, "{\"epoch\":%s,\"commit\":[],\"rollback\":[]}", epoch);
    snprintf(recovers, sizeof recovers, "{\"epoch\":%s,\"commit\":[]}", epoch);
    ck_assert_str_eq(fake_request(fake, 1).body, fences);
    ck_assert_str_eq(fake_request(fake, 2).body, recovers);
    ck_assert_int_eq(chxa_sink_close(sink, &error), 0);
    disconnect();
}

START_TEST(without_memory)
{
    connect_to(&yes, 1);
    ck_assert_int_gt(scarce_fail_in_turn(whole_life, &error), 20);
    disconnect();
}

/* How many requests of that method were for the sink's transaction of that number. */
static size_t count(const char *method, unsigned number)
{
    char begin[100];
    snprintf(begin, sizeof begin, "%s /v1/transactions/s:%s:%u:", method, epoch, number);
    size_t n = 0;
    for (size_t i = 0; i < fake_count(fake); i++)
        n += fake_saw(fake, i, begin);
    return n;
}

/*
 * The answer to prepare is lost until the deadline: the snapshot may be repeated, writes wait for it, and the transaction that
 * may be prepared is not left behind by close.
 */
START_TEST(prepare_is_lost)
{
    struct fake_step steps[128];
    size_t n = 0;
    void *state;
    size_t state_bytes;
    struct chxa_sink *sink;
    /* look, fence, recover, begin, write: then nothing is heard any more. */
    for (; n < 5; n++)
        steps[n] = yes;
    steps[n++] = lost;
    connect_to(steps, n);
    ck_assert_int_eq(open_sink(NULL, 0, &sink), 0);
    ck_assert_int_eq(chxa_sink_write(sink, "1\n", 2, 1, &error), 0);
    int code = chxa_sink_snapshot(sink, 1, NULL, &state, &state_bytes, &error);
    ck_assert_int_eq(code, CHXA_ERR_LOST);
    ck_assert_int_eq(error.outcome, CHXA_OUTCOME_UNKNOWN);
    ck_assert_uint_eq(chxa_sink_pending(sink), 0);
    ck_assert_int_eq(chxa_sink_write(sink, "2\n", 2, 1, &error), CHXA_ERR_MISUSE);
    ck_assert_int_eq(chxa_sink_snapshot(sink, 1, NULL, &state, &state_bytes, &error),
                     CHXA_ERR_LOST);
    ck_assert_int_ne(chxa_sink_close(sink, &error), 0);
    ck_assert_uint_gt(count("POST", 1), 3);
    ck_assert_uint_eq(count("PUT", 1), 1);
    ck_assert_uint_eq(count("PUT", 2), 0);
    disconnect();
}

/* An operator gave up rows of the first of two, and the second is blocked: whoever reads the errors hears of both. */
START_TEST(a_heuristic_end_is_told)
{
    struct fake_step steps[] = {yes,
                                yes,
                                yes, /* look, fence, recover */
                                yes,
                                yes,
                                yes,
                                yes,
                                yes,
                                yes, /* begin, write and prepare of each */
                                ANSWERS(200, TXN("Prepared")),
                                ANSWERS(200, "{\"state\":\"Committed\",\"heuristic\":\"mixed\"}"),
                                ANSWERS(200, TXN("Prepared")),
                                ANSWERS(409, FAILS("BLOCKED", "true", "unknown"))};
    struct chxa_sink *sink;
    void *state;
    size_t state_bytes;
    connect_to(steps, sizeof steps / sizeof *steps);
    ck_assert_int_eq(open_sink(NULL, 0, &sink), 0);
    for (uint64_t checkpoint = 1; checkpoint <= 2; checkpoint++) {
        ck_assert_int_eq(chxa_sink_write(sink, "1\n", 2, 1, &error), 0);
        ck_assert_int_eq(chxa_sink_snapshot(sink, checkpoint, NULL, &state, &state_bytes, &error),
                         0);
        chxa_free(state);
    }
    ck_assert_int_eq(chxa_sink_notify_complete(sink, 2, &error), CHXA_ERR_HEURISTIC);
    ck_assert_uint_eq(chxa_sink_pending(sink), 1);
    ck_assert_int_eq(chxa_sink_notify_complete(sink, 2, &error), CHXA_ERR_BLOCKED);
    ck_assert_int_eq(chxa_sink_close(sink, &error), 0);
    disconnect();
}

START_TEST(nothing_is_half_opened)
{
    static const struct fake_step fenced =
        ANSWERS(409, "{\"error\":{\"code\":\"FENCED\",\"message\":\"newer\","
                     "\"retryable\":false,\"outcome\":\"known\"}}");
    struct chxa_sink *sink = NULL;
    /* Somebody raises the epoch between our look and our fence. */
    const struct fake_step steps[] = {yes, fenced};
    connect_to(steps, 2);
    ck_assert_int_eq(open_sink(NULL, 0, &sink), CHXA_ERR_FENCED);
    ck_assert_ptr_null(sink);
    ck_assert_uint_eq(fake_count(fake), 2);
    ck_assert_int_eq(open_sink("x", 0, &sink), CHXA_ERR_STATE_REFUSED);
    ck_assert_int_eq(open_sink("x", 1, &sink), CHXA_ERR_STATE_REFUSED);
    ck_assert_int_eq(chxa_sink_close(NULL, &error), 0);
    disconnect();
}

int main(void)
{
    return suite_main(100, NULL, NULL, {writes_name_their_epoch, 1},
                      {no_two_starts_share_an_epoch, 1}, {the_epoch_is_raised_first, 1},
                      {without_memory, 1}, {prepare_is_lost, 1}, {a_heuristic_end_is_told, 1},
                      {nothing_is_half_opened, 1});
}
