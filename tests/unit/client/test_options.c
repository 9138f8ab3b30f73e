/* SPDX-License-Identifier: Apache-2.0
 *
 * What the options put on the wire, and options structs of other sizes than the library's own.
 */
#include "client/src/internal.h"
#include "lib/suite.h"
#include "unit/client/fake.h"

#define BUSY(seconds)                                                                              \
    ANSWERS(503, FAILS("BUSY", "true", "known"), .headers = "Retry-After: " seconds "\r\n")

static struct chxa_error error;

START_TEST(quorum_is_sent_only_if_set)
{
    static const struct fake_step steps[] = {
        ANSWERS(201, TXN("Initialized")), ANSWERS(201, TXN("Initialized")),
        ANSWERS(202, TXN("Committing")), ANSWERS(200, TXN("Committed"))};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    for (unsigned quorum = 0; quorum <= 2; quorum += 2) {
        struct chxa_txn *txn;
        const struct chxa_start_options options = {.quorum = quorum};
        ck_assert_int_eq(chxa_start(client, "x", &options, &txn, &error), 0);
        chxa_txn_free(txn);
    }
    ck_assert_str_eq(fake_request(fake, 0).body, "{}");
    ck_assert_str_eq(fake_request(fake, 1).body, "{\"quorum\":2}");
    ck_assert_ptr_null(strstr(fake_request(fake, 1).head, "X-Chxa-Retention"));
    ck_assert_int_eq(chxa_commit_quorum(client, "x", NULL, true, 3, 0, &error), 0);
    ck_assert(fake_saw(fake, 2, "POST /v1/transactions/x/commit?quorum=3&wait_ms="));
    ck_assert(fake_saw(fake, 3, "POST /v1/transactions/x/commit?quorum=3&wait_ms="));
    ck_assert_int_eq(chxa_commit(client, "x", NULL, true, 0, &error), 0);
    ck_assert(fake_saw(fake, 4, "POST /v1/transactions/x/commit?wait_ms="));
    chxa_client_close(client);
    fake_stop(fake);
}

START_TEST(a_sink_begins_with_its_quorum_and_a_short_retention)
{
    static const struct fake_step steps[] = {
        ANSWERS(200, "{\"sink\":\"s\",\"epoch\":0,\"checkpoint\":null}"),
        ANSWERS(200, "{\"complete\":true,\"transactions\":[]}"),
        ANSWERS(200, "{\"complete\":true,\"transactions\":[]}"),
        ANSWERS(409, FAILS("FENCED", "false", "known"))};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    struct chxa_sink_options options;
    struct chxa_sink *sink;
    chxa_sink_options_init(&options);
    options.name = "s";
    options.stream.query = "INSERT INTO t FORMAT TSV";
    options.quorum = 2;
    ck_assert_int_eq(chxa_sink_open(client, &options, NULL, 0, &sink, &error), 0);
    ck_assert_int_eq(chxa_sink_write(sink, "1\n", 2, 1, &error), CHXA_ERR_FENCED);
    ck_assert_ptr_nonnull(strstr(fake_request(fake, 3).body, "\"quorum\":2"));
    ck_assert_ptr_nonnull(
        strstr(fake_request(fake, 3).head, "\r\nX-Chxa-Retention: checkpoint\r\n"));
    ck_assert_int_eq(chxa_sink_close(sink, &error), 0);
    chxa_client_close(client);
    fake_stop(fake);
}

START_TEST(a_prepare_and_a_commit_state_the_answered_writes)
{
    static const struct fake_step steps[] = {
        ANSWERS(201, TXN("Initialized")),
        ANSWERS(200, "{}"),
        ANSWERS(200, "{}"),
        ANSWERS(200, "{}"),
        ANSWERS(422, FAILS("CLICKHOUSE_REJECTED", "false", "known")),
        ANSWERS(409, FAILS("PARTS_LOST", "false", "known")),
        ANSWERS(200, TXN("Committed"))};
    static const char *const ids[] = {"a", "a", NULL, "refused"};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    struct chxa_txn *txn;
    ck_assert_int_eq(chxa_start(client, "x", NULL, &txn, &error), 0);
    for (size_t i = 0; i < 4; i++)
        ck_assert((chxa_write(txn, "INSERT", "1\n", 2, ids[i], false, NULL, &error) == 0) ==
                  (i < 3));
    chxa_txn_free(txn);
    ck_assert_int_eq(chxa_prepare(client, "x", NULL, NULL, 0, &error), CHXA_ERR_PARTS_LOST);
    for (size_t i = 0; i < 2; i++)
        ck_assert_int_eq(chxa_commit(client, "x", NULL, true, 0, &error), 0);
    for (unsigned i = 5; i <= 6; i++)
        ck_assert_ptr_nonnull(strstr(fake_request(fake, i).head, "\r\nX-Chxa-Writes: 2\r\n"));
    ck_assert_ptr_null(strstr(fake_request(fake, 7).head, "X-Chxa-Writes"));
    chxa_client_close(client);
    fake_stop(fake);
}

