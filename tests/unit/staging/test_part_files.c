/* SPDX-License-Identifier: Apache-2.0
 *
 * Listing, linking and syncing part directories, tried in a temporary directory without a server.
 */
#include "base/hash.h"
#include "base/mem.h"
#include "lib/suite.h"
#include "unit/staging/part_lab.h"

#include <errno.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

/* ---- listing ---- */

START_TEST(test_list)
{
    char second[96];
    snprintf(second, sizeof second, "%s/second", base);
    ck_assert_int_eq(mkdir(second, 0755), 0);
    make_part(table, "b_1_1_0", "1");
    make_part(table, "a_10_10_0", "1");
    make_part(table, "tmp_insert_a_2_2_0", "1");
    make_part(second, "a_2_2_0", "1");
    make_file(table, "c_1_1_0", "a file is no part");
    ck_assert_int_eq(symlink("/etc", path_of(table, "d_1_1_0")), 0);
    ck_assert_int_eq(mkdir(path_of(table, "detached"), 0755), 0);
    char *const paths[] = {table, second};
    struct part_list list = {0};
    struct part_entry none = {0};
    ck_assert_int_eq(part_list_read(&none, paths, 2, false, &list, &err), 0);
    ck_assert_uint_eq(list.n_entries, 3);
    ck_assert_str_eq(list.entries[0].name, "b_1_1_0");
    ck_assert_str_eq(list.entries[1].name, "a_2_2_0");
    ck_assert_uint_eq(list.entries[1].disk, 1);
    ck_assert_str_eq(list.entries[2].name, "a_10_10_0");
    ck_assert_uint_ne(list.entries[0].inode, 0);
    part_list_clear(&list);
    snprintf(second, sizeof second, "%s/none", base);
    char *const gone[] = {table, second};
    ck_assert_int_eq(part_list_read(&none, gone, 2, false, &list, &err), CHXA_E_IO_FAILED);
    ck_assert_ptr_nonnull(strstr(error_message(&err), second));
    ck_assert_uint_eq(list.n_entries, 0);
}

static size_t asked;
static bool moves; /* the part that is looked at first goes to an earlier disk */

/* The library's calls come here first. */
int statx(int dir, const char *restrict name, int flags, unsigned mask, struct statx *restrict to)
{
    asked++;
    if (moves) {
        ck_assert_int_eq(rename(path_of(target, name), path_of(table, name)), 0);
        moves = false;
    }
    return (int)syscall(SYS_statx, dir, name, flags, mask, to);
}

