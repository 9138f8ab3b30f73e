/* SPDX-License-Identifier: Apache-2.0
 *
 * Staged parts on their way into a table and to their end: moved, found, put aside, removed.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "unit/staging/part_lab.h"

#include <errno.h>
#include <signal.h>

/* ---- commit ---- */

/* There and back, each step twice, as after a crash. */
START_TEST(test_move)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    struct part_place place = place_of(&part);
    ck_assert(place.staged && !place.note.sent && !place.waits && !place.displaced);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    place = place_of(&part);
    ck_assert(!place.staged && !place.note.sent && place.waits && !place.displaced);
    part_place_clear(&place);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_note_sent(root, XID, &part, 1, NULL, 0, again, &err), 0);
    place = place_of(&part);
    ck_assert(place.note.sent && place.waits);
    part_place_clear(&place);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_move_back(root, XID, &part, target, part.name, &err), 0);
    place = place_of(&part);
    ck_assert(place.staged && !place.note.sent && !place.waits);
    /* A move back that died before the journal said so: its next clone is not sent. */
    ck_assert_int_eq(staged_note_sent(root, XID, &part, 1, NULL, 0, true, &err), 0);
    ck_assert_int_eq(staged_clone(root, XID, &part, 1, true, &err), 0);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    place = place_of(&part);
    ck_assert(place.waits && !place.note.sent);
    part_place_clear(&place);
    ck_assert_int_eq(staged_note_sent(root, XID, &part, 1, NULL, 0, true, &err), 0);
    ck_assert_int_eq(staged_note_back(root, XID, &part, false, true, &err), 0);
    place = place_of(&part);
    ck_assert(place.staged && !place.note.sent);
    ck_assert_ptr_null(place.active);
    part_place_clear(&place);
    chxa_part_clear(&part);
}

START_TEST(test_places)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    char name[512], attaching[512], ignored[512], active[512];
    snprintf(name, sizeof name, "%s/detached/all_5_5_0", target);
    snprintf(attaching, sizeof attaching, "%s/detached/attaching_all_5_5_0", target);
    snprintf(ignored, sizeof ignored, "%s/detached/ignored_all_17_17_0", target);
    snprintf(active, sizeof active, "%s/all_17_17_0", target);
    ck_assert_int_eq(rename(name, attaching), 0);
    struct part_place place = place_of(&part);
    ck_assert(place.displaced && !place.staged);
    ck_assert_str_eq(place.waits, "attaching_all_5_5_0");
    part_place_clear(&place);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(detached_rename(target, "attaching_all_5_5_0", &part, &err), 0);
    ck_assert(exists(name));
    ck_assert_int_eq(rename(name, ignored), 0);
    place = place_of(&part);
    ck_assert_str_eq(place.waits, "ignored_all_17_17_0");
    ck_assert(place.displaced);
    part_place_clear(&place);
    /* The inode alone is not enough: another part's files under it are not ours. */
    make_file(ignored, "checksums.txt", "different");
    place = place_of(&part);
    ck_assert(!place.waits && !place.displaced);
    make_file(ignored, "checksums.txt", "all_1_1_0");
    ck_assert_int_eq(detached_rename(target, "ignored_all_17_17_0", &part, &err), 0);
    ck_assert_int_eq(rename(name, active), 0);
    place = place_of(&part);
    ck_assert_str_eq(place.active, "all_17_17_0");
    ck_assert_ptr_null(place.waits);
    part_place_clear(&place);
    ck_assert_int_eq(detached_rename(target, "attaching_all_5_5_0", &part, &err), CHXA_E_IO_FAILED);
    ck_assert_int_eq(staged_move_back(root, XID, &part, target, part.name, &err), CHXA_E_IO_FAILED);
    chxa_part_clear(&part);
}

/* A blocked commit is tried for as long as it takes, and its journal does not grow for as long. */
START_TEST(test_many_tries)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    struct stat status;
    for (int i = 0; i < 8000; i++)
        ck_assert_int_eq(staged_note_back(root, XID, &part, false, false, &err), 0);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), 0);
    ck_assert_int_eq(stat(path_of(root, "chxa/t-" XID "/journal"), &status), 0);
    ck_assert_int_lt(status.st_size, 1000);
    chxa_part_clear(&part);
}

