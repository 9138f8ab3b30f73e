/* SPDX-License-Identifier: Apache-2.0
 *
 * What the store remembers of the last commits that removed rows.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "op/commit/order/removals.h"

#include <stdio.h>
#include <stdlib.h>

static char *text;

/* partition NULL: all */
static json_t *replaced(const char *table, const char *partition)
{
    return json_pack("{s:{s:o}}", table, "replaces",
                     partition ? json_pack("{s:b}", partition, 1) : json_true());
}

static void add(const char *table, const char *partition, int64_t asked_ms)
{
    json_t *footprint = replaced(table, partition);
    char *before = text;
    text = removals_add(before, footprint, asked_ms, asked_ms - 5, partition, asked_ms);
    free(before);
    json_decref(footprint);
}

static int64_t latest(const char *table, const char *partition)
{
    json_t *footprint = replaced(table, partition);
    int64_t ms = removals_latest_ms(text, footprint);
    json_decref(footprint);
    return ms;
}

START_TEST(knows_the_latest_request_for_each_partition)
{
    mem_replace(&text, ""); /* as 0.5.0 leaves it */
    ck_assert_int_eq(latest("d.t", NULL), 0);
    add("d.t", NULL, 10);
    add("d.t", "1", 30);
    add("d.t", "1", 20);
    ck_assert_int_eq(latest("d.t", "1"), 30);
    ck_assert_int_eq(latest("d.t", "2"), 10);
    ck_assert_int_eq(latest("d.t", NULL), 30);
    ck_assert_int_eq(latest("d.u", NULL), 0);
}

/* Returns the later run's id, "?" if that is not known, or "" if there is none. */
static const char *later(const char *table, const char *partition, int64_t after_ms)
{
    static char *found;
    json_t *footprint = replaced(table, partition);
    struct later_run run = {};
    bool is = removals_find_later(text, footprint, after_ms, &run);
    mem_replace(&found, !is ? "" : run.xid ? run.xid : "?");
    free(run.xid);
    json_decref(footprint);
    return found;
}

START_TEST(names_a_run_that_began_later)
{
    mem_replace(
        &text,
        "{\"format\":1,\"forgotten_ms\":0,\"commits\":[[10,{\"d.t\":{\"replaces\":true}}]]}");
    ck_assert_str_eq(later("d.t", "1", 9), "?"); /* as 0.9.0 leaves it */
    add("d.t", "1", 30);
    add("d.t", "1", 20);
    ck_assert_str_eq(later("d.t", "1", 24), "1");
    ck_assert_str_eq(later("d.t", "1", 25), "");
    ck_assert_str_eq(later("d.t", "2", 10), "");
    ck_assert_str_eq(later("d.u", nullptr, 0), "");
}

/* `add` gives each commit its time as its serial. */
static bool any_since(const char *table, int64_t serial)
{
    json_t *footprint = replaced(table, nullptr);
    bool is_any = removals_any_since(text, footprint, serial);
    json_decref(footprint);
    return is_any;
}

START_TEST(knows_what_was_replaced_since_a_serial)
{
    mem_replace(&text, "");
    ck_assert(any_since("d.t", 1));
    mem_replace(
        &text,
        "{\"format\":1,\"forgotten_ms\":0,\"commits\":[[10,{\"d.old\":{\"replaces\":true}}]]}");
    ck_assert(any_since("d.old", 99));
    add("d.t", "1", 20);
    add("d.u", "1", 21);
    ck_assert(any_since("d.t", 20));
    ck_assert(!any_since("d.t", 21));
    ck_assert(!any_since("d.other", 1));
    ck_assert(!any_since("d.old", 21));
}

START_TEST(what_it_drops_counts_for_all_tables)
{
    for (int i = 1; i <= 200; i++) {
        char *table = mem_printf("d.%0200d", i);
        add(table, NULL, i);
        free(table);
        ck_assert_uint_le(strlen(text), 2 * REMOVALS_BYTES_MAX + 100);
    }
    ck_assert_int_gt(latest("d.other", NULL), 100);
    ck_assert_int_lt(latest("d.other", NULL), 160);
    ck_assert_str_eq(later("d.other", nullptr, 30), "?");
    ck_assert_str_eq(later("d.other", nullptr, 100), "");
    ck_assert(any_since("d.other", 100));
    ck_assert(!any_since("d.other", 190));
}

constexpr int64_t NOW_MS = 1'800'000'000'000;

static const char *day(int number)
{
    static char id[16];
    snprintf(id, sizeof id, "%d", 20270000 + number);
    return id;
}

/* All days are prepared, and then committed from the last to the first. */
START_TEST(what_it_drops_overtakes_only_its_own_partition)
{
    for (int i = 500; i > 0; i--) {
        ck_assert_str_eq(later("shop.orders", day(i), NOW_MS + 10 * i), "");
        add("shop.orders", day(i), NOW_MS + 10 * i);
    }
    ck_assert_str_eq(later("shop.orders", day(500), NOW_MS), "?");
    ck_assert_str_eq(later("shop.orders", nullptr, NOW_MS + 4990), "?");
    ck_assert_str_eq(later("shop.orders", nullptr, NOW_MS + 5000), "");
}

START_TEST(very_many_partitions_count_for_their_table)
{
    for (int i = 1; i <= 900; i++)
        add("shop.orders", day(i), NOW_MS + 10 * i);
    ck_assert_uint_le(strlen(text), 2 * REMOVALS_BYTES_MAX + 100);
    for (int i = 1; i <= 900; i += 29)
        ck_assert_str_ne(later("shop.orders", day(i), NOW_MS + 10 * i - 6), "");
    ck_assert_str_eq(later("shop.orders", day(0), NOW_MS + 5000), "");
    ck_assert_str_eq(later("shop.other", nullptr, 1), "");
}

START_TEST(what_an_older_release_has_dropped_counts_for_all_tables)
{
    mem_replace(&text, "{\"format\":1,\"forgotten_ms\":50,\"commits\":[]}");
    add("d.t", "1", 60);
    ck_assert_str_eq(later("d.u", "1", 49), "?");
    ck_assert_str_eq(later("d.u", "1", 50), "");
}

int main(void)
{
    return suite_main(0, NULL, NULL, {knows_the_latest_request_for_each_partition, 1},
                      {names_a_run_that_began_later, 1},
                      {knows_what_was_replaced_since_a_serial, 1},
                      {what_it_drops_counts_for_all_tables, 1},
                      {what_it_drops_overtakes_only_its_own_partition, 1},
                      {very_many_partitions_count_for_their_table, 1},
                      {what_an_older_release_has_dropped_counts_for_all_tables, 1});
}