/* Nobody is asked about parts that were there before; and what is on its way to another disk is one part. */
START_TEST(test_list_behind)
{
    char *const paths[] = {table, target};
    struct part_entry last = {.name = "all_9_9_0", .max_block = 9};
    struct part_list list = {0};
    const char *const names[] = {"all_8_8_0", "all_9_9_0", "all_10_10_0", "all_11_11_0",
                                 "all_1_8_1"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        make_part(table, names[i], "1");
    make_part(target, "all_10_10_0", "1");
    asked = 0;
    ck_assert_int_eq(part_list_read(&last, paths, 2, false, &list, &err), 0);
    ck_assert_uint_eq(asked, 5);
    ck_assert_uint_eq(list.n_entries, 2);
    ck_assert_str_eq(list.entries[0].name, "all_10_10_0");
    ck_assert_uint_eq(list.entries[0].disk, 0);
    ck_assert_str_eq(list.entries[1].name, "all_11_11_0");
    part_list_clear(&list);
}

START_TEST(test_list_moving)
{
    char *const paths[] = {table, target};
    struct part_entry none = {0};
    struct part_list list = {0};
    make_part(target, "all_2_2_0", "1");
    moves = true;
    ck_assert_int_eq(part_list_read(&none, paths, 2, false, &list, &err), 0);
    ck_assert_uint_eq(list.n_entries, 1);
    ck_assert_uint_eq(list.entries[0].disk, 0);
    part_list_clear(&list);
}

/* What an INSERT has left, or a merge besides. */
static const struct {
    const char *names[3];
    bool old_syntax, merged;
} lists[] = {
    {{NULL}, false, false},
    {{"a_6_6_0", "b_7_7_0", "a_8_8_1"}, false, false},
    {{"a_6_6_0", "a_4_6_1"}, false, true},
    {{"a_6_6_0", "a_6_6_1"}, false, true},
    {{"a_6_7_1"}, false, true},
    {{"a_6_6_0", "a_6_6_0_7"}, false, true},
    {{"a_6_6_0_7"}, false, true},
    {{"20240101_20240101_6_6_0", "20240201_20240203_7_7_0"}, true, false},
    {{"20240101_20240101_6_6_0", "20240101_20240109_5_6_1"}, true, true},
};

START_TEST(test_list_merged)
{
    char *const paths[] = {table};
    struct part_entry last = {.name = "", .max_block = 5};
    struct part_list list = {0};
    for (size_t i = 0; i < 3 && lists[_i].names[i]; i++)
        make_part(table, lists[_i].names[i], "1");
    ck_assert_int_eq(part_list_read(&last, paths, 1, lists[_i].old_syntax, &list, &err), 0);
    ck_assert_int_eq(part_list_is_merged(&list), lists[_i].merged);
    part_list_clear(&list);
}

START_TEST(test_part_stands)
{
    char *const paths[] = {table}, *const elsewhere[] = {base, table};
    struct part_entry none = {0};
    struct part_list list = {0};
    make_part(table, "all_1_1_0", "1");
    ck_assert_int_eq(part_list_read(&none, paths, 1, false, &list, &err), 0);
    struct part_entry *part = &list.entries[0];
    ck_assert(part_stands(part, paths) && part_remains(part, paths, 1));
    part->inode++; /* another one under its name */
    ck_assert(!part_stands(part, paths) && !part_remains(part, paths, 1));
    /* As if it had been moved there. */
    ck_assert(!part_stands(part, elsewhere) && part_remains(part, elsewhere, 2));
    part->inode--;
    part->birth_ns++;
    ck_assert(!part_stands(part, paths) && !part_remains(part, paths, 1));
    ck_assert(!part_remains(part, elsewhere, 1));
    part_list_clear(&list);
}

/* ---- linking ---- */

START_TEST(test_link)
{
    make_part(table, "202401_4_4_0", "42\n");
    char projection[512];
    snprintf(projection, sizeof projection, "%s/202401_4_4_0/p.proj", table);
    ck_assert_int_eq(mkdir(projection, 0750), 0);
    make_file(projection, "data.bin", "xyz");
    for (int again = 0; again < 2; again++) {
        struct chxa_part part = link_part("202401_4_4_0", 1000000000000007u);
        ck_assert_str_eq(part.name, "202401_1000000000000007_1000000000000007_0");
        ck_assert_str_eq(part.partition_id, "202401");
        ck_assert_uint_eq(part.rows, 42);
        ck_assert_uint_eq(part.bytes, 3 + strlen("202401_4_4_0") + 10 + 3);
        char hex[HASH_HEX_BYTES + 1];
        hash_of("202401_4_4_0", strlen("202401_4_4_0"), hex);
        ck_assert_str_eq(part.checksum, hex);
        struct stat staged, file, from;
        const char *dir = path_of(root, "chxa/t-" XID "/1000000000000007");
        ck_assert_int_eq(stat(dir, &staged), 0);
        ck_assert_uint_eq(staged.st_ino, part.inode);
        ck_assert_uint_eq(staged.st_mode & 07777, 0750);
        ck_assert_int_eq(stat(path_of(dir, "p.proj/data.bin"), &file), 0);
        ck_assert_int_eq(stat(path_of(projection, "data.bin"), &from), 0);
        ck_assert_uint_eq(file.st_ino, from.st_ino);
        ck_assert_int_eq(stat(path_of(root, "chxa"), &staged), 0);
        ck_assert_uint_eq(staged.st_mode & 07777, 0700);
        chxa_part_clear(&part);
    }
}

START_TEST(test_link_no_rows)
{
    make_part(table, "all_1_1_0", "0");
    struct chxa_part part = {0};
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     0);
    ck_assert_ptr_null(part.name);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/5")));
}

static const char *const bad_counts[] = {
    "",      "\n",
    "x",     "-1",
    "1 2",   " 1",
    "1\n\n", "99999999999999999999",
    "0x10",  "1111111111111111111111111111111111111111111111111111111111",
};

START_TEST(test_link_bad_count)
{
    make_part(table, "all_1_1_0", bad_counts[_i]);
    struct chxa_part part = {0};
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert_ptr_null(part.name);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/5")));
}

static const char *const hostile_names[] = {"",
                                            ".",
                                            "..",
                                            "../../etc",
                                            "/etc",
                                            "detached",
                                            "tmp_insert_all_1_1_0",
                                            "all_1_1_0/..",
                                            "all_1_1_0\n"};