/* A part of the table that has got the number of a staged one, which somebody deleted. */
START_TEST(test_places_inode_used_again)
{
    make_part(target, "all_3_3_0", "1");
    struct stat status;
    ck_assert_int_eq(stat(path_of(target, "all_3_3_0"), &status), 0);
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    ck_assert_int_eq(staged_remove_part(XID, root, 5, &err), 0);
    part.inode = status.st_ino;
    struct part_place place = place_of(&part);
    ck_assert_ptr_null(place.active);
    part_place_clear(&place);
    /* With the content of ours it is ours. */
    make_file(path_of(target, "all_3_3_0"), "checksums.txt", "all_1_1_0");
    place = place_of(&part);
    ck_assert_str_eq(place.active, "all_3_3_0");
    part_place_clear(&place);
    /* When it was sent, too, for ClickHouse may have altered it in place since. */
    make_file(path_of(target, "all_3_3_0"), "checksums.txt", "altered");
    place = place_of(&part);
    ck_assert_ptr_null(place.active);
    ck_assert_int_eq(staged_note_sent(root, XID, &part, 1, NULL, 0, false, &err), 0);
    place = place_of(&part);
    ck_assert_str_eq(place.active, "all_3_3_0");
    part_place_clear(&place);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_note_back(root, XID, &part, false, again, &err), 0);
    place = place_of(&part);
    ck_assert(!place.note.sent);
    ck_assert_ptr_null(place.active);
    chxa_part_clear(&part);
}

START_TEST(test_places_disks)
{
    char second[96];
    snprintf(second, sizeof second, "%s/second", base);
    ck_assert_int_eq(mkdir(second, 0755), 0);
    ck_assert_int_eq(mkdir(path_of(second, "t"), 0755), 0);
    char second_table[128];
    snprintf(second_table, sizeof second_table, "%s/t", second);
    make_part(table, "all_1_1_0", "1");
    make_part(second_table, "all_2_2_0", "1");
    struct chxa_part parts[2] = {link_part("all_1_1_0", 5)};
    ck_assert_int_eq(
        part_link(second_table, "all_2_2_0", false, second, 1, XID, 6, NULL, -1, &parts[1], &err),
        0);
    char *const tables[] = {target, second_table}, *const roots[] = {root, second};
    struct part_place places[2];
    memset(places, 0, sizeof places);
    ck_assert_int_eq(part_places_read(XID, parts, 2, tables, roots, 2, places, &err), 0);
    ck_assert(places[0].staged && places[1].staged);
    ck_assert_int_eq(staged_sync(XID, roots, 2, parts, 2, 3, &err), 0);
    /* A disk that is not mounted proves nothing about its parts. */
    ck_assert_int_eq(rename(second, path_of(base, "away")), 0);
    ck_assert_int_eq(part_places_read(XID, parts, 2, tables, roots, 2, places, &err),
                     CHXA_E_IO_FAILED);
    /* What a removal leaves that is cut off promises nothing. */
    ck_assert_int_eq(staged_note_record(XID, roots, 1, "promised", false, &err), 0);
    ck_assert_int_eq(staged_remove(XID, roots, 2, &err), CHXA_E_IO_FAILED);
    ck_assert(!exists(path_of(root, "chxa/t-" XID "/record")));
    ck_assert(exists(path_of(root, "chxa/t-" XID "/5")));
    ck_assert_int_eq(rename(path_of(base, "away"), second), 0);
    ck_assert_int_eq(staged_remove(XID, roots, 2, &err), 0);
    ck_assert_int_eq(staged_remove(XID, roots, 2, &err), 0);
    ck_assert(!exists(path_of(second, "chxa/t-" XID)));
    chxa_part_clear(&parts[0]);
    chxa_part_clear(&parts[1]);
}

