/* SPDX-License-Identifier: Apache-2.0
 *
 * Clones of staged parts in a temporary directory: made whole, cut off by a crash at any place, in the
 * way of something else, and without space.
 */
#include "lib/suite.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"
#include "unit/staging/part_lab.h"

#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/resource.h>

#define FOLDER "chxa/t-job-1:ckpt-7"
#define NUMBER 1000000000000001u

static struct chxa_part part;

static const char *staged_path(const char *rest)
{
    return path_of(path_of(root, FOLDER), rest);
}

#define STAGED  staged_path("1000000000000001")
#define OUT     staged_path("1000000000000001.out")
#define JOURNAL staged_path("journal")

static void make_dir(const char *path)
{
    ck_assert_msg(mkdir(path, 0750) == 0, "%s: %s", path, strerror(errno));
}

/* A staged part with a projection, of a target with an empty detached/. */
static void make_world(void)
{
    make_dir(path_of(target, "detached"));
    make_dir(path_of(table, "all_1_1_0"));
    make_file(path_of(table, "all_1_1_0"), "count.txt", "5");
    make_file(path_of(table, "all_1_1_0"), "checksums.txt", "sums");
    make_file(path_of(table, "all_1_1_0"), "data.bin", "0123456789");
    make_dir(path_of(table, "all_1_1_0/p.proj"));
    make_file(path_of(table, "all_1_1_0/p.proj"), "data.bin", "projected");
    ck_assert_int_eq(
        part_link(table, "all_1_1_0", false, root, 0, XID, NUMBER, NULL, -1, &part, &err), 0);
}

static void clone_setup(void)
{
    setup();
    part = (struct chxa_part){0};
    make_world();
}

static void clone_teardown(void)
{
    chxa_part_clear(&part);
    teardown();
}

static ino_t inode_of(const char *path)
{
    struct stat status;
    ck_assert_msg(lstat(path, &status) == 0, "%s: %s", path, strerror(errno));
    return status.st_ino;
}

static struct part_place look(void)
{
    struct part_place place = {0};
    char *const tables[] = {target}, *const roots[] = {root};
    ck_assert_msg(part_places_read(XID, &part, 1, tables, roots, 1, &place, &err) == 0, "%s",
                  error_message(&err));
    return place;
}

static void clone_ok(void)
{
    ck_assert_msg(staged_clone(root, XID, &part, 1, false, &err) == 0, "%s", error_message(&err));
}

static void check_whole(const char *clone)
{
    static const char *const files[] = {"count.txt", "checksums.txt", "data.bin",
                                        "p.proj/data.bin"};
    struct stat of_staged, of_clone;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        ck_assert_msg(inode_of(path_of(clone, files[i])) == inode_of(path_of(STAGED, files[i])),
                      "%s", files[i]);
    ck_assert_int_eq(stat(STAGED, &of_staged), 0);
    ck_assert_int_eq(stat(clone, &of_clone), 0);
    ck_assert_int_eq(of_staged.st_mode, of_clone.st_mode);
}

/* The clone is there, whole, and the journal names it. */
static void check_cloned(void)
{
    struct part_place place = look();
    ck_assert(place.staged && place.note.inode && place.kept && place.out && !place.note.sent);
    ck_assert(!place.waits && !place.active);
    ck_assert_uint_eq(place.inode, inode_of(OUT));
    ck_assert_int_ge(place.note.age_ms, 0);
    ck_assert_ptr_null(place.note.seen);
    part_place_clear(&place);
    check_whole(OUT);
}

START_TEST(test_clone)
{
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, true, &err), 0);
    check_cloned();
    /* Only the clone goes out. */
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    struct part_place place = look();
    ck_assert(place.staged && place.note.inode && place.kept && !place.out && place.waits &&
              !place.displaced);
    part_place_clear(&place);
    check_whole(path_of(path_of(target, "detached"), part.name));
}

/* Those of a chunk: one is there from before a crash, and one cannot be made; then the journal names none of the new ones. */
START_TEST(test_several)
{
    struct chxa_part parts[] = {part, link_part("all_1_1_0", NUMBER + 1),
                                link_part("all_1_1_0", NUMBER + 2)};
    clone_ok();
    ino_t first = inode_of(OUT);
    const char *last = staged_path("1000000000000003");
    ck_assert_int_eq(rename(last, path_of(base, "away")), 0);
    ck_assert_int_eq(staged_clone(root, XID, parts, 3, true, &err), CHXA_E_IO_FAILED);
    ck_assert(strstr(error_message(&err), "1000000000000003"));
    ck_assert(exists(staged_path("1000000000000002.out")));
    struct part_place second = place_of(&parts[1]);
    ck_assert(second.staged && !second.note.inode);
    ck_assert_int_eq(rename(path_of(base, "away"), last), 0);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_clone(root, XID, parts, 3, true, &err), 0);
    check_cloned();
    ck_assert_uint_eq(inode_of(OUT), first);
    for (size_t i = 1; i < 3; i++) {
        struct part_place place = place_of(&parts[i]);
        ck_assert(place.kept && place.out && place.inode != parts[i].inode);
        part_place_clear(&place);
        chxa_part_clear(&parts[i]);
    }
}

