/* SPDX-License-Identifier: Apache-2.0
 *
 * Decompresses a source in bounded memory: gzip, deflate, zstd, lz4 frames and brotli.
 */
#ifndef CHXA_TOOL_LOAD_UNPACK_H
#define CHXA_TOOL_LOAD_UNPACK_H

#include "load_source.h"

struct load_unpack;

/*
 * Reads the first bytes, which tell the compression. `named` is what the file's name suggests, or
 * NULL. It decides where the content cannot (brotli, an empty file), and always if `is_certain`.
 * Returns NULL after a fault. The source must outlive the result.
 */
struct load_unpack *load_unpack_open(struct load_source *source, const char *named, bool is_certain,
                                     struct load_fault *fault);
/* Returns the name of the compression, such as "gzip"; NULL if the source is not compressed. */
const char *load_unpack_name(const struct load_unpack *unpack);
/* Reads up to `room` decompressed bytes. Returns their number, 0 at the end, or -1. Data that is
 * cut short is an error. */
ptrdiff_t load_unpack_read(struct load_unpack *unpack, char *buffer, size_t room,
                           struct load_fault *fault);
/* Frees the decompressor, but not its source. NULL is allowed. */
void load_unpack_free(struct load_unpack *unpack);

#endif
