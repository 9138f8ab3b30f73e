/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of a stream of parts. A refused stream must leave no part, and an accepted one only
 * its own. The first byte sets the size of the pieces. With its lowest bit, the stream gets the
 * checksums of its parts and its seal put right, which nothing would ever get past.
 */
#include "base/bytes.h"
#include "fuzz/folder.h"
#include "fuzz/target.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"
#include "staging/stream/part_frame.h"
#include "staging/stream/part_stream.h"

#define XID "x"

static void mend_checksums(char *stream, size_t at, size_t len)
{
    char *checksum = NULL, hex[HASH_HEX_BYTES + 1];
    while (len - at >= FRAME_NAME) {
        size_t head = FRAME_NAME + (size_t)(unsigned char)stream[at + FRAME_NAME_LEN];
        uint64_t bytes = bytes_get(stream + at + FRAME_CONTENT_LEN, 8);
        if (head > len - at || bytes > len - at - head)
            return;
        if (checksum) {
            hash_of(stream + at + head, (size_t)bytes, hex);
            memcpy(checksum, hex, HASH_HEX_BYTES);
        }
        bool is_part = stream[at] == FRAME_PART && bytes == FRAME_PART_BYTES;
        checksum = is_part ? stream + at + head + FRAME_CHECKSUM : NULL;
        at += head + (size_t)bytes;
    }
}

static uint64_t new_number(void *last)
{
    return ++*(uint64_t *)last;
}

static int count_entry(void *n, int dir, const struct dirent64 *entry)
{
    (void)dir, (void)entry;
    ++*(size_t *)n;
    return 0;
}

static size_t count_entries(int dir)
{
    size_t n = 0;
    assert(dirs_each(dir, count_entry, &n) == 0);
    return n;
}

static void unpack(const struct part_stream_head *head, char *stream, size_t at, size_t len,
                   uint8_t mode)
{
    char root[] = FUZZ_FOLDER, *roots[] = {root};
    int dir = fuzz_make_folder(root), code = 0, staged;
    struct error error = {0};
    struct chxa_write entry = {.target = {.roots = roots, .n_roots = 1}};
    uint64_t last = 0;
    const struct part_destination to = {
        .xid = XID, .entry = &entry, .old_syntax = mode & 2, .number = new_number, .arg = &last};
    assert(dirs_open_staged(root, XID, true, &staged, &error) == 0);
    size_t n_notes = count_entries(dirs_open_at(staged, "."));
    struct part_unpack *unpacking = part_unpack_new(head, stream, at, &to);
    size_t seal_at = mode & 1 && len - at > HASH_HEX_BYTES ? len - HASH_HEX_BYTES : len;
    for (size_t n; code == 0 && at < len; at += n) {
        size_t left = (at < seal_at ? seal_at : len) - at, piece = 1 + (size_t)(mode >> 2) * 100;
        if (at == seal_at)
            memcpy(stream + at, entry.body_hash, HASH_HEX_BYTES);
        n = piece < left ? piece : left;
        code = part_unpack_put(unpacking, stream + at, n, &error);
    }
    if (code || part_unpack_end(unpacking, &error))
        part_unpack_discard(unpacking);
    else
        assert(entry.n_parts == head->n_parts && entry.rows == head->rows);
    part_unpack_free(unpacking);
    assert(count_entries(staged) == n_notes + entry.n_parts);
    assert(count_entries(dirs_open_at(dir, STAGING_AREA)) == 1);
    assert(dirs_remove_tree(dir, STAGING_AREA) == 0 && rmdir(root) == 0);
    close(dir);
    entry.target = (struct chxa_target){0};
    chxa_write_clear(&entry);
    error_clear(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    char *stream = fuzz_text(data + 1, size - 1);
    struct part_stream_head head = {0};
    struct error error = {0};
    size_t at;
    if (part_stream_read_head(stream, size - 1, &head, &at, &error) == 0 && at) {
        if (data[0] & 1)
            mend_checksums(stream, at, size - 1);
        unpack(&head, stream, at, size - 1, data[0]);
    }
    part_stream_head_clear(&head);
    error_clear(&error);
    free(stream);
    return 0;
}