START_TEST(test_again)
{
    clone_ok();
    ino_t first = inode_of(OUT);
    clone_ok(); /* chxad died before the rename: the same clone, which the journal names */
    ck_assert_uint_eq(inode_of(OUT), first);
    check_cloned();
}

START_TEST(test_half_made)
{
    make_dir(OUT);
    ck_assert_int_eq(link(path_of(STAGED, "count.txt"), path_of(OUT, "count.txt")), 0);
    struct part_place place = look();
    ck_assert(place.staged && !place.note.inode && !place.kept && !place.out);
    part_place_clear(&place);
    clone_ok();
    check_cloned();
}

START_TEST(test_whole_but_not_named)
{
    clone_ok();
    make_file(path_of(root, FOLDER), "journal",
              "clone 1000000000000001 inode 4"); /* died writing it */
    make_file(OUT, "stranger", "not of this part");
    clone_ok();
    check_cloned();
    ck_assert(!exists(path_of(OUT, "stranger")));
}

/* The journal names an earlier clone, which is gone: another directory under the name is not it. */
START_TEST(test_another_clone)
{
    clone_ok();
    ck_assert_int_eq(rename(OUT, path_of(base, "moved-away")), 0);
    make_dir(OUT);
    struct part_place place = look();
    ck_assert(place.kept && !place.out);
    part_place_clear(&place);
    clone_ok();
    check_cloned();
}

START_TEST(test_name_taken)
{
    make_file(base, "precious", "not ours");
    make_file(path_of(root, FOLDER), "1000000000000001.out", "a file");
    clone_ok();
    check_cloned();
    ck_assert_int_eq(staged_note_back(root, XID, &part, false, false, &err), 0);
    ck_assert_int_eq(rename(OUT, path_of(base, "elsewhere")), 0);
    ck_assert_int_eq(symlink(base, OUT), 0); /* removed, not followed */
    clone_ok();
    check_cloned();
    ck_assert(exists(path_of(base, "precious")) && exists(path_of(base, "elsewhere/data.bin")));
}

START_TEST(test_journal_is_a_link)
{
    make_file(base, "precious", "not ours");
    ck_assert_int_eq(unlink(JOURNAL), 0);
    ck_assert_int_eq(symlink(path_of(base, "precious"), JOURNAL), 0);
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, false, &err), CHXA_E_IO_FAILED);
    struct stat status;
    ck_assert_int_eq(stat(path_of(base, "precious"), &status), 0);
    ck_assert_int_eq(status.st_size, (off_t)strlen("not ours"));
}

START_TEST(test_another_part_is_staged)
{
    part.inode++;
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, false, &err), CHXA_E_IO_FAILED);
    ck_assert(!exists(OUT) && look().note.inode == 0);
    ck_assert_int_eq(staged_clone(root, "nobody", &part, 1, false, &err), CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(root, "chxa/t-nobody")));
}

START_TEST(test_note_seen)
{
    char longest[256];
    ck_assert_int_eq(staged_note_seen(root, XID, &part, "all_7_7_0", &err),
                     0); /* there is no clone */
    clone_ok();
    struct part_place before = look();
    ck_assert_int_eq(staged_note_seen(root, XID, &part, "all_7_7_0", &err), 0);
    struct part_place place = look();
    ck_assert_str_eq(place.note.seen, "all_7_7_0");
    ck_assert_uint_eq(place.inode, before.inode);
    part_place_clear(&place);
    memset(longest, 'x', sizeof longest - 1);
    longest[sizeof longest - 1] = '\0';
    ck_assert_int_eq(staged_note_seen(root, XID, &part, longest, &err), 0);
    place = look();
    ck_assert_str_eq(place.note.seen, longest);
    ck_assert(place.kept && place.out);
    part_place_clear(&place);
    part_place_clear(&before);
}

