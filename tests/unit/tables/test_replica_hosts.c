/* SPDX-License-Identifier: Apache-2.0
 *
 * Which addresses of a cluster count as those of a table's replicas.
 */
#include "tables/hosts/replica_hosts.h"

#include "lib/suite.h"

static const struct {
    char *first, *second;
    const char *lacking;
} cases[] = {
    {"ch1.example.org:9000", "10.0.0.2:9000", ""},
    {"CH1:9440", "named:9440", ""},
    {"ch1:9000", "pod-2:9000", ""},
    {"ch1:9000", "pod-2:9001", "pod-2:9001"},
    {"ch1:9000", "ch10:9000", "ch10:9000"},
    {"ch1.example.com:9000", "named:9000", "ch1.example.com:9000"},
    {"ch1:9000", "10.0.0.20:9000", "10.0.0.20:9000"},
    {"ch1:9000", "ch1:9001", "ch1:9001"},
    {"localhost:9002", "127.0.0.1:9003", "127.0.0.1:9003"},
};

START_TEST(compares_hosts_and_ports)
{
    json_t *rows =
        json_pack("[[s, s, s, s], [s, s, s, s], [s, s, s, s]]", "ch1.example.org", "9000", "r1", "",
                  "10.0.0.2", "9000", "named", "pod-2:9000", "127.0.0.2", "9002", "r3", "");
    struct cluster_replica replicas[] = {{.address = cases[_i].first},
                                         {.address = cases[_i].second}};
    const struct cluster_shard shard = {.replicas = replicas, .n_replicas = 2};
    const char *lacking = replica_hosts_lack(rows, &shard, 1);
    ck_assert_str_eq(lacking ? lacking : "", cases[_i].lacking);
    json_decref(rows);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {compares_hosts_and_ports, ROWS(cases)});
}
