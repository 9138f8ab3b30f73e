/* SPDX-License-Identifier: Apache-2.0
 *
 * The text format of the state that the caller stores with each checkpoint, and of a sink's
 * transaction ids. Pure: no requests, no clock. For example:
 *
 *   chxa-sink 1 orders.3 7 42 1041   version; sink's name; epoch of the writer that made the state;
 *                                    number (seq) of the last transaction that it had prepared, 0:
 *                                    none in this epoch; checkpoint
 *   1040 orders.3:7:41:1f3a9c00      checkpoint and id of each prepared transaction that waits,
 *                                    oldest first
 *   1041 orders.3:7:42:1f3a9c00
 *   2ab4393b                         CRC-32 (IEEE 802.3) of the lines before
 *
 * A new format gets a new version number, and old ones stay readable (sink_state_binary.h has the
 * first): never remove the vectors in tests/unit/client. The decoder accepts only text that the encoder would reproduce byte for byte,
 * and only ids of this sink, in order.
 */
#ifndef CX_SINK_STATE_H
#define CX_SINK_STATE_H

#include "client/include/chxa/chxa.h"

#define CX_SINK_NAME_BYTES_MAX 200u   /* so that an id made from it is not too long */
#define CX_SINK_PENDING_MAX    10000u /* the most that one recovery accepts */

#define CX_SINK_STATE_NEWER "it was written by a newer version of the library"

/* Prepared, and not known to be committed. */
struct cx_sink_entry {
    uint64_t checkpoint;
    uint64_t seq;
    char xid[CHXA_XID_BYTES_MAX + 1];
};

struct cx_sink_state {
    char name[CX_SINK_NAME_BYTES_MAX + 1];
    uint64_t epoch, seq, checkpoint;
    struct cx_sink_entry *entries; /* owned; sorted by seq and checkpoint */
    size_t n_entries;
};

/* A valid id of 1-200 characters. */
bool cx_sink_name_valid(const char *name);

/* Builds "<name>:<epoch>:<seq>:<start>". start is 8 random hex digits per open sink, so two writers
 * with the same epoch never share a transaction. name must be valid; ret_xid needs
 * CHXA_XID_BYTES_MAX + 1 bytes. */
void cx_sink_xid(const char *name, uint64_t epoch, uint64_t seq, const char *start, char *ret_xid);
/* Parses such an id. False if it does not belong to this sink. No id matches two sinks. */
bool cx_sink_xid_read(const char *name, const char *xid, uint64_t *ret_epoch, uint64_t *ret_seq);

/* The checksum of both formats. */
uint32_t cx_sink_state_crc(const void *bytes, size_t len);

/* 0 or NO_MEMORY. Free *ret_bytes with chxa_free. */
int cx_sink_state_encode(const struct cx_sink_state *state, void **ret_bytes, size_t *ret_len);
/* Decodes a state, which must belong to the sink `name`. Errors: STATE_REFUSED, with a static
 * reason in *ret_why; NO_MEMORY. Clear *ret_state with cx_sink_state_clear. */
int cx_sink_state_decode(const char *name, const void *bytes, size_t len,
                         struct cx_sink_state *ret_state, const char **ret_why);
void cx_sink_state_clear(struct cx_sink_state *state);

#endif