START_TEST(test_link_hostile)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = {0};
    ck_assert_int_eq(
        part_link(table, hostile_names[_i], false, root, 0, XID, 5, NULL, -1, &part, &err),
        CHXA_E_IO_FAILED);
    ck_assert_int_eq(
        part_link(table, "all_1_1_0", false, root, 0, "../x", 5, NULL, -1, &part, &err),
        CHXA_E_INVALID_XID);
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, "a/b", 5, NULL, -1, &part, &err),
                     CHXA_E_INVALID_XID);
    ck_assert_ptr_null(part.name);
}

START_TEST(test_link_symlinks)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = {0};
    /* A link among the files. */
    ck_assert_int_eq(symlink("/etc/passwd", path_of(table, "all_1_1_0/x.bin")), 0);
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/5")));
    ck_assert_int_eq(unlink(path_of(table, "all_1_1_0/x.bin")), 0);
    /* A link in place of the part. */
    ck_assert_int_eq(symlink("all_1_1_0", path_of(table, "all_2_2_0")), 0);
    ck_assert_int_eq(part_link(table, "all_2_2_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    /* A link in place of the transaction's folder, then of the staging area. */
    staged_remove(XID, (char *const[]){root}, 1, &err);
    ck_assert_int_eq(symlink(target, path_of(root, "chxa/t-" XID)), 0);
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert_int_eq(unlink(path_of(root, "chxa/t-" XID)), 0);
    ck_assert_int_eq(rmdir(path_of(root, "chxa")), 0);
    ck_assert_int_eq(symlink(target, path_of(root, "chxa")), 0);
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(target, "t-" XID)));
}

START_TEST(test_link_missing)
{
    struct chxa_part part = {0};
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert_int_eq(
        part_link(path_of(base, "no"), "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
        CHXA_E_IO_FAILED);
    make_part(table, "all_1_1_0", "1");
    ck_assert_int_eq(
        part_link(table, "all_1_1_0", false, path_of(base, "no"), 0, XID, 5, NULL, -1, &part, &err),
        CHXA_E_IO_FAILED);
    ck_assert_int_eq(unlink(path_of(table, "all_1_1_0/checksums.txt")), 0);
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, XID, 5, NULL, -1, &part, &err),
                     CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/5")));
}

START_TEST(test_link_long_partition)
{
    char name[300];
    memset(name, '1', sizeof name);
    memcpy(name + 220, "_1_1_0", 7);
    make_part(table, name, "1");
    struct chxa_part part = {0};
    ck_assert_int_eq(
        part_link(table, name, false, root, 0, XID, 1000000000000000u, NULL, -1, &part, &err),
        CHXA_E_TARGET_UNSUPPORTED);
    ck_assert_ptr_null(part.name);
}

START_TEST(test_link_other_filesystem)
{
    struct stat here, there;
    char other[] = "/dev/shm/chxa-parts-XXXXXX";
    if (stat(base, &here) != 0 || stat("/dev/shm", &there) != 0 || here.st_dev == there.st_dev ||
        mkdtemp(other) == NULL)
        return; /* this machine has no second filesystem to write to */
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = {0};
    int code = part_link(table, "all_1_1_0", false, other, 0, XID, 5, NULL, -1, &part, &err);
    bool left = exists(path_of(other, "chxa/t-" XID "/5"));
    folder_remove(other);
    ck_assert_int_eq(code, CHXA_E_TARGET_UNSUPPORTED);
    ck_assert(!left);
    ck_assert_ptr_null(part.name);
}

START_TEST(test_link_long_xid)
{
    char xid[CHXA_XID_BYTES_MAX + 1];
    memset(xid, 'z', sizeof xid);
    xid[CHXA_XID_BYTES_MAX] = '\0';
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = {0};
    ck_assert_int_eq(part_link(table, "all_1_1_0", false, root, 0, xid, 5, NULL, -1, &part, &err),
                     0);
    char *const roots[] = {root};
    ck_assert_int_eq(staged_sync(xid, roots, 1, &part, 1, 100, &err), 0);
    ck_assert_int_eq(staged_move_out(root, xid, &part, 1, target, &err), 0);
    ck_assert_int_eq(staged_remove(xid, roots, 1, &err), 0);
    ck_assert(exists(path_of(target, "detached/all_5_5_0")));
    chxa_part_clear(&part);
}

/* A checksums.txt that lists one file, and how long it is before compression. */
#define LISTS(len, file, plain)                                                                    \
    "checksums format version: 3\n\x01" len file "\x05"                                            \
    "0123456789abcdef"                                                                             \
    "\x01" plain "fedcba9876543210"

#define BYTES_3000 "\xb8\x17"

