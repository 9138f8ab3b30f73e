/* SPDX-License-Identifier: Apache-2.0
 *
 * When a part's absence from ZooKeeper's lists proves that it was never published.
 */
#include "tables/replica.h"

#include "lib/suite.h"

#define THEN    100u /* the zxid when the part was sent */
#define IDS_MAX 1000u

static const struct {
    const char *name;
    struct replica_ids blocks, hashes;
    uint64_t cleared;
    bool early, whole;
} cases[] = {
    {"only blocks, with an older id", {50, 150, 90}, {0}, 1, false, true},
    {"only blocks, all ids newer", {50, 150, 110}, {0}, 1, false, false},
    {"all ids newer, but none can have expired", {50, 150, 110}, {0}, 1, true, true},
    {"a full folder", {IDS_MAX, 150, 110}, {0}, 1, true, false},
    {"a full folder with an older id", {IDS_MAX, 150, 90}, {0}, 1, true, true},
    {"hashes, beside blocks that are not used", {0, 2, 0}, {50, 150, 90}, 1, false, true},
    {"whole hashes, but blocks have expired", {50, 150, 110}, {50, 150, 90}, 1, false, false},
    {"whole blocks, but hashes have expired", {50, 150, 90}, {50, 150, 110}, 1, false, false},
    {"a table that keeps no ids", {0, THEN, 0}, {0, 2, 0}, 1, false, false},
    {"a partition was dropped since", {50, 150, 90}, {0}, 120, true, false},
    {"another ZooKeeper", {50, 80, 10}, {0}, 1, true, false},
};

static struct replica_lists lists_of(int i)
{
    uint64_t blocks = cases[i].blocks.changed, hashes = cases[i].hashes.changed;
    return (struct replica_lists){.now = {.log = 60, .ids = blocks > hashes ? blocks : hashes},
                                  .log_deleted = 40,
                                  .ids = {cases[i].blocks, cases[i].hashes},
                                  .cleared = cases[i].cleared};
}

START_TEST(test_ids)
{
    const struct replica_lists now = lists_of(_i);
    const struct replica_counts then = {.log = 20, .ids = THEN};
    ck_assert_msg(replica_lists_whole(&now, &then, cases[_i].early, IDS_MAX) == cases[_i].whole,
                  "%s", cases[_i].name);
}

START_TEST(test_without_ids_only_the_log_counts)
{
    const struct replica_lists now = lists_of(0);
    ck_assert(!replica_lists_whole(&now, &(struct replica_counts){.log = 40}, true, IDS_MAX));
    ck_assert(replica_lists_whole(&now, &(struct replica_counts){.log = 41}, false, IDS_MAX));
    ck_assert(!replica_lists_whole(&now, &(struct replica_counts){.log = 61}, true, IDS_MAX));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {test_ids, sizeof cases / sizeof cases[0]},
                      {test_without_ids_only_the_log_counts, 1});
}
