/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls that take options, for programs that were built with the header of revision 7a0c8d8.
 * They pass no size, so we supply the one that each struct had then.
 */
#define CHXA_UNSIZED
#include "client/src/internal.h"

/* Each struct ended where its first later field begins. */
#define CLIENT_SIZE offsetof(struct chxa_client_options, connections_max)
#define START_SIZE  offsetof(struct chxa_start_options, quorum)
/* Rounded up as sizeof was, because other fields of the sink's options follow it. */
#define STREAM_ALIGN _Alignof(struct chxa_stream_options)
#define STREAM_SIZE                                                                                \
    ((offsetof(struct chxa_stream_options, size) + STREAM_ALIGN - 1) / STREAM_ALIGN * STREAM_ALIGN)
#define SINK_SIZE                                                                                  \
    (offsetof(struct chxa_sink_options, epoch) - sizeof(struct chxa_stream_options) + STREAM_SIZE)

void chxa_client_options_init(struct chxa_client_options *options)
{
    chxa_client_options_init_sized(options, CLIENT_SIZE);
}

void chxa_start_options_init(struct chxa_start_options *options)
{
    chxa_start_options_init_sized(options, START_SIZE);
}

void chxa_stream_options_init(struct chxa_stream_options *options)
{
    chxa_stream_options_init_sized(options, STREAM_SIZE);
}

void chxa_sink_options_init(struct chxa_sink_options *options)
{
    chxa_sink_options_init_sized(options, SINK_SIZE, STREAM_SIZE);
}

int chxa_client_open(const struct chxa_client_options *options, struct chxa_client **ret_client,
                     struct chxa_error *error)
{
    /* In revision 8f42924 the struct began with its size, so its `urls` lies at our n_urls. */
    if (options->urls == NULL && options->n_urls > UINT16_MAX)
        return cx_fail(cx_error_start(error), CHXA_ERR_INVALID_REQUEST,
                       "this program was built with the chxa.h of revision 8f42924: compile it "
                       "again with today's header");
    return chxa_client_open_sized(options, CLIENT_SIZE, ret_client, error);
}

int chxa_start(struct chxa_client *client, const char *xid,
               const struct chxa_start_options *options, struct chxa_txn **ret_txn,
               struct chxa_error *error)
{
    return chxa_start_sized(client, xid, options, START_SIZE, ret_txn, error);
}

int chxa_stream_open(struct chxa_txn *txn, const struct chxa_stream_options *options,
                     struct chxa_stream **ret_stream, struct chxa_error *error)
{
    return chxa_stream_open_sized(txn, options, STREAM_SIZE, ret_stream, error);
}

int chxa_sink_open(struct chxa_client *client, const struct chxa_sink_options *options,
                   const void *state, size_t state_bytes, struct chxa_sink **ret_sink,
                   struct chxa_error *error)
{
    return chxa_sink_open_sized(client, options, SINK_SIZE, STREAM_SIZE, state, state_bytes,
                                ret_sink, error);
}
