/* SPDX-License-Identifier: Apache-2.0
 *
 * See sink_state.h.
 */
#include "client/src/sink_state.h"

#include "client/src/internal.h"
#include "client/src/sink_state_binary.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VERSION     1u
#define START_CHARS 8u

/* ---- ids ---- */

bool cx_sink_name_valid(const char *name)
{
    return name && strlen(name) <= CX_SINK_NAME_BYTES_MAX && chxa_xid_valid(name);
}

void cx_sink_xid(const char *name, uint64_t epoch, uint64_t seq, const char *start, char *ret_xid)
{
    int len = snprintf(ret_xid, CHXA_XID_BYTES_MAX + 1, "%s:%" PRIu64 ":%" PRIu64 ":%s", name,
                       epoch, seq, start);
    assert(len > 0 && (unsigned)len <= CHXA_XID_BYTES_MAX);
}

bool cx_sink_xid_read(const char *name, const char *xid, uint64_t *ret_epoch, uint64_t *ret_seq)
{
    char start[START_CHARS + 1], again[CHXA_XID_BYTES_MAX + 1];
    size_t len = strlen(name);
    uint64_t epoch, seq;
    if (strncmp(xid, name, len) != 0 ||
        sscanf(xid + len, ":%" SCNu64 ":%" SCNu64 ":%8[0-9a-f]", &epoch, &seq, start) != 3 ||
        strlen(start) != START_CHARS)
        return false;
    cx_sink_xid(name, epoch, seq, start, again);
    if (strcmp(xid, again) != 0)
        return false;
    *ret_epoch = epoch;
    *ret_seq = seq;
    return true;
}

/* ---- to text ---- */

uint32_t cx_sink_state_crc(const void *bytes, size_t len)
{
    const unsigned char *data = bytes;
    uint32_t crc = 0xffffffffu;
    for (size_t i = 0; i < len; i++) {
        crc ^= data[i];
        for (int bit = 0; bit < 8; bit++)
            crc = (crc >> 1) ^ (crc & 1 ? 0xedb88320u : 0);
    }
    return ~crc;
}

int cx_sink_state_encode(const struct cx_sink_state *state, void **ret_bytes, size_t *ret_len)
{
    struct cx_buf buf = {0};
    cx_buf_printf(&buf, "chxa-sink %u %s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", VERSION,
                  state->name, state->epoch, state->seq, state->checkpoint);
    for (size_t i = 0; i < state->n_entries; i++)
        cx_buf_printf(&buf, "%" PRIu64 " %s\n", state->entries[i].checkpoint,
                      state->entries[i].xid);
    if (!buf.failed)
        cx_buf_printf(&buf, "%08" PRIx32 "\n", cx_sink_state_crc(buf.data, buf.len));
    if (buf.failed) {
        cx_buf_clear(&buf);
        return CHXA_ERR_NO_MEMORY;
    }
    *ret_bytes = buf.data;
    *ret_len = buf.len;
    return 0;
}

/* ---- from text ---- */

/* Parses leniently: the caller encodes the result again and compares it with the input. */
static int read_lines(char *text, struct cx_sink_state *state)
{
    size_t n_lines = 0;
    for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++)
        n_lines++;
    if (n_lines < 2 || n_lines - 2 > CX_SINK_PENDING_MAX)
        return CHXA_ERR_STATE_REFUSED;
    state->entries = cx_alloc(n_lines * sizeof *state->entries);
    if (state->entries == NULL)
        return CHXA_ERR_NO_MEMORY;
    if (sscanf(strsep(&text, "\n"), "%*s %*u %200s %" SCNu64 " %" SCNu64 " %" SCNu64, state->name,
               &state->epoch, &state->seq, &state->checkpoint) != 4)
        return CHXA_ERR_STATE_REFUSED;
    for (; state->n_entries < n_lines - 2; state->n_entries++) {
        struct cx_sink_entry *entry = &state->entries[state->n_entries];
        if (sscanf(strsep(&text, "\n"), "%" SCNu64 " %280s", &entry->checkpoint, entry->xid) != 2)
            return CHXA_ERR_STATE_REFUSED;
    }
    return 0;
}

/* Returns why a well-formed state is invalid, or NULL. */
static const char *what_is_wrong(const char *name, struct cx_sink_state *state)
{
    uint64_t epoch, last_epoch = 0, last_seq = 0, last_checkpoint = 0;
    if (strcmp(state->name, name) != 0)
        return "it belongs to another sink";
    for (size_t i = 0; i < state->n_entries; i++) {
        struct cx_sink_entry *entry = &state->entries[i];
        if (!cx_sink_xid_read(name, entry->xid, &epoch, &entry->seq))
            return "it names a transaction of another sink";
        bool in_order = epoch > last_epoch || (epoch == last_epoch && entry->seq > last_seq);
        if (i && (!in_order || entry->checkpoint < last_checkpoint))
            return "its transactions are out of order";
        if (epoch > state->epoch || (epoch == state->epoch && entry->seq > state->seq))
            return "it names a transaction that was begun after it was made";
        last_epoch = epoch;
        last_seq = entry->seq;
        last_checkpoint = entry->checkpoint;
    }
    return state->n_entries && last_checkpoint > state->checkpoint
               ? "it names a checkpoint that is newer than itself"
               : NULL;
}

/* Fills *state, also partly after an error. Sets *why if it knows more than "damaged". */
static int read_text(const void *bytes, size_t len, struct cx_sink_state *state, const char **why)
{
    unsigned version = 0;
    void *again = NULL;
    size_t again_len = 0;
    char *text = cx_alloc(len + 1);
    if (text == NULL)
        return CHXA_ERR_NO_MEMORY;
    memcpy(text, bytes, len);
    int code = CHXA_ERR_STATE_REFUSED;
    if (sscanf(text, "chxa-sink %u", &version) != 1)
        *why = "it is not the state of a sink";
    else if (version > VERSION)
        *why = CX_SINK_STATE_NEWER;
    else
        code = read_lines(text, state);
    if (code == 0)
        code = cx_sink_state_encode(state, &again, &again_len);
    if (code == 0 && (again_len != len || memcmp(again, bytes, len) != 0))
        code = CHXA_ERR_STATE_REFUSED;
    free(again);
    free(text);
    return code;
}

int cx_sink_state_decode(const char *name, const void *bytes, size_t len,
                         struct cx_sink_state *ret_state, const char **ret_why)
{
    struct cx_sink_state state = {0};
    const char *why = "it is damaged";
    int code = cx_sink_state_is_binary(bytes, len)
                   ? cx_sink_state_read_binary(bytes, len, &state, &why)
                   : read_text(bytes, len, &state, &why);
    if (code == 0)
        why = what_is_wrong(name, &state);
    if (why == NULL) {
        *ret_state = state;
        return 0;
    }
    cx_sink_state_clear(&state);
    *ret_why = why;
    return code ? code : CHXA_ERR_STATE_REFUSED;
}

void cx_sink_state_clear(struct cx_sink_state *state)
{
    free(state->entries);
    *state = (struct cx_sink_state){0};
}
