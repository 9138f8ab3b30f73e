/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and extends a part's checksums.txt, which lists the size and hash of each file.
 *
 * The first line has the format version. The content follows, either plain (version 3) or in native
 * compression blocks (version 4, body_decode.c). It holds the number of files, and for each file
 * its name, size, hash and a "compressed" byte. If that is set, the uncompressed size and hash
 * follow. Numbers are varints, hashes 16 bytes. A projection is one entry. A file is hashed in
 * pieces of 2048 bytes, each seeded with the previous hash.
 *
 * The input is not trusted: damage gives -EBADMSG.
 *
 * Threads: any worker; reading blocks.
 */
#ifndef CHXA_CH_PART_CHECKSUMS_H
#define CHXA_CH_PART_CHECKSUMS_H

#include "base/buf.h"
#include "format/city_hash.h"

#include <stddef.h>
#include <stdint.h>

#define PART_PIECE_BYTES 2048u
#define PART_HASH_BYTES  32u /* in hex */

#define PART_CHECKSUMS_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct part_checksum {
    const char *name; /* points into content; not NUL-terminated */
    size_t name_len;
    uint64_t bytes;
    struct city_hash hash;
    uint64_t plain_bytes; /* uncompressed size; 0: the file is not compressed */
    struct city_hash plain_hash;
};

struct part_checksums {
    struct buf content;
    size_t head_bytes; /* length of the file count at the start of content */
    struct part_checksum *files;
    size_t n_files;
};

/* 0, -EBADMSG, or another negative errno. Clear the result even after an error. */
int part_checksums_read(int dir, struct part_checksums *ret_checksums);
/* The same, from the bytes of the file. False if they are damaged. */
bool part_checksums_decode(const struct buf *raw, struct part_checksums *ret_checksums);
void part_checksums_clear(struct part_checksums *checksums);

/* NULL if the file is not listed. */
const struct part_checksum *part_checksums_find(const struct part_checksums *checksums,
                                                const char *name);

/* True for a file of a full-text index: ClickHouse 25.8 lists those with no size and no hash. */
bool part_checksum_is_placeholder(const struct part_checksum *file);
/* Returns the entry that vouches for the file's content, or NULL. */
const struct part_checksum *part_checksums_voucher(const struct part_checksums *checksums,
                                                   const char *name);

/* Computes a file's hash. It starts as all zeros. */
struct part_file_hash {
    struct city_hash hash; /* of the whole pieces so far */
    char piece[PART_PIECE_BYTES];
    size_t piece_len;
};
void part_file_hash_add(struct part_file_hash *file, const char *data, size_t len);
struct city_hash part_file_hash_end(const struct part_file_hash *file);

/* Builds a checksums.txt (version 3) with one more file. */
void part_checksums_add(const struct part_checksums *checksums, const char *name, uint64_t bytes,
                        struct city_hash hash, struct buf *ret_text);

/* ClickHouse's hash of a whole part: system.parts.hash_of_all_files. */
void part_checksums_total(const struct part_checksums *checksums,
                          char ret_hex[PART_HASH_BYTES + 1]);
/* True if this is the list of the projection that has that entry in its part's list. */
bool part_checksums_are_of(const struct part_checksums *checksums,
                           const struct part_checksum *projection);

/* A hash of the columns' values, without indexes, projections and TTL. It is never 0. */
uint64_t part_checksums_values(const struct part_checksums *checksums);
/* Returns a hash of the names of those files. In a wide part, they have the names of the columns. */
uint64_t part_checksums_names(const struct part_checksums *checksums);
/* ClickHouse's sipHash128. */
struct city_hash part_sip_hash(const char *from, size_t len);

#endif
