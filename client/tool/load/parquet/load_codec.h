/* SPDX-License-Identifier: Apache-2.0
 *
 * Decompresses one page of a Parquet file, in memory.
 */
#ifndef CHXA_TOOL_LOAD_CODEC_H
#define CHXA_TOOL_LOAD_CODEC_H

#include <stdbool.h>
#include <stddef.h>

/* Decompresses `from` into `to`. `codec` is Parquet's CompressionCodec. False if it is unknown, or
 * the result does not have `size` bytes. */
bool load_codec_expand(unsigned codec, const unsigned char *from, size_t len, unsigned char *to,
                       size_t size);

#endif
