/* SPDX-License-Identifier: Apache-2.0
 *
 * The stream of parts: the staged parts of one table, as they travel to another node.
 *
 *   stream  "chxa parts 1\n" head part… end
 *   part    a frame P, and its files; then for each projection a frame D, and its files
 *   frame   kind (1 byte), length of the name (1), length of the content (8), name, content
 *
 *   kind  name            content
 *   H     none            JSON: the members of struct part_stream_head
 *   P     the part's      rows (8), bytes (8), disk (4) and checksum (64), from the sender's record
 *   D     the folder's    none
 *   F     the file's      its bytes. The first file of each folder is checksums.txt
 *   E     none            the seal (64)
 *
 * Numbers are little-endian. Every byte is checked once. The record's checksum vouches for the part's
 * checksums.txt, and that for the files and projections that it lists. The seal is the SHA-256, in hex,
 * of all that comes before its frame, except the contents of those listed files. So the sender hashes
 * little, and damage on its own disk shows too.
 *
 * The input is not trusted. The receiver names the part's folder itself, and no name can leave it.
 *
 * Threads: the head's functions are pure. The others block: any worker, one at a time for an object.
 */
#ifndef CHXA_STAGING_STREAM_PART_STREAM_H
#define CHXA_STAGING_STREAM_PART_STREAM_H

#include "base/buf.h"
#include "base/error.h"
#include "record/record.h"

#define PART_STREAM_FORMAT         1u
#define PART_STREAM_HEAD_BYTES_MAX (16u << 20)

/* ---- the head (part_stream.c) ---- */

/* A head that was read owns its texts. */
struct part_stream_head {
    char *database, *table;
    char *view;      /* what made all the rows; NULL: a client wrote some */
    char *zookeeper; /* this and the paths: the sender's replica, as in tables/replica.h */
    char *path, *own_path;
    int64_t metadata_version; /* of that replica now; negative: it has none */
    char **schemas;           /* each fingerprint that the sender's commit checks; at least one */
    size_t n_schemas;
    uint64_t quorum;
    uint64_t n_parts, rows, bytes; /* the totals of the stream */
};
void part_stream_head_clear(struct part_stream_head *head);

/* Appends the start of a stream. */
void part_stream_put_head(const struct part_stream_head *head, struct buf *out);
/* Reads the start of a stream. *ret_used is its length, or 0 if `data` does not have all of it yet.
 * 0 or INVALID_REQUEST. */
int part_stream_read_head(const char *data, size_t len, struct part_stream_head *ret_head,
                          size_t *ret_used, struct error *error);

/* ---- sending (part_pack.c) ---- */

struct part_source {
    const char *root;
    const struct chxa_part *part;
};

struct part_pack;

/* Returns a packer for the head->n_parts sources. They and xid are borrowed. Does not block. */
struct part_pack *part_pack_new(const struct part_stream_head *head, const char *xid,
                                const struct part_source *sources);
/* Fills `to` with the next bytes. *ret_len is less than room only at the end. PARTS_LOST: a part is
 * missing or damaged. Other errors as in part_files.h. Do not read on after an error. */
int part_pack_read(struct part_pack *pack, char *to, size_t room, size_t *ret_len,
                   struct error *error);
/* Frees the packer, and only closes descriptors: no file changes. NULL is fine. */
void part_pack_free(struct part_pack *pack);

/* ---- receiving (part_unpack.c) ---- */

/* All borrowed until part_unpack_free. */
struct part_destination {
    const char *xid;
    /* Has the target's roots, and gets parts, rows, bytes and body_hash. A part goes to the root with
     * the index that it had at the sender, or else to the first. */
    struct chxa_write *entry;
    bool old_syntax;
    bool starts_writing;           /* a sync will follow: large files go to the disk at once */
    uint64_t (*number)(void *arg); /* a new part number */
    void *arg;
};

struct part_unpack;

/* Returns an unpacker for the rest of a stream. start, len: the bytes that the head was read from.
 * Does not block. */
struct part_unpack *part_unpack_new(const struct part_stream_head *head, const char *start,
                                    size_t len, const struct part_destination *destination);
/*
 * Stages the next bytes, which are not durable yet. After an error, only discard and free.
 *   INVALID_REQUEST  the stream is malformed, or its seal is wrong
 *   PARTS_LOST       a part differs from its checksums.txt, or from the sender's record
 * and the errors of part_files.h.
 */
int part_unpack_put(struct part_unpack *unpack, const char *data, size_t len, struct error *error);
/* Returns 0 if the stream has ended, else BODY_TRUNCATED. Does not block. */
int part_unpack_end(const struct part_unpack *unpack, struct error *error);
/* Removes all that was staged, as far as the disk allows. */
void part_unpack_discard(struct part_unpack *unpack);
/* Frees the unpacker. Does not block after a stream that has ended, or was discarded. NULL is
 * fine. */
void part_unpack_free(struct part_unpack *unpack);

#endif