START_TEST(settings_go_with_each_write)
{
    static const struct fake_step steps[] = {ANSWERS(201, TXN("Initialized")),
                                             ANSWERS(200, "{\"parts\":[],\"part_count\":3}")};
    static const char *const good[] = {"a_1=x &y=z", "b="};
    static const char *const bad[] = {"a", "=1", "a b=1", "a&b=1", "query=x", "write_id=x", NULL};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    struct chxa_txn *txn;
    struct chxa_written written;
    ck_assert_int_eq(chxa_start(client, "x", NULL, &txn, &error), 0);
    ck_assert_int_eq(chxa_txn_set_settings(txn, good, 2, &error), 0);
    for (int i = 0; i < ROWS(bad); i++)
        ck_assert_int_eq(chxa_txn_set_settings(txn, &bad[i], 1, &error), CHXA_ERR_INVALID_REQUEST);
    ck_assert_int_eq(chxa_write(txn, "q", "1", 1, "w", false, &written, &error), 0);
    ck_assert_uint_eq(written.parts, 3);
    ck_assert(fake_saw(fake, 1,
                       "POST /v1/transactions/x/writes?write_id=w&a_1=x%20%26y%3Dz&b=&query=q "));
    ck_assert_int_eq(chxa_txn_set_settings(txn, NULL, 0, &error), 0);
    ck_assert_int_eq(chxa_write(txn, "q", "1", 1, "w", false, NULL, &error), 0);
    ck_assert(fake_saw(fake, 2, "POST /v1/transactions/x/writes?write_id=w&query=q "));
    chxa_txn_free(txn);
    chxa_client_close(client);
    fake_stop(fake);
}

/* 0: the node is the owner and also in the list. 1: another node fails in between. */
START_TEST(retry_after_holds_for_its_node)
{
    static const struct fake_step busy[] = {BUSY("1"), ANSWERS(200, TXN("Prepared")),
                                            ANSWERS(200, TXN("Committed"))};
    static const struct fake_step gone[] = {{.does = FAKE_CLOSES}};
    struct fake *fake = fake_start(busy), *other = fake_start(gone);
    struct chxa_client *client = fake_client(fake->url, _i ? other->url : NULL, 20000);
    uint64_t begun = cx_now_ms();
    ck_assert_int_eq(chxa_commit(client, "x", _i ? NULL : fake->url, false, 0, &error), 0);
    ck_assert_uint_ge(cx_now_ms() - begun, 1000);
    chxa_client_close(client);
    fake_stop(other);
    fake_stop(fake);
}

START_TEST(retry_after_does_not_hold_for_other_nodes)
{
    static const struct fake_step busy[] = {BUSY("3600")},
                                  free[] = {ANSWERS(201, TXN("Initialized"))};
    struct fake *fake = fake_start(busy), *other = fake_start(free);
    struct chxa_client *client = fake_client(fake->url, other->url, 20000);
    struct chxa_txn *txn;
    ck_assert_int_eq(chxa_start(client, "x", NULL, &txn, &error), 0);
    ck_assert_str_eq(chxa_txn_owner_url(txn), other->url);
    chxa_txn_free(txn);
    chxa_client_close(client);
    fake_stop(other);
    fake_stop(fake);
}