START_TEST(test_move_blocked)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    /* Somebody's part stands where ours must go: never replaced, even when empty. */
    ck_assert_int_eq(mkdir(path_of(target, "detached"), 0755), 0);
    ck_assert_int_eq(mkdir(path_of(target, "detached/all_5_5_0"), 0755), 0);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), CHXA_E_IO_FAILED);
    ck_assert(place_of(&part).staged);
    ck_assert_int_eq(rmdir(path_of(target, "detached/all_5_5_0")), 0);
    /* detached/ is a symbolic link. */
    ck_assert_int_eq(rmdir(path_of(target, "detached")), 0);
    ck_assert_int_eq(symlink(table, path_of(target, "detached")), 0);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), CHXA_E_IO_FAILED);
    ck_assert_int_eq(unlink(path_of(target, "detached")), 0);
    /* Another directory stands in the staging area in its place. */
    const char *staged = path_of(root, "chxa/t-" XID "/5");
    ck_assert_int_eq(rename(staged, path_of(base, "kept")), 0);
    ck_assert_int_eq(mkdir(path_of(root, "chxa/t-" XID "/5"), 0755), 0);
    ck_assert_int_eq(staged_move_out(root, XID, &part, 1, target, &err), CHXA_E_IO_FAILED);
    ck_assert(!place_of(&part).staged);
    chxa_part_clear(&part);
}

/* Records and listings are checked when they are read. Should a path get here all the same, nothing is done with it. */
START_TEST(test_path_for_a_name)
{
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    part.name = "../x";
    staged_move_out(root, XID, &part, 1, target, &err);
}

/* ---- the end ---- */

START_TEST(test_remove)
{
    char *const roots[] = {root};
    ck_assert_int_eq(staged_remove(XID, roots, 1, &err), 0); /* nothing there yet */
    make_part(table, "all_1_1_0", "1");
    struct chxa_part part = link_part("all_1_1_0", 5);
    make_file(base, "precious", "x");
    ck_assert_int_eq(symlink(base, path_of(root, "chxa/t-" XID "/5/link")), 0);
    for (int again = 0; again < 2; again++)
        ck_assert_int_eq(staged_remove(XID, roots, 1, &err), 0);
    ck_assert(!exists(path_of(root, "chxa/t-" XID)));
    ck_assert(exists(path_of(base, "precious")));
    ck_assert_int_eq(staged_remove("../..", roots, 1, &err), CHXA_E_INVALID_XID);
    chxa_part_clear(&part);
}

/* The folder tells whose it is, also when the xid is too long to be its name. */
START_TEST(test_folder_xid)
{
    int failure = 0;
    char xid[CHXA_XID_BYTES_MAX + 1] = {0}, name[STAGING_DIR_BYTES_MAX + 1], path[600];
    char *const roots[] = {root};
    make_part(table, "all_1_1_0", "1");
    for (size_t len = 199; len <= CHXA_XID_BYTES_MAX; len += len < 202 ? 1 : 26) {
        memset(xid, 'x', len);
        struct chxa_part part = {0};
        ck_assert_int_eq(
            part_link(table, "all_1_1_0", false, root, 0, xid, 5, NULL, -1, &part, &err), 0);
        staging_dir_name(xid, name);
        char *got = staging_folder_xid(root, false, name, &failure);
        ck_assert_str_eq(got, xid);
        free(got);
        snprintf(path, sizeof path, "%s/chxa/%s/xid", root, name);
        ck_assert_int_eq(exists(path), len > 200);
        if (len > 200) { /* another's, or none */
            char *folder = mem_printf("%s/chxa/%s", root, name);
            make_file(folder, "xid", "other");
            ck_assert_ptr_null(staging_folder_xid(root, false, name, &failure));
            ck_assert_int_eq(unlink(path), 0);
            ck_assert_ptr_null(staging_folder_xid(root, false, name, &failure));
            free(folder);
        }
        ck_assert_int_eq(staged_remove(xid, roots, 1, &err), 0);
        chxa_part_clear(&part);
    }
    ck_assert_ptr_null(staging_folder_xid(root, false, "lost", &failure));
    ck_assert_ptr_null(staging_folder_xid(root, false, "t-a b", &failure));
    ck_assert_ptr_null(staging_folder_xid(root, false, "t-../x", &failure));
    ck_assert_ptr_null(staging_folder_xid(root, false, "t-none~0123", &failure));
    ck_assert_int_eq(failure, 0);
}

int main(void)
{
    TCase *tests =
        suite_case(0, setup, teardown, {test_move, 1}, {test_places, 1}, {test_many_tries, 1},
                   {test_places_inode_used_again, 1}, {test_places_disks, 1},
                   {test_move_blocked, 1}, {test_remove, 1}, {test_folder_xid, 1});
    tcase_add_test_raise_signal(tests, test_path_for_a_name, SIGABRT);
    return suite_run();
}
