/* SPDX-License-Identifier: Apache-2.0
 *
 * The options structs: their defaults, and the copying between the size that a program was built
 * with and this library's own (chxa/sized.h). The rest of the library sees whole structs only.
 *
 * To add an option, append a field whose zero keeps the old behaviour. Leave no padding at the end
 * of the struct: a later field could land there, where old programs have arbitrary bytes.
 */
#include "client/src/internal.h"

#include <string.h>

#define STREAM_AT  offsetof(struct chxa_sink_options, stream)
#define STREAM_END (STREAM_AT + sizeof(struct chxa_stream_options))

static const struct chxa_client_options client_defaults = {.connect_timeout_ms = 3000,
                                                           .request_timeout_ms = 60000,
                                                           .stall_timeout_ms = 60000,
                                                           .deadline_ms = 120000,
                                                           .redirects_max = 3};
static const struct chxa_stream_options stream_defaults = {
    .bytes_max = (uint64_t)256 << 20, .idle_ms = 1000, .replay_bytes = (uint64_t)16 << 20};
static const struct chxa_sink_options sink_defaults = {.pending_max = 1000,
                                                       .commit_deadline_ms = 120000};

/* ---- to the program ---- */

/* Copies our defaults into the program's struct, and zeroes the fields that we do not know. */
static void give(void *theirs, size_t their_size, const void *ours, size_t our_size)
{
    memset(theirs, 0, their_size);
    memcpy(theirs, ours, their_size < our_size ? their_size : our_size);
}

void chxa_client_options_init_sized(struct chxa_client_options *options, size_t size)
{
    give(options, size, &client_defaults, sizeof client_defaults);
}

void chxa_stream_options_init_sized(struct chxa_stream_options *options, size_t size)
{
    give(options, size, &stream_defaults, sizeof stream_defaults);
}

void chxa_sink_options_init_sized(struct chxa_sink_options *options, size_t size,
                                  size_t stream_size)
{
    char *theirs = (char *)options;
    size_t their_end = STREAM_AT + stream_size;
    give(theirs, STREAM_AT, &sink_defaults, STREAM_AT);
    give(theirs + STREAM_AT, stream_size, &stream_defaults, sizeof stream_defaults);
    give(theirs + their_end, size - their_end, (const char *)&sink_defaults + STREAM_END,
         sizeof sink_defaults - STREAM_END);
}

/* ---- from the program ---- */

/* Overwrites the fields of `ours` that the program knows. */
static int take(void *ours, size_t our_size, const void *theirs, size_t their_size,
                struct chxa_error *error)
{
    for (size_t i = our_size; i < their_size; i++)
        if (((const char *)theirs)[i] != 0)
            return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                           "an option is set that libchxa %s does not know: upgrade the library",
                           CHXA_VERSION);
    memcpy(ours, theirs, their_size < our_size ? their_size : our_size);
    return 0;
}

int chxa_client_open_sized(const struct chxa_client_options *options, size_t size,
                           struct chxa_client **ret_client, struct chxa_error *error)
{
    struct chxa_client_options whole = client_defaults;
    error = cx_error_start(error);
    int code = take(&whole, sizeof whole, options, size, error);
    return code ? code : cx_client_open(&whole, ret_client, error);
}

int chxa_start_sized(struct chxa_client *client, const char *xid,
                     const struct chxa_start_options *options, size_t size,
                     struct chxa_txn **ret_txn, struct chxa_error *error)
{
    struct chxa_start_options whole = {0};
    error = cx_error_start(error);
    int code = options ? take(&whole, sizeof whole, options, size, error) : 0;
    return code ? code : cx_start(client, NULL, false, xid, &whole, ret_txn, error);
}

int chxa_stream_open_sized(struct chxa_txn *txn, const struct chxa_stream_options *options,
                           size_t size, struct chxa_stream **ret_stream, struct chxa_error *error)
{
    struct chxa_stream_options whole = stream_defaults;
    error = cx_error_start(error);
    int code = take(&whole, sizeof whole, options, size, error);
    return code ? code : cx_stream_open(txn, &whole, ret_stream, error);
}

int chxa_sink_open_sized(struct chxa_client *client, const struct chxa_sink_options *options,
                         size_t size, size_t stream_size, const void *state, size_t state_bytes,
                         struct chxa_sink **ret_sink, struct chxa_error *error)
{
    struct chxa_sink_options whole = sink_defaults;
    const char *theirs = (const char *)options;
    size_t their_end = STREAM_AT + stream_size;
    error = cx_error_start(error);
    memcpy(&whole, theirs, STREAM_AT);
    whole.stream = stream_defaults;
    int code = take(&whole.stream, sizeof whole.stream, theirs + STREAM_AT, stream_size, error);
    if (code == 0)
        code = take((char *)&whole + STREAM_END, sizeof whole - STREAM_END, theirs + their_end,
                    size - their_end, error);
    return code ? code : cx_sink_open(client, &whole, state, state_bytes, ret_sink, error);
}