START_TEST(test_link_old_syntax)
{
    static const char *const useless[] = {"c", LISTS("\x05", "s.bin", BYTES_3000),
                                          LISTS("\x07", "b\\c.bin", BYTES_3000),
                                          LISTS("\x0d", "a%20b%2Ec.bin", "\x01")};
    const char *name = "20240105_20240131_1_1_0";
    char dir[512];
    snprintf(dir, sizeof dir, "%s/%s", table, name);
    ck_assert_int_eq(mkdir(dir, 0750), 0);
    make_file(dir, "columns.txt",
              "columns format version: 1\n4 columns:\n`s` String\n`b\\c` Date\n`a b.c` Date\n`k` "
              "UInt64\n");
    struct chxa_part part = {0};
    for (size_t i = 0; i < sizeof useless / sizeof useless[0]; i++) {
        make_file(dir, "checksums.txt", useless[i]);
        ck_assert_int_eq(part_link(table, name, true, root, 0, XID, 5, NULL, -1, &part, &err),
                         CHXA_E_IO_FAILED);
    }
    make_file(dir, "checksums.txt", LISTS("\x0d", "a%20b%2Ec.bin", BYTES_3000));
    ck_assert_int_eq(part_link(table, name, true, root, 0, XID, 5, NULL, -1, &part, &err), 0);
    ck_assert_uint_eq(part.rows, 1500);
    ck_assert_str_eq(part.name, "20240105_20240131_5_5_0");
    ck_assert_str_eq(part.partition_id, "202401");
    chxa_part_clear(&part);
}

/* ---- durability ---- */

/* This program's own: the disk refuses on demand. */
static int fsyncs_until_refused = -1; /* -1: never */
static int asks_until_refused = -1;
static bool syncfs_refuses;
static unsigned fsyncs;
static long filesystem = EXT4_SUPER_MAGIC;

int fstatfs(int fd, struct statfs *status)
{
    (void)fd;
    *status = (struct statfs){.f_type = filesystem};
    return 0;
}

static int refuse_at(int *until)
{
    if (*until == 0) {
        *until = -1; /* and says yes the next time, as Linux does */
        errno = EIO;
        return -1;
    }
    *until -= *until > 0;
    return 0;
}

int fsync(int fd)
{
    fsyncs++;
    return refuse_at(&fsyncs_until_refused) == 0 ? fdatasync(fd) : -1;
}

static size_t started;

int sync_file_range(int fd, off64_t offset, off64_t bytes, unsigned flags)
{
    (void)fd, (void)offset, (void)bytes;
    started += flags == SYNC_FILE_RANGE_WRITE;
    return refuse_at(&asks_until_refused);
}

int syncfs(int fd)
{
    (void)fd;
    errno = EIO;
    return syncfs_refuses ? -1 : 0;
}

/* Refuses the first, the second, … until none is refused. Returns how many there were. */
static int sync_refused_each(int *until, size_t files_max, const struct chxa_part *part)
{
    char *const roots[] = {root};
    for (int at = 0; at < 100; at++) {
        *until = at;
        int code = staged_sync(XID, roots, 1, part, 1, files_max, &err);
        *until = -1;
        if (code == 0) {
            ck_assert(!exists(path_of(root, "chxa/t-" XID "/syncing")));
            return at;
        }
        ck_assert_int_eq(code, CHXA_E_PARTS_LOST);
        ck_assert_ptr_nonnull(strstr(error_message(&err), "roll back and write the rows again"));
        /* The note that it is not known to be durable stays, and no second "yes" is believed then. */
        const char *note = path_of(root, "chxa/t-" XID "/syncing");
        ck_assert(exists(note));
        ck_assert_int_eq(staged_sync(XID, roots, 1, part, 1, files_max, &err), CHXA_E_PARTS_LOST);
        ck_assert_int_eq(unlink(note), 0);
    }
    ck_abort_msg("always refused");
}

/* Whatever the fsync was about: of a file, of a part's folder, of the folders above. */
START_TEST(test_sync_that_the_disk_refuses)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    syncfs_refuses = true;
    /* a file, its folder, the transaction's, the area, the root */
    ck_assert_int_ge(sync_refused_each(&fsyncs_until_refused, 1000, &part), 5);
    syncfs_refuses = false;
    chxa_part_clear(&part);
}

