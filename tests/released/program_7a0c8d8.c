/* SPDX-License-Identifier: Apache-2.0
 *
 * A program for revision 7a0c8d8: program URL INSERT. It writes the numbers 1 to 4.
 *
 * Each options struct ends where an inaccessible page begins, so the library dies if it touches a
 * field that this program does not have. Padding holds garbage.
 */
#include "expect.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static void *at_the_edge(size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    EXPECT(pages != MAP_FAILED && mprotect(pages + page, page, PROT_NONE) == 0);
    return memset(pages + page - size, 0x55, size);
}

static void write_batched(struct chxa_client *client, const char *query)
{
    struct chxa_start_options *options = at_the_edge(sizeof *options);
    struct chxa_written *written = at_the_edge(sizeof *written);
    struct chxa_txn *txn;
#ifdef CHXA_SIZED /* with a later header the struct has more fields, which must be zero */
    *options = (struct chxa_start_options){0};
#endif
    options->timeout_ms = options->epoch = 0;
    options->sink = NULL;
    options->meta = "7";
    options->batch = true;
    OK(chxa_start(client, "batched", options, &txn, &error));
    OK(chxa_write(txn, query, "1\n", 2, NULL, false, written, &error));
    EXPECT(written->batched);
    OK(chxa_commit(client, "batched", NULL, true, 0, &error));
    chxa_txn_free(txn);
}

static void write_stream(struct chxa_client *client, const char *query)
{
    struct chxa_stream_options *options = at_the_edge(sizeof *options);
    struct chxa_txn *txn;
    struct chxa_stream *stream;
    chxa_stream_options_init(options);
    EXPECT(options->idle_ms == 1000 && options->replay_bytes == 16U << 20U && !options->views_skip);
    options->query = query;
    OK(chxa_start(client, "streamed", NULL, &txn, &error));
    OK(chxa_stream_open(txn, options, &stream, &error));
    OK(chxa_stream_append(stream, "2\n", 2, 1, &error));
    OK(chxa_stream_close(stream, &error));
    OK(chxa_commit(client, "streamed", NULL, true, 0, &error));
    chxa_txn_free(txn);
}

static void write_sink(struct chxa_client *client, const char *query)
{
    struct chxa_sink_options *options = at_the_edge(sizeof *options);
    struct chxa_sink *sink;
    void *state;
    size_t bytes;
    chxa_sink_options_init(options);
    EXPECT(options->stream.idle_ms == 1000 && options->timeout_ms == 0);
    EXPECT(options->pending_max == 1000 && options->commit_deadline_ms == 120000);
    options->name = "job";
    options->stream.query = query;
    options->timeout_ms = 123456;
    options->pending_max = 1;
    OK(chxa_sink_open(client, options, NULL, 0, &sink, &error));
    OK(chxa_sink_write(sink, "3\n4\n", 4, 2, &error));
    OK(chxa_sink_snapshot(sink, 1, NULL, &state, &bytes, &error));
    OK(chxa_sink_write(sink, "5\n", 2, 1, &error));
    EXPECT(chxa_sink_snapshot(sink, 2, NULL, &state, &bytes, &error) == CHXA_ERR_BUSY);
    OK(chxa_sink_close(sink, &error));
    OK(chxa_sink_open(client, options, state, bytes, &sink, &error));
    OK(chxa_sink_close(sink, &error));
    chxa_free(state);
}

int main(int argc, char **argv)
{
    struct chxa_client_options *options = at_the_edge(sizeof *options);
    struct chxa_client *client;
    EXPECT(argc == 3);
    const char *url = argv[1];
    chxa_client_options_init(options);
    EXPECT(options->redirects_max == 3 && options->user_agent == NULL);
    options->urls = &url;
    options->n_urls = 1;
    OK(chxa_client_open(options, &client, &error));
    write_batched(client, argv[2]);
    write_stream(client, argv[2]);
    write_sink(client, argv[2]);
    chxa_client_close(client);
    return 0;
}
