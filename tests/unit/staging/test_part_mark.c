/* SPDX-License-Identifier: Apache-2.0
 *
 * checksums.txt as ClickHouse wrote it (tests/unit/staging/checksums), and damaged in every way; marks in staged parts.
 */
#include "staging/part_mark.h"

#include "base/mem.h"
#include "lib/suite.h"
#include "staging/part_dirs.h"
#include "unit/staging/part_lab.h"

#include <errno.h>

#define PLAIN_HEAD "checksums format version: 3\n"
/* One file, a.bin, of 5 bytes, compressed: of 9. */
#define PLAIN_LIST                                                                                 \
    PLAIN_HEAD "\x01\x05"                                                                          \
               "a.bin"                                                                             \
               "\x05"                                                                              \
               "0123456789abcdef"                                                                  \
               "\x01\x09"                                                                          \
               "fedcba9876543210"

static const struct {
    const char *file, *total;
} samples[] = {
    {"18.16", "a7dbdcfbf95b7af136de8a651e732065"},
    {"26.7-compact", "ba190cb495075d7d6644d2498594c698"},
    {"26.7-wide-projection", "de45b68be67493d1ec310a4062efe960"},
};

static int part = -1;

static void put(const char *name, const void *data, size_t len)
{
    unlinkat(part, name, 0);
    int fd = openat(part, name, O_WRONLY | O_CREAT | O_EXCL, 0640);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(dirs_write(fd, data, len), 0);
    close(fd);
}

static size_t get(const char *path, char *to, size_t room)
{
    int fd = open(path, O_RDONLY);
    ck_assert_msg(fd >= 0, "%s: %s", path, strerror(errno));
    ssize_t len = read(fd, to, room);
    ck_assert_int_ge(len, 0);
    ck_assert_int_lt(len, (ssize_t)room);
    close(fd);
    to[len] = '\0';
    return (size_t)len;
}

static size_t sample_read(int i, char *to, size_t room)
{
    return get(path_of(CHXA_SOURCE_DIR "/tests/unit/staging/checksums", samples[i].file), to, room);
}

static void part_setup(void)
{
    setup();
    ck_assert_int_eq(mkdir(path_of(table, "all_1_1_0"), 0750), 0);
    part = dirs_open(path_of(table, "all_1_1_0"));
    ck_assert_int_ge(part, 0);
}

static void part_teardown(void)
{
    dirs_close(&part);
    teardown();
}

static const char *total(void)
{
    static char hex[4][PART_HASH_BYTES + 1];
    static unsigned turn;
    char *to = hex[turn++ % 4];
    ck_assert_int_eq(part_mark_hash(part, to), 0);
    return to;
}

START_TEST(test_samples)
{
    char text[1024];
    put("checksums.txt", text, sample_read(_i, text, sizeof text));
    ck_assert_str_eq(total(), samples[_i].total);
}

START_TEST(test_add)
{
    char text[1024], kept[1024];
    struct stat first, second;
    size_t len = sample_read(_i, text, sizeof text);
    put("checksums.txt", text, len);
    /* ClickHouse's own names for the same files; and what a try that was cut off left. */
    ck_assert_int_eq(linkat(part, "checksums.txt", part, "own.txt", 0), 0);
    ck_assert_int_eq(linkat(part, "checksums.txt", part, "new~", 0), 0);
    ck_assert_int_eq(part_mark_add(part, PART_MARK_FILE, "one", false), 0);
    ck_assert_uint_eq(get(path_of(table, "all_1_1_0/own.txt"), kept, sizeof kept), len);
    ck_assert_int_eq(memcmp(kept, text, len), 0);
    ck_assert_int_ne(faccessat(part, "new~", F_OK, 0), 0);
    get(path_of(table, "all_1_1_0/" PART_MARK_FILE), kept, sizeof kept);
    ck_assert_str_eq(kept, "one");
    const char *one = total();
    ck_assert_str_ne(one, samples[_i].total);
    ck_assert_int_eq(fstatat(part, "checksums.txt", &first, 0), 0);
    ck_assert_uint_eq(first.st_mode & 07777, 0640);
    /* The same again changes nothing, another text is refused, another file is added. */
    ck_assert_int_eq(part_mark_add(part, PART_MARK_FILE, "one", false), 0);
    ck_assert_int_eq(part_mark_add(part, PART_MARK_FILE, "two", false), -EEXIST);
    ck_assert_int_eq(fstatat(part, "checksums.txt", &second, 0), 0);
    ck_assert_uint_eq(first.st_ino, second.st_ino);
    ck_assert_str_eq(total(), one);
    ck_assert_int_eq(part_mark_add(part, "minmax_chxa-2.idx", "one", false), 0);
    ck_assert_str_ne(total(), one);
}