/* One syncfs (there are more files than 0), and what it was refused the files tell. */
START_TEST(test_sync_at_once_that_the_disk_refuses)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    char *const roots[] = {root};
    ck_assert_int_eq(staged_note_record(XID, roots, 1, "promised", false, &err), 0);
    /* three files of the part, the record, the journal and the format */
    ck_assert_int_eq(sync_refused_each(&asks_until_refused, 0, &part), 6);
    ck_assert_int_eq(sync_refused_each(&fsyncs_until_refused, 0, &part), 1);
    /* It failed, and not for our files: they are made durable one by one. */
    syncfs_refuses = true;
    fsyncs = 0;
    ck_assert_int_eq(staged_sync(XID, roots, 1, &part, 1, 0, &err), 0);
    ck_assert_uint_ge(fsyncs, 5);
    ck_assert_int_ge(sync_refused_each(&fsyncs_until_refused, 0, &part), 5);
    /* What was promised is there, and cannot be opened. */
    ck_assert_int_eq(unlink(path_of(root, "chxa/t-" XID "/record")), 0);
    ck_assert_int_eq(symlink("x", path_of(root, "chxa/t-" XID "/record")), 0);
    ck_assert_int_eq(staged_sync(XID, roots, 1, &part, 1, 0, &err), CHXA_E_IO_FAILED);
    syncfs_refuses = false;
    /* There a syncfs that succeeds proves nothing. */
    filesystem = FUSE_SUPER_MAGIC;
    ck_assert_int_eq(unlink(path_of(root, "chxa/t-" XID "/record")), 0);
    fsyncs = 0;
    ck_assert_int_eq(staged_sync(XID, roots, 1, &part, 1, 0, &err), 0);
    ck_assert_uint_ge(fsyncs, 5);
    chxa_part_clear(&part);
}

START_TEST(test_sync)
{
    make_part(table, "all_1_1_0", "1");
    make_part(table, "all_2_2_0", "1");
    struct chxa_part parts[2] = {link_part("all_1_1_0", 5), link_part("all_2_2_0", 6)};
    char *const roots[] = {root};
    size_t limits[] = {0, 1, 5, 6, 1000}; /* 6 files in all: both ways, and the edge */
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++)
        ck_assert_int_eq(staged_sync(XID, roots, 1, parts, 2, limits[i], &err), 0);
    ck_assert_int_eq(staged_sync(XID, roots, 1, parts, 0, 10, &err), 0);
    ck_assert_int_eq(staged_remove_part(XID, root, 6, &err), 0);
    ck_assert_int_eq(staged_remove_part(XID, root, 6, &err), 0);
    ck_assert_int_eq(staged_sync(XID, roots, 1, parts, 2, 1000, &err), CHXA_E_IO_FAILED);
    ck_assert_int_eq(staged_sync("other", roots, 1, parts, 1, 10, &err), CHXA_E_IO_FAILED);
    ck_assert_int_eq(dir_sync(root, &err), 0);
    ck_assert_int_eq(dir_sync(path_of(base, "no"), &err), CHXA_E_IO_FAILED);
    chxa_part_clear(&parts[0]);
    chxa_part_clear(&parts[1]);
}

static size_t files_started(const char *path, int64_t *seen_ns)
{
    started = 0;
    parts_start_writing(path, seen_ns);
    return started;
}

/* A finished part is started once, and an unfinished one each time. */
START_TEST(test_start_writing)
{
    int64_t seen_ns = 0;
    make_part(table, "all_1_1_0", "1");
    make_part(table, "tmp_insert_all_2_2_0", "1");
    make_file(table, "format_version.txt", "1");
    ck_assert_int_eq(symlink("all_1_1_0", path_of(table, "all_3_3_0")), 0);
    size_t both = files_started(table, &seen_ns);
    ck_assert_uint_gt(both, 0);
    ck_assert_uint_eq(files_started(table, &seen_ns), both / 2);
    ck_assert_uint_eq(files_started(path_of(base, "no"), &seen_ns), 0);
}

int main(void)
{
    return suite_main(
        0, setup, teardown, {test_list, 1}, {test_list_behind, 1}, {test_list_moving, 1},
        {test_list_merged, ROWS(lists)}, {test_part_stands, 1}, {test_link, 1},
        {test_link_no_rows, 1}, {test_link_bad_count, ROWS(bad_counts)},
        {test_link_hostile, ROWS(hostile_names)}, {test_link_symlinks, 1}, {test_link_missing, 1},
        {test_link_long_partition, 1}, {test_link_other_filesystem, 1}, {test_link_long_xid, 1},
        {test_link_old_syntax, 1}, {test_sync_that_the_disk_refuses, 1},
        {test_sync_at_once_that_the_disk_refuses, 1}, {test_sync, 1}, {test_start_writing, 1});
}
