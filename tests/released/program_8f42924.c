/* SPDX-License-Identifier: Apache-2.0
 *
 * A program for revision 8f42924: program URL INSERT. It writes the numbers 1 to 4, with the calls
 * and fields that only this revision had. One call is renamed, as deploy/docs/upgrade.md says.
 */
#include "expect.h"

static size_t count(struct chxa_client *client, const struct chxa_filter *filter)
{
    struct chxa_txn_record *records;
    size_t n;
    OK(chxa_recover_filtered(client, filter, &records, &n, &error));
    chxa_records_free(records, n);
    return n;
}

static void filter_prepared(struct chxa_client *client)
{
    struct chxa_filter filter;
    chxa_filter_init(&filter);
    EXPECT(count(client, NULL) == 2 && count(client, &filter) == 2);
    filter.xid_prefix = "str";
    EXPECT(count(client, &filter) == 1);
    filter.prepared_only = true;
    EXPECT(count(client, &filter) == 0);
    filter.xid_prefix = NULL;
    filter.owner = "n1";
    filter.sink = "loader";
    EXPECT(count(client, &filter) == 1);
    filter.older_than_ms = 3600000;
    EXPECT(count(client, &filter) == 0);
}

static void write_gathered(struct chxa_client *client, const char *query)
{
    struct chxa_start_options options;
    struct chxa_written written;
    struct chxa_txn *txn;
    chxa_start_options_init(&options);
    options.size = sizeof options;
    options.sink = "loader";
    options.epoch = 1;
    options.gather = true;
    OK(chxa_start(client, "batched", &options, &txn, &error));
    OK(chxa_write(txn, query, "1\n", 2, NULL, false, &written, &error));
    EXPECT(written.gathered);
    OK(chxa_prepare(client, "batched", NULL, "7", 0, &error));
    chxa_txn_free(txn);
}

static void write_stream(struct chxa_client *client, const char *query)
{
    struct chxa_stream_options options;
    struct chxa_stream_totals totals;
    struct chxa_txn *txn;
    struct chxa_stream *stream;
    chxa_stream_options_init(&options);
    options.query = query;
    OK(chxa_start(client, "streamed", NULL, &txn, &error));
    OK(chxa_stream_open(txn, &options, &stream, &error));
    OK(chxa_stream_append(stream, "2\n", 2, 1, &error));
    OK(chxa_stream_flush(stream, &error));
    chxa_stream_totals(stream, &totals);
    EXPECT(totals.writes == 1 && totals.rows == 1 && totals.bytes == 2 && totals.retries == 0);
    OK(chxa_stream_close(stream, &error));
    OK(chxa_commit(client, "streamed", NULL, true, 0, &error));
    chxa_txn_free(txn);
}

/* Of two writers with the same epoch, the later one stops the earlier one, even while that rests. */
static void write_sink(struct chxa_client *client, const char *query)
{
    struct chxa_sink_options options;
    struct chxa_sink *first;
    struct chxa_sink *second;
    void *state;
    size_t bytes;
    chxa_sink_options_init(&options);
    options.name = "job";
    options.epoch = 5;
    options.timeout_ms = 123456;
    options.stream.query = query;
    OK(chxa_sink_open(client, &options, NULL, 0, &first, &error));
    OK(chxa_sink_write(first, "8\n", 2, 1, &error));
    OK(chxa_sink_snapshot(first, 1, NULL, &state, &bytes, &error));
    chxa_free(state);
    OK(chxa_sink_open(client, &options, NULL, 0, &second, &error));
    EXPECT(chxa_sink_epoch(second) == 5);
    EXPECT(chxa_sink_notify_complete(first, 1, &error) == CHXA_ERR_ROLLED_BACK);
    EXPECT(chxa_sink_write(first, "9\n", 2, 1, &error) != CHXA_OK ||
           chxa_sink_snapshot(first, 2, NULL, &state, &bytes, &error) != CHXA_OK);
    OK(chxa_sink_close(first, &error));

    OK(chxa_sink_snapshot(second, 1, NULL, &state, &bytes, &error));
    EXPECT(chxa_sink_pending(second) == 0);
    chxa_free(state);
    OK(chxa_sink_write(second, "3\n4\n", 4, 2, &error));
    OK(chxa_sink_snapshot(second, 2, NULL, &state, &bytes, &error));
    OK(chxa_sink_notify_aborted(second, 2, &error));
    EXPECT(chxa_sink_pending(second) == 1);
    OK(chxa_sink_close(second, &error));
    EXPECT(chxa_sink_open(client, &options, state, bytes, &second, &error) ==
           CHXA_ERR_INVALID_REQUEST);
    options.epoch = 6;
    OK(chxa_sink_open(client, &options, state, bytes, &second, &error));
    OK(chxa_sink_close(second, &error));
    chxa_free(state);
}

int main(int argc, char **argv)
{
    struct chxa_client_options options;
    struct chxa_client *client;
    EXPECT(argc == 3);
    const char *url = argv[1];
    chxa_client_options_init(&options);
    options.urls = &url;
    options.n_urls = 1;
    options.connections_max = 2;
    OK(chxa_client_open(&options, &client, &error));
    write_gathered(client, argv[2]);
    write_stream(client, argv[2]);
    filter_prepared(client);
    OK(chxa_commit(client, "batched", NULL, false, 0, &error));
    write_sink(client, argv[2]);
    chxa_client_close(client);
    return 0;
}