START_TEST(test_staged)
{
    make_part(table, "all_2_2_0", "7");
    make_file(table, "all_2_2_0/metadata_version.txt", "0");
    make_file(table, "all_2_2_0/checksums.txt", PLAIN_HEAD);
    int fd = open(path_of(table, "all_2_2_0/checksums.txt"), O_WRONLY | O_APPEND);
    ck_assert_int_eq(write(fd, "", 1), 1); /* no files */
    close(fd);
    char text[8192], mark[900] = {0};
    struct chxa_part plain = link_part("all_2_2_0", 5), marked;
    get(path_of(root, "chxa/t-" XID "/5/metadata_version.txt"), text, sizeof text);
    ck_assert_str_eq(text, "0");
    memset(mark, 'x', sizeof mark - 1);
    ck_assert_int_eq(part_link(table, "all_2_2_0", false, root, 0, XID, 5, mark, 12, &marked, &err),
                     0);
    ck_assert_str_ne(marked.checksum, plain.checksum);
    get(path_of(root, "chxa/t-" XID "/5/metadata_version.txt"), text, sizeof text);
    ck_assert_str_eq(text, "12");
    get(path_of(table, "all_2_2_0/metadata_version.txt"), text, sizeof text);
    ck_assert_str_eq(text, "0");
    ck_assert(exists(path_of(root, "chxa/t-" XID "/5/" PART_MARK_FILE)) &&
              !exists(path_of(table, "all_2_2_0/" PART_MARK_FILE)));
    /* A damaged part leaves nothing. */
    make_file(table, "all_2_2_0/checksums.txt", "");
    struct chxa_part none = {0};
    ck_assert_int_eq(part_link(table, "all_2_2_0", false, root, 0, XID, 5, "m", 1, &none, &err),
                     CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/5")));
    chxa_part_clear(&plain);
    chxa_part_clear(&marked);
}

/* Read, added to and hashed: whole or refused. */
static void try_damaged(const char *text, size_t len, bool must_fail)
{
    char hex[PART_HASH_BYTES + 1];
    put("checksums.txt", text, len);
    int read = part_mark_hash(part, hex), added = part_mark_add(part, PART_MARK_FILE, "one", false);
    ck_assert_int_eq(read, added);
    ck_assert_msg(read == -EBADMSG || (read == 0 && !must_fail), "%zu bytes: %d", len, read);
}

START_TEST(test_damaged)
{
    char text[1024];
    size_t len = sample_read(_i, text, sizeof text);
    for (size_t cut = 0; cut < len; cut++)
        try_damaged(text, cut, true);
    for (size_t at = 0; at < len; at++) {
        text[at] ^= 0x55;
        try_damaged(text, len, true);
        text[at] ^= 0x55;
    }
    text[len] = 'x';
    try_damaged(text, len + 1, true);
}

/* Nothing but the numbers guards version 3. */
START_TEST(test_damaged_plain)
{
    static const char bytes[] = {0, 1, 0x7f, (char)0x80, (char)0xff};
    char text[] = PLAIN_LIST;
    size_t len = sizeof text - 1, head = strlen(PLAIN_HEAD);
    try_damaged(text, len, false);
    put("checksums.txt", text, len);
    ck_assert_uint_eq(strlen(total()), PART_HASH_BYTES);
    for (size_t cut = 0; cut < len; cut++)
        try_damaged(text, cut, true);
    for (size_t at = head; at < len; at++) {
        char was = text[at];
        for (size_t i = 0; i < sizeof bytes; i++) {
            text[at] = bytes[i];
            try_damaged(text, len, false);
        }
        text[at] = was;
    }
    static const char *const hostile[] = {
        "\xff\xff\xff\xff\xff\xff\xff\xff\x7f", /* files */
        "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
        "\x01\xff\xff\xff\xff\xff\xff\xff\xff\x7f aaaaaaaaaaaaaaaaaaaaaaaaaa", /* a name's length */
        "\x02\x05"
        "a.bin",
    };
    for (size_t i = 0; i < sizeof hostile / sizeof hostile[0]; i++) {
        char *whole = mem_printf(PLAIN_HEAD "%s", hostile[i]);
        try_damaged(whole, strlen(whole), true);
        free(whole);
    }
}

START_TEST(test_no_file)
{
    char hex[PART_HASH_BYTES + 1];
    ck_assert_int_eq(part_mark_hash(part, hex), -ENOENT);
    ck_assert_int_eq(symlinkat("/etc/passwd", part, "checksums.txt"), 0);
    ck_assert_int_eq(part_mark_hash(part, hex), -ELOOP);
    unlinkat(part, "checksums.txt", 0);
    ck_assert_int_eq(mkfifoat(part, "checksums.txt", 0600), 0);
    ck_assert_int_eq(part_mark_hash(part, hex), -EBADMSG);
    unlinkat(part, "checksums.txt", 0);
    ck_assert_int_eq(mkdirat(part, "checksums.txt", 0700), 0);
    ck_assert_int_eq(part_mark_hash(part, hex), -EISDIR);
}

int main(void)
{
    int n_samples = sizeof samples / sizeof samples[0];
    return suite_main(0, part_setup, part_teardown, {test_samples, n_samples},
                      {test_add, n_samples}, {test_staged, 1}, {test_damaged, n_samples},
                      {test_damaged_plain, 1}, {test_no_file, 1});
}