START_TEST(a_call_waits_for_a_connection)
{
    static const struct fake_step steps[] = {ANSWERS(201, TXN("Initialized")),
                                             ANSWERS(200, TXN("Initialized"))};
    struct fake *fake = fake_start(steps);
    const char *url = fake->url;
    struct chxa_client_options options;
    struct chxa_stream_options stream_options;
    struct chxa_client *client;
    struct chxa_txn *txn;
    struct chxa_stream *stream;
    chxa_client_options_init(&options);
    options.urls = &url;
    options.n_urls = options.connections_max = 1;
    chxa_stream_options_init(&stream_options);
    stream_options.query = "INSERT INTO t FORMAT TSV";
    stream_options.idle_ms = 0;
    ck_assert_int_eq(chxa_client_open(&options, &client, &error), 0);
    ck_assert_int_eq(chxa_start(client, "x", NULL, &txn, &error), 0);
    ck_assert_int_eq(chxa_stream_open(txn, &stream_options, &stream, &error), 0);
    size_t before = atomic_load(&fake->body_bytes);
    ck_assert_int_eq(chxa_stream_append(stream, "1\n", 2, 1, &error), 0);
    while (atomic_load(&fake->body_bytes) == before) /* until the stream has the connection */
        usleep(10000);
    ck_assert_int_eq(chxa_rollback(client, "y", NULL, NULL, 200, &error), CHXA_ERR_UNREACHABLE);
    ck_assert_ptr_nonnull(strstr(error.message, "connections_max"));
    ck_assert_int_eq(chxa_stream_close(stream, &error), 0);
    ck_assert_int_eq(chxa_rollback(client, "y", NULL, NULL, 0, &error), 0);
    chxa_txn_free(txn);
    chxa_client_close(client);
    fake_stop(fake);
}

START_TEST(a_longer_struct_is_taken_unless_it_sets_more)
{
    struct {
        struct chxa_client_options known;
        uint64_t later;
    } options;
    const char *url = "http://127.0.0.1:1";
    struct chxa_client *client;
    memset(&options, 0x55, sizeof options);
    chxa_client_options_init_sized(&options.known, sizeof options);
    options.known.urls = &url;
    options.known.n_urls = 1;
    ck_assert_int_eq(chxa_client_open_sized(&options.known, sizeof options, &client, &error), 0);
    chxa_client_close(client);
    options.later = 1;
    ck_assert_int_eq(chxa_client_open_sized(&options.known, sizeof options, &client, &error),
                     CHXA_ERR_INVALID_REQUEST);
    ck_assert_ptr_nonnull(strstr(error.message, "upgrade the library"));
}

START_TEST(a_long_message_keeps_both_ends)
{
    struct cx_buf text = {0};
    cx_buf_printf(&text, "begin%.*s", _i, "...");
    for (int i = 0; i < 4000; i++)
        cx_buf_puts(&text, "€");
    cx_buf_printf(&text, "%.*sthe end", _i, "...");
    char *body;
    ck_assert_int_gt(asprintf(&body,
                              "{\"error\":{\"code\":\"CLICKHOUSE_REJECTED\",\"message\":\"%s\"}}",
                              text.data),
                     0);
    const struct fake_step steps[] = {ANSWERS(422, body)};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    ck_assert_int_eq(chxa_forget(client, "x", &error), CHXA_ERR_CLICKHOUSE_REJECTED);
    ck_assert_int_eq(strncmp(error.message, "begin", 5), 0);
    ck_assert_ptr_nonnull(strstr(error.message, "€ … €"));
    ck_assert_str_eq(error.message + strlen(error.message) - 7, "the end");
    ck_assert(chxa_utf8_valid(error.message) && strchr(error.message, '?') == NULL);
    chxa_client_close(client);
    fake_stop(fake);
    free(body);
    cx_buf_clear(&text);
}

START_TEST(a_meta_keeps_its_numbers)
{
#define META "[18446744073709551615,0.1,1e400,\"0.1\"]"
    static const struct fake_step steps[] = {
        ANSWERS(200, "{\"xid\":\"x\",\"owner\":\"n1\",\"state\":\"Prepared\",\"meta\":" META "}")};
    struct fake *fake = fake_start(steps);
    struct chxa_client *client = fake_client(fake->url, NULL, 20000);
    struct chxa_txn_record *record;
    ck_assert_int_eq(chxa_prepare(client, "x", NULL, META, 0, &error), 0);
    ck_assert_str_eq(fake_request(fake, 0).body, "{\"meta\":" META "}");
    ck_assert_int_eq(chxa_get(client, "x", &record, &error), 0);
    ck_assert_str_eq(record->meta, META);
    chxa_record_free(record);
    chxa_client_close(client);
    fake_stop(fake);
}

int main(void)
{
    return suite_main(
        60, NULL, NULL, {quorum_is_sent_only_if_set, 1},
        {a_sink_begins_with_its_quorum_and_a_short_retention, 1},
        {a_prepare_and_a_commit_state_the_answered_writes, 1}, {settings_go_with_each_write, 1},
        {a_meta_keeps_its_numbers, 1}, {retry_after_holds_for_its_node, 2},
        {retry_after_does_not_hold_for_other_nodes, 1}, {a_call_waits_for_a_connection, 1},
        {a_longer_struct_is_taken_unless_it_sets_more, 1}, {a_long_message_keeps_both_ends, 3});
}
