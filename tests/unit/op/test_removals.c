/* SPDX-License-Identifier: Apache-2.0
 *
 * What the store remembers of the last commits that removed rows.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "op/commit/order/removals.h"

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
    text = removals_add(before, footprint, asked_ms);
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

START_TEST(what_it_drops_counts_for_all_tables)
{
    for (int i = 1; i <= 200; i++) {
        char *table = mem_printf("d.%0200d", i);
        add(table, NULL, i);
        free(table);
        ck_assert_uint_le(strlen(text), REMOVALS_BYTES_MAX);
    }
    ck_assert_int_gt(latest("d.other", NULL), 100);
    ck_assert_int_lt(latest("d.other", NULL), 160);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {knows_the_latest_request_for_each_partition, 1},
                      {what_it_drops_counts_for_all_tables, 1});
}
