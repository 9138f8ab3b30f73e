/* SPDX-License-Identifier: Apache-2.0
 *
 * What the watch of a large table's folder knows, also after parts, events or the folder were lost.
 */
#include "staging/arrivals/arrivals.h"

#include "base/mem.h"
#include "lib/folder.h"
#include "lib/suite.h"

#include <sys/stat.h>
#include <unistd.h>

#define PARTS 300

static char folder[sizeof FOLDER_NAME];
static char *const paths[] = {folder};

static void arrive(const char *name)
{
    ck_assert_int_eq(mkdir("tmp_insert_all_1_1_0", 0700), 0);
    ck_assert_int_eq(rename("tmp_insert_all_1_1_0", name), 0);
}

static void setup(void)
{
    folder_make(folder);
    ck_assert_int_eq(chdir(folder), 0);
    for (int block = 1; block <= PARTS; block++) {
        char *name = mem_printf("all_%d_%d_0", block, block);
        arrive(name);
        free(name);
    }
}

static void teardown(void)
{
    folder_remove(folder);
}

static uint64_t highest(void)
{
    uint64_t block = 0;
    ck_assert_int_eq(arrivals_highest_block(paths, 1, false, &block, &(struct error){0}), 0);
    return block;
}

START_TEST(test_count_and_names)
{
    struct arrivals before = arrivals_count(paths, 1);
    ck_assert_uint_eq(arrivals_between(before, arrivals_count(paths, 1)), UINT64_MAX);
    arrive("all_301_301_0");
    ck_assert_int_eq(rename("all_1_1_0", "delete_tmp_all_1_1_0"), 0);
    ck_assert_int_eq(mkdir("all_302_302_0", 0700), 0);
    ck_assert_uint_eq(arrivals_between(before, arrivals_count(paths, 1)), 2);
    size_t n;
    char **names = arrivals_latest(folder, &n);
    ck_assert_uint_eq(n, 2);
    ck_assert_str_eq(names[0], "all_302_302_0");
    mem_free_texts(names, n);
}

START_TEST(test_highest_is_of_a_part_that_exists)
{
    ck_assert_uint_eq(highest(), PARTS);
    arrive("all_1_9_1");
    ck_assert_uint_eq(highest(), PARTS);
    arrive("all_400_400_0");
    ck_assert_uint_eq(highest(), 400);
    ck_assert_int_eq(rmdir("all_400_400_0"), 0);
    ck_assert_uint_eq(highest(), PARTS);
}

START_TEST(test_another_folder)
{
    struct arrivals before = arrivals_count(paths, 1);
    folder_remove(folder);
    ck_assert_int_eq(mkdir(folder, 0700), 0);
    ck_assert_int_eq(chdir(folder), 0);
    arrivals_count(paths, 1);
    arrive("all_1_1_0");
    ck_assert_uint_eq(arrivals_between(before, arrivals_count(paths, 1)), UINT64_MAX);
}

/* The kernel's queue holds 16 384 events by default. */
START_TEST(test_lost_events)
{
    ck_assert_uint_eq(highest(), PARTS);
    struct arrivals before = arrivals_count(paths, 1);
    for (int i = 0; i < 9000; i++)
        if (rename("all_1_1_0", "all_1_1_1") != 0 || rename("all_1_1_1", "all_1_1_0") != 0)
            ck_abort();
    arrive("all_400_400_0");
    ck_assert_uint_ge(arrivals_between(before, arrivals_count(paths, 1)), 18001);
    ck_assert_uint_eq(highest(), 400);
}

int main(void)
{
    return suite_main(60, setup, teardown, {test_count_and_names, 1},
                      {test_highest_is_of_a_part_that_exists, 1}, {test_another_folder, 1},
                      {test_lost_events, 1});
}