/* ClickHouse has an empty part in the place of the last clone, and would take an equal one for a repeat. */
START_TEST(test_anew)
{
    static const char sums[] = "checksums format version: 3\n";
    int staged = open(STAGED, O_RDONLY | O_DIRECTORY);
    make_file(STAGED, "checksums.txt", sums);
    int fd = open(path_of(STAGED, "checksums.txt"), O_WRONLY | O_APPEND);
    ck_assert_int_eq(write(fd, "", 1), 1); /* lists no file */
    close(fd);
    ck_assert_int_eq(part_mark_add(staged, PART_MARK_FILE, "mine", false), 0);
    clone_ok();
    struct part_place first = look();
    ck_assert_uint_eq(strlen(first.note.hash), PART_HASH_BYTES);
    ck_assert_int_eq(staged_note_back(root, XID, &part, true, true, &err), 0);
    clone_ok();
    struct part_place second = look();
    ck_assert(second.kept && second.out);
    ck_assert_str_ne(first.note.hash, second.note.hash);
    clone_ok();
    struct part_place third = look();
    ck_assert_str_eq(second.note.hash, third.note.hash);
    ck_assert(!exists(path_of(STAGED, "minmax_chxa-id-1.idx")) &&
              exists(path_of(OUT, "minmax_chxa-id-1.idx")));
    close(staged);
}

START_TEST(test_attached_and_let_go)
{
    clone_ok();
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    const char *out = path_of(path_of(target, "detached"), part.name);
    ck_assert_int_eq(
        staged_note_sent(root, XID, &part, 1, &(struct replica_counts){7, 9}, 0, true, &err), 0);
    ck_assert_int_eq(rename(out, path_of(target, "all_9_9_0")), 0);
    struct part_place place = look();
    ck_assert(place.note.counts.log == 7 && place.note.counts.ids == 9);
    ck_assert(place.staged && place.kept && !place.waits);
    ck_assert_str_eq(place.active, "all_9_9_0");
    part_place_clear(&place);
    ck_assert_int_eq(staged_remove_part(XID, root, part.number, &err), 0);
    ck_assert_int_eq(staged_remove_part(XID, root, part.number, &err), 0);
    ck_assert(!exists(STAGED));
    place = look();
    ck_assert(!place.staged && place.note.sent && !place.kept);
    ck_assert_str_eq(place.active, "all_9_9_0"); /* its files live on */
    part_place_clear(&place);
    ck_assert_int_eq(access(path_of(target, "all_9_9_0/p.proj/data.bin"), R_OK), 0);
}

START_TEST(test_moved_back)
{
    clone_ok();
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    ck_assert_int_eq(staged_move_back(root, XID, &part, target, part.name, &err), 0);
    ck_assert(exists(STAGED) && !exists(OUT) && !look().note.inode);
    ck_assert(!exists(path_of(path_of(target, "detached"), part.name)));
    clone_ok();
    check_cloned();
}

START_TEST(test_remove)
{
    char *const roots[] = {root};
    clone_ok();
    ck_assert_int_eq(staged_remove(XID, roots, 1, &err), 0);
    ck_assert(!exists(path_of(root, FOLDER)));
    ck_assert_int_eq(access(path_of(table, "all_1_1_0/data.bin"), R_OK), 0);
}

/* The journal cannot be written: the clone does not count, and is made again. */
START_TEST(test_no_space_for_the_journal)
{
    struct rlimit limit = {0, RLIM_INFINITY}, before;
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    limit.rlim_max = before.rlim_max;
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, false, &err), CHXA_E_IO_FAILED);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    ck_assert_ptr_nonnull(strstr(error_message(&err), strerror(EFBIG)));
    ck_assert(!look().note.inode && exists(STAGED));
    clone_ok();
    check_cloned();
}

/* A disk that has no room for the clone's entries; where this user may not mount one, nothing. */
START_TEST(test_no_space_for_the_clone)
{
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", root, "tmpfs", 0, "size=1m,nr_inodes=21") != 0)
        return;
    chxa_part_clear(&part);
    make_dir(table);
    make_dir(target);
    make_world();
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, false, &err), CHXA_E_IO_FAILED);
    ck_assert_ptr_nonnull(strstr(error_message(&err), strerror(ENOSPC)));
    ck_assert(exists(STAGED) && exists(OUT) && !look().note.inode); /* cut off half way */
    ck_assert_int_eq(mount("none", root, NULL, MS_REMOUNT, "nr_inodes=100"), 0);
    clone_ok();
    check_cloned();
    umount(root);
}

int main(void)
{
    return suite_main(0, clone_setup, clone_teardown, {test_clone, 1}, {test_several, 1},
                      {test_again, 1}, {test_half_made, 1}, {test_whole_but_not_named, 1},
                      {test_another_clone, 1}, {test_name_taken, 1}, {test_journal_is_a_link, 1},
                      {test_another_part_is_staged, 1}, {test_note_seen, 1}, {test_anew, 1},
                      {test_attached_and_let_go, 1}, {test_moved_back, 1}, {test_remove, 1},
                      {test_no_space_for_the_journal, 1}, {test_no_space_for_the_clone, 1});
}
