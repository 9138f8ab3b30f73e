/* SPDX-License-Identifier: Apache-2.0
 *
 * See sink_state_binary.h.
 */
#include "client/src/sink_state_binary.h"

#include "client/src/internal.h"

#include <string.h>

#define MAGIC       "chxs"
#define MAGIC_BYTES (sizeof MAGIC - 1)
#define VERSION     1u

/* After the first read that does not fit, `failed` is set, and all reads give zero. */
struct reader {
    const unsigned char *bytes;
    size_t len, at;
    bool failed;
};

static uint64_t read_number(struct reader *reader, size_t bytes)
{
    uint64_t number = 0;
    reader->failed = reader->failed || bytes > reader->len - reader->at;
    for (size_t i = 0; i < bytes && !reader->failed; i++)
        number = number << 8U | reader->bytes[reader->at++];
    return number;
}

static void read_text(struct reader *reader, char *ret_text, size_t room)
{
    size_t len = (size_t)read_number(reader, 2);
    reader->failed = reader->failed || len >= room || len > reader->len - reader->at ||
                     memchr(reader->bytes + reader->at, '\0', len) != NULL;
    if (reader->failed)
        return;
    memcpy(ret_text, reader->bytes + reader->at, len);
    ret_text[len] = '\0';
    reader->at += len;
}

bool cx_sink_state_is_binary(const void *bytes, size_t len)
{
    return len >= MAGIC_BYTES && memcmp(bytes, MAGIC, MAGIC_BYTES) == 0;
}

int cx_sink_state_read_binary(const void *bytes, size_t len, struct cx_sink_state *state,
                              const char **why)
{
    struct reader reader = {.bytes = bytes, .len = len, .at = MAGIC_BYTES};
    uint64_t version = read_number(&reader, 1);
    if (version > VERSION)
        *why = CX_SINK_STATE_NEWER;
    if (version != VERSION || read_number(&reader, 1) != 0)
        return CHXA_ERR_STATE_REFUSED;
    read_text(&reader, state->name, sizeof state->name);
    state->epoch = read_number(&reader, 8);
    state->seq = read_number(&reader, 8);
    state->checkpoint = read_number(&reader, 8);
    size_t n = (size_t)read_number(&reader, 4);
    if (reader.failed || n > CX_SINK_PENDING_MAX)
        return CHXA_ERR_STATE_REFUSED;
    state->entries = cx_alloc((n + 1) * sizeof *state->entries);
    if (state->entries == NULL)
        return CHXA_ERR_NO_MEMORY;
    for (; state->n_entries < n; state->n_entries++) {
        struct cx_sink_entry *entry = &state->entries[state->n_entries];
        entry->checkpoint = read_number(&reader, 8);
        read_text(&reader, entry->xid, sizeof entry->xid);
    }
    uint32_t crc = cx_sink_state_crc(bytes, reader.at);
    bool is_whole = read_number(&reader, 4) == crc && !reader.failed && reader.at == len;
    return is_whole ? 0 : CHXA_ERR_STATE_REFUSED;
}
