/* SPDX-License-Identifier: Apache-2.0
 *
 * How the options structs grow. chxa.h includes this file, and documents the calls.
 *
 * A call that takes options is compiled into your program, and tells the library the size that the
 * struct had then. The library touches only that many bytes, and gives later fields their defaults.
 * If the struct is longer than the library knows, the rest must be zero, else INVALID_REQUEST.
 *
 * A binding for another language calls the chxa_…_sized functions, with the sizes of its own structs.
 */
#include "chxa.h" /* before the guard: it includes this file, after its own declarations */

#ifndef CHXA_SIZED_H
#define CHXA_SIZED_H

#ifdef __cplusplus
extern "C" {
#endif

CHXA_API void chxa_client_options_init_sized(struct chxa_client_options *options, size_t size);
CHXA_API void chxa_stream_options_init_sized(struct chxa_stream_options *options, size_t size);
/* Sets the defaults. stream_size is the size of the member `stream`, which grows too. */
CHXA_API void chxa_sink_options_init_sized(struct chxa_sink_options *options, size_t size,
                                           size_t stream_size);

CHXA_API CHXA_MUST_CHECK int chxa_client_open_sized(const struct chxa_client_options *options,
                                                    size_t size, struct chxa_client **ret_client,
                                                    struct chxa_error *error);
CHXA_API CHXA_MUST_CHECK int chxa_start_sized(struct chxa_client *client, const char *xid,
                                              const struct chxa_start_options *options, size_t size,
                                              struct chxa_txn **ret_txn, struct chxa_error *error);
CHXA_API CHXA_MUST_CHECK int chxa_stream_open_sized(struct chxa_txn *txn,
                                                    const struct chxa_stream_options *options,
                                                    size_t size, struct chxa_stream **ret_stream,
                                                    struct chxa_error *error);
CHXA_API CHXA_MUST_CHECK int
chxa_sink_open_sized(struct chxa_client *client, const struct chxa_sink_options *options,
                     size_t size, size_t stream_size, const void *state, size_t state_bytes,
                     struct chxa_sink **ret_sink, struct chxa_error *error);

CHXA_SIZED void chxa_client_options_init(struct chxa_client_options *options)
{
    chxa_client_options_init_sized(options, sizeof *options);
}

CHXA_SIZED void chxa_stream_options_init(struct chxa_stream_options *options)
{
    chxa_stream_options_init_sized(options, sizeof *options);
}

CHXA_SIZED void chxa_sink_options_init(struct chxa_sink_options *options)
{
    chxa_sink_options_init_sized(options, sizeof *options, sizeof options->stream);
}

CHXA_SIZED int chxa_client_open(const struct chxa_client_options *options,
                                struct chxa_client **ret_client, struct chxa_error *error)
{
    return chxa_client_open_sized(options, sizeof *options, ret_client, error);
}

CHXA_SIZED int chxa_start(struct chxa_client *client, const char *xid,
                          const struct chxa_start_options *options, struct chxa_txn **ret_txn,
                          struct chxa_error *error)
{
    return chxa_start_sized(client, xid, options, sizeof *options, ret_txn, error);
}

CHXA_SIZED int chxa_stream_open(struct chxa_txn *txn, const struct chxa_stream_options *options,
                                struct chxa_stream **ret_stream, struct chxa_error *error)
{
    return chxa_stream_open_sized(txn, options, sizeof *options, ret_stream, error);
}

CHXA_SIZED int chxa_sink_open(struct chxa_client *client, const struct chxa_sink_options *options,
                              const void *state, size_t state_bytes, struct chxa_sink **ret_sink,
                              struct chxa_error *error)
{
    return chxa_sink_open_sized(client, options, sizeof *options, sizeof options->stream, state,
                                state_bytes, ret_sink, error);
}

#ifdef __cplusplus
}
#endif

#endif
