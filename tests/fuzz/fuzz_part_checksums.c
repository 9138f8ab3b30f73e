/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of a part's checksums.txt: one that is read and gets a file more must be read again, with that file. The first byte
 * chooses what the rest is: the whole file, or the content of one in the old format or the new; its blocks' checksums nothing
 * would ever get past.
 */
#include "base/buf.h"
#include "base/bytes.h"
#include "fuzz/folder.h"
#include "fuzz/target.h"
#include "staging/part_checksums.h"
#include "staging/part_dirs.h"

#define ADDED "minmax_added.idx"

static void check_one_more(int dir, const struct part_checksums *checksums)
{
    struct part_checksums again;
    struct buf text = {0};
    char before[PART_HASH_BYTES + 1], after[PART_HASH_BYTES + 1];
    if (part_checksums_find(checksums, ADDED))
        return;
    part_checksums_add(checksums, ADDED, 7, (struct city_hash){1, 2}, &text);
    fuzz_put_file(dir, CHECKSUMS_FILE, text.data, text.len);
    assert(part_checksums_read(dir, &again) == 0);
    const struct part_checksum *added = part_checksums_find(&again, ADDED);
    assert(again.n_files == checksums->n_files + 1 && added && added->bytes == 7 &&
           added->hash.high == 2);
    part_checksums_total(checksums, before);
    part_checksums_total(&again, after);
    assert(strcmp(before, after) != 0);
    part_checksums_clear(&again);
    buf_clear(&text);
}

/* As one block that is not compressed. */
static void put_block(struct buf *text, const char *content, size_t len)
{
    char head[9] = {0x02}, hash[16];
    struct buf block = {0};
    bytes_put(head + 1, len + sizeof head, 4);
    bytes_put(head + 5, len, 4);
    buf_append(&block, head, sizeof head);
    buf_append(&block, content, len);
    struct city_hash sum = city_hash_128(block.data, block.len);
    bytes_put(hash, sum.low, 8);
    bytes_put(hash + 8, sum.high, 8);
    buf_append(text, hash, sizeof hash);
    buf_append(text, block.data, block.len);
    buf_clear(&block);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    char *content = fuzz_text(data + 1, size - 1), folder[] = FUZZ_FOLDER;
    struct buf text = {0};
    if (data[0] % 3 == 1)
        buf_puts(&text, "checksums format version: 3\n");
    else if (data[0] % 3 == 2)
        buf_puts(&text, "checksums format version: 4\n");
    if (data[0] % 3 == 2)
        put_block(&text, content, size - 1);
    else
        buf_append(&text, content, size - 1);
    int dir = fuzz_make_folder(folder);
    fuzz_put_file(dir, CHECKSUMS_FILE, buf_str(&text), text.len);
    struct part_checksums checksums;
    if (part_checksums_read(dir, &checksums) == 0)
        check_one_more(dir, &checksums);
    part_checksums_clear(&checksums);
    unlinkat(dir, CHECKSUMS_FILE, 0);
    close(dir);
    rmdir(folder);
    free(content);
    buf_clear(&text);
    return 0;
}
