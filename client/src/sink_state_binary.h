/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a sink's state as revision 8f42924 wrote it. Nothing writes this format any more. Numbers
 * are big-endian, and a text is its length (2 bytes) followed by its characters:
 *
 *   "chxs", 1, 0     4 + 1 + 1   magic, version, zero
 *   name             text
 *   epoch, seq, checkpoint   8 each
 *   entries          4           their number; then for each its checkpoint (8) and its id (text)
 *   checksum         4           CRC-32 (IEEE 802.3) of all before it
 */
#ifndef CX_SINK_STATE_BINARY_H
#define CX_SINK_STATE_BINARY_H

#include "client/src/sink_state.h"

/* True if the bytes begin with the magic. */
bool cx_sink_state_is_binary(const void *bytes, size_t len);

/* Fills *state, also partly after an error, and checks only the form. Errors: NO_MEMORY;
 * STATE_REFUSED, which sets *why if it knows more than "damaged". */
int cx_sink_state_read_binary(const void *bytes, size_t len, struct cx_sink_state *state,
                              const char **why);

#endif
