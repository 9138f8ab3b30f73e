/* SPDX-License-Identifier: Apache-2.0
 *
 * The frames of part_stream.h, for both ends. Internal to this folder. Pure; any thread.
 */
#ifndef CHXA_STAGING_STREAM_PART_FRAME_H
#define CHXA_STAGING_STREAM_PART_FRAME_H

#include "base/buf.h"
#include "record/record.h"
#include "staging/part_checksums.h"

enum frame_kind {
    FRAME_HEAD = 'H',
    FRAME_PART = 'P',
    FRAME_PROJECTION = 'D',
    FRAME_FILE = 'F',
    FRAME_END = 'E'
};

/* Offsets in a frame */
enum { FRAME_KIND, FRAME_NAME_LEN, FRAME_CONTENT_LEN, FRAME_NAME = FRAME_CONTENT_LEN + 8 };
#define FRAME_NAME_BYTES_MAX 255u

/* Offsets in the content of FRAME_PART */
enum {
    FRAME_ROWS = 0,
    FRAME_BYTES = 8,
    FRAME_DISK = 16,
    FRAME_CHECKSUM = 20,
    FRAME_PART_BYTES = FRAME_CHECKSUM + CHXA_HASH_HEX_BYTES
};

/* Appends a frame up to its content. */
void frame_begin(enum frame_kind kind, const char *name, uint64_t content_bytes, struct buf *out);

#endif
